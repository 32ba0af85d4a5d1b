"""The disk of a real node: its files, and the faults that the agent asks for."""

from __future__ import annotations

import random
import time
from collections.abc import Collection
from dataclasses import replace
from typing import Any, NamedTuple

from harness.agent.disk.backup import Backup
from harness.agent.disk.content import Content
from harness.agent.disk.in_memory import BLOCK, Damage, Device, draw_damage
from harness.agent.disk.set_up import SetUp
from harness.agent.disk.stalls import Stalls
from harness.agent.disk.tree import Inode, Loss, Tree

_NAMED = 8
"""The description of a power loss names at most this many files, and as many other changes."""
_DRAWS = 1000
RARE_GAP = 150
"""A real server restarts slowly, so crashes at its frequent points would use up a fault's time."""
FILLING_S = 2.0
"""For at most this long, a full disk accepts appends that need no new block."""


class DamagedFile(NamedTuple):
    """A damage, with its file and the earlier size of the file."""

    file: Inode
    damage: Damage
    size: int

    def overlaps(self, file: Inode, at: int, size: int) -> bool:
        """Whether a write touches the damaged bytes."""
        return file is self.file and -size < at - self.damage.at < len(self.damage.sound)

    def is_unchanged(self) -> bool:
        """Whether the file still has the wrong bytes, or the wrong end."""
        content, at, wrong = self.file.content, self.damage.at, self.damage.wrong
        return content.read(at, len(wrong)) == wrong if wrong else content.size == at


