"""Finds the marks of clients' writes in a disk's files, and notes when each is synced or lost.

A *mark* is a number of :data:`MARKS`. All marks share some bytes in each encoding, so the search
is fast, and needs no message from the clients. A mark that is overwritten in place still counts,
until a truncation or a power loss makes the disk read its file again.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import Inode
from harness.agent.disk.tree import Change, Tree

MARKS = range(0x2B5A0000, 0x2B5B0000)
"""They fit into a signed 32-bit column. As text, they have nine digits, and begin with 7273."""
MOST_PERIODS = 3
"""A mark's last period never ends, because some servers empty and rewrite a file for each write."""
FREE_BYTES, BYTES_PER_S, MATCH_BYTES = 1 << 29, 1 << 24, 150
"""The search ends if it exceeds this amount and rate. A match costs as much as many bytes."""
EARLY, CLEAR, NOISE = 1024, 64, 8
"""When one encoding has ``CLEAR`` of the ``EARLY`` first marks, those below ``NOISE`` end."""
_SEAM = 8
"""How many bytes of a mark an earlier write can have."""
_REMOVERS = {
    "truncate": "a truncation",
    "remove": "the removal of its file",
    "rename": "a rename that replaced its file",
    "sync": "a failed sync",
}


class Encoding(NamedTuple):
    """A way to store a number. The pattern begins with a literal, which makes it fast."""

    name: str
    size: int
    pattern: re.Pattern[bytes]
    number: Callable[[bytes], int]


def _varint(raw: bytes) -> int:
    return sum((byte & 0x7F) << 7 * place for place, byte in enumerate(raw))


def _ending_with(end: bytes, size: int) -> re.Pattern[bytes]:
    return re.compile(b"%s(?<=(.{%d}))" % (re.escape(end), size), re.DOTALL)


ENCODINGS = (
    Encoding("text", 9, re.compile(rb"7273\d{5}"), int),
    Encoding("big", 4, re.compile(rb"(?s)\x2b\x5a.."), partial(int.from_bytes, byteorder="big")),
    Encoding(
        "little", 4, _ending_with(b"\x5a\x2b", 4), partial(int.from_bytes, byteorder="little")
    ),
    Encoding("varint", 5, _ending_with(b"\xda\x02", 5), _varint),
    Encoding("zigzag", 5, _ending_with(b"\xb5\x05", 5), lambda raw: _varint(raw) >> 1),
)


@dataclass
class Period:
    """The fields of :class:`harness.core.capabilities.marks.MarkPeriod`."""

    mark: int
    encoding: str
    file: str
    written_ns: int
    durable_ns: int | None = None
    removed_ns: int | None = None
    removed_by: str = ""
    times: int = 0


class _Unsynced(NamedTuple):
    """The marks of a write, and the moments of its pages."""

    moments: range
    marks: set[bytes]


class _Ledger:
    """The marks of one encoding. Those that a server writes again cost no Python code."""

    def __init__(self, encoding: Encoding) -> None:
        self.encoding, self.early = encoding, 0
        self.periods: dict[bytes, list[Period]] = {}
        self.files: dict[Inode, Counter[bytes]] = {}
        self.unsynced: dict[Inode, list[_Unsynced]] = {}
        self._begun_in: dict[Inode, list[bytes]] = {}
        self._present: set[bytes] = set()
        self._at_risk: set[bytes] = set()
        self._lasting: set[bytes] = set()

    def wrote(self, change: Change, found: list[bytes], moments: range) -> None:
        file, marks = change.inode, set(found)
        for raw in marks - self._present:
            if (mark := self.encoding.number(raw)) in MARKS:
                self._begin(raw, Period(mark, self.encoding.name, _path(file), change.at_ns))
                self._begun_in.setdefault(file, []).append(raw)
        if (known := self.files.get(file)) is None:
            known = self.files[file] = Counter()
        at_risk = marks & self._at_risk
        if not (change.is_synchronous or change.is_mapped):  # Only these are synced out of order.
            at_risk = {raw for raw in at_risk if raw not in known}
        if at_risk:
            self.unsynced.setdefault(file, []).append(_Unsynced(moments, at_risk))
        known.update(found)

    def _begin(self, raw: bytes, period: Period) -> None:
        periods = self.periods.setdefault(raw, [])
        self.early += not periods and period.mark < MARKS[EARLY]
        periods.append(period)
        self._present.add(raw)
        self._at_risk.add(raw)
        if len(periods) == MOST_PERIODS:
            self._lasting.add(raw)

    def synced(self, file: Inode, at_ns: int) -> None:
        """Notes the marks of the writes that have no unsynced page any more."""
        left = {step.moment for step in file.unsynced}
        for write in self.unsynced.pop(file):
            if not left.isdisjoint(write.moments):
                self.unsynced.setdefault(file, []).append(write)
                continue
            for raw in write.marks & self._at_risk:
                period = self.periods[raw][-1]
                period.durable_ns, period.file = at_ns, _path(file)
            self._at_risk -= write.marks

    def keep_only(self, file: Inode, found: list[bytes], reason: str) -> None:
        """A file has only these marks now. The others are lost, unless another file has them."""
        self._note_times(file)
        gone = set(self.files.pop(file, ())).difference(found)
        if found:
            self.files[file] = Counter(found)
        for write in self.unsynced.pop(file, ()):
            if kept := write.marks - gone:
                self.unsynced.setdefault(file, []).append(write._replace(marks=kept))
        gone = (gone & self._present) - self._lasting
        for others in reversed(self.files.values()):
            if not gone:
                return
            gone -= others.keys() & gone
        now_ns = time.monotonic_ns()
        for raw in gone:
            period = self.periods[raw][-1]
            period.removed_ns, period.removed_by = now_ns, reason
        self._present -= gone
        self._at_risk -= gone

    def listed(self) -> Iterable[Period]:
        for file in [*self._begun_in]:
            self._note_times(file)
        return (period for periods in self.periods.values() for period in periods)

    def _note_times(self, file: Inode) -> None:
        for raw in self._begun_in.pop(file, ()):
            self.periods[raw][-1].times = self.files[file][raw]


