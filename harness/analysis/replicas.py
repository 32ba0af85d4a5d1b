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
        same = [*map(eq, value, show(other.value)), False].index(False)
        start = max(0, min(same - SHOWN // 2, len(value) - SHOWN))
        before, after = "…" if start else "", "…" if value[start + SHOWN :] else ""
        return f"{before}{value[start : start + SHOWN]}{after} at {self.read.node or self.read.who}"


def copies(operations: Sequence[Operation]) -> Mapping[Value, list[Copy]]:
    """The copies of each key. If there are final reads, only these count."""
    changed: dict[Value, int] = {}
    reads = []
    for it in of_form(operations, lambda it: it.outcome is not Outcome.FAIL):
        if not only_reads(it.call):
            for key in changed_keys(it.call) or [it.call.key]:
                changed[key] = max(changed.get(key, 0), it.end or it.start)
        elif it.outcome is Outcome.OK:
            reads.append(it)
    are_sets = any(it.call.f == "add" for it in samples(operations))
    found: dict[Value, dict[str, Copy]] = {}
    for read in [it for it in reads if it.final] or reads:
        for key, value in answers(read):
            if key in changed and read.start > changed[key]:
                if are_sets and isinstance(value, tuple):
                    value = tuple(sorted({*value}, key=show))
                value = None if value in ("", ()) else value
                copy = Copy(key, value, read, read.start - changed[key])
                found.setdefault(key, {})[read.node or read.who] = copy
    return {key: [*it.values()] for key, it in found.items()}


def answers(read: Operation) -> Iterator[tuple[Value, Value]]:
    """The keys that a read returned, each with its value."""
    if read.call.f == TXN:
        yield from ((key, value) for f, key, value in as_steps(read.result) if f == READ)
    elif read.call.f in READS:  # Other reads may return a part of a key, or any order.
        yield read.call.key, read.result


def differences(keys: Mapping[Value, Sequence[Copy]], least_ns: int = 0) -> list[tuple[Copy, Copy]]:
    """Two different copies of each key that has such, at least ``least_ns`` old. Oldest first."""
    found = []
    for some in keys.values():
        old = sorted((it for it in some if it.age_ns >= least_ns), key=lambda it: -it.age_ns)
        found += [(it, old[0]) for it in old if it.value != old[0].value][:1]
    return sorted(found, key=lambda it: -it[0].age_ns)


def final_differences(
    operations: Sequence[Operation], least_ns: int = 0
) -> list[tuple[Copy, Copy]]:
    """The :func:`differences` in the final reads of a run. It is fast if there are none."""
    final = of_form(operations, lambda it: it.final and it.outcome is Outcome.OK)
    found = {answer for it in final if only_reads(it.call) for answer in answers(it)}
    return differences(copies(operations), least_ns) if len(found) > len(dict(found)) else []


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
