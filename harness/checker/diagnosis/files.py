"""What a server did with its files, from the optional ``file`` lines of its trace.

Nothing here depends on the format of the files. An append belongs to the save that the server
reports next.
"""

from __future__ import annotations

import re
from collections import deque
from dataclasses import dataclass, field

DONE = {
    "append": "appended to",
    "sync": "synced",
    "create": "created",
    "truncate": "cut",
    "remove": "removed",
}
RESET, REPLACED = "reset its log for the snapshot", "replaced the end of its log by"
VOTED = "saved its term and vote"
TOGETHER_NS = 100_000
"""The lines of one save are at most this far apart."""
RECENT = 3
"""The number of a server's last changes that a cause lists."""

_NUMBER = re.compile(r"[-_.]?[0-9].*")


def kind_of(name: str) -> str:
    """The name of a file without its number."""
    return _NUMBER.sub("", name)


@dataclass(slots=True)
class Write:
    """An append to a file, from byte ``start`` to byte ``end``.

    Attributes:
        life: the number of the server's start.
        follows_cut: the file had just been cut.
        saved: what the server reported as saved, as clauses. Empty if a crash came first.
        entries: the indexes of the entries in it.
    """

    start: int
    end: int
    life: int
    follows_cut: bool = False
    saved: list[str] = field(default_factory=list)
    entries: range = range(0)


@dataclass(slots=True)
class File:
    """A file.

    Attributes:
        size, synced: its size, and the size that it had at its last sync.
        passed: what the server did next although the file was not synced, as a clause.
        is_cut: it was cut after the last append.
        overcut: a recovery cut it from the second size, which was synced, to the first one.
    """

    size: int = 0
    synced: int = 0
    writes: list[Write] = field(default_factory=list)
    passed: str = ""
    is_cut: bool = False
    overcut: tuple[int, int] | None = None


@dataclass(slots=True)
class Files:
    """The files of a node.

    Attributes:
        life: the number of the server's starts.
        removed: the files that the server has removed before its last snapshot or start.
        entries: the first and last index of the entries in each file, in the order of the log.
        recent: the last changes since the server last reported a save, as clauses.
        created: each name that a new file got → the other files that existed then.
        overwritten: the files that were created again although they had been appended to.
        recovery: the files that the server appended to while it last started.
        vote_is_unwritten: it wrote to no file before it last reported its term and vote as saved.
    """

    life: int = 0
    present: dict[str, File] = field(default_factory=dict)
    removed: dict[str, File] = field(default_factory=dict)
    entries: list[tuple[int, int, str]] = field(default_factory=list)
    recent: deque[str] = field(default_factory=lambda: deque(maxlen=RECENT))
    created: dict[str, tuple[str, ...]] = field(default_factory=dict)
    overwritten: list[str] = field(default_factory=list)
    recovery: list[str] = field(default_factory=list)
    vote_is_unwritten: bool = False
    _reported: int | None = None
    """When the server first reported a save after its last write."""
    _is_recovering: bool = False
    _just_removed: dict[str, File] = field(default_factory=dict)
    """The files whose removal may belong to a snapshot that is not in the trace yet."""
    _has_created: bool = False
    """Whether a file was created since the last report of a save."""
    _appended: str = ""
    """The file of the last append."""

    def change(self, operation: str, name: str, size: int) -> None:
        """Notes a ``file`` line."""
        did = f"{DONE[operation]} {name}"
        self.recent.append(did)
        self._reported = None if operation in ("append", "create") else self._reported
        if name != self._appended:
            self._pass(did)
        file = self.present.setdefault(name, File())
        match operation:
            case "create":
                self._has_created = True
                self.overwritten += [name] * bool(file.writes)
                self.created[name] = tuple(it for it in self.present if it != name)
                self.present[name] = File(size, size)
                self.removed.pop(name, None)
            case "append":
                file.writes.append(Write(min(file.size, size), size, self.life, file.is_cut))
                file.size, file.is_cut, self._appended = size, False, name
                self.recovery += [name] * self._is_recovering
            case "sync":
                file.size, file.synced, file.passed = size, size, ""
            case "truncate":
                saved = max((it.end for it in file.writes if it.saved), default=0)
                if size < min(saved, file.synced) and file.writes[-1].life < self.life:
                    file.overcut = file.overcut or (size, saved)
                file.size, file.synced, file.is_cut = size, min(size, file.synced), True
                file.writes = [it for it in file.writes if it.start < size]
            case _:
                self._just_removed[name] = self.present.pop(name)

    @property
    def unreplaced(self) -> list[str]:
        """The files that were just removed although no new file came before.

        Only files with entries count, and the last file of its kind, such as the only snapshot.
        """
        needed, kinds = {name for _, _, name in self.entries}, {*map(kind_of, self.present)}
        needed |= {
            it for it in self._just_removed if it in self.created and kind_of(it) not in kinds
        }
        return [] if self._has_created else [it for it in self._just_removed if it in needed]

    def _pass(self, did: str) -> None:
        if (file := self.present.get(self._appended)) and file.synced < file.size:
            file.passed = file.passed or did

    def saved(self, t: int, what: str) -> None:
        """Notes that the server has reported a save."""
        self._reported = t if self._reported is None else self._reported
        is_written = t - self._reported <= TOGETHER_NS
        if what == VOTED:
            self.vote_is_unwritten = bool(self.present) and not is_written
        self.recent.clear()
        self._has_created = False
        self._pass("reported the data as saved")
        file = self.present.get(self._appended) or self._just_removed.get(self._appended)
        if is_written and file and file.writes and file.writes[-1].life == self.life:
            file.writes[-1].saved.append(what)

    def replace_entries(self, first: int, last: int) -> None:
        """Notes that the last append has replaced the entries from ``first`` on."""
        entries, file = self.entries, self.present.get(self._appended)
        if file and file.writes and first <= last:
            file.writes[-1].entries = range(first, last + 1)
        while entries and entries[-1][0] >= first:
            entries.pop()
        if entries:
            start, end, name = entries.pop()
            if name == self._appended and last >= first:
                first = start
            else:
                entries.append((start, min(end, first - 1), name))
        if last >= first:
            entries.append((first, last, self._appended))

    def compacted(self, index: int) -> None:
        """Notes a snapshot."""
        self.recent.clear()
        self._has_created = False
        self.removed |= self._just_removed
        self._just_removed.clear()
        self.entries = [it for it in self.entries if it[1] > index]

    def recovered(self) -> None:
        """Notes that the server runs, so that later changes are not part of its start."""
        if self._is_recovering:
            self._is_recovering = False
            self.recent.clear()

    def sizes(self) -> dict[int, int]:
        """Index → the average size of the entries in the append that has this entry."""
        writes = (it for file in self.present.values() for it in file.writes)
        return {at: (it.end - it.start) // len(it.entries) for it in writes for at in it.entries}

    def synced(self, what: str) -> tuple[str, Write] | None:
        """The file and the append of the last save with this clause, if both are still on disk."""
        for name, file in reversed(self.present.items()):
            for write in reversed(file.writes):
                if what in write.saved:
                    return (name, write) if write.end <= file.synced else None
        return None

    def started(self, snapshot: int, last: int) -> None:
        """Notes a start of the server, with the ends of its snapshot and of its log."""
        self.life += 1
        self.recovery, self._is_recovering = [], True
        self.compacted(snapshot)
        self.replace_entries(last + 1, last)
