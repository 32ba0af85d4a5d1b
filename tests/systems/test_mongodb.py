"""Tests MongoDB with its own driver, which discovers the members of the replica set."""

from __future__ import annotations

import ast
import json
import os
import re
import shlex
import subprocess

import pytest

from harness.core.operations import Outcome
from harness.store import load_run
from tests.cli.commands import ROOT, RUNTIMES, SLOW_START, command, environment, need
from tests.compose.compose_files import state_of
from tests.support.ordinary_user import as_ordinary_user
from tests.support.packages import need_programs
from tests.support.rates import at_rate, first_conclusive, reports

pytestmark = [pytest.mark.systems, pytest.mark.soak]

EXAMPLE = ROOT / "examples/mongodb"
LOST = re.compile(r"lost data: \d+ of \d+ acknowledged")
PAST_STALE_READS = ["--keep-going"]
"""A system that loses data often has a stale read first, which would end the run."""


@pytest.fixture(scope="module")
def mongodb():
    return need_programs("conda:mongodb@8.0").parent


def documented(file):
    """The arguments of the command in an example's docstring."""
    text = ast.get_docstring(ast.parse((EXAMPLE / file).read_text())) or ""
    return shlex.split(text[text.index("harness run") :])[1:]


def run(arguments, mongodb, folder, seed=1, *, ordinary=False):
    (folder / "examples").unlink(missing_ok=True)
    (folder / "examples").symlink_to(ROOT / "examples")
    folder.chmod(0o777)
    words = command(*arguments, SLOW_START, "--seed", str(seed))
    done = subprocess.run(
        as_ordinary_user(words, folder, mongodb.parent) if ordinary else words,
        env={**environment(), "PATH": f"{mongodb}/bin:{os.environ['PATH']}"},
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )
    assert not ordinary or (folder / "runs").stat().st_uid != 0
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_majority_writes_and_linearizable_reads_pass(runtime, mongodb, tmp_path):
    need(runtime)
    arguments = [*documented("client.py"), "--runtime", runtime, "--time-limit", "15"]
    code, output = first_conclusive(
        lambda seed: run(arguments, mongodb, tmp_path, seed, ordinary=runtime == "netns")
    )
    assert code == 0, output


def assert_loss(run):
    """The primary must get a write between the cut and its resignation, a second later."""
    _, output = at_rate(2, 6, run, reports("lost data"))
    assert LOST.search(output), output
    return output


@pytest.mark.netns
def test_in_netns_writes_to_the_primary_alone_are_lost(mongodb, tmp_path):
    need("netns")
    arguments = [*documented("weak.py"), "--runtime", "netns", "--time-limit", "10"]
    assert_loss(lambda seed: run([*arguments, *PAST_STALE_READS], mongodb, tmp_path, seed))
    page = (tmp_path / "runs/latest/report.html").read_text()
    assert "<code>w=1</code>" in page and "<code>MongoDB 8.0" in page


BY_NAME = """
import sys
sys.path.insert(0, "examples/mongodb")
from weak import Weak

class ByName(Weak):
    def set_up_cluster(self):
        self.node.seeds = lambda port: [f"mongo{it}:{port}" for it in (1, 2, 3)]
        super().set_up_cluster()
"""


@pytest.mark.docker
def test_an_ordinary_user_tests_a_docker_compose_file_with_names(mongodb, image, tmp_path):
    """The members know each other by the names of their services, and keep data in bind mounts."""
    shop, services = tmp_path / "shop", {}
    for name in ("mongo1", "mongo2", "mongo3"):
        (shop / "data" / name).mkdir(parents=True)
        services[name] = {
            "image": image,
            "command": "/mongodb/bin/mongod --replSet rs0 --bind_ip_all --dbpath /data",
            "volumes": [f"./data/{name}:/data", f"{mongodb}:/mongodb:ro", "/usr/lib:/usr/lib:ro"],
        }
    (shop / "compose.yml").write_text(json.dumps({"services": services}))
    (tmp_path / "by_name.py").write_text(BY_NAME)
    before = state_of(shop)
    arguments = ["run", "--compose", "shop/compose.yml", "--client", "by_name.py"]
    arguments += ["--workload", "set", "--nemesis", "partition:leader", "--time-limit", "10"]
    arguments += PAST_STALE_READS
    output = assert_loss(lambda seed: run(arguments, mongodb, tmp_path, seed, ordinary=True))
    record = load_run(tmp_path / "runs/latest")
    assert any(fault.proven for fault in record.faults), output
    reads = [read for read in record.history.operations if read.final]
    assert any(read.outcome is Outcome.OK and read.result for read in reads), output
    assert state_of(shop) == before
