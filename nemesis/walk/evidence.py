"""Counts the rows of the checklist that a walk has reached. A row waits until its node is read."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from harness.core import checklist as rows
from harness.nemesis.selectors import majority

ANY_NODE = ""


@dataclass(slots=True)
class Evidence:
    """What has happened to the nodes.

    Attributes:
        reached: the situations after which the nodes were read.
        with_tail: the leaders that got writes while they were cut off, until they return.
        killed_in_sync: the nodes that have had no new reason to sync since such a kill.
    """

    reached: dict[str, int]
    with_tail: set[str] = field(default_factory=set)
    killed_in_sync: set[str] = field(default_factory=set)
    _unread: Counter[tuple[str, str]] = field(default_factory=Counter)
    _missed: defaultdict[str, set[frozenset[str]]] = field(default_factory=lambda: defaultdict(set))
    _changes: dict[str, frozenset[str]] = field(default_factory=dict)

    def note(self, row: str, node: str = ANY_NODE) -> None:
        """Notes a situation, which counts when the node has been read."""
        self._unread[row, node] += 1

    def note_write(self, present: Collection[str], absent: Collection[str]) -> None:
        """Notes that some nodes have taken a write without the others."""
        self.killed_in_sync.difference_update(present)
        is_needed = len(present) == majority(len(present) + len(absent))
        for node in present:
            if len(self._missed.pop(node, ())) > 1 and is_needed:
                self.note(rows.LAGGARD, node)
        for node in absent:
            self._missed[node].add(frozenset(present))
            self._unread[rows.RETURN, node] = 1
            if node in self.with_tail:
                self._unread[rows.FORMER_LEADER, node] = 1

    def note_change(self, row: str, nodes: Iterable[str]) -> None:
        """Notes a change of state. It is the situation ``row`` if one of the nodes stops next."""
        self._changes[row] = frozenset(nodes)

    def note_heal(self) -> None:
        self._missed.clear()
        self.forget_changes()

    def forget_changes(self) -> None:
        self._changes.clear()

    def note_end(self, node: str, *, lost_power: bool) -> None:
        """Notes that a server has ended."""
        for row, nodes in self._changes.items():
            if node in nodes:
                self.note(row, node)
        if lost_power and node in self.killed_in_sync:
            self.note(rows.TWO_CRASHES, node)
        self.killed_in_sync.discard(node)

    def confirm(self, nodes: Collection[str], only: str = "") -> None:
        """Counts the situations of nodes that were just read, or ``only`` those of one row."""
        self.with_tail.difference_update(nodes)
        for row, node in [*self._unread] if nodes else ():
            if node in (ANY_NODE, *nodes) and only in ("", row):
                self.reached[row] = self.reached.get(row, 0) + self._unread.pop((row, node))

    def unread(self, node: str) -> int:
        """The number of situations that wait for a read of this node."""
        return sum(count for (_, other), count in self._unread.items() if other == node)
