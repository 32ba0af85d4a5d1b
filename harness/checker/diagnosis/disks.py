"""Rules for what a node stores, and finds again after a restart (Ongaro 2014, section 3.8)."""

from __future__ import annotations

from collections import defaultdict
from itertools import islice

from harness.checker.diagnosis.cluster import Cluster, Fields, Node, log_at_boot
from harness.checker.diagnosis.file_mistakes import losses
from harness.checker.diagnosis.files import VOTED
from harness.checker.diagnosis.rule import Rules, span
from harness.checker.explain.disk_faults import (
    before_start,
    cut_short,
    destroys,
    fault_words,
    ignored_sync,
    may_have_lost_power,
)
from harness.checker.invariants.node import SUM, DurableLog
from harness.core import causes, findings
from harness.core.run import RunRecord

VOTE_CAUSES = (findings.VOTE_CHANGED, findings.TERM_WENT_BACK)


class Disks(Rules):
    """A restarted node has the term, vote, snapshot and entries that it had saved.

    A crash can come between a save and its line in the trace. So the node may also have newer data.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._removed: defaultdict[str, set[tuple[int, int]]] = defaultdict(set)
        """Node → the index and term of each entry that it has removed from its log."""
        self._unsynced: dict[str, int] = {}
        """Node → the first entry that it found at a start, but never reported as synced."""

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Notes removed entries, and checks that new ones have the same content as elsewhere."""
        log, first, sums = node.log, line["from"], line.get("sums", "")
        self._unsynced.pop(node.name, None)
        if first > log.last + 1:
            self.report(
                causes.NOT_ON_DISK,
                t,
                "A node left a gap in the log on its disk.",
                f"{node.name} wrote entry {first}, but never {span(log.last + 1, first - 1)}.",
            )
        follows = [first - 1, *(it[1] for it in line["log"])]
        for (start, _, _), before in zip(line["log"], follows, strict=False):
            if start != before + 1:
                conflict = f" It had to replace its entries from {start} on" * (start <= log.last)
                covered = ", and its log began after a snapshot" * (log.snapshot > 0)
                self.report(
                    causes.LOGS_DIVERGE,
                    t,
                    "The entries in the log of a node are not at the places of their indexes.",
                    f"{node.name} wrote entry {start} directly after entry {before}."
                    + f"{conflict}{covered}." * bool(conflict),
                )
        for index in range(max(first, log.base + 1), log.last + 1):
            self._removed[node.name].add((index, log.term(index) or 0))
        for start, last, term in line["log"] if sums else ():
            for index in range(start, last + 1):
                known = self.cluster.entries.get((index, term))
                if known and known[0] and not sums.startswith(known[0], (index - first) * SUM):
                    self._other_content(t, node, index, term, known[2])

    def _other_content(self, t: int, node: Node, index: int, term: int, writer: str) -> None:
        leader = self.cluster.leaders.get(term)
        did = f"{node.name} wrote entry {index} of term {term} with another content than"
        if leader is not None and leader.node == node.name:
            mechanism = "A leader used an index of its log twice in one term."
            before = "before" if writer == node.name else f"{writer} had got from it"
            evidence = f"{did} {before}.{leader.transferred()}"
        else:
            mechanism = "An entry of a follower differs from the one that the leader has written."
            evidence = f"{did} {writer}. No restart was involved in this write."
        self.report(causes.LOGS_DIVERGE, t, mechanism, evidence)

    def on_snapshot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the index and the term of a snapshot."""
        index, term = line["index"], self.cluster.committed_term(line["index"])
        if term not in (None, line["term"]):
            self.report(
                causes.BAD_SNAPSHOT,
                t,
                "A snapshot has the wrong term for its last entry.",
                f"{node.name} saved a snapshot up to entry {index} with term {line['term']}, but "
                f"this entry is of term {term}.",
            )
        elif index < node.log.snapshot:
            self.report(
                causes.BAD_SNAPSHOT,
                t,
                "A node replaced its snapshot by an older one.",
                f"{node.name} saved a snapshot up to entry {index} after one up to entry "
                f"{node.log.snapshot}.",
            )

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Compares what a server has read from its disk with what it had saved."""
        if not node.booted or line.get("identity", 0) != node.identity:
            self._removed[node.name].clear()
            if node.booted and (line["log"] or line["snapshot"][0]):
                self._new_identity(t, node, log_at_boot(line))
            return
        if line["snapshot"][0] > node.log.snapshot:  # A crash came before the snapshot's line.
            self.on_snapshot(t, node, dict(zip(("index", "term"), line["snapshot"], strict=True)))
        if cut_short(self.record, node.name, t):
            return
        log = log_at_boot(line)
        unsynced = self._unsynced.get(node.name)
        if log.last > node.log.last:
            self._unsynced.setdefault(node.name, node.log.last + 1)
        found = [
            *self._older_snapshot(node, log),
            *self._other_entries(node, log),
            *self._lost_entries(node, log),
            *self._lost_vote(node, line, log),
        ]
        if not found:
            return
        cause, mechanism, _ = found[0]
        evidence = " It also ".join(it for _, _, it in found)
        fault = before_start(self.record, node.name, node.started, t)
        how = fault.resolved.get("how", fault.kind) if fault else None
        if how in ("wipe", "replace"):
            cause = causes.LOST_DISK
            mechanism = "A node that had lost its disk rejoined as the same member."
        hints = {"sync": sync} if (sync := ignored_sync(self.record, node.name, t)) else {}
        if how in ("flip", "misdirect"):
            hints["damage"] = "The server had to refuse the damaged file, but it started."
        elif how in ("power", "mixed") and cause == causes.NOT_ON_DISK:
            hints["power"] = "A power loss removes data that was written, but not really synced."
        power = may_have_lost_power(self.record, node.name, t)
        if cause != causes.LOST_DISK and "damage" not in hints:
            for mistake in islice(losses(node, power=power), 1):
                hints.pop("power", None)
                hints[mistake.mechanism] = " ".join(mistake)
        if not hints.keys() - {"power"} and (unread := _unread(node, log, cause)):
            hints = unread
        if unsynced is not None and unsynced <= log.last + 1 <= node.log.last:
            hints["found"] = (
                "It had found these entries in its log after an earlier crash, and had used them "
                "without a sync."
            )
        after = f"after {fault_words(fault)}, " if fault else ""
        self.report(cause, t, mechanism, f"{after}{node.name} {evidence}", hints)

    def _new_identity(self, t: int, node: Node, log: DurableLog) -> None:
        """Reports a node with data and another identity, unless a fault had emptied its disk."""
        fault = before_start(self.record, node.name, node.started, t)
        if fault is None or not destroys(fault):
            self.report(
                causes.NOT_ON_DISK,
                t,
                "A node took a new identity at a restart although it still had its data, so its "
                "votes and confirmations no longer count.",
                f"{node.name} started with another identity and a log up to entry {log.last}.",
            )

    def _older_snapshot(self, node: Node, log: DurableLog) -> list[tuple[str, str, str]]:
        if max(log.snapshot, log.last) >= node.log.snapshot:
            return []
        now = f"a snapshot up to entry {log.snapshot}" if log.snapshot else "no snapshot"
        return [
            (
                causes.NOT_ON_DISK,
                "A saved snapshot was gone after a restart.",
                f"started with {now}, although it had saved one up to entry {node.log.snapshot}.",
            )
        ]

    def _other_entries(self, node: Node, log: DurableLog) -> list[tuple[str, str, str]]:
        leader = self.cluster.leaders.get(node.term)
        for index, (term, content) in enumerate(
            zip(log.terms, log.sums, strict=True), log.base + 1
        ):
            known, before, _ = self.cluster.entries.get((index, term), ("", None, ""))
            entry = f"entry {index} of term {term}"
            back = node.log.term(index) != term and (index, term) in self._removed[node.name]
            if back and leader is not None and leader.term_at(index) not in (None, term):
                mechanism = (
                    "Entries that a node had removed from its log were back after a restart."
                )
                evidence = f"started with {entry}, which it had removed."
            elif known and content and known != content:
                mechanism = "A log entry had another content after a restart."
                evidence = f"started with another content in {entry} than it had written."
            elif None not in (before, log.term(index - 1)) and before != log.term(index - 1):
                mechanism = "After a restart, a log contained entries that do not belong together."
                what = "a snapshot" if index - 1 == log.snapshot else "an entry"
                evidence = (
                    f"started with {entry} after {what} of term {log.term(index - 1)}, but this "
                    f"entry follows one of term {before}."
                )
                if back or node.log.term(index) == term:
                    evidence += (
                        " It is from the node's old log, so saving or recovering the log does not "
                        "remove the entries after a replaced one."
                    )
            else:
                continue
            return [(causes.LOGS_DIVERGE, mechanism, evidence)]
        return []

    def _lost_entries(self, node: Node, log: DurableLog) -> list[tuple[str, str, str]]:
        old, first = node.log, log.last + 1
        leader = self.cluster.leaders.get(node.term)
        # If the last entry is a new one, it has replaced the missing ones.
        replaced = old.term(log.last) not in (None, log.term(log.last))
        term = old.term(first)
        valid = term in (self.cluster.committed_term(first), leader and leader.term_at(first))
        if first > old.last or replaced or term is None or not valid:
            return []
        rest = f" These are all entries after its snapshot {log.snapshot}." * (
            0 < log.snapshot == log.last
        )
        return [
            (
                causes.NOT_ON_DISK,
                "Entries that a node had reported as synced were gone after a restart.",
                f"started without {span(first, old.last)}, which it had saved.{rest}",
            )
        ]

    def _lost_vote(self, node: Node, line: Fields, log: DurableLog) -> list[tuple[str, str, str]]:
        term, vote = line["term"], line["vote"]
        if term < node.kept_term:
            cause, had = findings.TERM_WENT_BACK, f"it had saved term {node.kept_term}"
        elif term == node.kept_term and node.kept_vote not in (None, vote):
            cause, had = findings.VOTE_CHANGED, f"it had saved a vote for {node.kept_vote}"
        elif log.terms and term < log.terms[-1]:
            cause, had = findings.TERM_WENT_BACK, f"its log has entries of term {log.terms[-1]}"
        else:
            return []
        now = f"a vote for {vote}" if vote else "no vote"
        kept = ""
        if log.last >= node.log.last:
            snapshot = f", with a snapshot up to entry {log.snapshot}" * (log.snapshot > 0)
            kept = f" Its log was complete{snapshot}."
        return [
            (
                cause,
                "The saved term or vote of a node was gone after a restart.",
                f"started in term {term} with {now}, although {had}.{kept}",
            )
        ]


def _unread(node: Node, log: DurableLog, cause: str) -> dict[str, str]:
    """Hints for lost data that is still in a synced file."""
    files, hints = node.files, {}
    if cause == causes.NOT_ON_DISK:
        held = [name for first, last, name in files.entries if first <= log.last + 1 <= last]
        file = files.present.get(held[0]) if held else None
        if file is None or file.passed:
            return {}
        name = held[0]
        if files.recovery:
            hints["recovery"] = (
                f"While it started the time before, it had appended a record to "
                f"{files.recovery[0]}, which may have made the entries invalid."
            )
    elif cause in VOTE_CAUSES and files.vote_is_unwritten:
        return {"unwritten": "It had reported them as saved without writing to any file."}
    elif cause in VOTE_CAUSES and (it := files.synced(VOTED)):
        name = it[0]
    else:
        return {}
    unread = (
        f"For this save, it had appended to {name} and synced it, and the file is still there. So "
        "it wrote wrong or incomplete records, or the recovery does not use them."
    )
    return {"unread": unread, **hints}
