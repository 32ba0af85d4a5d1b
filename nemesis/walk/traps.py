"""Stalls a server before one of its file operations, so that a step can crash it there."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from math import ceil
from random import Random
from typing import cast

from harness.core.cluster.disks import Aim, AimsAtPoints, CountsPoints
from harness.core.points import DURING, events_of, point_words
from harness.core.protocols import FaultContext
from harness.nemesis.disk import disks_of

RARE_BITS, RARE_TURNS = 2, 0.7
"""A point is rare if the most frequent one has over 2 to this power times as many occurrences. This
share of the traps waits only for rare points, because a frequent one would come first."""
DUE_SHARE = 0.6
"""The share of the least visited points that a trap waits for, so that parallel walks differ."""

MISSED_POINT = "the server did not reach its crash point"

Where = str | int | None
"""The name of a point, the number of points to pass, or None for one of the least visited."""


def _operation(point: str) -> str:
    return events_of(point)[0]


def _files(point: str) -> set[str]:
    """The files of a point, without their suffixes, because a fix may add a temporary file."""
    return {event.rpartition(" ")[2].partition(".")[0] for event in events_of(point)}


@dataclass(slots=True)
class Traps:
    """The traps of one walk.

    Attributes:
        visits: the walk's crashes at each point that it has seen.
    """

    context: FaultContext
    rng: Random
    visits: dict[str, int]

    @property
    def can_aim(self) -> bool:
        """Otherwise the disks only count points."""
        return isinstance(disks_of(self.context), AimsAtPoints)

    def similar_to(self, point: str) -> str:
        """The least visited point with the same activity and a common file. May be empty."""
        activity, files = point.partition(DURING)[2], _files(point)
        alike = (other for other in self.visits if other.partition(DURING)[2] == activity)
        similar = [other for other in alike if _files(other) & files]
        return min(similar, key=self.visits.__getitem__, default="")

    @asynccontextmanager
    async def at(self, node: str) -> AsyncIterator[Trap]:
        """A trap that is removed after the block. A stalled server then continues."""
        trap = Trap(self, node)
        try:
            yield trap
        finally:
            await trap.remove()


@dataclass(slots=True)
class Trap:
    """Follows the file operations of one server.

    Attributes:
        point: where the server has stalled. Empty while it has not.
        passed: how many points it has reached in its current activity.
    """

    traps: Traps
    node: str
    point: str = ""
    passed: int = 0
    _aim: Aim | None = None
    _due: list[str] = field(default_factory=list)

    @property
    def words(self) -> str:
        """Where the server has stalled, as the end of a sentence. Simulated disks say it so."""
        return point_words(self.point) if self.point and self.traps.can_aim else self.point

    @property
    def _disks(self) -> CountsPoints:
        return cast(CountsPoints, disks_of(self.traps.context))

    async def arm(self, activity: str, where: Where) -> None:
        """Waits for a point from now on. With an empty name, it only learns the points."""
        aim = Aim(activity, None)
        if isinstance(where, int):
            await self._disks.pass_points(self.node, where)
        elif not self.traps.can_aim:
            return
        elif where is None:
            aim = self._least_visited(activity)
        else:
            aim = aim._replace(points=(where,))
        self._aim = aim
        await self.look()
        self.passed = 0

    def _least_visited(self, activity: str) -> Aim:
        """The first due point wins, so that repeated crashes advance through a sequence.

        An unknown activity is only watched, which shows its points.
        """
        known, rng = self.traps.context.seen.points, self.traps.rng
        seen = dict.fromkeys((*self.traps.visits, *known.visits))
        points = [point for point in seen if point.partition(DURING)[2] == activity]
        occurring = [point for point in points if point in self.traps.visits]
        bits = {point: known.rank(point)[1] for point in occurring}
        most_bits = max(bits.values(), default=0)
        rare = [point for point in occurring if bits[point] < most_bits - RARE_BITS]
        only_rare = bool(rare) and rng.random() < RARE_TURNS
        wanted = rare if only_rare else occurring
        due = [point for point in known.due(wanted, rng, count=len(wanted)) if point in wanted]
        if only_rare:  # Threads mix one operation with others in many orders, each a point.
            tried = {_operation(point) for point in points if known.turn(point)[0]}
            due = [point for point in due if _operation(point) not in tried] or due
        self._due = rng.sample(due, ceil(DUE_SHARE * len(due)))
        # The points of earlier runs only come on top, because their names may be random.
        untried = [point for point in points if not (point in bits or known.visits[point])]
        aimed = [*self._due, *rng.sample(untried, ceil(DUE_SHARE * len(untried)))]
        if only_rare or not wanted:
            return Aim(activity, aimed)
        return Aim(activity, None, spared=sorted({*points} - {*aimed}))

    async def look(self) -> str:
        """Returns :attr:`point`."""
        if self.point or self._aim is None:
            return self.point
        if not self.traps.can_aim:
            self.point = await self._disks.stall(self.node, 1) or ""
            return self.point
        point, reached = await cast(AimsAtPoints, self._disks).aim(self.node, self._aim)
        self.point, self.passed = point or "", self.passed + sum(reached.values())
        self.traps.context.seen.points.add(reached)
        for name in reached:
            self.traps.visits.setdefault(name, 0)
        return self.point

    async def remove(self) -> None:
        if self._aim is None:
            return
        await self._disks.stall(self.node, 0)
        known, visits = self.traps.context.seen.points, self.traps.visits
        if not self.point:
            known.misses.update(self._due)
        elif self.traps.can_aim:
            known.visits[self.point] += 1
            visits[self.point] = visits.get(self.point, 0) + 1
