"""Finds the states that an object can have had around a violation.

It also finds the longest legal order before the *culprit*. The culprit is the operation that cannot
be linearized: no legal order gets past its return.

An object can hold the value v between the times t and u if the history has a legal order with one
more operation: a read of v that is called at t and returns at u. So the general search finds the
possible states. It gets a read that allows any state that has not been found yet, until it fails.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from itertools import pairwise
from math import inf

from harness.checker.model import Kind, Model, Refused, Shape, State, any_state, replayed
from harness.checker.objects import order_before, returned
from harness.checker.search.antichain import search
from harness.checker.search.effects import NEVER, NONE, QUERY
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.orders import periods_of
from harness.checker.search.problem import to_problem
from harness.checker.search.windows import Numbered
from harness.columns.lazy import np
from harness.columns.selections import between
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


_ASKED = -2
"""The class of the read that asks for another state."""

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
    try:
        found = order_before(operations, culprit, model, budget)
    except LimitReached:
        return Partial()
    if found is None:
        return Partial()  # an earlier return may have no legal order either
    by_index = {it.index: it for it in operations}
    order = [by_index[index] for index in found]
    # An operation that is legal at any place is in the order even if it returned later.
    order = [it for it in order if returned(it) < returned(culprit) or not _is_idle(it, model)]
    after = replayed(model, model.init, [*order, culprit])
    reason = after.reason(model.describe) if isinstance(after, Refused) else None
    return Partial(tuple(it.index for it in order), reason)


def _is_idle(operation: Operation, model: Model) -> bool:
    action = model.action(operation)
    return action is not None and model.shape(action) == Shape(Kind.IDLE)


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
        self.problem = problem = to_problem(between(operations, "start", high=self.end), model)
        place = [it.index for it in problem.operations].index(culprit.index)
        self.called, self.returned = int(problem.calls[place]), int(problem.ends[place])
        effects, places = problem.effects().before(self.returned)
        self.others = effects[places != place]
        self.spans = self._spans(shown)
        self.budget = budget

    def _spans(self, shown: Sequence[Operation]) -> list[_Span]:
        """The segments between the calls and returns of the shown operations."""
        first = min(item.start for item in shown)
        edges = {self.end, *(time for item in shown for time in (item.start, item.end or 0))}
        cuts = sorted(time for time in edges if first <= time <= self.end)
        if len(cuts) == 1:  # everything happened at the same time
            return [_Span(first, self.end, self.called, self.returned)]
        times = [(item.start, item.end or 0) for item in self.problem.operations]
        at = [times[event >> 1][event & 1] for event in self.problem.events[: self.returned]]
        return [
            _Span(start, end, bisect_right(at, start), bisect_left(at, end))
            for start, end in pairwise(cuts)
        ]

    def answers(self) -> tuple[str, ...]:
        """The answers that the culprit could have returned."""
        return self._held(self.called, self.returned, self.model.answer or self._described)

    def lane(self, since: float) -> tuple[LaneSegment, ...]:
        """The values that the object could hold over time, as far back as the budget allows."""
        segments: list[LaneSegment] = []
        with suppress(LimitReached):
            # The last segments are the most important ones, so they are computed first.
            for span in reversed(self.spans):
                values: tuple[str, ...] = UNCLEAR
                if span.last - span.first <= _LONG and span.start >= since:
                    values = self._held(span.first, span.last, self._described)
                end = segments.pop().end if segments and segments[-1].values == values else span.end
                segments.append(LaneSegment(span.start, end, values))
        return tuple(reversed(segments))

    def _described(self, state: State) -> Sequence[str]:
        return (self.model.describe(state),)

    def _held(
        self, first: int, last: int, worded: Callable[[State], Sequence[str]]
    ) -> tuple[str, ...]:
        """The words for the possible states before each event from ``first`` to ``last``."""
        states, others = self.problem.table.states, self.others
        words = cache(lambda state: worded(states[state]))
        found = set[str]()

        def step(state: int, cls: int) -> Sequence[int]:
            if cls != _ASKED:
                return others.step(state, cls)
            return () if found.issuperset(words(state)) else (state,)

        # Three times the old positions leave room for the call and the return of the read.
        called, ended = 3 * first, 3 * last + 1
        ends = np.where(others.ends == NEVER, NEVER, 3 * others.ends + 2)
        history = Numbered(
            replace(
                others,
                owner=np.append(others.owner, 0),
                calls=np.append(3 * others.calls + 2, called),
                ends=np.append(ends, ended),
                kind=np.append(others.kind, QUERY),
                at=np.append(others.at, NONE),
                to=np.append(others.to, _ASKED),
                step=step,
                mute=None,
            )
        )
        while (result := search(history, 0, self.budget)).culprit == NONE:
            begins, _, held = periods_of(history, {0: result.trail})
            since, until = begins.searchsorted(called) - 1, begins.searchsorted(ended, "right")
            found.update(*map(words, held[since:until].tolist()))
            if len(found) > _FEW:
                return UNCLEAR
        return tuple(sorted(found, key=natural_order))
