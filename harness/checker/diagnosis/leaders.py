"""The rule that the messages of a leader describe its own term and log."""

from __future__ import annotations

from harness.checker.diagnosis.cluster import Fields, Leader, Node
from harness.checker.diagnosis.rule import Rules
from harness.core import causes


class Leaders(Rules):
    """A leader sends its own term, the terms of its own entries, and its own commit index.

    It may step down before the messages of the same step are written.
    """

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

    def sent_snapshot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the term of a snapshot's last entry."""
        term = self.cluster.committed_term(line["index"])
        if self._leader(t, node, line) and term not in (None, line["last_term"]):
            self.report(
                causes.BAD_SNAPSHOT,
                t,
                "A snapshot has the wrong term for its last entry.",
                f"{node.name} sent a snapshot up to entry {line['index']} with term "
                f"{line['last_term']}, but this entry is of term {term}.",
            )
