"""Tests that a run with all faults leaves nothing except a readable record, however it ends."""

from __future__ import annotations

import signal
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.cli.commands import RUNTIMES, harness, need
from tests.support.killing import RAISES, Run, left_after_sweeps, recorded
from tests.support.marks import in_soak, mainly

KILL, INT, TERM = signal.SIGKILL, signal.SIGINT, signal.SIGTERM

IMPATIENT = """
import os
import threading
from harness.runtime.transport import Agent
async def close(self, given=Agent.close):
    if threading.current_thread() is threading.main_thread():  # no agent that is only asked
        os.kill(os.getpid(), signal.SIGINT)
    await given(self)
Agent.close = close
"""

HOLDS_FIRST_FAULT = """
import os
from tests.support.load import are_conclusive, first_fault_until
first_fault_until(lambda calls: os.path.exists({released!r}) and are_conclusive(calls)).start()
"""
"""The first fault and the load last until a file exists, and until the run is conclusive."""


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_killed_while_it_starts(runtime: str, tmp_path: Path) -> None:
    need(runtime)
    run = Run(runtime, tmp_path, 1)
    run.until(lambda: run.phase() == "set-up")
    run.send(KILL)
    run.ended()
    assert left_after_sweeps(run) == []


@pytest.mark.soak
@pytest.mark.parametrize("runtime", RUNTIMES)
def test_of_two_runs_one_is_killed_and_the_other_continues(runtime: str, tmp_path: Path) -> None:
    """Removing the leftovers of the killed run does not disturb the other run."""
    need(runtime)
    released = tmp_path / "released"
    holds = HOLDS_FIRST_FAULT.format(released=str(released))
    dies = Run(runtime, tmp_path / "a", 4, prologue=holds)
    stays = Run(runtime, tmp_path / "b", 5, "partition:leader", time_limit_s=10.0, prologue=holds)
    try:
        for run in (dies, stays):
            run.until(run.under_fault)
        dies.send(KILL)
        dies.ended()
        # A test of the other runtime may expect its leftovers at the same time.
        with patch("harness.runs.plan.plugins.found", return_value=[runtime]):
            cleaned = harness("clean", cwd=tmp_path)
        assert cleaned.returncode == 0, cleaned.stdout + cleaned.stderr
        assert dies.left() == []
        alive = stays.process.poll() is None
        released.touch()
        output = stays.ended()
    finally:
        for run in (dies, stays):
            run.process.kill()
    assert alive and stays.process.returncode == 0, output
    assert stays.left() == []
    recorded(dies)
    checked = harness("check", str(dies.folder), cwd=tmp_path)
    assert checked.returncode in (0, 3), checked.stdout + checked.stderr


@pytest.mark.parametrize("runtime", mainly("netns"))
@pytest.mark.parametrize(
    ("signals", "prologue"),
    [in_soak((INT,), ""), ((TERM,), IMPATIENT)],
    ids=["int", "term, and int while it cleans up"],
)
def test_interrupted(
    runtime: str, signals: tuple[signal.Signals, ...], prologue: str, tmp_path: Path
) -> None:
    need(runtime)
    run = Run(runtime, tmp_path, 2, prologue=prologue)
    run.until(run.under_fault)
    run.send(*signals)
    output = run.ended()
    assert run.left() == [], output
    assert run.process.returncode == 130 and "Traceback" not in output, output
    record = recorded(run)
    assert record.ending.word == "interrupted"
    assert (record.folder / "report.html").exists()


@pytest.mark.parametrize("runtime", mainly("netns"))
@pytest.mark.soak
def test_a_bug_in_the_harness(runtime: str, tmp_path: Path) -> None:
    need(runtime)
    run = Run(runtime, tmp_path, 3, prologue=RAISES)
    run.until(lambda: run.phase() not in ("", "set-up"))
    output = run.ended()
    assert run.left() == [], output
    assert run.process.returncode == 70, output
