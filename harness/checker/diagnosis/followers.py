"""Rules for what a follower does with the entries of its leader (Ongaro 2014, section 3.5)."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from math import inf

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.rule import STEP_NS, Rules, span
from harness.core import causes
from harness.core.run import RunRecord

KEPT = "A follower kept an entry that conflicts with the leader's, instead of replacing it on disk."
UNCHECKED = "A follower accepted an append although its previous entry differs from the leader's."
UNCOMPARED = (
    "A follower advanced its commit index over entries that it had not compared with the leader's."
)


@dataclass(slots=True)
class Heard:
    """What a follower has received from the leader of one term since its start.

    Attributes:
        compared: the highest index up to which a message has shown that the logs agree.
        commit: the highest commit index of the leader.
        confirmed: the highest index that the follower has confirmed.
        offered: the indexes of the entries in messages that fit the follower's log.
        last: the last append.
        fitted: whether the last append fitted the follower's log.
        overlapping: the ends of the appends that began below the follower's commit index.
        agreed: previous index of an append → the last entry up to it that the follower certainly
            shared with the leader when the append came.
    """

    compared: int = 0
    commit: int = 0
    confirmed: int = 0
    offered: range = range(0)
    last: Fields | None = None
    fitted: bool = True
    overlapping: set[int] = field(default_factory=set)
    agreed: dict[int, int] = field(default_factory=dict)


@dataclass(slots=True)
class Follower:
    """What a follower has received since its start.

    ``senders`` are the terms of the leaders whose entries it has taken since its last save.
    ``stale`` is an append of an earlier term, if no other entries have arrived since the last save.
    ``step`` has the messages that the node has received since it last sent or saved something.
    ``compacted`` is the time of its last save if that had only a snapshot. ``piece`` is the index
    of the last snapshot that it was sent.
    """

    terms: defaultdict[int, Heard] = field(default_factory=lambda: defaultdict(Heard))
    may_commit: int = 0
    senders: set[int] = field(default_factory=set)
    stale: Fields | None = None
    compacted: float = -inf
    piece: int = 0
    step: list[Fields] = field(default_factory=list)

    @property
    def unsaved(self) -> bool:
        """Whether it may have entries in memory that are not on its disk yet."""
        return bool(self.senders)


class Followers(Rules):
    """A follower confirms and commits only the leader's entries, and removes only conflicts."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._of: defaultdict[str, Follower] = defaultdict(Follower)
        self._known: dict[str, int] = {}
        """Node → its commit index before its last start, which it may have saved."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Forgets what a node had only in memory."""
        self._known[node.name] = max(node.commit, self._known.get(node.name, 0))
        self._of[node.name] = Follower(may_commit=self._known[node.name])

    def on_message(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the messages of a step."""
        step = self._of[node.name].step
        if "to" in line:
            step.clear()
        else:
            step.append(line)
            node.stepped_down &= node.role == "leader"

    def got_append(self, _t: int, node: Node, line: Fields) -> None:
        """Notes how far an append shows that the logs agree."""
        own, prev = self._of[node.name], line["prev"]
        if line["term"] < node.term:
            own.stale = line if line["entries"] and not own.unsaved else own.stale
            return
        heard, end = own.terms[line["term"]], prev + line["entries"]
        heard.last, heard.commit = line, max(heard.commit, line["commit"])
        if prev < max(node.commit, own.may_commit):
            heard.overlapping.add(end)
        agreed = 0 if own.unsaved else self._agreed(node, line)
        heard.agreed[prev] = min(agreed, heard.agreed.get(prev, agreed))
        heard.fitted = (
            prev <= max(heard.compared, node.commit)
            or node.log.term(prev) == line["prev_term"]
            or self._may_be_unsaved(node, prev, line["prev_term"])
        )
        if heard.fitted:
            heard.compared = max(heard.compared, end)
            if line["entries"]:
                first = min(heard.offered.start, prev + 1) if heard.offered else prev + 1
                heard.offered = range(first, max(heard.offered.stop, end + 1))
                own.stale = None
                own.senders.add(line["term"])
        own.may_commit = max(own.may_commit, min(heard.compared, heard.commit))

    def _agreed(self, node: Node, line: Fields) -> int:
        """The last entry up to the previous one of an append that is on both disks, or 0."""
        prev, leader = line["prev"], self.cluster.leaders.get(line["term"])
        if node.log.term(prev) == line["prev_term"]:
            return int(prev)
        indexes = range(min(prev - 1, node.log.last), node.log.snapshot, -1) if leader else ()
        return next((it for it in indexes if leader and leader.term_at(it) == node.log.term(it)), 0)

    def _may_be_unsaved(self, node: Node, index: int, term: int) -> bool:
        """Whether a node may have an entry in memory that is not on its disk yet."""
        leaders, own = self.cluster.leaders, self._of[node.name]
        if term in leaders and leaders[term].node == node.name and index > node.log.last:
            return True
        return own.unsaved and any(
            index in heard.offered and (it not in leaders or leaders[it].term_at(index) == term)
            for it, heard in own.terms.items()
        )

    def got_snapshot(self, _t: int, node: Node, line: Fields) -> None:
        """Notes that a follower may have all entries of a snapshot."""
        index, term = line["index"], line["last_term"]
        self._of[node.name].piece = index
        has = node.log.term(index) == term or self._may_be_unsaved(node, index, term)
        if line["term"] >= node.term and (line["done"] or has or index <= node.commit):
            own = self._of[node.name]
            heard = own.terms[line["term"]]
            heard.compared = max(heard.compared, index)
            own.may_commit, own.stale = max(own.may_commit, index), None

    def on_snapshot(self, t: int, node: Node, _line: Fields) -> None:
        """Notes a save."""
        self._of[node.name].compacted = t

    def on_commit(self, t: int, node: Node, line: Fields) -> None:
        """Checks a commit of a follower."""
        index, term, own = line["index"], line["term"], self._of[node.name]
        leader, writer = self.cluster.leaders.get(node.term), self.cluster.leaders.get(term)
        as_leader = (
            writer is not None and writer.node == node.name and self._was_leading(node, index)
        )
        if node.role == "leader" or as_leader or index <= node.commit:
            return
        if self._commits_without_append(t, node, index) or leader is None:
            return
        theirs, heard = leader.term_at(index), own.terms[node.term]
        differs = bool(term and theirs) and term != theirs
        entries = f" Its entry {index} is of term {term}, the leader's of term {theirs}." * differs
        did = f"{node.name} committed entry {index}"
        snapshots = {(it["index"], it["last_term"]) for it in own.step if it["kind"] == "snapshot"}
        if differs and (index, theirs) in snapshots and node.log.term(index) == term:
            mechanism = (
                "A follower kept its own entries instead of installing a snapshot, although its "
                "entry at the end of the snapshot has another term."
            )
            evidence = f"{did} when it got the snapshot up to this entry.{entries}"
            self.report(causes.LOGS_DIVERGE, t, mechanism, evidence)
        elif self.cluster.has_messages and index > own.may_commit and heard.last is not None:
            if index > heard.commit:
                mechanism = "A follower committed more entries than its leader had allowed."
                evidence = f"{did}, but {leader.node} had sent it a commit index of {heard.commit}."
                self.report(causes.LOGS_DIVERGE, t, mechanism, evidence + entries)
                return
            last = heard.last
            how = "ended" if heard.fitted else "failed the consistency check"
            at = last["prev"] + last["entries"] * heard.fitted
            hints = {
                how: f"The last append {how} at entry {at}, with commit index {last['commit']}."
            }
            evidence = (
                f"{did}, but the messages of {leader.node} had shown only that the logs "
                "agree up to "
                f"entry {max(heard.compared, node.commit)}.{entries}"
            )
            self.report(causes.LOGS_DIVERGE, t, UNCOMPARED, evidence, hints)
        elif differs and not self._has_had(node, index, term):
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "The log in the memory of a node has an entry at the wrong index.",
                f"{did} with term {term}. It had neither saved nor been sent such an entry there, "
                f"and the leader's is of term {theirs}.",
            )
        elif differs and index > heard.compared:
            mechanism = "A follower committed an entry that differs from the leader's."
            self.report(causes.LOGS_DIVERGE, t, mechanism, f"{did}.{entries}")
        elif differs and index in heard.offered:
            evidence = f"{did} after {leader.node} had sent it another one.{entries}"
            self.report(causes.LOGS_DIVERGE, t, KEPT, evidence)

    def _has_had(self, node: Node, index: int, term: int) -> bool:
        """Whether an entry can be in the log of a node, rightly or not."""
        senders = self._of[node.name].senders
        is_unsaved = any(
            it.term_at(index) == term
            for it in self.cluster.leaders.values()
            if it.term in senders or (it.node == node.name and node.stepped_down)
        )
        return node.log.term(index) == term or is_unsaved or not self.cluster.has_messages

    def _commits_without_append(self, t: int, node: Node, index: int) -> bool:
        """Reports a commit index that comes from another source than an append, if it does."""
        own = self._of[node.name]
        if not self.cluster.has_messages or index <= own.may_commit or node.stepped_down:
            return False
        did = f"{node.name} raised its commit index from {node.commit} to {index}"
        others = [it for it in own.step if it["kind"] not in ("append", "snapshot")]
        reads = [it for it in others if it["kind"] == "read-ok" and it["index"] >= index]
        hints = {"all": "That is its whole log."} if index == node.log.last else {}
        if not any(it.last or it.compared for it in own.terms.values()) and not own.step:
            mechanism = "After a start, a node took entries for committed without a leader's word."
            evidence = f"{did}, although no leader had reached it since its start."
        elif old := [
            it
            for it in own.step
            if it["kind"] == "append" and it["term"] < node.term and it["commit"] >= index
        ]:
            mechanism = "A follower accepted an append from the leader of an earlier term."
            evidence = (
                f"{did} when it was in term {node.term} and got an append of term "
                f"{old[-1]['term']} from {old[-1]['from']}."
            )
        elif reads:
            mechanism = (
                "A follower took a read index for its commit index, although it had not compared "
                "its log with the leader's up to there."
            )
            evidence = f"{did} when it got the read index {reads[-1]['index']}."
        elif len(others) == len(own.step):
            mechanism = "A follower advanced its commit index without an append of its leader."
            evidence = f"{did}. Its leaders had allowed only {max(own.may_commit, node.commit)}."
            hints |= {
                it["kind"]: f"It was handling a message “{it['kind']}” from {it['from']}."
                for it in others
            }
        else:
            return False
        self.report(causes.LOGS_DIVERGE, t, mechanism, evidence, hints)
        return True

    def _was_leading(self, node: Node, index: int) -> bool:
        """Whether a follower may have made a commit as the leader, just before it stepped down."""
        leader = self.cluster.leaders.get(node.term)
        replaced = leader is not None and leader.node != node.name and index > leader.log.last
        return node.stepped_down and not replaced

    def sent_append_ok(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a follower has on disk what it confirms."""
        index, term, own = line["index"], line["term"], self._of[node.name]
        heard, leader = own.terms[term], self.cluster.leaders.get(term)
        if index <= heard.confirmed or term < node.term or leader is None:
            return
        heard.confirmed = index
        theirs, ours = leader.term_at(index), node.log.term(index)
        if index <= node.log.snapshot or (ours is not None and theirs in (None, ours)):
            return
        did = f"{node.name} confirmed entry {index} to {leader.node}"
        has = f"its disk had an entry of term {ours} there, and the leader one of term {theirs}"
        if ours is None:
            has = f"the log on its disk ended with entry {node.log.last}"
        if index > max(heard.compared, node.commit):
            mechanism = "A follower confirmed more entries than it had compared with the leader's."
            if (
                not heard.fitted
                and heard.last
                and index == heard.last["prev"] + heard.last["entries"]
            ):
                mechanism = UNCHECKED
            evidence = (
                f"{did}, but {has}. The logs were known to agree only up to {heard.compared}."
            )
            self.report(causes.LOGS_DIVERGE, t, mechanism, evidence)
        elif ours is None:
            mechanism = "A follower confirmed entries that it had not stored and synced."
            hints = {}
            if t - own.compacted < STEP_NS:
                hints["snapshot"] = "The save that it had just finished had only a snapshot."
            elif index == own.piece:
                hints["piece"] = "That is the end of a snapshot that it had not saved yet."
            elif index in heard.overlapping:
                hints["overlap"] = (
                    "That is the end of an append that began below its commit index, so it may "
                    "have taken the whole append for a repetition."
                )
            self.report(causes.NOT_ON_DISK, t, mechanism, f"{did}, but {has}.", hints)
        else:
            self.report(causes.LOGS_DIVERGE, t, KEPT, f"{did}, but {has}.")

    def sent_append_no(self, t: int, node: Node, line: Fields) -> None:
        """Checks that a follower still has what it has confirmed or saved."""
        heard = self._of[node.name].terms[line["term"]]
        confirmed, agreed = heard.confirmed, heard.agreed.get(line["prev"], 0)
        if max(node.commit, node.log.snapshot) < line["prev"] <= confirmed:
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A follower removed entries that agreed with the leader's.",
                f"{node.name} rejected an append after entry {line['prev']}, although it had "
                f"confirmed entry {confirmed} in the same term and had not restarted.",
            )
        elif line["index"] < agreed and node.commit <= line["index"] and agreed > node.log.snapshot:
            # Some followers point to the end of an earlier term, so that the leader skips more.
            if agreed == line["prev"] or line["index"] == node.commit:
                self._forgot(t, node, line, agreed, is_first=not heard.confirmed)
        elif 0 < agreed == line["prev"] >= node.commit:
            where = (
                "the last entry of its snapshot" if agreed == node.log.snapshot else "this entry"
            )
            got = " It had got this snapshot from a leader." * (agreed == node.installed)
            self.report(
                causes.STUCK_FOLLOWER,
                t,
                "A follower rejected an append that fits its log.",
                f"{node.name} rejected an append after entry {agreed}, although {where} has the "
                f"term that the leader named.{got}",
            )

    def _forgot(self, t: int, node: Node, line: Fields, agreed: int, *, is_first: bool) -> None:
        hints = {}
        if line["index"] == node.commit:
            hints["commit"] = "That is its commit index, so it had dropped all later entries."
        if is_first:
            hints["first"] = f"It had only just heard of the leader of term {line['term']}."
        self.report(
            causes.LOGS_DIVERGE,
            t,
            "A follower no longer counts entries as part of its log, although they are on its disk "
            "and agree with the leader's.",
            f"{node.name} shared the entries up to {agreed} with its leader, but rejected an "
            f"append and pointed to entry {line['index']}.",
            hints,
        )

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Checks the entries that a node writes, and those that it removes."""
        own, first, runs = self._of[node.name], line["from"], line["log"]
        last = runs[-1][1] if runs else first - 1
        stale, own.stale, own.senders = own.stale, None, set()
        own.compacted = -inf
        writer = self.cluster.leaders.get(runs[-1][2]) if runs else None
        if (
            stale
            and writer
            and writer.node != node.name
            and last == stale["prev"] + stale["entries"]
        ):
            self.report(
                causes.LOGS_DIVERGE,
                t,
                "A follower accepted entries from the leader of an earlier term.",
                f"{node.name} was in term {node.term} and wrote {span(first, last)}, which "
                f"{stale['from']} had sent in term {stale['term']}.",
            )
        if last < node.log.last:
            self._shortened(t, node, line, last)
        if runs:
            self._continues(t, node, first, runs[0][2])

    def _shortened(self, t: int, node: Node, line: Fields, last: int) -> None:
        log, leader = node.log, self.cluster.leaders.get(node.term)
        conflict = any(log.term(end) not in (None, term) for _, end, term in line["log"])
        if conflict or leader is None or leader.term_at(last + 1) != log.term(last + 1):
            return
        how = f"wrote {span(line['from'], last)} again, which it already had,"
        if not line["log"]:
            how = (
                f"installed the snapshot up to entry {last}"
                if last == log.snapshot
                else "cut its log"
            )
        self.report(
            causes.LOGS_DIVERGE,
            t,
            "A follower removed entries that agreed with the leader's.",
            f"{node.name} {how} and removed {span(last + 1, log.last)}. No entry conflicted with "
            f"the log of {leader.node}.",
        )

    def _continues(self, t: int, node: Node, first: int, term: int) -> None:
        """Checks that new entries follow the same entry as on the node that wrote them first."""
        _, theirs, writer = self.cluster.entries.get((first, term), ("", None, ""))
        ours = node.log.term(first - 1)
        if ours is None or theirs is None or ours == theirs:
            return
        mechanism = "A follower appended entries after an entry that differs from the leader's."
        if self.cluster.has_messages:
            offered = self._of[node.name].terms[node.term].offered
            mechanism = KEPT if first - 1 in offered else UNCHECKED
        self.report(
            causes.LOGS_DIVERGE,
            t,
            mechanism,
            f"{node.name} wrote entry {first} of term {term} after an entry of term {ours}. On "
            f"{writer}, it follows an entry of term {theirs}.",
        )
