"""Checks that logs match, and that committed entries never change (Ongaro 2014, figure 3.2).

By :class:`LogMatching`, the last entry of a log determines all entries before it. So if
:class:`LeaderCompleteness` knows the index and term of one committed entry, it also knows all
committed entries before it.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.checker.anomalies.results import counted
from harness.checker.raft.invariants.invariant import Invariant, Step
from harness.checker.raft.saved import Elected
from harness.core import findings
from harness.traces.node import NodeView
from harness.traces.shapes import Fields


class LogMatching(Invariant):
    """Entries with the same index and term are the same, and so are all entries before them.

    It is enough that every (index, term) has the same content and the same predecessor on all
    disks. By induction, the logs are then the same back to the first entry or a snapshot.
    """

    name = "log-matching"
    description = "If two logs have the same entry at an index, all entries before it are equal."

    def after_boot(self, t: int, node: NodeView, _line: Fields) -> None:
        """Checks the entries that a server has read from its disk."""
        self.after_durable(t, node, {"from": node.log.base + 1})

    def after_durable(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the entries that a node has written."""
        log, name, start = node.log, node.name, line["from"]
        self.checked += log.last - start + 1
        if "" in log.sums[start - log.base - 1 :]:
            self.lacks = "traces of version 1 do not contain checksums of the entries"
        for index, term, known, new in self.saved.mismatches:
            entry = f"entry {index} of term {term}"
            where = "before" if known.node == name else f"on {known.node}"
            if known.sum_differs(new.sum):
                sentence = f"{entry.capitalize()} has a different content on {name} than {where}."
            else:
                sentence = (
                    f"{entry.capitalize()} follows an entry of term {new.before} on {name}, but "
                    f"followed one of term {known.before} {where}."
                )
            steps = ((known.t, known.node, f"wrote {entry}"), (t, name, "wrote a different one"))
            self.report(findings.LOGS_DO_NOT_MATCH, sentence, steps=steps)

    def words(self) -> str:
        """Says what was checked: ``120 entries on disks``."""
        return f"{counted(self.checked, 'entry', 'entries')} on disks"


@dataclass(frozen=True, slots=True)
class Commitment:
    """A committed entry: its term, and the first term in which it is known to be committed."""

    term: int
    settled: int
    node: str
    t: int

    def step(self, index: int) -> Step:
        """The commit as a step of a proof."""
        return self.t, self.node, f"committed entry {index} of term {self.term}"


