"""The result of ``harness explain`` for people: the probability of a violation over time."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise

from harness.core.explanation import Estimate, Explanation, Jump
from harness.core.findings import finding
from harness.core.units import SECOND
from harness.reports.words import clean, count, shorten

MOST_LABELS = 3
"""The maximum number of jumps with a label in the plot."""
MOST_EVENTS = 6
"""The maximum number of events of a jump in the list."""


@dataclass(frozen=True, slots=True)
class Rise:
    """A jump of the probability as the report shows it. Times are in run nanoseconds.

    Attributes:
        trigger: the time of the likeliest trigger. Without one, the end of the jump.
        is_major: whether it is one of the :data:`MOST_LABELS` largest jumps.
        label: a short text, with the likeliest trigger.
        sentence: when the probability rose, and by how much.
        events: a line for each event in the period, the likeliest trigger first.
    """

    name: str
    start: int
    end: int
    trigger: int
    is_major: bool
    label: str
    sentence: str
    events: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Curve:
    """The probability of a violation over the time of a run.

    Attributes:
        points: the estimates that had runs with a result, in order of time.
        rises: in order of time.
        rows: for each point its time, runs with the violation, probability, interval and jump.
    """

    title: str
    sentence: str
    method: str
    points: tuple[Estimate, ...]
    rises: tuple[Rise, ...]
    rows: tuple[tuple[str, ...], ...]

    @classmethod
    def of(cls, explanation: Explanation) -> Curve:
        """Prepares an explanation for all views."""
        points = sorted((it for it in explanation.estimates if it.runs), key=lambda it: it.at_ns)
        jumps = [it for it in explanation.jumps if it.before.runs and it.after.runs]
        digits = _digits(points)
        rises = tuple(
            _rise(jump, f"Jump {number}" if len(jumps) > 1 else "Jump", digits, jumps.index(jump))
            for number, jump in enumerate(sorted(jumps, key=lambda it: it.after.at_ns), 1)
        )
        rows = tuple(
            (
                _time(it.at_ns, digits),
                f"{count(it.violations)} of {count(it.runs)}",
                percent(it.probability),
                f"{100 * it.low:.0f}–{100 * it.high:.0f} %",
                ", ".join(rise.label for rise in rises if rise.end == it.at_ns),
            )
            for it in points
        )
        title = shorten(f"Probability of the violation ({finding(explanation.kind)})")
        sentence, method = shorten(explanation.sentence, 1000), shorten(explanation.method, 1000)
        return cls(title, sentence, method, tuple(points), rises, rows)

    @property
    def labelled(self) -> tuple[Rise, ...]:
        """The jumps that have a label in the plot, from its top row to its bottom row."""
        return tuple(it for it in self.rises if it.is_major)

    @property
    def description(self) -> str:
        """The plot in words, for screen readers."""
        return " ".join((self.sentence, *(f"{it.name}: {it.sentence}" for it in self.rises)))


def percent(share: float) -> str:
    """A share as a whole percentage. Only 0 and 1 become ``0 %`` and ``100 %``."""
    number = round(100 * share)
    return f"{min(max(number, 1), 99) if 0 < share < 1 else number} %"


def _rise(jump: Jump, name: str, digits: int, rank: int) -> Rise:
    """``rank`` is 0 for the largest jump."""
    before, after = jump.before, jump.after
    change = f"{percent(before.probability)} → {percent(after.probability)}"
    trigger = f": {shorten(jump.events[0].words)}" if jump.events else ""
    sentence = (
        f"Between {_time(before.at_ns, digits)} and {_time(after.at_ns, digits)}, the probability "
        f"rose from {percent(before.probability)} to {percent(after.probability)} "
        # A measurement is never certain, and rounding must not raise the confidence.
        f"(confidence {min(int(100 * jump.confidence + 1e-9), 99)} %)."
    )
    events = [f"{_time(it.at_ns, digits)}: {shorten(it.words)}" for it in jump.events[:MOST_EVENTS]]
    if len(jump.events) > MOST_EVENTS:
        events.append(f"and {count(len(jump.events) - MOST_EVENTS)} more")
    label = clean(f"{name}, {change}{trigger}")
    at_ns = min(max(jump.events[0].at_ns, before.at_ns), after.at_ns) if events else after.at_ns
    is_major = rank < MOST_LABELS
    return Rise(name, before.at_ns, after.at_ns, at_ns, is_major, label, sentence, tuple(events))


def _digits(points: list[Estimate]) -> int:
    """The number of decimals with which all moments look different. It is at least three."""
    moments = sorted({it.at_ns for it in points})
    for digits in range(3, 9):
        if all(one != other for one, other in pairwise(_time(it, digits) for it in moments)):
            return digits
    return 9


def _time(at_ns: int, digits: int) -> str:
    return f"{at_ns / SECOND:.{digits}f} s"
