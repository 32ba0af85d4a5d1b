"""Decides how long faults may keep a run going after the planned end of its load."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import inf

from harness.core.units import SECOND

GRACE_NS = 2 * SECOND
"""How long after the planned end a fault may still wait for a leader, or stay in force."""
SHORTEST_S = 0.5
"""A late fault is never shortened to less than this, so that it can take effect."""


@dataclass(slots=True)
class Overtime:
    """The time limits for the faults of one run. Times are in nanoseconds since the load began.

    Attributes:
        now: returns the current time.
        end_ns: the planned end of the load. It is earlier if the load is stopped.
        recovery_ns: how long the system has to accept the requests that undo a fault.
    """

    now: Callable[[], int]
    end_ns: float = inf
    recovery_ns: float = inf
    _disturbed_ns: int = 0

    def end_now(self) -> None:
        """Records that no more faults are due."""
        self.end_ns = min(self.end_ns, self.now())

    def disturb(self) -> None:
        """Records that a fault was in force until now. The time for recovery begins again."""
        self._disturbed_ns = self.now()

    def is_overdue(self) -> bool:
        """Whether it is too late for a fault to have its turn."""
        return self.now() > self.end_ns

    def left_s(self) -> float:
        """How much longer a fault may wait for a leader or a server, in seconds."""
        return max(0, self.end_ns + GRACE_NS - self.now()) / SECOND

    def left_to_undo_s(self) -> float:
        """How much longer a fault may wait until the system lets it be undone, in seconds."""
        return max(0, max(self.end_ns, self._disturbed_ns) + self.recovery_ns - self.now()) / SECOND

    def duration_s(self, planned_ns: int) -> float:
        """How long a fault lasts that begins now, in seconds."""
        return min(planned_ns / SECOND, max(SHORTEST_S, self.left_s()))
