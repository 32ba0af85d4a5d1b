"""Decides whether the history of a queue is linearizable, if every element is enqueued once.

The queue may be a FIFO queue or an unordered queue. An element is *certainly inside* from the
return of its enqueue to the call of its dequeue. If it is known which dequeue removed each element,
there is a legal order if and only if these conditions hold:

1. No element is dequeued twice, or before its enqueue was called.
2. Each dequeue that found the queue empty has a *gap*: a moment between its call and its return at
   which no element is certainly inside.
3. In a FIFO queue, no element overtakes another one. If the enqueue of x returned before that of y
   was called, the dequeue of x is called before that of y returns.

They are clearly necessary. To see that they are enough, let each element y leave at the time T(y),
when its enqueue, its dequeue and the dequeues of all such elements x have been called. By 1 and 3,
this is before its dequeue returns. Order the elements by T, and then by the calls of their
enqueues. So each x precedes y. Let y enter when the enqueues of all elements up to y have been
called, but after the last gap before T(y). Its enqueue has not returned at this gap, or else y or
an x would be certainly inside.

An unanswered dequeue removed one element, or none. It can only have removed an *orphan*, which is
an element that no answered dequeue returned. The conditions 2 and 3 give each orphan a deadline.
Whichever gaps are chosen, an orphan whose enqueue returned earlier has no later deadline. So the
orphans get the unanswered dequeues in this order. If any assignment works, this one does.

In a prefix of a history, an orphan may also have a dequeue that returns it later.
:mod:`~harness.checker.search.monitors.orphans` decides which of these still need an unanswered one.

(Henzinger, Sezgin & Vafeiadis, "Aspect-oriented linearizability proofs", 2013, describe these
conditions. Abdulla et al., "Efficient linearizability monitoring", 2025, test them in other ways.)
"""

from __future__ import annotations

from collections.abc import Iterator

from harness.checker.search.monitors.orphans import Passages, assignments
from harness.checker.search.monitors.prefixes import Prefix, Prefixes
from harness.checker.search.timeline import Decide, Timeline
from harness.columns.arrays import Numbers, place_in, ranked
from harness.columns.codes import NIL, compared
from harness.columns.lazy import np
from harness.core.operations import Outcome

_NONE = -1


def fifo(history: Timeline) -> Decide | None:
    """The monitor for FIFO queues. None if an element is enqueued twice."""
    queue = _Queue(history, in_order=True)
    return None if queue.is_ambiguous or len(queue.initial) else queue.decide


def bag(history: Timeline) -> Decide | None:
    """The same for unordered queues. They may have any elements at first, also enqueued ones."""
    queue = _Queue(history, in_order=False)
    return None if queue.is_ambiguous else queue.decide


