"""A counterexample as an SVG picture.

Each process is a row, and each operation is a bar from its call to its answer. The last row shows
what the key could hold at each time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from markupsafe import Markup

from harness.core.operations import OR_PEER, Operation
from harness.core.units import show_ms
from harness.reports.counterexample import (
    LEFT_OUT,
    Counterexample,
    ShownOperation,
    decisive,
    segment_words,
)
from harness.reports.pages.palette import fault_colour
from harness.reports.pages.svg import Picture, text_width
from harness.reports.timescale import Need, Scale, scale
from harness.reports.words import counted, fault_span, fault_words, instant, numeral, shorten

WIDTH = 1080.0
LEFT = 128.0
FIRST = 162.0
EDGE = 8.0
PITCH = 58.0
BAR = 28.0
LEAST = 46.0
LABEL_SIZE = 15.0
TICK_ROOM = 74.0


@dataclass(frozen=True, slots=True)
class _Layout:
    scale: Scale
    rows: tuple[int, ...]
    """The process of each row, in the order of their first calls."""
    top: float
    width: float
    lane_y: float
    height: float

    @property
    def right(self) -> float:
        return self.width - EDGE

    def row_y(self, process: int) -> float:
        return self.top + PITCH * self.rows.index(process)

    def start(self, item: Operation) -> float:
        return self.scale.at(item.start)

    def end(self, item: Operation) -> float:
        return self.right if item.end is None else self.scale.at(item.end)


def draw(example: Counterexample, name: str, *, context: bool = False) -> Markup:
    """The picture of a counterexample. ``name`` makes its ids unique on the page.

    With ``context`` it also shows other operations on the key at that time.
    """
    every = example.actors + (example.context if context else ())
    bars = sorted(every, key=lambda shown: (shown.operation.start, shown.operation.index))
    layout = _layout(example, bars)
    picture = Picture(name, "ce")
    picture.raw(_definitions(name))
    _draw_faults(picture, example, layout)
    _draw_ticks(picture, example, layout)
    _draw_rows(picture, bars, layout)
    _draw_edges(picture, example, layout)
    for shown in bars:
        picture.raw(f'<g data-event="{shown.operation.index:d}">')
        _draw_bar(picture, shown, example, layout)
        picture.raw("</g>")
    _draw_lane(picture, example, layout)
    description = " ".join(example.sentence(shown) for shown in example.actors)
    if context:
        description = f"The same with {counted(len(example.context), 'more operation')}."
    return picture.markup(layout.width, layout.height, "Counterexample timeline", description)


def _layout(example: Counterexample, bars: Sequence[ShownOperation]) -> _Layout:
    """Places the rows and the times of ``bars``. The picture grows if labels need more room."""
    rows = tuple(dict.fromkeys(shown.operation.process for shown in bars))
    instants = example.instants(bars)
    right_margin = max(
        _outside(shown, example) for shown in bars if shown.culprit or shown is bars[-1]
    )
    right_margin = min(right_margin, 520.0)
    room = WIDTH - EDGE - FIRST - right_margin
    last = instants[-1]
    needs: list[Need] = []
    for process in rows:
        for shown, follower in pairwise(it for it in bars if it.operation.process == process):
            needs.append(_label_room(shown, follower, example))
    for segment in example.lane:
        end = segment.end
        if end is not None and end <= last and segment.start in instants:
            words = segment_words(segment.values, decisive=decisive(segment, example.actors))
            label_width = text_width(shorten(words, 24), 13.5, bold=True) + 10
            needs.append(Need(segment.start, end, label_width))
    axis = scale(instants, needs, start=FIRST, width=room, least=LEAST)
    width = max(WIDTH, axis.places[-1] + right_margin + EDGE)
    # Room for a line about each fault, and for the text above the bars of the first row.
    top = 55.0 + 19.0 * (len(example.faults) + bool(example.faults_missing))
    bottom = top + PITCH * (len(rows) - 1)
    lane_y = bottom + 39.0 if example.lane else bottom + 8.0
    height = lane_y + (78.0 if example.lane else 62.0)
    return _Layout(axis, rows, top, width, lane_y, height)


def _label_room(shown: ShownOperation, follower: ShownOperation, example: Counterexample) -> Need:
    """Room for a label inside its bar or behind it, so that the next bar does not cover it."""
    start = shown.operation.start
    end = shown.operation.end
    wide = _outside(shown, example)
    if end is not None and start < end and not shown.culprit:
        return Need(start, end, wide)
    return Need(start if end is None else end, follower.operation.start, wide)


def _bar_label(shown: ShownOperation) -> str:
    return f"{shown.label} ✕ violation" if shown.culprit else shown.label


def _outside(shown: ShownOperation, example: Counterexample) -> float:
    """The width that a label needs right of its bar."""
    legal = text_width(f"legal: {shorten(example.legal, 40)}", 13.5) if shown.culprit else 0.0
    return max(text_width(_bar_label(shown), LABEL_SIZE, bold=True), legal) + 20


def _definitions(name: str) -> str:
    return (
        f'<defs><marker id="{name}-arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" '
        'markerHeight="8" orient="auto"><path d="M0 0L8 4L0 8z" class="head"/></marker>'
        f'<pattern id="{name}-hatch" width="6" height="6" patternUnits="userSpaceOnUse" '
        'patternTransform="rotate(45)"><rect width="3" height="6" class="hatch"/></pattern></defs>'
    )


def _draw_faults(picture: Picture, example: Counterexample, layout: _Layout) -> None:
    """Draws a band and a line of text for each fault. Bands are cut at the picture's edges."""
    for number, fault in enumerate(example.faults):
        first = layout.scale.instants[0]
        last = layout.scale.instants[-1]
        began = first if fault.began_ns is None else fault.began_ns
        left = LEFT if began < first else layout.scale.at(began)
        healing, right = (
            layout.right if at_ns is None or at_ns > last else layout.scale.at(at_ns)
            for at_ns in (fault.full_until_ns, fault.ended_ns)
        )
        colour = fault_colour(fault.kind)
        y = 20 + 19.0 * number
        top = layout.top - 33
        # The band covers the operations. The text above them names the fault.
        picture.band(colour, (left, healing, right), top, layout.height - top - 10)
        picture.rect(f"pole {colour}", left, y - 11, 2, top - y + 11)
        words = f"{fault.id} {shorten(fault_words(fault), 80)}, {fault_span(fault)}"
        x = max(EDGE, min(left + 7, layout.right - text_width(words, 13, bold=True)))
        picture.text(f"fault {colour}", x, y, words)
    if example.faults_missing:
        words = f"and {counted(example.faults_missing, 'more fault')}"
        picture.text("small", FIRST, 20 + 19.0 * len(example.faults), words)


