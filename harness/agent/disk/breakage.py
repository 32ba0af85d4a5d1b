"""Describes what a power loss has left in a file, and packs such files for the user."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Sequence

from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import Inode
from harness.agent.disk.losses import Remains

_CUT = "cut within a write"
MOST_FILES = 3
LARGEST_BYTES = 4 << 20


def breakage(file: Inode, left: Remains) -> str:
    """The state of a file after the loss, to follow "is". Empty if whole writes are just gone."""
    if not (writes := [step for step in left.lost if step.size]):
        return ""
    if not file.content.used_blocks():
        return "only zeros" if left.size else "empty"
    start = min(step.end - step.size for step in writes)
    if start >= left.size:
        # The pages of one write have consecutive moments.
        kept = (step for step in file.unsynced if step.moment == writes[0].moment - 1)
        is_cut = not start % BLOCK and any(step.size and step.end == start for step in kept)
        return _CUT if is_cut else ""
    size = min(left.size, max(step.end for step in writes)) - start
    data = file.content.read(start, min(size, LARGEST_BYTES))
    if start < writes[0].old_size and not any(data):
        return ""  # The server had reserved this space.
    if start < writes[0].old_size:
        return f"partly outdated from byte {start:,}"
    if zeros := len(data) - len(data.rstrip(b"\0")):
        return f"padded with {zeros:,} zero byte{'s' * (zeros != 1)}"
    has_hole = any(step.page in left.blocks and step.end <= left.size for step in writes)
    return f"interrupted by zeros at byte {start:,}" if has_hole else _CUT


def packed(files: Sequence[Inode]) -> dict[str, str]:
    """The last few files that still exist and are small, compressed and in Base64, by path."""
    kept = [file for file in dict.fromkeys(reversed(files)) if file.names]
    return {
        file.path: base64.b64encode(zlib.compress(file.content.read(0, size), 1)).decode()
        for file in kept[:MOST_FILES]
        if (size := file.content.size) <= LARGEST_BYTES
    }
