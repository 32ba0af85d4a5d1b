"""Each term has at most one leader, and terms, votes and indices never go back."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.checker.anomalies.results import counted
from harness.checker.raft.invariants.invariant import Invariant
from harness.core import findings
from harness.traces.node import NodeView
from harness.traces.shapes import Fields

Vote = tuple[int, str | None]
"""A term, and the vote in it."""


@dataclass(slots=True)
class OneLeader(Invariant):
    """Each term has at most one leader, which has the durable votes of a majority.

    See Ongaro 2014, figure 3.2 ("Election Safety") and section 3.8: a vote is on disk before it is
    sent. Nodes in ``unseen`` have no trace and may have voted for any candidate.

    A node can grant a vote and move to a later term before it saves either. The later term on its
    disk then takes the place of the vote, because it prevents a second vote just as well.
    """

    name = "one-leader"
    description = "A term has at most one leader."

    leaders: dict[int, tuple[str, int]] = field(default_factory=dict)
    votes: dict[tuple[int, str], set[str]] = field(default_factory=dict)
    """(term, candidate) → the nodes with a vote for it on disk."""

    def after_vote(self, _t: int, node: NodeView, _line: Fields) -> None:
        """Records a vote that a node has saved on its disk."""
        if node.kept_vote is not None:
            self.votes.setdefault((node.kept_term, node.kept_vote), set()).add(node.name)

    after_boot = after_vote

    def after_role(self, t: int, node: NodeView, _line: Fields) -> None:
        """Checks that a new leader has a majority of the votes, and is the only one in its term."""
        if node.role != "leader":
            return
        term = node.term
        voters = node.configs[-1][1] if node.configs else ()

        def voted() -> int:
            later = {it.name for it in self.cluster.nodes.values() if it.kept_term > term}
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
                (at, name, f"became leader of term {term}")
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

    name = "monotonic-state"
    description = "The term, vote, commit index and state of a node never go back."

    led: dict[str, int] = field(default_factory=dict)
    """Node → the last term that it has led since it saved a term."""

    def on_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the term and the vote that a server read from its disk when it started.

        The term must not be lower than that of an entry in the log.
        """
        self.checked += 1
        kept = self._take_promise(node)
        kept = (0, None) if node.has_new_disk(line) else kept
        term, newest = line["term"], max((term for _, _, term in line["log"]), default=0)
        if kept[0] <= term < newest:
            sentence = (
                f"{node.name} restarted in term {term}, but its log has entries of term {newest}."
            )
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)
        else:
            self._check_saved(t, node, line, kept, "restarted in")

    def on_vote(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the term and the vote that a node saved."""
        self.checked += 1
        self._check_saved(t, node, line, self._take_promise(node), "saved")

    def _take_promise(self, node: NodeView) -> Vote:
        """What a node must remember. A leader has saved its term, even if the trace lacks this."""
        led = self.led.pop(node.name, node.kept_term)
        return (led, None) if led > node.kept_term else (node.kept_term, node.kept_vote)

    def _check_saved(self, t: int, node: NodeView, line: Fields, kept: Vote, did: str) -> None:
        """Compares a term and a vote with those that the node had before."""
        term, vote, (kept_term, kept_vote) = line["term"], line["vote"], kept
        if term < kept_term:
            sentence = f"{node.name} {did} term {term}, but had been in term {kept_term}."
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)
        elif term == kept_term and kept_vote not in (None, vote):
            now = "no vote" if vote is None else f"a vote for {vote}"
            sentence = (
                f"{node.name} {did} term {term} with {now}, but had voted for {kept_vote} "
                "in this term."
            )
            self.report(findings.VOTE_CHANGED, sentence, t, node.name)

    def on_role(self, t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if a node goes back to an earlier term."""
        self.checked += 1
        term: int = line["term"]
        if line["role"] == "leader":
            self.led[node.name] = max(term, self.led.get(node.name, term))
        if term < node.term:
            sentence = f"{node.name} went from term {node.term} back to term {term}."
            self.report(findings.TERM_WENT_BACK, sentence, t, node.name)

    def on_commit(self, t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if a node's commit index goes back or is beyond its log."""
        self.checked += 1
        if (index := line["index"]) < node.commit:
            sentence = f"The commit index of {node.name} went from {node.commit} back to {index}."
            self.report(findings.COMMIT_INDEX_WENT_BACK, sentence, t, node.name)
        elif index > 0 and line["term"] == 0:
            sentence = f"{node.name} committed entry {index}, which is not in its log."
            self.report(findings.COMMIT_BEYOND_THE_LOG, sentence, t, node.name)

    def on_apply(self, t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if the applied index of a node goes back."""
        self.checked += 1
        if (index := line["index"]) < node.applied:
            sentence = f"The applied index of {node.name} went from {node.applied} back to {index}."
            self.report(findings.STATE_WENT_BACK, sentence, t, node.name)

    def words(self) -> str:
        """Says what was checked: ``300 terms, votes and indices``."""
        return f"{self.checked:,} terms, votes and indices"
