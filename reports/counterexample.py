"""Collects what the picture of a counterexample shows. Other modules draw the picture.

The picture is a complete proof of the violation. It shows all operations that the proof needs, and
the values that the key could have at each time. These values take all operations of the history
into account, including those that are not in the picture.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.columns.selections import between, distinct, having, of_form, samples, unlisted
from harness.core.faults import FaultRecord
from harness.core.operations import ANSWERED, Operation, Outcome, written
from harness.core.run import RunRecord
from harness.core.values import natural_order, show
from harness.core.verdict import Anomaly, LaneSegment
from harness.reports.story import banded_faults
from harness.reports.words import (
    LONGEST,
    clean,
    counted,
    instant,
    joined,
    numeral,
    shorten,
    without_middle,
)

CONTEXT_LIMIT = 12
"""How many concurrent operations are shown beside a counterexample."""

MOST_DRAWN = 16
"""Counterexamples with more operations are shown as text, not as a picture."""

MOST_FAULTS = 5
"""How many faults are drawn in one picture, the earliest first."""

MOST_PARTS = 2
"""With more faults in its time, the picture leaves those of a walk to the table of its steps."""

MOST_VALUES = 4
LEFT_OUT = ("?",)
"""Stands for the values of a key if they are unknown, or too many to explain anything."""

LEGAL_WORDS = ("legal here", "possible then")
"""If a checker's sentence has one of these phrases, it already names the legal answers.

Otherwise, the report adds the legal answers to the sentence.
"""

WRITES = ("write", "put", "cas")
RECENT_WRITES, MOST_SOURCES = 1000, 3
"""How many writes are searched for the legal values, and how many of them are named."""

LABEL = 30
"""The maximum length of an operation's label in a picture, in characters."""


@dataclass(frozen=True, slots=True)
class ShownOperation:
    """An operation in the picture.

    Attributes:
        number: its place in the counterexample, from 1. None if it is not part of the proof.
        step: the checker's sentence about the operation.
        culprit: whether it is the operation that violates the promise.
        lacks: the number of acknowledged elements that are missing in the result of a read.
        keyed: whether to name its key, because the proof has several.
    """

    operation: Operation
    number: int | None
    step: str = ""
    culprit: bool = False
    lacks: int = 0
    keyed: bool = False

    @property
    def words(self) -> str:
        """A short description of the operation: ``write 3``, ``read → 85 elements, 4 missing``."""
        operation = self.operation
        call = operation.call
        result = operation.result
        # More elements do not fit, and a million take long to show.
        shown_result = result[:LABEL] if isinstance(result, tuple) else result
        words = replace(operation, result=shown_result).words()
        has_argument = call.value is not None
        has_data = not call.function.eventual and operation.outcome is Outcome.OK
        if has_data and isinstance(result, tuple):
            # The result of a snapshot or a batch says more than its request.
            if has_argument and (call.f in ANSWERED or not call.function.result):
                words = f"{call.f} {show(result)}"
            is_read = not has_argument or call.function.reads
            if is_read and len(words) > LABEL:
                name = call.function.method or call.f
                words = f"{name} → {counted(len(result), 'element')}"
        if call.function.spread and len(words) > LABEL:
            words = f"{call.f} …"  # Cut-off arguments say less than the step's sentence.
        missing = f", {self.lacks} missing" if self.lacks else ""
        failed = " failed" if operation.outcome is Outcome.FAIL else ""
        has_true_end = shown_result == result
        cut = without_middle if has_true_end else shorten
        key = f" on {shorten(show(call.key), 12)}" if self.keyed else ""
        return cut(words, LABEL) + key + missing + failed

    @property
    def label(self) -> str:
        """The number and the description: ``① write 3``."""
        return self.words if self.number is None else f"{numeral(self.number)} {self.words}"


