"""Tests the check of sets."""

from __future__ import annotations

import random
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.checks.registry import CHECKERS
from harness.core.operations import History, Operation
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import Verdict
from tests.unit.checker.make import FAIL, INFO, OK, history, judged, kinds, operation

ADDS = (operation("add", 1, 0, 10), operation("add", 2, 20, 30))


def test_all_acknowledged_elements_are_there() -> None:
    result = judged("set", *ADDS, operation("read", (2, 1), 40, 50))
    assert result.verdict is Verdict.VALID
    assert "2 elements (2 acknowledged) in 1 read" in result.reason


@pytest.mark.parametrize(
    ("reads", "kind"),
    [
        ([((1,), 40, 50)], "lost element"),
        ([((1,), 40, 50), ((1, 2), 60, 70)], "stale read"),
        ([((1, 2, 2), 40, 50)], "duplicate element"),
        ([((1, 2, 3), 40, 50)], "phantom element"),
        ([((2,), 25, 28), ((1, 2), 40, 50)], "stale read"),
        ([((1, 2), 5, 15), ((1, 2), 40, 50)], "phantom element"),
        ([(None, 40, 50)], "lost element"),
    ],
)
def test_the_kind_of_a_violation(reads: list[tuple[Value, int, int]], kind: str) -> None:
    result = judged("set", *ADDS, *(operation("read", *read) for read in reads))
    assert result.verdict is Verdict.INVALID
    assert kind in kinds(result)
    first = result.anomalies[0]
    assert first.culprit in first.operations
    assert result.figures[kind.replace(" ", "_")] >= 1  # type: ignore[operator]


def test_a_refused_element_must_not_be_read() -> None:
    refused = operation("add", 3, 20, 30, FAIL)
    result = judged("set", *ADDS, refused, operation("read", (1, 2, 3), 40, 50))
    assert kinds(result) == {"phantom element"}
    assert "refused" in result.anomalies[0].sentence


def test_an_unanswered_element_may_be_read_or_not() -> None:
    asked = operation("add", 3, 20, None, INFO)
    for seen in ((1, 2), (1, 2, 3)):
        assert judged("set", *ADDS, asked, operation("read", seen, 40, 50)).verdict is Verdict.VALID


def test_an_element_that_was_read_must_stay() -> None:
    asked = operation("add", 3, 20, None, INFO)
    reads = operation("read", (1, 2, 3), 40, 50), operation("read", (1, 2), 60, 70)
    result = judged("set", *ADDS, asked, *reads)
    assert kinds(result) == {"vanished element"}
    assert "although process 3 had read it" in result.anomalies[0].sentence


def test_reads_that_disagree() -> None:
    both = operation("add", 1, 0, 100), operation("add", 2, 0, 100)
    reads = operation("read", (1,), 10, 90), operation("read", (2,), 10, 90)
    last = operation("read", (1, 2), 200, 210)
    assert kinds(judged("set", *both, *reads, last)) == {"reads that disagree"}


def test_a_read_must_not_skip_an_earlier_element() -> None:
    reads = operation("read", (2,), 5, 90), operation("read", (1, 2), 200, 210)
    assert kinds(judged("set", *ADDS, *reads)) == {"elements out of order"}


def test_a_read_at_the_time_of_a_return_is_concurrent() -> None:
    assert (
        judged(
            "set", *ADDS, operation("read", (1,), 30, 30), operation("read", (1, 2), 31, 32)
        ).verdict
        is Verdict.VALID
    )


def test_keys_are_independent() -> None:
    result = judged(
        "set",
        operation("add", 1, 0, 10, key="a"),
        operation("read", (1,), 20, 30, key="a"),
        operation("add", 1, 0, 10, key="b"),
        operation("read", (), 20, 30, key="b"),
    )
    assert [anomaly.key for anomaly in result.anomalies] == ["b"]


@pytest.mark.parametrize(
    "operations",
    [
        (),
        ADDS,
        (operation("read", (), 0, 1),),
        (*ADDS, operation("read", None, 40, None, INFO)),
        (*ADDS, operation("read", (1,), 15, 18)),
        (*ADDS, operation("read", 7, 40, 50)),
    ],
    ids=["empty", "no read", "no add", "no answer", "no read after the last add", "not a list"],
)
def test_histories_that_prove_nothing(operations: tuple[Operation, ...]) -> None:
    assert judged("set", *operations).verdict is Verdict.UNKNOWN


def test_a_few_elements_without_a_later_read_are_counted() -> None:
    result = judged("set", *long_run(random.Random(1), 100), operation("add", 1000, 2000, 2001))
    assert result.verdict is Verdict.VALID
    assert "1 of 101 acknowledged elements was not read again" in result.reason


