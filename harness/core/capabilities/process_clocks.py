"""Clock skew for servers that know nothing of the harness."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from harness.core.cluster import ClockSkew

PROCESS_CLOCKS = "process-clocks"
"""The capability of a runtime whose clocks implement :class:`SkewsProcesses`."""


@dataclass(frozen=True, slots=True)
class ClockErrors:
    """How far the clocks of a server were ahead when it read one of them, ``age_ns`` ago."""

    age_ns: int
    wall_ns: int
    monotonic_ns: int


@runtime_checkable
class SkewsProcesses(Protocol):
    """A :class:`~harness.core.cluster.ClockControl` that works with any program.

    Its methods raise EnvironmentFailure if they fail.
    """

    async def skew_processes(self, node: str, skew: ClockSkew) -> None:
        """Skews the node's present and future processes. A monotonic clock cannot be fast."""

    async def restore_processes(self, node: str) -> int:
        """Ends the skew. Returns the number of processes that read the kernel's clocks again."""

    async def errors(self, node: str) -> ClockErrors | None:
        """What a skewed server has read since the previous call. None if it has read no clock."""
