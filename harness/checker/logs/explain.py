"""Turns a flaw of a log into a sentence and a picture."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import replace

from harness.checker.anomalies.results import anomaly, caller, capitalized, counted, of_key
from harness.checker.logs.facts import Flaw, Log
from harness.core import findings
from harness.core.history import logs
from harness.core.history.sequences import Cell, Row, SequenceView
from harness.core.operations import Operation, Outcome
from harness.core.units import show_ms
from harness.core.values import show
from harness.core.verdict import Anomaly

NEAR = 3
"""How many records the picture has on each side of a violation."""
MOST_STEPS = 6

_SENTENCES = {
    findings.LOST_RECORD: "{record} was {known}, but {who} {lacked}",
    findings.TORN_TRANSACTION: "a transaction took effect only in part, because {record} never "
    "appeared",
    findings.LOST_COMMIT: "the commit of offset {offset}{of} was acknowledged, but {who} still got "
    "{other} after asking for {waited}",
    findings.OFFSET_CONFLICT: "the offset {offset}{of} has two values, {other} and {value}",
    findings.DUPLICATE_RECORD: "the value {value} is at the offsets {other} and {offset}{of}",
    findings.ABORTED_RECORD: "{who} got {record}, whose send had failed or was aborted",
    findings.UNSENT_RECORD: "{who} got {record}, which no client had sent by then",
    findings.UNCOMMITTED_RECORD: "{who} got {record} inside the transaction that sent it",
    findings.CIRCULAR_POLLS: "{who} got {record} from a transaction that depends on its own sends",
    findings.UNCOMMITTED_OFFSET: "{who} got {offset} as the committed offset{of}, but no client "
    "had committed that much",
    findings.SKIPPED_RECORD: "{who} skipped {record}",
    findings.POLL_WENT_BACK: "{who} had reached offset {other}, and then got {record}",
    findings.REORDERED_SENDS: "{who} sent {record} after the record at offset {other}",
    findings.STUCK_CONSUMER: "{who} got nothing for {waited}, although another consumer had got "
    "{record}",
    findings.UNDELIVERED_RECORD: "no member of the group got {record} within "
    "--recovery-timeout, although they asked for {waited} at the end",
}
_ABSENT = (
    findings.LOST_RECORD,
    findings.SKIPPED_RECORD,
    findings.STUCK_CONSUMER,
    findings.UNDELIVERED_RECORD,
)
_OUTCOMES = {Outcome.OK: "", Outcome.FAIL: " The call failed.", Outcome.INFO: " It had no answer."}


def explain(flaw: Flaw, log: Log) -> Anomaly:
    """The anomaly for a flaw of this log."""
    found = anomaly(flaw.kind, _sentence(flaw), flaw.proof)
    calls = [it for _, it in sorted({it.index: it for it in flaw.proof}.items())]
    steps = (found.sentence if it is flaw.proof[-1] else _step(it) for it in calls)
    return replace(found, key=flaw.key, steps=tuple(steps), sequence=_view(flaw, log, calls))


def _sentence(flaw: Flaw) -> str:
    first, culprit = flaw.proof[0], flaw.proof[-1]
    waited = show_ms(culprit.start - flaw.proof[-2].start) if len(flaw.proof) > 2 else ""
    place = "" if flaw.offset is None else f" at offset {flaw.offset}"
    sent = (logs.SEND, flaw.key, flaw.value) in (it[:3] for it in logs.steps(first.call, None))
    stored = "acknowledged" if first.outcome is Outcome.OK else "committed"
    words = _SENTENCES[flaw.kind].format(
        record=f"the value {show(flaw.value)}{place}{of_key(flaw.key)}",
        value=show(flaw.value),
        offset=flaw.offset,
        other=show(flaw.other),
        of=of_key(flaw.key),
        who=caller(culprit),
        known=stored if sent else "delivered",
        lacked=f"waited for it in vain for {waited}" if waited else "did not find it there",
        waited=waited,
    )
    return capitalized(f"{words}.")


def _step(it: Operation) -> str:
    steps = logs.steps(it.call, it.result)
    did = ", ".join(map(_did, steps[:MOST_STEPS])) + (", …" if steps[MOST_STEPS:] else "")
    return capitalized(
        f"{caller(it)} {did}.{'' if logs.aborts(it.call) else _OUTCOMES[it.outcome]}"
    )


def _did(step: logs.Step) -> str:
    f, key, value, result = step
    match f:
        case logs.SEND:
            place = "" if result is None else f" (offset {result})"
            return f"sent {show(value)} to {show(key)}{place}"
        case logs.POLL | logs.CONSUME:
            got = counted(len(result), "record") if result else "no record"
            place = "" if value is None else f" from offset {value} on"
            return f"got {got}{of_key(key)}{place}"
        case logs.COMMIT:
            return f"committed offset {value}{of_key(key)}"
        case logs.COMMITTED:
            return f"got {show(result)} as the committed offset{of_key(key)}"
        case _:
            return "and aborted"


def _view(flaw: Flaw, log: Log, calls: list[Operation]) -> SequenceView | None:
    if flaw.offset is None or flaw.proof[-1].call.f == logs.COMMITTED:
        return None
    marks = [flaw.offset]
    if isinstance(flaw.other, int) and flaw.kind != findings.OFFSET_CONFLICT:
        marks.append(flaw.other)
    if flaw.kind in _ABSENT:  # The record with which the poll continued may be far away.
        later = (at for _, at, _ in _records(flaw.proof[-1], log) if at > flaw.offset)
        marks.append(next(later, flaw.offset))
    places = (bisect_left(log.order, it) for it in marks)
    near = sorted({at for it in places for at in log.order[max(0, it - NEAR) : it + NEAR + 1]})
    rows = [Row("known records", tuple(Cell(at, show(log.values[at])) for at in near))]
    for it in calls:
        shown = [record for record in _records(it, log) if record[1] in (*near, *marks)]
        cells = [Cell(at, text) for _, at, text in shown]
        if it is flaw.proof[-1]:
            _mark(cells, flaw.offset)
        if cells:
            verb = "sent" if shown and all(f == logs.SEND for f, _, _ in shown) else "got"
            rows.append(Row(f"{it.who} {verb}", tuple(cells), it.index))
    return SequenceView(f"offset{of_key(flaw.key)}", tuple(rows))


def _mark(cells: list[Cell], offset: int) -> None:
    """Marks the last cell at an offset as wrong, or inserts one for what is missing there."""
    if places := [place for place, it in enumerate(cells) if it.position == offset]:
        cells[places[-1]] = replace(cells[places[-1]], wrong=True)
    else:
        cells.insert(sum(it.position < offset for it in cells), Cell(offset, wrong=True))


def _records(it: Operation, log: Log) -> Iterator[tuple[str, int, str]]:
    """The function, offset and text of each record of a log that an operation sent or got."""
    for f, key, value, result in logs.steps(it.call, it.result):
        if key == log.key and f == logs.SEND:
            if (offset := log.answers.get(value, log.places.get(value))) is not None:
                yield f, offset, show(value)
        elif key == log.key:
            yield from ((f, at, show(held)) for at, held in result or ())
