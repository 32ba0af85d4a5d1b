"""Replaces the files on which a server does not start by others that its crash could have left.

Each try repeats the crash with a *remedy*:

- A power loss spares one file. The journal then ends later, so earlier changes of names stay too.
- The server's last change of a file did not happen, if the server has not synced it.

The tries change one file first, so that the rest of a power loss can still show other defects.

A return to an earlier crash discards what later starts have written. So a crash is forgotten as
soon as the server changes a file while it can hear others, because it may then promise something.
"""

from __future__ import annotations

import re
import stat
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from harness.agent.disk.inode import RESIZE, Inode, Step
from harness.agent.disk.losses import Loss
from harness.agent.disk.tree import Snapshot, Tree

MOST_CRASHES = 4
"""The number of power losses in a row that a disk remembers."""
SINGLE_TRIES, LAST_TRIES = 4, 2
"""The number of tries with one remedy, and with one more after all of a power loss is spared."""
SPARED = "gave back what a power loss had taken from"
UNMADE = "removed the new, empty file"
UNDONE = "undid an unsynced change of"
NAMED = 3
"""The words about a try name at most this many files for each kind of remedy."""
_WORD = re.compile(r"[A-Z]?[a-z]{3,}|[A-Z]{3,}")


class Remedy(NamedTuple):
    """One difference from the crash that has happened.

    Attributes:
        kind: what it does, as the words before a path.
        since: the moment of the first change that it concerns.
        is_blank: whether the crash has left the file without data.
    """

    kind: str
    file: Inode
    path: str
    since: int
    is_blank: bool = False

    def rank(self, message: str) -> tuple[int, bool, int]:
        """The likeliest is the greatest. Only the next start shows which one helps."""
        words = _WORD.findall(self.path.rpartition("/")[2])
        return sum(word.lower() in message.lower() for word in words), self.is_blank, self.since


class Crash(NamedTuple):
    """The files before a power loss. Without a ``loss``, those on which the server has failed."""

    before: Snapshot
    loss: Loss | None = None


class Try(NamedTuple):
    """A crash with its remedies."""

    crash: Crash
    remedies: Sequence[Remedy]


