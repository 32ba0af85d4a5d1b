"""Tests the live check: what it reports during a run, and when it stops the load."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, closing
from types import SimpleNamespace
from typing import cast

import pytest

from harness.core.events import JudgedSoFar, RunEvent, ViolationNoticed
from harness.core.operations import Call, Complete, Completion, Event, Invoke, Outcome
from harness.core.protocols import Workload
from harness.core.values import Value
from harness.core.verdict import Verdict
from harness.engine.journal import Journal
from harness.histories.jsonl import Header, HistoryWriter
from harness.runs.judge.live_check import EVERY, InlineLiveChecker, LiveChecker, judged_live
from harness.runs.judge.live_process import Order
from harness.runs.judge.live_service import LiveService, verdicts_for
from tests.support.pairing import pair


def write_and_reads(count: int, last: Value = 1) -> list[Event]:
    """Returns the events of a write of 1 and some reads.

    The last read returns ``last``, and the others return 1. ``count`` includes the write.
    """
    events: list[Event] = []
    for number in range(count):
        call = Call("read", "k") if number else Call("write", "k", 1)
        value = None if not number else last if number == count - 1 else 1
        at_ns = 2 * number
        events.append(Invoke(at_ns, number, None, at_ns, call))
        events.append(Complete(at_ns + 1, at_ns, at_ns + 1, Completion(Outcome.OK, value)))
    return events


@pytest.mark.parametrize("keep_going", [False, True])
def test_a_violation_is_reported_once_and_stops_the_load_unless_keep_going(
    keep_going: bool,
) -> None:
    reported: list[RunEvent] = []
    checker = InlineLiveChecker("register", keep_going)

    async def go() -> None:
        journal = Journal(reported.append)
        task = asyncio.create_task(checker.until_stop(journal))
        events = write_and_reads(EVERY - 1, last=2) + on_another_key(
            write_and_reads(2 * EVERY), EVERY
        )
        journal.operations.extend(pair(events))
        for event in events:
            checker(event)
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        assert task.done() is not keep_going
        task.cancel()

    asyncio.run(go())
    noticed = [event.noticed for event in reported if isinstance(event, ViolationNoticed)]
    assert [(item.operation, item.key, item.stopped) for item in noticed] == [
        (2 * (EVERY - 2), "k", not keep_going)
    ]


@pytest.mark.parametrize(
    ("model", "live"), [("register", "register"), ("register:initial=any", None), (None, None)]
)
def test_a_model_without_a_known_initial_state_is_not_checked_live(
    model: str | None, live: str | None
) -> None:
    workload = SimpleNamespace(model=model, checkers=("linearizable",))
    assert judged_live(cast("Workload", workload), workload.checkers) == live


def on_another_key(events: list[Event], by: int) -> list[Event]:
    """Returns the same events on a different key, as if ``by`` other operations had come first.

    So the events have higher positions and later times.
    """
    moved: list[Event] = []
    for event in events:
        match event:
            case Invoke(index, process, node, at_ns, call):
                call = Call(call.f, "other", call.value)
                moved.append(Invoke(index + 2 * by, process, node, at_ns + 2 * by, call))
            case Complete(index, of, at_ns, completion):
                moved.append(Complete(index + 2 * by, of + 2 * by, at_ns + 2 * by, completion))
    return moved


def test_one_live_process_follows_several_histories_whatever_becomes_of_others(tmp_path) -> None:
    right = write_and_reads(9)
    wrong = write_and_reads(9, last=2) + on_another_key(write_and_reads(9), 9)
    with ExitStack() as held:
        service = held.enter_context(closing(LiveService()))

        def followed(name, events):
            path = tmp_path / name
            writer = held.enter_context(closing(HistoryWriter(path, Header(model="register"))))
            connection = verdicts_for(Order(str(path), "register"), service.orders)
            for event in events:
                writer.write(event)
            with connection:
                return held.enter_context(connection.makefile())

        with verdicts_for(Order(str(tmp_path / "missing"), "register"), service.orders) as failed:
            assert b"FileNotFoundError" in failed.recv(4096)
            assert failed.recv(1) == b""
        followed("ended", right).close()
        of_wrong = followed("wrong", wrong)
        of_right = followed("right", right)
        assert any('"violation":16' in line for line in of_wrong)
        assert any('"valid","checked":9' in line for line in of_right)


def test_a_run_notes_why_its_live_check_ended_early(tmp_path) -> None:
    path = tmp_path / "history.jsonl"

    async def first_note(order: Order, service: LiveService) -> str:
        notes = asyncio.Queue[str]()
        journal = cast("Journal", SimpleNamespace(note=notes.put_nowait))
        checker = LiveChecker(order, keep_going=False, shared=service.orders)
        task = asyncio.create_task(checker.until_stop(journal))
        note = await notes.get()
        assert not task.done()
        task.cancel()
        return note

    with closing(LiveService()) as service:
        at_start = asyncio.run(first_note(Order(str(path), "register:colour=red"), service))
        later = asyncio.run(first_note(Order(str(path), "register"), service))
    assert "colour" in at_start
    assert "FileNotFoundError" in later


def test_progress_includes_the_verdict_and_the_delay() -> None:
    reported: list[RunEvent] = []
    checker = InlineLiveChecker("register", keep_going=False)

    async def go() -> None:
        task = asyncio.create_task(checker.until_stop(Journal(reported.append)))
        for event in write_and_reads(EVERY):
            checker(event)
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert not task.done()
        task.cancel()

    asyncio.run(go())
    (so_far,) = (event for event in reported if isinstance(event, JudgedSoFar))
    assert (so_far.verdict, so_far.checked, so_far.behind_ns) == (Verdict.VALID, EVERY, 0)
