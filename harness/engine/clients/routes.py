"""Chooses the node for each call of a client thread.

Followers of many systems refuse all calls, or all changes. If threads stayed at such nodes, few
calls would succeed. If they all stayed at the leader, a partition would leave one side without
clients. So a thread leaves its own node after a refusal, and tries it again regularly.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from harness.core.history.steps import only_reads
from harness.core.operations import Call
from harness.core.transactions import TXN

RETURN_S = 1.0
"""How long a thread stays away from its own node."""

ABORTS = 4
"""How many transactions in a row may fail at a node that has answered, before a thread leaves it.

A conflict with another transaction looks like a refusal, but would happen at any node.
"""


@dataclass(slots=True)
class _Way:
    """Where a thread sends one kind of call.

    Attributes:
        node: the node for the next call.
        serving: the last node that answered, unless it has refused a call since.
        left_s: when the thread's own node last refused a call.
        aborts: how many transactions have failed at ``serving`` since its last answer.
    """

    node: str
    serving: str | None = None
    left_s: float = 0.0
    aborts: int = 0


@dataclass(slots=True)
class Route:
    """The nodes that a thread calls. ``home`` is its own node.

    Reads and changes go separate ways, so that a follower that refuses changes still gets reads.
    """

    home: str
    nodes: Sequence[str]
    _reads: _Way = field(init=False)
    _changes: _Way = field(init=False)
    _locked_at: str = field(init=False)

    def __post_init__(self) -> None:
        self._reads, self._changes, self._locked_at = _Way(self.home), _Way(self.home), self.home

    def choose(self, call: Call, now_s: float, is_taken: Callable[[str], bool]) -> str:
        """The node for a call. ``is_taken`` says which of the other nodes must not be called."""
        if call.f == "release":
            return self._locked_at  # only the client that acquired a lock may be able to release it
        if self._reads.node == self._changes.node == self.home or not (way := self._way(call)):
            return self.home
        if now_s - way.left_s >= RETURN_S:
            way.node = self.home
        while way.node != self.home and is_taken(way.node):
            way.node = self._after(way.node)
        return way.node

    def answered(self, call: Call, node: str) -> None:
        """Records that ``node`` processed a call."""
        if way := self._way(call):
            way.serving, way.aborts = node, 0
        if call.f == "acquire":
            self._locked_at = node

    def refused(self, call: Call, node: str, now_s: float) -> None:
        """Records that a call at ``node`` definitely failed."""
        way = self._way(call)
        if way is None:
            return
        if way.serving == node and call.f == TXN and way.aborts < ABORTS:
            way.aborts += 1
            return
        if way.serving == node:
            way.serving = None
        if node == self.home:
            way.left_s = now_s
        way.node = (way.serving if node == self.home else None) or self._after(node)

    def _way(self, call: Call) -> _Way | None:
        if call.function.session and call.f != "acquire":
            return None
        return self._reads if only_reads(call) else self._changes

    def _after(self, node: str) -> str:
        return self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]
