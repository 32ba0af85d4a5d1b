"""Registers and key-value maps: final reads must return the last acknowledged write of each key.

Because writes may overlap, a key can have several legal final values. An acknowledged write may be
the last one if no other acknowledged write was called after it had returned. An unanswered write
may always be the last one. A successful compare-and-set counts as a write, and a delete as a write
of nil. If the final reads return an older value, the acknowledged writes after it are lost.

Histories without final reads (:mod:`harness.checker.anomalies.losses`) are not checked, because
their last read may be stale.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from harness.checker.anomalies.losses import FOR_GOOD, Loss, last_reads, node_of, summed
from harness.checker.anomalies.results import anomaly, of_key
from harness.columns.selections import between, by_key, distinct, having, of_form, samples
from harness.core import findings
from harness.core.operations import PLAIN_READS, Operation, Outcome, written
from harness.core.values import Value, show
from harness.core.wording import plural

WRITES = frozenset({"write", "put", "cas", "delete"})
FUNCTIONS = PLAIN_READS | WRITES
"""The functions of the models of registers and maps."""
SHORT = 400
"""For up to this number of operations, selecting some of them saves no time."""


def endings(operations: Sequence[Operation]) -> Mapping[Value, Sequence[Operation]]:
    """The :func:`ending` of each key. Empty if there are no final reads."""
    if not any(it.final for it in samples(operations)):
        return {}
    return {key: ending(some) for key, some in by_key(operations).items()}


def ending(operations: Sequence[Operation], most: int = 2**62) -> Sequence[Operation]:
    """Those operations of a register that show its final state, and whether it is too old.

    They are the last acknowledged write with what followed or overlapped it, and the unanswered
    writes. For each of their values, there is an acknowledged write or else all reads. Of each of
    the two groups, only the last ``most`` are taken. Short histories stay complete.
    """
    if len(operations) <= SHORT:
        return operations
    done = of_form(operations, lambda it: it.call.f in WRITES and it.outcome is Outcome.OK)
    late = between(operations, "end", low=done[-1].start if done else operations[0].start)
    unanswered = of_form(operations, lambda it: it.call.f in WRITES and it.end is None)
    seen = {None, "", *(it.result for it in late[-most:])}
    unsure = {*unanswered[-most:], *having(unanswered, "written", seen)[-most:]}
    values = {*map(written, unsure)}
    writers = distinct(having(done, "written", seen | values), "written")
    dirty = having(answered_reads(operations), "result", values - {*map(written, writers)})
    found = {*done[-1:], *late[-most:], *unsure, *writers, *dirty[-most:]}
    return sorted(found, key=lambda it: (it.start, it.index))


def losses(keys: Mapping[Value, Sequence[Operation]]) -> tuple[Loss, ...]:
    """A loss for each key whose final reads do not return the last acknowledged write."""
    found: list[Loss] = []
    changed = 0
    for key, operations in keys.items():
        writes = [it for it in operations if it.call.f in WRITES]
        reads = [*answered_reads(operations)]
        final = [it for it in last_reads(reads, writes) if it.final]
        acknowledged = [it for it in writes if it.outcome is Outcome.OK]
        if not final or not acknowledged:
            continue
        changed += 1
        last = max(acknowledged, key=lambda it: it.start)
        legal = frozenset(written_value(it) for it in writes if may_be_last(it, last))
        # A value that was never written, or whose write was refused, does not show a loss.
        older = {None, *map(written_value, acknowledged)} - legal
        old = [it for it in final if read_value(it) in older]
        if not old:
            continue
        kind = findings.LOST_WRITE if len(old) == len(final) else findings.MISSING
        at = {node_of(it): int(it in old) for it in final}
        after = (it for it in reads if it.start > (last.end or 0))
        seen_ns = min(it.end or 0 for it in after if read_value(it) in older)
        read = old[-1]
        where = f" at {read.node}" if read.node else ""
        sentence = (
            f"The last read{of_key(key)}{where} returned {show(read.result)}, which is older than "
            f"the acknowledged {last.words()} by {last.who}."
        )
        answers = tuple(sorted(map(show, legal)))
        shown = anomaly(kind, sentence, [last, read], at_ns=seen_ns, legal=answers)
        found.append(Loss(1, shown, at, (last,)))

    def words(kind: str, total: int, where: str) -> str:
        writes = plural(total, "The last acknowledged write")
        of = f"of {total:,} of {changed:,} keys {'is' if total == 1 else 'are'}"
        if changed == 1:
            of = "is"
        what = f"{findings.MISSING} ({where})" if kind == findings.MISSING else FOR_GOOD
        return f"{writes} {of} {what}."

    return summed(found, words)


def answered_reads(operations: Sequence[Operation]) -> Sequence[Operation]:
    """The reads that returned the whole value of their key."""
    return of_form(operations, lambda it: it.call.f in PLAIN_READS and it.outcome is Outcome.OK)


def may_be_last(write: Operation, last: Operation) -> bool:
    """Whether a write can be the last one in a legal order.

    ``last`` is the acknowledged write that was called last.
    """
    if write.outcome is Outcome.OK:
        return write.end is not None and write.end >= last.start
    return write.outcome is Outcome.INFO


def written_value(write: Operation) -> Value:
    """The value of the key after a write."""
    return None if write.call.f == "delete" else absent_if_empty(written(write))


def read_value(read: Operation) -> Value:
    """The value that a read returned."""
    return absent_if_empty(read.result)


def absent_if_empty(value: Value) -> Value:
    """Replaces the empty text by None, because some clients return it for a missing key."""
    return None if value == "" else value
