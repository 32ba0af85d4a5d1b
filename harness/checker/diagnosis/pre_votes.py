"""Explains elections without a successful pre-vote (Ongaro 2014, section 9.6)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.rule import Rules, names
from harness.core import findings
from harness.core.run import RunRecord


class PreVotes(Rules):
    """A node raises its term only after a majority has agreed, or the leader has asked for it."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._granted: defaultdict[tuple[str, int], set[str]] = defaultdict(set)
        self._asked: set[tuple[str, int]] = set()

    def got_vote_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a pre-vote."""
        if line["pre"]:
            self._granted[node.name, line["term"]].add(line["from"])

    def sent_vote(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a pre-vote has succeeded before a request for real votes."""
        key, voters = (node.name, line["term"]), self.cluster.voters(node)
        granted = (self._granted[key] | {node.name}) & {*voters}
        if line["pre"]:
            self._asked.add(key)
        elif not line["transfer"] and 2 * len(granted) <= len(voters):
            mechanism, why = "Candidates skip the pre-vote.", "It had not asked for pre-votes."
            if key in self._asked:
                mechanism = "A node started an election although its pre-vote had no majority."
                why = f"Of {len(voters)} voters, only {names(granted)} had agreed."
            evidence = f"{node.name} asked for votes in term {line['term']}. {why}"
            self.report(findings.NO_PRE_VOTE, t, mechanism, evidence)
