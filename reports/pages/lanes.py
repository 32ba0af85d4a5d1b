"""Pictures of the nodes over time: their roles, the faults, and steps of a violation."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count, pairwise

from markupsafe import Markup

from harness.analysis.operation_context import end_of
from harness.analysis.service import called_node
from harness.core.faults import FaultRecord
from harness.core.results.outcome import RunOutcome
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import Anomaly
from harness.core.walks import walks_of
from harness.core.wording import counted
from harness.reports.counterexample import Counterexample, overlaps
from harness.reports.node_states import CUT_OFF, PAUSED, absences
from harness.reports.pages.palette import fault_colour
from harness.reports.pages.svg import Picture, text_width
from harness.reports.story import banded_faults
from harness.reports.words import clean, instant, joined, numeral, shorten, split_words

WIDTH = 1080.0
LEFT = 74.0
EDGE = 8.0
PITCH = 32.0
BAR = 20.0
FLAG = 56.0
"""Height of a fault's bar with the three lines of text below it."""
DISKS = 190.0
"""Width of the column that shows what the nodes had on disk."""


@dataclass(frozen=True, slots=True)
class SimultaneousLeaders:
    """A period in which two or more nodes were leader, in run nanoseconds."""

    start: int
    end: int
    nodes: tuple[str, ...]

    @property
    def words(self) -> str:
        """Names the leaders: ``2 leaders at once: n1 and n4``."""
        return f"{len(self.nodes)} leaders at once: {clean(joined(self.nodes, 'and'))}"


