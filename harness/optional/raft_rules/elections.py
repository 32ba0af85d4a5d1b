"""Rules for terms, votes and elections (Ongaro 2014, sections 3.3, 3.4, 3.6.1 and 9.6)."""

from __future__ import annotations

from collections import defaultdict

from harness.checker.raft.invariants.majority import is_majority
from harness.checker.raft.invariants.terms import decrease, went_back
from harness.core import findings
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.quorums import miscounted, share
from harness.optional.raft_rules.rule import Rules, hint, names
from harness.traces.shapes import Fields


class Elections(Rules):
    """A node votes once in a term and only for a current log. A leader has a majority."""

    def _start(self) -> None:
        self._granted: defaultdict[tuple[int, str], list[str]] = defaultdict(list)
        """(term, candidate) → the sender of each vote that it has received."""
        self._others: defaultdict[tuple[int, str], dict[str, set[str]]] = defaultdict(dict)
        """(term, candidate) → why an answer does not count → the senders."""
        self._pre_votes: defaultdict[tuple[int, str], list[str]] = defaultdict(list)
        """(term, candidate) → the sender of each pre-vote for this term."""
        self._polls: set[tuple[int, str]] = set()
        """(term, candidate) for each request for pre-votes."""
        self._ends: dict[tuple[int, str], tuple[int, int]] = {}
        """(term, candidate) → the end of its log."""
        self._newer: dict[str, tuple[int, str]] = {}
        """Leader → a newer term that a voter has sent to it, and this voter."""
        self._asked: set[tuple[str, int, str]] = set()
        """(node, term, candidate) for each candidate or leader that a node has heard of."""
        self._transfers: set[tuple[int, str]] = set()
        """(term, candidate) for each election that a leader had asked for."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Forgets what a node had only in memory."""
        self._newer.pop(node.name, None)

    def on_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Checks a vote that a node has saved."""
        term = line["term"]
        vote = line["vote"]
        kept = (node.kept_term, node.kept_vote)
        did = f"saved {ballot(term, vote)}. Before, it had {ballot(*kept)}."
        hints = hint("transfer", (term, vote) in self._transfers, "The election was a transfer.")
        if went_back(kept, line) == findings.VOTE_CHANGED:
            self.report(Rule.ONE_VOTE, did, hints)
        if vote is None:
            return
        is_new = (term, vote) != kept
        if is_new and self.cluster.has_messages and (node.name, term, vote) not in self._asked:
            self.report(Rule.VOTE_ON_REQUEST, did)
        candidates_end = self._ends.get((term, vote))
        if vote == node.name or candidates_end is None:
            return
        # Entries of this term came after the vote, even if a snapshot has saved them before it.
        if candidates_end < node.end < (term, 0):
            did = f"voted for {vote} in term {term}. Its log ended with {_entry(node.end)}, "
            did += f"and that of {vote} with {_entry(candidates_end)}."
            _, candidates_last = candidates_end
            is_as_long = candidates_last >= node.log.last
            hints = hints + hint("longer", is_as_long, "The older log is not shorter.")
            hints += hint("snapshot", not node.log.terms, "Its whole log was in its snapshot.")
            self.report(Rule.UP_TO_DATE, did, hints, lambda: self._ends[term, vote] >= node.end)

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

    def sent_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a candidate describes its log correctly."""
        claimed = line["last_term"], line["last"]
        if node.role == "candidate" and line["term"] == node.term == node.kept_term:
            # A candidate may have received further entries of earlier terms, and not saved them.
            may_be_unsaved = line["last"] > node.log.last and line["last_term"] < node.term
            if claimed > node.end and not may_be_unsaved:
                did = f"asked for votes with {_entry(claimed)}, but had only {_entry(node.end)}."
                self.report(Rule.SEND_OWN_LOG, did)
            self._ends[node.term, node.name] = max(claimed, node.end)

    def sent_vote_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a vote is on disk before it is sent."""
        term = line["term"]
        if line["pre"] or node.kept_term > term:
            return
        kept = ballot(node.kept_term, node.kept_vote)
        for to in line["to"]:
            if node.name not in self.cluster.saved.votes[term, to]:
                self.report(Rule.SAVE_VOTE, f"sent {ballot(term, to)}, but its disk had {kept}.")

    def got_vote_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a vote or pre-vote."""
        if line["pre"]:
            self._pre_votes[line["term"], node.name].append(line["from"])
        elif line["term"] < node.term:
            self._note_other(node, "old-term", line)
        else:
            self._granted[line["term"], node.name].append(line["from"])

    def got_vote_no(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a refused vote."""
        self._note_other(node, "refused", line)

    def _note_other(self, node: Node, what: str, line: Fields) -> None:
        if node.role == "candidate":
            self._others[node.term, node.name].setdefault(what, set()).add(line["from"])

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Checks a change of the role or the term."""
        term = line["term"]
        role = line["role"]
        self._newer.pop(node.name, None)
        if decrease(node, line):
            self.report(Rule.TERM_GROWS, f"went from term {node.term} to term {term}.")
        elif role == "candidate":
            self._asked.add((node.name, term, node.name))
            self._ends[term, node.name] = node.end
        elif role == "leader" and node.role == "leader" and term > node.term:
            self.report(Rule.STEP_DOWN, f"led term {node.term}, then {term} without an election.")
        elif role == "leader":
            self._elected(node, term)

    def _elected(self, node: Node, term: int) -> None:
        """Checks that a new leader had the votes of a majority, and is the only one of its term."""
        cluster = self.cluster
        key = (term, node.name)
        voters = cluster.voters(node)
        lost = cluster.emptied(node, voters)

        def votes() -> set[str]:
            known = self._granted if cluster.has_messages else cluster.saved.votes
            return {node.name, *known[key]}

        def valid() -> set[str]:
            """The votes that count. A voter without a trace is assumed to have voted."""
            untraced = {voter for voter in voters if voter not in self.record.traces}
            return (votes() | untraced) & ({*voters} - {*lost})

        has_won = is_majority(valid(), voters)
        if not has_won:
            others = {"no-voter": votes() - {*voters}, "emptied": votes() & {*lost}}
            # The first pre-votes have made it a candidate, so only later ones are suspect.
            others["pre-vote"] = {*self._pre_votes[key][len(voters) // 2 :]}
            hints = miscounted(self._others[key] | others, valid(), len(voters))
            twice = {it for it in valid() if self._granted[key].count(it) > 1}
            hints += hint("twice", twice, f"The vote of {names(twice)} had arrived more than once.")
            did = f"became leader of term {term} with the votes of {share(valid(), voters)}."
            self.report(Rule.ELECTION_QUORUM, did, hints, lambda: is_majority(valid(), voters))
        other = cluster.saved.other_leader(term, node.name)
        if other and has_won:
            other_voters = {*(other.voters or cluster.nodes)}
            if other_voters != {*voters}:
                did = f"won term {term} among the voters {names(voters)}"
                did += f", and {other.node} among {names(other_voters)}."
                self.report(Rule.ONE_LEADER, did)

    def got_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the leader of a term, and that a leader has learned of a newer term."""
        self._asked.add((node.name, line["term"], line["from"]))  # Some servers vote for it.
        newer = node.role == "leader" and line["term"] > node.term
        if newer and line["from"] in self.cluster.voters(node):
            self._newer[node.name] = line["term"], line["from"]

    got_append_no = got_append

    def sent_append(self, _t: int, node: Node, _line: Fields) -> None:
        """Checks that a leader has stepped down after it learned of a newer term."""
        if node.name in self._newer:
            term, sender = self._newer.pop(node.name)
            did = f"still led term {node.term} after a message of term {term} from {sender}."
            self.report(Rule.STEP_DOWN, did)


class PreVotedElections(Elections):
    """A node also raises its term only if a majority has agreed, or the leader has asked for it."""

    def sent_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Checks that a pre-vote has succeeded before a request for real votes."""
        super().sent_vote(_t, node, line)
        key = (line["term"], node.name)
        voters = self.cluster.voters(node)
        granted = {node.name, *self._pre_votes[key]} & {*voters}
        if line["pre"]:
            self._polls.add(key)
        elif not line["transfer"] and not is_majority(granted, voters):
            did = f"began term {line['term']} with the pre-votes of {share(granted, voters)}."
            hints = hint("skipped", key not in self._polls, "It had not asked for pre-votes.")
            self.report(Rule.PRE_VOTE, did, hints)


def ballot(term: int, vote: str | None) -> str:
    """A term and a vote: ``a vote for n1 in term 3``."""
    return f"a vote for {vote} in term {term}" if vote else f"no vote in term {term}"


def _entry(end: tuple[int, int]) -> str:
    return f"entry {end[1]} of term {end[0]}"
