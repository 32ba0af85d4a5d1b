"""Rules for the way of a client's write into the log and back (Ongaro 2014, section 6.3)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.rule import SURE, Rules
from harness.core import causes
from harness.core.run import RunRecord


class Requests(Rules):
    """A write takes effect once, and its answer says what became of this write.

    Requests are known by their checksums. Only requests with a session are unique.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self.indexes: defaultdict[str, list[int]] = defaultdict(list)
        """Checksum → the committed entries that have it."""
        self.forwards: defaultdict[str, list[tuple[int, str, int, str]]] = defaultdict(list)
        """Checksum → the time, sender, id and receiver of each forward that was sent."""
        self.arrivals: defaultdict[tuple[str, int], list[int]] = defaultdict(list)
        """The sender and id of a forward → when it arrived."""
        self.refused: set[tuple[str, int]] = set()
        """The sender and id of each forward whose refusal arrived."""
        self.refused_by_leader: set[tuple[str, int]] = set()
        """Those that a node refused while it was the leader."""
        self.answers: defaultdict[str, list[tuple[int, str, Fields]]] = defaultdict(list)
        """Checksum → the time, node and line of each answer."""
        self.has_sessions = False
        self._ids: dict[tuple[str, int], tuple[int, str]] = {}
        self._answered: set[tuple[str, int]] = set()
        self._top = 0

    def catch_up(self) -> None:
        """Adds the entries that were committed since the last call to :attr:`indexes`."""
        while self._top < self.cluster.top:
            content = self.cluster.committed_sum(self._top + 1)
            if not content and self._top + 1 in self.cluster.commits:
                return  # The line of the disk that has it is still to come.
            self._top += 1
            if content.strip("0"):
                self.indexes[content].append(self._top)

    def sent_forward(self, t: int, node: Node, line: Fields) -> None:
        """Notes a forward."""
        self.forwards[line["sum"]].append((t, node.name, line["id"], line["to"][0]))
        self._ids.setdefault((node.name, line["id"]), (t, line["sum"]))

    def got_forward(self, t: int, _node: Node, line: Fields) -> None:
        """Notes the arrival of a forward."""
        self.arrivals[line["from"], line["id"]].append(t)

    def got_forward_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that a forward was answered or refused."""
        self._answered.add((node.name, line["id"]))
        if line.get("refused"):
            self.refused.add((node.name, line["id"]))

    def sent_forward_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that a leader refuses a forward."""
        if line.get("refused") and node.role == "leader":
            self.refused_by_leader.add((line["to"][0], line["id"]))

    def reused(self, node: Node, number: int) -> bool:
        """Whether a node had used the id of a forward before its last start."""
        return self._ids.get((node.name, number), (node.started, ""))[0] < node.started

    def on_ack(self, _t: int, _node: Node, line: Fields) -> None:
        """Notes whether clients have sessions."""
        self.has_sessions |= line.get("client") is not None

    def sent_answer(self, t: int, node: Node, line: Fields) -> None:
        """Checks that an answer is about the entry of its own request."""
        index, content = line["index"], line["sum"]
        self.answers[content].append((t, node.name, line))
        there = self.cluster.committed_sum(index)
        if not there or there == content:
            return
        self.catch_up()
        hints = {}
        own = [it for it in self.forwards.get(content, ()) if it[1] == node.name]
        if own and self.reused(node, own[-1][2]):
            hints["reused"] = (
                f"{node.name} had forwarded the write with the id {own[-1][2]}, which it had "
                "already used before its restart."
            )
        elif own and all(it[1:3] not in self._answered for it in own):
            hints[SURE + "unanswered"] = (
                f"{node.name} had forwarded the write, but the answer with its id had not arrived. "
                "So it has used the answer to another forward."
            )
        replaced = [
            term
            for term in self.cluster.leaders
            if self.cluster.entries.get((index, term), ("",))[0] == content
        ]
        if replaced:
            hints["replaced"] = (
                f"The write had been appended at this index in term {replaced[0]}, and an entry of "
                f"term {self.cluster.committed_term(index)} had replaced it."
            )
        elif not hints and (entries := self.indexes.get(content)):
            near = min(entries, key=lambda it: abs(it - index))
            hints["later" if near > index else "earlier"] = (
                f"The write itself is the later entry {near}, so it may have been taken for a "
                "repetition of the other request."
                if near > index
                else f"The write itself is the earlier entry {near}, so the leader has tied the "
                "waiting request to the wrong index."
            )
        self.report(
            causes.WRONG_ANSWER,
            t,
            "A client got the result of another request.",
            f"{node.name} answered a write with the result of entry {index}, which contains a "
            "different request.",
            hints,
        )