@dataclass(frozen=True, slots=True)
class Frame:
    """A time axis from ``LEFT`` to ``right``. ``top`` is the height of the first lane."""

    start: int
    end: int
    top: float = 0.0
    right: float = WIDTH - EDGE

    def at(self, at_ns: int) -> float:
        """The position of a time. Times outside the frame are at its edges."""
        share = (min(max(at_ns, self.start), self.end) - self.start) / (self.end - self.start)
        return LEFT + share * (self.right - LEFT)

    def edges(self, fault: FaultRecord) -> tuple[float, float, float]:
        """The positions at which a fault began, began to heal, and ended."""
        healing, end = (
            self.end if at is None else at for at in (fault.full_until_ns, fault.ended_ns)
        )
        return self.at(fault.began_ns or self.start), self.at(healing), self.at(end)

    def draw_axis(self, picture: Picture, bottom: float, *, grid: bool) -> None:
        """Writes round times below ``bottom``. With ``grid``, each has a vertical line."""
        step = tick_step(self.end - self.start, 12)
        for at_ns in range(-(-self.start // step) * step, self.end + 1, step):
            x = self.at(at_ns)
            if grid:
                picture.line("tick", x, 8, x, bottom)
            picture.text("time", min(x, WIDTH - 22), bottom + 16, f"{at_ns / SECOND:g} s", "middle")


def rivals(roles: Sequence[RoleSpan], error_ns: int = 0) -> tuple[SimultaneousLeaders, ...]:
    """All times in which more than one node was leader, in the same term or in different terms.

    Only roles that are known for certain count. Times up to ``error_ns`` are left out, because the
    clocks of different machines could explain them.
    """
    led = [span for span in roles if span.role == "leader" and span.sure]
    edges = sorted({edge for span in led for edge in (span.start, span.end)})
    found: list[SimultaneousLeaders] = []
    for start, end in pairwise(edges):
        nodes = tuple(span.node for span in led if span.start <= start and end <= span.end)
        if len(nodes) <= 1:
            continue
        if found and (found[-1].end, found[-1].nodes) == (start, nodes):
            found[-1] = SimultaneousLeaders(found[-1].start, end, nodes)
        else:
            found.append(SimultaneousLeaders(start, end, nodes))
    return tuple(period for period in found if period.end - period.start > error_ns)


def marked_rivals(record: RunRecord, roles: Sequence[RoleSpan]) -> tuple[SimultaneousLeaders, ...]:
    """The rivals that may explain a violation. Most failovers have some, and so do most hops."""
    if record.ending.outcome is not RunOutcome.BROKEN or walks_of(record.faults):
        return ()
    return rivals(roles, record.uncertainty_ns)


def around(record: RunRecord, anomaly: Anomaly, name: str) -> Markup | None:
    """Draws the nodes shortly before and after a violation. None if nothing was recorded."""
    if anomaly.at_ns is None:
        return None
    instants = [anomaly.at_ns, *(moment.at_ns for moment in anomaly.moments)]
    first = min(instants)
    last = max(instants)
    margin = max((last - first) // 4, 500 * MILLISECOND)
    first_role_ns = min((span.start for span in record.roles), default=0)
    window = (max(first - margin, min(first, first_role_ns)), last + margin)
    return draw(record, window, anomaly.at_ns, name, anomaly)


def meanwhile(record: RunRecord, example: Counterexample, name: str) -> Markup | None:
    """Draws the nodes during a counterexample, if one of several leaders has answered in it."""
    calls = [actor.operation for actor in example.actors]
    (first, last) = example.window
    if not any(
        called_node(call) in pair.nodes and pair.start <= end_of(call) <= pair.end
        for pair in marked_rivals(record, record.roles)
        for call in calls
    ):
        return None
    return draw(record, (max(0, first - 500 * MILLISECOND), last + 500 * MILLISECOND), last, name)


def whole(record: RunRecord, at_ns: int | None, name: str) -> Markup | None:
    """Draws the nodes over the whole run. None if nothing was recorded."""
    return draw(record, (0, max(record.duration_ns, 1)), at_ns, name)


def draw(
    record: RunRecord,
    window: tuple[int, int],
    at_ns: int | None,
    name: str,
    anomaly: Anomaly | None = None,
) -> Markup | None:
    """Draws the nodes in a time window. None if nothing was recorded in it.

    The picture has the faults at the top, a lane for each node, and a red line at ``at_ns``. With
    an ``anomaly``, it also shows the steps that led to this violation. If the violation is about a
    log entry, the picture shows which nodes had this entry on disk.
    """
    start, end = window
    roles = [span for span in record.roles if span.start < end and span.end > start]
    faults = levels([fault for fault in banded_faults(record) if overlaps(fault, start, end)])
    away = [one for one in absences(record, CUT_OFF, PAUSED) if one.start < end and one.end > start]
    disks = anomaly.disks if anomaly else ()
    if not (roles or faults or disks or away):
        return None
    nodes = record.plan.nodes if record.plan else tuple(dict.fromkeys(s.node for s in roles))
    level_count = 1 + max((level for _, level in faults), default=-1)
    at_once = marked_rivals(record, roles)
    top = 24 + max(FLAG * level_count, 24 if disks else 0) + (PITCH if at_once else 0)
    frame = Frame(start, max(end, start + 1), top, WIDTH - EDGE - (DISKS if disks else 0))
    bottom = frame.top + PITCH * len(nodes)
    picture = Picture(name, "lanes")
    frame.draw_axis(picture, bottom, grid=True)
    _draw_faults(picture, frame, faults, bottom)
    for number, node in enumerate(nodes):
        y = frame.top + PITCH * number
        picture.text("who", LEFT - 8, y + 5, shorten(node, 8), "end")
        for absence in away:
            if absence.node == node:
                left = frame.at(absence.start)
                picture.rect("away", left, y - 14, frame.at(absence.end) - left, 28)
        for span in roles:
            if span.node == node:
                _lane(picture, frame, span, y)
    for pair in at_once:
        left = frame.at(pair.start)
        right = frame.at(pair.end)
        picture.rect("rivals", left, top - PITCH - 10, max(right - left, 3), BAR)
        picture.rect("both", left, top - 14, max(right - left, 3), PITCH * len(nodes) - 4)
    _label_rivals(picture, frame, at_once)
    if at_ns is not None and start <= at_ns <= end:
        x = frame.at(at_ns)
        picture.line("violation", x, 8, x, bottom)
        picture.text("violation", min(x, WIDTH - 42), bottom + 32, f"✕ {instant(at_ns)}", "middle")
    if anomaly:
        _steps(picture, frame, anomaly, nodes)
        _disks(picture, frame, anomaly, nodes)
    return picture.markup(WIDTH, bottom + 40, "Nodes and faults", _description(roles, at_once))


def levels(faults: Sequence[FaultRecord]) -> tuple[tuple[FaultRecord, int], ...]:
    """Places the bars of the faults on levels, so that they do not overlap.

    Each fault gets the lowest free level. Faults that never began are left out.
    """
    free_from: list[float] = []
    placed = []
    begun = [fault for fault in faults if fault.began_ns is not None]
    for fault in sorted(begun, key=lambda item: item.began_ns or 0):
        began = fault.began_ns or 0
        level = next((n for n, until in enumerate(free_from) if until <= began), len(free_from))
        free_from[level : level + 1] = [math.inf if fault.ended_ns is None else fault.ended_ns]
        placed.append((fault, level))
    return tuple(placed)


def _draw_faults(
    picture: Picture, frame: Frame, faults: Sequence[tuple[FaultRecord, int]], bottom: float
) -> None:
    """Draws a bar for each fault, with a description below it.

    The description may be longer than its bar, but it is cut before the next bar on the same level.
    """
    for place, (fault, level) in enumerate(faults):
        colour = fault_colour(fault.kind)
        left, right, _ = edges = frame.edges(fault)
        y = 8 + FLAG * level
        picture.band(colour, edges, y, bottom - y)
        picture.rect(f"pole {colour}", left, y, max(right - left, 2), 5)
        later = faults[place + 1 :]
        next_starts = (other.began_ns for other, other_level in later if other_level == level)
        room = frame.at(next(next_starts, None) or frame.end) - left
        words = (f"{fault.id} {fault.kind}", *split_words(fault.words))
        for number, text in enumerate(words):
            short = "" if number else fault.id
            is_whole = fitted(picture, "in", left + 3, y + 18 + 15 * number, room - 6, text, short)
            if not is_whole:
                break


def _lane(picture: Picture, frame: Frame, span: RoleSpan, y: float) -> None:
    """Draws the bar of one role of a node. An uncertain role has no label."""
    left = frame.at(span.start)
    right = frame.at(span.end)
    width = max(right - left, 2)
    term = f"term {span.term}" if span.term else ""
    if not span.sure:
        picture.rect(f"unsure {span.role}", left, y - 6, width, 12)
        return
    height, css, words, short = {
        "leader": (BAR, "on", f"leader, {term}" if term else "leader", term or "leader"),
        "candidate": (12, "in", f"candidate, {term}", term),
        "down": (16, "gone", "✕ down", "✕"),
    }.get(span.role, (12, "in", "", ""))
    picture.rect(span.role, left, y - height / 2, width, height)
    if words:
        fitted(picture, css, left + 5, y + 5, width - 8, words, short)


def fitted(
    picture: Picture, css: str, x: float, y: float, room: float, words: str, short: str
) -> bool:
    """Writes ``words``, and cuts them if there is too little room.

    If fewer than 12 letters would remain, it writes the text ``short`` instead, or nothing if
    ``short`` does not fit either. Returns whether ``words`` were written in full.
    """
    letters = int(room / (12 * 0.58))
    if letters >= min(len(words), 12):
        picture.text(css, x, y, shorten(words, letters))
    elif short and text_width(short, 12) <= room:
        picture.text(css, x, y, clean(short))
    return letters >= len(words)


def _label_rivals(picture: Picture, frame: Frame, at_once: Sequence[SimultaneousLeaders]) -> None:
    """Writes the names of simultaneous leaders right or left of their bar, if there is room."""
    marks = [(frame.at(it.start), frame.at(it.end), it.words) for it in at_once]
    y = frame.top - PITCH + 5
    for place, (left, right, words) in enumerate(marks):
        needed = text_width(words, 12, bold=True) + 12
        next_left = marks[place + 1][0] if place + 1 < len(marks) else frame.right
        previous_right = marks[place - 1][1] if place else LEFT
        if next_left - right >= needed:
            picture.text("rivals", right + 6, y, words)
        elif left - previous_right >= needed:
            picture.text("rivals", left - 6, y, words, "end")


def _steps(picture: Picture, frame: Frame, anomaly: Anomaly, nodes: Sequence[str]) -> None:
    """Draws the steps of a violation as numbers, each on the lane of the node where it happened."""
    for number, moment in enumerate(anomaly.moments, 1):
        if moment.node in nodes and len(anomaly.moments) > 1:
            y = frame.top + PITCH * nodes.index(moment.node)
            picture.add("circle", {"class": "step", "cx": frame.at(moment.at_ns), "cy": y, "r": 9})
            picture.text("step", frame.at(moment.at_ns), y + 6, numeral(number), "middle")


def _disks(picture: Picture, frame: Frame, anomaly: Anomaly, nodes: Sequence[str]) -> None:
    """Draws a column that shows which nodes had the violation's log entry on disk.

    The column is right of the lanes. Below it are the number of nodes that had the entry, and the
    number that makes a majority.
    """
    there = [disk for disk in anomaly.disks if disk.node in nodes]
    if not there:
        return
    x = frame.right + 22
    copies = sum(disk.holds for disk in there)
    needed = len(nodes) // 2 + 1
    picture.text("who", x, frame.top - 22, f"on disk at {instant(anomaly.at_ns or 0)}")
    for disk in there:
        y = frame.top + PITCH * nodes.index(disk.node)
        picture.rect("disk holds" if disk.holds else "disk", x, y - 9, 18, 18, 4)
        picture.text("has" if disk.holds else "lacks", x + 26, y + 5, f"{disk.node}: {disk.words}")
    words = f"{counted(copies, 'copy', 'copies')}, {needed} needed"
    picture.text(
        "violation" if copies < needed else "who", x, frame.top + PITCH * len(nodes), words
    )


def tick_step(window_ns: int, most: int) -> int:
    """The distance between two ticks in nanoseconds, so that there are at most ``most`` ticks.

    It is 1, 2 or 5 times a power of ten.
    """
    steps = (factor * 10**power for power in count() for factor in (1, 2, 5))
    return int(next(it for it in steps if window_ns <= it * most))


def _description(roles: Sequence[RoleSpan], at_once: Sequence[SimultaneousLeaders]) -> str:
    led = [
        f"{clean(span.node)} was leader{f' of term {span.term}' if span.term else ''} from "
        f"{instant(span.start)} to {instant(span.end)}"
        for span in roles
        if span.role == "leader" and span.sure
    ]
    found = [f"{it.words} from {instant(it.start)} to {instant(it.end)}" for it in at_once]
    return "; ".join([*found[:12], *led[:12]]) + "." if led else "No node was leader."
