"""Tests time limits that raise an exception in a handler of SIGALRM, as pytest-timeout does."""

from __future__ import annotations

import asyncio
import signal
import threading

import pytest

import harness
from harness.core.util import alarm
from harness.engine.journal import Journal
from harness.store import load_run

LONG = {"runtime": "sim", "nodes": 3, "time_limit": 100, "rate": 10, "seed": 1}


class TimeIsOver(BaseException):
    pass


def ring() -> None:
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGALRM)


@pytest.fixture(autouse=True)
def handler():
    def fail(*_):
        raise TimeIsOver

    before = signal.signal(signal.SIGALRM, fail)
    yield
    assert signal.signal(signal.SIGALRM, before) is fail


async def run_in_a_loop(**options):
    return harness.run(**options)


@pytest.mark.slow
@pytest.mark.parametrize("run", [harness.run, lambda **it: asyncio.run(run_in_a_loop(**it))])
def test_a_run_undoes_its_faults_and_raises(run, tmp_path, monkeypatch):
    publish = Journal.fault

    def ring_in_a_callback(journal, record):
        publish(journal, record)
        monkeypatch.undo()
        asyncio.get_running_loop().call_soon(ring)

    monkeypatch.setattr(Journal, "fault", ring_in_a_callback)
    with pytest.raises(TimeIsOver):
        run(out=tmp_path, **LONG)
    record = load_run(tmp_path / "latest")
    assert record.ending.word == "interrupted"
    assert record.faults and all(it.undone for it in record.faults)
    assert record.duration_ns < 90e9


def test_a_run_in_an_event_loop_has_the_same_digest(tmp_path):
    options = {**LONG, "time_limit": 4, "out": tmp_path}
    assert asyncio.run(run_in_a_loop(**options)).digest == harness.run(**options).digest


def test_code_that_blocks_the_loop_is_interrupted(monkeypatch):
    monkeypatch.setattr(alarm, "BLOCKED_S", 0.01)
    passed = []

    async def block():
        with alarm.Alarm() as limit:
            limit.cancels_this_task()
            ring()
            passed.append(threading.Event().wait(30))

    with pytest.raises(TimeIsOver):
        asyncio.run(block())
    assert not passed
