"""Rules for what a node stores, and finds again after a restart (Ongaro 2014, section 3.8)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from harness.checker.explain.disk_faults import (
    before_start,
    cut_short,
    destroys,
    fault_words,
)
from harness.checker.raft.invariants.terms import newer_term, went_back
from harness.core import findings
from harness.core.faults import Effect
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.elections import ballot
from harness.optional.raft_rules.file_mistakes import losses, whereabouts
from harness.optional.raft_rules.leaders import failed_transfer
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Hint, Rules, hint, span
from harness.traces.node import DurableLog, log_at_boot
from harness.traces.shapes import Fields


class Disks(Rules):
    """A restarted node has the term, vote, snapshot and entries that it had saved.

    A crash can come between a save and its line in the trace. So the node may also have newer data.
    """

    def _start(self) -> None:
        self._removed: defaultdict[str, set[tuple[int, int]]] = defaultdict(set)
        """Node → the index and term of each entry that it has removed from its log."""
        self._unsynced: dict[str, int] = {}
        """Node → the first entry that it found at a start, but never reported as synced."""
        self._unsynced_votes: set[str] = set()
        """The nodes that found such a term or vote."""

    def on_vote(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes that a term and a vote are synced."""
        self._unsynced_votes.discard(node.name)

    def on_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Notes removed entries, and checks that new ones leave no gap."""
        log = node.log
        first = line["from"]
        self._unsynced.pop(node.name, None)
        if first > log.last + 1:
            self.report(Rule.NO_GAPS, f"wrote entry {first} directly after entry {log.last}.")
        previous_ends = [first - 1, *(end for _, end, _ in line["log"])]
        for (start, _, _), before in zip(line["log"], previous_ends, strict=False):
            if start != before + 1:
                did = f"wrote entry {start} directly after entry {before}. {node.summary()}"
                self.report(Rule.LOG_MATCHING, did)
        for index in range(max(first, log.base + 1), log.last + 1):
            self._removed[node.name].add((index, log.term(index) or 0))

    def after_durable(self, _t: int, node: Node, _line: Fields) -> None:
        """Explains new entries that have another content than elsewhere."""
        for index, term, known, new in self.cluster.saved.mismatches:
            if known.sum_differs(new.sum):
                leader = self.cluster.led_by(node.name, term)
                entry = f"{index} of term {term}"
                did = f"wrote entry {entry} with another content than {known.node} had before."
                rule = Rule.APPEND_ONLY if leader else Rule.LOG_MATCHING
                self.report(rule, did, failed_transfer(leader) if leader else ())

    def on_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the index and the term of a snapshot."""
        index = line["index"]
        term = self.cluster.committed_term(line["index"])
        did = f"saved a snapshot up to entry {index} of term {line['term']}"
        if term not in (None, line["term"]):
            self.report(Rule.SNAPSHOT_TERM, f"{did}, but this entry is of term {term}.")
        elif index < node.log.snapshot:
            self.report(Rule.NEWEST_SNAPSHOT, f"{did}, but had one up to {node.log.snapshot}.")

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Compares what a server has read from its disk with what it had saved."""
        if not node.booted:
            return
        log = log_at_boot(line)
        fault = before_start(self.record, node.name, node.started, t)
        if node.has_new_disk(line):
            self._removed[node.name].clear()
            if log.last and not (fault and destroys(fault)):
                did = f"started with another identity and a log up to entry {log.last}."
                self.report(Rule.DURABLE_IDENTITY, did)
            return
        if log.snapshot > node.log.snapshot:  # A crash came before the snapshot's line.
            self.on_snapshot(t, node, {"index": log.snapshot, "term": log.snapshot_term})
        if cut_short(self.record, node.name, t):
            return
        broken = dict(self._differences(node, line, log))
        if broken:
            rule = next(iter(broken))
            did = " It also ".join(broken.values())
            did += f" The restart followed {fault_words(fault)}." if fault else ""
            if fault and fault.nodes_with(Effect.DISK_EMPTIED):
                self.report(Rule.NEW_IDENTITY, did)
            else:
                is_damaged = fault and fault.nodes_with(Effect.DISK_DAMAGED)
                hints = hint("damage", is_damaged, "The server had to refuse the damaged file.")
                hints = hints or self._hints(t, node, rule, log.last + 1)
                self.report(rule, did, hints, dropped=range(log.last + 1, node.log.last + 1))
        if log.last > node.log.last:
            self._unsynced.setdefault(node.name, node.log.last + 1)
        if (line["term"], line["vote"]) != (node.kept_term, node.kept_vote) and not broken:
            self._unsynced_votes.add(node.name)

    def _hints(self, t: int, node: Node, rule: Rule, missing: int) -> list[Hint]:
        """Why saved data is gone. ``missing`` is the index after the log that the server found."""
        if rule in (Rule.DURABLE_TERM, Rule.DURABLE_VOTE):
            was_found = node.name in self._unsynced_votes
        else:
            first_unsynced = self._unsynced.get(node.name)
            was_found = first_unsynced is not None and first_unsynced <= missing <= node.log.last
        text = "It had found this data after an earlier crash, and had never reported it as synced."
        hints = hint("found", was_found, text) + losses(self.record, node, t)
        if hints or rule is Rule.SAME_LOG:
            return hints
        return whereabouts(node.files, missing if rule is Rule.DURABLE_LOG else None)

    def _differences(self, node: Node, line: Fields, log: DurableLog) -> Iterator[tuple[Rule, str]]:
        """The rules that a start breaks, each with its evidence."""
        if log.last < node.log.snapshot:
            yield Rule.DURABLE_LOG, f"started without its snapshot up to entry {node.log.snapshot}."
        if other := next(self._other_entries(node, log), None):
            yield Rule.SAME_LOG, other
        if self._has_lost_entries(node, log):
            yield Rule.DURABLE_LOG, f"started without {span(log.last + 1, node.log.last)}."
        did = f"started with {ballot(line['term'], line['vote'])}, although"
        if kind := went_back((node.kept_term, node.kept_vote), line):
            rule = Rule.DURABLE_VOTE if kind == findings.VOTE_CHANGED else Rule.DURABLE_TERM
            yield rule, f"{did} it had saved {ballot(node.kept_term, node.kept_vote)}."
        elif newest := newer_term(line, log.terms[-1:]):
            yield Rule.DURABLE_TERM, f"{did} its log has entries of term {newest}."

    def _other_entries(self, node: Node, log: DurableLog) -> Iterator[str]:
        """Describes each entry in the ``log`` after a restart that differs from what was saved."""
        leader = self.cluster.leaders.get(node.term)
        for index, term in enumerate(log.terms, log.base + 1):
            known = self.cluster.saved.entries.get((index, term))
            did = f"started with entry {index} of term {term}"
            before = log.term(index - 1)
            came_back = node.log.term(index) != term and (index, term) in self._removed[node.name]
            if came_back and leader is not None and leader.term_at(index) not in (None, term):
                yield f"{did}, which it had removed."
            elif known and known.sum_differs(log.sums[index - log.base - 1]):
                yield f"{did}, but with another content than it had written."
            elif known and known.before_differs(before):
                did += f" after one of term {before}"
                yield f"{did}, but it follows one of term {known.before}."

    def _has_lost_entries(self, node: Node, log: DurableLog) -> bool:
        """Whether the ``log`` after a restart ends before a saved entry that the node must keep.

        The node must keep an entry that is committed, or that its leader has, too.
        """
        first_missing = log.last + 1
        leader = self.cluster.leaders.get(node.term)
        # If the last entry is a new one, it has replaced the missing ones.
        is_replaced = node.log.term(log.last) not in (None, log.term(log.last))
        saved_term = node.log.term(first_missing)
        committed_term = self.cluster.committed_term(first_missing)
        leaders_term = leader.term_at(first_missing) if leader else None
        must_stay = saved_term is not None and saved_term in (committed_term, leaders_term)
        return must_stay and not is_replaced
