"""Splits operations that remove several elements from a queue into single dequeues."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from itertools import count

from harness.core.operations import Call, Operation, Outcome
from harness.core.values import Value
from harness.histories.entry import Entry


def without_itemised_drains(events: Sequence[Entry]) -> list[Entry]:
    """Removes the drains whose dequeues are also recorded as separate events.

    A drain is an operation that empties a queue. Some clients record a dequeue for each element
    that a drain removes. There are two forms:

    - The dequeues are between the call and the completion of the drain, as in old Jepsen tests.
    - Each element has a call of ``drain`` and a completion of ``dequeue``. Such a call becomes a
      call of ``dequeue``.
    """
    kept: list[Entry | None] = []
    open_drains: dict[int | str, tuple[int, Entry]] = {}
    """Process → the position in ``kept`` and the call of its drain that has not ended yet."""
    itemised: set[int | str] = set()
    for event in events:
        place, drain = open_drains.pop(event.process, (0, None))
        if event.f == "dequeue" and drain is not None:
            itemised.add(event.process)
            kept[place] = None if event.type == "invoke" else replace(drain, f="dequeue")
        if event.type == "invoke" and event.f == "drain":
            open_drains[event.process] = len(kept), event
        elif event.f == "drain" and event.process in itemised:
            if drain is not None:
                kept[place] = None
            itemised.discard(event.process)
            continue
        kept.append(event)
    return [event for event in kept if event is not None]


def any_took_several(operations: Sequence[Operation]) -> bool:
    """Whether an operation took several elements out of a queue at once.

    This is so if there are operations named ``drain``. It is also so if dequeues returned lists
    although no list was enqueued.
    """
    return any(item.call.f == "drain" for item in operations) or (
        any(item.call.f == "dequeue" and isinstance(item.result, tuple) for item in operations)
        and not _holds_lists(operations)
    )


def _holds_lists(operations: Sequence[Operation]) -> bool:
    """Whether any enqueued element is itself a list.

    If so, a list that a dequeue returned is ambiguous: it may be one element, or several elements.
    """
    return any(it.call.f == "enqueue" and isinstance(it.call.value, tuple) for it in operations)


def as_dequeues(operations: Sequence[Operation]) -> list[Operation]:
    """Splits each operation that took several elements into one dequeue for each element.

    Each new dequeue happened at some instant within the original operation.

    A drain ends when it finds the queue empty. For the drain that ended last, this is recorded as
    one more dequeue, which found the queue empty. This dequeue is left out if another operation may
    have removed an element later.

    If the result of a drain has no list of elements, the drain may have removed any element, at any
    time after its call.
    """
    queues: dict[Value, list[Operation]] = defaultdict(list)
    for operation in operations:
        queues[operation.call.key].append(operation)
    numbers = count(max(operation.index for operation in operations) + 1)
    over = 1 + max(map(_end, operations))
    found = [item for queue in queues.values() for item in _drained(queue, numbers, over)]
    return sorted(found, key=lambda operation: (operation.start, operation.index))


def _drained(queue: Sequence[Operation], numbers: Iterator[int], over: int) -> list[Operation]:
    """Does the work of :func:`as_dequeues` for one queue.

    ``over`` is an instant after all operations of the history.
    """
    taking = [
        item
        for item in queue
        if item.call.f in ("drain", "dequeue") and item.outcome is not Outcome.FAIL
    ]
    unseen = [item for item in taking if not _has_elements(item)]
    drains = [item for item in taking if item.call.f == "drain"]
    several = ("drain",) if _holds_lists(queue) else ("drain", "dequeue")
    made = []
    for item in queue:
        if item.call.f in several and isinstance(item.result, tuple):
            made += [_dequeue(item, next(numbers), element) for element in item.result]
        elif item.call.f != "drain":
            made.append(item)
    out = [item for item in made if item.call.f == "dequeue" and item.result is not None]
    if not all(map(_has_elements, drains)):
        first = replace(min(unseen, key=lambda item: item.start), outcome=Outcome.OK, end=over)
        made += _unreported_dequeues(queue, {item.result for item in out}, first, numbers)
    listed = [drain for drain in drains if _has_elements(drain)]
    if listed:
        last = max(listed, key=_end)
        if all(_end(item) <= _end(last) for item in (*out, *unseen)):
            made.append(_dequeue(last, next(numbers), None))
    return made


def _has_elements(taking: Operation) -> bool:
    """Whether the result of a dequeue or drain contains the elements that it removed."""
    if taking.call.f == "drain":
        return isinstance(taking.result, tuple)
    return taking.outcome is Outcome.OK


def _unreported_dequeues(
    queue: Sequence[Operation], seen: Set[Value], first: Operation, numbers: Iterator[int]
) -> Iterator[Operation]:
    """Creates dequeues for the elements that no result contains.

    Such an element may have been removed by an operation that did not report what it removed.
    ``first`` is the earliest such operation, extended to the end of the history. Each new dequeue
    happens at some instant within ``first``. It causes no violation if the element in fact stayed
    in the queue, because the dequeue can then happen at the very end.

    If an element was enqueued several times, it is unknown how often it was removed. So each of its
    enqueues gets an unanswered dequeue, which may or may not have taken effect.
    """
    put = [item for item in queue if item.call.f == "enqueue" and item.outcome is not Outcome.FAIL]
    times = Counter(item.call.value for item in put)
    for item in put:
        element = item.call.value
        if times[element] > 1:
            unsure = _dequeue(first, next(numbers), None)
            yield replace(unsure, outcome=Outcome.INFO, end=None)
        elif item.outcome is Outcome.OK and element not in seen:
            yield _dequeue(first, next(numbers), element)


def _dequeue(drain: Operation, index: int, element: Value) -> Operation:
    call = Call("dequeue", drain.call.key)
    return replace(drain, index=index, call=call, result=element)


def _end(operation: Operation) -> int:
    return operation.start if operation.end is None else operation.end
