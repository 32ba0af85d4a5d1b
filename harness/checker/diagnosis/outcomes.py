"""Explains wrong results of a cluster that has replicated its log correctly."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from harness.checker.diagnosis.log_order import WRONG_STATE, LogOrder
from harness.checker.diagnosis.requests import Requests
from harness.checker.diagnosis.rule import STEP_NS, Breach, names
from harness.checker.diagnosis.states import States
from harness.checker.explain.circumstances import culprit_of, end_of, named_by, role_at
from harness.core import causes, findings
from harness.core.operations import MISMATCH, READS, Operation, Outcome
from harness.core.verdict import Anomaly

TWICE = (
    *(findings.SURPLUS, findings.TOO_MANY_INCREMENTS, findings.DUPLICATE_ELEMENT),
    *(findings.DUPLICATE, findings.DELIVERED_TWICE),
)
"""Findings that occur when a request takes effect twice."""

AGAIN = "The state machine did not recognise a repeated request of a session, and applied it again."


class Outcomes:
    """Compares the operations of an anomaly with the committed entries."""

    def __init__(self, requests: Requests, states: States, anomaly: Anomaly, until_ns: int) -> None:
        requests.catch_up()
        self._requests, self._states, self._anomaly = requests, states, anomaly
        self._record, self._cluster = requests.record, requests.cluster
        self._named = named_by(self._record, anomaly)
        self._culprit = culprit_of(self._record, anomaly)
        named = {it.index for it in self._named}
        self._writes = [
            it
            for it in self._record.history.operations
            if it.call.f not in READS and it.start <= until_ns
        ]
        own = (it for it in self._writes if anomaly.key in (None, it.call.key))
        self._changes = sorted(own, key=lambda it: (it.index not in named, -it.start))
        """The writes to the anomaly's key. Those that it names come first, then the latest ones."""
        key = self._culprit.call.key if anomaly.key is None and self._culprit else anomaly.key
        on_key = [it for it in self._record.history.operations if it.call.key == key]
        self._order = LogOrder(
            self._record, self._cluster, [it for it in on_key if it.start <= until_ns]
        )

    def explain(self) -> Breach | None:
        """The cause, if one is evident."""
        rules = (
            *(self._shared, self._refused, self._twice),
            *(self._uncommitted, self._changed_again, self._out_of_order, self._computed),
        )
        return next((breach for rule in rules for breach in rule()), None)

    def _shared(self) -> Iterator[Breach]:
        """Two different writes were answered with the result of one entry."""
        first: dict[int, Operation] = {}
        for write in (it for it in self._changes if it.position and it.outcome is Outcome.OK):
            other = first.setdefault(write.position or 0, write)
            if other is not write and other.call == write.call:
                yield Breach(
                    causes.WRONG_ANSWER,
                    max(end_of(write), end_of(other)),
                    "Two separate writes with the same content were taken for one request, and "
                    "got the same result.",
                    f"the processes {other.process} and {write.process} had both sent "
                    f"“{write.words()}”, and both had the answer of entry {write.position}."
                    + " They had no sessions."
                    * (not self._requests.has_sessions),
                )

    def _refused(self) -> Iterator[Breach]:
        """A write was definitely refused, but its entry is committed."""
        requests = self._requests
        # A request with several answers was sent again, and another attempt may be in the log.
        refusals = [
            (t, node, line, index)
            for content, answers in requests.answers.items()
            for t, node, line in (answers if len(answers) == 1 or not requests.has_sessions else ())
            if line["definite"] and not line["index"]
            for index in requests.indexes.get(content, ())
        ]
        positions = {it.position for it in self._writes}
        for write in self._changes if refusals else ():
            if write.outcome is not Outcome.FAIL or not (
                requests.has_sessions or write in self._named
            ):
                continue
            for t, node, line, index in refusals:
                own = (node, line["error"]) == (write.node, write.error) and index not in positions
                if (
                    own
                    and write.start <= min(t, self._cluster.commits[index].t)
                    and t <= end_of(write)
                ):
                    yield Breach(
                        causes.REFUSED_BUT_APPLIED,
                        t,
                        "A node reported a write as definitely failed although it could "
                        "still be committed.",
                        f"{node} refused “{write.words()}” ({write.error}), but the write was "
                        f"committed as entry {index}.{self._way_of(write, index, t)}",
                    )

    def _forwards(self, write: Operation, content: str) -> list[tuple[int, str, int, str]]:
        found = self._requests.forwards.get(content, ())
        return [it for it in found if it[1] == write.node and write.start <= it[0] <= end_of(write)]

    def _way_of(self, write: Operation, index: int, t: int) -> str:
        """A sentence about how a write that was refused at time ``t`` had got into the log."""
        node = write.node or ""
        leader = self._cluster.leaders.get(self._cluster.commits[index].term)
        if leader is not None and leader.node == node:
            role = role_at(self._record, node, t + STEP_NS)
            then = ", and refused it when it stepped down" * bool(role and role.role != "leader")
            return f" {node} had appended it as the leader{then}."
        forwards = self._forwards(write, self._cluster.committed_sum(index))
        leaders = names({it[3] for it in forwards})
        before = f" {node} had forwarded it to {leaders} before.{self._still_leading(forwards)}"
        return before if forwards else ""

    def _still_leading(self, forwards: Sequence[tuple[int, str, int, str]]) -> str:
        leaders = {it[3] for it in forwards if it[1:3] in self._requests.refused_by_leader}
        words = f" {names(leaders)} had refused it as the leader, as during a transfer."
        return words * bool(leaders)

    def _repeated(self) -> Iterator[tuple[Operation, str, int, int]]:
        """Each write whose request is in two committed entries, its checksum and the entries."""
        positions = {it.position for it in self._changes}
        unknown = {it.call for it in self._changes if it.outcome is Outcome.INFO}
        for write in self._changes:
            content = self._cluster.committed_sum(write.position or 0)
            indexes = self._requests.indexes.get(content, [])
            if not self._requests.has_sessions:  # Other operations can have the same request.
                indexes = [
                    it
                    for it in (() if write.call in unknown else indexes)
                    if it == write.position
                    or (it not in positions and self._cluster.commits[it].t >= write.start)
                ]
            for first, second in pairwise(indexes):
                yield write, content, first, second

    def _twice(self) -> Iterator[Breach]:
        """A request is in the log twice, and both entries took effect."""
        for write, content, first, second in self._repeated():
            changed = self._states.changed_by(second)
            if changed is None:
                changed = self._anomaly.kind in TWICE or write.position == second
                changed = changed or self._was_read(write, first, second) or self._explains(write)
            # Without a session, the second entry can fail just because the first one took effect.
            fails = write.error == MISMATCH and write.position == second
            if changed or (fails and not self._requests.has_sessions):
                mechanism, how = self._how_twice(write, content, first, second)
                evidence = (
                    f"“{write.words()}” was committed as entry {second}, and before as entry "
                    f"{first}. {how}"
                )
                yield Breach(
                    causes.APPLIED_TWICE, self._cluster.commits[second].t, mechanism, evidence
                )

    def _explains(self, write: Operation) -> bool:
        """Whether the results are wrong, but right if a write took effect twice."""
        return self._order.is_legal() is False and self._order.is_legal([write]) is True

    def _was_read(self, write: Operation, first: int, second: int) -> bool:
        """Whether the wrong read returned a value that was replaced between its two entries."""
        read = self._culprit
        if read is None or read.result != _value(write) or (read.position or 0) < second:
            return False
        return any(first < (it.position or 0) < second for it in self._changes)

    def _how_twice(
        self, write: Operation, content: str, first: int, second: int
    ) -> tuple[str, str]:
        """The mechanism, and a sentence about the way of the second copy."""
        if self._requests.has_sessions:
            between = [it for it in self._writes if first < (it.position or 0) < second]
            if write.error == MISMATCH and write.position == first:
                return AGAIN, "The first entry had failed, and the client got this error."
            if any(it.process == write.process for it in between):
                return AGAIN, "In between, a later request of the same client had been applied."
            return AGAIN, f"The number of other writes in between is {len(between):,}."
        forwards = self._forwards(write, content)
        leaders = names({it[3] for it in forwards})
        alike = (it for it in self._changes if (it.call, it.node) == (write.call, write.node))
        if sum(it.start <= end_of(write) and write.start <= end_of(it) for it in alike) > 1:
            return (
                "A write without a session was appended to the log twice.",
                f"{write.node} had several such writes at once, so their messages look the same.",
            )
        refused = [it for it in forwards if it[1:3] in self._requests.refused]
        if refused and refused in (forwards, forwards[:-1]):
            again = [it[3] for it in refused if len(self._requests.arrivals[it[1:3]]) > 1]
            return (
                "A node refused a forwarded write, but also appended it to its log.",
                f"It has no session. {names({it[3] for it in refused})} had refused it, so "
                f"{write.node} tried again."
                + f" The refused message had reached {names({*again})} more than once."
                * bool(again)
                + self._still_leading(refused),
            )
        if len(forwards) > 1:
            return (
                "A follower forwarded a write again although it could already be in the log.",
                f"It has no session, and {write.node} had forwarded it {len(forwards)} "
                f"times, to {leaders}.",
            )
        if forwards and len(self._requests.arrivals[forwards[0][1:3]]) > 1:
            return (
                "A leader appended a forwarded write again when the network duplicated it.",
                f"{write.node} had forwarded it once, and it reached {leaders} more than once.",
            )
        return "A node appended one write to the log twice.", "Its client had sent it only once."

    def _changed_again(self) -> Iterator[Breach]:
        """A repeated request changed the state, but its client got no answer."""
        known = {it.position for it in self._writes}
        for indexes in self._requests.indexes.values() if self._requests.has_sessions else ():
            for first, second in pairwise(indexes):
                if known.isdisjoint(indexes) and self._states.changed_by(second):
                    evidence = (
                        f"entry {second} changed the state, although it repeats entry {first}."
                    )
                    yield Breach(
                        causes.APPLIED_TWICE, self._cluster.commits[second].t, AGAIN, evidence
                    )

    def _uncommitted(self) -> Iterator[Breach]:
        """A read returned the value of a write that its node had not applied."""
        for read in (it for it in self._named if it.call.f in READS and it.position is not None):
            several = isinstance(read.result, tuple)
            kinds = ("append", "add") if several else ("write", "put", "cas")
            for value in read.result[-3:] if isinstance(read.result, tuple) else (read.result,):
                writes = [
                    it
                    for it in self._changes
                    if it.call.f in kinds
                    and _value(it) == value
                    and it.start < end_of(read)
                    and it.error != MISMATCH
                ]
                if writes and all((it.position or 0) > (read.position or 0) for it in writes):
                    yield Breach(
                        causes.UNCOMMITTED_READ,
                        end_of(read),
                        "A read returned a write that the node had not yet committed and applied.",
                        f"{read.node} had applied entry {read.position} and returned the value of "
                        f"“{writes[0].words()}”, which is entry {writes[0].position}.",
                    )

    def _out_of_order(self) -> Iterator[Breach]:
        """A result contradicts the entries before it, whichever doubtful writes took effect."""
        requests, repeated = self._requests, [*self._repeated()]
        possible = [it[0] for it in repeated if self._states.changed_by(it[3]) is not False]
        last = ((it, answers[-1][2]) for it, answers in requests.answers.items())
        refused = (it for it, answer in last if answer["definite"] and not answer["index"])
        is_stray = self._culprit is not None and self._has_stray_entry(self._culprit)
        if is_stray or not requests.indexes.keys().isdisjoint(refused):
            possible += [it for it in self._changes if it.outcome is not Outcome.INFO]
        if wrong := self._order.first_wrong(possible):
            copies = (it[3] for it in repeated if it[0] is wrong and it[2] == wrong.position)
            yield self._order.describe(wrong, next(copies, None) if requests.has_sessions else None)

    def _computed(self) -> Iterator[Breach]:
        """All writes to the key are in the log once, and the node had applied them."""
        culprit = self._culprit
        if culprit is None or any(it.position is None for it in self._named):
            return
        writes = [it for it in self._named if it.index != culprit.index and it.call.f not in READS]
        before = [it for it in writes if (it.position or 0) <= (culprit.position or 0)]
        unknown = any(it.outcome is Outcome.INFO for it in self._changes)
        again = any(self._states.changed_by(it[3]) is not False for it in self._repeated())
        doubts = unknown or again or self._has_stray_entry(culprit)
        if before and not doubts and self._order.is_legal() is None:
            last = max(before, key=lambda it: it.position or 0)
            yield Breach(
                causes.WRONG_RESULT,
                end_of(culprit),
                WRONG_STATE,
                f"{culprit.node} answered “{culprit.words()[:60]}” from its state after entry "
                f"{culprit.position}. It had applied “{last.words()}” as entry {last.position}, "
                "and the states of all nodes agree.",
            )

    def _has_stray_entry(self, culprit: Operation) -> bool:
        """Whether an entry that belongs to no answer may have changed the key before an operation.

        Such an entry can be the copy of a write without a session.
        """
        if self._requests.has_sessions:
            return False
        answered, commits = {it.position for it in self._writes}, self._cluster.commits
        since = min(it.start for it in self._changes)
        indexes = (it for some in self._requests.indexes.values() for it in some)
        return any(
            it not in answered and it <= (culprit.position or 0) and commits[it].t >= since
            for it in indexes
        )


def _value(write: Operation) -> object:
    """The value that a write stores."""
    value = write.call.value
    return value[-1] if write.call.f == "cas" and isinstance(value, tuple) else value
