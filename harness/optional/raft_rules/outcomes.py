"""Explains wrong results of a cluster that has replicated its log correctly."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from harness.analysis.operation_context import culprit_of, end_of, named_by, role_at
from harness.core import findings
from harness.core.operations import MISMATCH, Operation, Outcome, written
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.log_order import LogOrder
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.requests import Requests
from harness.optional.raft_rules.rule import STEP_NS, Breach, Hint, hint
from harness.optional.raft_rules.states import States
from harness.traces.shapes import Fields

TWICE = (
    findings.SURPLUS,
    findings.TOO_MANY_INCREMENTS,
    findings.DUPLICATE_ELEMENT,
    findings.DUPLICATE,
    findings.DELIVERED_TWICE,
)
"""Findings that occur when a request takes effect twice."""

NEWEST_ELEMENTS = 3
"""In the read of a list or set, this many last elements are compared with the log."""


class Outcomes:
    """Compares the operations of an anomaly with the committed entries."""

    def __init__(self, requests: Requests, states: States, anomaly: Anomaly, until_ns: int) -> None:
        requests.catch_up()
        self._requests = requests
        self._states = states
        self._anomaly = anomaly
        self._record = requests.record
        self._cluster = requests.cluster
        self._named = named_by(self._record, anomaly)
        self._culprit = culprit_of(self._record, anomaly)
        named = {it.index for it in self._named}
        begun = [it for it in self._record.history.operations if it.start <= until_ns]
        writes = [it for it in begun if it.call.function.changes]
        self._known = {it.position for it in writes}
        """The entries that the answer to a write names."""
        own = (it for it in writes if anomaly.key in (None, it.call.key))
        self._changes = sorted(own, key=lambda it: (it.index not in named, -it.start))
        """The writes to the anomaly's key. Those that it names come first, then the latest ones."""
        key = self._culprit.call.key if anomaly.key is None and self._culprit else anomaly.key
        on_key = [it for it in begun if it.call.key == key]
        self._order = LogOrder(self._record, self._cluster, on_key)

    def explain(self) -> Breach | None:
        """The cause, if one is evident."""
        rules = (
            self._shared,
            self._refused,
            self._twice,
            self._uncommitted,
            self._changed_again,
            self._out_of_order,
            self._computed,
        )
        return next((breach for rule in rules for breach in rule()), None)

    def _shared(self) -> Iterator[Breach]:
        """Two different writes were answered with the result of one entry."""
        first: dict[int, Operation] = {}
        for write in (it for it in self._changes if it.position and it.outcome is Outcome.OK):
            other = first.setdefault(write.position or 0, write)
            if other is not write and other.call == write.call:
                did = f"the processes {other.process} and {write.process} had both sent "
                did += f"“{write.words()}”, and both had the answer of entry {write.position}."
                t = max(end_of(write), end_of(other))
                yield Breach(Rule.OWN_RESULT, t, None, did, self._way(write, write.position or 0))

    def _refused(self) -> Iterator[Breach]:
        """A write was definitely refused, but its entry is committed."""
        requests = self._requests
        refusals: list[tuple[int, str, Fields, int]] = []
        for content, answers in requests.answers.items():
            # A request with several answers was sent again, and another attempt may be in the log.
            if requests.has_sessions and len(answers) != 1:
                continue
            for t, node, line in answers:
                if line["definite"] and not line["index"]:
                    indexes = requests.indexes.get(content, ())
                    refusals += [(t, node, line, it) for it in indexes if it not in self._known]
        for write in (it for it in self._changes if it.outcome is Outcome.FAIL):
            if not (requests.has_sessions or write in self._named):
                continue
            for t, node, line, index in refusals:
                is_same_answer = (node, line["error"]) == (write.node, write.error)
                commit = self._cluster.commits[index]
                if is_same_answer and write.start <= min(t, commit.t) and t <= end_of(write):
                    did = f"{node} refused “{write.words()}” ({write.error}), "
                    did += f"but the write was committed as entry {index}."
                    hints = self._way(write, index) + self._stepped_down(node, commit.term, t)
                    yield Breach(Rule.FINAL_REFUSAL, t, None, did, hints)

    def _way(self, write: Operation, index: int) -> list[Hint]:
        """How a write got into the log."""
        requests = self._requests
        content = self._cluster.committed_sum(index)
        hints = hint("no-session", not requests.has_sessions, "The write has no session.")
        return hints + requests.way(content, write.node, write.start, end_of(write))

    def _stepped_down(self, node: str, term: int, t: int) -> list[Hint]:
        role = role_at(self._record, node, t + STEP_NS)
        fits = self._cluster.led_by(node, term) and role and role.role != "leader"
        return hint(
            "stepped-down", fits, "It had appended it as the leader, and then stepped down."
        )

    def _repeated(self) -> Iterator[tuple[Operation, int, int]]:
        """Each write whose request is in two committed entries, and these entries."""
        positions = {it.position for it in self._changes}
        unknown = {it.call for it in self._changes if it.outcome is Outcome.INFO}
        for write in self._changes:
            content = self._cluster.committed_sum(write.position or 0)
            indexes = self._requests.indexes.get(content, [])
            if not self._requests.has_sessions:  # Other operations can have the same request.
                if write.call in unknown:
                    continue
                indexes = [
                    it
                    for it in indexes
                    if it == write.position
                    or (it not in positions and self._cluster.commits[it].t >= write.start)
                ]
            for first, second in pairwise(indexes):
                yield write, first, second

    def _twice(self) -> Iterator[Breach]:
        """A request is in the log twice, and both entries took effect."""
        for write, first, second in self._repeated():
            changed = self._states.changed_by(second)
            if changed is None:  # The traces do not show it, but the results may.
                changed = (
                    self._anomaly.kind in TWICE
                    or write.position == second
                    or self._was_read(write, first, second)
                    or self._explains(write)
                )
            # Without a session, the second entry can fail just because the first one took effect.
            fails = write.error == MISMATCH and write.position == second
            if changed or (fails and not self._requests.has_sessions):
                yield self._again(f"“{write.words()}”", first, second, self._way(write, first))

    def _again(self, what: str, first: int, second: int, way: Sequence[Hint] = ()) -> Breach:
        did = f"{what} was committed and applied as entry {second}, and before as entry {first}."
        text = "It has a session, so the state machine had to recognise the repetition."
        hints = hint("session", self._requests.has_sessions, text) or way
        return Breach(Rule.APPLY_ONCE, self._cluster.commits[second].t, None, did, hints)

    def _explains(self, write: Operation) -> bool:
        """Whether the results are wrong, but right if a write took effect twice."""
        return self._order.is_legal() is False and self._order.is_legal([write]) is True

    def _was_read(self, write: Operation, first: int, second: int) -> bool:
        """Whether the wrong read returned a value that was replaced between its two entries."""
        read = self._culprit
        if read is None or read.result != written(write) or (read.position or 0) < second:
            return False
        return any(first < (it.position or 0) < second for it in self._changes)

    def _changed_again(self) -> Iterator[Breach]:
        """A repeated request changed the state, but its client got no answer."""
        if not self._requests.has_sessions:
            return
        for indexes in self._requests.indexes.values():
            for first, second in pairwise(indexes):
                if self._known.isdisjoint(indexes) and self._states.changed_by(second):
                    yield self._again("a request", first, second)

    def _uncommitted(self) -> Iterator[Breach]:
        """A read returned the value of a write that its node had not applied."""
        for read in self._named:
            if not read.call.function.reads or read.position is None:
                continue
            is_collection = isinstance(read.result, tuple)
            kinds = ("append", "add") if is_collection else ("write", "put", "cas")
            possible = [
                it for it in self._changes if it.call.f in kinds and it.start < end_of(read)
            ]
            result = read.result
            newest = result[-NEWEST_ELEMENTS:] if isinstance(result, tuple) else (result,)
            for value in newest:
                writes = [it for it in possible if written(it) == value and it.error != MISMATCH]
                if writes and all((it.position or 0) > (read.position or 0) for it in writes):
                    did = f"{read.node} had applied entry {read.position}, and returned the value "
                    did += f"of “{writes[0].words()}”, which is entry {writes[0].position}."
                    yield Breach(Rule.READ_APPLIED, end_of(read), None, did)

    def _out_of_order(self) -> Iterator[Breach]:
        """A result contradicts the entries before it, whichever doubtful writes took effect."""
        requests = self._requests
        repeated = [*self._repeated()]
        doubtful = [
            write for write, _, second in repeated if self._states.changed_by(second) is not False
        ]
        last_answers = ((content, answers[-1][2]) for content, answers in requests.answers.items())
        refused = (it for it, answer in last_answers if answer["definite"] and not answer["index"])
        has_stray = self._culprit is not None and self._has_stray_entry(self._culprit)
        if has_stray or not requests.indexes.keys().isdisjoint(refused):
            doubtful += [it for it in self._changes if it.outcome is not Outcome.INFO]
        if wrong := self._order.first_wrong(doubtful):
            copies = (
                second
                for write, first, second in repeated
                if write is wrong and first == wrong.position
            )
            yield self._order.describe(wrong, next(copies, None) if requests.has_sessions else None)

    def _computed(self) -> Iterator[Breach]:
        """Blames the anomaly's result if the model cannot judge it, and the log leaves no doubt.

        This requires that all writes to the key took effect once, and that the node had applied one
        of the anomaly's writes.
        """
        culprit = self._culprit
        if culprit is None or any(it.position is None for it in self._named):
            return
        writes = (it for it in self._named if it != culprit and it.call.function.changes)
        follows_write = any((it.position or 0) <= (culprit.position or 0) for it in writes)
        has_unknown = any(it.outcome is Outcome.INFO for it in self._changes)
        has_repeated = any(
            self._states.changed_by(second) is not False for _, _, second in self._repeated()
        )
        is_doubtful = has_unknown or has_repeated or self._has_stray_entry(culprit)
        if follows_write and not is_doubtful and self._order.is_legal() is None:
            yield self._order.describe(culprit, None)

    def _has_stray_entry(self, culprit: Operation) -> bool:
        """Whether an entry that belongs to no answer may have changed the key before an operation.

        Such an entry can be the copy of a write without a session.
        """
        if self._requests.has_sessions:
            return False
        commits = self._cluster.commits
        since = min((it.start for it in self._changes), default=0)
        indexes = (it for some in self._requests.indexes.values() for it in some)
        return any(
            it not in self._known and it <= (culprit.position or 0) and commits[it].t >= since
            for it in indexes
        )
