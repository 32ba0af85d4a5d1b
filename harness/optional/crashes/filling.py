"""Decides how long the recording writes, so that it reaches a snapshot or a rotation of a log."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from harness.core.capabilities.crash_states import FileOperation

ROUND = 25
"""The number of writes between two looks at the disks."""
QUIET_WRITES = 250
MOST_WRITES = 2000
TIME_SHARE = 0.1
"""The share of the time limit that these writes may take."""
SMALLER_THRESHOLD = "a smaller threshold for snapshots or a smaller size of log segments"
_IN_PLACE = ("write", "sync", "allocate", "change", "writeback")


@dataclass(slots=True)
class Filling:
    """What a run of writes has caused so far.

    Attributes:
        new_after: the number of writes by which the last new kind of file operation had appeared.
        has_rotated: whether a file was created, renamed, removed or truncated.
    """

    writes: int = 0
    new_after: int = 0
    has_rotated: bool = False
    _names: set[str] = field(default_factory=set)

    def add(self, changes: Iterable[FileOperation]) -> None:
        """Notes the kinds of file operations that have not appeared before."""
        for change in changes:
            if change.name not in self._names:
                self._names.add(change.name)
                self.new_after = self.writes
                self.has_rotated |= change.verb not in _IN_PLACE

    @property
    def is_done(self) -> bool:
        """Whether nothing new has followed a rotation for long, or the limit is reached."""
        is_quiet = self.has_rotated and self.writes - self.new_after >= QUIET_WRITES
        return is_quiet or self.writes >= MOST_WRITES

    def remark(self) -> str:
        """A sentence for the summary. Empty if there was a rotation."""
        if self.has_rotated:
            return ""
        return (
            f"{self.writes:,} writes reached no snapshot and no rotation of a log. If the system "
            f"has them, set {SMALLER_THRESHOLD}."
        )
