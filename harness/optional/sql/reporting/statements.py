"""Finds the SQL that ran for the steps of a proof (:mod:`harness.core.transcripts`)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from harness.columns.selections import having
from harness.core.history.steps import as_steps, changed_keys
from harness.core.operations import Operation, Outcome, step_words
from harness.core.run import RunRecord
from harness.core.transactions import READ, ShownTransaction, Step
from harness.core.transcripts import SentStep
from harness.core.values import Value
from harness.core.verdict import Anomaly
from harness.optional.sql.reporting.interleaving import Event
from harness.reports.isolation import END, is_read

NEAR = 200
"""Bystanders are searched among this number of events after the start of each transaction."""


@dataclass(slots=True)
class Ran:
    """What the SQL client sent for a proof. It is empty for other clients.

    Attributes:
        times: when each step was answered, and when each transaction ended.
        older_rows: the keys whose list began, in all reads, with an element from outside the proof.
        bystander: the writes to the proof's keys by a transaction outside it, as if it had aborted.
        concurrent: the other statements for the keys that the proof writes, by the index of their
            transaction. These transactions committed, and overlapped the proof's writer.
    """

    dialect: str = ""
    steps: dict[Event, SentStep] = field(default_factory=dict)
    times: dict[Event, int] = field(default_factory=dict)
    older_rows: set[Value] = field(default_factory=set)
    bystander: ShownTransaction | None = None
    concurrent: dict[int, list[str]] = field(default_factory=dict)

    def statements(self, index: int) -> tuple[str, ...]:
        """The statements for the steps of one transaction."""
        return tuple(
            it for at, step in self.steps.items() if at.of == index for it in step.statements
        )


def what_ran(anomaly: Anomaly, record: RunRecord, bystander: int | None = None) -> Ran:
    """Reads the statements of an anomaly's transactions, and those of a ``bystander``."""
    shown = {it.index: it for it in anomaly.transactions}
    wanted = {*shown} if bystander is None else {*shown, bystander}
    transcripts = record.transcripts(wanted) if record.transcripts else {}
    written = {step[1:] for it in shown.values() for step in it.steps if not is_read(step)}
    ran = Ran()
    newer_rows = set[Value]()
    for operation in having(record.history.operations, "index", [*transcripts]):
        index = operation.index
        transcript = transcripts[operation.index]
        done = as_steps(
            operation.result if operation.outcome is Outcome.OK else operation.call.value
        )
        pairs = [*zip(done, transcript.steps, strict=False)]
        ran.dialect = transcript.dialect
        if index in shown:
            ran.times[Event(index, END)] = transcript.ended_ns
        else:
            keys = _keys(anomaly)
            answered = (step for step, sent in pairs if sent.answered_ns)
            writes = tuple(step for step in answered if not is_read(step) and step[1] in keys)
            words = tuple(map(step_words, writes))
            shown[index] = ShownTransaction(index, "a bystander", Outcome.FAIL, writes, words)
            ran.bystander = shown[index] if writes else None
        # A proof shows only some steps, in their order. So each search continues the previous one.
        rest = iter(pairs)
        for place, step in enumerate(shown[index].steps):
            if found := next((it for it in rest if _is_shown_as(it[0], step, written)), None):
                (f, key, answer), sent = found
                ran.steps[Event(index, place)] = sent
                if sent.answered_ns:
                    ran.times[Event(index, place)] = sent.answered_ns
                if f == READ:
                    is_older = (
                        isinstance(answer, tuple) and answer and (key, answer[0]) not in written
                    )
                    (ran.older_rows if is_older else newer_rows).add(key)
    ran.older_rows -= newer_rows
    if ran.bystander:
        ran.times |= dict(_earliest(ran.bystander, anomaly, ran.times))
    for index, sent in _concurrent(anomaly, record):
        if sent not in ran.steps.values():
            ran.concurrent.setdefault(index, []).extend(sent.statements)
    return ran


def _concurrent(anomaly: Anomaly, record: RunRecord) -> Iterator[tuple[int, SentStep]]:
    """Yields the steps of committed transactions on keys that the proof wrote at the same time.

    Each comes with the index of its transaction. Reads count too, because their statements may lock
    or rewrite a row.
    """
    if not record.transcripts:
        return
    written = {
        it.index: {step[1] for step in it.steps if not is_read(step)} for it in anomaly.transactions
    }
    indexes = {near for index in written for near in range(max(0, index - NEAR), index + NEAR)}
    nearby = having(record.history.operations, "index", sorted(indexes))
    committed = {call.index: call for call in nearby if call.outcome is Outcome.OK}
    writers = [committed[index] for index in written if index in committed]
    transcripts = record.transcripts(committed.keys())
    for other in committed.values():
        if other.index not in transcripts:
            continue
        keys: set[Value] = set()
        for writer in writers:
            if writer.start < (other.end or 0) and other.start < (writer.end or 0):
                keys |= written[writer.index]
        steps = zip(as_steps(other.call.value), transcripts[other.index].steps, strict=False)
        for (_, key, _), sent in steps:
            if key in keys:
                yield other.index, sent


def _earliest(
    bystander: ShownTransaction, anomaly: Anomaly, times: Mapping[Event, int]
) -> Iterator[tuple[Event, int]]:
    """Yields a time for each write of a bystander: just after the key's previous writer ended.

    The write took effect then, even if its answer came later. Without such a writer in the proof,
    the time is just after the answer.
    """
    for place, (_, key, _) in enumerate(bystander.steps):
        event = Event(bystander.index, place)
        ends = (
            times.get(Event(it.index, END), 0)
            for it in anomaly.transactions
            if any(step[1] == key and not is_read(step) for step in it.steps)
        )
        yield event, 1 + max((it for it in ends if it < times[event]), default=times[event])


def _is_shown_as(step: Step, shown: Step, written: set[tuple[Value, Value]]) -> bool:
    """Whether a ``step`` of the run is the one that a proof has ``shown``.

    A proof leaves out the parts of an answer that transactions outside it wrote. ``written`` has
    the key and the value of each write in the proof.
    """
    f, key, answer = step
    shown_f, shown_key, shown_answer = shown
    if (f, key) != (shown_f, shown_key):
        return False
    if not (isinstance(answer, tuple) and isinstance(shown_answer, tuple)):
        return step == shown
    kept = []
    for part in answer:
        row = (key, part) if f == READ else part
        if part in shown_answer or row in written:
            kept.append(part)
    return tuple(kept) == shown_answer


def _keys(anomaly: Anomaly) -> set[Value]:
    return {key for it in anomaly.transactions for _, key, _ in it.steps}


def bystanders(
    anomaly: Anomaly, operations: Mapping[int, Operation], record: RunRecord
) -> Iterator[int]:
    """The other transactions that began during those of a proof, and tried to write its keys."""
    near = {index + it for index in operations for it in range(NEAR)} - operations.keys()
    keys = _keys(anomaly)
    for other in having(record.history.operations, "index", sorted(near)):
        during = any(it.start <= other.start <= (it.end or 0) for it in operations.values())
        if during and keys.intersection(changed_keys(other.call)):
            yield other.index
