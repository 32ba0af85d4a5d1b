"""The entries, votes, leaders and states of a run. The invariants and the rules both read them."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

from harness.traces.node import NodeView
from harness.traces.shapes import Fields


@dataclass(slots=True)
class SavedEntry:
    """An entry on the disk of ``node`` since time ``t``.

    Attributes:
        sum: its checksum. Empty if the trace has none.
        before: the term of the previous entry. None if it is unknown.
    """

    sum: str
    before: int | None
    node: str
    t: int

    def sum_differs(self, checksum: str) -> bool:
        """Whether both checksums are known, and differ."""
        return self.sum != checksum and "" not in (self.sum, checksum)

    def before_differs(self, term: int | None) -> bool:
        """Whether the terms of both previous entries are known, and differ."""
        return self.before != term and None not in (self.before, term)


@dataclass(frozen=True, slots=True)
class Elected:
    """The log and the voters of a leader when it was elected."""

    term: int
    node: str
    t: int
    snapshot: int
    end: tuple[int, int]
    voters: tuple[str, ...]


@dataclass(slots=True)
class State:
    """The state of a node after an entry.

    Attributes:
        loaded: the index of the last snapshot from which the node got its state, or 0.
        how: the way in which it got this snapshot, as a clause.
    """

    fingerprint: str
    node: str
    t: int
    loaded: int = 0
    how: str = ""


class Saved:
    """Collects what the nodes save. It must be the first observer of the traces.

    Attributes:
        entries: (index, term) → the first copy of this entry.
        votes: (term, candidate) → the nodes that have saved a vote for it.
        elections: all elections that a node has won, in order.
        leaders: term → the first of them.
        states: index → the first state that :meth:`other_state` got for it.
        mismatches: the entries of the last ``boot`` or ``durable`` line that violate log matching,
            each as its index, its term, the first copy and the new copy.
    """

    def __init__(self) -> None:
        self.entries: dict[tuple[int, int], SavedEntry] = {}
        self.votes: defaultdict[tuple[int, str], set[str]] = defaultdict(set)
        self.elections: list[Elected] = []
        self.leaders: dict[int, Elected] = {}
        self.states: dict[int, State] = {}
        self.mismatches: list[tuple[int, int, SavedEntry, SavedEntry]] = []

    def after_role(self, t: int, node: NodeView, _line: Fields) -> None:
        """Notes a new leader."""
        if node.role == "leader":
            voters = node.configs[-1][1] if node.configs else ()
            leader = Elected(node.term, node.name, t, node.log.snapshot, node.end, voters)
            self.elections.append(leader)
            self.leaders.setdefault(node.term, leader)

    def other_leader(self, term: int, node: str) -> Elected | None:
        """The first leader of a term, unless it is this node."""
        first = self.leaders.get(term)
        return first if first and first.node != node else None

    def other_state(self, index: int, state: State) -> State | None:
        """Notes a state after an entry. Returns the first state after this entry, if it differs."""
        first = self.states.setdefault(index, state)
        return first if first.fingerprint != state.fingerprint else None

    def after_vote(self, _t: int, node: NodeView, _line: Fields) -> None:
        """Notes a vote."""
        if node.kept_vote is not None:
            self.votes[node.kept_term, node.kept_vote].add(node.name)

    def after_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Notes what a server has read from its disk."""
        self.after_vote(t, node, line)
        self.after_durable(t, node, {"from": node.log.base + 1})

    def after_durable(self, t: int, node: NodeView, line: Fields) -> None:
        """Notes new entries, and compares the others with their first copies."""
        log, entries, start = node.log, self.entries, line["from"]
        first, before = log.base + 1, log.term(start - 1)
        self.mismatches.clear()
        for place in range(start - first, len(log.terms)):
            index, term, checksum = first + place, log.terms[place], log.sums[place]
            known = entries.get((index, term))
            if known is None or known.sum != checksum or known.before != before:
                new = SavedEntry(checksum, before, node.name, t)
                if known and (known.sum_differs(checksum) or known.before_differs(before)):
                    self.mismatches.append((index, term, known, new))
                elif known is None or known.before is None:
                    entries[index, term] = new
            before = term

    def checksum(self, index: int, term: int) -> str:
        """The checksum of an entry. Empty if it is unknown."""
        entry = self.entries.get((index, term))
        return entry.sum if entry else ""

    def lineage(self, index: int, term: int, until: int) -> int | None:
        """The term of entry ``until`` in the logs that contain the later entry (index, term).

        It is the same in all of these logs. None if it is unknown.
        """
        term_here: int | None = term
        while index > until and term_here is not None:
            entry = self.entries.get((index, term_here))
            term_here = None if entry is None else entry.before
            index -= 1
        return term_here
