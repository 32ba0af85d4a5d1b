"""Tests the general search on histories that have many windows."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from unittest.mock import patch

import pytest

from harness.checker import parse_model, verify_witness
from harness.checker.objects import judge
from harness.checker.search import antichain
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from tests.oracles.fuzz_checker import SUBJECTS, random_history

MODEL = "cas-register:initial=0"


def result(operations: Sequence[Operation]) -> str:
    """Returns ``valid`` or ``invalid``. Verifies the order, or the culprit without local proofs."""
    model = parse_model(MODEL)
    numbered = [replace(one, index=index, process=index) for index, one in enumerate(operations)]
    found = judge(None, numbered, model, Budget(Limits()))
    if found.witness is not None:
        assert verify_witness(History(numbered), model, {None: found.witness}) is None
        return "valid"
    assert found.culprit is not None
    with patch.object(antichain, "PATIENCE", inf):
        assert judge(None, numbered, model, Budget(Limits()), Engine.SEARCH) == found
    return "invalid"


def op(f: str, value: Value, start: int, end: int | None) -> Operation:
    """An operation. For a read, ``value`` is the result."""
    call, answer = (Call(f), value) if f == "read" else (Call(f, None, value), None)
    return Operation(0, 0, call, Outcome.INFO if end is None else Outcome.OK, start, end, answer)


def filler(start: int, count: int) -> list[Operation]:
    """Failed compare-and-sets, which neither change nor show the value."""
    failed = replace(op("cas", (99, 98), 0, 0), outcome=Outcome.FAIL, error=MISMATCH)
    return [replace(failed, start=time, end=time) for time in range(start, start + count)]


def test_windows_agree_with_the_exact_search() -> None:
    results = []
    for seed in range(30):
        history = random_history(
            random.Random(seed),
            SUBJECTS[MODEL],
            operations=800,
            clients=2 + seed % 7,
            lost=(0, 0.002, 0.005)[seed % 3],
            lies=seed % 2 * 0.005,
        )
        results.append(result(history.operations))
    assert results.count("valid") >= 15
    assert results.count("invalid") >= 8


@pytest.mark.parametrize("distance", [300, 2000, 6000])
def test_a_late_read_decides_the_order_of_two_writes(distance: int) -> None:
    """The first window guesses the order, so it is wrong for one of the two values."""
    before = [op("write", 1, 0, 2), op("write", 2, 1, 3), *filler(10, distance)]
    histories = [[*before, op("read", value, 9000, 9001)] for value in (1, 2)]
    assert {result(history) for history in histories} == {"valid"}


def test_an_unanswered_write_takes_effect_late_but_only_once() -> None:
    unanswered = [op("write", value, value, None) for value in range(1, 50)]
    once = [*unanswered, op("write", 0, 60, 61), *filler(100, 1000), op("read", 1, 2000, 2001)]
    assert result(once) == "valid"
    twice = [*once, op("write", 0, 2002, 2003), *filler(2100, 6000), op("read", 1, 9000, 9001)]
    assert result(twice) == "invalid"


def test_a_compare_and_set_may_precede_or_follow_the_write_at_which_a_proof_starts() -> None:
    """The read needs an old unanswered write, so the search tries a proof before it succeeds."""
    unanswered = [op("write", value, value, None) for value in range(1, 50)]
    before = [*unanswered, op("write", 70, 60, 61), *filler(100, 1000)]
    for expected in (70, 71):
        concurrent = [op("cas", (expected, 72), 2000, 2003), op("write", 71, 2001, 2002)]
        reads = [op("read", 71 if expected == 70 else 72, 2004, 2005), op("read", 1, 2006, 2007)]
        assert result([*before, *concurrent, *reads]) == "valid"


def test_a_long_history_with_unique_values_has_a_stale_read() -> None:
    pairs = [
        op(f, value, 2 * value + place, 2 * value + place)
        for value in range(1, 2500)
        for place, f in enumerate(("write", "read"))
    ]
    assert result([*pairs, op("read", 2000, 9000, 9001)]) == "invalid"
