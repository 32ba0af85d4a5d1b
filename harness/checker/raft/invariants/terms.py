"""Each term has at most one leader, and terms, votes and indices never go back."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from harness.checker.anomalies.results import counted
from harness.checker.raft.invariants.invariant import Invariant
from harness.checker.raft.invariants.majority import is_majority
from harness.core import findings
from harness.traces.node import NodeView
from harness.traces.shapes import Fields

Vote = tuple[int, str | None]
"""A term, and the vote in it."""


_GROWING = {
    "role": (findings.TERM_WENT_BACK, "{} went from term {} back to term {}."),
    "commit": (findings.COMMIT_INDEX_WENT_BACK, "The commit index of {} went from {} back to {}."),
    "apply": (findings.STATE_WENT_BACK, "The applied index of {} went from {} back to {}."),
}
"""An event → the finding and the sentence for a :func:`decrease`."""


def decrease(node: NodeView, line: Fields) -> tuple[int, int] | None:
    """The old and the new term or index, if a ``role``, ``commit`` or ``apply`` line lowers it."""
    old = {"role": node.term, "commit": node.commit, "apply": node.applied}[line["e"]]
    new = line["term" if line["e"] == "role" else "index"]
    return (old, new) if new < old else None


def newer_term(boot: Fields, terms: Iterable[int]) -> int | None:
    """The highest of the terms of some entries, if a server starts in a lower term."""
    return max((term for term in terms if term > boot["term"]), default=None)


def went_back(kept: Vote, line: Fields) -> str | None:
    """The finding if a ``boot`` or ``vote`` line takes back a saved term or vote."""
    term, vote = kept
    if line["term"] == term and vote not in (None, line["vote"]):
        return findings.VOTE_CHANGED
    return findings.TERM_WENT_BACK if line["term"] < term else None


class OneLeader(Invariant):
    """Each term has at most one leader, which has the durable votes of a majority.

    See Ongaro 2014, figure 3.2 ("Election Safety") and section 3.8: a vote is on disk before it is
    sent. Nodes in ``unseen`` have no trace and may have voted for any candidate.

    A node can grant a vote and move to a later term before it saves either. The later term on its
    disk then takes the place of the vote, because it prevents a second vote just as well.
    """

    name = "one-leader"
    description = "A term has at most one leader."

    def after_role(self, t: int, node: NodeView, _line: Fields) -> None:
        """Checks that a new leader has a majority of the votes, and is the only one in its term."""
        if node.role != "leader":
            return
        term, votes = node.term, self.saved.votes
        voters = self.saved.elections[-1].voters

        def voted() -> set[str]:
            later = {name for name, other in self.cluster.nodes.items() if other.kept_term > term}
            later = later.difference(*(votes[term, candidate] for candidate in voters))
            return {*voters} & (votes[term, node.name] | self.unseen | later)

        if voters and not is_majority(voted(), voters):
            share = f"{len(voted())} of {len(voters)} votes on disk"
            sentence = f"{node.name} became leader of term {term} with {share}."
            kind = findings.LEADER_WITHOUT_A_MAJORITY
            self.report(kind, sentence, unless=lambda: is_majority(voted(), voters))
        self.checked = len(self.saved.leaders)
        if first := self.saved.other_leader(term, node.name):
            did = f"became leader of term {term}"
            steps = (first.t, first.node, did), (t, node.name, did)
            sentence = f"{first.node} and {node.name} were both leader in term {term}."
            self.report(findings.TWO_LEADERS_IN_ONE_TERM, sentence, steps=steps)

    def words(self) -> str:
        """Says what was checked: ``12 terms with a leader``."""
        return f"{counted(self.checked, 'term')} with a leader"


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

    def on_boot(self, _t: int, node: NodeView, line: Fields) -> None:
        """Checks the term and the vote that a server read from its disk when it started.

        The term must not be lower than that of an entry in the log.
        """
        self.checked += 1
        kept = self._take_promise(node)
        kept = (0, None) if node.has_new_disk(line) else kept
        term, newest = line["term"], newer_term(line, (term for _, _, term in line["log"]))
        if newest and kept[0] <= term:
            sentence = (
                f"{node.name} restarted in term {term}, but its log has entries of term {newest}."
            )
            self.report(findings.TERM_WENT_BACK, sentence)
        else:
            self._check_saved(node, line, kept, "restarted in")

    def on_vote(self, _t: int, node: NodeView, line: Fields) -> None:
        """Checks the term and the vote that a node saved."""
        self.checked += 1
        self._check_saved(node, line, self._take_promise(node), "saved")

    def _take_promise(self, node: NodeView) -> Vote:
        """What a node must remember. A leader has saved its term, even if the trace lacks this."""
        led = self.led.pop(node.name, node.kept_term)
        return (led, None) if led > node.kept_term else (node.kept_term, node.kept_vote)

    def _check_saved(self, node: NodeView, line: Fields, kept: Vote, did: str) -> None:
        """Compares a term and a vote with those that the node had before."""
        if kind := went_back(kept, line):
            how = f", but had been in term {kept[0]}"
            if kind == findings.VOTE_CHANGED:
                now = "no vote" if line["vote"] is None else f"a vote for {line['vote']}"
                how = f" with {now}, but had voted for {kept[1]} in this term"
            self.report(kind, f"{node.name} {did} term {line['term']}{how}.")

    def after_role(self, _t: int, node: NodeView, _line: Fields) -> None:
        """Notes a term that a node leads."""
        if node.role == "leader":
            self.led[node.name] = max(node.term, self.led.get(node.name, node.term))

    def _check_growth(self, _t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if a term or an index goes back, or a commit is beyond the log."""
        self.checked += 1
        if numbers := decrease(node, line):
            kind, sentence = _GROWING[line["e"]]
            self.report(kind, sentence.format(node.name, *numbers))
        elif line["e"] == "commit" and line["index"] > 0 and line["term"] == 0:
            sentence = f"{node.name} committed entry {line['index']}, which is not in its log."
            self.report(findings.COMMIT_BEYOND_THE_LOG, sentence)

    on_role = on_commit = on_apply = _check_growth

    def words(self) -> str:
        """Says what was checked: ``300 terms, votes and indices``."""
        return f"{self.checked:,} terms, votes and indices"