class NodeDisk(Device):
    """A tree of files on a device that can fail.

    Attributes:
        set_up: the writers of files, until the cluster is ready.
    """

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self.stalls = Stalls(rng, RARE_GAP)
        self.tree = Tree(rng)
        self.set_up: SetUp | None = SetUp()
        self._synced: Inode | None = None
        self._loss = Loss({}, {}, [])
        self._filled = 0
        """The moment at which the disk had its initial content."""
        self._served = 0
        """The moment at which the cluster first served."""
        self._damaged: list[DamagedFile] = []
        """The damages that were neither repaired nor overwritten, the oldest first."""
        self._backup: tuple[Backup, list[DamagedFile]] | None = None
        """The files and their damages before the last damage."""

    def listing(self) -> list[tuple[str, int]]:
        """(path, size) of each file."""
        return [(path, it.content.size) for path, it in self.tree.files().items()]

    def settle_all(self) -> None:
        """Declares the files to be initial content, which is durable and gets no damage."""
        self.tree.sync_all()
        self._filled = self.tree.moment
        for file in self.tree.files().values():
            file.is_original = True

    def end_set_up(self, *, settled: bool = False) -> None:
        """See :meth:`harness.core.power.TracksFiles.end_set_up`."""
        for file in self.set_up.of_scripts() if self.set_up else ():
            self.tree.sync(file, self.tree.moment)
            file.is_original = True
        self.tree.sync(self.tree.root, self.tree.moment)
        self.set_up, self._served = None, self.tree.moment
        if settled:
            self.tree.sync_all()

    def obey(self, *args: Any, **faults: Any) -> None:
        super().obey(*args, **faults)
        self._fills_until = time.monotonic() + FILLING_S if faults.get("full") else 0

    def write(self, file: Inode, at: int, data: bytes, *, mapped: bool = False) -> int:
        """Returns the number of written bytes. A full disk cuts an append at the end of a block.

        ``mapped`` pages are never refused, because only a later sync could report the error.

        Raises:
            OSError: the disk refuses the write.
        """
        room = -at % BLOCK if at == file.content.size else 0
        has_space = file.has_space(at + len(data))
        if room and not has_space and time.monotonic() < self._fills_until:
            data = data[:room]
        else:
            self._fills_until = 0
            if not mapped:
                self.change(frees=has_space)
        # Even if the server writes the same bytes, they may be its own data now.
        self._damaged = [old for old in self._damaged if not old.overlaps(file, at, len(data))]
        self.tree.write(file, at, data)
        return len(data)

    def write_part(self, file: Inode, at: int, data: bytes) -> bool:
        """May stall the server between two blocks of a write. Returns whether it did.

        Linux copies a write page by page, and stops if the process is killed.
        """
        sizes = range(BLOCK - at % BLOCK, len(data), BLOCK)
        if not (sizes and self.stalls.within()):
            return False
        self.tree.write(file, at, data[: self._rng.choice(sizes)])
        return True

    def begin_sync(self, inode: Inode) -> bool:
        """Returns False if the sync has lost the file's data instead of saving it.

        Raises:
            OSError: the disk refuses the sync.
        """
        self.change(frees=time.monotonic() < self._fills_until)
        if inode.unsynced:
            self._synced = inode
            if self._loses_sync:
                self._loses_sync = False
                self.refused += 1
                self.tree.lose_writes(inode)
                return False
        return True

    def lose_power(self) -> int:
        """Simulates a power loss. Returns the number of lost bytes."""
        self._loss = self.tree.lose_power()
        return sum(self._loss.written.values())

    def last_loss(self) -> dict[str, object]:
        """The fields of :class:`harness.core.power.LostFiles`."""
        written, left = self._loss.written, self.tree.files()
        contents = {path: left[path].content for path in written if path in left}
        blank = {path for path, content in contents.items() if not content.used_blocks()}
        # A file that has lost everything matters most, and a small one is rarely a mere log.
        paths = sorted(
            contents, key=lambda path: (path not in blank, contents[path].size, written[path])
        )
        files = []
        for path in paths:
            words = f"{_count(written[path], 'byte')} of {path}"
            state = "only zeros" if contents[path].size else "empty"
            files.append(f"{words} (now {state})" if path in blank else words)
        early = [path for path, moment in self._loss.oldest.items() if moment <= self._served]
        return {
            "words": _listed("change", [*dict.fromkeys(self._loss.changes)], files),
            "of_first_start": _listed("file", sorted(early)),
            "was_used": self.tree.moment > self._filled,
        }

    def wipe(self, keep: Collection[str] = ()) -> int:
        """Removes everything but the folders at the paths in ``keep``. Returns the bytes."""
        size = sum(size for _, size in self.listing())
        for _, folder in [("", self.tree.root), *self.tree.root.walk()]:
            for name in tuple(folder.entries):
                if not any(f"{it}/".startswith(f"{folder.below(name)}/") for it in keep):
                    folder.put(name, None)
        self.tree.sync_all()
        self._damaged, self._backup = [], None
        return size

    def damage(self, how: str) -> str | None:
        """Damages data that the server has written. Returns the place, or None if there is none.

        ``how`` is explained at :func:`draw_damage`. Zeros do not count as data.
        """
        files = {path: it for path, it in self.tree.files().items() if not it.is_original}
        data = {path: _without_padding(it.content) for path, it in files.items()}
        newest = next((path for path, it in files.items() if it is self._synced), "")
        drawn = (draw_damage(data, how, self._rng, newest) for _ in range(_DRAWS))
        self._damage = damage = next((it for it in drawn if it and any(it.sound)), None)
        if damage is None:
            return None
        file = files[damage.name]
        size = file.content.size
        self._backup = Backup(self.tree), self._damaged
        self._damaged = [*self._damaged, DamagedFile(file, damage, size)]
        self._overwrite(file, damage, size if damage.wrong else damage.at)
        return damage.words

    def is_damage_in_place(self) -> bool:
        """See :meth:`harness.core.power.KeepsBackups.is_damage_in_place`."""
        return any(
            damaged.is_unchanged() and self.tree.files().get(damaged.damage.name) is damaged.file
            for damaged in self._damaged
            if damaged.damage is self._damage
        )

    def repair(self) -> None:
        """Undoes each damage that was not overwritten, even if its file has another name now."""
        for damaged in reversed(self._damaged):
            if damaged.is_unchanged():
                file, damage, size = damaged
                size = file.content.size if damage.wrong else size
                self._overwrite(file, replace(damage, wrong=damage.sound), size)
        self._damaged = []

    def restore(self) -> None:
        """See :meth:`harness.core.power.KeepsBackups.restore`."""
        if self._backup:
            backup, self._damaged = self._backup
            backup.restore()
            self.repair()

    def _overwrite(self, file: Inode, damage: Damage, size: int) -> None:
        self.tree.sync(file, self.tree.moment)
        file.content.write(damage.at, damage.wrong)
        file.content.resize(size)


def _without_padding(content: Content) -> bytes:
    blocks = content.used_blocks()
    return content.read(0, blocks[-1] + BLOCK).rstrip(b"\0") if blocks else b""


def _listed(noun: str, *groups: list[str]) -> str:
    """Names the first items of each group, and counts the others."""
    parts = [it for group in groups for it in group[:_NAMED]]
    if rest := sum(map(len, groups)) - len(parts):
        parts.append(_count(rest, f"more {noun}"))
    words = " and ".join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))
    return words.encode(errors="replace").decode()


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'s' * (number != 1)}"
