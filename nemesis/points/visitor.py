"""Chooses the points that a fault visits, and records the visits."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Generic, TypeVar

from harness.core.points import POINTS, STEPS
from harness.core.protocols import FaultContext
from harness.core.values import Value, freeze

S = TypeVar("S")


@dataclass
class Visits(Generic[S]):
    """What the visitors of one fault share. A *step* has all that is needed to repeat a visit.

    Attributes:
        planned: the steps of an earlier run. If there are some, the fault only repeats them.
        counts: the visits to each point that the fault has seen.
        aims: the point for which each visitor waits.
        is_over: whether the visitors should end after their current step.
    """

    planned: Sequence[S]
    done: list[S] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    aims: dict[str, str] = field(default_factory=dict)
    is_over: bool = False

    def figures(self) -> dict[str, Value]:
        """The figures from which verdicts count the points, and a replay takes its steps."""
        return {POINTS: freeze(dict(self.counts)), STEPS: freeze(self.done)}


class Visitor(ABC, Generic[S]):
    """Visits the points of one server or service, whose name it has."""

    def __init__(self, context: FaultContext, visits: Visits[S], name: str, rng: Random) -> None:
        self.context = context
        self.visits = visits
        self.name = name
        self.rng = rng
        self.known = context.seen.points
        self._width = 1
        """How many points it waits for at once. This doubles with each miss and halves with each
        hit, because most rare points of some servers never occur again."""

    @abstractmethod
    def seen(self) -> Collection[str]:
        """The points that can be visited now."""

    @abstractmethod
    async def visit(self, due: Sequence[str]) -> None:
        """Waits for the first of these points, and acts at any of them. There may be none yet."""

    @abstractmethod
    async def repeat(self) -> None:
        """Takes its share of the planned steps."""

    async def run(self) -> None:
        """Visits points until the fault is over."""
        if self.visits.planned:
            await self.repeat()
            return
        while not self.visits.is_over:
            await self.visit(self.choose(self.seen()))

    def choose(self, points: Collection[str]) -> list[str]:
        """The points that are due. The aims of the other visitors count as visits."""
        aims = self.visits.aims
        aims.pop(self.name, None)
        due = self.known.due(points, self.rng, Counter(aims.values()), self._width)
        if due:
            aims[self.name] = due[0]
        return due

    def note_seen(self, reached: Mapping[str, int]) -> None:
        """Counts how often the server has reached points."""
        self.known.add(reached)
        self.visits.counts.update(dict.fromkeys(reached, 0))

    def note_hit(self, step: S, point: str) -> None:
        """Records a visit."""
        self.visits.done.append(step)
        self.visits.counts[point] += 1
        self.known.visits[point] += 1
        self._width = max(1, self._width // 2)

    def note_miss(self, points: Iterable[str]) -> None:
        """Records that the server did not reach points in time."""
        self.known.misses.update(points)
        if self._width < len(self.known.occurrences):
            self._width *= 2
