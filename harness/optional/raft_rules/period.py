"""The messages of a period without progress, and the nodes that were healthy in it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

from harness.checker.anomalies.healthy_majority import Window, windows
from harness.checker.raft.invariants.majority import is_majority
from harness.core.faults import Effect
from harness.core.run import RunRecord
from harness.optional.raft_rules.cluster import Cluster, Node, Step
from harness.optional.raft_rules.leaders import failed_transfer
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Breach, Hint, Rules
from harness.traces.shapes import Fields

SEVERAL = 3
"""A step must have failed this often, because a fault can explain single failures."""

ANSWERS = ("append-ok", "append-no", "snapshot-ok")
"""The kinds of messages with which a follower answers its leader."""

APPENDS, VOTES = ("append", "snapshot", *ANSWERS), ("vote", "vote-ok", "vote-no")
WRITES, READS = ("forward", "forward-ok", "answer"), ("read", "read-ok")


class Indexes(NamedTuple):
    """How far a node was when the period began."""

    last: int
    commit: int
    applied: int


class Period(Rules):
    """Collects the messages from ``since_ns`` on. Of earlier ones, it keeps only the last.

    Attributes:
        before: node → its indexes when the period began. Empty if there was no later message.
        gave_up: the terms whose leader stepped down although it knew no newer term.
        results: node → its answers to operators.
    """

    def __init__(self, cluster: Cluster, record: RunRecord, since_ns: int) -> None:
        super().__init__(cluster, record)
        self.since_ns = since_ns
        self.before: dict[str, Indexes] = {}
        self.gave_up: set[int] = set()
        self.results: defaultdict[str, list[Fields]] = defaultdict(list)
        self._lines: defaultdict[tuple[str, str, str], list[Fields]] = defaultdict(list)
        """(node, ``to`` or ``from``, kind) → the messages."""
        self._last: defaultdict[str, dict[tuple[str, str, bool, bool], Step]] = defaultdict(dict)
        """Node → (peer, kind, whether it was sent, whether it has entries) → the last message."""

    def on_message(self, t: int, node: Node, line: Fields) -> None:
        """Notes a message as the last one of its kind, and collects it if the period has begun."""
        is_sent = "to" in line
        peers = (line["to"] or [""]) if is_sent else [line["from"]]
        for peer in peers:
            key = peer, line["kind"], is_sent, bool(line.get("entries"))
            self._last[node.name][key] = t, line
        if t >= self.since_ns:
            self._begin()
            self._lines[node.name, "to" if is_sent else "from", line["kind"]].append(line)

    def _begin(self) -> None:
        if not self.before:
            nodes = self.cluster.nodes.values()
            self.before = {it.name: Indexes(it.log.last, it.commit, it.applied) for it in nodes}

    def on_operator(self, t: int, node: Node, line: Fields) -> None:
        """Notes the result of an operator's request."""
        if t >= self.since_ns and line["result"]:
            self._begin()
            self.results[node.name].append(line)

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a leader that steps down on its own."""
        if node.role == "leader" and line["term"] == node.term:
            self.gave_up.add(node.term)

    def sent(self, node: Node, *kinds: str, to: Node | None = None) -> list[Fields]:
        """The messages of some kinds that a node has sent in the period."""
        lines = (it for kind in kinds for it in self._lines[node.name, "to", kind])
        return [it for it in lines if to is None or to.name in it["to"]]

    def got(self, node: Node, *kinds: str, sender: Node | None = None) -> list[Fields]:
        """The messages of some kinds that a node has received in the period."""
        lines = (it for kind in kinds for it in self._lines[node.name, "from", kind])
        return [it for it in lines if sender is None or sender.name == it["from"]]

    def last(self, node: Node, kinds: Sequence[str], peer: Node | None = None) -> list[Step]:
        """A node's last message of each kind and direction, even from before the period.

        Heartbeats and appends with entries count as two kinds. Messages from before the node's
        start or its election are left out.
        """
        leader = self.cluster.leadership(node)
        since = leader.t if leader else node.started
        last = {}
        by_time = sorted(self._last[node.name].items(), key=lambda it: it[1][0])
        for (other, kind, is_sent, has_entries), (t, line) in by_time:
            if kind in kinds and t >= since and (peer is None or peer.name == other):
                last[kind, is_sent, has_entries] = t, line
        return sorted(last.values(), key=lambda it: it[0])

    def breach(
        self, rule: Rule, node: Node, did: str, lines: Sequence[Step], hints: Sequence[Hint] = ()
    ) -> Breach:
        """A rule that is broken throughout the period. ``did`` follows the name of the node.

        It blames no node, because either side of an exchange can be the one that is wrong.
        """
        evidence = f"a period began in which {node.name} {did} {node.summary()}"
        if leader := self.cluster.leadership(node):
            hints = [*hints, *failed_transfer(leader)]
        return Breach(rule, self.since_ns, None, evidence, hints, lines)

    @cached_property
    def _window(self) -> Window | None:
        """The window with a healthy majority in which the period begins. None if it is unknown."""
        found = windows(self.record.faults, tuple(self.cluster.nodes), self.since_ns + 1)
        if self.record.faults and found and found[-1].until > self.since_ns:
            return found[-1]
        return None

    @cached_property
    def healthy(self) -> list[Node]:
        """The nodes of the healthy majority. If it is unknown, the nodes that had messages."""
        nodes = self.cluster.nodes
        if self._window:
            return [it for it in nodes.values() if it.name in self._window.healthy]
        talking = {name for (name, _, _), lines in self._lines.items() if lines}
        return [it for it in nodes.values() if it.name in talking]

    def is_linked(self, one: Node, other: Node) -> bool:
        """Whether it is certain that no fault affects two nodes or the link between them."""
        window = self._window
        pair = {one.name, other.name}
        faults = self.record.faults
        if window and pair <= window.healthy:
            return pair not in map(set, window.cut)
        for fault in faults:
            has_ended = fault.ended_ns is not None and fault.ended_ns <= self.since_ns
            is_undone = has_ended and fault.healed.holds
            if not (is_undone or fault.spans(Effect.MEMBERS_CHANGED)):
                return False
        return bool(faults)

    def is_majority(self, node: Node, others: set[str]) -> bool:
        """Whether a node and some others are a majority of its voters."""
        return is_majority(others | {node.name}, self.cluster.voters(node))
