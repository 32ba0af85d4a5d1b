"""The disk of a real node: its files, and the faults that the agent asks for."""

from __future__ import annotations

import base64
import errno
import random
import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from harness.agent.disk import states
from harness.agent.disk.breakage import breakage, packed
from harness.agent.disk.contact import Contact
from harness.agent.disk.content import Content
from harness.agent.disk.failure import BadPage, DiskFailure
from harness.agent.disk.in_memory import BLOCK, Damage, Device, draw_damage
from harness.agent.disk.inode import RESIZE, Inode
from harness.agent.disk.losses import Loss, Remains
from harness.agent.disk.marks import MarkWatch
from harness.agent.disk.points import has_template, sync_of_file, sync_of_folder
from harness.agent.disk.recording import Recording
from harness.agent.disk.repairs import Repairs
from harness.agent.disk.set_up import SetUp
from harness.agent.disk.stalls import PointStalls
from harness.agent.disk.tree import Change, Snapshot, Tree

_NAMED = 8
"""The description of a power loss names at most this many files, and as many other changes."""
_NEWEST = 3
_KINDS = 16
"""A power loss lists at most this many kinds of undone operations."""
_NOUNS = {"create": "creation", "link": "creation", "remove": "removal", "rename": "rename"}
_DRAWS = 1000
PAGES = 1 << 28
"""The size that the disk reports, 1 TiB."""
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
        repairs: None unless the run repairs failed starts.
    """

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self.tree = Tree()
        self.stalls: PointStalls = PointStalls(rng)
        self.set_up: SetUp | None = SetUp()
        self.bad_page: BadPage | None = None
        self.sync_count = self.rereads = 0
        self._has_met_bad_page = False
        self._synced: Inode | None = None
        self.recording: Recording | None = None
        self.repairs: Repairs | None = None
        self._marks: MarkWatch | None = None
        self._has_lost_marks = False
        self._lost: dict[str, tuple[int, int]] = {}
        """Path → the bytes that the last power loss has undone, and the moment of the oldest."""
        self._broken: dict[Inode, str] = {}
        """The files that the last power loss has left in a state that their server never wrote."""
        self._suspects: list[Inode] = []
        """Such files of all power losses, and damaged ones. The newest is last."""
        self._undone: list[str] = []
        """The other changes that it has undone."""
        self._operations: list[tuple[str, str, str]] = []
        """The kinds of operations that it has undone."""
        self._added_syncs: Collection[str] = ()
        self._filled = 0
        """The moment at which the disk had its initial content."""
        self._served = 0
        """The moment at which the cluster first served."""
        self._damaged: list[DamagedFile] = []
        """The damages that were neither repaired nor overwritten, the oldest first."""
        self._backup: tuple[Snapshot, list[DamagedFile]] | None = None
        """The files and their damages before the last damage."""

    def listing(self) -> list[tuple[str, int]]:
        """(path, size) of each file."""
        return [(path, it.content.size) for path, it in self.tree.files().items()]

    def suspects(self) -> dict[str, str]:
        """The files that faults have broken last, as they are now. See :func:`packed`."""
        return packed(self._suspects)

    def inodes(self) -> dict[str, int]:
        """The number of each file's inode."""
        return {path: file.number for path, file in self.tree.files().items()}

    def free_pages(self, used: int) -> int:
        """What statfs(2) reports. A full disk counts it, as the server may then stop writing."""
        if self._error == errno.ENOSPC and not self._pattern:
            self.refused += 1
            return 0
        return max(0, PAGES - used)

    def settle_all(self) -> None:
        """Declares the files to be initial content, which is durable and gets no damage."""
        self.tree.sync_all()
        self._filled = self.tree.moment
        for file in self.tree.files().values():
            file.is_original, file.copy = True, None

    def end_set_up(self, *, settled: bool = False) -> None:
        """See :meth:`harness.core.capabilities.power.TracksFiles.end_set_up`."""
        tree, scripts = self.tree, self.set_up.scripts() if self.set_up else []
        self.set_up, self._served = None, tree.moment
        self.sync_count = self.rereads = 0
        if self.recording:
            first = max((script.position for script in scripts), default=0)
            self.recording.end_set_up(len(self.recording.log) if settled else first)
            return
        tree.journal.clear()
        for file in {file for script in scripts for file in script.files}:
            tree.sync(file, tree.moment)
            file.is_original, file.copy = True, None
        if settled:
            tree.sync_all()

    def add_syncs(self, names: Collection[str]) -> None:
        """See :class:`harness.core.capabilities.power.AddsSyncs`."""
        self._added_syncs = names

    def keep_crashes(self, *, has_sockets: bool, may_lose_writes: bool) -> None:
        """See :class:`harness.core.capabilities.power.RepairsCrashes`."""
        hears = Contact().is_possible if has_sockets else lambda _thread: True
        self.repairs = Repairs(self.tree, hears, may_lose_writes=may_lose_writes)

    def repair_crash(self, message: str, *, is_new: bool) -> str:
        """See :class:`harness.core.capabilities.power.RepairsCrashes`."""
        words = self.repairs.next_try(message, is_new=is_new) if self.repairs else ""
        self._recount("a repair")
        return _printable(words)

    def _forget_crashes(self) -> None:
        """A repair must not undo another fault."""
        if self.repairs:
            self.repairs.forget()

    def needing_sync(self) -> Inode | None:
        """The file or folder that gets an added sync after the newest change, if any."""
        change = self.tree.latest
        if not (self._added_syncs and change):
            return None
        for inode in [entry.folder for entry in reversed(change.entries)] or [change.inode]:
            paths = states.pattern_of(inode.path), inode.path
            general, exact = (
                sync_of_folder(path) if change.entries else sync_of_file(change.verb, path)
                for path in paths
            )
            if any(name == general or has_template(exact, name) for name in self._added_syncs):
                return inode
        return None

    def record(self, archive: str | None = None) -> None:
        """See :meth:`.crash_states.RecordsFiles.record`. The archive is in Base64."""
        self.tree.guard = self.tree.observer = self.recording = self.bad_page = None
        if archive is not None:
            from harness.agent.disk.archive import unpack

            unpack(self.tree, base64.b64decode(archive))
        self.set_up, self.recording = SetUp(), Recording(self.tree)
        self.tree.observer = self.recording.add

    def watch_marks(self) -> None:
        """See :class:`harness.core.capabilities.marks.FindsMarks`."""
        self._marks = MarkWatch(self.tree)
        self.tree.watcher = self._marks.changed

    def seen_marks(self) -> dict[str, object]:
        """See :class:`harness.core.capabilities.marks.FindsMarks`."""
        watch = self._marks or MarkWatch(self.tree)
        self.tree.watcher = self._marks = None
        return watch.result()

    def _recount(self, reason: str, files: Collection[Inode] | None = None) -> None:
        if self._marks:
            self._marks.read_again(files, reason)

    def archive(self) -> str:
        """The files as a tar.gz file in Base64."""
        from harness.agent.disk.archive import pack

        return base64.b64encode(pack(self.tree)).decode()

    def fail(self, name: str, skip: int, how: str) -> None:
        """See :meth:`harness.core.capabilities.crash_states.RecordsFiles.fail`."""
        verb, _, pattern = name.partition(" ")
        if verb == "read":
            self.bad_page = BadPage.among(self.tree.files(), pattern, skip)
            self._has_met_bad_page = False
        else:
            self.tree.guard = DiskFailure(name, skip, how).error_of

    def obey(self, *args: Any, **faults: Any) -> None:
        super().obey(*args, **faults)
        self._fills_until = time.monotonic() + FILLING_S if faults.get("full") else 0

    def read(self, file: Inode, at: int, size: int) -> bytes:
        """Raises OSError if the disk refuses the read."""
        self.check_read(file.path)
        if self.bad_page and self.bad_page.is_in(file, at, size):
            if not self._has_met_bad_page:
                self._has_met_bad_page, page = True, self.bad_page.page
                detail = f"the page at {page * BLOCK:,}"
                self.tree.do(Change("read", file, detail=detail, has_failed=True))
            raise OSError(errno.EIO, file.path)
        return file.content.read(at, size)

    def write(
        self, file: Inode, at: int, data: bytes, *, mapped: bool = False, synchronous: bool = False
    ) -> int:
        """Returns the number of written bytes. A full disk cuts an append at the end of a block.

        ``mapped`` pages are never refused, because only a later sync could report the error.

        Raises:
            OSError: the disk refuses the write.
        """
        room = -at % BLOCK if at == file.content.size else 0
        has_space = file.has_space(at + len(data))
        is_hit = not self._pattern or self.hits(file.path)
        if is_hit and room and not has_space and time.monotonic() < self._fills_until:
            data = data[:room]
        elif is_hit:
            self._fills_until = 0
            if self._error and not mapped:
                self.change(file.path, frees=has_space)
        # Even if the server writes the same bytes, they may be its own data now.
        if self._damaged:
            self._damaged = [old for old in self._damaged if not old.overlaps(file, at, len(data))]
        return self.tree.write(file, at, data, mapped=mapped, synchronous=synchronous)

    def write_part(self, file: Inode, at: int, data: bytes, *, synchronous: bool = False) -> bool:
        """May stall the server between two blocks of a write. Returns whether it did.

        Linux copies a write page by page, and stops if the process is killed.
        """
        sizes = range(BLOCK - at % BLOCK, len(data), BLOCK)
        if not (sizes and self.stalls.within()):
            return False
        self.tree.write(file, at, data[: self._rng.choice(sizes)], synchronous=synchronous)
        return True

    def begin_sync(self, inode: Inode) -> int:
        """Returns an errno if the sync has lost the file's data instead of saving it, or else 0.

        Raises:
            OSError: the disk refuses the sync.
        """
        if self._error:
            self.change(inode.path, frees=time.monotonic() < self._fills_until)
        if self.repairs:
            self.repairs.note_sync(inode)
        tree, loss = self.tree, None
        error = tree.guard(Change("sync", inode)) if tree.guard else 0
        if has_data := any(step.size for step in inode.unsynced):
            self._synced = inode
            if self._loses_sync and self.hits(inode.path):
                self._loses_sync = False
                self._refuse(inode.path)
                error, loss = errno.EIO, states.draw(tree, self._rng, inode)
        if error:
            (loss or Loss([inode], data=0)).inflict(tree)
            tree.do(Change("sync", inode, began=tree.moment if has_data else 0, has_failed=True))
        return error

    def _choose_loss(self, syncing: Collection[Inode]) -> Loss:
        """The first loss with unsynced marks takes them all, so that chance cannot spare them.

        It either proves a missing sync, or shows that the server has copies that are not visible.
        """
        if self._marks and not self._has_lost_marks and self._marks.has_unsynced(syncing):
            self._has_lost_marks = True
            return next(states.data_losses(states.UNSYNCED, states.files_at_risk(self.tree)[""]))
        return states.draw_during_sync(self.tree, self._rng, syncing)

    def lose_power(self, syncing: Collection[Inode] = ()) -> int:
        """Simulates a power loss during the syncs of some files. Returns the lost bytes."""
        tree, loss = self.tree, self._choose_loss(syncing)
        if self.repairs:
            self.repairs.note_loss(loss)
        undone, self._lost = loss.undone(tree), {}
        self._undone = [
            f"the {_NOUNS[change.verb]} of {change.path} {change.detail}".rstrip()
            for change in undone
        ]
        sizes = {file: file.content.size for file in tree.dirty}
        renamed = {inode for change in undone for inode in change.inodes()}
        lasting = _without_scratch_files(undone)
        remains = loss.inflict(tree)
        self._broken = {file: how for file in remains if (how := breakage(file, remains[file]))}
        self._suspects += self._broken
        self._operations = _kinds_of(lasting, remains)
        for file, left in remains.items():
            if file.names and (writes := [step for step in left.lost if step.size]):
                self._lost[file.path] = sum(step.size for step in writes), writes[0].moment
            if file.names and (
                others := [step for step in left.lost if step.moves and not step.size]
            ):
                has_grown = left.size < sizes[file] and all(step.page == RESIZE for step in others)
                self._undone.append(
                    f"the {'extension' if has_grown else 'truncation'} of {file.path}"
                )
        tree.settle()
        self._recount("a power loss", {*sizes, *renamed})
        self._filled += 1  # The crash is no use of the disk.
        tree.do(Change("crash", tree.root))
        return sum(size for size, _ in self._lost.values())

    def last_loss(self) -> dict[str, object]:
        """The fields of :class:`harness.core.capabilities.power.LostFiles`."""
        written, left = {path: size for path, (size, _) in self._lost.items()}, self.tree.files()
        contents = {path: left[path].content for path in written if path in left}
        blank = {path for path, content in contents.items() if not content.used_blocks()}
        # A file that has lost everything matters most, and a small one is rarely a mere log.
        paths = sorted(
            contents, key=lambda path: (path not in blank, contents[path].size, written[path])
        )
        states = {file.path: how for file, how in self._broken.items() if file.names}
        states |= {path: "only zeros" if contents[path].size else "empty" for path in blank}
        files = []
        for path in paths:
            words = f"{_count(written[path], 'byte')} of {path}"
            files.append(f"{words} (now {states[path]})" if path in states else words)
        early = [path for path, (_, moment) in self._lost.items() if moment <= self._served]
        # The newest changes belong to the last acknowledged writes, so they are always named.
        undone = [*dict.fromkeys(self._undone)]
        undone = [*dict.fromkeys((*undone[: _NAMED - _NEWEST], *undone[-_NEWEST:], *undone))]
        return {
            "words": _listed("change", undone, files),
            "of_first_start": _listed("file", sorted(early)),
            "was_used": self.tree.moment > self._filled,
            "syncs": self.sync_count,
            "rereads": self.rereads,
            "operations": self._operations,
            "broken": [(_printable(it), states[it]) for it in paths if it in states][:_KINDS],
            "emptied": [_printable(path) for path in paths if path in blank][:_KINDS],
        }

    def wipe(self, keep: Collection[str] = ()) -> int:
        """Removes everything but the folders at the paths in ``keep``. Returns the bytes."""
        size = sum(size for _, size in self.listing())
        for _, folder in [("", self.tree.root), *self.tree.root.walk()]:
            for name in tuple(folder.entries):
                if not any(f"{it}/".startswith(f"{folder.below(name)}/") for it in keep):
                    folder.put(name, None)
        self._forget_crashes()
        self._recount("the loss of the disk")
        self.tree.sync_all()
        self._damaged, self._backup = [], None
        return size

    def damage(self, how: str) -> str | None:
        """Damages data that the server has written. Returns the place, or None if there is none.

        ``how`` is explained at :func:`draw_damage`. Zeros do not count as data.
        """
        files = {
            path: file
            for path, file in self.tree.files().items()
            if self.hits(path) and not file.is_original
        }
        data = {path: _without_padding(it.content) for path, it in files.items()}
        newest = next((path for path, it in files.items() if it is self._synced), "")
        drawn = (draw_damage(data, how, self._rng, newest) for _ in range(_DRAWS))
        self._damage = damage = next((it for it in drawn if it and any(it.sound)), None)
        if damage is None:
            return None
        file = files[damage.name]
        size = file.content.size
        self._backup = self.tree.snapshot(), self._damaged
        self._damaged = [*self._damaged, DamagedFile(file, damage, size)]
        self._suspects.append(file)
        self._overwrite(file, damage, size if damage.wrong else damage.at)
        return damage.words

    def is_damage_in_place(self) -> bool:
        """See :meth:`harness.core.capabilities.power.KeepsBackups.is_damage_in_place`."""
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
        """See :meth:`harness.core.capabilities.power.KeepsBackups.restore`."""
        if self._backup:
            backup, self._damaged = self._backup
            self._forget_crashes()
            self.tree.settle()
            self.tree.restore(backup._replace(moment=self.tree.moment))
            self.tree.settle()
            self.repair()
            self._recount("the return to a backup")

    def _overwrite(self, file: Inode, damage: Damage, size: int) -> None:
        self._forget_crashes()
        changed = {"changed_ns": file.changed_ns, "touched_ns": file.touched_ns}
        self.tree.do(
            Change("write", file, at=damage.at, data=damage.wrong, size=size, attributes=changed)
        )
        self.tree.sync(file, self.tree.moment)
        self._recount("damage to the disk", [file])


