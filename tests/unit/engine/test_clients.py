"""Tests client threads.

The tests check when clients make calls, how they continue after an unknown outcome, and that all
calls end.
"""

from __future__ import annotations

import asyncio
import itertools
import time
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.operations import Call, Complete, Completion, Invoke, Outcome
from harness.core.plan import RunSpec
from harness.engine.clients.worker import GRACE_S, Pace, ReadAfterWrite, Worker, perform
from harness.engine.journal import Journal
from harness.store.load import load_run
from harness.store.run import RunFolder
from tests.support.pairing import pair
from tests.unit.engine.parts import (
    NO_CLUSTER,
    Recorder,
    Script,
    ScriptedClient,
    ScriptedTarget,
    as_target,
    journal,
)

OK = Completion(Outcome.OK, 1)
INFO = Completion(Outcome.INFO, error="timed out")
FAIL = Completion(Outcome.FAIL, error="refused")


def worker(target: ScriptedTarget, script: Script, recorder: Recorder) -> Worker:
    return Worker(
        thread=2,
        node="n3",
        cluster=NO_CLUSTER,
        make_client=as_target(target).client,
        workload=script,
        journal=journal(recorder),
        pace=Pace(0, 4),
        timeout_s=1.0,
        stride=4,
    )


def reads(count: int) -> list[Call]:
    return [Call("read", f"k{number}") for number in range(count)]


def test_after_an_unknown_outcome_the_thread_continues_as_a_new_process() -> None:
    answers = [OK, INFO, OK]
    target = ScriptedTarget(lambda call: answers.pop(0))
    recorder = Recorder()
    asyncio.run(worker(target, Script(reads(3)), recorder).run(60.0))
    invoked = [event.process for event in recorder.events if isinstance(event, Invoke)]
    assert invoked == [2, 2, 6]
    assert [(node, process) for node, process, _ in target.clients] == [("n3", 2), ("n3", 6)]
    assert all(client.closed for _, _, client in target.clients)


def test_a_definite_failure_keeps_the_process() -> None:
    answers = [FAIL, OK]
    target = ScriptedTarget(lambda call: answers.pop(0))
    recorder = Recorder()
    script = Script(reads(2))
    asyncio.run(worker(target, script, recorder).run(60.0))
    assert len(target.clients) == 1
    assert [outcome for _, outcome in script.outcomes] == [Outcome.FAIL, Outcome.OK]


def test_a_client_that_never_returns_has_an_unknown_outcome() -> None:
    recorder = Recorder()
    client = ScriptedClient(lambda call: asyncio.sleep(3600))
    call = Call("write", "k", 1)

    async def go() -> Completion:
        return await perform(journal(recorder), client, 0, "n1", call, 0.001 - GRACE_S)

    done = asyncio.run(go())
    assert (done.outcome, done.error) == (Outcome.INFO, "timed out")
    assert [op.outcome for op in pair(recorder.events)] == [Outcome.INFO]


@pytest.mark.parametrize("limit_s", [3600.0, 0.02])
def test_a_cancellation_is_no_timeout(limit_s: float) -> None:
    recorder = Recorder()
    client = ScriptedClient(lambda call: asyncio.sleep(3600))

    async def both(limit_s: float) -> None:
        call = Call("write", "k", 1)
        task = asyncio.current_task()
        assert task is not None
        asyncio.get_running_loop().call_later(0.02, task.cancel)
        # The timeout may end at the same moment.
        await perform(journal(recorder), client, 0, "n1", call, limit_s - GRACE_S)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(both(limit_s))
    assert [op.outcome for op in pair(recorder.events)] == [Outcome.INFO]


def test_a_bug_in_a_client_ends_the_run_after_a_completion() -> None:
    def broken(call: Call) -> Completion:
        raise KeyError("bug")

    recorder = Recorder()
    with pytest.raises(KeyError):
        asyncio.run(worker(ScriptedTarget(broken), Script(reads(1)), recorder).run(60.0))
    (operation,) = pair(recorder.events)
    assert operation.outcome is Outcome.INFO
    assert "KeyError" in str(operation.error)


def test_the_load_continues_while_the_nemesis_is_busy() -> None:
    recorder = Recorder()
    left = [True, True, False]
    target = ScriptedTarget(lambda call: OK)
    asyncio.run(worker(target, Script(reads(9)), recorder).run(0.0, lambda: left.pop(0)))
    assert len(pair(recorder.events)) == 2


def test_indexes_and_times_grow_together() -> None:
    recorder = Recorder()
    asyncio.run(worker(ScriptedTarget(lambda call: OK), Script(reads(50)), recorder).run(60.0))
    assert [event.index for event in recorder.events] == list(range(100))
    times = [event.at_ns for event in recorder.events]
    assert times == sorted(times)
    for event in recorder.events:
        if isinstance(event, Complete):
            assert event.at_ns >= recorder.events[event.of].at_ns


