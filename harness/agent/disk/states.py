"""Chooses the crash states of a tree that are worth a trial, and tells equal ones apart.

:mod:`.crash_states` explains the kinds. All samples depend only on the tree.
"""

from __future__ import annotations

import functools
import itertools
import random
from collections.abc import Iterable, Iterator, Sequence
from typing import TypeVar

from harness.agent.disk import points
from harness.agent.disk.content import page_digest
from harness.agent.disk.in_memory import BLOCK, SECTOR
from harness.agent.disk.inode import Inode
from harness.agent.disk.losses import ALL, Loss, Remains
from harness.agent.disk.tree import Change, Tree

KILL, CUT_WRITE, UNSYNCED, NAMES = "kill", "cut write", "unsynced", "names"
POWER_KINDS = UNSYNCED, NAMES, "tail", "zeros", "reordered", "torn"
WORST = 0.7
"""The probability that a random power loss keeps no unsynced data, and all names or none."""
HALF_DONE = 0.6
"""The probability that a sync had saved a part of its work when a power loss interrupted it."""
FEW = 4
_MANY = 16
_Item = TypeVar("_Item")

pattern_of = functools.lru_cache(1 << 12)(points.pattern_of)


def sample(items: Sequence[_Item], count: int) -> Sequence[_Item]:
    """At most ``count`` items at equal distances, with the first and the last one."""
    if len(items) <= count:
        return items
    return [items[index * (len(items) - 1) // (count - 1)] for index in range(count)]


def cuts(write: Change) -> Sequence[int]:
    """After how many bytes a kill can end a write. The kernel always finishes a mapped one."""
    sizes = range(BLOCK - write.at % BLOCK, len(write.data), BLOCK)
    return () if write.is_mapped else sample(sizes, _MANY)


def files_at_risk(tree: Tree) -> dict[str, list[Inode]]:
    """The files with unsynced steps, by pattern. The empty pattern is last, and has all."""
    groups: dict[str, list[Inode]] = {}
    for file in tree.dirty:
        if file.names:
            groups.setdefault(pattern_of(file.path), []).append(file)
    return {**groups, "": [*tree.dirty]}


def name_losses(tree: Tree) -> dict[str, list[Loss]]:
    """The losses of the kind ``NAMES``, by the pattern of the folder with the first lost change."""
    groups: dict[str, list[Loss]] = {}
    allocated = {file: file.last_allocation() for file in tree.dirty if tree.journal}
    for change in (*sample(tree.journal[:-_MANY], FEW), *tree.journal[-_MANY:])[::-1]:
        # A file that loses its growth also loses later overwrites, or else it would be reordered.
        end = change.moment - 1
        loss = Loss({file for file in allocated if allocated[file] > end}, end, journal=end)
        groups.setdefault(pattern_of(change.entries[-1].folder.path), []).append(loss)
        oldest = [loss]
    return {**groups, "": oldest if groups else []}


def data_losses(kind: str, files: Sequence[Inode], tree: Tree | None = None) -> Iterator[Loss]:
    """The losses of another kind in some files. With ``tree``, its folders lose changes too."""
    hit = dict.fromkeys(files)
    steps = [step for file in files for step in file.unsynced]
    moments = sorted(step.moment - 1 for step in steps if step.size)
    if kind == KILL:
        yield Loss()
    elif kind == UNSYNCED:
        if tree:
            yield Loss(hit, 0, 0, 0)
        yield Loss(hit, 0, 0)
        if not tree and len(files) > 1:
            yield from (Loss([file], 0, 0) for file in sample(files, FEW))
        ends = {step.moment for step in steps if not step.size}
        ends.update(change.moment for change in sample(tree.journal if tree else (), _MANY))
        yield from (Loss(hit, 0, 0, moment - 1) for moment in sample(sorted(ends), FEW))
    elif kind == "tail":
        for moment in sample(moments[1:], FEW if tree else _MANY):
            yield Loss(hit, moment, moment, moment if tree else ALL)
    elif kind == "zeros":
        yield from (Loss(hit, moment) for moment in sample(moments, FEW))
    elif kind == "torn":
        yield from _tears(files)
    elif kind == "reordered" and moments:
        yield Loss(hit, growth=0, journal=0 if tree else ALL)
        pages = [*{(file, step.page): 0 for file in files for step in file.unsynced if step.size}]
        for page in () if tree else sample(pages, _MANY):
            yield Loss([page[0]], pages={page: 0})
            yield Loss(hit, 0, pages={page: ALL}, end=(page[1] + 1) * BLOCK)
        if len(pages) == FEW:  # Only the pairs are missing from all subsets.
            for pair in itertools.combinations(pages, 2):
                yield Loss(hit, pages=dict.fromkeys(pair, 0))
        rng = random.Random(moments[-1])
        for _ in range(FEW):
            versions = {page: rng.choice((0, ALL, rng.choice(moments))) for page in pages}
            growth, journal = (rng.choice((ALL, rng.choice(moments))) for _ in range(2))
            yield Loss(hit, ALL, growth, journal if tree else ALL, versions)


def _tears(files: Sequence[Inode]) -> Iterator[Loss]:
    # A new block becomes a part of its file only after it was written completely.
    last = {(file, step.page): step for file in files for step in file.unsynced}
    places = [place for place, step in last.items() if step.size and step.old]
    for file, page in sample(places, FEW):
        step, new = last[file, page], file.content.blocks[page]
        sectors = (slice(at, at + SECTOR) for at in range(0, BLOCK, SECTOR))
        changed = [part.start for part in sectors if step.old and step.old[part] != new[part]]
        for at in sample(changed[1:], 3):
            for tear in slice(0, at), slice(at, BLOCK):
                yield Loss([file], pages={(file, page): step.moment - 1}, tear=tear)


def losses_of(tree: Tree, kind: str, pattern: str) -> list[Loss]:
    """The variants of a power loss."""
    if kind == NAMES:
        return name_losses(tree).get(pattern, [])
    return [*data_losses(kind, files_at_risk(tree).get(pattern, []), None if pattern else tree)]


def draw(tree: Tree, rng: random.Random, file: Inode | None = None) -> Loss:
    """A random power loss, or a loss of only the data of one file."""
    kind = "" if rng.random() < WORST else rng.choice((KILL, *POWER_KINDS))
    if file:
        losses = (loss for loss in data_losses(kind, [file]) if loss.journal == ALL)
        return rng.choice([*losses] or [Loss([file], 0, 0)])
    pattern = rng.choice([*(name_losses(tree) if kind == NAMES else files_at_risk(tree))])
    variants = losses_of(tree, kind, rng.choice(("", pattern)))
    return rng.choice(variants or losses_of(tree, UNSYNCED, "")[:2])


def draw_during_sync(tree: Tree, rng: random.Random, syncing: Iterable[Inode]) -> Loss:
    """A random power loss while these files are on their way to the disk."""
    if any(file.unsynced for file in syncing) and rng.random() < HALF_DONE:
        kinds = (losses_of(tree, kind, "") for kind in ("tail", "zeros", "torn"))
        if possible := [*filter(None, kinds)]:
            return rng.choice(rng.choice(possible))
    return draw(tree, rng)


def digest(inode: Inode, names: Sequence[tuple[Inode, str]], left: Remains | None = None) -> int:
    """An inode's share of a hash of all files. Shares are combined by exclusive or."""
    content, total = inode.content, 0
    pages, size = content.digest, left.size if left else content.size
    for page, block in left.blocks.items() if left and names else ():
        pages ^= page_digest(page, block) ^ page_digest(page, content.blocks.get(page))
    attributes = inode.mode, inode.owner, inode.target, *inode.xattrs.items()
    for folder, name in names:
        total ^= hash((folder.number, name, size, pages, attributes))
    return total


def difference(tree: Tree, loss: Loss) -> int:
    """How a loss changes the hash of all files."""
    remains, total = loss.remains(tree), 0
    names = {file: [*file.names] for file in remains}
    for change in reversed(loss.undone(tree)):
        for folder, name, old, new in change.entries:
            if new:
                names.setdefault(new, [*new.names]).remove((folder, name))
            if old:
                names.setdefault(old, [*old.names]).append((folder, name))
    for inode, left in names.items():
        total ^= digest(inode, inode.names) ^ digest(inode, left, remains.get(inode))
    return total
