"""Rules for the log of a leader, and for what its messages say about it."""

from __future__ import annotations

from harness.optional.raft_rules.cluster import Leader, Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Hint, Rules, hint, span
from harness.traces.shapes import Fields


class Leaders(Rules):
    """A leader sends its own term, the terms of its own entries, and its own commit index.

    It may step down before the messages of the same step are written.
    """

    def _start(self) -> None:
        self._rounds: dict[int, int] = {}
        """Term → the round of its leader's last append."""

    def _leader(self, node: Node, line: Fields) -> Leader | None:
        """The leadership to which a message belongs. Reports the message if there is none."""
        term = line["term"]
        if node.role == "leader" and term < node.term:
            self.report(Rule.SEND_OWN_TERM, f"led term {node.term}, but sent term {term}.")
            return None
        return self.cluster.led_by(node.name, term)

    def sent_append(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the previous entry and the commit index in an append."""
        leader = self._leader(node, line)
        if leader is None or node.role != "leader":
            return
        self._rounds[leader.term] = line["round"]
        own = leader.term_at(line["prev"])
        if own not in (None, line["prev_term"]):
            did = f"sent term {line['prev_term']} for its entry {line['prev']} of term {own}."
            self.report(Rule.SEND_OWN_LOG, did)
        elif line["commit"] > node.commit:
            did = f"sent the commit index {line['commit']}, but its own was {node.commit}."
            self.report(Rule.SEND_OWN_LOG, did)

    def got_append_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a follower answers a broadcast that has taken place."""
        leader = self.cluster.leadership(node)
        sent = self._rounds.get(line["term"])
        if leader and leader.term == line["term"] and sent is not None and line["round"] > sent:
            did = f"had reached round {sent}, but {line['from']} answered round {line['round']}."
            self.report(Rule.ECHO_ROUND, f"{did} That confirms later reads in advance.")

    def on_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a leader only appends to its log."""
        leader = self.cluster.leadership(node)
        if leader and line["log"] and line["from"] <= node.log.last:
            did = f"led term {node.term}, and overwrote {span(line['from'], node.log.last)}."
            self.report(Rule.APPEND_ONLY, did, failed_transfer(leader))

    def sent_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the last entry of a snapshot."""
        leader = self._leader(node, line)
        term = self.cluster.committed_term(line["index"])
        did = f"sent a snapshot up to entry {line['index']} of term {line['last_term']}"
        if leader and line["index"] < leader.log.snapshot:
            self.report(Rule.NEWEST_SNAPSHOT, f"{did}, but had one up to {leader.log.snapshot}.")
        elif leader and term not in (None, line["last_term"]):
            self.report(Rule.SNAPSHOT_TERM, f"{did}, but this entry is of term {term}.")


def failed_transfer(leader: Leader) -> list[Hint]:
    """The hint that a node still leads after it has begun a transfer."""
    text = f"{leader.node} had begun a transfer to {leader.transfer} in this term, which failed."
    return hint("transfer", leader.transfer, text)
