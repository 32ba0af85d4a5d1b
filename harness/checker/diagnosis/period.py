"""The messages of a period without progress, and the nodes that were healthy in it."""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import cached_property
from typing import NamedTuple

from harness.checker.checks.healthy_majority import Window, windows
from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.files import TOGETHER_NS
from harness.checker.diagnosis.rule import Rules, names
from harness.core.run import RunRecord

SEVERAL = 3
"""A step must have failed this often, because a fault can explain single failures."""

WITH_ENTRIES = "entries"
"""Stands for the kind of appends that are no mere heartbeats."""

ANSWERS = ("append-ok", "append-no", "snapshot-ok")
"""The kinds of messages with which a follower answers its leader."""


class Indexes(NamedTuple):
    """How far a node was when the period began."""

    last: int
    commit: int
    applied: int


class Period(Rules):
    """Collects the messages from ``since_ns`` on. Of earlier ones, it keeps only the last.

    Attributes:
        before: node → its indexes when the period began. Empty if there was no later message.
        heard: node → when it last got an append.
        saves: node → the time of its last save, and what it saved.
        gave_up: the terms whose leader stepped down although it knew no newer term.
        unanswered: (leader, follower) → the number of messages since the follower's last answer.
        results: node → its answers to operators.
    """

    def __init__(self, cluster: Cluster, record: RunRecord, since_ns: int) -> None:
        super().__init__(cluster, record)
        self.since_ns = since_ns
        self.before: dict[str, Indexes] = {}
        self.heard: dict[str, int] = {}
        self.saves: dict[str, tuple[int, str]] = {}
        self.gave_up: set[int] = set()
        self.unanswered: Counter[tuple[str, str]] = Counter()
        self.results: defaultdict[str, list[Fields]] = defaultdict(list)
        self._lines: defaultdict[tuple[str, str, str], list[Fields]] = defaultdict(list)
        """(node, ``to`` or ``from``, kind) → the messages."""
        self._last: dict[tuple[str, str, str], Fields] = {}
        """(sender, receiver, kind) → the last such message that was sent."""

    def on_message(self, t: int, node: Node, line: Fields) -> None:
        """Notes a message."""
        for receiver in line.get("to", ()):
            self._last[node.name, receiver, line["kind"]] = line
            if line.get("entries"):
                self._last[node.name, receiver, WITH_ENTRIES] = line
        if t >= self.since_ns:
            self._begin()
            self._lines[node.name, "to" if "to" in line else "from", line["kind"]].append(line)

    def _begin(self) -> None:
        if not self.before:
            nodes = self.cluster.nodes.values()
            self.before = {it.name: Indexes(it.log.last, it.commit, it.applied) for it in nodes}

    def on_operator(self, t: int, node: Node, line: Fields) -> None:
        """Notes the result of an operator's request."""
        if t >= self.since_ns and line["result"]:
            self._begin()
            self.results[node.name].append(line)

    def got_append(self, t: int, node: Node, _line: Fields) -> None:
        """Notes that a node has heard a leader."""
        self.heard[node.name] = t

    def sent_append(self, _t: int, node: Node, line: Fields) -> None:
        """Counts a message that needs an answer."""
        self.unanswered.update((node.name, it) for it in line["to"])

    def got_append_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that a follower has answered."""
        self.unanswered[node.name, line["from"]] = 0

    sent_snapshot, got_append_no, got_snapshot_ok = sent_append, got_append_ok, got_append_ok

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a leader that steps down on its own."""
        if node.role == "leader" and line["term"] == node.term:
            self.gave_up.add(node.term)

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Notes a save. Lines that follow each other at once belong to one step."""
        what = {"durable": "entries", "snapshot": "a snapshot", "vote": "its term"}[line["e"]]
        if line["e"] == "durable" and not line["log"]:
            return
        before, earlier = self.saves.get(node.name, (t, ""))
        together = earlier and t - before < TOGETHER_NS and what not in earlier
        self.saves[node.name] = t, f"{earlier} and {what} in one step" if together else what

    on_snapshot = on_vote = on_durable

    def sent(self, node: Node, *kinds: str, to: Node | None = None) -> list[Fields]:
        """The messages of some kinds that a node has sent in the period."""
        lines = (it for kind in kinds for it in self._lines[node.name, "to", kind])
        return [it for it in lines if to is None or to.name in it["to"]]

    def got(self, node: Node, *kinds: str, sender: Node | None = None) -> list[Fields]:
        """The messages of some kinds that a node has received in the period."""
        lines = (it for kind in kinds for it in self._lines[node.name, "from", kind])
        return [it for it in lines if sender is None or sender.name == it["from"]]

    def last_sent(self, node: Node, *kinds: str, to: Node | None = None) -> Fields | None:
        """The last message of some kinds that a node has sent, even before the period."""
        found = (
            line
            for (sender, receiver, kind), line in self._last.items()
            if sender == node.name and kind in kinds and (to is None or to.name == receiver)
        )
        return max(found, key=lambda it: it["t"], default=None)

    def time(self, line: Fields) -> int:
        """The time of a line, in run nanoseconds."""
        clock = self.record.machine_clocks.get(line["node"])
        return int(clock.to_harness(line["t"]) if clock else line["t"]) - self.record.origin_ns

    def when(self, line: Fields) -> str:
        """The time of a line, for people."""
        return f"{self.time(line) / 1e9:.3f} s"

    @cached_property
    def _window(self) -> Window | None:
        found = windows(self.record.faults, tuple(self.cluster.nodes), self.since_ns + 1)
        return (
            found[-1] if self.record.faults and found and found[-1].until > self.since_ns else None
        )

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
        window, pair, faults = self._window, {one.name, other.name}, self.record.faults
        if window and pair <= window.healthy:
            return pair not in map(set, window.cut)
        ends = (
            it.ended_ns if it.healed.holds else None for it in faults if it.kind != "membership"
        )
        return bool(faults) and all(it is not None and it <= self.since_ns for it in ends)

    def learners(self, node: Node) -> str:
        """A sentence about members without a vote, which a wrong quorum may count. May be empty."""
        cluster = self.cluster
        if not cluster.leaders:
            return ""
        leader = cluster.nodes[cluster.leaders[max(cluster.leaders)].node]
        last = {it.name: self.last_sent(leader, "append", to=it) for it in cluster.nodes.values()}
        rounds = {name: (it["term"], it["round"]) for name, it in last.items() if it}
        members = {name for name, it in rounds.items() if it == max(rounds.values())}
        members -= {*cluster.voters(node)}
        return f" The quorum may wrongly include {names(members)}, without a vote." * bool(members)

    def is_majority(self, node: Node, others: set[str]) -> bool:
        """Whether a node and some others are a majority of its voters."""
        voters = self.cluster.voters(node)
        return 2 * len((others | {node.name}).intersection(voters)) > len(voters)