def test_at_a_limit_the_verdict_is_unknown() -> None:
    evidence = Evidence(history(*ADDS, operation("read", (1, 2), 40, 50)))
    result = CHECKERS["set"].check(evidence, Limits(time_s=-1.0))
    assert result.verdict is Verdict.UNKNOWN
    assert result.limit is not None


# -- against a check that tries every order -------------------------------------------------------


def legal_in_some_order(operations: History) -> bool:
    """Whether the operations have a legal order. Tries all orders, which is slow but reliable.

    The key of the operations is ``set`` or ``list``, and tells which object they use.
    """
    items = [item for item in operations.operations if item.outcome is not FAIL]
    certain = [item for item in items if item.outcome is OK]
    unsure = [item for item in items if item.outcome is INFO and item.call.f != "read"]
    for mask in range(1 << len(unsure)):
        chosen = certain + [item for bit, item in enumerate(unsure) if mask >> bit & 1]
        if any(_legal(order) for order in permutations(chosen)):
            return True
    return False


def _legal(order: tuple[Operation, ...]) -> bool:
    state: list[Value] = []
    for place, item in enumerate(order):
        if any(later.end is not None and later.end < item.start for later in order[place + 1 :]):
            return False
        if item.call.f == "read":
            seen = list(item.result) if isinstance(item.result, tuple) else []
            if item.call.key == "set":
                if sorted(map(repr, seen)) != sorted(map(repr, state)):
                    return False
            elif seen != state:
                return False
        else:
            state.append(item.call.value)
    return True


@st.composite
def small_histories(draw: st.DrawFn, adds: str, key: str) -> History:
    """Up to six operations on elements 1 to 3, each added once."""
    times = st.integers(0, 12)
    operations = []
    for value in (1, 2, 3)[: draw(st.integers(1, 3))]:
        start = draw(times)
        outcome = draw(st.sampled_from((OK, OK, OK, INFO, FAIL)))
        end = None if outcome is INFO else start + draw(st.integers(1, 6))
        operations.append(operation(adds, value, start, end, outcome, key=key))
    pool = draw(st.permutations((1, 2, 3)))
    for _ in range(draw(st.integers(1, 3))):
        start = draw(times)
        order = pool if draw(st.integers(0, 3)) else draw(st.permutations((1, 2, 3)))
        seen = tuple(order[: draw(st.integers(0, 3))])
        operations.append(operation("read", seen, start, start + draw(st.integers(1, 6)), key=key))
    return history(*operations)


@given(small_histories("add", "set"))
def test_agrees_with_all_orders(drawn: History) -> None:
    result = CHECKERS["set"].check(Evidence(drawn), Limits())
    assert (result.verdict is not Verdict.INVALID) == legal_in_some_order(drawn), result


@given(small_histories("append", "list"))
def test_lists_agree_with_all_orders(drawn: History) -> None:
    result = CHECKERS["append"].check(Evidence(drawn), Limits())
    assert (result.verdict is not Verdict.INVALID) == legal_in_some_order(drawn), result


# -- long runs -------------------------------------------------------------------------------------


def long_run(rng: random.Random, count: int) -> list[Operation]:
    """Returns ``count`` additions to a set, with a correct read after every ten additions."""
    operations = []
    for number in range(count):
        operations.append(operation("add", number, number * 10, number * 10 + 4))
        if number % 10 == 9:
            seen = list(range(number + 1))
            rng.shuffle(seen)
            operations.append(operation("read", tuple(seen), number * 10 + 5, number * 10 + 8))
    return operations


@pytest.mark.parametrize("victim", [0, 57, 99])
def test_one_loss_in_a_long_run_is_found(victim: int) -> None:
    rng = random.Random(victim)
    whole = long_run(rng, 100)
    assert judged("set", *whole).verdict is Verdict.VALID
    broken = [
        operation("read", tuple(x for x in item.result if x != victim), item.start, item.end)
        if item.call.f == "read" and isinstance(item.result, tuple) and item.start > 980
        else item
        for item in whole
    ]
    result = judged("set", *broken)
    assert result.verdict is Verdict.INVALID
    assert kinds(result) == {"lost element"}


def test_an_element_that_returns_once_before_it_is_gone_makes_no_read_stale():
    adds = operation("add", 0, 0, 1), operation("add", 1, 2, None, INFO)
    answers = [(0, 1), (0,), (0, 1), (0,), (0,)]
    reads = (operation("read", it, 10 * at, 10 * at + 1) for at, it in enumerate(answers, 1))
    result = judged("set", *adds, *reads)
    assert kinds(result) == {"vanished element"}
    assert result.anomalies[0].sentence.endswith("it appeared again, but the last reads lack it.")


def test_a_duplicate_may_come_from_a_refused_addition():
    adds = operation("add", 1, 0, 1), operation("add", 1, 2, 3, FAIL)
    (found,) = judged("set", *adds, operation("read", (1, 1), 4, 5)).anomalies
    assert "another addition of it was refused" in found.sentence
