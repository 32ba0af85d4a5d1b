"""Chooses the file operation before which a server stalls, so that a fault can crash it there."""

from __future__ import annotations

import random
import re
from collections.abc import Collection

IDLE = "other work"
_NUMBERS = re.compile(r"[-_.]?(?:[0-9a-f]{8,}|[0-9]+)")


class Stalls:
    """Follows the file operations of one server.

    A *point* lies between two operations, and is named after them. The names of files lose their
    numbers, so that all segments of a log have the same points.

    Attributes:
        chance: the probability that the server stalls at a point.
        at: the point at which the server has stalled, or None.
    """

    def __init__(self, rng: random.Random) -> None:
        self.chance = 0.0
        self.at: str | None = None
        self._rng = rng
        self._spared: Collection[str] = ()
        self._previous = IDLE

    def arm(self, chance: float, spared: Collection[str]) -> str | None:
        """See :meth:`harness.core.cluster.StallsDisks.stall`."""
        at, self.chance, self._spared = self.at, chance, spared
        if not chance:
            self.forget()
        return at

    def forget(self) -> None:
        """Forgets the server's operations, because it has ended or is not followed any more."""
        self.at, self._previous = None, IDLE

    def before(self, operation: str, name: str = "") -> bool:
        """Notes that an operation on a file is next. Returns whether the server stalls first."""
        step = f"{operation} {_NUMBERS.sub('', name)}".strip()
        previous, self._previous = self._previous, step
        point = f"between {previous} and {step}"
        possible = self.at is None and point not in self._spared and {previous, step} != {IDLE}
        if possible and self._rng.random() < self.chance:
            self.at = point
        return self.at is not None
