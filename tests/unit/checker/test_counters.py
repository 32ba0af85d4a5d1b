"""Compares the check of counters with the definition of a correct counter."""

from __future__ import annotations

import random
from itertools import chain, combinations, permutations

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from harness.checker import check
from harness.checker.checks.registry import CHECKERS
from harness.core.errors import UsageError
from harness.core.operations import History, Operation
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import Verdict
from tests.support.properties import ONLY_VIOLATIONS
from tests.unit.checker.make import FAIL, INFO, OK, history, judged, kinds, operation

ADDS = (operation("add", 5, 0, 10), operation("add", 2, 20, 30))


@pytest.mark.parametrize(
    ("read", "found"),
    [
        ((7, 40, 50), set()),
        ((5, 12, 18), set()),
        ((5, 25, 28), set()),
        ((7, 25, 28), set()),
        ((6, 40, 50), {"lost addition"}),
        ((8, 40, 50), {"surplus"}),
        ((7, 12, 19), {"surplus"}),
        ((7, 12, 20), set()),  # Calls that touch are concurrent.
        ((5, 30, 35), set()),
        ((None, 40, 50), {"lost addition"}),
        (("7", 40, 50), {"not a number"}),
    ],
)
def test_bounds(read: tuple[Value, int, int], found: set[str]) -> None:
    result = judged("counter", *ADDS, operation("read", *read))
    assert kinds(result) == found
    assert result.verdict is (Verdict.INVALID if found else Verdict.VALID)


@pytest.mark.parametrize(
    ("first", "second", "wrong"),
    [(5, 7, {"stale read": 5}), (9, 7, {"surplus": 9}), (7, 9, {"surplus": 9})],
)
def test_the_wrong_one_of_two_reads_is_reported(
    first: int, second: int, wrong: dict[str, int]
) -> None:
    reads = operation("read", first, 40, 50), operation("read", second, 60, 70)
    found = judged("counter", *ADDS, *reads).anomalies
    assert {it.kind: {2: first, 3: second}[it.culprit or 0] for it in found} == wrong


def test_increments_are_additions() -> None:
    one, read = operation("increment", 5, 0, 10), operation("read", 5, 20, 30)
    assert judged("counter", one, read).verdict is Verdict.VALID
    assert kinds(judged("counter", one, operation("read", 4, 20, 30))) == {"lost addition"}


@pytest.mark.parametrize("checker", ["counter", "set", "append"])
def test_an_unknown_function_is_an_error(checker: str) -> None:
    with pytest.raises(UsageError, match=r"event \d+ is a 'double'"):
        judged(checker, operation("double", 5, 0, 10), operation("read", 5, 20, 30))


def test_refused_and_unanswered() -> None:
    asked = operation("add", 10, 20, None, INFO)
    refused = operation("add", 100, 20, 30, FAIL)
    for value, verdict in ((7, Verdict.VALID), (17, Verdict.VALID), (107, Verdict.INVALID)):
        read = operation("read", value, 40, 50)
        assert judged("counter", *ADDS, asked, refused, read).verdict is verdict


def test_a_negative_delta_lowers_the_lowest_value() -> None:
    less = operation("add", -3, 35, 60)
    for value, verdict in ((7, Verdict.VALID), (4, Verdict.VALID), (3, Verdict.INVALID)):
        read = operation("read", value, 40, 50)
        assert judged("counter", *ADDS, less, read).verdict is verdict


def test_going_back() -> None:
    asked = operation("add", 10, 0, None, INFO)
    reads = operation("read", 17, 40, 50), operation("read", 7, 60, 70)
    assert kinds(judged("counter", *ADDS, asked, *reads)) == {"counter going back"}


@pytest.mark.parametrize(
    "operations",
    [
        (),
        ADDS,
        (operation("read", 0, 0, 5),),
        (operation("add", "x", 0, 5), operation("read", 0, 6, 7)),
    ],
)
def test_nothing_to_check_is_unknown(operations: tuple[object, ...]) -> None:
    result = judged("counter", *operations)  # type: ignore[arg-type]
    assert result.verdict is Verdict.UNKNOWN


@st.composite
def counters(draw: st.DrawFn) -> History:
    operations = []
    for _ in range(draw(st.integers(1, 4))):
        start = draw(st.integers(0, 12))
        outcome = draw(st.sampled_from((OK, OK, INFO, FAIL)))
        end = None if outcome is INFO else start + draw(st.integers(0, 6))
        delta = draw(st.integers(-3, 5))
        operations.append(operation("add", delta, start, end, outcome))
    start = draw(st.integers(0, 15))
    value = draw(st.integers(-6, 14))
    operations.append(operation("read", value, start, start + draw(st.integers(0, 5))))
    return history(*operations)


def possible(drawn: History) -> bool:
    """Whether the result of the only read is between the lowest and the highest possible sum.

    A possible sum includes all additions that ended before the read began. It may also include
    additions that overlap the read.
    """
    (read,) = (item for item in drawn.operations if item.call.f == "read")
    must, may = 0, []
    for item in drawn.operations:
        delta = item.call.value
        if item.call.f == "read" or item.outcome is FAIL or not isinstance(delta, int):
            continue
        if item.end is not None and item.end < read.start:
            must += delta
        elif read.end is not None and item.start <= read.end:
            may.append(delta)
    subsets = chain.from_iterable(combinations(may, size) for size in range(len(may) + 1))
    sums = [must + sum(subset) for subset in subsets]
    return isinstance(read.result, int) and min(sums) <= read.result <= max(sums)


@given(counters())
def test_agrees_with_all_subsets(drawn: History) -> None:
    result = CHECKERS["counter"].check(Evidence(drawn), Limits())
    assert (result.verdict is not Verdict.INVALID) == possible(drawn), result


