"""Explains elections without a successful pre-vote (Ongaro 2014, section 9.6)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.diagnosis.cluster import Cluster, Node
from harness.checker.diagnosis.properties import Rule
from harness.checker.diagnosis.quorums import share
from harness.checker.diagnosis.rule import Rules, hint
from harness.core.run import RunRecord
from harness.traces.shapes import Fields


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

    def sent_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a pre-vote has succeeded before a request for real votes."""
        key, voters = (node.name, line["term"]), self.cluster.voters(node)
        granted = (self._granted[key] | {node.name}) & {*voters}
        if line["pre"]:
            self._asked.add(key)
        elif not line["transfer"] and 2 * len(granted) <= len(voters):
            did = f"began term {line['term']} with the pre-votes of {share(granted, voters)}."
            hints = hint("skipped", key not in self._asked, "It had not asked for pre-votes.")
            self.report(Rule.PRE_VOTE, did, hints)
