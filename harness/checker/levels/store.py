"""The operations of one or more objects, in the numbers that all levels work on."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from functools import cached_property
from typing import TypeVar

from harness.checker.levels.sessions import Sessions
from harness.checker.model import REGISTER, Action, Kind
from harness.checker.search.problem import Problem
from harness.core.units import FOREVER

T = TypeVar("T")

SEES = frozenset({Kind.READ, Kind.CAS})
"""The kinds of actions that need the state ``at``."""
SETS = frozenset({Kind.WRITE, Kind.CAS})
"""The kinds of actions that lead to the state ``to``."""


class Store:
    """Joins the problems of some objects. An operation is its *place* in the order of return.

    An object is its position in ``problems``. Each state belongs to one object.

    Attributes:
        operations, objects, classes, kinds, at, to, starts, ends, sessions: one item for each
            place. ``at`` and ``to`` are negative if the kind has no such state.
        answered: the number of operations that returned. The others follow them, and end at
            ``FOREVER``.
        initial: the initial state of each object.
    """

    def __init__(self, problems: Sequence[Problem], sessions: Sessions) -> None:
        self.problems = problems
        operations = [it for problem in problems for it in problem.operations]
        returned = [it for problem in problems for it in problem.returned]
        ends = [
            (it.end or 0) if has else FOREVER for it, has in zip(operations, returned, strict=True)
        ]
        order = sorted(range(len(ends)), key=ends.__getitem__)

        def by_return(items: Sequence[T]) -> list[T]:
            return [items[it] for it in order]

        self.operations, self.ends = by_return(operations), by_return(ends)
        self.answered = sum(returned)
        self.starts = [it.start for it in self.operations]
        self.sessions: list[Hashable] = [*map(sessions.of, self.operations)]
        self.objects = by_return([n for n, it in enumerate(problems) for _ in it.classes])
        self.classes = by_return([cls for it in problems for cls in it.classes])
        self.kinds = by_return([it.kinds[cls] for it in problems for cls in it.classes])
        count, numbered = len(problems), [*enumerate(problems)]
        self.at = by_return([it.at[cls] * count + n for n, it in numbered for cls in it.classes])
        self.to = by_return([it.to[cls] * count + n for n, it in numbered for cls in it.classes])
        self.initial = [it.initial * count + n for n, it in numbered]

    def __len__(self) -> int:
        return len(self.operations)

    @cached_property
    def has_only_registers(self) -> bool:
        """Whether there are only reads, writes and compare-and-sets."""
        return {*self.kinds} <= REGISTER

    def action(self, place: int) -> Action:
        """The action of an operation's class."""
        return self.problems[self.objects[place]].table.actions[self.classes[place]]

    def next(self, state: int, place: int) -> list[int]:
        """The states after an operation. Empty if it is not allowed in the state."""
        count, number = len(self.problems), self.objects[place]
        following = self.problems[number].next(state // count, self.classes[place])
        return [it * count + number for it in following]
