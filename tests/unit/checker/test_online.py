"""Tests the live checker: which violations it finds, when it gives up, and its messages."""

from __future__ import annotations

import pytest

from harness.checker.live import LiveCheck
from harness.core.operations import Call, Complete, Completion, Event, Invoke, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import Verdict

OK = Outcome.OK


def call(index: int, f: str, value: Value = None, at_ns: int | None = None) -> Event:
    return Invoke(index, index, None, index if at_ns is None else at_ns, Call(f, "k", value))


def done(index: int, of: int, value: Value = None, outcome: Outcome = OK) -> Event:
    return Complete(index, of, index, Completion(outcome, value))


def feed(live: LiveCheck, *events: Event) -> LiveCheck:
    for event in events:
        live.feed(event)
    return live


def test_a_stale_read_is_found_when_it_returns() -> None:
    live = feed(LiveCheck("register"), call(0, "write", 1), done(1, 0), call(2, "read"))
    assert live.check().verdict is Verdict.VALID
    found = feed(live, done(3, 2, None), call(4, "read")).check()
    assert found.verdict is Verdict.INVALID
    assert found.violation == 2
    assert feed(live, done(5, 4, 1)).check(final=True).violation == found.violation


def test_an_open_call_does_not_delay_a_violation() -> None:
    live = feed(LiveCheck("register"), call(0, "write", 7))
    feed(live, call(1, "write", 1), done(2, 1), call(3, "read"), done(4, 3, 9))
    found = live.check(final=True)
    assert found.violation == 3


def test_an_open_write_may_explain_a_read() -> None:
    live = feed(LiveCheck("register"), call(0, "write", 7), call(1, "read"), done(2, 1, 7))
    assert live.check(final=True).verdict is Verdict.VALID


def test_a_refused_write_no_longer_explains_a_read() -> None:
    live = feed(LiveCheck("register"), call(0, "write", 7), call(1, "read"), done(2, 1, 7))
    assert live.check().verdict is Verdict.VALID
    found = feed(live, done(3, 0, None, Outcome.FAIL)).check(final=True)
    assert found.violation == 1


def test_a_refused_write_can_reveal_an_earlier_violation() -> None:
    live = feed(LiveCheck("register"), call(0, "write", 7), call(1, "read"), done(2, 1, 7))
    found = feed(live, call(3, "read"), done(4, 3, 9), call(5, "read")).check()
    assert found.violation == 3
    found = feed(live, done(6, 0, None, Outcome.FAIL)).check(final=True)
    assert found.violation == 1


def test_a_call_at_the_time_of_a_return_overlaps_it() -> None:
    live = feed(LiveCheck("register"), call(0, "read"), done(5, 0, 1))
    assert live.check().verdict is Verdict.VALID
    feed(live, call(6, "write", 1, at_ns=5), call(7, "read"))
    assert live.check().verdict is Verdict.VALID


def test_a_search_beyond_its_limits_is_given_up() -> None:
    live = feed(LiveCheck("register", Limits(time_s=-1.0)), call(0, "write", 1), done(1, 0))
    feed(live, call(2, "read"), done(3, 2, 1), call(4, "read"), done(5, 4, 1))
    found = live.check(final=True)
    assert found.verdict is Verdict.UNKNOWN
    assert found.limit is not None and "time" in found.limit
    assert feed(live, call(6, "read"), done(7, 6, 9)).check(final=True).verdict is Verdict.UNKNOWN


def test_unreadable_operations_are_given_up() -> None:
    live = feed(LiveCheck("cas-register"), call(0, "cas", 3), done(1, 0))
    assert "cas" in str(live.check(final=True).limit)


def test_a_completion_without_a_call_is_refused() -> None:
    with pytest.raises(ValueError, match="no open call"):
        LiveCheck("register").feed(done(1, 0))
