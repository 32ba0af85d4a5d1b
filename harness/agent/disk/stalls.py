"""Chooses the file operation before which a server stalls, so that a fault can crash it there."""

from __future__ import annotations

import random
import re
from collections import Counter
from collections.abc import Collection

from harness.agent.disk.points import pattern_of, point_name

IDLE = "other work"
OUTLASTING_SYNC_NS = 300_000_000
"""How long a slow sync takes. A fault needs a part of this time to crash the server."""
SLOW_SYNCS = 8
"""How many slow syncs an activity gets, so that it still ends in time."""
_NUMBERS = re.compile(r"[-_.]?(?:[0-9a-f]{8,}|\b[a-f]*[0-9][0-9a-f]*\b|[0-9]+)")


class Stalls:
    """Follows the file operations of one server.

    A *point* lies between two operations, and is named after them. The names of files lose their
    numbers, so that all segments of a log have the same points.

    Attributes:
        chance: the probability that the server stalls at a point.
        at: the point at which the server has stalled, or None.
        passes: the number of points that the server still passes before it may stall.
    """

    def __init__(self, rng: random.Random) -> None:
        self.chance, self.passes = 0.0, 0
        self.at: str | None = None
        self._rng = rng
        self._spared: Collection[str] = ()
        self._previous = IDLE

    def arm(self, chance: float, spared: Collection[str]) -> str | None:
        """See :meth:`harness.core.cluster.StallsDisks.stall`."""
        at, self.chance, self._spared = self.at, chance, spared
        if not chance:
            self.passes = 0
            self.forget()
        return at

    def forget(self) -> None:
        """Forgets the server's operations, because it has ended or is not followed any more."""
        self.at, self._previous = None, IDLE

    def before(self, operation: str, name: str = "") -> bool:
        """Notes that an operation on a file is next. Returns whether the server stalls first."""
        step = f"{operation} {_NUMBERS.sub('', name)}".strip()
        previous, self._previous = self._previous, step
        if {previous, step} != {IDLE}:
            self._reach(f"between {previous} and {step}")
        return self.at is not None

    def within(self) -> bool:
        """Whether the server stalls in the middle of the operation that it has just begun."""
        self._reach(f"in the middle of {self._previous}")
        return self.at is not None

    def _reach(self, point: str) -> None:
        if self.passes:
            self.passes -= 1
        elif self.at is None and point not in self._spared and self._rng.random() < self.chance:
            self.at = point


class PointStalls(Stalls):
    """Follows a real server, whose points have the names of :mod:`harness.agent.disk.points`.

    Attributes:
        is_alone: whether only the operation at the point waits. The server will then continue, so
            no write is stalled halfway.
    """

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self._reached: Counter[str] = Counter()
        self.forget()

    def forget(self) -> None:
        self.at, self._previous, self._activity = None, "", ""
        self._only: Collection[str] | None = None
        self._slow_syncs, self.is_alone = 0, False

    def aim(
        self,
        activity: str,
        points: Collection[str] | None,
        *,
        slow_syncs: bool = False,
        spared: Collection[str] = (),
        is_alone: bool = False,
    ) -> tuple[str | None, dict[str, int]]:
        """See :meth:`harness.core.cluster.disks.AimsAtPoints.aim`."""
        reached, self._reached = self._reached, Counter()
        if activity != self._activity:
            self._slow_syncs = SLOW_SYNCS if slow_syncs else 0
        self._activity, self._only, self.is_alone = activity, points, is_alone
        return self.arm(1, frozenset(spared)), dict(reached)

    def sync_delay_ns(self) -> int:
        """Counts a sync that begins now, and returns how much longer it takes."""
        self._slow_syncs -= 1
        return OUTLASTING_SYNC_NS if self._slow_syncs >= 0 else 0

    def before(self, operation: str, name: str = "") -> bool:
        if self.is_alone and self.at:
            return False
        previous, self._previous = self._previous, f"{operation} {pattern_of(name)}"
        if previous or self._activity or self._only is None:  # Else the name would be incomplete.
            self._reach(point_name(self._previous, previous, self._activity))
        return self.at is not None

    def within(self) -> bool:
        if self.is_alone:
            return False
        self._reach(point_name(f"the middle of {self._previous}", activity=self._activity))
        return self.at is not None

    def _reach(self, point: str) -> None:
        if self.at is None:
            self._reached[point] += 1
        if self._only is None or point in self._only:
            super()._reach(point)
