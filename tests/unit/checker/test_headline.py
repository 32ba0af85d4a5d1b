"""Tests the headline of a failed run."""

from __future__ import annotations

import pytest

from harness.checker.explain.headline import headline
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.verdict import Anomaly, CheckResult, Verdict

READ = Operation(9, FIRST_FINAL, Call("read", "k"), Outcome.OK, 90, 91, 3)
LOST = Anomaly("lost element", "778 of 2,463 acknowledged additions are gone for good.")
OLD = Anomaly("stale read", "Process 7 read 3 from key k7.", (1, 2), 2)
RISK = Anomaly("acknowledged before a majority had it", "n7 acknowledged entry 8.")


def found(*anomalies: Anomaly, **figures: int) -> CheckResult:
    return CheckResult("set", Verdict.INVALID, "reason", anomalies, figures)


@pytest.mark.parametrize(
    ("results", "words"),
    [
        (
            [found(OLD, LOST, stale_read=239, reads=4100, stale_by_ns=int(2.4e9))],
            "x lost data: 778 of 2,463 acknowledged additions are gone for good; "
            "239 of 4,100 reads were stale, by up to 2.4 s.",
        ),
        (
            [found(OLD, stale_read=1, reads=4100, stale_by_ns=2400000)],
            "x returned old data: 1 of 4,100 reads was stale, by up to 2.4 ms. "
            "Process 7 read 3 from key k7. This run saw no loss.",
        ),
        (
            [found(RISK, violations=53), found(LOST)],
            "x lost data: 778 of 2,463 acknowledged additions are gone for good.",
        ),
        (
            [found(OLD, OLD, OLD)],
            "x returned old data: process 7 read 3 from key k7 (2 more like it). "
            "This run saw no loss.",
        ),
        (
            [found(RISK, violations=53)],
            "x put acknowledged data at risk: n7 acknowledged entry 8 (52 more like it). "
            "This run saw no loss.",
        ),
        ([found(Anomaly("odd", "It is 5."))], "x broke a promise: It is 5. This run saw no loss."),
        (
            [found(Anomaly("not sequential", "Not sequential in a: process 1 read 2."))],
            "x broke a promise. Not sequential in a: process 1 read 2. This run saw no loss.",
        ),
        ([found()], "reason."),
    ],
)  # fmt: skip
def test_the_most_severe_violation_with_its_size(results: list[CheckResult], words: str) -> None:
    assert headline("x", results, History((READ,)), tried_loss=True) == words
    assert "No loss" not in headline("x", results, History((READ,)))


def test_no_loss_is_mentioned_only_if_all_final_reads_succeeded() -> None:
    unread = Operation(10, FIRST_FINAL + 1, Call("read", "j"), Outcome.INFO, 92, None)
    for operations in ((), (READ, unread)):
        assert "No loss" not in headline("x", [found(OLD)], History(operations), tried_loss=True)


def test_lost_records_are_counted() -> None:
    result = found(Anomaly("lost record", "The value 6 …"), lost_record=229, records=1318)
    assert headline("x", [result], History(())) == "x lost data: 229 of 1,318 records disappeared."


@pytest.mark.parametrize(
    ("asked", "words"),
    [
        ("serializable", "x broke the isolation level serializable"),
        ("read-committed", "x at read committed did not keep the level serializable"),
    ],
)
def test_an_isolation_anomaly_is_explained(asked: str, words: str) -> None:
    anomalies = (Anomaly("lost-update", "T1 …"),)
    reason = "kept read committed; 2 read skews and 1,200 lost updates"
    result = CheckResult("serializable", Verdict.INVALID, reason, anomalies, {"asked": asked})
    meaning = "two transactions read the same version of a key, and both changed it"
    assert headline("x", [result], History(())) == f"{words}: {meaning} (lost update)."