@given(
    rate=st.floats(0.1, 10_000),
    threads=st.integers(1, 100),
    now=st.floats(0, 1_000),
    data=st.data(),
)
def test_slots_come_at_the_rate_and_are_never_in_the_past(
    rate: float, threads: int, now: float, data: st.DataObject
) -> None:
    thread = data.draw(st.integers(0, threads - 1))
    pace = Pace(rate, threads)
    due = pace.due_s(thread, now)
    assert now - 1e-6 <= due <= now + (2 * threads) / rate + 1e-6
    turns = (due - thread / rate) * rate / threads
    assert turns == pytest.approx(round(turns), abs=1e-3 * max(1.0, turns))


def test_jumps_of_the_wall_clock_do_not_change_the_history(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The wall clock jumps forward by a day or back by a week whenever it is read."""
    jumps = itertools.cycle((86_400, -7 * 86_400))
    wall = time.time_ns()
    monkeypatch.setattr(time, "time_ns", lambda: wall + next(jumps) * 10**9)
    monkeypatch.setattr(time, "time", lambda: time.time_ns() / 1e9)
    folder = RunFolder.create(tmp_path, RunSpec())

    async def go() -> int:
        log = Journal(folder)
        log.begin_load()
        scripted = worker(
            ScriptedTarget(lambda call: asyncio.sleep(0.002, OK)), Script([]), Recorder()
        )
        await replace(scripted, workload=Script(reads(20)), journal=log).run(60.0)
        log.sample({})
        return log.now()

    took = asyncio.run(go())
    folder.finish(took)
    operations = load_run(folder.path).history.operations
    assert len(operations) == 20
    times = [at for item in operations for at in (item.start, item.end)]
    assert times == sorted(times, key=lambda at: at or 0)
    assert all(item.end - item.start >= 1_500_000 for item in operations if item.end)
    assert operations[0].start >= 0 and (times[-1] or 0) <= took < 60 * 10**9


def test_a_stopped_thread_ends_its_call_and_makes_no_more() -> None:
    recorder = Recorder()
    script = Script(reads(9))
    target = ScriptedTarget(lambda call: OK)
    asyncio.run(
        worker(target, script, recorder).run(60.0, stopped=lambda: len(script.outcomes) == 2)
    )
    assert [operation.outcome for operation in pair(recorder.events)] == [Outcome.OK] * 2


def test_a_waiting_thread_notices_the_stop() -> None:
    recorder = Recorder()
    looks = [False, True]
    waiting = replace(
        worker(ScriptedTarget(lambda call: OK), Script(reads(1)), recorder), pace=Pace(0.001, 4)
    )
    asyncio.run(waiting.run(1e9, stopped=lambda: looks.pop(0)))
    assert recorder.events == [] and looks == []


def test_no_call_begins_at_an_uncalled_node() -> None:
    recorder, looks = Recorder(), itertools.count()
    target = ScriptedTarget(lambda call: OK)
    work = worker(target, Script(reads(2)), recorder)

    def is_avoided(node: str) -> bool:
        assert node == "n3"
        assert next(looks) >= 3 or not recorder.events
        return next(looks) < 6

    work.is_avoided = is_avoided
    asyncio.run(work.run(60.0))
    assert next(looks) >= 6
    assert len([event for event in recorder.events if isinstance(event, Invoke)]) == 2


def test_a_change_is_read_at_once_at_another_node() -> None:
    async def story() -> list[Call | None]:
        pairs = ReadAfterWrite()
        waiting = [
            asyncio.create_task(pairs.wait(thread, node, limit_s))
            for thread, node, limit_s in [(0, "n1", 60), (1, "n2", 60), (3, "n1", 60), (4, "n2", 0)]
        ]
        await waiting[3]
        pairs.changed(2, "n1", "k7")
        pairs.changed(2, "n2", "k8")
        pairs.changed(2, "n2", "k9")
        pairs.changed(2, "n2", "k10")
        return [await it for it in waiting]

    assert asyncio.run(story()) == [
        Call("read", "k9"),
        Call("read", "k7"),
        Call("read", "k8"),
        None,
    ]


def test_with_a_weaker_promise_a_client_reads_its_own_change_at_once() -> None:
    async def story() -> list[Call | None]:
        pairs = ReadAfterWrite(own=True)
        other = asyncio.create_task(pairs.wait(1, "n2", 0))
        pairs.changed(0, "n1", "k7")
        return [await other, await pairs.wait(0, "n1", 60), await pairs.wait(0, "n1", 0)]

    assert asyncio.run(story()) == [None, Call("read", "k7"), None]


def test_without_a_rate_the_next_client_of_another_node_reads_a_change() -> None:
    pairs = ReadAfterWrite()
    pairs.changed(0, "n1", "k7")
    taken = [pairs.take(2, "n1"), pairs.take(1, "n2"), pairs.take(3, "n2")]
    assert taken == [None, Call("read", "k7"), None]
