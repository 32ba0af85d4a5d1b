"""Finds a transaction that was committed although an earlier entry had changed what it read."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from harness.analysis.operation_context import end_of
from harness.checker.transactions.steps import WRITES, steps_of
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.transactions import TXN
from harness.core.values import Value, show
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import MOST, Breach, hint

Change = tuple[Value, int]
"""A value that a transaction has written or appended, and the index of its entry."""


def unchecked_commits(record: RunRecord, until_ns: int) -> list[Breach]:
    """The first commits that had to be refused, in the order of the log."""
    committed = [
        it
        for it in record.history.operations
        if it.call.f == TXN and it.outcome is Outcome.OK and it.position and it.start <= until_ns
    ]
    changes: defaultdict[Value, list[Change]] = defaultdict(list)
    found: list[Breach] = []
    for transaction in sorted(committed, key=lambda it: it.position or 0):
        writes = [it for it in steps_of(transaction) if it[0] in WRITES]
        if writes:
            found += [*_outdated(transaction, changes)][:1]
        for _, key, value in writes:
            changes[key].append((value, transaction.position or 0))
    return found[:MOST]


def _outdated(transaction: Operation, changes: dict[Value, list[Change]]) -> Iterator[Breach]:
    """Yields a breach for each read that lacks the last of the earlier ``changes`` to its key."""
    steps = [*steps_of(transaction)]
    for place, (name, key, seen) in enumerate(steps):
        own_writes = [at for at, step in enumerate(steps) if step[0] in WRITES and step[1] == key]
        follows_own_write = own_writes and own_writes[0] < place
        if name != "r" or not changes.get(key) or follows_own_write:
            continue
        *earlier, (last, index) = changes[key]
        if isinstance(seen, tuple):
            lacks_last = last not in seen
        else:
            # Any other value may be that of a transaction without an answer.
            is_old = seen is None or any(seen == value for value, _ in earlier)
            lacks_last = is_old and seen != last
        if lacks_last:
            did = f"a transaction was committed as entry {transaction.position}. Its read of key "
            did += f"{show(key)} lacks {show(last)}, which entry {index} had written."
            hints = hint("only-read", not own_writes, "The transaction had only read this key.")
            yield Breach(Rule.CHECK_CONFLICTS, end_of(transaction), None, did, hints)