def _draw_rows(picture: Picture, bars: Sequence[ShownOperation], layout: _Layout) -> None:
    for process in layout.rows:
        y = layout.row_y(process)
        mine = [shown.operation for shown in bars if shown.operation.process == process]
        nodes = ", ".join(dict.fromkeys(item.node for item in mine if item.node))
        picture.line("row", LEFT, y, layout.start(mine[0]), y)
        picture.text("who", EDGE, y - 3 if nodes else y + 5, mine[0].client)
        if nodes:
            words = nodes if OR_PEER in nodes else f"talks to {nodes}"
            picture.text("small", EDGE, y + 13, shorten(words, 18))


def _draw_edges(picture: Picture, example: Counterexample, layout: _Layout) -> None:
    """Draws arrows that show the order of operations that did not overlap.

    Each operation has an arrow from the last operation that was answered before its call.
    """
    labels: list[tuple[float, float, float]] = []
    answered = [it for it in example.actors if it.operation.end is not None]
    for shown in reversed(example.actors):
        item = shown.operation
        before = (it for it in answered if (it.operation.end or 0) < item.start)
        last = max(before, key=lambda it: it.operation.end or 0, default=None)
        # The row of a process already shows the order of its operations.
        if last is None or last.operation.process == item.process:
            continue
        x1 = layout.end(last.operation)
        y1 = layout.row_y(last.operation.process)
        x2 = layout.start(item)
        y2 = layout.row_y(item.process)
        y1 += BAR / 2 if y2 > y1 else -BAR / 2
        picture.path(
            "edge",
            f"M{x1:.1f} {y1:g}V{y2:g}H{x2 - 2:.1f}",
            {"marker-end": f"url(#{picture.name}-arrow)"},
        )
        gap = item.start - (last.operation.end or 0)
        later = f"{show_ms(gap)} later" if example.timed else "later"
        words = (
            f"{numeral(last.number or 0)} was answered, "
            f"{numeral(shown.number or 0)} was called {later}"
        )
        x = x1 + 8
        y = y2 - 20
        wide = text_width(words, 13)
        clash = any(
            abs(y - top) < 15 and x < end and start < x + wide for top, start, end in labels
        )
        if not clash:
            picture.text("gap", x, y, words)
            labels.append((y, x, x + wide))


