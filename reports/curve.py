"""The result of ``harness explain`` for people: the probability of a violation over time."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from math import inf

from harness.core.findings import kind_of
from harness.core.plan import VM
from harness.core.results.explanation import NARROW_NS, Estimate, Explanation, Jump
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Anomaly
from harness.reports.words import clean, count, instant, shorten

MOST_LABELS = 3
"""The maximum number of jumps with a label in the plot."""
MOST_EVENTS = 6
"""The maximum number of events of a jump in the list."""
LONGEST = 1000
"""The maximum length of the sentence and of the method, in characters."""
_NANOSECOND_DIGITS = 9


@dataclass(frozen=True, slots=True)
class Rise:
    """A jump of the probability as the report shows it. Times are in run nanoseconds.

    Attributes:
        trigger: the time of the most notable event. Without one, the end of the jump.
        label: a short text, with this event.
        sentence: when the probability rose, and by how much.
        events: a line for each event in the period, the most notable first.
    """

    name: str
    start: int
    end: int
    trigger: int
    label: str
    sentence: str
    events: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Curve:
    """The probability of a violation over the time of a run.

    Attributes:
        points: the estimates that had runs with a result, in order of time.
        outline: the corners of the line and the band. These are the points, and on real nodes also
            the starts of faults, because the probability changes only there.
        rises: the largest first.
        rows: for each point its time, runs with the violation, probability, interval and jump.
    """

    title: str
    sentence: str
    method: str
    points: tuple[Estimate, ...]
    outline: tuple[Estimate, ...]
    rises: tuple[Rise, ...]
    rows: tuple[tuple[str, ...], ...]

    @classmethod
    def of(cls, explanation: Explanation, record: RunRecord, headline: Anomaly) -> Curve:
        """Prepares an explanation for all views.

        ``headline`` is the violation in the headline, which may be of another kind.
        """
        points = sorted((it for it in explanation.estimates if it.runs), key=lambda it: it.at_ns)
        jumps = [it for it in explanation.jumps if it.before.runs and it.after.runs]
        plan = record.plan
        has_real_nodes = plan is not None and not (plan.simulated or plan.runtime == VM)
        fault_starts = [fault.asked_ns for fault in record.faults] if has_real_nodes else []
        digits = _digits(points)
        rises = tuple(
            _rise(jump, f"Jump {number}" if len(jumps) > 1 else "Jump", fault_starts)
            for number, jump in enumerate(jumps, 1)
        )
        rows = tuple(
            (
                _time(it.at_ns, digits),
                f"{count(it.violations)} of {count(it.runs)}",
                percent(it.probability),
                f"{it.low:.0%}–{it.high:.0%}",
                ", ".join(rise.label for rise in rises if rise.end == it.at_ns),
            )
            for it in points
        )
        kind = shorten(str(kind_of(explanation.kind)))
        sentence = explanation.sentence
        if explanation.kind != headline.kind:
            sentence += f" This was measured for another violation of the run: {kind}."
        held = [
            _held(point, following.at_ns, fault_starts) for point, following in pairwise(points)
        ]
        if has_real_nodes and points:
            held.append(_held(points[-1], inf, [*fault_starts, headline.at_ns or 0]))
        return cls(
            title=f"Probability of the violation ({kind})",
            sentence=shorten(sentence, LONGEST),
            method=shorten(explanation.method, LONGEST),
            points=tuple(points),
            outline=tuple(sorted({*points, *held}, key=lambda it: it.at_ns)),
            rises=rises,
            rows=rows,
        )

    @property
    def labelled(self) -> tuple[Rise, ...]:
        """The jumps that have a label in the plot, from its top row to its bottom row.

        The earliest is at the top, so that its line is left of the labels below it.
        """
        return tuple(sorted(self.rises[:MOST_LABELS], key=lambda it: it.end))

    @property
    def description(self) -> str:
        """The plot in words, for screen readers."""
        return " ".join((self.sentence, *(f"{it.name}: {it.sentence}" for it in self.rises)))


def percent(share: float) -> str:
    """A share as a whole percentage. Only 0 and 1 become ``0%`` and ``100%``."""
    return f"{min(max(share, 0.01), 0.99) if 0 < share < 1 else share:.0%}"


def _held(point: Estimate, until_ns: float, starts: Sequence[int]) -> Estimate:
    """Moves an estimate forward to the next of ``starts``, if that is before ``until_ns``."""
    between = (it for it in starts if point.at_ns <= it < until_ns)
    return replace(point, at_ns=min(between, default=point.at_ns))


def _rise(jump: Jump, name: str, starts: Sequence[int]) -> Rise:
    """Describes a jump. If any ``starts`` of faults are within it, it begins at the first one."""
    start = _held(jump.before, jump.after.at_ns, starts).at_ns
    end = jump.after.at_ns
    before = percent(jump.before.probability)
    after = percent(jump.after.probability)
    at_ns = min(max(jump.events[0].at_ns, start), end) if jump.events else end
    is_narrow = end - start <= NARROW_NS
    when = f"At {instant(at_ns)}" if is_narrow else f"Between {instant(start)} and {instant(end)}"
    # A measurement is never certain, and rounding must not raise the confidence.
    confidence = min(int(1000 * jump.confidence + 1e-9), 999) / 10
    sentence = (
        f"{when}, the probability rose from {before} to {after} (confidence {confidence:g}%)."
    )
    if jump.during:
        sentence += shorten(f" Active faults: {', '.join(jump.during)}.")
    events = [f"{instant(it.at_ns)}: {shorten(it.words)}" for it in jump.events[:MOST_EVENTS]]
    if len(jump.events) > MOST_EVENTS:
        events.append(f"and {count(len(jump.events) - MOST_EVENTS)} more")
    if is_narrow and len(events) > 1:
        events[0] += " (the likeliest trigger)"
    separator = ": " if is_narrow else ". In this period, "
    trigger = f"{separator}{shorten(jump.events[0].words)}" if jump.events else ""
    label = clean(f"{name}, {before} → {after}{trigger}")
    return Rise(
        name=name,
        start=start,
        end=end,
        trigger=at_ns,
        label=label,
        sentence=sentence,
        events=tuple(events),
    )


def _digits(points: Sequence[Estimate]) -> int:
    """The number of decimals with which all moments look different. It is at least three."""
    moments = {it.at_ns for it in points}
    for digits in range(3, _NANOSECOND_DIGITS):
        if len({_time(at_ns, digits) for at_ns in moments}) == len(moments):
            return digits
    return _NANOSECOND_DIGITS


def _time(at_ns: int, digits: int) -> str:
    return f"{at_ns / SECOND:.{digits}f} s"
