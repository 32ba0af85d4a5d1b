"""Disks that know which files a power loss or a damage has changed (docs/disks.md)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple, Protocol, runtime_checkable

from harness.core.effects import Undone
from harness.core.errors import HarnessError


class LostFiles(NamedTuple):
    """What a power loss has undone.

    Attributes:
        words: such as ``12 bytes of log``. Empty if nothing was lost.
        of_first_start: the files that lost data from before the cluster first served, as text.
        was_used: whether the server has ever changed its disk.
        syncs: how often it has synced since the cluster first served.
        rereads: how often it has turned to read a file of its own since then.
        operations: the kinds of operations that were undone, the oldest first.
        emptied: the files that it has left empty or with only zeros, the smallest first.
        broken: the path and the state of these, and of files that it has left with half a write.
    """

    words: str
    of_first_start: str
    was_used: bool
    syncs: int = 0
    rereads: int = 0
    operations: tuple[Undone, ...] = ()
    emptied: tuple[str, ...] = ()
    broken: tuple[tuple[str, str], ...] = ()


class OtherFile(NamedTuple):
    """A file outside the data folders. ``changed`` is in seconds since the epoch."""

    path: str
    size: int
    changed: float


@runtime_checkable
class SeesOtherFiles(Protocol):
    """A cluster whose nodes have file systems of their own."""

    async def other_files(self, node: str) -> Sequence[OtherFile]:
        """The files that a node has changed outside its volumes."""


@runtime_checkable
class TracksFiles(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that knows who wrote and what was lost."""

    async def end_set_up(self, *, settled: bool = False) -> None:
        """Makes the files of start scripts durable, or with ``settled`` all files.

        Call it when all nodes serve for the first time.
        """

    async def last_loss(self, node: str) -> LostFiles:
        """What the last power loss of a node has undone."""


@runtime_checkable
class AddsSyncs(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that can simulate the fix of a missing sync."""

    async def add_syncs(self, names: Collection[str]) -> None:
        """From now on, all disks make these syncs before they answer the operation that needs them.

        The cluster's disks give the names. Faults can hold and interrupt such a sync, but neither
        delay nor fail it.
        """


@runtime_checkable
class RepairsCrashes(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that can change the outcome of a crash."""

    async def keep_crashes(self, *, has_sockets: bool, may_lose_writes: bool) -> None:
        """From now on, all disks remember their power losses.

        ``has_sockets`` says that servers get requests only through sockets. ``may_lose_writes``
        allows a repair to undo an unsynced write.
        """

    async def repair_crash(self, node: str, message: str, *, is_new: bool) -> str:
        """Makes the next try for a server that has exited with a message, and says what it did.

        The result is empty if no try is left. Unless the failure ``is_new``, the last try has not
        helped.
        """


@runtime_checkable
class KeepsBackups(Protocol):
    """A :class:`~harness.core.cluster.DiskControl` that copies a disk before it damages it."""

    async def is_damage_in_place(self, node: str) -> bool:
        """Whether the server has neither overwritten the last damage nor moved its file."""

    async def repair(self, node: str) -> None:
        """Undoes each damage that was not overwritten. Keeps all that the server has written."""

    async def restore(self, node: str) -> None:
        """Restores all files as they were before the last damage. The server must not run."""


def data_advice(*, is_compose: bool) -> str:
    """How the user brings the servers' files within the reach of faults."""
    return "Name the folder with --data" if is_compose else "Keep the data in {data}"


def tracker_of(cluster: object) -> TracksFiles | None:
    """The disks of a cluster, if they track files."""
    disks = getattr(cluster, "disks", None)
    return disks if isinstance(disks, TracksFiles) else None


async def has_unused_disks(cluster: object, nodes: Iterable[str]) -> bool:
    """Whether it is proven that none of these servers has written to its data folder."""
    disks = tracker_of(cluster)
    if disks is None:
        return False
    used = []
    for node in nodes:
        with suppress(HarnessError):  # A container may have no data folder.
            used.append((await disks.last_loss(node)).was_used)
    return bool(used) and not any(used)
