"""Finds the states that an object can have had around a violation.

It also finds the longest legal order before the *culprit*. The culprit is the operation that cannot
be linearized: no legal order gets past its return.

An object can hold the value v between the times t and u if the history has a legal order with one
more operation: a read of v that is called at t and returns at u. So the same search finds out which
states are possible.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice, pairwise
from math import inf

from harness.checker.model import REGISTER, Kind, Model, Refused, State, any_state, replayed
from harness.checker.search import native
from harness.checker.search.antichain import Antichain, search
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import Problem, to_problem
from harness.checker.search.witness import insert_by_time, unconstrained
from harness.core.operations import Operation
from harness.core.values import natural_order
from harness.core.verdict import LaneSegment

UNCLEAR = ("?",)
"""Stands for the possible values if there are too many to list."""

_FEW = 6
"""The maximum length of a list of possible values. :data:`UNCLEAR` replaces longer lists."""

_LONG = 400
"""The possible values are computed only for periods with at most this many events.

In a longer period, an object can have too many values for a list that explains anything.
"""


_MOST = 5_000
"""The longest legal order is computed only for objects with at most this many operations."""


@dataclass(frozen=True, slots=True)
class PossibleStates:
    """The states that an object can have had around a violation.

    If the budget was too small, both fields are empty, or ``lane`` lacks the earliest values. If
    there are too many values to list, :data:`UNCLEAR` stands for them.

    Attributes:
        legal: the answers that the culprit could have returned.
        lane: the values that the object could hold over time.
    """

    legal: tuple[str, ...] = ()
    lane: tuple[LaneSegment, ...] = ()


def possible_states(
    operations: Sequence[Operation],
    shown: Sequence[Operation],
    culprit: Operation,
    model: Model,
    budget: Callable[[], Budget],
    since: float = -inf,
) -> PossibleStates:
    """The possible states of an object around a violation.

    Args:
        operations: all operations on the object.
        shown: the operations of the counterexample. Their calls and returns divide the time into
            segments, and each segment gets its own list of possible values.
        culprit: the operation that cannot be linearized.
        model: the sequential object.
        budget: makes the budget for one attempt. There are up to two attempts. The first one
            distinguishes all states. The second one merges the states that the history cannot
            distinguish, so it is faster.
        since: before this time, ``operations`` are not complete, so the values are unclear.
    """
    for one in (replace(model, project=any_state), model):
        with suppress(LimitReached):
            states = _States(operations, shown, culprit, one, budget())
            return PossibleStates(states.answers(), states.lane(since))
    return PossibleStates()


@dataclass(frozen=True, slots=True)
class Partial:
    """A legal order of the operations before the culprit, without the culprit itself.

    Attributes:
        order: the indices of all operations that returned before the culprit, and of the unanswered
            ones that must have taken effect.
        reason: why the model refuses the culprit after these operations. None if no single reason
            is known.
    """

    order: tuple[int, ...] = ()
    reason: str | None = None


def longest_order(
    operations: Sequence[Operation], culprit: Operation, model: Model, budget: Budget
) -> Partial:
    """The longest legal order of the operations before the culprit.

    The culprit is the first operation that cannot be linearized, so the order contains all
    operations that returned before it. The result is empty if no order was found, for example
    because there are too many operations or the budget was too small.
    """
    if len(operations) > _MOST:
        return Partial()
    problem, _, _ = _without(operations, culprit, model)
    try:
        found = (search if native.MISSING else native.search)(problem, budget)
    except LimitReached:
        return Partial()
    if found.order is None:
        return Partial()  # an earlier return may have no legal order either
    order = [problem.operations[item] for item in found.order]
    extra = [
        item
        for item in unconstrained(operations, problem.operations, model)
        if item.end is not None and (item.end, item.index) < (culprit.end, culprit.index)
    ]
    after = replayed(model, model.init, [*order, culprit])
    reason = after.reason(model.describe) if isinstance(after, Refused) else None
    return Partial(tuple(insert_by_time(order, extra)), reason)


def _without(
    operations: Sequence[Operation], culprit: Operation, model: Model
) -> tuple[Problem, int, int]:
    """The history up to the return of the culprit, without the culprit.

    Returns:
        The problem, and the positions in its events at which the culprit was called and returned.
    """
    assert culprit.end is not None
    end = culprit.end
    whole = to_problem([item for item in operations if item.start <= end], model)
    place = [item.index for item in whole.operations].index(culprit.index)
    called, returned = whole.events.index(2 * place), whole.events.index(2 * place + 1) - 1
    events = [event for event in whole.events if event >> 1 != place][:returned]
    ended = {event >> 1 for event in events if event & 1}
    answered = [operation in ended for operation in range(len(whole.classes))]
    return _in_order_of_call(replace(whole, events=events, returned=answered)), called, returned


def _in_order_of_call(problem: Problem) -> Problem:
    """Numbers the operations by their calls, and leaves out those without one."""
    kept = [event >> 1 for event in problem.events if not event & 1]
    places = {operation: place for place, operation in enumerate(kept)}
    return replace(
        problem,
        operations=[problem.operations[it] for it in kept],
        classes=[problem.classes[it] for it in kept],
        returned=[problem.returned[it] for it in kept],
        events=[2 * places[event >> 1] + (event & 1) for event in problem.events],
    )


@dataclass(frozen=True, slots=True)
class _Span:
    """A period for which possible values are shown, and the positions of the events around it."""

    start: int
    end: int
    first: int
    last: int


class _States:
    """Finds the states that an object can have at each time, if the culprit is left out."""

    def __init__(
        self,
        operations: Sequence[Operation],
        shown: Sequence[Operation],
        culprit: Operation,
        model: Model,
        budget: Budget,
    ) -> None:
        assert culprit.end is not None
        self.model, self.culprit, self.end = model, culprit, culprit.end
        self.problem, self.called, self.returned = _without(operations, culprit, model)
        self.spans = self._spans(shown)
        self.budget = budget
        self.searches: dict[int, Antichain] = {}
        if not native.MISSING and {*self.problem.kinds} <= REGISTER:
            return  # The compiled core is fast enough to search from the beginning each time.
        past = Antichain(self.problem, budget)
        for position in sorted({self.called, *(span.first for span in self.spans)}):
            past.run(position)
            self.searches[position] = past.fork(self.problem)

    def _spans(self, shown: Sequence[Operation]) -> list[_Span]:
        """The segments between the calls and returns of the shown operations."""
        first = min(item.start for item in shown)
        edges = {self.end, *(time for item in shown for time in (item.start, item.end or 0))}
        cuts = sorted(time for time in edges if first <= time <= self.end)
        if len(cuts) == 1:  # everything happened at the same time
            return [_Span(first, self.end, self.called, self.returned)]
        times = [(item.start, item.end or 0) for item in self.problem.operations]
        at = [times[event >> 1][event & 1] for event in self.problem.events]
        return [
            _Span(start, end, bisect_right(at, start), bisect_left(at, end))
            for start, end in pairwise(cuts)
        ]

    def answers(self) -> tuple[str, ...]:
        """The answers that the culprit could have returned."""
        held = self.held(self.called, self.returned)
        return self._words(held, self.model.answer or self._described)

    def lane(self, since: float) -> tuple[LaneSegment, ...]:
        """The values that the object could hold over time, as far back as the budget allows."""
        segments: list[LaneSegment] = []
        with suppress(LimitReached):
            # The last segments are the most important ones, so they are computed first.
            for span in reversed(self.spans):
                values: tuple[str, ...] = UNCLEAR
                if span.last - span.first <= _LONG and span.start >= since:
                    held = self.held(span.first, span.last)
                    values = self._words(held, self._described)
                end = segments.pop().end if segments and segments[-1].values == values else span.end
                segments.append(LaneSegment(span.start, end, values))
        return tuple(reversed(segments))

    def _described(self, state: State) -> Sequence[str]:
        return (self.model.describe(state),)

    def _words(
        self, states: Iterable[int], worded: Callable[[State], Sequence[str]]
    ) -> tuple[str, ...]:
        known = self.problem.table.states
        different = {words for state in states for words in worded(known[state])}
        return UNCLEAR if len(different) > _FEW else tuple(sorted(different, key=natural_order))

    def held(self, first: int, last: int) -> list[int]:
        """The states that the object can have at some time between two positions in the events.

        A state is possible if a legal order of the earlier events leads to it, and if the later
        events have a legal order that starts from it. If too many states meet the first condition,
        the second one is not checked.
        """
        if not self.searches:
            possible = (it for it in self._written(first, last) if self._allows(it, first, last))
            return sorted(islice(possible, _FEW + 1))
        search, events = self.searches[first], self.problem.events
        walk = search.fork(self.problem)
        candidates = set(walk.possible())
        for position in range(first, last):
            walk.run(position + 1)
            if not events[position] & 1:
                candidates |= walk.possible()
            if len(candidates) > 4 * _FEW:
                return sorted(candidates)
        return [state for state in sorted(candidates) if self._allows(state, first, last)]

    def _written(self, first: int, last: int) -> list[int]:
        """The states that a register may have between two positions, the latest ones first.

        They were written by then, and not certainly replaced before.
        """
        problem = self.problem
        calls, ends = problem.intervals()
        changes = [it for it, cls in enumerate(problem.classes) if problem.to[cls] >= 0]
        since = max((calls[it] for it in changes if ends[it] < first), default=-1)
        recent = (it for it in reversed(changes) if calls[it] < last and ends[it] > since)
        states = [problem.to[problem.classes[it]] for it in recent]
        return [*dict.fromkeys([*states, *([problem.initial] if since < 0 else [])])]

    def _allows(self, state: int, first: int, last: int) -> bool:
        """Whether the object can be in ``state`` between two positions in the events.

        This is so if the history still has a legal order after a read of ``state`` is added there.
        """
        problem = self.problem
        operation, cls = len(problem.classes), len(problem.kinds)
        events = problem.events
        asked = replace(
            problem,
            operations=[*problem.operations, self.culprit],
            classes=[*problem.classes, cls],
            returned=[*problem.returned, True],
            kinds=[*problem.kinds, int(Kind.READ)],
            at=[*problem.at, state],
            to=[*problem.to, -1],
            events=[
                *events[:first],
                2 * operation,
                *events[first:last],
                2 * operation + 1,
                *events[last:],
            ],
        )
        if self.searches:
            return self.searches[first].fork(asked).run() is None
        self.budget.check()
        return (
            native.search(_in_order_of_call(replace(asked, mute=-1)), self.budget).order is not None
        )
