"""Notes which files each server has made, replaced and removed in each step of a walk."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Protocol, runtime_checkable

from harness.core.cluster import Cluster, HasDisks
from harness.core.errors import HarnessError
from harness.core.walks import FileChanges

WAIT_S = 0.01
"""How long a step waits for the lists of files. They may also arrive during the next step."""
LATE_S = 0.25
"""A list that takes longer says too little about its step. A later step gets its changes."""
MOST_FILES = 2000
"""A node with more files is not listed again, because that would slow it down."""
MOST_NAMES = 20
"""How many files of each kind of change are stored for one node and step."""

Listing = Mapping[str, int]
"""The inode of each file, because a new file may replace one of the same name."""


@runtime_checkable
class ListsInodes(Protocol):
    """Disks that list their files. They are not mounted in the harness's namespace."""

    async def inodes(self, node: str) -> Listing:
        """The files on the disk of a node."""


class Files:
    """Compares the data folders of some nodes from step to step."""

    def __init__(self, cluster: Cluster, nodes: Collection[str]) -> None:
        self.changes: list[FileChanges] = []
        disks = cluster.disks if isinstance(cluster, HasDisks) else None
        self._disks = disks if isinstance(disks, ListsInodes) else None
        self._folders = {node: cluster.home(node) / "data" for node in nodes}
        # Simulated nodes and those on other machines have no folder here.
        self._nodes = {node for node in nodes if self._disks or self._folders[node].is_dir()}
        self._known: dict[str, tuple[int, Listing]] = {}
        """For each node, the step of its last list, and this list."""
        self._looks: dict[str, asyncio.Task[None]] = {}

    async def look(self, step: int, wait_s: float = WAIT_S) -> None:
        """Notes the changes at the end of a step."""
        busy = {node for node, look in self._looks.items() if not look.done()}
        for node in sorted(self._nodes - busy):
            self._looks[node] = asyncio.create_task(self._look_at(node, step))
        if self._looks:
            await asyncio.wait(self._looks.values(), timeout=wait_s)

    async def now_on(self, nodes: Collection[str]) -> set[tuple[str, str, int]]:
        """The node, the path and the inode of each file that these nodes have now."""
        found: set[tuple[str, str, int]] = set()
        for node in sorted(self._nodes.intersection(nodes)):
            with suppress(HarnessError, OSError):
                found.update((node, *file) for file in (await self._list(node)).items())
        return found

    async def _look_at(self, node: str, step: int) -> None:
        loop = asyncio.get_running_loop()
        until_s = loop.time() + LATE_S
        with suppress(HarnessError, OSError):  # A server may remove a folder meanwhile.
            files = await self._list(node)
            if len(files) > MOST_FILES:
                self._nodes.remove(node)
            elif loop.time() <= until_s or node not in self._known:
                self._compare(node, step, files)

    async def _list(self, node: str) -> Listing:
        if self._disks:
            return await self._disks.inodes(node)
        return await asyncio.to_thread(_files_in, self._folders[node])

    def _compare(self, node: str, step: int, files: Listing) -> None:
        after, before = self._known.get(node, (step, files))
        self._known[node] = step, files
        if files == before:
            return
        replaced = (name for name in files.keys() & before.keys() if files[name] != before[name])
        self.changes.append(
            FileChanges(
                step=step,
                after=after,
                node=node,
                new=_names(files.keys() - before.keys()),
                replaced=_names({*replaced}),
                removed=_names(before.keys() - files.keys()),
            )
        )


def _names(paths: Collection[str]) -> list[str]:
    """The first paths as valid Unicode, which JSON needs."""
    return [path.encode(errors="replace").decode() for path in sorted(paths)[:MOST_NAMES]]


def _files_in(top: Path) -> Listing:
    """Stops soon after :data:`MOST_FILES`."""
    files: dict[str, int] = {}
    folders = [top]
    while folders and len(files) <= MOST_FILES:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    folders.append(Path(entry.path))
                else:
                    files[os.path.relpath(entry.path, top)] = entry.inode()
    return files