@st.composite
def growing_counters(draw: st.DrawFn) -> History:
    """Draws a history of up to three additions and three reads. No addition is negative."""
    operations = []
    for _ in range(draw(st.integers(1, 3))):
        start = draw(st.integers(0, 12))
        outcome = draw(st.sampled_from((OK, OK, INFO, FAIL)))
        end = None if outcome is INFO else start + draw(st.integers(0, 6))
        operations.append(operation("add", draw(st.integers(0, 3)), start, end, outcome))
    for _ in range(draw(st.integers(1, 3))):
        start = draw(st.integers(0, 15))
        value = draw(st.integers(0, 7))
        operations.append(operation("read", value, start, start + draw(st.integers(0, 5))))
    return history(*operations)


def legal_in_some_order(drawn: History) -> bool:
    items = [item for item in drawn.operations if item.outcome is not FAIL]
    certain = [item for item in items if item.outcome is OK]
    unsure = [item for item in items if item.outcome is INFO]
    return any(
        _legal(order)
        for size in range(len(unsure) + 1)
        for chosen in combinations(unsure, size)
        for order in permutations([*certain, *chosen])
    )


def _legal(order: tuple[Operation, ...]) -> bool:
    total = 0
    for place, item in enumerate(order):
        if any(later.end is not None and later.end < item.start for later in order[place + 1 :]):
            return False
        if item.call.f == "read" and item.result != total:
            return False
        if isinstance(item.call.value, int):
            total += item.call.value
    return True


@settings(ONLY_VIOLATIONS, max_examples=settings().max_examples)
@given(growing_counters())
def test_a_violation_has_no_legal_order(drawn: History) -> None:
    """Every violation that the check reports must be real.

    It does not find every violation, because it only compares reads with the lowest and highest
    possible sum.
    """
    result = CHECKERS["counter"].check(Evidence(drawn), Limits())
    assume(result.verdict is Verdict.INVALID)
    assert not legal_in_some_order(drawn), result
    for anomaly in result.anomalies:
        shown = [item for item in drawn.operations if item.index in anomaly.operations]
        if len(shown) > 1 and anomaly.kind != "surplus":
            # The shown operations alone are a violation, if the counter may begin higher.
            first = min(shown, key=lambda item: item.start)
            base = operation("add", first.result, -9, -5)
            assert not legal_in_some_order(history(base, *shown)), (shown, anomaly)


def test_steps_are_sharper_than_bounds() -> None:
    loose = operation("add", 100, 0, None, INFO)
    adds = loose, operation("add", 5, 10, 12), operation("add", 3, 30, 40)
    before, low = operation("read", 5, 20, 25), operation("read", 6, 50, 55)
    last = operation("read", 8, 60, 65)
    result = judged("counter", *adds, before, low, last)
    assert kinds(result) == {"stale read"}
    assert result.anomalies[0].operations == (2, 3, 4)
    assert result.anomalies[0].sentence == (
        "Process 4 read 6, but process 2 had read 5 before, and 3 more had been acknowledged in "
        "between."
    )
    high = operation("read", 109, 50, 55)
    assert kinds(judged("counter", *adds, before, high)) == {"surplus"}
    assert judged("counter", *adds, before, operation("read", 108, 50, 55)).verdict is Verdict.VALID


def test_a_lost_and_a_doubled_addition_in_a_long_run() -> None:
    rng = random.Random(1)
    total, operations = 0, []
    for number in range(200):
        delta = rng.randint(1, 5)
        total += delta
        operations.append(operation("add", delta, number * 10, number * 10 + 4))
        operations.append(operation("read", total, number * 10 + 5, number * 10 + 8))
    assert judged("counter", *operations).verdict is Verdict.VALID
    for change in (1, -1):
        read = operations[301]
        assert isinstance(read.result, int)
        wrong = operation("read", read.result + change, read.start, read.end)
        broken = [*operations[:301], wrong, *operations[302:]]
        assert judged("counter", *broken).verdict is Verdict.INVALID


def test_the_model_knows_increments_and_missing_counters() -> None:
    from harness.checker import check
    from harness.core.operations import Call, History, Operation, Outcome
    from harness.core.verdict import Verdict

    def history(*read: int | None) -> History:
        first = Operation(0, 0, Call("read", "k"), Outcome.OK, 0, 1, read[0])
        added = Operation(2, 0, Call("increment", "k", 2), Outcome.OK, 2, 3)
        then = Operation(4, 0, Call("read", "k"), Outcome.OK, 4, 5, read[1])
        return History((first, added, then))

    assert check(history(None, 2), "counter").verdict is Verdict.VALID
    assert check(history(0, 2), "counter").verdict is Verdict.VALID
    assert check(history(None, 3), "counter").verdict is Verdict.INVALID
    assert check(history(None, None), "counter").verdict is Verdict.INVALID


def test_a_counter_may_be_read_as_a_float() -> None:
    steps = operation("add", 1, 0, 5), operation("read", 1.0, 10, 15), operation("add", 1, 20, 25)
    for read, verdict in ((2.0, Verdict.VALID), (1.0, Verdict.INVALID)):
        last = operation("read", read, 30, 35)
        assert check(history(*steps, last), "counter").verdict is verdict


def test_each_step_describes_the_operation_at_its_place() -> None:
    before, late = operation("read", 0, 0, 5), operation("add", 1, 25, 40)
    result = judged("counter", before, operation("read", 9, 20, 30), late)
    (found,) = result.anomalies
    assert (found.operations, found.culprit) == ((0, 1, 2), 1)
    assert found.steps[1] == found.sentence
    assert found.steps[2] == "Process 2 called add 1: acknowledged."
