"""Explains reads that were served from an old state (Ongaro 2014, section 6.4)."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate
from operator import itemgetter
from typing import Any

from harness.analysis.operation_context import end_of
from harness.checker.raft.invariants.majority import is_majority
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.optional.raft_rules.cluster import Leader, Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import MOST, Breach, Hint, Rules, Strength, hint, names
from harness.traces.shapes import Fields

Event = tuple[Any, ...]
"""A time, and what happened then. The values after the time depend on the kind of the event:

- ``role``: the role and the term.
- ``voters``, ``commit``, ``round``: the voters, the commit index, or the round of a broadcast.
- ``followed``: the follower, and the round and the term of its answer.
- ``asked``: the id of a request for a read index.
- ``was asked``, ``gave``: the node that has asked, and the id.
- ``got``: the leader, the id and the read index.
"""


class Reads(Rules):
    """A read is served from a state that has all entries which clients had seen before it began.

    The history shows which reads broke this rule, because answers contain the applied index. The
    traces show which step was skipped.
    """

    def _start(self) -> None:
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
        self._events[node.name, "gave"].append((t, names(line["to"]), line["id"]))

    def got_read_ok(self, t: int, node: Node, line: Fields) -> None:
        """Notes a read index."""
        self._events[node.name, "got"].append((t, line["from"], line["id"], line["index"]))

    def _during(self, node: str, kind: str, since: int, until: int) -> Sequence[Event]:
        events = self._events[node, kind]
        time = itemgetter(0)
        return events[bisect_left(events, since, key=time) : bisect_right(events, until, key=time)]

    def _last(self, node: str, kind: str, t: int) -> Event | None:
        events = self._events[node, kind]
        place = bisect_right(events, t, key=itemgetter(0))
        return events[place - 1] if place else None

    def explain(self, until_ns: int) -> None:
        """Reports the reads that ended before a time and were served from an old state."""
        for read, seen in old_reads(self.record, until_ns)[-MOST:]:
            self._report_old(read, seen)

    def explain_all(self, sound_ns: float) -> None:
        """Reports all old reads whose mistake is certain.

        After ``sound_ns``, a wrong log or quorum can make a correct node serve an old state. Then a
        read counts only if its node has asked no other one.
        """
        error = self.record.uncertainty_ns
        for read, seen in old_reads(self.record, self.record.duration_ns):
            node = read.node or ""
            period = (read.start - error, end_of(read) + error)
            has_asked = any(self._during(node, kind, *period) for kind in ("round", "asked", "got"))
            is_certain = end_of(read) <= sound_ns or (self.cluster.has_messages and not has_asked)
            # A leader that stepped down may have served the read as a follower.
            has_resigned = self._led(node, *period) and not self._led(node, period[1], period[1])
            if is_certain and not has_resigned:
                self._report_old(read, seen)

    def _report_old(self, read: Operation, seen: int) -> None:
        if seen in self.cluster.commits:
            how = f"at entry {read.position}, after a client had seen entry {seen}"
            self._report(read, seen, how)

    def explain_alone(self, read: Operation) -> None:
        """Reports a read that was served without a path to a majority."""
        self._report(read, None, "while it was cut off")

    def _report(self, read: Operation, index: int | None, how: str) -> None:
        if why := self._skipped_step(read, index):
            did = f"{read.node} served a read {how}. {why.evidence}"
            self.keep(replace(why, t=end_of(read), evidence=did))

    def _skipped_step(self, read: Operation, index: int | None) -> Breach | None:
        """The step that was skipped for a read. ``index`` is the entry that it lacks, if any."""
        node = read.node or ""
        error = self.record.uncertainty_ns
        since = read.start - error
        until = end_of(read) + error
        led = self._led(node, since, until)
        answers = self._during(node, "got", since, until)
        if led and not answers:
            return self._by_leader(self.cluster.leaders[led[0]], index, since, until)
        if led or not self.cluster.has_messages:
            return None
        if not answers:
            did = "It was a follower, and got no read index."
            return Breach(Rule.AWAIT_READ_INDEX, until, node, did)
        asked_at = {number: t for t, number in self._during(node, "asked", since, until)}

        def is_own(answer: Event) -> bool:
            """Whether the answer follows a request that the node sent during the read."""
            t, _, number, _ = answer
            return number in asked_at and bool(asked_at[number] <= t)

        def was_applied(answer: Event) -> bool:
            *_, read_index = answer
            return bool(read_index <= (read.position or 0))

        own = [answer for answer in answers if is_own(answer)]
        if fitting := [answer for answer in own if was_applied(answer)]:
            return self._given(node, fitting[-1], index, since)
        earlier = [answer for answer in answers if answer not in own and was_applied(answer)]
        if earlier and not own:
            _, _, _, given = earlier[-1]
            did = f"It got only the answer to an earlier request, with index {given}."
            return Breach(Rule.FRESH_READ_INDEX, until, node, did)
        if earlier:
            return None  # Both mistakes fit.
        _, leader, _, given = (own or answers)[-1]
        did = f"{leader} had given it the index {given}."
        return Breach(Rule.AWAIT_READ_INDEX, until, node, did)

    def _given(self, node: str, answer: Event, index: int | None, since: int) -> Breach | None:
        """Why a follower got a read index that was too low."""
        t, name, number, given = answer
        until = t + self.record.uncertainty_ns
        arrived, sent = (
            [it[0] for it in self._during(name, kind, since, until) if it[1:] == (node, number)]
            for kind in ("was asked", "gave")
        )
        if not (arrived and sent):
            did = f"It had used the id {number} again, and got the answer to its first use."
            return Breach(Rule.FRESH_READ_INDEX, until, node, did)
        did = f"{name} had given it the index {given}."
        if not self._led(name, arrived[0] - 1, sent[0]):
            hints = hint("no-leader", True, f"{name} was not the leader.", Strength.SURE)
            return Breach(Rule.READ_QUORUM, until, name, did, hints)
        terms = [it for it in self.cluster.leaders.values() if it.node == name and it.t <= sent[0]]
        why = self._by_leader(terms[-1], index, arrived[0], sent[0]) if terms else None
        return why and replace(why, evidence=f"{did} {why.evidence}")

    def _led(self, node: str, since: int, until: int) -> list[int]:
        """The terms that a node has led in a period."""
        roles = [self._last(node, "role", since), *self._during(node, "role", since, until)]
        return [it[2] for it in roles if it and it[1] == "leader"]

    def _by_leader(
        self, leader: Leader, index: int | None, since: int, until: int
    ) -> Breach | None:
        """Why a leader chose a read index below ``index`` for a read between two times."""
        name = leader.node
        hints = self._unconfirmed(leader, since, until)
        commit = (self._last(name, "commit", since) or (0, 0))[1]
        did = f"{name} led term {leader.term}, with commit index {commit}."
        if index is None:
            return Breach(Rule.READ_QUORUM, until, name, did, hints) if hints else None
        committer = self.cluster.commits[index].leader
        if committer.term > leader.term:
            duration = show_ms(max(0, until - committer.t))
            did += f" {committer.node} had led term {committer.term} for {duration}."
            return Breach(Rule.READ_QUORUM, until, name, did, hints)
        if commit >= index:
            return Breach(Rule.FRESH_READ_INDEX, until, name, did)
        has_committed_in_term = commit > leader.log.last
        if committer.term == leader.term or has_committed_in_term:
            return None
        did += f" Its term began with entry {leader.log.last + 1}."
        if any(it.id == "unconfirmed" for it in hints):
            return Breach(Rule.READ_QUORUM, until, name, did, hints)
        return Breach(Rule.READ_OWN_TERM, until, name, did)

    def _unconfirmed(self, leader: Leader, since: int, until: int) -> list[Hint]:
        """Hints at what a leader took for the confirmation of a read. Empty if it had one."""
        name = leader.node
        voters = {*(self._last(name, "voters", until) or (0, ()))[1]}
        _, round_before_read = self._last(name, "round", since - 1) or (0, 0)
        answers = self._during(name, "followed", since, until)
        fresh = {
            follower
            for _, follower, answered_round, term in answers
            if answered_round > round_before_read and term == leader.term
        }
        old = {follower for _, follower, _, _ in answers} - fresh
        if not self.cluster.has_messages or is_majority(fresh | {name}, voters):
            return []
        few = f"Only {names(fresh | {name})} confirmed it, and the voters were {names(voters)}."
        none = f"{name} got no answer to a new heartbeat, so it used a lease or checked nothing."
        hints = hint("few", fresh, few) + hint("unconfirmed", not fresh, none)
        return hints + hint("old-round", old, f"{names(old)} answered only earlier heartbeats.")


def old_reads(record: RunRecord, until_ns: int) -> list[tuple[Operation, int]]:
    """Each read with a lower index than an operation that had ended before, and that index."""
    done = [
        it
        for it in record.history.operations
        if it.outcome is Outcome.OK and it.position is not None and end_of(it) <= until_ns
    ]
    by_end = sorted(done, key=end_of)
    # Element n is the highest index that the first n operations to end have seen.
    highest_seen = [*accumulate((it.position or 0 for it in by_end), max, initial=0)]
    reads = sorted((it for it in done if it.call.function.reads), key=lambda it: it.start)
    pairs = ((read, highest_seen[bisect_left(by_end, read.start, key=end_of)]) for read in reads)
    return [(read, index) for read, index in pairs if (read.position or 0) < index]
