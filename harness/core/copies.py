"""Which nodes had each acknowledged write, and when. Times are in run nanoseconds.

A count is never a violation. Compression can hide a copy, and shards have other quorums.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from harness.core.operations import Operation

DISKS, TRACES = "disks", "traces"
"""The values of :attr:`Copies.source`."""
POWER_LOSS = "a power loss"


@dataclass(frozen=True, slots=True)
class Copy:
    """A period in which one node had a write.

    Attributes:
        written_ns: when the server wrote it. Traces show only syncs, so they give ``durable_ns``.
        durable_ns: from when on it would survive a power loss. None if it was never synced.
        removed_ns: when the node lost it. None if that was not seen.
        removed_by: a phrase such as ``a power loss`` or ``a truncation``.
        file: its path in the data folder. Empty for traces.
        times: how often the server wrote it to that file. 0 if this is unknown.
    """

    node: str
    written_ns: int
    durable_ns: int | None = None
    removed_ns: int | None = None
    removed_by: str = ""
    file: str = ""
    times: int = 0

    def is_written(self, at_ns: int) -> bool:
        """Whether the node had the write at a time, synced or not."""
        return self.written_ns <= at_ns and (self.removed_ns is None or at_ns < self.removed_ns)


@dataclass(frozen=True, slots=True)
class WriteCopies:
    """An acknowledged write with its copies, the oldest first. A node can have several.

    ``majority`` is that of the members at the time of the write.
    """

    operation: Operation
    acknowledged_ns: int
    majority: int
    copies: tuple[Copy, ...] = ()

    @property
    def written(self) -> frozenset[str]:
        """The nodes that had written it before its acknowledgement."""
        return frozenset(
            copy.node for copy in self.copies if copy.written_ns <= self.acknowledged_ns
        )

    @property
    def durable(self) -> frozenset[str]:
        """The nodes that had synced it before its acknowledgement.

        A node that has lost its disk since then counts, because the leader cannot know that.
        """
        return frozenset(
            copy.node
            for copy in self.copies
            if copy.durable_ns is not None and copy.durable_ns <= self.acknowledged_ns
        )

    @property
    def is_short(self) -> bool:
        """Whether it was durable on less than a majority at its acknowledgement."""
        return len(self.durable) < self.majority


@dataclass(frozen=True, slots=True)
class Copies:
    """The copies of a run's acknowledged writes.

    Attributes:
        source: :data:`DISKS` or :data:`TRACES`.
        nodes: the nodes that were watched.
        writes: by the ``index`` of the operation, in the order of the acknowledgements.
        uncounted: the number of further acknowledged writes, whose copies could not be seen.
        unseen: why no copies could be seen, as a clause. ``writes`` is then empty.
        doubtful: what little was seen of uncounted writes. It can still explain a loss.
        unanswered: the copies of the writes with an unknown outcome, which a read may still show.
        are_hidden: whether a write has outlived all its visible copies, so that others must exist.
    """

    source: str
    nodes: tuple[str, ...]
    writes: Mapping[int, WriteCopies]
    uncounted: int = 0
    unseen: str = ""
    doubtful: Mapping[int, WriteCopies] = field(default_factory=dict)
    unanswered: Mapping[int, tuple[Copy, ...]] = field(default_factory=dict)
    are_hidden: bool = False

    @property
    def short(self) -> list[WriteCopies]:
        """The writes that were durable on less than a majority at their acknowledgement."""
        return [write for write in self.writes.values() if write.is_short]
