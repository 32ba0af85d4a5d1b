"""Translates the steps that version 0.5.0 has stored, so that its walks can still be replayed.

In these steps, single nodes leave and return. They name a node by its role, or by an earlier step
about the same node. So each step is translated when its turn has come.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Literal

import msgspec

from harness.core.values import Record, Value, thaw
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.steps import (
    Act,
    Add,
    Compact,
    CrashInWrites,
    EmptyDisk,
    Flood,
    Heal,
    Hop,
    Remove,
    Step,
    Stop,
    Transfer,
)
from harness.nemesis.walk.walker import Walker

BRIDGE = "bridge"
"""This way of 0.5.0 left a follower one link. It becomes a complete cut."""
MOMENT_MS = 60
"""The length of a hop that did not wait for its nodes."""
CAMPAIGN_MS = 2000
UNSENT = 8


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


def read_old_steps(stored: Value) -> list[OldStep]:
    """Empty if the steps have today's form. Raises msgspec.ValidationError for wrong data."""
    first = stored[0] if isinstance(stored, tuple) and stored else None
    is_old = isinstance(first, Record) and "kind" in dict(first.items)
    return msgspec.convert(thaw(stored), list[OldStep]) if is_old else []


@dataclass(slots=True)
class Translation:
    """Follows the old steps, and remembers their nodes."""

    walker: Walker
    _subjects: dict[int, str] = field(default_factory=dict)
    _away: dict[str, OldStep] = field(default_factory=dict)

    def steps(self, old_steps: Sequence[OldStep]) -> Iterator[Step]:
        """The first step for each old one keeps its number. The others get new numbers."""
        numbers = count(max(old.number for old in old_steps) + 1)
        for old in old_steps:
            for place, step in enumerate(self._translated(old)):
                yield step.but(number=next(numbers) if place else old.number)

    @property
    def _present(self) -> list[str]:
        return [node for node in self.walker.order if node not in self._away]

    def _subject(self, old: OldStep) -> str:
        """Followers take turns."""
        known, leader = self._subjects.get(old.node_of, ""), self.walker.leader
        if old.kind == "return":
            return known if known in self._away else ""
        if old.at_leader:
            return leader
        last = {node: place for place, node in enumerate(self._subjects.values())}
        followers = [node for node in self._present if node != leader]
        return min(followers, key=lambda node: (node != known, last.get(node, -1)), default="")

    def _translated(self, old: OldStep) -> Iterator[Step]:
        walker = self.walker
        if old.kind == "outrun":
            yield Flood()
            yield from [Compact(nodes=walker.places_of(self._present))] * bool(old.way)
        elif old.kind == "restart":
            yield Stop(nodes=walker.places_of(self._present), way=old.way, writes=1)
            yield self._settling(old)
        elif node := self._subject(old):
            self._subjects[old.number], place = node, (walker.order.index(node),)
            if old.kind == "leave":
                yield from self._leave(old, node)
            elif old.kind == "return":
                yield from self._return(old, node)
            elif old.kind == "fail disk":
                yield CrashInWrites(nodes=place, way=old.way)
                yield self._hop(self._present)
            elif old.kind == "transfer":
                yield Transfer(nodes=place)
            else:
                is_own = old.way != ways.COMPACT
                yield Act(nodes=place, action=old.action) if is_own else Compact(nodes=place)

    def _leave(self, old: OldStep, node: str) -> Iterator[Step]:
        place = (self.walker.order.index(node),)
        self._away[node] = old
        if old.way == ways.EMPTY:
            yield EmptyDisk(nodes=place)
        elif old.way in ways.CHANGES:
            yield Remove(nodes=place, way=old.way, hops=self._interruption(old))
        else:
            if heir := self._subjects.get(old.heir):
                yield self._hop([node, heir]).but(tail=1, limit_ms=MOMENT_MS)
            elif old.tail == "unsent":
                yield self._hop([node]).but(tail=UNSENT)
            elif old.tail == "acknowledged":
                yield self._hop([*self._present, node])
            if old.way in (ways.PAUSE, *ways.ENDS):
                yield Stop(nodes=place, way=old.way, writes=int(old.tail in ("", "unanswered")))
            yield self._settling(old).but(tail=1)

    def _return(self, old: OldStep, node: str) -> Iterator[Step]:
        leader = self.walker.leader
        followers = [other for other in self._present if other != leader]
        del self._away[node]
        if old.way in ways.CHANGES:
            yield Add(hops=self._interruption(old))
            return
        if old.others and leader:
            yield Stop(nodes=self.walker.places_of(followers), way=old.others)
            # The node campaigns while the followers are stopped, so its request waits for them.
            yield self._hop([node]).but(tail=2)
            yield self._hop([leader]).but(limit_ms=CAMPAIGN_MS)
            yield self._hop([node, *followers])
        yield self._settling(old)

    def _interruption(self, old: OldStep) -> tuple[Hop, ...]:
        followers = [node for node in self.walker.order if node != self.walker.leader]
        return (self._hop(followers).but(limit_ms=6000),) * (old.tail in ("unsent", "unanswered"))

    def _settling(self, old: OldStep) -> Step:
        if old.early:
            return self._hop(self._present).but(limit_ms=MOMENT_MS)
        return self._hop(self._present) if self._away else Heal()

    def _hop(self, nodes: Sequence[str]) -> Hop:
        """The node that has left last decides how the links are cut."""
        walker, leaves = self.walker, [*self._away.values()]
        last = leaves[-1] if leaves else OldStep("leave")
        return Hop(
            nodes=walker.places_of({*nodes}),
            way=last.way if last.way in (ways.RESET, ways.PORT) else walker.usual_way,
            port=last.port,
            is_busy=not any(leave.quiet for leave in leaves),
            limit_ms=MOMENT_MS if len(nodes) < majority(len(walker.order)) else 0,
        )
