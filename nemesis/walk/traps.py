"""Stalls a server before one of its file operations, so that a step can harm it there."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from math import ceil
from random import Random
from typing import cast

from harness.core.cluster import HasDisks
from harness.core.cluster.disks import Aim, AimsAtPoints, CountsPoints, DiskTrouble
from harness.core.points import DURING, MIDDLE, Points, events_of, point_words
from harness.core.protocols import FaultContext
from harness.core.units import SECOND
from harness.nemesis.disk import disks_of
from harness.nemesis.walk.learnt import Learnt
from harness.nemesis.walk.ways import DISK_ERRORS, WAIT

RARE_BITS, RARE_TURNS = 2, 0.7
"""A point is rare if the most frequent one has over 2 to this power times as many occurrences. This
share of the traps waits only for rare points, because a frequent one would come first."""
DUE_SHARE = 0.6
"""The share of the least visited points that a trap waits for, so that parallel walks differ."""

MISSED_POINT = "the server did not reach its crash point"

Where = str | int | None
"""The name of a point, the number of points to pass, or None for one of the least visited."""
IN_SYNC = "in a sync"
"""Stands for the next sync of any file. Simulated servers can wait only there."""
LONGEST_SYNC_NS = 600 * SECOND

_OUTCOMES = {WAIT: "wait", **dict.fromkeys(DISK_ERRORS, "error")}
"""What becomes of an operation, by the way of its step. With any other way, the server crashes."""


def where_words(point: str) -> str:
    """A point as the end of a sentence."""
    return point if point == IN_SYNC else point_words(point)


def _operation(point: str) -> str:
    return events_of(point)[0]


def _account(outcome: str, point: str) -> str:
    return f"{outcome} at {_operation(point)} in {point.partition(DURING)[2] or 'writes'}"


def _files(point: str) -> set[str]:
    """The files of a point, without their suffixes, because a fix may add a temporary file."""
    return {event.rpartition(" ")[2].partition(".")[0] for event in events_of(point)}


@dataclass(slots=True)
class Traps:
    """The traps of one walk.

    Attributes:
        visits: the walk's crashes at each point that it has seen.
        learnt: counts the errors and the waits.
        misses: for each of these two outcomes, how often a trap has waited for a point in vain.
    """

    context: FaultContext
    rng: Random
    visits: dict[str, int]
    learnt: Learnt
    misses: defaultdict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))

    @property
    def can_aim(self) -> bool:
        """Otherwise the disks only count points, or the harness does not control them."""
        cluster = self.context.cluster
        return isinstance(cluster, HasDisks) and isinstance(cluster.disks, AimsAtPoints)

    def similar_to(self, point: str) -> str:
        """The least visited point with the same activity and a common file. May be empty."""
        activity, files = point.partition(DURING)[2], _files(point)
        alike = (other for other in self.visits if other.partition(DURING)[2] == activity)
        similar = [other for other in alike if _files(other) & files]
        return min(similar, key=self.visits.__getitem__, default="")

    def points_for(self, outcome: str) -> Points:
        """The known points with their visits. Errors and waits count by the operation."""
        known = self.context.seen.points
        if not outcome:
            return known
        # A suite keeps its other counts beside the visits. A point has more than its operation.
        points = (point for point in (*self.visits, *known.visits) if point != _operation(point))
        visits = Counter({point: self.learnt[_account(outcome, point)] for point in points})
        return replace(known, visits=visits, misses=self.misses[outcome])

    @asynccontextmanager
    async def at(self, node: str, way: str) -> AsyncIterator[Trap]:
        """A trap that is removed after the block, unless it is kept. The server then continues."""
        trap = Trap(self, node, way)
        try:
            yield trap
        finally:
            if not trap.is_kept:
                await trap.remove()


@dataclass(slots=True)
class Trap:
    """Follows the file operations of one server.

    Attributes:
        way: what the step will do at the point.
        point: where the server has stalled. Empty while it has not.
        passed: how many points it has reached in its current activity.
        is_kept: whether the operation keeps waiting after its step.
    """

    traps: Traps
    node: str
    way: str
    point: str = ""
    passed: int = 0
    is_kept: bool = False
    _aim: Aim | None = None
    _slow_syncs: int | None = None
    """Their number before the trap, if it waits for a sync."""
    _due: list[str] = field(default_factory=list)

    @property
    def words(self) -> str:
        """Where the server has stalled, as the end of a sentence. Simulated disks say it so."""
        return where_words(self.point) if self.point and self.traps.can_aim else self.point

    @property
    def _outcome(self) -> str:
        return _OUTCOMES.get(self.way, "")

    @property
    def _disks(self) -> CountsPoints:
        return cast(CountsPoints, disks_of(self.traps.context))

    async def arm(self, activity: str, where: Where) -> None:
        """Waits for a point from now on. With an empty name, it only learns the points."""
        aim = Aim(activity, None)
        if where == IN_SYNC:
            disks = disks_of(self.traps.context)
            self._slow_syncs = (await disks.counts(self.node)).slowed
            await disks.trouble(self.node, DiskTrouble(slow_ns=LONGEST_SYNC_NS))
            return
        if isinstance(where, int):
            await self._disks.pass_points(self.node, where)
        elif not self.traps.can_aim:
            return
        elif where is None:
            aim = self._least_visited(activity)
        else:
            aim = aim._replace(points=(where,))
        self._aim = aim._replace(is_alone=bool(self._outcome))
        await self.look()
        self.passed = 0

    def _least_visited(self, activity: str) -> Aim:
        """The first due point wins, so that repeated crashes advance through a sequence.

        An unknown activity is only watched, which shows its points.
        """
        known, rng = self.traps.points_for(self._outcome), self.traps.rng
        seen = dict.fromkeys((*self.traps.visits, *known.visits))
        points = [point for point in seen if point.partition(DURING)[2] == activity]
        occurring = [point for point in points if point in self.traps.visits]
        if self._outcome:  # A walk has too few such steps to learn its own points first.
            points = occurring = [point for point in points if not point.startswith(MIDDLE)]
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
        if self._slow_syncs is not None and not self.point:
            counts = await disks_of(self.traps.context).counts(self.node)
            self.point = IN_SYNC if counts.slowed > self._slow_syncs else ""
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
        """Lets the server continue, and counts the visit."""
        if self._slow_syncs is not None:
            self._slow_syncs = None
            await disks_of(self.traps.context).trouble(self.node, DiskTrouble())
        if self._aim is None:
            return
        self._aim, traps = None, self.traps
        await self._disks.stall(self.node, 0)
        if not self.point:
            traps.points_for(self._outcome).misses.update(self._due)
        elif self._outcome:
            traps.learnt.add(_account(self._outcome, self.point))
        elif traps.can_aim and self.point != IN_SYNC:
            traps.context.seen.points.visits[self.point] += 1
            traps.visits[self.point] = traps.visits.get(self.point, 0) + 1
