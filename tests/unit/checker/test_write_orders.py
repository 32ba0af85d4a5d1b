"""The search for an order of writes."""

from harness.checker.checks.isolation import check_isolation
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.verdict import Verdict


def test_a_query_may_have_its_snapshot_before_an_insert_and_its_commit_after_it() -> None:
    transactions = (
        ("init", (("w", 0, 1), ("w", 2, 0))),
        ("txn", (("insert", 1, 1),)),
        ("txn", (("w", 0, 2), ("w", 1, 2), ("rp", ("=", 2), ((0, 2), (1, 2))))),
        ("txn", (("w", 2, 2), ("rp", ("=", 1), ((0, 1),)))),
    )
    operations = [
        Operation(at, at, Call(f, None, steps), Outcome.OK, 2 * at, 2 * at + 1, steps)
        for at, (f, steps) in enumerate(transactions)
    ]
    assert check_isolation(History(operations), "snapshot-isolation").verdict is Verdict.VALID
