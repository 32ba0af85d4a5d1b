"""Finds the crashes that can undo an acknowledged write, or come while a file is replaced.

This only decides the order of the cases, so it needs no exact model of the disk.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from itertools import pairwise
from pathlib import PurePosixPath

from harness.agent.disk.points import pattern_of
from harness.core.capabilities.crash_states import CUT_WRITE, KILL, NAMES, CrashState, FileOperation
from harness.optional.crashes.timeline import Timeline

OF_FOLDERS = ("create", "rename", "link", "remove")


class Risks:
    """The positions of a life at which an acknowledged write is not durable."""

    def __init__(self, timeline: Timeline) -> None:
        self._positions: defaultdict[tuple[bool, str], set[int]] = defaultdict(set)
        """By whether names or data are at risk, and by the pattern of the folder or file."""
        self._gaps = {
            position
            for position, (before, after) in enumerate(pairwise(timeline.files), 1)
            if before.verb in ("remove", "truncate", "rename") and _brings_back(before.path, after)
        }
        """The positions between the loss of a file and the operation that brings it back."""
        writes = sorted((call.start, call.end or 0) for call in timeline.acknowledged())
        # For each path with unsynced changes: the acknowledgement of the first write among them.
        acknowledged_ns: dict[tuple[bool, str], int] = {}
        for position, change in enumerate(timeline.files):
            at_ns = timeline.time_of(position)
            if change.verb == "writeback":
                acknowledged_ns.clear()
            elif change.verb == "sync":
                for of_names in (False, True):
                    acknowledged_ns.pop((of_names, change.path), None)
            elif begun_writes := bisect_right(writes, (at_ns,)):
                of_names = change.verb in OF_FOLDERS
                path = str(PurePosixPath(change.path).parent) if of_names else change.path
                _, end_ns = writes[begun_writes - 1]
                is_during_write = end_ns > at_ns
                if is_during_write:
                    acknowledged_ns.setdefault((of_names, path), end_ns)
            crash_ns = timeline.time_of(position + 1)
            for (of_names, path), end_ns in acknowledged_ns.items():
                if end_ns < crash_ns:
                    self._positions[of_names, pattern_of(path)].add(position + 1)

    def earliest(self, count: int) -> set[int]:
        """The first positions for each file and folder."""
        return {first for found in self._positions.values() for first in sorted(found)[:count]}

    def __contains__(self, state: CrashState) -> bool:
        """Returns whether a state is a kill while a file is replaced, or loses files at risk."""
        if state.kind in (KILL, CUT_WRITE):
            return state.kind == KILL and state.position in self._gaps
        if state.file:
            return state.position in self._positions.get((state.kind == NAMES, state.file), ())
        return any(state.position in positions for positions in self._positions.values())


def _brings_back(path: str, change: FileOperation) -> bool:
    if change.verb == "rename":
        return change.new_path == path
    return change.verb in ("create", "link", "write") and change.path == path
