"""Each term has at most one leader, and terms, votes and indices never go back."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.checker.checks.results import counted
from harness.checker.invariants.invariant import Invariant
from harness.checker.invariants.node import NodeView, Run
from harness.core import findings


@dataclass(slots=True)
class OneLeader(Invariant):
    """Each term has at most one leader, which has the durable votes of a majority.

    See Ongaro 2014, figure 3.2 ("Election Safety") and section 3.8: a vote is on disk before it is
    sent. Nodes in ``unseen`` have no trace and may have voted for any candidate.

    A node can grant a vote and move to a later term before it saves either. The later term on its
    disk then takes the place of the vote, because it prevents a second vote just as well.
    """

    description = "A term has at most one leader."

    unseen: frozenset[str] = frozenset()
    leaders: dict[int, tuple[str, int]] = field(default_factory=dict)
    votes: dict[tuple[int, str], set[str]] = field(default_factory=dict)
    """(term, candidate) → the nodes with a vote for it on disk."""
    saved: dict[str, int] = field(default_factory=dict)
    """Node → the term on its disk."""

    def voted(self, node: NodeView, term: int, vote: str | None) -> None:
        """Records a vote that a node has saved on its disk."""
        self.saved[node.name] = term
        if vote is not None:
            self.votes.setdefault((term, vote), set()).add(node.name)

    def elected(self, t: int, node: NodeView, term: int) -> None:
        """Checks that a new leader has a majority of the votes, and is the only one in its term."""
        voters = node.configs[-1][1] if node.configs else ()

        def voted() -> int:
            later = {name for name, saved in self.saved.items() if saved > term}
            later = later.difference(*(self.votes.get((term, it), ()) for it in voters))
            return len({*voters} & (self.votes.get((term, node.name), set()) | self.unseen | later))

        def has_majority() -> bool:
            return 2 * voted() > len(voters)

        if voters and not has_majority():
            votes = f"{voted()} of {len(voters)} votes on disk"
            sentence = f"{node.name} became leader of term {term} with {votes}."
            kind = findings.LEADER_WITHOUT_A_MAJORITY
            self.report(kind, sentence, t, node.name, unless=has_majority)
        first, since = self.leaders.setdefault(term, (node.name, t))
        self.checked = len(self.leaders)
        if first != node.name:
            steps = tuple(
                (at, f"{name} became leader of term {term}")
                for name, at in ((first, since), (node.name, t))
            )
            sentence = f"{first} and {node.name} were both leader in term {term}."
            self.report(findings.TWO_LEADERS_IN_ONE_TERM, sentence, t, node.name, steps=steps)

    def words(self) -> str:
        """Says what was checked: ``12 terms with a leader``."""
        return f"{counted(len(self.leaders), 'term')} with a leader"


@dataclass(slots=True)
class MonotonicState(Invariant):
    """Term, vote, commit index and applied index never go back (Ongaro 2014, figure 3.1).

    After a restart, a node must still have the term that it saved, and its vote in that term. Its
    term must not be lower than the term of any entry in its log. It must also not be lower than any
    term in which the node was leader, because a candidate saves its own vote before it counts this
    vote. A node may forget a term that it only knew from messages.

    The commit index and the applied index must not go back between restarts. After a restart, both
    start at the snapshot, so the node applies some entries again. :class:`StateMachineSafety`
    checks that its state is still correct.
    """

    description = "The term, vote, commit index and state of a node never go back."

    def booted(self, t: int, node: NodeView, term: int, vote: str | None, runs: list[Run]) -> None:
        """Checks the term and the vote that a server read from its disk when it started.

        The term must not be lower than that of an entry in the log. ``runs`` are the entries of the
        log.
        """
        self.checked += 1
        newest = max((term for _, _, term in runs), default=0)
        if node.kept_term <= term < newest:
            sentence = (
                f"{node.name} restarted in term {term}, but its log has entries of term {newest}."
            )
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)
        else:
            self._check_saved(t, node, term, vote, "restarted in")

    def voted(self, t: int, node: NodeView, term: int, vote: str | None) -> None:
        """Checks the term and the vote that a node saved."""
        self.checked += 1
        self._check_saved(t, node, term, vote, "saved")

    def _check_saved(self, t: int, node: NodeView, term: int, vote: str | None, did: str) -> None:
        """Compares a term and a vote with those that the node had before."""
        if term < node.kept_term:
            sentence = f"{node.name} {did} term {term}, but had been in term {node.kept_term}."
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)
        elif term == node.kept_term and node.kept_vote not in (None, vote):
            now = "no vote" if vote is None else f"a vote for {vote}"
            sentence = (
                f"{node.name} {did} term {term} with {now}, but had voted for {node.kept_vote} "
                "in this term."
            )
            self.report(findings.VOTE_CHANGED, sentence, t, node.name)

    def entered(self, t: int, node: NodeView, term: int) -> None:
        """Reports a violation if a node goes back to an earlier term."""
        self.checked += 1
        if term < node.term:
            sentence = f"{node.name} went from term {node.term} back to term {term}."
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)

    def committed(self, t: int, node: NodeView, index: int, term: int) -> None:
        """Reports a violation if a node's commit index goes back or is beyond its log."""
        self.checked += 1
        if index < node.commit:
            sentence = f"The commit index of {node.name} went from {node.commit} back to {index}."
            self.report(findings.COMMIT_INDEX_WENT_BACK, sentence, t, node.name)
        elif index > 0 and term == 0:
            sentence = f"{node.name} committed entry {index}, which is not in its log."
            self.report(findings.COMMIT_BEYOND_THE_LOG, sentence, t, node.name)

    def applied(self, t: int, node: NodeView, index: int) -> None:
        """Reports a violation if the applied index of a node goes back."""
        self.checked += 1
        if index < node.applied:
            sentence = f"The applied index of {node.name} went from {node.applied} back to {index}."
            self.report(findings.STATE_WENT_BACK, sentence, t, node.name)

    def words(self) -> str:
        """Says what was checked: ``300 terms, votes and indices``."""
        return f"{self.checked:,} terms, votes and indices"
