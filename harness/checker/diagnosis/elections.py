"""Rules for terms, votes and elections (Ongaro 2014, sections 3.3, 3.4 and 3.6.1)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.rule import STEP_NS, WEAK, Rules, names
from harness.core import causes, findings
from harness.core.run import RunRecord

FEW_VOTES = "A candidate became leader without the votes of a majority."
NO_VOTER = "answered without being a voter"
ITSELF = "itself"
EMPTIED = "answered after losing the disk, which makes a node a new one"


class Elections(Rules):
    """A node votes once in a term and only for a current log. A leader has a majority."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._saved: defaultdict[tuple[int, str], set[str]] = defaultdict(set)
        """(term, candidate) → the nodes that have saved a vote for it."""
        self._granted: defaultdict[tuple[int, str], list[str]] = defaultdict(list)
        """(term, candidate) → the sender of each vote that it has received."""
        self._others: defaultdict[tuple[int, str], dict[str, set[str]]] = defaultdict(dict)
        """(term, candidate) → what else it has received as a candidate → the senders."""
        self._pre_votes: defaultdict[tuple[int, str], list[str]] = defaultdict(list)
        """(term, candidate) → the sender of each pre-vote for this term."""
        self._ends: dict[tuple[int, str], tuple[int, int]] = {}
        """(term, candidate) → the end of its log."""
        self._newer: dict[str, tuple[int, str]] = {}
        """Leader → a newer term that a voter has sent to it, and this voter."""
        self._asked: set[tuple[str, int, str]] = set()
        """(node, term, candidate) for each candidate or leader that a node has heard of."""
        self._transfers: set[tuple[int, str]] = set()
        """(term, candidate) for each election that a leader had asked for."""
        self._voters: dict[int, tuple[str, ...]] = {}
        self._vote_is_from_disk: set[str] = set()
        """The nodes that have saved no term or vote since their start."""

    def on_boot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the vote on the disk."""
        self._newer.pop(node.name, None)
        self._vote_is_from_disk.add(node.name)
        if line["vote"] is not None:
            self._saved[line["term"], line["vote"]].add(node.name)

    def on_vote(self, t: int, node: Node, line: Fields) -> None:
        """Checks a vote that a node has saved."""
        term, vote = line["term"], line["vote"]
        if term == node.kept_term and node.kept_vote not in (None, vote):
            now = "no vote" if vote is None else f"a vote for {vote}"
            hints = {"running": "It had been running since that vote."}
            if node.name in self._vote_is_from_disk:
                hints = {"restart": "It had restarted in between, with that vote on its disk."}
            if node.kept_vote == node.name and node.role == "candidate":
                hints["candidate"] = "It was still a candidate, so it also counted its own vote."
            if (term, vote) in self._transfers:
                hints["transfer"] = f"{vote} had asked for the vote because of a transfer."
            self.report(
                findings.VOTE_CHANGED,
                t,
                "A node forgot or changed its vote within a term.",
                f"{node.name} saved {now} in term {term}, although it had voted for "
                f"{node.kept_vote} in this term.",
                hints,
            )
        self._vote_is_from_disk.discard(node.name)
        if vote is None:
            return
        self._saved[term, vote].add(node.name)
        is_new = (term, vote) != (node.kept_term, node.kept_vote)
        if is_new and self.cluster.has_messages and (node.name, term, vote) not in self._asked:
            kept = f"That is its vote of term {node.kept_term}, which a new term must clear."
            self.report(
                findings.VOTE_CHANGED,
                t,
                "A node saved a vote that no candidate had asked for.",
                f"{node.name} saved a vote for {vote} in term {term}.",
                {"kept": kept} if vote == node.kept_vote else {},
            )
        end = self._ends.get((term, vote))
        # Entries of this term came after the vote, even if a snapshot has saved them before it.
        if vote != node.name and end is not None and end < node.end < (term, 0):
            hints = {"shorter": "The last terms are equal, so the lengths had to decide."}
            if end[0] < node.end[0]:
                longer = "The candidate's log is not shorter, but its last term is older."
                hints = {"longer": longer} if end[1] >= node.end[1] else {}
            if (term, vote) in self._transfers:
                hints["transfer"] = f"{vote} had asked for the vote because of a transfer."
            if 0 < node.log.snapshot == node.log.last:
                hints["snapshot"] = f"The whole log of {node.name} was in its snapshot."
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A node voted for a candidate whose log was older than its own.",
                f"{node.name} voted for {vote} in term {term}. Its log ended with "
                f"{_entry(node.end)}, and that of {vote} with {_entry(end)}.",
                hints,
                unless=lambda: self._ends[term, vote] >= node.end,
            )

    def on_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Notes entries that a candidate had received before, and has saved only now."""
        if node.role == "candidate" and line["log"]:
            _, last, term = line["log"][-1]
            self._ends[node.term, node.name] = term, last

    def got_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a request for a vote."""
        if not line["pre"]:
            self._asked.add((node.name, line["term"], line["from"]))
        if line["transfer"]:
            self._transfers.add((line["term"], line["from"]))

    def sent_vote(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a candidate describes its log correctly."""
        claimed = line["last_term"], line["last"]
        if node.role == "candidate" and line["term"] == node.term == node.kept_term:
            self._ends[node.term, node.name] = node.end
            if claimed > node.end and (line["last"] <= node.log.last or claimed[0] >= node.term):
                self.report(
                    causes.LOGS_DIVERGE,
                    t,
                    "A candidate claimed a newer log than it had on disk.",
                    f"{node.name} asked for votes in term {node.term} with {_entry(claimed)}, "
                    f"but its log ended with {_entry(node.end)}.",
                )
            self._ends[node.term, node.name] = max(claimed, node.end)

    def sent_vote_ok(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a vote is on disk before it is sent."""
        term, (candidate,) = line["term"], line["to"]
        if line["pre"] or node.name in self._saved[term, candidate] or node.kept_term > term:
            return
        kept = f"a vote for {node.kept_vote}" if node.kept_vote else "no vote"
        only = "The term was saved, but the vote within this term was not."
        self.report(
            findings.VOTE_CHANGED,
            t,
            "A node granted a vote that it had not saved to disk.",
            f"{node.name} sent its vote in term {term} to {candidate}, while its disk had term "
            f"{node.kept_term} and {kept}.",
            {"only the vote": only} if node.kept_term == term else {},
        )

    def got_vote_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a vote or pre-vote."""
        if line["pre"]:
            self._pre_votes[line["term"], node.name].append(line["from"])
        elif line["term"] < node.term:
            self._note_other(node, "granted a vote of an earlier term", line)
        else:
            self._granted[line["term"], node.name].append(line["from"])

    def got_vote_no(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a refused vote."""
        self._note_other(node, "refused the vote", line)

    def _note_other(self, node: Node, what: str, line: Fields) -> None:
        if node.role == "candidate":
            self._others[node.term, node.name].setdefault(what, set()).add(line["from"])

    def on_role(self, t: int, node: Node, line: Fields) -> None:
        """Checks a change of the role or the term."""
        term, role = line["term"], line["role"]
        self._newer.pop(node.name, None)
        if term < node.term and t - node.started < STEP_NS:
            hints = {"snapshot": "That is the term of its snapshot."}
            self.report(
                findings.TERM_WENT_BACK,
                t,
                "A server began in an earlier term than the one that it had read from its disk.",
                f"{node.name} restarted with term {node.term} on its disk, but used term {term}.",
                hints if term == node.log.snapshot_term else {},
            )
        elif term < node.term:
            self.report(
                findings.TERM_WENT_BACK,
                t,
                "A running node went back to an earlier term.",
                f"{node.name} went from term {node.term} to term {term} without a restart.",
            )
        elif role == "candidate":
            self._asked.add((node.name, term, node.name))
            self._ends[term, node.name] = node.end
        elif role == "leader" and node.role == "leader" and term > node.term:
            self.report(
                findings.LEADER_WITHOUT_A_MAJORITY,
                t,
                "A leader did not step down when it learned of a newer term.",
                f"{node.name}, the leader of term {node.term}, took over term {term} and remained "
                "leader without an election.",
            )
        elif role == "leader":
            self._elected(t, node, term)

    def _elected(self, t: int, node: Node, term: int) -> None:
        cluster, key = self.cluster, (term, node.name)
        voters = cluster.voters(node)
        lost = cluster.emptied(node, voters)

        def votes() -> set[str]:
            return {node.name, *(self._granted if cluster.has_messages else self._saved)[key]}

        def valid() -> set[str]:
            unseen = {it for it in voters if it not in self.record.traces}
            return (votes() | unseen) & {*voters} - {*lost}

        def has_majority() -> bool:
            return 2 * len(valid()) > len(voters)

        if not has_majority():
            more = {
                **self._others[key],
                NO_VOTER: votes() - {*voters, node.name},
                EMPTIED: votes() & {*lost},
            }
            hints = hints_of(more, valid(), len(voters))
            if node.name not in voters and 2 * (len(valid()) + 1) > len(voters):
                hints[ITSELF] = counts_itself(node)
            # The first pre-votes have made it a candidate, so only later ones are suspect.
            late = {*self._pre_votes[key][len(voters) // 2 :]} - valid()
            if 2 * len(valid() | late) > len(voters):
                hints[WEAK + "pre-vote"] = (
                    f"It would have a majority if it counted the late pre-vote of {names(late)}."
                )
            twice = {it for it in valid() if self._granted[key].count(it) > 1}
            if twice and 2 * (len(self._granted[key]) + 1) > len(voters):
                hints["twice"] = f"The vote of {names(twice)} had arrived more than once."
            self.report(
                findings.LEADER_WITHOUT_A_MAJORITY,
                t,
                FEW_VOTES,
                f"{node.name} became leader of term {term} with the votes of only "
                f"{len(valid())} of {len(voters)} voters ({names(valid())}).",
                hints,
                unless=has_majority,
            )
        first = self._voters.setdefault(term, voters)
        other = cluster.leaders.get(term)
        if other and other.node != node.name and {*first} != {*voters} and has_majority():
            self.report(
                findings.TWO_LEADERS_IN_ONE_TERM,
                t,
                "Two nodes won one election, because they had different configurations.",
                f"{node.name} became leader of term {term} among the voters {names(voters)}. "
                f"{other.node} had won this term among {names(first)}.",
            )

    def got_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the leader of a term, and that a leader has learned of a newer term."""
        self._asked.add((node.name, line["term"], line["from"]))  # Some servers vote for it.
        newer = node.role == "leader" and line["term"] > node.term
        if newer and line["from"] in self.cluster.voters(node):
            self._newer[node.name] = line["term"], line["from"]

    got_append_no = got_append

    def sent_append(self, t: int, node: Node, _line: Fields) -> None:
        """Checks that a leader has stepped down after it learned of a newer term."""
        if node.name in self._newer:
            term, sender = self._newer.pop(node.name)
            self.report(
                findings.LEADER_WITHOUT_A_MAJORITY,
                t,
                "A leader ignored a newer term and did not step down.",
                f"{node.name} continued to lead term {node.term} after a message of term {term} "
                f"from {sender}.",
            )


def hints_of(more: dict[str, set[str]], valid: Collection[str], voters: int) -> dict[str, str]:
    """Says which nodes would complete a majority if they were counted wrongly.

    ``more`` maps what nodes did, as a clause, to these nodes. ``valid`` are the nodes that count.
    """
    extra = {what: nodes - {*valid} for what, nodes in more.items()}
    hints = {
        what: f"It would have a majority if it counted {names(nodes)}, which had {what}."
        for what, nodes in extra.items()
        if 2 * (len(valid) + len(nodes)) > voters
    }
    return hints | (
        {WEAK + "half": "That is exactly half of the voters."} if 2 * len(valid) == voters else {}
    )


def counts_itself(node: Node) -> str:
    """The hint for a node that would have a majority if it was a voter."""
    return f"{node.name} was no voter in its own configuration, but seems to have counted itself."


def _entry(end: tuple[int, int]) -> str:
    return f"entry {end[1]} of term {end[0]}"
