"""Remembers the changes of the members that a system has acknowledged.

Some systems drop a member that is away, or take back a removed node that is present. We call such
a node *exposed*. The system is blamed for a lost change only if it has left a node alone before
that was exposed for at least as long.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field


@dataclass(slots=True)
class Roster:
    """The members of one walk.

    Attributes:
        is_member: for each node that the walk has removed or added, what ``members()`` must show.
        removed: the nodes whose removal has returned, but has not shown yet.
        witness: the last leader that has shown all changes, unless it has restarted since.
    """

    now: Callable[[], int]
    is_member: dict[str, bool] = field(default_factory=dict)
    removed: set[str] = field(default_factory=set)
    witness: str = ""
    _exposed_since_ns: dict[str, int] = field(default_factory=dict)
    _exposed_ns: Counter[str] = field(default_factory=Counter)
    """The longest exposure of each node since the last right answer."""
    _harmless_ns: Counter[bool] = field(default_factory=Counter)
    """The longest one that has changed nothing, for members and for removed nodes."""
    _storm_ns: int = 0

    def note_additions(self, nodes: Iterable[str], *, has_succeeded: bool) -> None:
        """Notes the end of a removal. It has succeeded if ``members()`` has shown all nodes."""
        self.removed.clear()
        self.witness = ""
        for node in nodes:
            self._expect(node, is_member=True)
            if not has_succeeded:
                del self.is_member[node]

    def _expect(self, node: str, *, is_member: bool) -> None:
        self.is_member[node], self._exposed_ns[node] = is_member, 0
        self._exposed_since_ns.pop(node, None)

    def note_end(self, node: str) -> None:
        if node == self.witness:
            self.witness = ""

    def note_presence(self, nodes: Iterable[str], present: Collection[str]) -> None:
        """Notes which of the nodes run and are connected from now on."""
        self._measure()
        for node in nodes:
            if (node in present) != self.is_member.get(node, True):
                self._exposed_since_ns.setdefault(node, self.now())
            else:
                self._exposed_since_ns.pop(node, None)

    def note_storm(self, since_ns: int) -> None:
        """Notes the end of a storm, which may have kept any node away for its whole time."""
        self._storm_ns = max(self._storm_ns, self.now() - since_ns)

    def _measure(self) -> None:
        for node, since_ns in self._exposed_since_ns.items():
            self._exposed_ns[node] = max(self._exposed_ns[node], self.now() - since_ns)

    def lost_in(self, voters: Collection[str], changing: Collection[str]) -> list[str]:
        """The nodes whose change an answer lacks. An open request may remove the ``changing``."""
        return [
            node
            for node, is_member in self.is_member.items()
            if (node in voters) != is_member and not (is_member and node in changing)
        ]

    def note_right_answer(self, voters: Collection[str], leader: str) -> None:
        self._measure()
        for node, exposed_ns in self._exposed_ns.items():
            if (node in voters) == (is_member := self.is_member.get(node, True)):
                self._harmless_ns[is_member] = max(self._harmless_ns[is_member], exposed_ns)
        self._exposed_ns.clear()
        for node in self.removed - {*voters}:
            self.removed.remove(node)
            self._expect(node, is_member=False)
        self.witness, self._storm_ns = leader, 0

    def may_be_automatic(self, node: str) -> bool:
        """Whether the system may have added or dropped a node on purpose."""
        if node not in self.is_member:
            return True
        self._measure()
        exposed_ns = max(self._exposed_ns[node], self._storm_ns)
        return exposed_ns > self._harmless_ns[self.is_member[node]]
