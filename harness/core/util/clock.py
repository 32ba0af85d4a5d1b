"""The clocks that all code of a run must use.

In a simulation, they are the simulated clocks of the event loop. Otherwise they are the clocks of
the host.
"""

from __future__ import annotations

import time
from typing import Protocol, runtime_checkable

from harness.core.util.tasks import running_loop


@runtime_checkable
class Timekeeper(Protocol):
    """A monotonic clock and a wall clock. Event loops that simulate time implement it."""

    def monotonic_ns(self) -> int:
        """The time of the monotonic clock, which never goes back."""

    def wall_ns(self) -> int:
        """The time since the epoch."""


class _Host:
    """The host's clocks."""

    def monotonic_ns(self) -> int:
        """The time of CLOCK_MONOTONIC."""
        return time.monotonic_ns()

    def wall_ns(self) -> int:
        """The time of CLOCK_REALTIME."""
        return time.time_ns()


HOST: Timekeeper = _Host()
"""The host's clocks."""


def here() -> Timekeeper:
    """The clocks that the calling code must use.

    These are the event loop's clocks if it simulates time, otherwise the host's.
    """
    loop = running_loop()
    return loop if isinstance(loop, Timekeeper) else HOST


def is_real_time() -> bool:
    """Whether time passes while the calling code computes, unlike in a simulation."""
    return here() is HOST
