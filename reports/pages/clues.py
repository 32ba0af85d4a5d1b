"""Chooses the few log lines that the top of a report shows beside a violation."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field

from harness.analysis.log_entries import TRACEBACK, Level, level_of, shape_of
from harness.core.cluster.node_logs import ESCAPE
from harness.core.units import SECOND, show_ms
from harness.reports.pages.events import LOG, LOG_WARNING, NEAR_NS, PROOF, REPEAT, SHORT, Event

MOST = 4
MOST_CANDIDATES = 2000
EARLY = "before the affected calls"
LEAD_NS = SECOND
"""An error can harm the calls just after it."""
_TROUBLE = re.compile(r"(?i)error|exception|fail|corrupt|can(no|')t|could( no|n')t|invalid|unable")
"""Many programs log without levels."""


@dataclass(slots=True)
class Clue:
    """The first of some lines that differ only in their numbers, at ``place`` among the events."""

    place: int
    line: Event
    times: int = 0
    last_ns: int = 0
    remark: str = ""
    nodes: set[str] = field(default_factory=set)


def clues(events: Sequence[Event], failed: Collection[str] = ()) -> list[Clue]:
    """Lines that no node had logged before the proof began, the most telling one first.

    A line that also appears while all is well explains little. Among equally severe lines the first
    within the proof is chosen, because later errors often follow from it.

    A violation without operations has no beginning, so the start of the load counts as one. Its
    cause lasts, so the troubles that the ``failed`` nodes logged last come before all others.
    """
    proof_times = [event.at for event in events if event.kind == PROOF]
    if not proof_times:
        return []
    end_ns = proof_times[-1] + NEAR_NS
    if len(proof_times) > 1:
        return _telling(events, proof_times[0], end_ns)[:MOST]
    telling = _telling(events, 0, end_ns)
    troubles = [clue for clue in telling if any(_weight(clue))]
    own_troubles = [clue for clue in troubles if clue.nodes.intersection(failed)] or troubles
    last_ns = max((clue.last_ns for clue in own_troubles), default=0)
    lasting = [clue for clue in own_troubles if clue.last_ns >= last_ns - LEAD_NS][: MOST - 1]
    first = lasting or _last_lines(events, failed, proof_times[0])
    places = {clue.place for clue in first}
    return [*first, *(clue for clue in telling if clue.place not in places)][:MOST]


def _telling(events: Sequence[Event], begin_ns: int, end_ns: int) -> list[Clue]:
    """Finds the messages that first appear in a period or just before it, the weightiest first.

    It does not use ``rank``, because parsing all lines would take several times longer.
    """
    known: set[bytes] = set()
    new: dict[bytes, Clue] = {}
    for place, line in _lines(events, end_ns):
        shape = shape_of(line.text)
        is_new = shape not in known and line.at >= max(0, begin_ns - LEAD_NS)
        known.add(shape)
        if is_new and len(new) < MOST_CANDIDATES and not _is_in_stack(line):
            new[shape] = Clue(place, _plain(line), remark=EARLY if line.at < begin_ns else "")
        if clue := new.get(shape):
            clue.times += 1
            clue.last_ns = line.at
            clue.nodes.add(line.node)
    telling = [clue for clue in new.values() if len(new) <= MOST or any(_weight(clue))]
    return sorted(telling, key=lambda clue: (_weight(clue), not clue.remark), reverse=True)


def _last_lines(events: Sequence[Event], nodes: Collection[str], end_ns: int) -> list[Clue]:
    """A server that hangs logs no error, but its last line shows how far it got."""
    last = {line.node: (place, line) for place, line in _lines(events, end_ns)}
    return [
        Clue(place, _plain(line), remark=f"its last line for {show_ms(end_ns - line.at)}")
        for node, (place, line) in last.items()
        if node in nodes and line.sure
    ]


def _lines(events: Sequence[Event], end_ns: int) -> Iterator[tuple[int, Event]]:
    for place, event in enumerate(events):
        if event.kind in (LOG, LOG_WARNING, REPEAT) and event.at <= end_ns:
            yield place, event


def _plain(line: Event) -> Event:
    return line._replace(text=ESCAPE.sub("", line.text))


def _weight(clue: Clue) -> tuple[Level, bool]:
    return level_of(clue.line.text[:SHORT]), bool(_TROUBLE.search(clue.line.text))


def _is_in_stack(line: Event) -> bool:
    return line.text.startswith(TRACEBACK) or (line.kind == LOG and line.text[0].isspace())