class MarkWatch:
    """Watches the changes of a tree."""

    def __init__(self, tree: Tree) -> None:
        self._tree, self._moment = tree, tree.moment
        self._ledgers = [*map(_Ledger, ENCODINGS)]
        self._began_ns = self._written_ns = time.monotonic_ns()
        self._work = 0
        self._ended_ns: int | None = None

    def changed(self, change: Change) -> None:
        """Takes a change that the tree has just made."""
        if self._ended_ns:
            return
        file, before, self._moment = change.inode, self._moment, change.moment
        if change.data:
            if file.names:
                self._wrote(change, range(before + 1, change.moment + 1))
        elif change.verb == "writeback":  # sync(2) may have returned before the disk noticed it.
            self._synced(None, self._written_ns)
        elif change.began is not None and not change.has_failed:
            self._synced(file, change.at_ns)
        elif change.verb == "sync" or _has_shortened(change):
            self.read_again([file], _REMOVERS[change.verb])
        elif removed := [inode for inode in change.inodes() if change.entries and not inode.names]:
            self.read_again(removed, _REMOVERS[change.verb])

    def _wrote(self, change: Change, moments: range) -> None:
        seam = change.inode.content.read(max(0, change.at - _SEAM), min(change.at, _SEAM))
        self._written_ns, is_clear = change.at_ns, False
        for ledger in self._ledgers:
            if found := self._search(ledger, seam[1 - ledger.encoding.size :] + change.data):
                ledger.wrote(change, found, moments)
                is_clear |= ledger.early >= CLEAR
        if is_clear and self._ledgers[1:]:
            self._ledgers = [ledger for ledger in self._ledgers if ledger.early >= NOISE]
        if self._work > FREE_BYTES + BYTES_PER_S * (change.at_ns - self._began_ns) / 1e9:
            self._ended_ns = change.at_ns

    def _search(self, ledger: _Ledger, data: bytes) -> list[bytes]:
        found: list[bytes] = ledger.encoding.pattern.findall(data)
        self._work += len(data) + MATCH_BYTES * len(found)
        return found

    def _synced(self, only: Inode | None, at_ns: int) -> None:
        for ledger in self._ledgers:
            for file in ledger.unsynced.keys() & {only} if only else [*ledger.unsynced]:
                ledger.synced(file, at_ns)

    def has_unsynced(self, syncing: Collection[Inode]) -> bool:
        """Whether a mark has no synced copy, and is in a file that is not being synced."""
        files = (file for ledger in self._ledgers for file in ledger.unsynced)
        return not self._ended_ns and any(file.unsynced and file not in syncing for file in files)

    def read_again(self, files: Collection[Inode] | None, reason: str) -> None:
        """Looks what is left of some files, or of all, which may have lost or regained data."""
        if self._ended_ns:
            return
        if files is None:
            known = (file for ledger in self._ledgers for file in ledger.files)
            files = {*known, *self._tree.files().values()}
        now_ns = time.monotonic_ns()
        # A mark that has moved to another file is found there before it is missed here.
        for file in sorted(files, key=lambda file: not file.names):
            used = file.content.used_blocks() if file.names else ()
            data = b"".join(file.content.read(at, BLOCK) for at in used)
            for ledger in self._ledgers:
                found = self._search(ledger, data)
                if regained := set(found).difference(ledger.files.get(file, ())):
                    ledger.wrote(Change("write", file, at_ns=now_ns), [*regained], range(0))
                ledger.keep_only(file, found, reason)
            self._synced(file, now_ns)

    def result(self) -> dict[str, object]:
        """The fields of :class:`harness.core.capabilities.marks.DiskMarks`."""
        return {
            "sightings": [
                [*vars(one).values()] for ledger in self._ledgers for one in ledger.listed()
            ],
            "until_ns": self._ended_ns or time.monotonic_ns(),
        }


def _path(file: Inode) -> str:
    return file.path.encode(errors="replace").decode()


def _has_shortened(change: Change) -> bool:
    """Whether a truncation has cleared a page. Many servers extend their files in this way."""
    if change.verb != "truncate" or not change.inode.unsynced:
        return False
    last = change.inode.unsynced[-1]
    return last.moment == change.moment and last.old_size > change.inode.content.size