class _Queue:
    """The operations of a queue by their roles, as places in the timeline.

    The elements are numbered. Those of ``puts`` come first, and then the ``initial`` ones.
    """

    def __init__(self, history: Timeline, *, in_order: bool) -> None:
        self.in_order = in_order
        self.prefixes = Prefixes(history)
        rows, initial = self.prefixes.rows, history.model.init
        assert isinstance(initial, tuple)
        self.initial = compared(rows.table.codes.encode(initial))
        is_put = rows.labelled(lambda it: it.f == "enqueue")
        is_answered = rows.labelled(lambda it: it.outcome is Outcome.OK)
        results = rows.column("result")
        self.puts = np.flatnonzero(is_put)
        self.takes = np.flatnonzero(~is_put & is_answered & (results != NIL))
        self.empty = np.flatnonzero(~is_put & is_answered & (results == NIL))
        self.unanswered = np.flatnonzero(~is_put & ~is_answered)
        values, self.results = rows.column("written")[self.puts], results[self.takes]
        self.enqueued = place_in(values, self.results)
        """The enqueued element with the result of each of ``takes``."""
        self.is_ambiguous = ranked(values)[1] < len(values)

    def decide(self, last: int) -> Numbers | None:
        prefix = self.prefixes.before(last)
        empty = self.empty[prefix.ends[self.empty] < prefix.never]
        for taken in self._matchings(prefix, empty):
            passages = self._passages(prefix, taken, empty)
            for assigned in assignments(passages) if passages else ():
                if (calls := _schedule(assigned)) is not None:
                    places = np.empty(prefix.never + 1, np.int64)
                    places[prefix.calls] = np.arange(len(prefix.calls))
                    return places[calls[calls > 0]]  # Initial elements have no enqueue.
        return None

    def _matchings(self, prefix: Prefix, empty: Numbers) -> Iterator[Numbers]:
        """The element of each of ``takes``. If any choice allows a legal order, one of these does.

        There is a choice only if the queue has elements at first. These must leave before the first
        gap, so they go to the dequeues that are called before it and return first. Each choice is
        for another time of this gap.
        """
        if not len(self.initial):
            yield self.enqueued
            return
        calls, ends = prefix.calls[self.takes], prefix.ends[self.takes]
        takers = np.flatnonzero(np.isin(self.results, self.initial))
        takers = takers[np.argsort(ends[takers], kind="stable")]
        earliest = prefix.calls[empty].min(initial=prefix.never)
        latest = prefix.ends[empty].min(initial=prefix.never)
        for gap in np.unique(np.append(calls[takers].clip(earliest, latest), earliest)):
            copies: dict[int, list[int]] = {}
            for element, value in enumerate(self.initial.tolist(), len(self.puts)):
                copies.setdefault(value, []).append(element)
            taken = self.enqueued.copy()
            for taker in takers[calls[takers] <= gap]:
                if left := copies[self.results[taker]]:
                    taken[taker] = left.pop()
            yield taken

    def _passages(self, prefix: Prefix, taken: Numbers, empty: Numbers) -> Passages | None:
        """The elements that certainly entered the queue. None if condition 1 does not hold."""
        calls, ends, never = prefix
        at_first = np.zeros_like(self.initial)
        put_call, put_end = (np.append(it[self.puts], at_first) for it in (calls, ends))
        has_returned = ends[self.takes] < never
        answers, elements = self.takes[has_returned], taken[has_returned]
        if _NONE in elements or np.bincount(elements).max(initial=0) > 1:
            return None
        take_call, take_end = np.full((2, len(put_call)), never)
        # Dequeues that have not returned yet may never take effect, so one that returned wins.
        is_pending = ~has_returned & (taken != _NONE)
        np.minimum.at(take_call, taken[is_pending], calls[self.takes[is_pending]])
        take_call[elements], take_end[elements] = calls[answers], ends[answers]
        if (take_end < put_call).any():
            return None
        entered = np.minimum(put_end, take_end) < never
        return Passages(
            put_call=put_call[entered],
            put_end=put_end[entered],
            take_call=take_call[entered],
            take_end=take_end[entered],
            empty_call=calls[empty],
            empty_end=ends[empty],
            unanswered=np.sort(calls[self.unanswered]),
            never=never,
            in_order=self.in_order,
        )


def _schedule(passages: Passages) -> Numbers | None:
    """The calls of all operations in a legal order. None if condition 2 or 3 does not hold."""
    put_call, put_end, never = passages.put_call, passages.put_end, passages.never
    free = np.flatnonzero(passages.inside(passages.take_call) == 0)
    gaps = free[np.searchsorted(free, passages.empty_call)]
    if (gaps >= passages.empty_end).any():
        return None
    # An orphan without a deadline stays, so that the order has no needless operations.
    is_taken = passages.take_end < never
    latest = max(gaps.max(initial=-1), put_call[is_taken & passages.in_order].max(initial=-1))
    take_call = np.where(is_taken | (put_end <= latest), passages.take_call, never)
    leaves = np.maximum(put_call, take_call)
    if passages.in_order:
        ahead = np.zeros(never + 1, np.int64)
        ahead[put_end] = take_call
        leaves = np.maximum(leaves, np.maximum.accumulate(ahead)[put_call])
        if (leaves > passages.take_end).any():
            return None
    order = np.argsort(leaves * never + put_call, kind="stable")
    put_call, take_call, leaves = put_call[order], take_call[order], leaves[order]
    # Times are doubled, so that a gap follows the operations that take effect at its moment.
    bounds = np.append(-1, np.sort(gaps))
    enters = np.maximum(2 * put_call, 2 * bounds[np.searchsorted(bounds, leaves) - 1] + 1)
    if passages.in_order:
        enters = np.maximum.accumulate(enters)
    gone = leaves < never
    times = np.concatenate((2 * gaps + 1, enters, 2 * leaves[gone]))
    calls = np.concatenate((passages.empty_call, put_call, take_call[gone]))
    return calls[np.argsort(times, kind="stable")]
