"""Tests the checks of queues, locks, banks and unique ids."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from harness.checker import check, parse_model
from harness.checker.checks.registry import CHECKERS
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import CheckResult, Verdict
from tests.oracles.fuzz_checker import SUBJECTS, UNIQUE, CallGenerator, judge, random_history
from tests.support.properties import ONLY_VIOLATIONS
from tests.unit.checker.make import history, kinds

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


def op(
    f: str,
    value: Value,
    start: int,
    end: int | None,
    result: Value = None,
    outcome: Outcome = OK,
) -> Operation:
    error = MISMATCH if outcome is FAIL else None
    return Operation(0, 0, Call(f, "k", value), outcome, start, end, result, error)


def unanswered(f: str, value: Value, start: int) -> Operation:
    return op(f, value, start, None, None, INFO)


def judged(name: str, *operations: Operation) -> CheckResult:
    ordered = sorted(operations, key=lambda it: it.start)
    numbered = [replace(it, index=place, process=place) for place, it in enumerate(ordered)]
    return CHECKERS[name].check(Evidence(History(numbered)), Limits())


IN = (op("enqueue", 1, 0, 10), op("enqueue", 2, 20, 30))
EMPTY = op("dequeue", None, 90, 99)


@pytest.mark.parametrize(
    ("operations", "found"),
    [
        ((op("dequeue", None, 40, 50, 1), op("dequeue", None, 60, 70, 2), EMPTY), set()),
        ((op("dequeue", None, 40, 50, 2), op("dequeue", None, 60, 70, 1), EMPTY), set()),
        ((op("dequeue", None, 40, 50, 1), EMPTY), {"lost element"}),
        ((op("dequeue", None, 40, 50, 1), unanswered("dequeue", None, 60), EMPTY), set()),
        ((unanswered("dequeue", None, 60), EMPTY), {"lost element"}),
        (
            (op("dequeue", None, 40, 50, 1), EMPTY, unanswered("dequeue", None, 100)),
            {"lost element"},
        ),
        ((op("dequeue", None, 40, 50, 1), op("dequeue", None, 60, 70, 1)), {"duplicate element"}),
        ((op("dequeue", None, 40, 50, 9), op("dequeue", None, 60, 70, 1)), {"phantom element"}),
        (
            (op("dequeue", None, 40, 50, 3), op("enqueue", 3, 60, 70)),
            {"phantom element"},
        ),
        (
            (op("dequeue", None, 40, 50, 3), op("enqueue", 3, 0, 10, None, FAIL)),
            {"phantom element"},
        ),
        ((op("dequeue", None, 40, 50, 3), unanswered("enqueue", 3, 35)), set()),
        # A consumer took 1 and did not confirm it. So the queue delivered it again.
        (
            (
                unanswered("dequeue", None, 35),
                op("dequeue", None, 40, 50),
                op("dequeue", None, 60, 70, 1),
                EMPTY,
            ),
            set(),
        ),
    ],
)
def test_queues(operations: tuple[Operation, ...], found: set[str]) -> None:
    result = judged("queue", *IN, *operations)
    assert kinds(result) == found
    assert (result.verdict is Verdict.INVALID) == bool(found)


def test_a_queue_that_was_not_drained_proves_nothing() -> None:
    result = judged("queue", *IN, op("dequeue", None, 40, 50, 1))
    assert result.verdict is Verdict.UNKNOWN
    assert "1 element may be lost or still in the queue" in result.reason
    drained = judged("queue", *IN, op("dequeue", None, 40, 50, 1), op("dequeue", None, 5, 8))
    assert drained.verdict is Verdict.UNKNOWN


@pytest.mark.parametrize(
    ("operations", "found"),
    [
        ((op("release", 1, 20, 30), op("acquire", 1, 25, 50, 2)), set()),
        ((op("acquire", 1, 15, 18, 2),), {"two holders"}),
        ((op("release", 1, 20, 30), op("acquire", 1, 12, 19, 2)), {"two holders"}),
        ((op("release", 1, 20, 30), op("acquire", 1, 40, 50, 1)), {"token given twice"}),
        ((op("acquire", 9, -20, -10, 5), op("release", 5, -5, -1)), {"token went back"}),
        ((op("release", 1, 20, 30, None, FAIL), op("acquire", 1, 40, 50, 2)), {"lock lost"}),
        ((unanswered("release", 1, 20), op("acquire", 1, 40, 50, 2)), set()),
        ((unanswered("release", 1, 20), op("release", 1, 40, 50, None, FAIL)), set()),
        ((unanswered("acquire", 1, 2), op("release", 1, 20, 30)), set()),
    ],
)
def test_locks(operations: tuple[Operation, ...], found: set[str]) -> None:
    result = judged("lock", op("acquire", 0, 0, 10, 1), *operations)
    assert kinds(result) == found
    assert (result.verdict is Verdict.INVALID) == bool(found)


def test_a_release_that_failed_with_another_error_releases_nothing() -> None:
    refused = replace(op("release", 1, 20, 30, None, FAIL), error="no_leader")
    later = op("acquire", 1, 40, 50, 2), op("release", 1, 60, 70)
    assert kinds(judged("lock", op("acquire", 0, 0, 10, 1), refused, *later)) == {"two holders"}


OPEN = op("open", ("a", "b", 10), 0, 10)


@pytest.mark.parametrize(
    ("operations", "found"),
    [
        ((op("snapshot", ("a", "b"), 20, 30, (12, 8)),), set()),
        ((op("snapshot", ("a", "b"), 20, 30, (12, 10)),), {"total changed"}),
        ((op("snapshot", ("a", "b"), 20, 30, (21, -1)),), {"negative balance"}),
        ((op("snapshot", ("a", "b"), 20, 30, (20, None)),), {"total changed"}),
        ((op("snapshot", ("a", "b"), 20, 30, (None, None)),), {"lost money"}),
        ((op("snapshot", ("a", "b"), 20, 30, (12, 7)),), {"lost money"}),
        ((op("snapshot", ("a", "b"), 20, 30, (10, 10)),), {"wrong balances"}),
        ((op("snapshot", ("a", "b"), 5, 30, (None, None)),), set()),
    ],
)
def test_banks(operations: tuple[Operation, ...], found: set[str]) -> None:
    result = judged("bank", OPEN, op("transfer", ("b", "a", 2), 12, 18), *operations)
    assert kinds(result) == found
    assert result.verdict is (Verdict.INVALID if found else Verdict.VALID)


def test_ids() -> None:
    fine = [op("generate", None, 10 * number, 10 * number + 5, number) for number in range(4)]
    assert judged("unique-ids", *fine, unanswered("generate", None, 7)).verdict is Verdict.VALID
    again = judged("unique-ids", *fine, op("generate", None, 60, 70, 2))
    assert kinds(again) == {"id given twice"}
    assert again.anomalies[0].operations == (2, 4)


@pytest.mark.parametrize("name", ["queue", "lock", "bank", "unique-ids"])
def test_an_empty_history_is_unknown(name: str) -> None:
    assert judged(name).verdict is Verdict.UNKNOWN
    with pytest.raises(UsageError, match="event 0 is a 'delete'"):
        judged(name, op("delete", 1, 0, 1))


CHECKED = {
    "queue": UNIQUE["fifo-queue"],
    "lock": SUBJECTS["fenced-lock"],
    "bank": SUBJECTS["bank"],
}


@pytest.mark.parametrize("name", CHECKED)
@ONLY_VIOLATIONS
@given(seed=st.integers(0, 1 << 32))
def test_a_linearizable_history_is_valid(name: str, seed: int) -> None:
    subject = CHECKED[name]
    history = drawn(seed, subject)
    result = CHECKERS[name].check(Evidence(history), Limits())
    assume(result.verdict is Verdict.INVALID)
    assert not judge(history, parse_model(subject.model)), result.reason


def drawn(seed: int, subject: CallGenerator) -> History:
    return random_history(
        random.Random(seed),
        subject,
        operations=3 + seed % 7,
        clients=2 + seed % 3,
        lost=(0, 0.2)[seed % 2],
        lies=(0, 0.1, 0.3)[seed // 2 % 3],
    )


def test_a_transfer_from_an_account_to_itself_changes_nothing() -> None:
    for balances, verdict in (((10, 10), Verdict.VALID), ((11, 10), Verdict.INVALID)):
        read = op("snapshot", ("a", "b"), 20, 25, result=balances)
        operations = OPEN, op("transfer", ("a", "a", 1), 12, 18), read
        assert check(history(*operations), "bank").verdict is verdict


def test_the_first_token_may_be_0() -> None:
    tokens = [op("acquire", None, 0, 5, result=0), op("release", 0, 10, 15)]
    assert check(history(*tokens), "fenced-lock").verdict is Verdict.VALID
    again = op("acquire", None, 20, 25, result=0)
    assert check(history(*tokens, again), "fenced-lock").verdict is Verdict.INVALID


def test_money_that_left_the_accounts_that_were_opened_is_not_lost() -> None:
    moved = op("transfer", ("a", "c", 1), 12, 18)
    snapshot = op("snapshot", ("a", "b"), 20, 25, result=(9, 10))
    assert not any("lost" in kind for kind in kinds(judged("bank", OPEN, moved, snapshot)))
