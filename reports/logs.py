"""Prepares the log of a node for the report.

Adds to its lines the time since the start of the load, and marks when the violation happened.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.core.effects import EffectSpan
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms
from harness.reports.skewed_times import true_times

TIME = re.compile(r"(?<!\d)(\d\d):(\d\d):(\d\d)(?:[.,](\d{1,9}))?(?!\d)")
ZONE = re.compile(r"([+-])([01]\d):?([0-5]\d)(?![\d:])")
"""A time zone directly after a time, as in the journal of a machine that does not use UTC."""
DAY = 24 * 3600 * SECOND
EARLY = 600 * SECOND
"""How long before or after the run a log line may have been written, in nanoseconds.

Lines outside this period get no run time.
"""
BEFORE = 12
"""The number of lines that are shown before the violation."""
EARLIER, LATER = 20_000, 40_000
"""The maximum length of ``Log.earlier`` and of ``Log.text``, in characters."""


@dataclass(frozen=True, slots=True)
class Log:
    """The log of a node in two parts, as the page shows it.

    ``found`` is true if the log has lines that were written after the violation. In this case,
    ``text`` starts a few lines before the violation, and ``earlier`` has the lines before ``text``.
    Otherwise ``text`` is the end of the log, and ``earlier`` is empty.

    ``clock`` describes the node's wall clock, if it differed from the harness's.
    """

    earlier: str
    text: str
    found: bool
    clock: str = ""


def of_node(record: RunRecord, node: str, at_ns: int | None) -> Log:
    """The log of a node. ``at_ns`` is the time of the violation, in run nanoseconds."""
    text, zero_ns, clock = record.logs[node], record.wall_ns, record.machine_clocks.get(node)
    skews = [it for fault in record.faults for it in fault.spans(node=node) if it.skew]
    words = []
    if clock is not None:
        offset_ns, error = clock.wall_offset_ns, show_ms(clock.wall_error_ns)
        how = f"{show_ms(abs(offset_ns))} {'behind' if offset_ns < 0 else 'ahead of'}"
        words.append(f"The wall clock of this machine was {how} the harness's (± {error}).")
        zero_ns = None if zero_ns is None else zero_ns + offset_ns
    if skews:
        words.append("Faults skewed this server's clock, so some times in its log are wrong.")
    if words and zero_ns is not None:
        words.append("The times in seconds on the left are corrected.")
        words += ["A question mark means that several times are possible."] * bool(skews)
    return replace(view(text, zero_ns, record.duration_ns, at_ns, skews), clock=" ".join(words))


def view(
    text: str, zero_ns: int | None, end_ns: int, at_ns: int | None, skews: Sequence[EffectSpan] = ()
) -> Log:
    """Marks the violation in a log, and adds the run time to each line that has a time of day.

    Args:
        text: the log as the node wrote it.
        zero_ns: the wall clock (UTC) at run time zero. Without it no times are added.
        end_ns: the length of the run.
        at_ns: the time of the violation, in run nanoseconds.
        skews: the effects that changed the server's clock.
    """
    lines: list[str] = []
    place = None
    written = text.splitlines()
    shown_ns = [None if zero_ns is None else run_time(it, zero_ns, end_ns) for it in written]
    possible = iter(true_times([it for it in shown_ns if it is not None], skews, end_ns))
    for line, has_time in zip(written, shown_ns, strict=True):
        if has_time is None:
            lines.append(line)
            continue
        times = next(possible)
        if place is None and at_ns is not None and times[0] >= at_ns:
            place = len(lines)
            lines.append(f"{at_ns / SECOND:9.3f} s  ──── ✕ violation ────")
        lines.append(f"{'?':>9} s  {line}" if times[1:] else f"{times[0] / SECOND:9.3f} s  {line}")
    if place is None:
        return Log("", "\n".join(lines)[-LATER:], found=False)
    first = max(0, place - BEFORE)
    earlier, shown = "\n".join(lines[:first]), "\n".join(lines[first:])
    return Log(earlier[-EARLIER:], shown[:LATER], found=True)


def run_time(line: str, zero_ns: int, end_ns: int) -> int | None:
    """Converts the first time of day in a log line to run nanoseconds.

    None if the line has no time of day. Also None if the time is more than :data:`EARLY` before the
    start or after the end of the run.
    """
    match = TIME.search(line[:100])
    if match is None:
        return None
    hours, minutes, seconds = (int(match[place]) for place in (1, 2, 3))
    of_day = (hours * 3600 + minutes * 60 + seconds) * SECOND + int((match[4] or "0").ljust(9, "0"))
    if zone := ZONE.match(line, match.end()):
        of_day -= int(f"{zone[1]}1") * (int(zone[2]) * 3600 + int(zone[3]) * 60) * SECOND
    since = (of_day - zero_ns + EARLY) % DAY - EARLY
    return since if since <= end_ns + EARLY else None
