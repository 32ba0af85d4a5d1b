"""Tests the harness as a library, the pytest plug-in, and the files of ``harness new``."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

import harness
from harness.cli.new import KINDS
from harness.core.errors import UsageError
from harness.runs.plan.config import with_file
from tests.cli.commands import harness as command
from tests.cli.commands import run_pytest
from tests.cli.in_process import pytest_in_process

pytestmark = pytest.mark.slow

SHORT = {"runtime": "sim", "nodes": 3, "time_limit": 4, "rate": 50, "seed": 1}


def test_run_returns_the_result(tmp_path: Path) -> None:
    good = harness.run(out=tmp_path, **SHORT)
    assert good.valid and good.report and good.report.is_file()
    bad = harness.run(out=tmp_path, bug=["local-read-follower"], **SHORT)
    assert not bad.valid and bad.anomalies
    assert bad.ending.sentence in " ".join(bad.story.split())
    assert bad.command.startswith("harness run ") and "--seed 1" in bad.command


def test_run_works_inside_an_event_loop(tmp_path: Path) -> None:
    async def act() -> harness.Result:
        return harness.run(out=tmp_path, **SHORT)

    assert asyncio.run(act()).valid


def test_an_unknown_option_is_an_error() -> None:
    with pytest.raises(UsageError, match="unknown option 'nemesys': did you mean nemesis"):
        harness.run(nemesys="kill")


@pytest.mark.soak
def test_the_files_that_new_writes_pass_their_tests(tmp_path: Path) -> None:
    for kind in KINDS:
        assert command("new", kind, f"my_{kind}", cwd=tmp_path).returncode == 0
    again = command("new", "client", "my_client", cwd=tmp_path)
    assert again.returncode == 2 and "already exists" in again.stderr
    done = run_pytest(tmp_path, "-p", "no:cacheprovider")
    assert done.returncode == 0, done.stdout


PLUGIN = """
import pytest

@pytest.mark.nemesis("none")
def test_good(cluster): ...

@pytest.mark.nemesis("none", bug=["local-read-follower"])
def test_bad(cluster): ...

def test_by_hand(cluster):
    assert cluster.run("none").valid
"""


def test_pytest_reports_runs_as_tests(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(PLUGIN)
    (tmp_path / "harness.toml").write_text(
        '[run]\nruntime = "sim"\ntime-limit = 1\nseed = 1\n[target]\nnodes = 3'
    )
    done = run_pytest(tmp_path, "--junitxml=it.xml")
    assert "1 failed, 2 passed" in done.stdout
    assert "BROKEN" in done.stdout and "harness run --target raft" in done.stdout
    assert "local-read-follower" in (tmp_path / "it.xml").read_text()
    again = pytest_in_process(tmp_path, "-x")
    assert "1 failed in" in again.stdout, "failed tests run first"


def test_a_test_without_a_system_fails(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(PLUGIN)
    done = pytest_in_process(tmp_path)
    assert "3 failed" in done.stdout and "No system given" in done.stdout


def test_a_marked_test_never_passes_without_a_run_of_its_system(tmp_path: Path) -> None:
    """The test lacks the argument ``cluster``, and pytest starts in the wrong folder."""
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop" / "harness.toml").write_text('[target]\nserver = "shop"\n')
    (tmp_path / "shop" / "test_shop.py").write_text(
        "import pytest\n"
        "@pytest.fixture\n"
        "def harness_options(): return {'rate': 50}\n"
        "@pytest.mark.nemesis('partition')\n"
        "def test_survives(): ...\n"
    )
    done = pytest_in_process(tmp_path)
    assert done.returncode == 1 and f"Start pytest in {tmp_path / 'shop'} " in done.stdout


def test_harness_options_adds_to_the_file(tmp_path: Path) -> None:
    (tmp_path / "harness.toml").write_text('[run]\nruntime = "sim"\nrate = 7\njson = true')
    (tmp_path / "test_it.py").write_text(
        "import pytest\n"
        "@pytest.fixture\n"
        "def harness_options():\n"
        "    return {'time_limit': 2, 'rate': 50}\n"
        "def test_quiet(cluster):\n"
        "    assert '--runtime sim' in cluster.run('none').command\n"
        "    assert cluster.options == {'runtime': 'sim', 'rate': 50, 'time_limit': 2, 'seed': 3}\n"
    )
    done = pytest_in_process(tmp_path, "--harness-seed", "3")
    assert "1 passed" in done.stdout, done.stdout


SHOP = '[target]\ncompose = "c.yml"\n[client]\nfile = "shop.py"\n[run]\ntime-limit = 5'
OF_SHOP = {"compose": "c.yml", "client": "shop.py", "time_limit": 5}


@pytest.mark.parametrize(
    ("file", "own", "added"),
    [
        (SHOP, {"rate": 1}, OF_SHOP),
        (SHOP, {"compose": Path("x/../c.yml"), "client": int}, {"time_limit": 5}),
        (SHOP, {"server": "shop"}, {"client": "shop.py", "time_limit": 5}),
        (SHOP, {"server": "shop", "client": "other.py"}, {}),
        (SHOP, {"compose": "other.yml", "client": "other.py"}, {}),
        (SHOP, {"target": "raft"}, {}),
        ("[run]\nrate = 1", {"server": "shop", "client": "shop.py"}, {"rate": 1}),
        ('[run]\nruntime = "sim"', {"server": "shop", "client": "shop.py"}, {}),
        ('[run]\nruntime = "sim"', {"target": "raft"}, {"runtime": "sim"}),
    ],
)
def test_the_file_adds_only_options_that_fit_the_system(file, own, added, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text(file)
    assert with_file(own) == added | own


def test_a_cluster_needs_real_nodes() -> None:
    with pytest.raises(UsageError, match="needs real nodes"), harness.cluster(runtime="sim"):
        pass
