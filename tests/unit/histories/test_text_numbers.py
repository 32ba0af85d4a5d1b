"""Tests histories of systems that return numbers as text."""

from __future__ import annotations

from typing import TypeAlias

import pytest

from harness.checker import check
from harness.checker.live import LiveCheck
from harness.core.operations import (
    Call,
    Complete,
    Completion,
    Event,
    History,
    Invoke,
    Operation,
    Outcome,
    operation,
)
from harness.core.values import Value
from harness.core.verdict import Verdict
from harness.histories.guesses.order import for_model
from harness.histories.jsonl import Header
from harness.histories.numbers import EQUAL
from harness.histories.reading import Recorded


def with_equal_numbers(history: History) -> History:
    return for_model(Recorded("jsonl", Header(), history), "numbers").history


def events(*calls: tuple[str, Value]) -> list[Event]:
    found: list[Event] = []
    for f, value in calls:
        index = len(found)
        answers = f in ("read", "get")
        call = Call(f, None, None if answers else value)
        found.append(Invoke(index, 0, None, index, call))
        completion = Completion(Outcome.OK, value if answers else None)
        found.append(Complete(index + 1, index, index + 1, completion))
    return found


def history(*calls: tuple[str, Value]) -> History:
    pairs = iter(events(*calls))
    return History([made(invoke, complete) for invoke, complete in zip(pairs, pairs, strict=True)])


def made(invoke: Event, complete: Event) -> Operation:
    assert isinstance(invoke, Invoke)
    assert isinstance(complete, Complete)
    return operation(invoke, complete)


Calls: TypeAlias = list[tuple[str, Value]]
"""Functions, each with its argument or its result."""


@pytest.mark.parametrize(
    ("model", "calls"),
    [
        ("register", [("write", 5), ("read", "5"), ("write", -1.5), ("read", "-1.5")]),
        ("register", [("read", None), ("write", "5"), ("read", 5)]),
        ("set", [("add", 1), ("add", 2), ("read", ("1", "2"))]),
        ("kv-append", [("append", 1), ("append", 2), ("read", ("1", "2"))]),
        ("counter", [("add", 1), ("read", "1"), ("add", 2), ("read", "3")]),
    ],
)
def test_numbers_equal_their_texts_if_all_results_are_texts(model: str, calls: Calls) -> None:
    same = with_equal_numbers(history(*calls))
    assert same.warnings == (EQUAL.text,)
    assert check(same, model).verdict is Verdict.VALID
    live = LiveCheck(model)
    for event in events(*calls):
        live.feed(event)
        assert live.check().verdict is Verdict.VALID


@pytest.mark.parametrize(
    "calls",
    [
        [("write", 5), ("read", "5"), ("read", 5)],
        [("write", 5), ("write", "6"), ("read", "5")],
        [("write", 5), ("read", "a")],
        [("write", "5"), ("read", "5")],
        [("append", 1), ("append", 2), ("read", "12")],
    ],
)
def test_other_histories_stay_as_they_are(calls: Calls) -> None:
    recorded = history(*calls)
    assert with_equal_numbers(recorded) == recorded


def test_a_stale_read_of_text_is_still_a_violation() -> None:
    calls: Calls = [("write", 5), ("write", 6), ("read", "5")]
    assert check(with_equal_numbers(history(*calls)), "register").verdict is Verdict.INVALID
    live = LiveCheck("register")
    for event in events(*calls):
        live.feed(event)
    assert live.check(final=True).verdict is Verdict.INVALID
