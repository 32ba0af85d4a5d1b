"""Translates the steps of release 0.5.0, in which single nodes leave and return.

They name a node by its role, or by an earlier step about the same node. Today's steps name it by
its place, and the leader of a healed cluster has the first place. If the leader leaves, the next
hop names its successor, so that later steps find it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Any, Literal, TypeAlias

Data: TypeAlias = dict[str, Any]

MOMENT_MS = 60
"""The length of a hop that did not wait for its nodes."""
CAMPAIGN_MS = 2000
UNSENT = 8
_CHANGES = ("remove", "replace")
_STOPS = ("pause", "stop", "kill", "power")


@dataclass(frozen=True, slots=True)
class OldStep:
    """A step of 0.5.0.

    Attributes:
        node_of: the earlier step about the same node. Without one, any follower will do.
        heir: the earlier step about the only node that gets the last writes of a leader.
        tail: whether the last writes of a leader, or a change of the members, are interrupted.
        others: how the other followers are stopped while a returning node meets an election.
        quiet: whether the usual clients wait until the node is back.
        early: if it is not 0, the next step does not wait for the nodes.
    """

    kind: Literal["leave", "return", "outrun", "restart", "transfer", "act", "fail disk"]
    way: str = ""
    at_leader: bool = False
    node_of: int = 0
    heir: int = 0
    tail: str = ""
    others: str = ""
    action: str = ""
    port: int = 0
    quiet: bool = False
    early: int = 0
    number: int = 0


@dataclass(slots=True)
class Translation:
    """Follows the old steps, and remembers the places of their nodes."""

    size: int
    usual_way: str
    _leader: int = 0
    _subjects: dict[int, int] = field(default_factory=dict)
    _away: dict[int, OldStep] = field(default_factory=dict)

    def steps(self, old_steps: Sequence[OldStep]) -> Iterator[Data]:
        """Yields today's steps, numbered from after the last old one.

        No step gets an old number, because the scene with this number tells of several steps.
        """
        steps = chain.from_iterable(map(self._translated, old_steps))
        for number, step in enumerate(steps, max(old.number for old in old_steps) + 1):
            yield step | {"number": number}

    @property
    def _present(self) -> list[int]:
        return [node for node in range(self.size) if node not in self._away]

    @property
    def _followers(self) -> list[int]:
        return [node for node in self._present if node != self._leader]

    def _subject(self, old: OldStep) -> int | None:
        """The place of the node that an old step is about. None if no node fits.

        Among the followers, the node of the step ``node_of`` is preferred. Otherwise the followers
        take turns.
        """
        same_node = self._subjects.get(old.node_of)
        if old.kind == "return":
            return same_node if same_node in self._away else None
        if old.at_leader:
            return self._leader
        last_turn = {node: turn for turn, node in enumerate(self._subjects.values())}
        followers = self._followers
        return min(
            followers, key=lambda node: (node != same_node, last_turn.get(node, -1)), default=None
        )

    def _translated(self, old: OldStep) -> Iterator[Data]:
        """Yields today's steps for one old step."""
        if old.kind == "outrun":
            yield _step("flood")
            if old.way:
                yield _step("compact", self._present)
        elif old.kind == "restart":
            yield _step("stop", self._present, way=old.way, writes=1)
            yield self._settling(old)
        elif (node := self._subject(old)) is not None:
            self._subjects[old.number] = node
            yield from self._about(old, node)

    def _about(self, old: OldStep, node: int) -> Iterator[Data]:
        """Yields today's steps for an old step that is about a single node."""
        if old.kind == "leave":
            yield from self._leave(old, node)
        elif old.kind == "return":
            yield from self._return(old, node)
        elif old.kind == "fail disk":
            yield _step("crash in writes", [node], way=old.way)
            yield self._hop(self._present)
        elif old.kind == "transfer":
            self._leader = node
            yield _step("transfer", [node])
        elif old.way == "compact":
            yield _step("compact", [node])
        else:
            yield _step("act", [node], action=old.action)

    def _leave(self, old: OldStep, node: int) -> Iterator[Data]:
        """Yields the steps in which a node leaves. A leader that leaves gets a successor."""
        self._away[node] = old
        if old.way == "empty":
            yield _step("empty disk", [node])
            return
        if old.way in _CHANGES:
            yield _step("remove", [node], way=old.way, hops=self._interruption(old))
            return
        if (heir := self._subjects.get(old.heir)) is not None:
            yield self._hop([node, heir], tail=1, limit_ms=MOMENT_MS)
        elif old.tail == "unsent":
            yield self._hop([node], tail=UNSENT)
        elif old.tail == "acknowledged":
            yield self._hop([*self._present, node])
        if old.way in _STOPS:
            yield _step("stop", [node], way=old.way, writes=int(old.tail in ("", "unanswered")))
        settling = self._settling(old) | {"tail": 1}
        if node == self._leader and self._present:
            self._leader = heir if heir in self._present else self._present[0]
            settling["winner"] = self._leader
        yield settling

    def _return(self, old: OldStep, node: int) -> Iterator[Data]:
        """Yields the steps in which a node returns."""
        followers = self._followers
        del self._away[node]
        if old.way in _CHANGES:
            yield _step("add", hops=self._interruption(old))
            self._heal()
            return
        if old.others:
            yield _step("stop", followers, way=old.others)
            # The node campaigns while the followers are stopped, so its request waits for them.
            yield self._hop([node], tail=2)
            yield self._hop([self._leader], limit_ms=CAMPAIGN_MS)
            yield self._hop([node, *followers])
        yield self._settling(old)

    def _interruption(self, old: OldStep) -> list[Data]:
        followers = {*range(self.size)} - {self._leader}
        return [self._hop(followers, limit_ms=6000)] if old.tail in ("unsent", "unanswered") else []

    def _settling(self, old: OldStep) -> Data:
        """The step that ends an old step: a hop, or a heal if it waits and no node is away."""
        if old.early:
            return self._hop(self._present, limit_ms=MOMENT_MS)
        if self._away:
            return self._hop(self._present)
        self._heal()
        return _step("heal")

    def _heal(self) -> None:
        """Swaps the leader into the first place, which it has in a healed cluster."""
        moved = {0: self._leader, self._leader: 0}
        self._subjects = {number: moved.get(node, node) for number, node in self._subjects.items()}
        self._leader = 0

    def _hop(self, nodes: Iterable[int], **more: int) -> Data:
        """A step that connects only ``nodes``. The fields in ``more`` replace the usual ones.

        The node that has left last decides how the links are cut.
        """
        connected = {*nodes}
        leaves = [*self._away.values()]
        last = leaves[-1] if leaves else OldStep("leave")
        has_majority = 2 * len(connected) > self.size
        hop = _step(
            "hop",
            connected,
            way=last.way if last.way in ("reset", "port") else self.usual_way,
            port=last.port,
            is_busy=not any(leave.quiet for leave in leaves),
            limit_ms=0 if has_majority else MOMENT_MS,
        )
        return hop | more


def _step(does: str, nodes: Iterable[int] = (), **fields: object) -> Data:
    return {"does": does, "nodes": sorted(nodes), **fields}
