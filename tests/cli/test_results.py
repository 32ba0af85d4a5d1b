"""Tests the results that programs read: JSON, ``harness.run()`` and pytest."""

from __future__ import annotations

from pathlib import Path

import pytest

import harness
from tests.cli.commands import harness as command
from tests.cli.commands import last_json
from tests.cli.in_process import pytest_in_process

SIMULATED = ("run", "--runtime=sim", "--nodes=3", "--time-limit=4", "--rate=20", "--seed=1")


def test_several_runs_have_the_json_fields_of_a_single_run(tmp_path: Path) -> None:
    one = last_json(command(*SIMULATED, "--json", cwd=tmp_path))
    two = last_json(command(*SIMULATED, "--test-count=2", "--jobs=1", "--json", cwd=tmp_path))
    assert one.keys() <= two.keys()
    assert two["runs"] == 2


def test_an_inconclusive_run_has_not_passed(tmp_path: Path) -> None:
    options = {"runtime": "sim", "nodes": 3, "seed": 1, "nemesis": "none"}
    result = harness.run(out=tmp_path, time_limit="1s", min_operations=10_000, **options)
    assert result.valid and not result.passed
    assert result.ending.word == "inadequate"


def test_check_loads_the_plug_ins_of_the_run(tmp_path: Path) -> None:
    assert command("new", "checker", "mine", cwd=tmp_path).returncode == 0
    (tmp_path / "work.py").write_text(
        "from harness.workloads.unique_ids import UniqueIds\n"
        "class Work(UniqueIds):\n"
        "    name, checkers = 'work', ('mine',)\n"
    )
    plugins = ("--plugin", "mine.py", "--plugin", "work.py", "--workload", "work")
    made = command(*SIMULATED, *plugins, "--nemesis", "none", "--json", cwd=tmp_path)
    assert "mine" in last_json(made)["checkers"], made.stderr
    again = command("check", last_json(made)["run"], "--json", cwd=tmp_path)
    assert "mine" in last_json(again)["checkers"], again.stderr


@pytest.mark.slow
def test_the_folder_in_harness_options_is_used(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(
        "import pytest\n"
        "@pytest.fixture(scope='session')\n"
        "def harness_options():\n"
        "    return {'target': 'raft', 'runtime': 'sim', 'time_limit': 1, 'out': 'here'}\n"
        "def test_quiet(cluster):\n"
        "    assert cluster.run('none', seed=1).passed\n"
    )
    done = pytest_in_process(tmp_path)
    assert "1 passed" in done.stdout, done.stdout
    assert (tmp_path / "here").is_dir() and not (tmp_path / "runs").exists()
