"""Logs the changes of a tree, and returns it to the state after a crash at any position.

:class:`.crash_states.RecordsFiles` describes the requests. The tree reaches a position
from the last snapshot before it. A snapshot belongs to its change, so logs with a common beginning
share it, and it is freed with the last of them.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import takewhile

from harness.agent.disk import states
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.inode import Inode
from harness.agent.disk.losses import Loss
from harness.agent.disk.points import has_template, left_over
from harness.agent.disk.states import CUT_WRITE, KILL, NAMES, UNSYNCED, pattern_of
from harness.agent.disk.tree import Change, Snapshot, Tree
from harness.agent.tools import Refused

MAX_PAGES = 1 << 18
"""The limit of a log. Each operation counts as one page, in addition to those that it writes."""
_CHEAP = 32
"""The number of steps whose repetition costs too little to avoid it."""
_LONG = 500
"""To list the power losses at more positions takes longer than a search has for trying them."""
_IDLE = 8
"""Files that the server is not working on get their rarer states at one of this many positions."""

State = tuple[int, str, str, int]


class Recording:
    """The logs of a tree.

    Attributes:
        log: the current one.
    """

    def __init__(self, tree: Tree) -> None:
        tree.settle()
        self.log: list[Change] = []
        self._tree, self._start, self._first = tree, tree.snapshot(), 0
        self._inodes = set(self._start.copies)
        self._saved: dict[str, list[Change]] = {}
        self._is_full = False

    def add(self, change: Change) -> None:
        """Logs a change that the tree has made."""
        self._is_full |= max(change.moment - self._start.moment, len(self.log)) > MAX_PAGES
        if self._is_full:
            return
        change.path = change.path or change.inode.path
        self._inodes.add(change.inode)
        self.log.append(change)
        if change.verb == "crash" or change.has_failed:
            change.after = self._tree.snapshot(self._inodes)
        elif change.verb == "writeback":
            # sync(2) may have returned before its requests arrived, but no later request overtakes
            # them. So they get the time of the operation before them.
            start = max(0, len(self.log) - 2)
            while start and self.log[start].is_mapped:
                start -= 1
            self.log[start:] = [
                replace(late, at_ns=self.log[start].at_ns) if late.is_mapped else late
                for late in self.log[start:]
            ]
            change.at_ns = self.log[start].at_ns

    def omits_sync(self, file: Inode) -> bool:
        """Whether a sync would only follow another one, and save nothing.

        Some servers sync all their files at each start. These syncs are no points.
        """
        return (
            not file.unsynced
            and bool(self.log and self.log[-1].verb == "sync" and not self.log[-1].has_failed)
            and not self._tree.names_at_risk(file)
        )

    def end_set_up(self, first: int) -> None:
        """Makes the operations before a position durable from there on."""
        if first > self._first and not self._is_full:
            self._seek(self.log, first)
            self._tree.settle()
            self._first, self.log[first - 1].after = first, self._tree.snapshot(self._inodes)
            self._seek(self.log, len(self.log))

    def save_log(self, log: str, since: int) -> tuple[Sequence[object], int, int]:
        """Returns the fields of ``SavedLog``."""
        if self._is_full:
            raise Refused(
                f"the recording exceeds {MAX_PAGES:,} file operations and written pages "
                f"({MAX_PAGES * BLOCK >> 30} GiB). Make the server's files or the load smaller."
            )
        self._saved[log] = [*self.log]
        return [*map(_operation, self.log[since:])], self._first, time.monotonic_ns()

    def crash_states(self, log: str, since: int, until: int) -> list[State]:
        """Returns the fields of each ``CrashState``."""
        changes, tree = self._named(log), self._tree
        until = min(until, len(changes))
        kills: list[State] = []
        latest: dict[int, State] = {}
        shares: dict[Inode, int] = {}
        total, sampled = 0, _sampled(changes, since, until)
        with self._visit(changes, min(since, until)):
            changed = self._inodes
            for position in range(since, until + 1):
                for inode in changed:
                    total ^= shares.get(inode, 0)
                    shares[inode] = states.digest(inode, inode.names)
                    total ^= shares[inode]
                kills.append((position, KILL, "", 0))
                here = {total: kills[-1]}
                near = changes[max(0, position - 1) : position + 1] if position < until else []
                is_cheap = until - since <= _LONG and len(tree.dirty) + len(tree.journal) <= _CHEAP
                is_due = is_cheap or position in sampled
                for kind, pattern, losses in self._candidates(position, near) if is_due else ():
                    for variant, loss in enumerate(losses):
                        state = position, kind, pattern, variant
                        files = total ^ states.difference(tree, loss)
                        if here.setdefault(files, state)[1:3] == (UNSYNCED, "") and (
                            kind == NAMES and pattern
                        ):
                            here[files] = state  # It names the folder whose sync is missing.
                latest |= here
                for change in changes[position : position + 1]:
                    cut = position, CUT_WRITE, pattern_of(change.path)
                    if change.data and change.inode.names:
                        kills += [(*cut, variant) for variant in range(len(states.cuts(change)))]
                    self._repeat(change)
                    changed = self._inodes if change.verb == "crash" else change.inodes()
        order = KILL, CUT_WRITE, *states.POWER_KINDS
        return sorted(
            {*kills, *latest.values()},
            key=lambda state: (state[0], order.index(state[1]), not state[2], state),
        )

    def _candidates(
        self, position: int, near: Sequence[Change]
    ) -> Iterator[tuple[str, str, Sequence[Loss]]]:
        """The power losses at a position between the changes ``near``. Without these, all.

        A state takes time for each unsynced step. So files with many steps skip positions, but
        never the one before their sync.
        """
        groups, gaps = states.files_at_risk(self._tree), {}
        synced = near[-1].inode if near and near[-1].verb == "sync" else None
        for pattern, files in groups.items():
            gap = 1 + sum(len(file.unsynced) for file in files) // _CHEAP + len(files) // _IDLE
            is_busy = pattern and any(change.inode in files for change in near)
            is_due = not near or (pattern and synced in files)
            gaps[pattern] = (1, 1) if is_due else (gap, gap if is_busy else gap * _IDLE)
        for kind in states.POWER_KINDS:
            if kind == NAMES:
                if synced or position % gaps[""][0] == 0:
                    yield from ((kind, *group) for group in states.name_losses(self._tree).items())
                continue
            for pattern, files in groups.items():
                if position % gaps[pattern][kind != UNSYNCED] == 0 or (synced and kind == UNSYNCED):
                    whole = None if pattern else self._tree
                    yield kind, pattern, [*states.data_losses(kind, files, whole)]

    def return_to(
        self, log: str, state: State, synced: Collection[str], is_early: bool = False
    ) -> None:
        """Gives the tree a state."""
        changes, (position, kind, _, variant), tree = self._named(log), state, self._tree
        self._seek(changes, position)
        loss = self._loss(changes, state, synced, is_early)
        if kind in states.POWER_KINDS:
            loss.inflict(tree)
            tree.settle()
        for write in changes[position : position + 1] if kind == CUT_WRITE else ():
            if sizes := states.cuts(write):
                tree.apply(replace(write, data=write.data[: sizes[variant % len(sizes)]]))
        for file in tuple(tree.dirty):
            tree.complete_writes(file)
        self.log, self._is_full = changes[:position], False
        tree.do(Change("crash", tree.root, detail=kind))

    def fates(
        self, log: str, state: State, synced: Collection[str], is_early: bool = False
    ) -> list[tuple[int, str]]:
        """Returns the index and the fate of each operation at risk."""
        changes, tree = self._named(log), self._tree
        moments = [change.moment for change in changes]
        with self._visit(changes, state[0]):
            # Files that are removed for good do not matter.
            revived = {entry.old for change in tree.journal for entry in change.entries}
            files = [file for file in tree.dirty if file.names or file in revived]
            steps = [step.moment for file in files for step in file.unsynced]
            steps += [change.moment for change in tree.journal]
            loss = self._loss(changes, state, synced, is_early)
            remains = loss.remains(tree).values()
            undone = [step.moment for left in remains for step in left.lost]
            undone += [change.moment for change in loss.undone(tree)]
        at_risk, lost = (
            Counter(bisect_left(moments, moment) for moment in group) for group in (steps, undone)
        )
        fates = dict.fromkeys(at_risk, "kept")
        for index in lost.keys() & at_risk.keys():
            fates[index] = "partly kept" if loss.tear or lost[index] < at_risk[index] else "lost"
        if state[1] == CUT_WRITE:
            fates[state[0]] = "partly kept"
        return sorted(fates.items())

    def _named(self, log: str) -> list[Change]:
        if log not in self._saved:
            raise Refused(f"no log was saved as {log!r}")
        return self._saved[log]

    def _loss(
        self, log: Sequence[Change], state: State, synced: Collection[str], is_early: bool
    ) -> Loss:
        """Chooses the loss before it adds the syncs, which would change the variants."""
        position, kind, pattern, variant = state
        losses = states.losses_of(self._tree, kind, pattern)
        if synced:
            self._add_syncs(log[: max(0, position - is_early)], synced)
        return losses[variant % len(losses)] if losses else Loss()

    def _add_syncs(self, log: Sequence[Change], names: Collection[str]) -> None:
        """Saves what a sync right after each operation with one of these names would have saved."""
        tree, was_killed = self._tree, False
        at_risk = [file.unsynced[0].moment for file in tree.dirty]
        oldest = min(at_risk + [change.moment for change in tree.journal[:1]], default=tree.moment)
        latest: dict[Inode, int] = {}
        for change in takewhile(lambda change: change.moment >= oldest, reversed(log)):
            was_killed |= change.verb == "crash"
            own = [_name(change), f"{change.verb} {change.path}"]
            own += [*map(left_over, own)] if was_killed else ()
            if any(one == name or has_template(one, name) for one in own for name in names):
                for inode in [entry.folder for entry in change.entries] or [change.inode]:
                    latest.setdefault(inode, change.moment)
        for inode, moment in latest.items():
            tree.save(inode, moment, data_only=True)

    @contextmanager
    def _visit(self, log: Sequence[Change], position: int) -> Iterator[None]:
        present = self._tree.snapshot(self._inodes)
        try:
            self._seek(log, position)
            yield
        finally:
            self._restore(present)

    def _seek(self, log: Sequence[Change], position: int) -> None:
        if not 0 <= position <= len(log):
            raise Refused(f"a log of {len(log)} operations has no position {position}")
        start = next((index for index in range(position, 0, -1) if log[index - 1].after), 0)
        last = (log[start - 1].after if start else None) or self._start
        self._restore(last)
        size, sizes = 0, dict[Inode, int]()
        for change in log[start:position]:
            self._repeat(change)
            inode = change.inode
            size -= sizes.get(inode, 0)
            sizes[inode] = len(inode.content.blocks) + len(inode.unsynced)
            size += sizes[inode]
            # Large snapshots are rare, so that their memory is proportional to the log.
            if change.moment - last.moment > _CHEAP + (size + len(self._inodes)) // _CHEAP:
                last = change.after = self._tree.snapshot(self._inodes)
                size, sizes = 0, {}

    def _repeat(self, change: Change) -> None:
        if change.after:
            self._restore(change.after)
        else:
            self._tree.apply(change)
            self._inodes.add(change.inode)

    def _restore(self, snapshot: Snapshot) -> None:
        self._tree.restore(snapshot)
        self._inodes = set(snapshot.copies)


def _sampled(log: Sequence[Change], since: int, until: int) -> set[int]:
    """A few positions of each point. Only these get power losses if all would take too long."""
    points: dict[object, list[int]] = {}
    for position in range(since, until):
        near = log[max(0, position - 1) : position + 1]
        point = tuple((change.verb, pattern_of(change.path)) for change in near)
        points.setdefault(point, []).append(position)
    return {until}.union(*(states.sample(positions, states.FEW) for positions in points.values()))


def _operation(change: Change) -> tuple[object, ...]:
    """The fields of ``FileOperation``."""
    verb, path = change.verb, change.path or "."
    positions = change.only or range(change.at, change.at + len(change.data))
    size = "1 byte" if len(positions) == 1 else f"{len(positions):,} bytes"
    detail = f"{size} at {positions.start:,}" if positions else change.detail
    return (
        change.at_ns,
        verb,
        path,
        _name(change),
        detail,
        change.is_mapped,
        change.has_failed,
        change.new_path,
    )


def _name(change: Change) -> str:
    return f"{change.verb} {pattern_of(change.path or '.')}"