@dataclass(frozen=True, slots=True)
class Counterexample:
    """A counterexample, ready to be drawn.

    Attributes:
        actors: the operations that prove the violation, numbered in order of call.
        context: other operations on the same key at that time. They do not affect the verdict.
        context_missing: the number of such other operations that are not shown.
        lane: the values that the key could hold at each time in the window.
        legal: what the operation that violates the promise could have returned instead, as text.
        sources: names the writes of legal values that are not among the actors. May be empty.
        key: the key as text, for labels such as ``k5 can hold``. Without a key, the label is ``it
            can hold``.
        window: the period that the picture shows, in run nanoseconds: from the first call to the
            last call or return.
        faults: the faults that were active within the window.
        faults_missing: the number of such faults that are not shown.
        timed: whether the history has real times. If not, times are positions in the history.
    """

    actors: tuple[ShownOperation, ...]
    context: tuple[ShownOperation, ...]
    context_missing: int
    lane: tuple[LaneSegment, ...]
    legal: str
    key: str
    window: tuple[int, int]
    faults: tuple[FaultRecord, ...]
    faults_missing: int
    timed: bool
    sources: str = ""

    def instants(self, bars: Sequence[ShownOperation]) -> list[int]:
        """The times of the calls and answers, and of the changes of the lane between them."""
        times = (at for it in bars for at in (it.operation.start, it.operation.end))
        found = sorted(at for at in times if at is not None)
        edges = (at for it in self.lane for at in (it.start, it.end) if at is not None)
        return sorted({*found, *(at for at in edges if found[0] < at < found[-1])})

    def bar(self, actor: ShownOperation) -> tuple[int, int]:
        """The start and the width of an operation's bar on a narrow screen, in percent."""
        # None is the end of an operation without an answer, so its bar reaches the right edge.
        times = [*self.instants(self.actors), None]
        call = actor.operation
        left, right = (100 * times.index(at) // (len(times) - 1) for at in (call.start, call.end))
        return left, max(right - left, 1)

    def sentence(self, actor: ShownOperation) -> str:
        """Describes an operation in a sentence.

        If the operation violates the promise, the sentence also names the answers that would have
        been legal, if they are known.
        """
        operation = actor.operation
        words = actor.step or f"{operation.who.capitalize()}: {actor.words}."
        if not actor.culprit:
            return words
        needs_no_addition = not self.legal or any(known in words for known in LEGAL_WORDS)
        return f"✕ {words}" if needs_no_addition else f"{words} ✕ Legal here: {self.legal}."


def counterexample_of(record: RunRecord, anomaly: Anomaly) -> Counterexample | None:
    """The counterexample of an anomaly. None if the anomaly names no operations.

    A single operation is a counterexample only if its legal answers or the possible values of the
    key are known. Otherwise the result is None as well. So it is for the proof that an isolation
    level is violated, which has its own picture (:mod:`harness.reports.isolation`).
    """
    if anomaly.transactions:
        return None
    if len(anomaly.operations) < 2 and not anomaly.lane and not anomaly.legal:
        return None
    found = {it.index: it for it in having(record.history.operations, "index", anomaly.operations)}
    chosen = [found[index] for index in dict.fromkeys(anomaly.operations) if index in found]
    if not chosen:
        return None
    steps = dict(zip(anomaly.operations, anomaly.steps, strict=False))
    keys = {it.call.key for it in chosen}
    actors = tuple(
        ShownOperation(
            operation=item,
            number=number,
            step=without_middle(steps.get(item.index, ""), LONGEST),
            culprit=item.index == anomaly.culprit,
            lacks=lacking(record, item) if item.index == anomaly.culprit else 0,
            keyed=len(keys) > 1 and None not in keys,
        )
        for number, item in enumerate(chosen, 1)
    )
    instants = [at for it in chosen for at in (it.start, it.end) if at is not None]
    window = (min(instants), max(instants))
    context = _context(record, anomaly, *window)
    faults = [fault for fault in record.ordinary_faults if overlaps(fault, *window)]
    if len(faults) > MOST_PARTS:
        faults = [fault for fault in banded_faults(record) if overlaps(fault, *window)]
    faults.sort(key=lambda fault: fault.began_ns or 0)
    legal = sorted({*anomaly.legal} - {*LEFT_OUT}, key=natural_order)
    return Counterexample(
        actors=actors,
        context=tuple(ShownOperation(it, None) for it in context[:CONTEXT_LIMIT]),
        context_missing=len(context[CONTEXT_LIMIT:]),
        lane=_clip(anomaly.lane, *window),
        legal=joined(tuple(without_middle(value, 60) for value in legal)),
        key="it" if anomaly.key is None else shorten(show(anomaly.key), 18),
        window=window,
        faults=tuple(faults[:MOST_FAULTS]),
        faults_missing=len(faults[MOST_FAULTS:]),
        timed=record.history.timed,
        sources=_sources(record, anomaly, chosen),
    )


def _sources(record: RunRecord, anomaly: Anomaly, proof: Sequence[Operation]) -> str:
    """Says where legal values come from, if no operation of the proof writes them."""
    culprit = next((call for call in proof if call.index == anomaly.culprit), None)
    missing = {*anomaly.legal} - {show(written(call)) for call in proof if call.call.f in WRITES}
    if culprit is None or not missing:
        return ""
    calls = having(record.history.operations, "key", [culprit.call.key])
    writes = of_form(calls, lambda call: call.call.f in WRITES and call.outcome is not Outcome.FAIL)
    recent = between(writes, "start", high=culprit.end or culprit.start)[-RECENT_WRITES:]
    latest = {show(written(write)): write for write in recent}
    sentences = [
        f"The legal value {without_middle(value, 60)} was written by {latest[value].who}, at "
        f"{instant(latest[value].start, timed=record.history.timed)}."
        for value in sorted(missing & latest.keys(), key=natural_order)[:MOST_SOURCES]
    ]
    return clean(" ".join(sentences))


def lacking(record: RunRecord, read: Operation) -> int:
    """The number of acknowledged elements that are missing in the result of a read.

    Elements that were acknowledged after the read began are ignored. The number is 0 if the key
    also has calls other than ``add``, ``append`` and ``read``, because these may remove elements.
    """
    if not isinstance(read.result, tuple):
        return 0
    calls = having(record.history.operations, "key", [read.call.key])
    if {it.call.f for it in samples(calls)} - {"add", "append", "read"}:
        return 0
    done = of_form(calls, lambda it: it.outcome is Outcome.OK and it.call.f != "read")
    missed = unlisted(
        between(done, "end", high=read.start - 1), having(calls, "index", [read.index])
    )
    return len(distinct(missed, "written"))


def overlaps(fault: FaultRecord, start: int, end: int) -> bool:
    """Whether the fault was active at any time from ``start`` to ``end``."""
    if fault.began_ns is None or fault.began_ns > end:
        return False
    return fault.ended_ns is None or fault.ended_ns >= start


def segment_words(values: tuple[str, ...], *, decisive: bool) -> str:
    """The values that the key could hold during a part of the picture, as text: ``3 or 4``.

    ``decisive`` means that the operation that violates the promise began and ended within this
    part. A single value is then written as ``4 only``.
    """
    if values == LEFT_OUT:
        return "…"
    words = clean(joined(values, most=3)) or "nothing legal"
    return f"{words} only" if decisive and len(values) == 1 else words


def decisive(segment: LaneSegment, actors: tuple[ShownOperation, ...]) -> bool:
    """Whether the operation that violates the promise began and ended within the segment.

    A segment is a period with the values that the key could hold. If the result is true, only these
    values were legal answers to the operation.
    """
    for actor in actors:
        call = actor.operation
        if not actor.culprit or call.start < segment.start:
            continue
        if segment.end is None or (call.end is not None and call.end <= segment.end):
            return True
    return False


def _context(record: RunRecord, anomaly: Anomaly, start: int, end: int) -> Sequence[Operation]:
    """The other operations on the key of an anomaly in a period."""
    if anomaly.key is None:
        return ()
    during = between(between(record.history.operations, "start", high=end), "end", low=start)
    return having(having(during, "key", [anomaly.key]), "index", anomaly.operations, not_=True)


def _clip(lane: tuple[LaneSegment, ...], start: int, end: int) -> tuple[LaneSegment, ...]:
    """Cuts a lane to a period, and replaces long lists of values with :data:`LEFT_OUT`.

    Neighbours that are both left out become one segment. If all are, the result is empty.
    """
    shown: list[LaneSegment] = []
    for segment in lane:
        is_in_period = segment.start <= end and (segment.end is None or segment.end > start)
        if not is_in_period:
            continue
        values = tuple(sorted(segment.values, key=natural_order))
        if len(values) > MOST_VALUES:
            values = LEFT_OUT
        if shown and shown[-1].values == values == LEFT_OUT:
            shown[-1] = LaneSegment(shown[-1].start, segment.end, values)
        else:
            shown.append(LaneSegment(max(segment.start, start), segment.end, values))
    return tuple(shown) if any(segment.values != LEFT_OUT for segment in shown) else ()
