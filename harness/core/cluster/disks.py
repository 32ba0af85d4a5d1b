"""The disks that hold the data of the servers, and their faults."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, runtime_checkable


@dataclass(frozen=True, slots=True)
class DiskTrouble:
    """The faults of a disk. The default is a healthy disk.

    Attributes:
        slow_ns: added to the duration of each sync.
        full, read_only, broken: writes fail because the disk is full, because it is read-only, or
            with an input/output error.
        bytes_per_s: the highest rate for reads and writes. 0 means no limit.
        loses_sync: the next sync fails, and the data that it should save is lost. Later syncs
            succeed.
        unreadable: reads fail with an input/output error, even those of cached data.
        files: a pattern such as ``*.wal``. If it is set, the other faults and
            :meth:`DiskControl.damage` hit only the files whose name or folder matches it.
    """

    slow_ns: int = 0
    full: bool = False
    read_only: bool = False
    broken: bool = False
    bytes_per_s: int = 0
    loses_sync: bool = False
    unreadable: bool = False
    files: str = ""


@dataclass(frozen=True, slots=True)
class DiskCounts:
    """How often the faults of a disk took effect since the start of the cluster.

    ``refused`` counts failed reads, writes and syncs, ``slowed`` counts slow syncs, and ``limited``
    counts requests that waited because of the rate limit. ``timed`` counts the slow syncs that have
    ended, and ``timed_ns`` is the sum of their durations. On real nodes, ``first_refused`` is the
    file that got the first error of the last fault.
    """

    refused: int = 0
    slowed: int = 0
    limited: int = 0
    timed: int = 0
    timed_ns: int = 0
    first_refused: str = ""


class DiskControl(Protocol):
    """Controls the disks that hold the data of the servers."""

    async def trouble(self, node: str, trouble: DiskTrouble) -> None:
        """Sets the faults of a disk. ``DiskTrouble()`` removes them."""

    async def counts(self, node: str) -> DiskCounts:
        """How often the faults of the node's disk took effect so far."""

    async def damage(self, node: str, how: str) -> str | None:
        """Damages the stored data of a server that is not running.

        Args:
            how: ``flip`` flips some bits. ``misdirect`` moves a block to another place in its file.
                ``truncate`` cuts a file short. ``torn`` fills the end of a file with zeros.

        Returns:
            Which place was damaged, or None if there is no data.
        """

    async def repair(self, node: str) -> None:
        """Restores the data that the latest damage changed.

        Does nothing if the damaged part of the file was overwritten since.
        """


@runtime_checkable
class StallsDisks(Protocol):
    """A :class:`DiskControl` that can stall a server between two of its file operations."""

    async def stall(self, node: str, chance: float, spared: Collection[str] = ()) -> str | None:
        """Lets the server stall before each change of a file with the probability ``chance``.

        A stalled server changes no more files, and must be killed. It does not stall at the points
        in ``spared``.

        Returns:
            The point at which the server has stalled, such as ``remove log, after create
            snap``. None if it has not stalled. With a ``chance`` of 0, the disk forgets the point.
        """


@runtime_checkable
class CountsPoints(StallsDisks, Protocol):
    """A :class:`StallsDisks` that can stall a server after a number of points."""

    async def pass_points(self, node: str, count: int) -> None:
        """Lets the server pass this number of points after the next ``stall``."""


class Aim(NamedTuple):
    """Where a server stalls: at ``points``, or at any point except ``spared`` if that is None.

    ``activity`` is what the server does from now on. It becomes a part of the points' names.
    With ``slow_syncs``, a sync that the server does not wait for outlasts the activity.

    If the operation at the point ``is_alone``, later ones pass, unless the kernel holds a lock on
    their file or folder for it. It is carried out at the next ``stall`` with a chance of 0.
    """

    activity: str
    points: Sequence[str] | None = ()
    slow_syncs: bool = False
    spared: Sequence[str] = ()
    is_alone: bool = False


@runtime_checkable
class AimsAtPoints(Protocol):
    """A :class:`StallsDisks` that can stall a server at chosen points."""

    async def aim(self, node: str, aim: Aim) -> tuple[str | None, Mapping[str, int]]:
        """Like ``stall``. Also returns how often each point was reached since the last call."""


@runtime_checkable
class HoldsSyncs(Protocol):
    """A :class:`DiskControl` that can keep syncs from ending."""

    async def hold_syncs(self, node: str, *, on: bool) -> None:
        """Holds all syncs of a disk, or lets them succeed. Those of a killed server are lost."""

    async def held_syncs(self, node: str) -> int:
        """How many syncs of a disk were held since its start."""


@runtime_checkable
class HasDisks(Protocol):
    """A :class:`Cluster` that can inject faults into the disks of its nodes."""

    disks: DiskControl