@dataclass(slots=True)
class LeaderCompleteness(Invariant):
    """Committed entries never change.

    - All leaders of later terms have them.
    - No other entry is committed at the same index.
    - A node that knows that an entry is committed does not remove it.
    - A committed entry on a disk is still there after a restart. Nodes in ``torn`` are exempt,
      because a fault truncated their disks and a server cannot notice that.

    It is no violation if a node has other entries on disk that it does *not* regard as committed. A
    leader that was cut off has such entries. A lower commit index after a restart is no violation
    either, because the commit index is not durable.
    """

    name = "leader-completeness"
    description = "A committed entry never changes, and every later leader has it."

    entries: dict[int, Commitment] = field(default_factory=dict)
    top: int = 0

    def after_commit(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks a new commit index, or the index of a new snapshot."""
        self.committed(t, node, line["index"], line["term"])

    after_snapshot = after_commit

    def after_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the snapshot with which a server has started."""
        self.committed(t, node, *line["snapshot"])

    def committed(self, t: int, node: NodeView, index: int, term: int) -> None:
        """Notes that a node regards all entries up to this one as committed.

        Reports a violation if a different entry was committed at the same index, or if the leader
        of a later term lacked one of the entries.
        """
        if index < 1 or term < 1:
            return
        self.checked += 1
        settled = max(node.term, term)
        known = self.entries.get(index)
        if known is not None and known.term == term:
            if settled < known.settled:
                self.entries[index] = Commitment(term, settled, known.node, known.t)
                self._look_back(t, index, settled)
            return
        at, term_here, first = index, term, None
        while at > 0:
            known = self.entries.get(at)
            if known is not None:
                if known.term != term_here:
                    self._changed(t, node, at, term_here, known)
                break
            self.entries[at] = Commitment(term_here, settled, node.name, t)
            first = at
            before = self.saved.lineage(at, term_here, at - 1)
            if before is None:
                break
            at, term_here = at - 1, before
        self.top = max(self.top, index)
        if first is not None:
            self._look_back(t, first, settled)

    def _changed(self, t: int, node: NodeView, index: int, term: int, known: Commitment) -> None:
        sentence = (
            f"{node.name} committed an entry of term {term} at index {index}, where {known.node} "
            f"had committed one of term {known.term}."
        )
        steps = (known.step(index), (t, node.name, f"committed entry {index} of term {term}"))
        kind = findings.COMMITTED_ENTRY_CHANGED
        self.report(kind, sentence, steps=steps, entry=(index, known.term))

    def on_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if a restarted server no longer has a committed entry on its disk.

        ``node.log`` is still the log before the restart.
        """
        if node.has_new_disk(line):
            return
        last = max([line["snapshot"][0], *(last for _, last, _ in line["log"])])
        for index in range(last + 1, min(self.top, node.log.last) + 1):
            known = self.entries.get(index)
            # Before the entry was committed, the node was allowed to remove it.
            if known is None or known.t + self.cluster.uncertainty_ns > t:
                continue
            if node.name not in self.torn and node.log.term(index) == known.term:
                sentence = (
                    f"{node.name} restarted without entry {index}, which was committed and on its "
                    "disk."
                )
                self.report(findings.COMMITTED_ENTRY_FORGOTTEN, sentence)
                return

    def after_role(self, t: int, node: NodeView, _line: Fields) -> None:
        """Reports a violation if a new leader lacks a committed entry.

        The leader's log is already on disk, because the node requested votes with this log.
        """
        if node.role != "leader":
            return
        log, term = node.log, node.term
        self.checked += 1
        missing = None
        for index in range(self.top, log.snapshot, -1):
            known = self.entries.get(index)
            if known is None or known.settled >= term:
                continue
            if log.term(index) == known.term:
                break  # by log matching, all earlier entries match too
            missing = index
        if missing is not None:
            self._lacks(t, self.saved.elections[-1], missing)

    def _look_back(self, t: int, index: int, settled: int) -> None:
        """Checks whether past leaders had an entry that is now known to be committed.

        It was committed in term ``settled``, so all leaders of later terms must have it.
        """
        known = self.entries[index]
        for leader in self.saved.elections:
            if leader.term <= settled or index <= leader.snapshot:
                continue
            last_term, last = leader.end
            if index > last or self.saved.lineage(last, last_term, index) not in (None, known.term):
                self._lacks(t, leader, index)

    def _lacks(self, t: int, leader: Elected, index: int) -> None:
        known = self.entries[index]
        entry = f"entry {index} of term {known.term}"
        sentence = (
            f"{leader.node} became leader of term {leader.term} without {entry}, which was "
            f"committed in term {known.settled}."
        )
        steps = (known.step(index), (leader.t, leader.node, f"became leader of term {leader.term}"))
        kind, lacking = findings.LEADER_LACKS_A_COMMITTED_ENTRY, (index, known.term)
        self.report(kind, sentence, at=(t, leader.node), steps=sorted(steps), entry=lacking)

    def on_durable(self, t: int, node: NodeView, line: Fields) -> None:
        """Reports a violation if a node removes an entry that it regards as committed."""
        log, start, runs = node.log, line["from"], line["log"]
        for index in range(max(start, log.base + 1), min(node.commit, log.last) + 1):
            known = self.entries.get(index)
            if known is None or log.term(index) != known.term:
                continue
            if not any(first <= index <= last and term == known.term for first, last, term in runs):
                entry = f"entry {index} of term {known.term}"
                sentence = f"{node.name} removed {entry}, although it knew that it was committed."
                steps = (known.step(index), (t, node.name, "removed it"))
                kind = findings.COMMITTED_ENTRY_WAS_DROPPED
                self.report(kind, sentence, steps=steps, entry=(index, known.term))
                return

    def words(self) -> str:
        """Says what was checked: ``120 committed entries and 3 elections``."""
        entries = f"{len(self.entries):,} committed entries"
        return f"{entries} and {counted(len(self.saved.elections), 'election')}"
