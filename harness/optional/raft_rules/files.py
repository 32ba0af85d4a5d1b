"""What a server did with its files, from the optional ``file`` lines of its trace.

Nothing here depends on the format of the files. An append belongs to the save that the server
reports next.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

TOGETHER_NS = 100_000
"""The lines of one save are at most this far apart."""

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
        saved: what the server has reported as saved after it.
    """

    start: int
    end: int
    life: int
    follows_cut: bool = False
    saved: list[str] = field(default_factory=list)


@dataclass(slots=True)
class File:
    """A file.

    Attributes:
        size, synced: its size, and the size that it had at its last sync.
        is_passed: the server has continued although the file was not synced.
        is_cut: it was cut after the last append.
    """

    size: int = 0
    synced: int = 0
    writes: list[Write] = field(default_factory=list)
    is_passed: bool = False
    is_cut: bool = False


@dataclass(slots=True)
class Files:
    """The files of a node.

    Attributes:
        life: the number of the server's starts.
        entries: the first and last index of the entries in each file, in the order of the log.
        vote: the file to which it appended its last term and vote. Empty if there is none.
        destroyed: the changes that destroyed saved data, as clauses.
    """

    life: int = 0
    present: dict[str, File] = field(default_factory=dict)
    entries: list[tuple[int, int, str]] = field(default_factory=list)
    vote: str = ""
    destroyed: list[str] = field(default_factory=list)
    _reported: int | None = None
    """When the server first reported a save after its last write."""
    _just_removed: dict[str, File] = field(default_factory=dict)
    """The files whose removal may belong to a snapshot that is not in the trace yet."""
    _has_created: bool = False
    """Whether a file was created since the last report of a save."""
    _appended: str = ""
    """The file of the last append."""

    def change(self, operation: str, name: str, size: int) -> None:
        """Notes a ``file`` line."""
        if operation in ("append", "create"):
            self._reported = None
        if name != self._appended:
            self._pass()
        file = self.present.setdefault(name, File())
        match operation:
            case "create":
                self._has_created = True
                if file.writes:
                    self.destroyed.append(f"replaced {name} by a new file")
                self.present[name] = File(size, size)
            case "append":
                file.writes.append(Write(min(file.size, size), size, self.life, file.is_cut))
                file.size = size
                file.is_cut = False
                self._appended = name
            case "sync":
                file.size = size
                file.synced = size
                file.is_passed = False
            case "truncate":
                saved = max((write.end for write in file.writes if write.saved), default=0)
                cuts_saved_bytes = size < min(saved, file.synced)
                if cuts_saved_bytes and file.writes[-1].life < self.life:
                    self.destroyed.append(f"cut {name} from {saved:,} saved bytes to {size:,}")
                file.size = size
                file.synced = min(size, file.synced)
                file.is_cut = True
                file.writes = [it for it in file.writes if it.start < size]
            case _:
                self._just_removed[name] = self.present.pop(name)

    def missing(self) -> Iterator[str]:
        """The removals of files that no snapshot has replaced, as clauses."""
        # A new file may be a snapshot that is not in the trace yet.
        maybe_replaced = self._just_removed if self._has_created else {}
        for first, last, name in self.entries:
            if name and name not in self.present and name not in maybe_replaced:
                yield f"removed {name} with the entries {first} to {last}"
        present_kinds = {*map(kind_of, self.present)}
        for name, file in self._just_removed.items():
            if file.synced and name not in maybe_replaced and kind_of(name) not in present_kinds:
                yield f"removed {name} before it had created the next such file"

    def _pass(self) -> None:
        """Notes that the server has continued, if the file of the last append is not synced."""
        if file := self.present.get(self._appended):
            file.is_passed |= file.synced < file.size

    def saved(self, t: int, what: str) -> str:
        """Notes that the server has reported a save, and returns the file of the last append.

        Returns an empty name if that append belongs to an earlier save.
        """
        if self._reported is None:
            self._reported = t
        self._has_created = False
        self._pass()
        if t - self._reported > TOGETHER_NS:
            return ""
        file = self.present.get(self._appended)
        if file and file.writes and file.writes[-1].life == self.life:
            file.writes[-1].saved.append(what)
        return self._appended

    def replace_entries(self, first: int, last: int) -> None:
        """Notes that the last append has replaced the entries from ``first`` on."""
        entries = self.entries
        while entries and entries[-1][0] >= first:
            entries.pop()
        if entries:
            start, end, name = entries.pop()
            if name == self._appended and last >= first:
                first = start  # The new entries continue the range of the same file.
            else:
                entries.append((start, min(end, first - 1), name))
        if last >= first:
            entries.append((first, last, self._appended))

    def compacted(self, index: int) -> None:
        """Notes a snapshot."""
        self._has_created = False
        self._just_removed.clear()
        self.entries = [it for it in self.entries if it[1] > index]

    def started(self, snapshot: int, last: int) -> None:
        """Notes a start of the server, with the ends of its snapshot and of its log."""
        self.life += 1
        self.compacted(snapshot)
        self.replace_entries(last + 1, last)
