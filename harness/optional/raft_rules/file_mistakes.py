"""Hints from a server's files at why it has lost data, or does not start.

Correct servers can do some of these things, too. So they only explain harm that has occurred.
"""

from __future__ import annotations

import re

from harness.checker.anomalies.results import listed
from harness.checker.explain.disk_faults import ignored_sync, may_have_lost_power
from harness.core.run import RunRecord
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.files import File, Files
from harness.optional.raft_rules.rule import Hint, hint

MOST_FILES = 6

_POSITION = re.compile(r"\b(?:byte|offset|position)\W+(\d{1,18})\b")


def losses(record: RunRecord, node: Node, t: int) -> list[Hint]:
    """The first sign that a server did not sync its saved data, or did not keep it."""
    files = node.files
    failed = ignored_sync(record, node.name, t)
    hints = hint("failed-sync", failed, failed)
    for did in (*files.destroyed, *files.missing()):
        hints += hint("destroyed", True, f"It had {did}, although it still needed this data.")
    if not may_have_lost_power(record, node.name, t):
        return hints[:1]
    for name, file in files.present.items():
        text = f"It had appended {file.size - file.synced:,} bytes to {name}, and had continued "
        hints += hint("unsynced", file.is_passed, f"{text}without a sync until a power loss.")
    return hints[:1]


def whereabouts(files: Files, index: int | None) -> list[Hint]:
    """A hint at what became of the file that had lost data.

    The data is the entry at ``index``. If ``index`` is None, it is the term and the vote.
    """
    if index is None:
        name = files.vote
    else:
        name = next((it for first, last, it in files.entries if first <= index <= last), "")
    if file := files.present.get(name):
        text = f"It had synced this data to {name}, so the records or their recovery are wrong."
        return hint("unread", not file.is_passed, text)
    if name:
        return hint("removed", True, f"It had saved this data in {name}, and removed that file.")
    is_unwritten = index is None and files.present
    return hint("unwritten", is_unwritten, "It had appended this data to no file.")


def rejected(files: Files, error: str) -> list[Hint]:
    """Hints at the write of the byte that a server's ``error`` names. Else lists its last files."""
    position = _POSITION.search(error)
    for name, file in files.present.items():
        if position and name in error and (hints := _origin(name, file, int(position[1]))):
            return hints
    sizes = [f"{name} ({it.synced} of {it.size})" for name, it in files.present.items()]
    text = f"Its last files, with their synced bytes, were {listed(sizes[-MOST_FILES:])}."
    return hint("files", sizes, text)


def _origin(name: str, file: File, position: int) -> list[Hint]:
    """Describes the append that wrote a byte."""
    for before, write in zip([None, *file.writes], file.writes, strict=False):
        if write.start <= position < write.end:
            at = f"Byte {position} of {name} belongs to"
            is_first = write.start == position
            hints = hint("saved", write.saved, f"{at} the save of {listed(write.saved)}.")
            hints += hint("torn", not write.saved, f"{at} an unfinished save, so it may be torn.")
            hints += hint("tail", write is file.writes[-1], "That is the last write to the file.")
            is_buried = not write.saved and write.life < file.writes[-1].life
            hints += hint(
                "buried", is_buried, "After a restart, it appended without cutting it off."
            )
            hints += hint("cut", is_first and write.follows_cut, "It had just cut the file there.")
            earlier = before.saved if before and is_first and write.saved else []
            return hints + hint("after", earlier, f"The save before had {listed(earlier)}.")
    return []
