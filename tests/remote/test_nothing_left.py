"""Tests that a run leaves nothing on SSH machines, however it ends.

These are the cases of tests/conformance/test_nothing_left.py. They cannot be in that package,
because its cluster occupies the machines until its last test has ended.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.remote.conftest import Lab
from tests.support.killing import RAISES, Run, recorded
from tests.support.marks import in_soak

pytestmark = pytest.mark.remote

IMPATIENT = """
import os
from harness.runtime.remote.connection import Connection
async def close(self, given=Connection.close):
    if "lacks" not in self.hello:  # not the agent that only examines a machine before the run
        os.kill(os.getpid(), signal.SIGINT)
    await given(self)
Connection.close = close
"""

TRACES = """
find /run /tmp /var/tmp /dev/shm /root /sys/fs/cgroup -name '*quorum*' -prune
nft list ruleset | grep -i quorum
ps -e -o pid=,args= | grep '[p]ython'
"""
"""Lists the files, cgroups, rules and processes that a run could have left."""


def traces(lab: Lab) -> set[str]:
    found = ((name, lab.run(name, TRACES, check=False)) for name in lab.machines)
    return {f"{name}: {line}" for name, text in found for line in text.splitlines()}


@pytest.fixture
def start(ssh_lab: Lab, tmp_path: Path) -> Iterator[Callable[[str], Run]]:
    """Starts the reference cluster on the machines. Afterwards, checks that nothing is left."""
    before = traces(ssh_lab)
    runs: list[Run] = []

    def started(prologue: str) -> Run:
        system = ("--hosts", ",".join(ssh_lab.machines), "--yes")
        nemesis = "partition,slow,pause,kill,resources"
        runs.append(Run("ssh", tmp_path, 2, nemesis, system=system, prologue=prologue))
        return runs[0]

    yield started
    runs[0].process.kill()
    runs[0].ended()
    deadline = time.monotonic() + 30
    while (left := traces(ssh_lab) - before) and time.monotonic() < deadline:
        time.sleep(0.1)
    assert not left
    assert runs[0].left() == []


@pytest.mark.soak
def test_killed_while_it_starts(start: Callable[[str], Run], ssh_lab: Lab) -> None:
    run = start("")
    run.until(lambda: any("/var/tmp/quorum" in it for it in traces(ssh_lab)))
    run.send(signal.SIGKILL)


def test_killed_during_a_fault(start: Callable[[str], Run], ssh_lab: Lab) -> None:
    run = start("")
    run.until(run.under_fault)
    found = " ".join(traces(ssh_lab))
    assert all(it in found for it in ("table", "python", ".journal", "/var/tmp/quorum"))
    run.send(signal.SIGKILL)


@pytest.mark.parametrize(
    ("number", "prologue"),
    [
        in_soak(signal.SIGINT, "", id="int"),
        in_soak(signal.SIGTERM, "", id="term"),
        pytest.param(signal.SIGINT, IMPATIENT, id="int, and again while it cleans up"),
    ],
)
def test_interrupted(start: Callable[[str], Run], number: signal.Signals, prologue: str) -> None:
    run = start(prologue)
    run.until(run.under_fault)
    run.send(number)
    output = run.ended()
    assert run.process.returncode == 130 and "Traceback" not in output, output
    record = recorded(run)
    assert record.ending.word == "interrupted"
    assert (record.folder / "report.html").exists()


@pytest.mark.soak
def test_a_bug_in_the_harness(start: Callable[[str], Run]) -> None:
    run = start(RAISES)
    output = run.ended()
    assert run.process.returncode == 70, output
