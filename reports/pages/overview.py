"""Pictures of the whole run, for browsers without JavaScript and for the printed page."""

from __future__ import annotations

import math
from collections.abc import Sequence

from markupsafe import Markup

from harness.core.copies import Copies
from harness.core.units import MILLISECOND, show_ms
from harness.reports.copies import copies_of, count_words, dots
from harness.reports.curve import percent
from harness.reports.figures import Figures
from harness.reports.model import Report
from harness.reports.pages import lanes
from harness.reports.pages.embedded import decades
from harness.reports.pages.lanes import LEFT, WIDTH, Frame
from harness.reports.pages.palette import fault_colour
from harness.reports.pages.svg import Picture, text_width
from harness.reports.story import banded_faults
from harness.reports.words import counted, shorten

HEIGHT = 170.0
STILL_DOTS = 300
"""The number of dots that fit side by side."""
LABEL = 18.0
"""The height of the row for the label of a jump."""


def draw(report: Report, figures: Figures, name: str) -> tuple[Markup, ...]:
    """Up to four pictures: copies, nodes and faults, latency, and answers per second."""
    pictures = [lanes.whole(report.record, report.marked_ns, f"{name}-nodes")]
    if (copies := copies_of(report.record)) and copies.writes:
        pictures.insert(0, _copies(report, copies, f"{name}-copies"))
    if figures.total and report.record.history.timed:
        pictures += [
            _latency(report, figures, f"{name}-latency"),
            _rate(report, figures, f"{name}-rate"),
        ]
    return tuple(picture for picture in pictures if picture is not None)


def probability(report: Report, name: str) -> Markup | None:
    """Draws the probability of the violation, on the time axis of the other pictures."""
    curve = report.curve
    frame = _frame(report)
    if curve is None or not curve.points:
        return None
    top = 18 + LABEL * len(curve.labelled)

    def place(share: float) -> float:
        return HEIGHT - 6 - share * (HEIGHT - 6 - top)

    picture = _plot(report, name, [(percent(it), place(it)) for it in (0.0, 0.5, 1.0)])
    for rise in curve.rises:
        left = frame.at(rise.start)
        right = frame.at(rise.end)
        picture.rect("jump", min(left, right - 3), top, max(right - left, 3), HEIGHT - top)
    for row, rise in enumerate(curve.labelled):
        x = frame.at(rise.trigger)
        picture.line("flag", x, 8 + LABEL * row, x, HEIGHT)
    points = [(frame.at(it.at_ns), it) for it in curve.outline]
    edge = [(x, it.high) for x, it in points] + [(x, it.low) for x, it in reversed(points)]
    picture.path("band", "M" + "L".join(f"{x:.1f} {place(it):.1f}" for x, it in edge) + "Z")
    line = (f"{x:.1f} {place(it.probability):.1f}" for x, it in points)
    picture.path("curve", "M" + "L".join(line))
    for it in curve.points:
        x = frame.at(it.at_ns)
        picture.line("interval", x, place(it.low), x, place(it.high))
        picture.add("circle", {"class": "estimate", "cx": x, "cy": place(it.probability), "r": 3})
    for row, rise in enumerate(curve.labelled):
        x = frame.at(rise.trigger)
        letter_width = text_width("x", 12)
        is_right = frame.right - x >= min(text_width(rise.label, 12) + 6, x - LEFT)
        room = frame.right - x if is_right else x - LEFT
        words = shorten(rise.label, int((room - 6) / letter_width))
        anchor = "start" if is_right else "end"
        picture.text("flag", x + (6 if is_right else -6), 20 + LABEL * row, words, anchor)
    return picture.markup(WIDTH, HEIGHT + 24, curve.title, curve.description)


