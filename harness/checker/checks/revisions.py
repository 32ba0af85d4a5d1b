"""Revisions: the log index or transaction number that a system returns with an answer.

A revision tells the client where its operation is in the order of all writes. A system may return
correct values with wrong revisions. Then optimistic locking, watches and change streams do not work
correctly.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.search.timeline import positions
from harness.columns.arrays import grouped, ranked
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import Columns, by_key, of_form
from harness.columns.table import NO_POSITION
from harness.core import findings
from harness.core.history.steps import changed_keys
from harness.core.operations import CHANGES, PLAIN_READS, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.transactions import TXN
from harness.core.verdict import IDLE, Anomaly, CheckResult


class RevisionCheck:
    """Finds revisions that contradict real time or each other.

    Two writes must not have the same revision. A write that began after another one had returned
    must have the higher revision. The revision of a read must not be lower than that of the write
    whose value it returned. All transactions that write count as writes of one key.

    A read of an old value passes if its revision is old as well, because only the revisions are
    checked here.
    """

    name = "order-hints"
    description = "The revisions in the answers agree with the order of the operations."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check, in O(n log n) for n operations."""
        possible = of_form(evidence.history.operations, lambda it: it.outcome is not Outcome.FAIL)
        number = len(of_form(possible, lambda it: it.position is not None))
        if isinstance(possible, Columns) and TXN not in evidence.history.called():
            possible = possible.view(_of_doubtful_keys(possible.rows))
        groups = by_key(possible).values() if number else ()
        found = (it for group in groups for it in _contradictions(group))
        scope = f"{counted(number, 'answer')} with a revision"
        return result_of(self.name, found, scope, None, {"positions": number, IDLE: not number})


def _of_doubtful_keys(rows: Rows) -> Rows:
    """The rows of the keys in which :func:`_contradictions` may find something."""
    known = rows[rows.column("position") != NO_POSITION]
    is_change = known.labelled(lambda it: it.f in CHANGES)
    changes, reads = known[is_change], known[~is_change]
    changes = changes[np.lexsort((changes.column("position"), changes.column("key")))]
    keys, revisions = changes.column("key"), changes.column("position")
    calls, ends = positions(changes.column("start"), changes.column("end"), ranked(keys)[0])
    is_doubtful = np.maximum.accumulate(calls) > ends
    is_doubtful[1:] |= (keys[1:] == keys[:-1]) & (revisions[1:] == revisions[:-1])
    values, count = grouped(
        np.append(keys, reads.column("key")),
        np.append(changes.column("written"), reads.column("result")),
    )
    highest = np.full(count, NO_POSITION)
    np.maximum.at(highest, values[: len(changes)], revisions)
    is_early = reads.column("position") < highest[values[len(changes) :]]
    doubtful = np.append(keys[is_doubtful], reads.column("key")[is_early])
    return rows[np.isin(rows.column("key"), doubtful)]


def _contradictions(operations: Sequence[Operation]) -> Iterator[Anomaly]:
    """Finds the wrong revisions of one key. ``operations`` must be in order of call."""
    added = Counter(it.call.value for it in operations if it.call.f == "add")
    changes = [
        it
        for it in operations
        # If the set already has the element, the second addition needs no new revision.
        if (it.call.f in CHANGES or changed_keys(it.call))
        and None not in (it.position, it.end)
        and added[it.call.value] < 2
    ]
    given: dict[int, Operation] = {}
    for change, latest in with_highest_before(changes, _position):
        other = given.setdefault(_position(change), change)
        if other is not change:
            yield _found(other, change, "which another write had received as well")
        elif latest is not None and _position(latest) > _position(change):
            why = f"but revision {_position(latest)} had been returned before the call"
            yield _found(latest, change, why)
    writers: dict[object, list[Operation]] = {}
    for operation in operations:
        if operation.call.f in ("write", "put"):
            writers.setdefault(operation.call.value, []).append(operation)
    for read in operations:
        written = writers.get(read.result, ()) if read.call.f in PLAIN_READS else ()
        if len(written) != 1 or None in (read.position, written[0].position):
            continue  # if a value was written twice, it is not known which write was read
        (writer,) = written
        if _position(read) < _position(writer):
            yield _found(writer, read, f"but its value was written at revision {_position(writer)}")


def with_highest_before(
    operations: Sequence[Operation], number: Callable[[Operation], int]
) -> Iterator[tuple[Operation, Operation | None]]:
    """Pairs each operation with the one of the highest ``number`` that returned before its call.

    All ``operations`` must have returned, and be in order of call.
    """
    ended = sorted(operations, key=lambda it: it.end or 0)
    highest, place = None, 0
    for it in operations:
        while (ended[place].end or 0) < it.start:
            highest = max(highest or ended[place], ended[place], key=number)
            place += 1
        yield it, highest


def _position(operation: Operation) -> int:
    return operation.position or 0


def _found(other: Operation, operation: Operation, why: str) -> Anomaly:
    key = operation.call.key
    return anomaly(
        findings.WRONG_ORDER_HINT,
        f"{operation.who.capitalize()} received revision {operation.position} for "
        f"{operation.words()}{in_key(key)}, {why}.",
        [other, operation],
    )