def _without_scratch_files(changes: list[Change]) -> list[Change]:
    """A file that was created and removed again is gone with or without these changes."""
    scratch = {change.inode for change in changes if change.initial and not change.inode.names}
    return [change for change in changes if not change.inodes() <= scratch]


def _kinds_of(undone: list[Change], remains: Mapping[Inode, Remains]) -> list[tuple[str, str, str]]:
    """The fields of :class:`harness.core.effects.Undone` for a power loss, the oldest first."""
    pattern_of, found = states.pattern_of, []
    for change in undone:
        folder = pattern_of(change.entries[-1].folder.path)
        found.append((change.moment, change.verb, pattern_of(change.path), folder))
    renamed = {inode for change in undone for inode in change.inodes()}
    for file, left in remains.items():
        if left.lost and (file.names or file in renamed):
            oldest = left.lost[0].moment
            late = (kind for kind, moment in file.changes.items() if moment >= oldest)
            found += [(oldest, verb, pattern_of(path), "") for verb, path in late]
    kinds = (
        (verb, _printable(path), _printable(folder)) for _, verb, path, folder in sorted(found)
    )
    return [*dict.fromkeys(kinds)][:_KINDS]


def _printable(text: str) -> str:
    return text.encode(errors="replace").decode()


def _without_padding(content: Content) -> bytes:
    blocks = content.used_blocks()
    return content.read(0, blocks[-1] + BLOCK).rstrip(b"\0") if blocks else b""


def _listed(noun: str, *groups: list[str]) -> str:
    """Names the first items of each group, and counts the others."""
    parts = [it for group in groups for it in group[:_NAMED]]
    if rest := sum(map(len, groups)) - len(parts):
        parts.append(_count(rest, f"more {noun}"))
    words = " and ".join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))
    return _printable(words)


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'s' * (number != 1)}"
