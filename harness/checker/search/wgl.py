"""The depth-first search of Wing & Gong (1993) with Lowe's cache (2017).

A configuration is the set of linearized operations and the state. The search visits each
configuration only once. It shares no pruning rule with :mod:`harness.checker.search.antichain`, so
it serves as a second opinion.

The set of linearized operations is stored as a number n and a mask. The first n operations, in
order of call, are all linearized. The mask marks the linearized operations after them. These all
overlap the first operation that is not linearized, so the mask stays short in a long history.
(Porcupine keeps a bit for each operation of the history.)

Unanswered operations have a separate mask. Each of them may be linearized or not, so each one can
double the work of a search that finds no legal order.
"""

from __future__ import annotations

from harness.checker.search.limits import Budget
from harness.checker.search.problem import Problem
from harness.checker.search.timeline import Solution

_LOOK_EVERY = 64
"""The number of steps between two checks of the budget."""


class _Entries:
    """The events as a doubly linked list from which linearized operations are removed.

    Place 0 is both the head and the end. Event ``i`` is at place ``i + 1``. An unanswered operation
    has only a call. It does not have to be removed.
    """

    def __init__(self, problem: Problem) -> None:
        count = len(problem.events) + 1
        self.next = [*range(1, count), 0]
        self.before = [count - 1, *range(count - 1)]
        self.returns = [0] * len(problem.operations)
        for place, event in enumerate(problem.events):
            if event & 1:
                self.returns[event >> 1] = place + 1

    def lift(self, place: int, operation: int) -> None:
        """Removes the call and the return of an operation."""
        for one in (place, self.returns[operation]):
            if one:
                before, after = self.before[one], self.next[one]
                self.next[before], self.before[after] = after, before

    def unlift(self, place: int, operation: int) -> None:
        """Puts an operation back. The last one removed must be the first one put back."""
        for one in (self.returns[operation], place):
            if one:
                self.next[self.before[one]] = self.before[self.next[one]] = one


def wgl(problem: Problem, budget: Budget) -> Solution:
    """Searches for a legal order.

    If there is none, every attempt gets stuck at the return of an operation that it has not
    linearized. The latest of these returns is the result's ``dead``. The events before it have a
    legal order, which the attempt that got stuck there has found.

    Raises:
        LimitReached: the budget is used up.
    """
    entries, table, number = _Entries(problem), problem.table, _numbers(problem)
    events, classes, returned = problem.events, problem.classes, problem.returned
    cache: set[tuple[int, int, int, int]] = set()
    # Each entry has the place of the call, the number of the successor that was taken, and the
    # values of state, count, window and unanswered before the step.
    stack: list[tuple[int, int, int, int, int, int]] = []
    state, count, window, unanswered = problem.initial, 0, 0, 0
    blocked, steps = -1, 0
    place, choice = entries.next[0], 0
    while place:
        steps += 1
        if steps % _LOOK_EVERY == 0:
            budget.spend(_LOOK_EVERY, len(stack))
        event = events[place - 1]
        operation = event >> 1
        if not event & 1:
            successors = table.next(state, classes[operation])
            if choice >= len(successors):
                place, choice = entries.next[place], 0
                continue
            after, base, mask, used = successors[choice], count, window, unanswered
            if returned[operation]:
                mask |= 1 << (number[operation] - base)
                full = (~mask & (mask + 1)).bit_length() - 1
                base, mask = base + full, mask >> full
            else:
                used |= 1 << number[operation]
            if (after, base, mask, used) in cache:
                choice += 1
                continue
            cache.add((after, base, mask, used))
            stack.append((place, choice, state, count, window, unanswered))
            state, count, window, unanswered, choice = after, base, mask, used, 0
            entries.lift(place, operation)
            place = entries.next[0]
            continue
        blocked = max(blocked, place - 1)
        if not stack:
            return Solution(None, blocked)
        place, choice, state, count, window, unanswered = stack.pop()
        entries.unlift(place, events[place - 1] >> 1)
        choice += 1
    return Solution([events[entry[0] - 1] >> 1 for entry in stack], None)


def _numbers(problem: Problem) -> list[int]:
    """Numbers the operations in order of call. Unanswered ones are numbered separately."""
    counts = [0, 0]
    numbers = [0] * len(problem.operations)
    for event in problem.events:
        if not event & 1:
            kind = problem.returned[event >> 1]
            numbers[event >> 1] = counts[kind]
            counts[kind] += 1
    return numbers
