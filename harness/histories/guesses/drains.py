"""Splits operations that remove several elements from a queue into single dequeues.

The operation counts as one dequeue for each element. The ``drain`` that ended last is assumed to
have emptied the queue. A ``drain`` without a list may have removed any element.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from itertools import count
from operator import attrgetter

from harness.analysis.operation_context import end_of
from harness.columns.selections import by_key, samples
from harness.core.operations import Call, Operation, Outcome
from harness.core.values import Value
from harness.histories.reading import Assumption, Reading, unanswered


def _holds_lists(operations: Sequence[Operation]) -> bool:
    """Whether any enqueued element is itself a list.

    If so, a list that a dequeue returned is ambiguous: it may be one element, or several elements.
    """
    return any(it.call.f == "enqueue" and isinstance(it.call.value, tuple) for it in operations)


def single_dequeues(reading: Reading) -> Iterator[Assumption]:
    """Splits each operation that took several elements into one dequeue for each element.

    These are drains, and dequeues that returned lists although no list was enqueued.
    Each new dequeue happened at some instant within the original operation.

    A drain ends when it finds the queue empty. For the drain that ended last, this is recorded as
    one more dequeue, which found the queue empty. This dequeue is left out if another operation may
    have removed an element later.

    If the result of a drain has no list of elements, the drain may have removed any element, at any
    time after its call.
    """
    operations = reading.history.operations
    lists = any(
        it.call.f == "dequeue" and isinstance(it.result, tuple) for it in samples(operations)
    )
    if "drain" not in reading.history.called() and (not lists or _holds_lists(operations)):
        return
    numbers = count(max(operation.index for operation in operations) + 1)
    over = 1 + max(map(end_of, operations))
    found = [it for queue in by_key(operations).values() for it in _drained(queue, numbers, over)]
    reading.change(operations=sorted(found, key=attrgetter("start", "index")))
    words = "a drain counts as a dequeue of each element, and the last drain as empty"
    yield Assumption("drains", words)


def _drained(queue: Sequence[Operation], numbers: Iterator[int], over: int) -> list[Operation]:
    """Does the work of :func:`single_dequeues` for one queue.

    ``over`` is an instant after all operations of the history.
    """
    possible = [it for it in queue if it.outcome is not Outcome.FAIL]
    unseen = [*filter(_hides_elements, possible)]
    drains = [it for it in possible if it.call.f == "drain"]
    several = ("drain",) if _holds_lists(queue) else ("drain", "dequeue")
    made = []
    for item in queue:
        if item.call.f in several and isinstance(item.result, tuple):
            made += [_dequeue(item, next(numbers), element) for element in item.result]
        elif item.call.f != "drain":
            made.append(item)
    out = [item for item in made if item.call.f == "dequeue" and item.result is not None]
    if any(map(_hides_elements, drains)):
        first = replace(min(unseen, key=lambda item: item.start), outcome=Outcome.OK, end=over)
        made += _unreported_dequeues(queue, {item.result for item in out}, first, numbers)
    last = max((it for it in drains if not _hides_elements(it)), key=end_of, default=None)
    if last and max(map(end_of, (last, *out, *unseen))) == end_of(last):
        made.append(_dequeue(last, next(numbers), None))
    return made


def _hides_elements(it: Operation) -> bool:
    """Whether this is a dequeue or a drain whose result lacks the elements that it removed."""
    if it.call.f == "drain":
        return not isinstance(it.result, tuple)
    return it.call.f == "dequeue" and it.outcome is not Outcome.OK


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
            yield unanswered(_dequeue(first, next(numbers), None))
        elif item.outcome is Outcome.OK and element not in seen:
            yield _dequeue(first, next(numbers), element)


def _dequeue(drain: Operation, index: int, element: Value) -> Operation:
    call = Call("dequeue", drain.call.key)
    return replace(drain, index=index, call=call, result=element)
