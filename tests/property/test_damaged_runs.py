"""A broken run that has lost a file, or the end of one, never passes."""

import shutil
import tempfile
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.verdict import ExitCode
from harness.store.results import Results
from tests.cli.commands import harness

pytestmark = pytest.mark.slow

SIM = "--runtime=sim", "--nodes=3", "--rate=20", "--seed=1"
FORGETFUL = """
import harness

class Forgetful:
    def __init__(self, node): ...
    def add(self, key, element): ...
    def read(self, key): return []
"""
STUCK = """
from harness.core.errors import NodeFailure
from harness.target.adapters.raft import RaftTarget

class Stuck(RaftTarget):
    name, waits = "stuck", 0

    async def await_ready(self, cluster, timeout_s):
        self.waits += 1
        if self.waits > 1:
            raise NodeFailure("no leader")
        await super().await_ready(cluster, timeout_s)
"""
RUNS = {
    "traces": (*SIM, "--bug=early-ack", "--workload=set", "--nemesis=none"),
    "events": (*SIM, "--target=./stuck.py", "--nemesis=none", "--recovery-timeout=1"),
    "history": ("--runtime=none", "--nodes=a", "--client=forgetful.py", "--workload=set"),
}
"""The runs by the files that prove their violation."""


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("broken")
    (folder / "forgetful.py").write_text(FORGETFUL)
    (folder / "stuck.py").write_text(STUCK)
    for name, options in RUNS.items():
        done = harness("run", *options, "--time-limit=1", f"--out={name}", cwd=folder)
        assert done.returncode == ExitCode.VIOLATION, done.stdout + done.stderr
        assert harness("check", f"{name}/latest", cwd=folder).returncode == ExitCode.VIOLATION
    return folder


@given(st.sampled_from([*RUNS]), st.data())
def test_a_damaged_run_never_passes(runs, name, data):
    with tempfile.TemporaryDirectory() as scratch:
        copy = Path(shutil.copytree(runs / name / "latest", f"{scratch}/runs/system/run"))
        files = sorted(path for path in copy.rglob("*.json*") if path.stat().st_size)
        path = files[data.draw(st.integers(0, len(files) - 1))]
        text = path.read_bytes()
        ends = [0, *(at + 1 for at, byte in enumerate(text[:-1]) if byte == ord("\n"))]
        size = data.draw(st.none() | st.sampled_from(ends) | st.integers(0, len(text) - 1))
        if size is None:
            path.unlink()
        else:
            path.write_bytes(text[:size])
        code = harness("check", str(copy), cwd=runs).returncode
        assert code in (ExitCode.VIOLATION, ExitCode.USAGE), (path.name, size)
        assert harness("report", str(copy), cwd=runs).returncode != ExitCode.INTERNAL
        assert "<title>PASSED" not in (copy / "report.html").read_text()


def test_a_history_without_its_final_reads_keeps_its_report(runs, tmp_path):
    copy = Path(shutil.copytree(runs / "history/latest", tmp_path / "runs/system/run"))
    lines, report = (copy / "history.jsonl").read_bytes().splitlines(True), copy / "report.html"
    (copy / "history.jsonl").write_bytes(b"".join(lines[:-12]))
    before = report.read_bytes()
    for command in ("check", "report"):
        done = harness(command, str(copy), cwd=tmp_path)
        assert done.returncode == ExitCode.USAGE and "damaged" in done.stderr
    assert report.read_bytes() == before


@pytest.mark.parametrize("lost", [4096, 20000])
def test_damaged_results_get_one_line_with_the_remedy(tmp_path, lost):
    with closing(Results(tmp_path / "runs", make=True)) as results:
        results.begin((), 1, 1)
    path = tmp_path / "runs/results.sqlite"
    path.write_bytes(path.read_bytes()[:-lost])
    done = harness("suite", "--target=raft", *SIM, "--test-count=1", cwd=tmp_path)
    (line,) = done.stderr.splitlines()
    assert done.returncode == ExitCode.ENVIRONMENT and "is damaged. Delete it" in line