class Repairs:
    """Remembers the crashes of one disk, and tries their remedies.

    ``hears`` says whether the server of a thread can have got a request. Unless the run
    ``may_lose_writes``, no remedy takes written bytes away, because the system need not sync them.
    """

    def __init__(self, tree: Tree, hears: Callable[[int], bool], *, may_lose_writes: bool) -> None:
        self._tree, self._hears, self._may_lose_writes = tree, hears, may_lose_writes
        self._crashes: list[Crash] = []
        self._new_files: dict[Inode, int] = {}
        """The files that the server has only created, and the moments of this."""
        self._tries: Iterator[Try] | None = None
        self._failed: Crash | None = None
        self._remedies: Sequence[Remedy] = ()
        """Those of the latest try."""

    def note_change(self, thread: int) -> None:
        """Notes that a thread of the server has made the newest change."""
        if change := self._tree.latest:
            self._new_files.pop(change.inode, None)
            if change.initial and stat.S_ISREG(change.inode.mode):
                self._new_files[change.inode] = change.moment
        if (self._crashes or self._tries) and self._hears(thread):
            self.forget()

    def note_sync(self, inode: Inode) -> None:
        """Notes a sync by the server. Even an empty file may then stand for a promise."""
        for file in [*self._new_files]:
            if file is inode or any(folder is inode for folder, _ in file.names):
                del self._new_files[file]

    def note_loss(self, loss: Loss) -> None:
        """Notes a power loss that is about to be inflicted."""
        self._crashes = [*self._crashes, Crash(self._snapshot(), loss)][-MOST_CRASHES:]
        self._tries, self._remedies = None, ()

    def forget(self) -> None:
        """Rules out each return to earlier files."""
        self._crashes, self._tries, self._remedies = [], None, ()

    def next_try(self, message: str, *, is_new: bool) -> str:
        """Changes the files of a server that has exited with a message, and says how.

        Unless the failure ``is_new``, the last try was in vain, and is taken back. If no try is
        left, the result is empty, and the files are those on which the server has failed.
        """
        if is_new or self._tries is None or self._failed is None:
            self._failed = Crash(self._snapshot())
            self._tries = iter(self._plan(self._failed, message))
        chosen = next(self._tries, Try(self._failed, ()))
        self._remedies = chosen.remedies
        self._repeat(chosen)
        return _words(chosen.remedies)

    def _plan(self, failed: Crash, message: str) -> list[Try]:
        """A remedy that has led to another failure stays, because the crash has done two harms."""

        def ranked(remedies: list[Remedy]) -> list[Remedy]:
            untried = (remedy for remedy in remedies if remedy not in self._remedies)
            return sorted(untried, key=lambda remedy: remedy.rank(message), reverse=True)

        singles = [Try(failed, [remedy]) for remedy in ranked(self._undoable())]
        wholes = []
        for crash in reversed(self._crashes):
            self._return_to(crash)
            spared = ranked(self._lost_in(crash))
            singles += [Try(crash, [remedy]) for remedy in spared]
            wholes += [Try(crash, spared)] if spared else []
            wholes += [Try(crash, [*spared, one]) for one in ranked(self._undoable())[:LAST_TRIES]]
        singles.sort(key=lambda single: single.remedies[0].rank(message), reverse=True)
        tries = singles[:SINGLE_TRIES]
        tries += [whole for whole in wholes if whole not in tries]
        return [Try(crash, [*self._remedies, *remedies]) for crash, remedies in tries]

    def _lost_in(self, crash: Crash) -> list[Remedy]:
        assert crash.loss
        found = {
            change.inode: Remedy(SPARED, change.inode, change.inode.path, change.moment)
            for change in crash.loss.undone(self._tree)
        }
        for file, left in crash.loss.remains(self._tree).items():
            if left.lost and (file.names or file in found):
                blocks = file.content.blocks | left.blocks
                is_blank = not (left.size and any(any(block or ()) for block in blocks.values()))
                found[file] = Remedy(SPARED, file, file.path, left.lost[0].moment, is_blank)
        return [*found.values()]

    def _undoable(self) -> list[Remedy]:
        found = []
        for path, file in self._tree.files().items():
            is_blank = not file.content.used_blocks()
            if file in self._new_files and not file.content.size:
                found.append(Remedy(UNMADE, file, path, self._new_files[file], is_blank))
            for since in _last_changes(file.unsynced):
                has_bytes = any(step.size for step in file.unsynced if step.moment >= since)
                if self._may_lose_writes or not has_bytes:
                    found.append(Remedy(UNDONE, file, path, since, is_blank))
        return found

    def _repeat(self, chosen: Try) -> None:
        tree = self._tree
        self._return_to(chosen.crash)
        for remedy in chosen.remedies:
            if remedy.kind == UNDONE:
                _undo(tree, remedy.file, remedy.since)
        if chosen.crash.loss:
            spared = {remedy.file for remedy in chosen.remedies if remedy.kind == SPARED}
            _sparing(chosen.crash.loss, spared, tree).inflict(tree)
            tree.settle()
        for remedy in chosen.remedies:
            if remedy.kind == UNMADE and tree.files().get(remedy.path) is remedy.file:
                _unmake(tree, remedy.file)

    def _snapshot(self) -> Snapshot:
        """A power loss can bring back files that have no path."""
        tree = self._tree
        named = (inode for _, inode in tree.root.walk())
        changed = (inode for change in tree.journal for inode in change.inodes())
        return tree.snapshot([tree.root, *named, *changed, *tree.dirty])

    def _return_to(self, crash: Crash) -> None:
        self._tree.restore(crash.before._replace(moment=self._tree.moment))


def _words(remedies: Sequence[Remedy]) -> str:
    clauses = []
    for kind in SPARED, UNMADE, UNDONE:
        if paths := [*dict.fromkeys(remedy.path for remedy in remedies if remedy.kind == kind)]:
            more = f" and {len(paths) - NAMED} more" if paths[NAMED:] else ""
            clauses.append(f"{kind} {', '.join(paths[:NAMED])}{more}")
    return ", and ".join(clauses)


def _sparing(loss: Loss, files: Collection[Inode], tree: Tree) -> Loss:
    """A milder power loss. An added sync would allow states that the server cannot reach."""
    names = (change.moment for file in files for change in tree.names_at_risk(file))
    return loss._replace(
        files=[file for file in loss.files if file not in files],
        pages={place: moment for place, moment in loss.pages.items() if place[0] not in files},
        journal=max([loss.journal, *names, *(file.last_allocation() for file in files)]),
    )


def _last_changes(steps: Sequence[Step]) -> set[int]:
    """The moments at which the last change of a file began, and its last change of the size.

    The pages of one write have consecutive moments.
    """
    first = len(steps) - 1
    while first > 0 and steps[first].size and steps[first - 1].size:
        if steps[first - 1].moment != steps[first].moment - 1:
            break
        first -= 1
    resizes = [step.moment for step in steps if step.page == RESIZE]
    return {steps[first].moment, *resizes[-1:]} if steps else set()


def _undo(tree: Tree, file: Inode, since: int) -> None:
    while file.unsynced and file.unsynced[-1].moment >= since:
        step = file.unsynced.pop()
        if step.page != RESIZE:
            file.content.put(step.page, step.old)
        file.content.size, file.copy = step.old_size, None
    if not file.unsynced:
        tree.dirty.pop(file, None)


def _unmake(tree: Tree, file: Inode) -> None:
    """Leaves nothing in the journal, so that no later power loss brings the file back."""
    tree.save(file, tree.moment)
    for folder, name in file.names:
        folder.put(name, None)
