"""PreVote: before a node starts an election, it asks the other nodes whether it would win."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import takewhile

from harness.checker.anomalies.results import listed
from harness.checker.raft.invariants.invariant import Invariant
from harness.checker.raft.invariants.majority import majority
from harness.core import findings
from harness.core.wording import counted
from harness.traces.node import NodeView
from harness.traces.shapes import Fields

UNSEEN_TERMS = 5
"""Elections in this many terms are a violation if no majority has seen these terms.

A single one is no violation, because it can happen to a correct node: the node wins the pre-vote,
and is cut off before its requests for votes arrive. In one of several thousand runs with corrupted
messages, this happened to a node three times in a row.
"""


@dataclass(slots=True)
class _Election:
    at_ns: int
    candidate: str
    term: int
    majority: int
    seen_by: set[str]
    """The nodes that have had this term or a higher one since the election began."""


@dataclass(slots=True)
class PreVote(Invariant):
    """No node starts elections without a successful pre-vote (Ongaro 2014, section 9.6).

    Without pre-votes, a minority that is cut off increases its term again and again. When it
    reconnects, its high term makes the leader step down, and the cluster loses time. With
    pre-votes, a node needs the consent of a majority for each new term. So several terms in a row
    that no majority has seen are a violation.
    """

    name = "pre-vote"
    description = "A node starts an election only after a successful pre-vote."

    candidacies: int = 0
    _unseen: dict[int, _Election] = field(default_factory=dict)
    """Term → its first election, until a majority has seen the term."""
    _heard: list[tuple[int, str, int]] = field(default_factory=list)
    """(time, node, term) of each event that shows that a node has seen a term."""

    def after_role(self, t: int, node: NodeView, line: Fields) -> None:
        """Counts the terms with an election that no majority has seen.

        Reports a violation if there are :data:`UNSEEN_TERMS` of them. Called when a node becomes
        follower, candidate or leader in a term.
        """
        self.checked += 1
        term, role = node.term, node.role
        self.on_vote(t, node, line)
        if role == "leader":
            self._unseen = {n: it for n, it in self._unseen.items() if n > term}
        voters = self.cluster.voters(node)
        if role != "candidate" or len(voters) == 1:
            return
        self.candidacies += 1
        election = _Election(t, node.name, term, majority(len(voters)), {node.name})
        if term in self._unseen or self._may_be_seen(election):
            return
        self._unseen[term] = election
        if len(self._unseen) == UNSEEN_TERMS:
            found = [*self._unseen.values()]
            names = listed(sorted({it.candidate for it in found}))
            terms = listed([*map(str, sorted(self._unseen))])
            self.report(
                findings.NO_PRE_VOTE,
                f"{names} started elections in terms {terms} without a pre-vote: no majority had "
                "seen these terms.",
                steps=tuple(
                    (it.at_ns, it.candidate, f"became candidate in term {it.term}") for it in found
                ),
                unless=lambda: any(map(self._may_be_seen, found)),
            )

    def _may_be_seen(self, election: _Election) -> bool:
        """Whether a majority had the term or a higher one, at times that may be after its start."""
        since = election.at_ns - self.cluster.uncertainty_ns
        recent = takewhile(lambda it: it[0] > since, reversed(self._heard))
        election.seen_by.update(name for _, name, term in recent if term >= election.term)
        return len(election.seen_by) >= election.majority

    def on_vote(self, t: int, node: NodeView, line: Fields) -> None:
        """Notes that a node has seen a term, and thereby the earlier ones."""
        name, term = node.name, line["term"]
        self._heard.append((t, name, term))
        for election in [it for it in self._unseen.values() if it.term <= term]:
            election.seen_by.add(name)
            if len(election.seen_by) >= election.majority:
                del self._unseen[election.term]

    def on_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Forgets a node's candidacies when its server starts, and notes the server's term."""
        self._unseen = {n: it for n, it in self._unseen.items() if it.candidate != node.name}
        self.on_vote(t, node, line)

    def words(self) -> str:
        """Says what was checked: ``12 candidacies``."""
        return counted(self.candidacies, "candidacy", "candidacies")
