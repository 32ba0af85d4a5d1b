"""Rules for the way of a client's write into the log and back (Ongaro 2014, section 6.3)."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Hint, Rules, hint, names
from harness.traces.shapes import Fields

UNANSWERED = "not answered"


@dataclass(slots=True)
class Forward:
    """A write that a follower has passed on.

    Attributes:
        is_reused: its sender had used the same id before a restart.
        fate: ``not answered``, ``answered`` or ``refused``.
    """

    t: int
    sender: str
    to: str
    is_reused: bool
    arrivals: int = 0
    fate: str = UNANSWERED


class Requests(Rules):
    """A write takes effect once, and its answer says what became of this write.

    Requests are known by their checksums. Only requests with a session are unique.
    """

    def _start(self) -> None:
        self.indexes: defaultdict[str, list[int]] = defaultdict(list)
        """Checksum → the committed entries that have it."""
        self.forwards: defaultdict[str, list[Forward]] = defaultdict(list)
        """Checksum → the forwards that were sent."""
        self.answers: defaultdict[str, list[tuple[int, str, Fields]]] = defaultdict(list)
        """Checksum → the time, node and line of each answer."""
        self.has_sessions = False
        self._ids: defaultdict[tuple[str, int], list[Forward]] = defaultdict(list)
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
        alike = self._ids[node.name, line["id"]]
        is_reused = bool(alike) and alike[0].t < node.started
        alike.append(Forward(t, node.name, names(line["to"]), is_reused))
        self.forwards[line["sum"]].append(alike[-1])

    def got_forward(self, _t: int, _node: Node, line: Fields) -> None:
        """Notes the arrival of a forward."""
        for forward in self._ids[line["from"], line["id"]][-1:]:
            forward.arrivals += 1

    def got_forward_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the first answer to a forward."""
        for forward in self._ids[node.name, line["id"]][-1:]:
            if forward.fate == UNANSWERED:
                forward.fate = "refused" if line.get("refused") else "answered"

    def way(self, content: str, node: str | None, since: float, until: float) -> list[Hint]:
        """What became of the forwards of a write that a node has sent in a period."""
        own = [it for it in self.forwards[content] if it.sender == node and since <= it.t <= until]
        fates = ", then ".join(f"to {it.to} ({it.fate})" for it in own[-3:])
        twice = {it.to for it in own if it.arrivals > 1}
        hints = hint("forwarded", own, f"{node} had forwarded such a write {fates}.")
        hints += hint("duplicated", twice, f"One message reached {names(twice)} more than once.")
        is_reused = any(it.is_reused for it in own)
        return hints + hint("reused", is_reused, f"{node} had used the same id before a restart.")

    def on_ack(self, _t: int, _node: Node, line: Fields) -> None:
        """Notes whether clients have sessions."""
        self.has_sessions |= line.get("client") is not None

    def sent_answer(self, t: int, node: Node, line: Fields) -> None:
        """Checks that an answer is about the entry of its own request."""
        index = line["index"]
        content = line["sum"]
        self.answers[content].append((t, node.name, line))
        committed = self.cluster.committed_sum(index)
        if not committed or committed == content:
            return
        self.catch_up()
        hints = self.way(content, node.name, node.started, t)
        for term in self.cluster.leaders:
            was_there = self.cluster.saved.checksum(index, term) == content
            hints += hint("replaced", was_there, f"The write had had this index in term {term}.")
        nearest = min(self.indexes.get(content, ()), key=lambda it: abs(it - index), default=0)
        hints += hint("elsewhere", nearest, f"The write itself is entry {nearest}.")
        did = f"answered a write with the result of entry {index}, which has another request."
        self.report(Rule.OWN_RESULT, did, hints)
