"""Disks that know which files a power loss has changed (docs/power-loss.md)."""

from __future__ import annotations

from typing import Protocol, runtime_checkable


@runtime_checkable
class TracksFiles(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that knows who wrote and what was lost."""

    async def end_set_up(self, *, fresh: bool = False) -> None:
        """Protects everything that was written before the first call from power losses.

        Call it when all nodes serve. A later call with ``fresh`` limits the protection to the files
        of start scripts.
        """

    async def last_loss(self, node: str) -> str | None:
        """What the last power loss has undone, such as ``12 bytes of log``.

        Empty if it has undone nothing. None if the server has never changed its disk.
        """


def tracker_of(cluster: object) -> TracksFiles | None:
    """The disks of a cluster, if they track files."""
    disks = getattr(cluster, "disks", None)
    return disks if isinstance(disks, TracksFiles) else None
