"""The write of a proof across the nodes, as an SVG picture.

Each node has a row with its copies. Below them, strips show when the node led or was away.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby, pairwise

from markupsafe import Markup

from harness.analysis.operation_context import end_of
from harness.core.copies import Copy
from harness.core.run import RoleSpan, RunRecord
from harness.core.walks import LEADER
from harness.reports.copies import FollowedWrite
from harness.reports.node_states import CUT_OFF, DOWN, PAUSED, absences, new_leaders
from harness.reports.pages.lanes import LEFT, WIDTH, fitted
from harness.reports.pages.svg import Picture, text_width
from harness.reports.timescale import Scale, scale
from harness.reports.words import instant, shorten

TOP = 30.0
PITCH = 44.0
BAR = 20.0
STRIP = 15.0
RIGHT = WIDTH - 150
TIME_ROOM = 62.0
MOST_LEADERS = 3
"""The number of new leaders that get a place of their own on the time axis."""


def draw(record: RunRecord, write: FollowedWrite, name: str) -> Markup:
    """The picture from the call of the write to the wrong answer."""
    picture = Picture(name, "lanes copies")
    axis = _axis(record, write)
    bottom = TOP + PITCH * len(write.nodes)
    _draw_times(picture, axis, bottom)
    roles = [span for span in record.roles if span.role in (LEADER, DOWN) and span.sure]
    states = [*absences(record, CUT_OFF, PAUSED, DOWN), *roles]
    for row, node in enumerate(write.nodes):
        y = TOP + PITCH * row
        picture.line("tick", 8, y - 4, WIDTH - 8, y - 4)
        picture.text("who", LEFT - 8, y + 22, shorten(node, 8), "end")
        _draw_states(picture, axis, [span for span in states if span.node == node], y + BAR + 1)
        _draw_copies(picture, axis, write, node, y)
        if node == write.culprit.node:
            picture.text("violation", RIGHT + 8, y + 15, f"◀ {write.culprit_name} asked here")
    _draw_moments(picture, axis, write, bottom)
    return picture.markup(WIDTH, bottom + 22, "The copies of the write", write.words)


def _axis(record: RunRecord, write: FollowedWrite) -> Scale:
    """The time axis from the call of the write to the wrong answer.

    The acknowledgement, each change of a copy, and the first new leaders get a place on it.
    """
    first = write.counted.operation.start
    last = end_of(write.culprit)
    times: list[int | None] = [first, write.counted.acknowledged_ns, last]
    for copy in write.counted.copies:
        times += [copy.written_ns, copy.durable_ns, copy.removed_ns]
    times += [span.start for span in new_leaders(record) if span.start > first][:MOST_LEADERS]
    shown = {at_ns for at_ns in times if at_ns is not None and first <= at_ns <= last}
    width = RIGHT - LEFT
    return scale(shown, (), start=LEFT, width=width, least=0.6 * width / len(shown))


def _draw_times(picture: Picture, axis: Scale, bottom: float) -> None:
    free = 0.0
    for at_ns, x in zip(axis.instants, axis.places, strict=True):
        if x >= free:
            picture.line("tick", x, bottom - 4, x, bottom + 2)
            picture.text("time", x, bottom + 14, instant(at_ns), "middle")
            free = x + TIME_ROOM


def _draw_states(picture: Picture, axis: Scale, spans: Sequence[RoleSpan], y: float) -> None:
    """Draws a strip for each period in which a node's state stayed the same."""
    first = axis.instants[0]
    last = axis.instants[-1]
    spans = [span for span in spans if span.start < last and span.end > first]
    edges = sorted({at_ns for span in spans for at_ns in (span.start, span.end)})
    for words, group in groupby(pairwise(edges), lambda period: _state(spans, period[0])):
        periods = [*group]
        left = axis.at(periods[0][0])
        right = axis.at(periods[-1][1])
        if words and left < right:
            picture.rect("leads" if words == LEADER else "away", left, y, right - left, STRIP)
            fitted(picture, "in", left + 4, y + 12, right - left - 6, words, "")


def _state(spans: Sequence[RoleSpan], at_ns: int) -> str:
    states = [span.role for span in reversed(spans) if span.start <= at_ns < span.end]
    return DOWN if DOWN in states else ", ".join(states)


def _draw_copies(picture: Picture, axis: Scale, write: FollowedWrite, node: str, y: float) -> None:
    """Draws the bars of a node's copies, and a cross wherever the node lost its last copy."""
    own = (copy for copy in write.counted.copies if copy.node == node)
    copies = [copy for copy in own if copy.written_ns <= axis.instants[-1]]
    if not copies:
        picture.text("lacks", RIGHT - 8, y + 15, "no copy seen", "end")
    # A synced copy covers an unsynced one in another file.
    for copy in copies:
        if copy.durable_ns != copy.written_ns:
            _draw_bar(picture, axis, copy, y, is_synced=False)
    for copy in copies:
        if copy.durable_ns is not None:
            _draw_bar(picture, axis, copy, y, is_synced=True)
    for at_ns, copy in write.losses:
        if copy.node == node:
            again = (axis.at(later.written_ns) for later in copies if later.written_ns > at_ns)
            x = axis.at(at_ns) + 3
            room = min(again, default=RIGHT) - x
            words = f"✕ {copy.removed_by or 'lost'}"
            fitted(picture, "violation", x, y + 15, room, words, "✕")


def _draw_bar(picture: Picture, axis: Scale, copy: Copy, y: float, *, is_synced: bool) -> None:
    """Draws a copy's time after its sync if ``is_synced``, and else its time before the sync."""
    gone = RIGHT if copy.removed_ns is None else axis.at(copy.removed_ns)
    synced = gone if copy.durable_ns is None else axis.at(copy.durable_ns)
    left, right = (synced, gone) if is_synced else (axis.at(copy.written_ns), synced)
    css, ink, words = ("synced", "on", "on disk") if is_synced else ("unsynced", "in", "not synced")
    picture.rect(css, left, y, right - left, BAR, 3)
    fitted(picture, ink, left + 5, y + 15, right - left - 8, words, "")


def _draw_moments(picture: Picture, axis: Scale, write: FollowedWrite, bottom: float) -> None:
    x = axis.at(write.counted.acknowledged_ns)
    words = f"{write.name} acknowledged: on {write.count}, a majority is {write.counted.majority}"
    left = min(x - 6, RIGHT - text_width(words, 12, bold=True) - 12)
    picture.line("acknowledged", x, TOP - 8, x, bottom)
    picture.text("violation" if write.counted.is_short else "acknowledged", left, 17, words)
    picture.line("violation", RIGHT, TOP - 8, RIGHT, bottom)
    picture.text("violation", RIGHT - 6, 17, f"{write.culprit_name} wrong answer")
