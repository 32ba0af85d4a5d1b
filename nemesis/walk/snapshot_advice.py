"""Warns if a walk may never have made a server send a snapshot.

A new file does not show this, because many servers keep old entries for slow followers. The logs
are only a hint, so they decide no verdict.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

_TRANSFER = rb"(?:receiv|install|send|sent|apply|getting|download)"
_TRANSFERRED = re.compile(
    rb"%s[a-z_ ]{0,20}snapshot|snapshot[a-z_ ]{0,8}%s" % (_TRANSFER, _TRANSFER), re.IGNORECASE
)


def snapshot_advice(homes: Iterable[Path], missed_writes: int) -> str:
    """Empty if the log of a node tells of a snapshot's transfer."""
    for home in homes:
        with suppress(OSError), (home / "log.txt").open("rb") as log:
            if any(b"snapshot" in line.lower() and _TRANSFERRED.search(line) for line in log):
                return ""
    return (
        f"A node may never need a snapshot. One missed {missed_writes:,} writes, but no log shows "
        "a transfer. Lower the threshold for snapshots, and the number of entries kept after one."
    )
