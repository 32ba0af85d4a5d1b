"""Explains reads that were served from an old state (Ongaro 2014, section 6.4)."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from operator import itemgetter
from typing import Any

from harness.checker.diagnosis.cluster import Cluster, Fields, Leader, Node
from harness.checker.diagnosis.coincidences import TRANSFER_NS
from harness.checker.diagnosis.rule import MOST, Rules, Why, names
from harness.checker.explain.circumstances import end_of
from harness.core import causes
from harness.core.operations import READS, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import show_ms

UNCONFIRMED = "A leader allowed a read without a majority confirming that it was still the leader."
EARLIER_REQUEST = (
    "A follower served a read with a read index that it had requested before the read."
)

Event = tuple[Any, ...]
"""A time, and what happened then."""


class Reads(Rules):
    """A read is served from a state that has all entries which clients had seen before it began.

    The history shows which reads broke this rule, because answers contain the applied index. The
    traces show which step was skipped.
    """

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._events: defaultdict[tuple[str, str], list[Event]] = defaultdict(list)
        """(node, kind of event) → the events, in order."""

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Notes a start."""
        self._events[node.name, "role"].append((t, "follower", line["term"]))
        self._events[node.name, "commit"].append((t, line["snapshot"][0]))

    def on_role(self, t: int, node: Node, line: Fields) -> None:
        """Notes a role."""
        self._events[node.name, "role"].append((t, line["role"], line["term"]))
        self._events[node.name, "voters"].append((t, self.cluster.voters(node)))

    def on_config(self, t: int, node: Node, line: Fields) -> None:
        """Notes the voters."""
        self._events[node.name, "voters"].append((t, line["voters"]))

    def on_commit(self, t: int, node: Node, line: Fields) -> None:
        """Notes a commit index."""
        self._events[node.name, "commit"].append((t, line["index"]))

    def on_operator(self, t: int, node: Node, line: Fields) -> None:
        """Notes a transfer."""
        if (line["request"], line["result"]) == ("transfer", "ok"):
            self._events[node.name, "transfer"].append((t,))

    def sent_append(self, t: int, node: Node, line: Fields) -> None:
        """Notes a broadcast."""
        self._events[node.name, "round"].append((t, line["round"]))

    def got_append_ok(self, t: int, node: Node, line: Fields) -> None:
        """Notes that a follower has answered a broadcast."""
        self._events[node.name, "followed"].append((t, line["from"], line["round"], line["term"]))

    def sent_read(self, t: int, node: Node, line: Fields) -> None:
        """Notes a request for a read index."""
        self._events[node.name, "asked"].append((t, line["id"]))

    def got_read(self, t: int, node: Node, line: Fields) -> None:
        """Notes that such a request has reached the leader."""
        self._events[node.name, "was asked"].append((t, line["from"], line["id"]))

    def sent_read_ok(self, t: int, node: Node, line: Fields) -> None:
        """Notes that a leader has answered it."""
        self._events[node.name, "gave"].append((t, line["to"][0], line["id"]))

    def got_read_ok(self, t: int, node: Node, line: Fields) -> None:
        """Notes a read index."""
        self._events[node.name, "got"].append((t, line["from"], line["id"], line["index"]))

    def _during(self, node: str, kind: str, since: int, until: int) -> Sequence[Event]:
        events, time = self._events[node, kind], itemgetter(0)
        return events[bisect_left(events, since, key=time) : bisect_right(events, until, key=time)]

    def _last(self, node: str, kind: str, t: int) -> Event | None:
        events = self._events[node, kind]
        place = bisect_right(events, t, key=itemgetter(0))
        return events[place - 1] if place else None

    def explain(self, until_ns: int) -> None:
        """Reports the reads that ended before a time and were served from an old state."""
        for read, seen in old_reads(self.record, until_ns)[-MOST:]:
            index = seen.position or 0
            if index in self.cluster.commits and (why := self._skipped_step(read, index)):
                evidence = (
                    f"{read.node} served a read from its state after entry {read.position}, "
                    f"although entry {index} had been in an answer before this read began. "
                )
                self.report(
                    why.cause,
                    end_of(read),
                    why.mechanism,
                    evidence + why.evidence,
                    why.hints,
                    node=why.node or read.node,
                )

    def explain_alone(self, read: Operation) -> None:
        """Reports a read that was served without a path to a majority."""
        if why := self._skipped_step(read, None):
            evidence = f"{read.node} served a read while it was cut off. {why.evidence}"
            self.report(
                why.cause,
                end_of(read),
                why.mechanism,
                evidence.rstrip(),
                why.hints,
                node=why.node or read.node,
            )

    def _skipped_step(self, read: Operation, index: int | None) -> Why | None:
        """The step that was skipped for a read. ``index`` is the entry that it lacks, if any."""
        node, error = read.node or "", self.record.uncertainty_ns
        since, until = read.start - error, end_of(read) + error
        roles = [self._last(node, "role", since), *self._during(node, "role", since, until)]
        led = [it[2] for it in roles if it and it[1] == "leader"]
        answers = self._during(node, "got", since, until)
        if led and not answers:
            return self._by_leader(self.cluster.leaders[led[0]], index, since, until)
        if led or not self.cluster.has_messages:
            return None
        if not answers:
            mechanism = "A follower served a read without a read index from the leader."
            return Why(causes.LAGGING_FOLLOWER, mechanism, f"None reached {node} during the read.")
        asked = {number: t for t, number in self._during(node, "asked", since, until)}
        own = [it for it in answers if it[2] in asked and asked[it[2]] <= it[0]]
        if fitting := [it for it in own if it[3] <= (read.position or 0)]:
            return self._given(node, fitting[-1], index, since)
        earlier = [it for it in answers if it not in own and it[3] <= (read.position or 0)]
        if earlier and not own:
            evidence = (
                f"{node} got only the answer to an earlier request, with index {earlier[-1][3]}."
            )
            return Why(causes.OLD_READ_INDEX, EARLIER_REQUEST, evidence)
        if earlier:
            return None  # Both mistakes fit.
        mechanism = "A node served a read before it had applied the entries up to the read index."
        _, leader, _, given = (own or answers)[-1]
        return Why(causes.LAGGING_FOLLOWER, mechanism, f"{leader} had given it the index {given}.")

    def _given(self, node: str, answer: Event, index: int | None, since: int) -> Why | None:
        """Why a follower got a read index that was too low."""
        t, name, number, given = answer
        until = t + self.record.uncertainty_ns
        arrived, sent = (
            [it[0] for it in self._during(name, kind, since, until) if it[1:] == (node, number)]
            for kind in ("was asked", "gave")
        )
        if not (arrived and sent):
            evidence = (
                f"{node} had used the id {number} again, and got the answer to its first use."
            )
            return Why(causes.OLD_READ_INDEX, EARLIER_REQUEST, evidence)
        roles = [
            self._last(name, "role", arrived[0] - 1),
            *self._during(name, "role", arrived[0], sent[0]),
        ]
        if all(it and it[1] != "leader" for it in roles):
            mechanism = "A node that was not the leader answered a request for a read index."
            return Why(causes.OLD_LEADER, mechanism, f"{name} had given it the index {given}.")
        terms = [it for it in self.cluster.leaders.values() if it.node == name and it.t <= sent[0]]
        why = self._by_leader(terms[-1], index, arrived[0], sent[0]) if terms else None
        return why and why._replace(
            node=name, evidence=f"{name} had given it the index {given}. {why.evidence}"
        )

    def _by_leader(self, leader: Leader, index: int | None, since: int, until: int) -> Why | None:
        """Why a leader chose a read index below ``index`` for a read between two times."""
        name, hints = leader.node, self._unconfirmed(leader, since, until)
        if index is None:
            return (
                Why(causes.OLD_LEADER, UNCONFIRMED, f"{name} led term {leader.term}.", hints)
                if hints
                else None
            )
        newer = self.cluster.commits[index].leader
        commit = (self._last(name, "commit", since) or (0, 0))[1]
        if newer.term > leader.term:
            evidence = (
                f"{name} still acted as leader of term {leader.term}, but {newer.node} had led "
                f"term {newer.term} for {show_ms(max(0, until - newer.t))}."
            )
            return Why(causes.OLD_LEADER, UNCONFIRMED, evidence, hints)
        if commit >= index:
            mechanism = "A leader allowed a read at an index below its own commit index."
            return Why(causes.OLD_READ_INDEX, mechanism, f"{name} had committed entry {commit}.")
        if newer.term == leader.term or commit > leader.log.last:
            return None
        evidence = (
            f"When the read began, {name} had not yet committed an entry of its term "
            f"{leader.term}, so its commit index was still {commit}."
        )
        if "none" in hints:
            return Why(causes.OLD_LEADER, UNCONFIRMED, evidence, hints)
        mechanism = "A new leader chose a read index before it had committed an entry of its term."
        return Why(causes.NEW_LEADER, mechanism, evidence)

    def _unconfirmed(self, leader: Leader, since: int, until: int) -> dict[str, str]:
        """Hints at what a leader took for the confirmation of a read. Empty if it had one."""
        name = leader.node
        voters = {*(self._last(name, "voters", until) or (0, ()))[1]}
        number = (self._last(name, "round", since - 1) or (0, 0))[1]
        answers = self._during(name, "followed", since, until)
        fresh = {it[1] for it in answers if it[2] > number and it[3] == leader.term}
        old = {it[1] for it in answers} - fresh
        if not self.cluster.has_messages or 2 * len((fresh | {name}) & voters) > len(voters):
            return {}
        if fresh - voters:
            return {"learners": f"It was confirmed by {names(fresh - voters)}, without a vote."}
        if fresh:
            return {"few": f"Of {len(voters)} voters, only {names(fresh | {name})} confirmed it."}
        hints = {
            "none": f"{name} did not wait for answers to a new heartbeat, so it relied on earlier "
            "answers or on a lease, or checked nothing."
        }
        asked = self._last(name, "transfer", until)
        if asked and asked[0] >= max(leader.t, since - TRANSFER_NS):
            hints["transfer"] = f"{name} was transferring its leadership."
        if old:
            hints["old"] = f"{names(old)} answered only heartbeats from before the read."
        return hints


def old_reads(record: RunRecord, until_ns: int) -> list[tuple[Operation, Operation]]:
    """Each read with a lower index than an operation that had ended before, and this operation."""
    done = [
        it
        for it in record.history.operations
        if it.outcome is Outcome.OK and it.position is not None and end_of(it) <= until_ns
    ]
    ends = sorted(done, key=end_of, reverse=True)
    seen: Operation | None = None
    found = []
    for read in sorted((it for it in done if it.call.f in READS), key=lambda it: it.start):
        while ends and end_of(ends[-1]) < read.start:
            ended = ends.pop()
            if seen is None or (ended.position or 0) > (seen.position or 0):
                seen = ended
        if seen is not None and (read.position or 0) < (seen.position or 0):
            found.append((read, seen))
    return found