def _copies(report: Report, copies: Copies, name: str) -> Markup:
    """Plots the number of synced copies of each write, and a line for the majority."""
    frame = _frame(report)
    most = len(copies.nodes)

    def place(number: float) -> float:
        return HEIGHT - 8 - number / most * (HEIGHT - 32)

    numbers = range(0, most + 1, 1 + most // 10)
    picture = _plot(report, name, [(counted(number, "disk"), place(number)) for number in numbers])
    shown = dots(copies, frame.end // STILL_DOTS)
    line = "".join(f"H{frame.at(dot.at_ns):.1f}V{place(dot.majority):.1f}" for dot in shown)
    picture.path("p99", f"M{LEFT:g} {place(shown[0].majority):.1f}{line}H{frame.right:g}")
    picture.text("time", frame.right, place(shown[-1].majority) + 15, "majority", "end")
    for dot in shown:
        css = "short" if dot.durable < dot.majority else "synced"
        picture.rect(css, frame.at(dot.at_ns) - 2, place(dot.durable) - 2, 4, 4)
    return picture.markup(WIDTH, HEIGHT + 24, "Copies at each acknowledgement", count_words(copies))


def _latency(report: Report, figures: Figures, name: str) -> Markup:
    """Plots the median and the 99th percentile of each bucket, on a logarithmic axis."""
    low, high = (round(math.log10(edge)) for edge in decades(figures))

    def place(latency_ns: int) -> float:
        share = (math.log10(max(latency_ns, 1) / MILLISECOND) - low) / (high - low)
        return HEIGHT - min(1.0, max(0.0, share)) * (HEIGHT - 16)

    powers = [round(10**power * MILLISECOND) for power in range(low, high + 1)]
    picture = _plot(report, name, [(show_ms(power), place(power)) for power in powers])
    p50 = [None if bucket.p50 is None else place(bucket.p50) for bucket in figures.buckets]
    p99 = [None if bucket.p99 is None else place(bucket.p99) for bucket in figures.buckets]
    picture.path("p99", _steps(report, figures, p99))
    picture.path("p50", _steps(report, figures, p50))
    return picture.markup(
        WIDTH, HEIGHT + 24, "Latency", "Median (solid) and 99th percentile (dashed)."
    )


def _rate(report: Report, figures: Figures, name: str) -> Markup:
    rates = [sum(bucket.rates) for bucket in figures.buckets]
    most = max([*rates, 1.0])

    def place(rate: float) -> float:
        return HEIGHT - rate / most * (HEIGHT - 16)

    ticks = [(f"{rate:.0f}", place(rate)) for rate in (0.0, 0.5 * most, most)]
    picture = _plot(report, name, ticks)
    picture.path("p50", _steps(report, figures, [place(rate) for rate in rates]))
    return picture.markup(WIDTH, HEIGHT + 24, "Answers per second", "How many operations ended.")


def _plot(report: Report, name: str, ticks: Sequence[tuple[str, float]]) -> Picture:
    """A plot without data: faults, time axis, violation and horizontal lines.

    ``ticks`` has the label and the height of each horizontal line.
    """
    picture = Picture(name, "lanes")
    frame = _frame(report)
    for fault in banded_faults(report.record):
        if fault.began_ns is not None:
            picture.band(fault_colour(fault.kind), frame.edges(fault), 8, HEIGHT - 8)
    frame.draw_axis(picture, HEIGHT, grid=False)
    if report.marked_ns is not None:
        x = frame.at(report.marked_ns)
        picture.line("violation", x, 8, x, HEIGHT)
    for words, y in ticks:
        picture.line("tick", LEFT, y, frame.right, y)
        picture.text("time", LEFT - 8, y + 4, words, "end")
    return picture


def _steps(report: Report, figures: Figures, heights: list[float | None]) -> str:
    """The SVG path of a line with a step for each bucket.

    Sloped lines between the buckets would suggest values that were not measured.
    """
    frame = _frame(report)
    parts: list[str] = []
    for bucket, y, before in zip(figures.buckets, heights, [None, *heights], strict=False):
        if y is not None:
            left = frame.at(bucket.start)
            right = frame.at(bucket.end)
            parts.append(f"{'M' if before is None else 'L'}{left:.1f} {y:.1f}H{right:.1f}")
    return "".join(parts) or "M0 0"


def _frame(report: Report) -> Frame:
    return Frame(0, max(report.record.duration_ns, 1))
