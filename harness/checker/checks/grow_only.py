"""Sets and lists that only grow: the elements of each key, and what the reads returned."""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import dataclass, replace

from harness.checker.anomalies.losses import last_reads, successful
from harness.checker.anomalies.results import Uncheckable
from harness.columns.selections import distinct, having, latest, of_form, unlisted
from harness.core.operations import Operation, Outcome
from harness.core.values import Value, show


@dataclass(frozen=True, slots=True)
class Element:
    """A value that a client tried to add.

    Attributes:
        operation: the call that was acknowledged first, or else the first call that adds it.
        start: the earliest time at which the object can have contained it.
        acknowledged: when a call that adds it was first acknowledged. None if there was no such
            call.
        chances: how many calls may have added it. Refused calls do not count.
    """

    value: Value
    operation: Operation
    start: int
    acknowledged: int | None
    chances: int


@dataclass(frozen=True, slots=True)
class Read:
    """A read with an answer. ``items`` has the elements in the order of the answer."""

    operation: Operation
    items: tuple[Value, ...]
    present: frozenset[Value]
    start: int
    end: int


class GrowOnly:
    """The additions and reads of one key.

    Attributes:
        acknowledged: the acknowledged elements.
        refused: elements of refused calls. Another call may have added them.
        last: the reads that show the final state
            (:func:`~harness.checker.anomalies.losses.last_reads`).
        lost: acknowledged elements that are in none of the last reads.
        missing: acknowledged elements that are in some of the last reads, but not in all.
        others: the number of acknowledged elements that :func:`ending` has left out.
    """

    def __init__(
        self, key: Value, operations: Sequence[Operation], adds: str, only: Set[Value] | None = None
    ) -> None:
        """``adds`` is the function that adds. Of the results, ``only`` some values may count.

        Raises:
            Uncheckable: a read did not return a list of elements.
        """
        self.key, self.others = key, 0
        changes = [it for it in operations if it.call.f == adds]
        reads = successful([it for it in operations if it.call.f != adds])
        self.elements: dict[Value, Element] = {}
        self.refused: dict[Value, Operation] = {}
        for it in changes:
            if it.outcome is Outcome.FAIL:
                self.refused.setdefault(it.call.value, it)
            else:
                self.elements[it.call.value] = _added(self.elements.get(it.call.value), it)
        self.acknowledged = frozenset(it.call.value for it in successful(changes))
        self.reads = [_read(it, only) for it in reads]
        chosen = {it.index for it in last_reads(reads, changes)}
        self.last = [it for it in self.reads if it.operation.index in chosen]
        somewhere = frozenset[Value]().union(*(it.present for it in self.last))
        # Reads that are not final may have begun before the last addition was acknowledged.
        everywhere = somewhere.intersection(*(it.present for it in self.last if it.operation.final))
        self.lost = self.acknowledged - somewhere if self.last else frozenset()
        self.missing = self.acknowledged & somewhere - everywhere

    def additions(self, *values: Value) -> list[Operation]:
        """The first call that adds each of some values, if there is one."""
        return [self.elements[it].operation for it in values if it in self.elements]


def _read(operation: Operation, only: Set[Value] | None) -> Read:
    items = () if operation.result is None else operation.result
    if not isinstance(items, tuple):
        raise Uncheckable(f"a read returned {show(items)}, which is not a list of elements")
    items = items if only is None else tuple(filter(only.__contains__, items))
    return Read(operation, items, frozenset(items), operation.start, operation.end or 0)


def ending(key: Value, operations: Sequence[Operation], adds: str) -> GrowOnly:
    """A key with only the elements that may be lost, missing or vanished.

    The element that was acknowledged last stays too, because it decides which reads are the last.
    """
    calls = of_form(operations, lambda it: it.call.f == adds)
    done, reads = successful(calls), successful(of_form(operations, lambda it: it.call.f != adds))
    last = last_reads(reads, done)
    kept = [*latest(done, "end"), *of_form(calls, lambda it: it.outcome is Outcome.INFO)]
    if last and last[0].final:
        last = distinct(last, "result")
        kept += (it for at in range(len(last)) for it in unlisted(done, last[at : at + 1]))
    elif last:
        kept += unlisted(done, last)
    values = {it.call.value for it in kept}
    known = GrowOnly(key, [*having(calls, "written", values), *reads], adds, values)
    known.others = len(distinct(done, "written")) - len(known.acknowledged)
    return known


def _added(known: Element | None, operation: Operation) -> Element:
    """Updates an element after a call that adds it.

    ``known`` is the element after earlier calls that added the same value. None if there are none.
    """
    end = operation.end if operation.outcome is Outcome.OK else None
    if known is None:
        return Element(operation.call.value, operation, operation.start, end, 1)
    ends = [at for at in (known.acknowledged, end) if at is not None]
    start, acknowledged = min(known.start, operation.start), min(ends, default=None)
    if acknowledged != known.acknowledged:
        known = replace(known, operation=operation)
    return replace(known, start=start, acknowledged=acknowledged, chances=known.chances + 1)
