"""Compares what the replicas returned after the last change of each key."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import eq

from harness.columns.selections import of_form, samples
from harness.core.history.steps import as_steps, changed_keys, only_reads
from harness.core.operations import READS, Operation, Outcome
from harness.core.transactions import READ, TXN
from harness.core.units import SECOND, show_ms
from harness.core.values import Value, show

SETTLED_NS = 10 * SECOND
"""How long replicas may always take to agree after the last change of a key."""
SHOWN = 40
"""A sentence shows at most this number of characters of a value."""


@dataclass(frozen=True, slots=True)
class Copy:
    """The last answer of a replica for a key, ``age_ns`` after the last change of the key.

    If the history names no nodes, each client stands for a replica.
    """

    key: Value
    value: Value
    read: Operation
    age_ns: int

    def words(self, other: Copy) -> str:
        """The value and its replica. A long value is cut to where it differs from the other one."""
        value = show(self.value)
        first_difference = [*map(eq, value, show(other.value)), False].index(False)
        start = max(0, min(first_difference - SHOWN // 2, len(value) - SHOWN))
        before = "…" if start else ""
        after = "…" if value[start + SHOWN :] else ""
        return f"{before}{value[start : start + SHOWN]}{after} at {self.read.node or self.read.who}"


def copies(operations: Sequence[Operation]) -> Mapping[Value, list[Copy]]:
    """The copies of each key. If there are final reads, only these count."""
    changed_ns: dict[Value, int] = {}
    reads = []
    for done in of_form(operations, lambda operation: operation.outcome is not Outcome.FAIL):
        if not only_reads(done.call):
            for key in changed_keys(done.call) or [done.call.key]:
                changed_ns[key] = max(changed_ns.get(key, 0), done.end or done.start)
        elif done.outcome is Outcome.OK:
            reads.append(done)
    are_sets = any(sample.call.f == "add" for sample in samples(operations))
    final_reads = [read for read in reads if read.final]
    found: dict[Value, dict[str, Copy]] = {}
    for read in final_reads or reads:
        for key, value in answers(read):
            if key in changed_ns and read.start > changed_ns[key]:
                if are_sets and isinstance(value, tuple):
                    value = tuple(sorted({*value}, key=show))
                value = None if value in ("", ()) else value
                copy = Copy(key, value, read, read.start - changed_ns[key])
                found.setdefault(key, {})[read.node or read.who] = copy
    return {key: [*by_replica.values()] for key, by_replica in found.items()}


def answers(read: Operation) -> Iterator[tuple[Value, Value]]:
    """The keys that a read returned, each with its value."""
    if read.call.f == TXN:
        yield from ((key, value) for f, key, value in as_steps(read.result) if f == READ)
    elif read.call.f in READS:  # Other reads may return a part of a key, or any order.
        yield read.call.key, read.result


def differences(keys: Mapping[Value, Sequence[Copy]], least_ns: int = 0) -> list[tuple[Copy, Copy]]:
    """A pair of different copies for each key that has one, with the oldest difference first.

    Only copies that were read at least ``least_ns`` after the last change count. The second copy of
    a pair is the one that was read last.
    """
    found = []
    for key_copies in keys.values():
        settled = [copy for copy in key_copies if copy.age_ns >= least_ns]
        settled.sort(key=lambda copy: -copy.age_ns)
        for copy in settled:
            if copy.value != settled[0].value:
                found.append((copy, settled[0]))
                break
    return sorted(found, key=lambda pair: -pair[0].age_ns)


def final_differences(
    operations: Sequence[Operation], least_ns: int = 0
) -> list[tuple[Copy, Copy]]:
    """The :func:`differences` in the final reads of a run. It is fast if there are none."""
    final = of_form(operations, lambda done: done.final and done.outcome is Outcome.OK)
    found = {answer for read in final if only_reads(read.call) for answer in answers(read)}
    has_key_with_two_values = len(found) > len(dict(found))
    return differences(copies(operations), least_ns) if has_key_with_two_values else []


def difference_words(found: Sequence[tuple[Copy, Copy]], *, timed: bool = True) -> str:
    """A sentence about the result of :func:`differences`. Empty if there are none."""
    if not found:
        return ""
    one, other = found[0]
    keys = f" on {len(found):,} keys" if len(found) > 1 else ""
    key = "the value" if one.key is None else f"key {show(one.key)}"
    age = f"{show_ms(one.age_ns)} " if timed else ""
    return (
        f"The replicas differ{keys}. Even {age}after its last write, {key} was "
        f"{one.words(other)} and {other.words(one)}."
    )
