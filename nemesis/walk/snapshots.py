"""Learns from the logs whether a walk has made a server send a snapshot.

A new file does not show this, because many servers keep old entries for slow followers. The logs
are only a hint, so they decide no verdict.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.nemesis.walk.conditions import MANY_WRITES, MOST_WRITES

GROWTH = 3
_TRANSFER = rb"\b(?:re)?(?:receiv|install|send|sent\b|apply|getting|download)"
_TRANSFERRED = re.compile(rb"%s[a-z ]{0,20}snapshot|snapshot[a-z ]{0,9}%s" % (_TRANSFER, _TRANSFER))
_DENIED = re.compile(rb"\b(?:no|not|never)\b(?: [a-z]+){1,3}")
_WITHIN_NAME = re.compile(rb"_|(?<=[a-z])(?=[A-Z])")


def _tells_of_transfer(line: bytes) -> bool:
    words = _WITHIN_NAME.sub(b" ", line).lower()
    return bool(_TRANSFERRED.search(_DENIED.sub(b".", words)))


@dataclass(slots=True)
class Snapshots:
    """Follows the logs in the ``homes`` of the nodes.

    Attributes:
        flood_writes: how many writes the next flood makes at least. The number grows until a log
            shows a transfer, or until a flood has reached its limits.
        most_missed: the most writes that a node has missed in a flood.
        is_flood_in_vain: whether no transfer has followed the last flood.
    """

    homes: Sequence[Path]
    flood_writes: int = MANY_WRITES
    most_missed: int = 0
    is_flood_in_vain: bool = False
    _missed: int = 0
    _was_seen: bool = False
    _grows: bool = True
    _read_bytes: dict[Path, int] = field(default_factory=dict)

    def note_flood(self, asked: int, missed: int) -> None:
        self._missed, self.most_missed = missed, max(self.most_missed, missed)
        self._grows &= asked <= missed < MOST_WRITES

    def was_sent(self) -> bool:
        """Whether a log has told of a transfer since the last call."""
        is_new = bool([home for home in self.homes if self._tells(home / "log.txt")])
        missed, self._missed = self._missed, 0
        self._was_seen |= is_new and bool(missed)
        if missed and self.homes:
            self.is_flood_in_vain = not is_new
        if missed and self.homes and not self._was_seen:
            self.flood_writes = min(MOST_WRITES, GROWTH * missed) if self._grows else MANY_WRITES
        return is_new

    def _tells(self, path: Path) -> bool:
        with suppress(OSError), path.open("rb") as log:
            log.seek(self._read_bytes.get(path, 0))
            lines = [line for line in log if b"snapshot" in line.lower()]
            self._read_bytes[path] = log.tell()
            return any(map(_tells_of_transfer, lines))
        return False

    def advice(self) -> str:
        """Empty unless floods have caused no transfer."""
        if self._was_seen or not (self.homes and self.most_missed):
            return ""
        return (
            f"A node may never need a snapshot. One missed {self.most_missed:,} writes, but no log "
            "shows a transfer. Lower the threshold for snapshots, and the number of entries kept "
            "after one."
        )
