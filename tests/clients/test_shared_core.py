"""Tests on which cores the threads of clients run."""

import asyncio
import os
import subprocess
import sys
from types import SimpleNamespace
from typing import Any

import pytest

from harness.core.util.processors import cores
from harness.target.adapters.custom import client_thread, connections, shared_core
from harness.target.adapters.custom.shared_core import SharedCore


def chosen(shared, rate, second):
    return [shared.for_call(second + it / rate) for it in range(rate)]


def test_only_busy_clients_share_a_core_and_it_changes():
    shared = SharedCore((2, 5))
    found = [{*chosen(shared, rate, at)} for at, rate in enumerate((100, 400, 400, 100, 100))]
    assert found[::2] == [{None}, {2, 5}, {None}]


def test_processes_avoid_each_other():
    one, other = (chosen(SharedCore((2, 5), it), 400, 0)[-1] for it in (7, 8))
    assert {one, other} == {2, 5}


def place():
    return len(os.sched_getaffinity(0)), os.sched_getscheduler(0)


def place_of_new_program():
    code = "import os; print(len(os.sched_getaffinity(0)), os.sched_getscheduler(0))"
    return tuple(map(int, subprocess.check_output([sys.executable, "-Sc", code]).split()))


@pytest.mark.skipif(not hasattr(os, "sched_setaffinity") or cores() < 2, reason="needs two cores")
@pytest.mark.parametrize("shares", [True, False])
@pytest.mark.parametrize("gets_idle", [True, False])
def test_only_a_busy_thread_and_its_loop_move(monkeypatch, shares, gets_idle):
    free, shared = place(), SharedCore((*os.sched_getaffinity(0),))
    clock: Any = SimpleNamespace(now=0, monotonic=lambda: clock.now)
    monkeypatch.setattr(shared_core, "time", clock)
    for module in (client_thread, connections):
        monkeypatch.setattr(module, "OF_PROCESS", shared)
    connections.watch_libraries()
    node: Any = SimpleNamespace(name="n1", loop=None)
    thread = client_thread.ClientThread(node)
    thread.shares_core = shares
    moved = (1, free[1] or os.SCHED_BATCH), (1, free[1])

    async def run():
        assert {await thread.run(place) for _ in range(101)} == {free}
        clock.now = 0.5
        assert await thread.run(place_of_new_program) == place_of_new_program() == free
        await thread.run(place)
        new = client_thread.ClientThread(node)
        assert await new.run(place) == free
        new.end()
        assert (await thread.run(place), place()) == (moved if shares else (free, free))
        if gets_idle:
            clock.now = 9
            assert await thread.run(place) == place() == free

    try:
        asyncio.run(run())
    finally:
        thread.end()
    assert place() == free
