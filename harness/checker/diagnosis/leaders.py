"""Rules for the log of a leader, and for what its messages say about it."""

from __future__ import annotations

from harness.checker.diagnosis.cluster import Cluster, Fields, Leader, Node
from harness.checker.diagnosis.rule import Rules, span
from harness.core import causes
from harness.core.run import RunRecord


class Leaders(Rules):
    """A leader sends its own term, the terms of its own entries, and its own commit index.

    It may step down before the messages of the same step are written.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._rounds: dict[int, int] = {}
        """Term → the round of its leader's last append."""

    def _leader(self, t: int, node: Node, line: Fields) -> Leader | None:
        """The leadership to which a message belongs. Reports the message if there is none."""
        leader, term = self.cluster.leaders.get(line["term"]), line["term"]
        if node.role == "leader" and term < node.term:
            swapped = "The message had this term as the last term of the snapshot instead."
            self.report(
                causes.CHANGED_MESSAGE,
                t,
                "A leader sent a message with another term than its own.",
                f"{node.name} led term {node.term}, and sent a message “{line['kind']}” with term "
                f"{term}.",
                {"swapped": swapped} if line.get("last_term") == node.term else {},
            )
            return None
        return leader if leader is not None and leader.node == node.name else None

    def sent_append(self, t: int, node: Node, line: Fields) -> None:
        """Checks the previous entry and the commit index in an append."""
        leader = self._leader(t, node, line)
        if leader is None or node.role != "leader":
            return
        self._rounds[leader.term] = line["round"]
        own = leader.term_at(line["prev"])
        if own not in (None, line["prev_term"]):
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A leader named the wrong term for the entry before an append.",
                f"{node.name} sent term {line['prev_term']} for entry {line['prev']}, which is of "
                f"term {own} in its log.",
            )
        elif line["commit"] > node.commit:
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A leader sent its followers a commit index that it had not reached.",
                f"{node.name} sent the commit index {line['commit']}, but its own was "
                f"{node.commit}.",
            )

    def got_append_ok(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a follower answers a broadcast that has taken place."""
        leader, sent = self.cluster.leadership(node), self._rounds.get(line["term"])
        if leader and leader.term == line["term"] and sent is not None and line["round"] > sent:
            after = f"{line['from']} had been sent a snapshot, whose pieces also carry a round."
            self.report(
                causes.OLD_LEADER,
                t,
                "A follower answered a round of heartbeats that its leader had not sent yet, so "
                "it confirms later reads in advance.",
                f"{line['from']} answered round {line['round']}, but {node.name} had only reached "
                f"round {sent}.",
                {"snapshot": after} if line["from"] in leader.snapshots else {},
            )

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a leader only appends to its log."""
        leader = self.cluster.leadership(node)
        if leader and line["log"] and line["from"] <= node.log.last:
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A leader removed entries from its own log, and used their indexes again.",
                f"{node.name} led term {node.term}, and overwrote its "
                f"{span(line['from'], node.log.last)}. Its commit index was {node.commit}.",
                {"transfer": leader.transferred().strip()} if leader.transfers else {},
            )

    def sent_snapshot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the last entry of a snapshot."""
        leader, term = self._leader(t, node, line), self.cluster.committed_term(line["index"])
        if leader and line["index"] < leader.log.snapshot:
            own = "It had got that one from another leader, and not taken it itself."
            self.report(
                causes.BAD_SNAPSHOT,
                t,
                "A leader sends an outdated snapshot instead of its newest one.",
                f"{node.name} sent a snapshot up to entry {line['index']}, but at its election it "
                f"had one up to entry {leader.log.snapshot}.",
                {"installed": own} if node.installed == leader.log.snapshot else {},
            )
        elif leader and term not in (None, line["last_term"]):
            self.report(
                causes.BAD_SNAPSHOT,
                t,
                "A snapshot has the wrong term for its last entry.",
                f"{node.name} sent a snapshot up to entry {line['index']} with term "
                f"{line['last_term']}, but this entry is of term {term}.",
            )
