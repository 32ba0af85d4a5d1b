"""Finds the mistake with a file that explains lost data, or a server that does not start.

Correct servers can do some of these things, too. So they only explain harm that has occurred.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from harness.checker.checks.results import listed
from harness.checker.diagnosis.cluster import Node
from harness.checker.diagnosis.files import REPLACED, RESET, File, Files, kind_of

UNUSUAL = {
    RESET: " when it installed a snapshot",
    REPLACED: " when it replaced entries of its log",
}
"""Rare kinds of saves, which are hardly next to damage by chance."""

_WORD = re.compile(r"[\w.-]*\w")
_GARBLED = re.compile(r"(?i)checksum|crc|length|ends|torn|incomplete|short|eof")
"""Words for a record that is incomplete, and not just in the wrong place."""
_SHORT = re.compile(r"(?i)ends within|torn|incomplete|short|eof")
"""Words for a record that seems to reach beyond the end of its file."""
_POSITION = re.compile(r"\b(?:byte|offset|position)\W+(\d{1,18})\b")


class Mistake(NamedTuple):
    """What a server does wrong with its files, and what shows it. Both are sentences."""

    mechanism: str
    evidence: str


def losses(node: Node, *, power: bool) -> Iterator[Mistake]:
    """The mistakes that can lose saved data. ``power`` is whether the node has lost its power."""
    files = node.files
    for name in files.overwritten:
        yield Mistake(
            "The server gives a new file the name of one that it still has.",
            f"It had created {name} again, which replaced what it had appended to this file.",
        )
    for name, file in files.present.items():
        if file.overcut:
            yield Mistake(
                "When the server repairs a file at its start, it cuts off data that it had synced.",
                f"It had cut {name} to {file.overcut[0]:,} bytes, although it had reported "
                f"{file.overcut[1]:,} bytes as saved.",
            )
    if files.unreplaced:
        yield Mistake(
            "The server removes files before the snapshot that replaces them is saved.",
            f"It had removed {listed(files.unreplaced)}, and ended before it had created a file.",
        )
    for _, last, name in files.entries:
        if gone := files.removed.get(name):
            early = gone.writes and gone.writes[-1].life < files.life
            yield Mistake(
                "The server removes a file although no snapshot covers all its entries.",
                f"It had removed {name} with the entries up to {last}, but its snapshot ended at "
                f"entry {node.log.snapshot}."
                + " It had written this file before a restart."
                * bool(early),
            )
    for name, file in files.present.items() if power else ():
        if file.passed:
            yield Mistake(
                "The server does not sync all of its writes, so a power loss removes them.",
                f"It had appended {file.size - file.synced:,} bytes to {name}, and had never "
                f"synced them. Then it had {file.passed}.",
            )


def refusals(files: Files, error: str, *, power: bool) -> Iterator[Mistake]:
    """The mistakes that can make a server reject the files that its ``error`` names."""
    for name, others in files.created.items():
        later = [it for it in others if it > name and kind_of(it) == kind_of(name)]
        if later and kind_of(name) in error:
            yield Mistake(
                "The server gives a new file a name that sorts before those of older files.",
                f"It had created {name} while it already had {max(later)}.",
            )
    for name in files.removed:
        older = [it for it in files.present if it < name and kind_of(it) == kind_of(name)]
        if older and kind_of(name) in error:
            yield Mistake(
                "The server removes files out of order, and then does not accept the gap.",
                f"It had removed {name}, but had kept the older {max(older)}.",
            )
    known = {*files.present, *files.removed}
    for name in () if "No such file" in error else _WORD.findall(error):
        if name not in known and name != kind_of(name) and kind_of(name) in map(kind_of, known):
            yield Mistake(
                "The server reads a file that it had not finished creating when it crashed, "
                "instead of ignoring or removing it.",
                f"Its error names {name}, and it had never reported this file as complete.",
            )
    for name, file in files.present.items():
        if name in error and not file.synced and name in files.created:
            yield Mistake(
                "The server writes a new file in place, so a crash leaves it incomplete.",
                f"It had created {name} empty, and had not yet filled and synced it.",
            )
        elif name in error and (position := _POSITION.search(error)):
            torn = power and bool(_GARBLED.search(error))
            yield from _unreadable(name, file, int(position[1]), error, torn=torn)


def _unreadable(
    name: str, file: File, position: int, error: str, *, torn: bool
) -> Iterator[Mistake]:
    """Finds the append that wrote a damaged byte.

    ``torn`` is whether a write that a power loss has torn can explain the error.
    """
    writes = [it for it in file.writes if it.start <= position < it.end]
    if not writes:
        return
    write, at = writes[0], f"Byte {position} of {name}"
    if not write.saved and write is not file.writes[-1] and torn:
        yield Mistake(
            "The server appends to a file without removing a torn tail first.",
            f"{at} belongs to a write that a crash had interrupted. The server had started again "
            "and had appended to the file, but had never cut it.",
        )
    elif not write.saved and torn:
        yield Mistake(
            "The server takes the torn tail that a power loss has left for damage.",
            f"{at} belongs to its last write, which it had not yet reported as saved.",
        )
    elif write.follows_cut and write.start == position:
        yield Mistake(
            "After the server has cut off a torn tail, it writes records that it cannot read.",
            f"{at} is where it had cut this file, and had then appended to it.",
        )
    elif write.saved and write.end == file.synced == file.size and _SHORT.search(error):
        yield Mistake(
            "The server takes a complete record at the very end of a file for an unfinished one.",
            f"{at} belongs to the last write to this file, which was complete and synced.",
        )
    else:
        before = file.writes[max(0, file.writes.index(write) - 1)]
        borders = before is not write and write.start == position and bool(before.saved)
        which = f"the write in which it {listed(write.saved)}" if write.saved else "an open save"
        words = f"{at} belongs to {which}."
        words += f" In the write before, it had {listed(before.saved)}." * borders
        when = next((it for did, it in UNUSUAL.items() if did in words), "")
        yield Mistake(f"The server cannot read what it has written itself{when}.", words)