def _draw_bar(
    picture: Picture, shown: ShownOperation, example: Counterexample, layout: _Layout
) -> None:
    item = shown.operation
    left = layout.start(item)
    right = layout.end(item)
    y = layout.row_y(item.process)
    width = max(right - left, 3.0)
    kind = "bad" if shown.culprit else ("beside" if shown.number is None else "op")
    words = _bar_label(shown)
    if item.end is None:
        words += " no answer"
        # Without an answer the operation has no end, so its bar has no right side.
        top = y - BAR / 2
        low = y + BAR / 2
        picture.rect(f"fill {kind}", left, top, width, BAR)
        picture.path(f"open {kind}", f"M{right:.1f} {top:g}H{left:.1f}V{low:g}H{right:.1f}")
    else:
        picture.rect(f"bar {kind}", left, y - BAR / 2, width, BAR, 4)
    if shown.culprit:
        box = {"x": left, "y": y - BAR / 2, "width": width, "height": BAR, "rx": 4.0}
        picture.add("rect", {"fill": f"url(#{picture.name}-hatch)", **box})
    label_width = text_width(words, LABEL_SIZE, bold=True)
    css = "label" if kind == "op" else f"label {kind}"
    is_label_inside = not shown.culprit and (label_width + 16 <= width or item.end is None)
    x = left + 8 if is_label_inside else right + 8
    anchor = "start"
    if not is_label_inside and x + label_width > layout.right + 4:
        x = left - 8
        anchor = "end"
    shows_legal = shown.culprit and bool(example.legal)
    picture.text(css, x, y - 1 if shows_legal else y + 5, words, anchor)
    if shows_legal:
        picture.text("legal", x, y + 16, f"legal: {shorten(example.legal, 40)}", anchor)


def _draw_lane(picture: Picture, example: Counterexample, layout: _Layout) -> None:
    """Draws the last row, which has the values that the key could hold at each time."""
    if not example.lane:
        return
    y = layout.lane_y
    is_short_key = len(example.key) <= 4
    picture.text(
        "who", EDGE, y + 16, f"{example.key} can hold" if is_short_key else shorten(example.key, 13)
    )
    picture.text("small", EDGE, y + 31, "(in any legal order)" if is_short_key else "can hold")
    last = layout.scale.instants[-1]
    for segment in example.lane:
        left = layout.scale.at(segment.start)
        ends_in_picture = segment.end is not None and segment.end < last
        right = layout.scale.at(segment.end or 0) if ends_in_picture else layout.right
        has_one_value = len(segment.values) == 1 and segment.values != LEFT_OUT
        picture.rect("held one" if has_one_value else "held many", left, y, right - left, 30)
        words = segment_words(segment.values, decisive=decisive(segment, example.actors))
        letters = max(1, int((right - left - 6) / (13.5 * 0.62)))
        picture.text("state", (left + right) / 2, y + 20, shorten(words, letters), "middle")


def _draw_ticks(picture: Picture, example: Counterexample, layout: _Layout) -> None:
    base = layout.lane_y + (52 if example.lane else 30)
    last_x = [-TICK_ROOM, -TICK_ROOM]
    for at_ns, x in zip(layout.scale.instants, layout.scale.places, strict=True):
        picture.line("tick", x, layout.top - 31, x, base - 14)
        # There are two lines for times. A time that fits on neither is left out.
        line = next((n for n in (0, 1) if x - last_x[n] >= TICK_ROOM), None)
        if line is not None:
            picture.text("time", x, base + 16 * line, instant(at_ns, timed=example.timed), "middle")
            last_x[line] = x
