"""Sets and lists that only grow: the elements of each key, and what the reads returned."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, replace

from harness.checker.anomalies.losses import last_reads, successful
from harness.core import columns
from harness.core.columns import distinct, having, latest, of_form, samples, unlisted
from harness.core.errors import UsageError
from harness.core.operations import Operation, Outcome
from harness.core.values import Value, show


@dataclass(frozen=True, slots=True)
class Element:
    """A value that a client tried to add.

    Attributes:
        operation: the first call that adds it.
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


@dataclass(frozen=True, slots=True)
class GrowOnly:
    """The additions and reads of one key.

    Attributes:
        refused: elements of refused calls. Another call may have added them.
        last: the reads that show the final state
            (:func:`~harness.checker.anomalies.losses.last_reads`).
        lost: acknowledged elements that are in none of the last reads.
        missing: acknowledged elements that are in some of the last reads, but not in all.
        timed: whether the history has real times. If not, the sentences have no durations.
        others: the number of acknowledged elements that :func:`ending` has left out.
    """

    key: Value
    elements: Mapping[Value, Element]
    refused: Mapping[Value, Operation]
    reads: tuple[Read, ...]
    last: tuple[Read, ...] = ()
    lost: frozenset[Value] = frozenset()
    missing: frozenset[Value] = frozenset()
    timed: bool = True
    others: int = 0

    @property
    def acknowledged(self) -> frozenset[Value]:
        """The acknowledged elements."""
        return frozenset(
            value for value, known in self.elements.items() if known.acknowledged is not None
        )


def by_key(
    operations: Sequence[Operation], functions: frozenset[str]
) -> Mapping[Value, Sequence[Operation]]:
    """The operations of each key, in the order in which the keys first appear.

    Raises:
        UsageError: an operation is not one of ``functions``. It cannot be ignored, because it may
            have changed the object, and correct reads would look wrong.
    """
    for operation in samples(operations):
        if operation.call.f not in functions:
            known = ", ".join(sorted(functions))
            raise UsageError(
                f"event {operation.index} is a {operation.call.f!r}; this check has only: {known}"
            )
    return columns.by_key(operations)


def growth(
    key: Value, operations: Sequence[Operation], adds: str, only: Set[Value] | None = None
) -> GrowOnly | str:
    """Collects the additions and reads of one key. Of the results, ``only`` some values may count.

    Returns:
        The additions and reads, or an error message if a read did not return a list of elements.
    """
    elements: dict[Value, Element] = {}
    refused: dict[Value, Operation] = {}
    reads: list[Read] = []
    for operation in operations:
        call = operation.call
        if call.f == adds:
            if operation.outcome is Outcome.FAIL:
                refused.setdefault(call.value, operation)
            else:
                elements[call.value] = _added(elements.get(call.value), operation)
        elif operation.outcome is Outcome.OK and operation.end is not None:
            items = () if operation.result is None else operation.result
            if not isinstance(items, tuple):
                return f"a read returned {show(items)}, which is not a list of elements"
            items = items if only is None else tuple(filter(only.__contains__, items))
            reads.append(Read(operation, items, frozenset(items), operation.start, operation.end))
    return _with_losses(GrowOnly(key, elements, refused, tuple(reads)), operations, adds)


def ending(key: Value, operations: Sequence[Operation], adds: str) -> GrowOnly | str:
    """Like :func:`growth`, but only with the elements that may be lost, missing or vanished.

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
    known = growth(key, [*having(calls, "written", values), *reads], adds, values)
    if isinstance(known, str):
        return known
    return replace(known, others=len(distinct(done, "written")) - len(known.acknowledged))


def _with_losses(known: GrowOnly, operations: Sequence[Operation], adds: str) -> GrowOnly:
    """Fills in ``last``, ``lost`` and ``missing``, which depend on the last reads."""
    changes = [it for it in operations if it.call.f == adds]
    chosen = {it.index for it in last_reads([read.operation for read in known.reads], changes)}
    last = tuple(read for read in known.reads if read.operation.index in chosen)
    if not last:
        return known
    somewhere = frozenset[Value]().union(*(read.present for read in last))
    # Reads that are not final may have begun before the last addition was acknowledged.
    final = [read.present for read in last if read.operation.final]
    everywhere = somewhere.intersection(*final)
    acknowledged = known.acknowledged
    return replace(
        known,
        last=last,
        lost=acknowledged - somewhere,
        missing=acknowledged & somewhere - everywhere,
    )


def _added(known: Element | None, operation: Operation) -> Element:
    """Updates an element after a call that adds it.

    ``known`` is the element after earlier calls that added the same value. None if there are none.
    """
    end = operation.end if operation.outcome is Outcome.OK else None
    if known is None:
        return Element(operation.call.value, operation, operation.start, end, 1)
    ends = [at for at in (known.acknowledged, end) if at is not None]
    start, acknowledged = min(known.start, operation.start), min(ends, default=None)
    return replace(known, start=start, acknowledged=acknowledged, chances=known.chances + 1)
