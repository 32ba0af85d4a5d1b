"""Tests the lock between runs on one machine.

Several simulated runs can hold the lock at the same time. The real runs of a suite hold it alone.
"""

from __future__ import annotations

import subprocess
import sys
import threading

import pytest

from harness.series.executors import machine_lock
from harness.series.executors.machine_lock import for_real_nodes, for_simulations
from tests.cli.commands import environment, until

OTHER_WORKER = """
from harness.series.executors.machine_lock import for_real_nodes
with for_real_nodes(1) as reservation:
    while input():
        print(reservation.allows_run(is_idle=True), flush=True)
"""


@pytest.fixture(autouse=True)
def own_machine(tmp_path, monkeypatch):
    """Each open file has its own lock, so one process can stand for several."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr(machine_lock, "TURN_S", 0)


def test_real_runs_wait_for_simulations_which_share_the_machine():
    with for_real_nodes(1) as real:
        with for_simulations(), for_simulations():
            assert not real.allows_run(is_idle=True)
        assert real.allows_run(is_idle=True)


def test_a_simulation_gets_the_machine_when_the_real_runs_have_ended():
    has_begun = threading.Event()

    def simulate():
        with for_simulations():
            has_begun.set()

    with for_real_nodes(1) as real:
        assert real.allows_run(is_idle=True)
        (thread := threading.Thread(target=simulate)).start()
        until(lambda: not real.allows_run(is_idle=False), 60, "the simulation waits")
        assert not has_begun.is_set()
        assert not real.allows_run(is_idle=True)
        assert has_begun.wait(60)
        thread.join()
        assert real.allows_run(is_idle=True)


def test_two_suites_take_turns(monkeypatch):
    with for_real_nodes(1) as one, for_real_nodes(2) as other:
        assert one.allows_run(is_idle=True)
        assert one.allows_run(is_idle=False)
        assert not other.allows_run(is_idle=True)
        assert not one.allows_run(is_idle=False)
        assert not other.allows_run(is_idle=True)
        assert not one.allows_run(is_idle=True)
        assert not one.allows_run(is_idle=True)  # It cannot overtake.
        assert other.allows_run(is_idle=True)
        assert not one.allows_run(is_idle=True)
        monkeypatch.setattr(machine_lock, "TURN_S", float("inf"))
        assert other.allows_run(is_idle=False)


def test_a_second_worker_of_a_suite_only_replaces_the_first():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    command = [sys.executable, "-c", OTHER_WORKER]
    with subprocess.Popen(command, env=environment(), **pipes) as other:

        def other_allows_run():
            print("ask", file=other.stdin, flush=True)
            return other.stdout.readline()

        with for_real_nodes(1) as first:
            assert first.allows_run(is_idle=True)
            assert other_allows_run() == "False\n"
            assert first.allows_run(is_idle=True)
        assert other_allows_run() == "True\n"
        other.communicate("\n")
