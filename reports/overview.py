"""Pictures of the whole run, for browsers without JavaScript and for the printed page."""

from __future__ import annotations

import math
from collections.abc import Sequence

from markupsafe import Markup

from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.reports import lanes
from harness.reports.figures import Figures
from harness.reports.model import Report
from harness.reports.palette import fault_colour
from harness.reports.probability import percent
from harness.reports.svg import Picture, text_width
from harness.reports.words import shorten

WIDTH = lanes.WIDTH
LEFT = lanes.LEFT
RIGHT = lanes.WIDTH - lanes.EDGE
HEIGHT = 170.0
LABEL = 18.0
"""The height of the row for the label of a jump."""


def draw(report: Report, figures: Figures, name: str) -> tuple[Markup, ...]:
    """Up to three pictures: nodes and faults, latency, and answers per second."""
    pictures = [lanes.whole(report.record, report.violation_ns, f"{name}-nodes")]
    if figures.total and report.record.history.timed:
        pictures += [
            _latency(report, figures, f"{name}-latency"),
            _rate(report, figures, f"{name}-rate"),
        ]
    return tuple(picture for picture in pictures if picture is not None)


def probability(report: Report, name: str) -> Markup | None:
    """Draws the probability of the violation, on the time axis of the other pictures."""
    curve, end = report.curve, _end(report)
    if curve is None or not curve.points:
        return None
    picture = Picture(name, "lanes")
    top = 18 + LABEL * len(curve.labelled)

    def place(share: float) -> float:
        return HEIGHT - 6 - share * (HEIGHT - 6 - top)

    _background(picture, report, [(percent(it), place(it)) for it in (0.0, 0.5, 1.0)])
    for rise in curve.rises:
        left, right = _x(rise.start, end), _x(rise.end, end)
        picture.rect("jump", min(left, right - 3), top, max(right - left, 3), HEIGHT - top)
    for row, rise in enumerate(curve.labelled):
        picture.line("flag", _x(rise.trigger, end), 8 + LABEL * row, _x(rise.trigger, end), HEIGHT)
    points = [(_x(it.at_ns, end), it) for it in curve.outline]
    edge = [(x, it.high) for x, it in points] + [(x, it.low) for x, it in reversed(points)]
    picture.path("band", "M" + "L".join(f"{x:.1f} {place(it):.1f}" for x, it in edge) + "Z")
    line = (f"{x:.1f} {place(it.probability):.1f}" for x, it in points)
    picture.path("curve", "M" + "L".join(line))
    for it in curve.points:
        x = _x(it.at_ns, end)
        picture.line("interval", x, place(it.low), x, place(it.high))
        picture.add("circle", {"class": "estimate", "cx": x, "cy": place(it.probability), "r": 3})
    for row, rise in enumerate(curve.labelled):
        x, letter = _x(rise.trigger, end), text_width("x", 12)
        is_right = RIGHT - x >= min(text_width(rise.label, 12) + 6, x - LEFT)
        words = shorten(rise.label, int(((RIGHT - x if is_right else x - LEFT) - 6) / letter))
        anchor = "start" if is_right else "end"
        picture.text("flag", x + (6 if is_right else -6), 20 + LABEL * row, words, anchor)
    return picture.markup(WIDTH, HEIGHT + 24, curve.title, curve.description)


def _latency(report: Report, figures: Figures, name: str) -> Markup:
    picture = Picture(name, "lanes")
    low, high = 0, 4
    known = [bucket.p99 for bucket in figures.buckets if bucket.p99]
    if known:
        high = max(1, math.ceil(math.log10(max(known) / MILLISECOND)))
        low = min(0, math.floor(math.log10(max(1, min(known)) / MILLISECOND)))

    def place(latency_ns: int) -> float:
        share = (math.log10(max(latency_ns, 1) / MILLISECOND) - low) / (high - low)
        return HEIGHT - min(1.0, max(0.0, share)) * (HEIGHT - 16)

    powers = [round(10**power * MILLISECOND) for power in range(low, high + 1)]
    _background(picture, report, [(show_ms(power), place(power)) for power in powers])
    p50 = [None if bucket.p50 is None else place(bucket.p50) for bucket in figures.buckets]
    p99 = [None if bucket.p99 is None else place(bucket.p99) for bucket in figures.buckets]
    picture.path("p99", _steps(report, figures, p99))
    picture.path("p50", _steps(report, figures, p50))
    return picture.markup(
        WIDTH, HEIGHT + 24, "Latency", "Median (solid) and 99th percentile (dashed)."
    )


def _rate(report: Report, figures: Figures, name: str) -> Markup:
    picture = Picture(name, "lanes")
    rates = [sum(bucket.rate(kind) for kind in range(3)) for bucket in figures.buckets]
    most = max([*rates, 1.0])

    def place(rate: float) -> float:
        return HEIGHT - rate / most * (HEIGHT - 16)

    ticks = [(f"{rate:.0f}", place(rate)) for rate in (0.0, 0.5 * most, most)]
    _background(picture, report, ticks)
    picture.path("p50", _steps(report, figures, [place(rate) for rate in rates]))
    return picture.markup(WIDTH, HEIGHT + 24, "Answers per second", "How many operations ended.")


def _background(picture: Picture, report: Report, ticks: Sequence[tuple[str, float]]) -> None:
    """Draws the background of a plot: faults, time axis, violation and horizontal lines.

    ``ticks`` has the label and the height of each horizontal line.
    """
    end = _end(report)
    for view in report.faults:
        fault = view.record
        if fault.began_ns is not None:
            left = _x(fault.began_ns, end)
            right = _x(end if fault.ended_ns is None else fault.ended_ns, end)
            picture.rect(f"tint {fault_colour(fault.kind)}", left, 8, right - left, HEIGHT - 8)
    step = lanes.tick_step(end, 12)
    for number in range(end // step + 1):
        x = min(_x(number * step, end), WIDTH - 22)
        picture.text("time", x, HEIGHT + 16, f"{number * step / SECOND:g} s", "middle")
    if report.violation_ns is not None:
        x = _x(report.violation_ns, end)
        picture.line("violation", x, 8, x, HEIGHT)
    for words, y in ticks:
        picture.line("tick", LEFT, y, RIGHT, y)
        picture.text("time", LEFT - 8, y + 4, words, "end")


def _steps(report: Report, figures: Figures, heights: list[float | None]) -> str:
    """The SVG path of a line with a step for each bucket.

    Sloped lines between the buckets would suggest values that were not measured.
    """
    end = _end(report)
    parts: list[str] = []
    drawn = False
    for bucket, y in zip(figures.buckets, heights, strict=True):
        if y is None:
            drawn = False
            continue
        left, right = _x(bucket.start, end), _x(bucket.end, end)
        parts.append(f"{'L' if drawn else 'M'}{left:.1f} {y:.1f}H{right:.1f}")
        drawn = True
    return "".join(parts) or "M0 0"


def _end(report: Report) -> int:
    return max(report.record.duration_ns, 1)


def _x(at_ns: int, end: int) -> float:
    return LEFT + min(max(at_ns, 0), end) / end * (RIGHT - LEFT)
