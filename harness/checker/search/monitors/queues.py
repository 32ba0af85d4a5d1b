"""Decides whether the history of a queue is linearizable, if every element is enqueued once.

The queue may be a FIFO queue or an unordered queue.

An element is certainly in the queue from the return of its enqueue to the call of its dequeue. A
dequeue that found the queue empty must take effect at a moment at which no element is certainly in
the queue. For each such dequeue, the monitor chooses one of these moments, called a *gap*. It does
not matter which one.

For a FIFO queue, the monitor then sorts the elements. Let e(x) and d(x) be the enqueue and the
dequeue of an element x.

x must precede y in these cases:

    P   e(x) returned before e(y) was called
    Q   d(x) returned before d(y) was called
    S   d(x) returned before e(y) was called
    R   e(x) returned before a gap, and d(y) was called after it

Two numbers for each element are enough to test this. Let A(x) be the earlier one of the returns of
e(x) and d(x). Let B(x) be the earlier one of the return of d(x) and the first gap after the return
of e(x). Then x must precede y if and only if A(x) < call of e(y), or B(x) < call of d(y).

**If the elements cannot be sorted, the history has no legal order,** whichever gaps were chosen.
The reason is that the relation then has a cycle, and also a cycle of only two elements. To see
this, take two pairs of a longer cycle that meet the same condition, x1 → x2 and x3 → x4. Of x1 and
x3, the one with the smaller A (for the first condition) or B (for the second one) precedes both x2
and x4. So the cycle can be made shorter. In a cycle of two elements, one must precede the other by
P, and follow it by Q. No legal order satisfies both. (Other combinations cannot occur, because no
element is certainly in the queue in a gap, and none is dequeued before it is enqueued.)

**If the elements can be sorted, the history has a legal order.** Each operation takes effect as
early as possible:

- An enqueue waits until it and the enqueues of all earlier elements have been called.
- A dequeue also waits until it and the dequeues of all earlier elements have been called.
- If an element was still to be dequeued after a gap, its enqueue waits for the gap, because the
  queue is empty then. All later elements wait for this gap, too.

P, Q, S and R ensure that no operation waits longer than until its return.

An unanswered dequeue removed one element, or none. It can only have removed an element that no
answered dequeue returned. If such an element precedes (P) an element that was dequeued, it must
have been removed before that dequeue returned. This is its deadline. The unanswered dequeues are
assigned in order of call, each to the element with the earliest deadline. If any assignment works,
this one does. The monitor does not decide histories that have both gaps and unanswered dequeues.

(Henzinger, Sezgin & Vafeiadis, "Aspect-oriented linearizability proofs", 2013, describe these
violations for queues. Abdulla et al., "Efficient linearizability monitoring", 2025, find them in
other ways.)
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from heapq import heapify, heappop
from operator import attrgetter

from harness.checker.search.monitors.intervals import NEVER, Decide, Intervals
from harness.checker.search.problem import Problem
from harness.core.operations import Outcome
from harness.core.values import Value


@dataclass(slots=True, eq=False)
class _Element:
    """An element of a queue: its enqueue and its dequeue, with their calls and returns.

    Calls and returns are positions in the events. ``dequeue`` is -1 if there is none.
    """

    enqueue: int
    put_call: int
    put_end: float
    dequeue: int = -1
    take_call: float = NEVER
    take_end: float = NEVER


def fifo(problem: Problem) -> Decide | None:
    """The monitor for FIFO queues. None if it cannot decide this history."""
    return _decide(problem, in_order=True)


def bag(problem: Problem) -> Decide | None:
    """The monitor for unordered queues. None if it cannot decide this history."""
    return _decide(problem, in_order=False)


def _decide(problem: Problem, *, in_order: bool) -> Decide | None:
    queue = _Queue(problem, in_order=in_order)
    if queue.ambiguous or (queue.empty and queue.unanswered):
        return None
    return queue.decide


class _Queue:
    def __init__(self, problem: Problem, *, in_order: bool) -> None:
        self.in_order = in_order
        self.intervals = Intervals(problem)
        self.enqueues: dict[Value, int] = {}
        self.dequeues: dict[Value, list[int]] = {}
        self.empty: list[int] = []
        self.unanswered: list[int] = []
        self.ambiguous = False
        for operation in self.intervals.by_call:
            action = problem.table.actions[problem.classes[operation]]
            if action.f == "enqueue":
                # An element nil could not be told from an empty queue.
                self.ambiguous |= action.value is None or action.value in self.enqueues
                self.enqueues[action.value] = operation
            elif action.outcome is Outcome.INFO:
                self.unanswered.append(operation)
            elif action.result is None:
                self.empty.append(operation)
            else:
                self.dequeues.setdefault(action.result, []).append(operation)

    def decide(self, last: int) -> list[int] | None:
        ends = self.intervals.ends(last)
        elements = self._elements(last, ends)
        if elements is None:
            return None
        instants = self._instants(elements, ends)
        if instants is None:
            return None
        if self.in_order:
            self._assign_unanswered(elements, last)
            ordered = _sorted_elements(elements, sorted(set(instants.values())))
            if ordered is None:
                return None
            elements = ordered
        return self._schedule(elements, instants, ends)

    def _elements(self, last: int, ends: Sequence[float]) -> list[_Element] | None:
        """The elements that were certainly enqueued.

        None if the history is illegal, because an element was dequeued twice, or was dequeued
        without having been enqueued before.
        """
        calls = self.intervals.calls
        found: list[_Element] = []
        for value, takers in self.dequeues.items():
            if value not in self.enqueues and any(ends[taker] < NEVER for taker in takers):
                return None
        for value, enqueued in self.enqueues.items():
            if calls[enqueued] >= last:
                if any(ends[taker] < NEVER for taker in self.dequeues.get(value, ())):
                    return None
                continue
            element = _Element(enqueued, calls[enqueued], ends[enqueued])
            takers = [taker for taker in self.dequeues.get(value, ()) if calls[taker] < last]
            if takers:
                # Dequeues that have not returned yet may never take effect, so the one that
                # returned took the element.
                takers.sort(key=ends.__getitem__)
                if len(takers) > 1 and ends[takers[1]] < NEVER:
                    return None
                element.dequeue = taker = takers[0]
                element.take_call, element.take_end = calls[taker], ends[taker]
                if ends[taker] < calls[enqueued]:
                    return None
            if min(element.put_end, element.take_end) < NEVER:
                found.append(element)
        return found

    def _instants(
        self, elements: Sequence[_Element], ends: Sequence[float]
    ) -> dict[int, float] | None:
        """Chooses a moment at which the queue can be empty, for each dequeue that found it empty.

        None if there is no such moment for one of these dequeues.
        """
        wanted = [operation for operation in self.empty if ends[operation] < NEVER]
        if not wanted:
            return {}
        certain = sorted((it.put_end, it.take_call) for it in elements if it.put_end < it.take_call)
        busy_from: list[float] = []
        busy_until: list[float] = []
        for begin, end in certain:
            if busy_until and begin < busy_until[-1]:
                busy_until[-1] = max(busy_until[-1], end)
            else:
                busy_from.append(begin)
                busy_until.append(end)
        instants: dict[int, float] = {}
        for operation in wanted:
            instant = self.intervals.calls[operation] + 0.5
            within = bisect_left(busy_from, instant) - 1
            if within >= 0 and instant < busy_until[within]:
                instant = busy_until[within] + 0.5
            if instant > ends[operation]:
                return None
            instants[operation] = instant
        return instants

    def _assign_unanswered(self, elements: Sequence[_Element], last: int) -> None:
        """Assigns unanswered dequeues to the elements that must have been removed.

        If there are too few unanswered dequeues, or they were called too late, the history has no
        legal order. :func:`_sorted_elements` detects this afterwards.
        """
        calls = self.intervals.calls
        taken = sorted((it for it in elements if it.take_end < NEVER), key=attrgetter("put_call"))
        put_calls = [it.put_call for it in taken]
        # The first return of a dequeue among taken[place:].
        soonest = [NEVER] * (len(taken) + 1)
        for place in range(len(taken) - 1, -1, -1):
            soonest[place] = min(soonest[place + 1], taken[place].take_end)
        deadlines: list[tuple[float, int, _Element]] = []
        for number, element in enumerate(elements):
            if element.take_end == NEVER:
                until = soonest[bisect_right(put_calls, element.put_end)]
                # A dequeue that has not returned yet does not count if it was called too late.
                if until < element.take_call:
                    deadlines.append((until, number, element))
        free = [operation for operation in self.unanswered if calls[operation] < last]
        deadlines.sort()
        for (_, _, element), operation in zip(deadlines, free, strict=False):
            element.dequeue, element.take_call = operation, calls[operation]

    def _schedule(
        self, elements: Sequence[_Element], instants: dict[int, float], ends: Sequence[float]
    ) -> list[int]:
        """All operations in a legal order, each as early as possible."""
        gaps = sorted(set(instants.values()))
        points: list[tuple[float, int, int]] = [
            (instant, -1, operation) for operation, instant in instants.items()
        ]
        enqueued, dequeued, gap = -1.0, -1.0, -1.0
        for number, element in enumerate(elements):
            if not self.in_order:
                enqueued, dequeued, gap = -1.0, -1.0, -1.0
            latest = max(element.put_call, element.take_call)
            before = bisect_left(gaps, latest)
            gap = max(gap, gaps[before - 1] if before else -1.0)
            enqueued = max(enqueued, gap, element.put_call)
            dequeued = max(dequeued, enqueued, element.take_call)
            points.append((enqueued, 2 * number, element.enqueue))
            if dequeued < NEVER:
                points.append((dequeued, 2 * number + 1, element.dequeue))
        points.sort()
        order = [operation for _, _, operation in points]
        assert self.intervals.keeps_time(order, list(ends)), "P, Q, S and R ensure this"
        return order


def _sorted_elements(elements: Sequence[_Element], gaps: Sequence[float]) -> list[_Element] | None:
    """Sorts the elements by the rules in the module's docstring. None if there is no such order.

    Each step takes an element that no other remaining element must precede. If there are several,
    the others can still be taken in later steps, so they are not checked again.
    """

    def beyond(end: float) -> float:
        place = bisect_left(gaps, end)
        return gaps[place] if place < len(gaps) else NEVER

    first = [(min(it.put_end, it.take_end), place) for place, it in enumerate(elements)]
    second = [(min(it.take_end, beyond(it.put_end)), place) for place, it in enumerate(elements)]
    for heap in (first, second):
        heapify(heap)
    by_put = sorted(range(len(elements)), key=lambda place: elements[place].put_call)
    by_take = sorted(range(len(elements)), key=lambda place: elements[place].take_call)
    passed = [0] * len(elements)
    ready: list[int] = []
    ordered: list[_Element] = []
    done = [False] * len(elements)
    puts = takes = 0
    while len(ordered) < len(elements):
        for heap in (first, second):
            while done[heap[0][1]]:
                heappop(heap)
        while puts < len(by_put) and elements[by_put[puts]].put_call < first[0][0]:
            passed[by_put[puts]] += 1
            if passed[by_put[puts]] == 2:
                ready.append(by_put[puts])
            puts += 1
        # If an element stays in the queue, its take_call is NEVER. All elements with a finite B
        # precede it.
        while takes < len(by_take) and elements[by_take[takes]].take_call <= second[0][0]:
            passed[by_take[takes]] += 1
            if passed[by_take[takes]] == 2:
                ready.append(by_take[takes])
            takes += 1
        if not ready:
            return None
        place = ready.pop()
        done[place] = True
        ordered.append(elements[place])
    return ordered
