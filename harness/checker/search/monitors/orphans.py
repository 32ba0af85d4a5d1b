"""Decides which elements of a queue were removed by dequeues without an answer.

:mod:`~harness.checker.search.monitors.queues` explains orphans and gaps. In a prefix of a history,
an orphan is *awaited* if a dequeue has been called that returns it later. It needs an unanswered
dequeue only if it must leave before this call. In a FIFO queue, a later element can force this. So
can a gap, but the gaps can be chosen. :func:`_displaced` finds those that need the fewest
unanswered dequeues.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from harness.columns.arrays import Flags, Numbers, highest_before
from harness.columns.lazy import np


@dataclass(frozen=True, slots=True)
class Passages:
    """The times of a queue's operations in a :class:`~.prefixes.Prefix`.

    Attributes:
        put_call, put_end, take_call, take_end: the enqueue and the dequeue of each element.
        empty_call, empty_end: the dequeues that found the queue empty.
        unanswered: the calls of the dequeues that never return, in order.
        never: the time of all that has not happened.
        in_order: whether it is a FIFO queue.
    """

    put_call: Numbers
    put_end: Numbers
    take_call: Numbers
    take_end: Numbers
    empty_call: Numbers
    empty_end: Numbers
    unanswered: Numbers
    never: int
    in_order: bool

    def inside(self, until: Numbers) -> Numbers:
        """How many elements are certainly inside at each moment, if each stays ``until`` a time."""
        stays = self.put_end < until
        return self.so_far(self.put_end[stays]) - self.so_far(until[stays])

    def so_far(self, times: Numbers) -> Numbers:
        """How many of some times have passed at each moment."""
        return np.cumsum(np.bincount(times, minlength=self.never + 1))

    def deadlines(self) -> Numbers:
        """For each element, the first return of a dequeue whose element must not overtake it."""
        soonest = np.full(self.never + 1, self.never)
        if self.in_order:
            soonest[self.put_call] = self.take_end
        return _lowest_from(soonest)[self.put_end]

    def in_order_of_entry(self, wanted: Flags) -> Numbers:
        """Some elements, sorted by the returns of their enqueues."""
        elements = np.flatnonzero(wanted)
        return elements[np.argsort(self.put_end[elements], kind="stable")]


def assignments(passages: Passages) -> Iterator[Passages]:
    """Gives the unanswered dequeues to orphans. If any way works, one of the results does."""
    if not len(passages.unanswered):
        yield passages
        return
    is_orphan, deadlines = passages.take_end == passages.never, passages.deadlines()
    is_awaited = is_orphan & (passages.take_call < deadlines)
    is_needy = is_orphan & ~is_awaited
    yield _assigned(passages, is_needy)
    if is_awaited.any() and (displaced := _displaced(passages, is_needy, is_awaited, deadlines)):
        is_needy[[*displaced]] = True
        yield _assigned(passages, is_needy)


def _assigned(passages: Passages, is_needy: Flags) -> Passages:
    served = passages.in_order_of_entry(is_needy)[: len(passages.unanswered)]
    take_call = passages.take_call.copy()
    take_call[served] = passages.unanswered[: len(served)]
    return replace(passages, take_call=take_call)


def _displaced(
    passages: Passages, is_needy: Flags, is_awaited: Flags, deadlines: Numbers
) -> frozenset[int]:
    """The awaited orphans that the best choice of gaps displaces. Empty if no choice works.

    The moments are tried as gaps, in order. What a choice of gaps allows later depends only on its
    last gap, and on how many orphans it displaces. So for each number, it is enough to keep the
    choice with the latest gap.
    """
    spare = _spare(passages, is_needy, deadlines)
    is_free = passages.inside(np.where(is_needy | is_awaited, 0, passages.take_call)) == 0
    moments = np.flatnonzero((is_free & (spare >= 0))[: passages.empty_end.max(initial=0)])
    # Gaps before the first awaited orphan displace none, so only the last of them matters.
    early = np.searchsorted(moments, passages.put_end[is_awaited].min())
    best = {0: (moments[:early].max(initial=-1), frozenset[int]())}
    moments = moments[early:]
    # The last gap must not be before the call of an empty dequeue that has returned.
    oldest = highest_before(passages.empty_end, passages.empty_call, moments + 1)
    awaited = np.flatnonzero(is_awaited)
    since, until = passages.put_end[awaited], passages.take_call[awaited]
    for moment, low in zip(moments.tolist(), oldest.tolist(), strict=True):
        inside = awaited[(since <= moment) & (moment < until)].tolist()
        choices = [displaced.union(inside) for gap, displaced in best.values() if gap >= low]
        if choices and len(fewest := min(choices, key=len)) <= spare[moment]:
            best[len(fewest)] = moment, fewest
    low = passages.empty_call.max(initial=-1)
    return next((displaced for gap, displaced in best.values() if gap >= low), frozenset())


def _spare(passages: Passages, is_needy: Flags, deadlines: Numbers) -> Numbers:
    """For a gap at each moment, how many unanswered dequeues the needy orphans leave over.

    These orphans are the ones that entered before the gap, and the later ones with a deadline.
    """
    needy = passages.in_order_of_entry(is_needy)
    entered, due = passages.put_end[needy], deadlines[needy]
    called = passages.so_far(passages.unanswered)
    left_over = called[due] - np.arange(1, len(needy) + 1)
    later = np.full(passages.never + 1, len(passages.unanswered))
    has_deadline = due < passages.never
    later[entered[has_deadline]] = left_over[has_deadline]
    spare: Numbers = np.minimum(called - passages.so_far(entered), _lowest_from(later))
    return spare


def _lowest_from(items: Numbers) -> Numbers:
    """For each place, the lowest of the items from this place on."""
    return np.minimum.accumulate(items[::-1])[::-1]
