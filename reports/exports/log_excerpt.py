"""Selects the lines of the servers' logs that a bug report quotes."""

from __future__ import annotations

import re
from collections.abc import Callable

from harness.analysis.crash_log import quoted
from harness.analysis.log_entries import Level, LogEntry, parse, rank
from harness.core.cluster.node_logs import ESCAPE
from harness.core.run import RunRecord
from harness.reports.logs import run_time
from harness.reports.words import counted

MOST = 6
"""The number of different messages of each node."""
STACK = 14
"""The number of lines that are shown after the first line of a crash."""
LONGEST_SEARCHED = 4000

_VERSION = re.compile(
    r"(?i)(?:version\W{1,4}(?:is )?|\bstarting (?:[\w-]+ ){1,3})v?\d+\.\d+(?!\d|\.\d+\.\d)"
)


def errors(record: RunRecord, node: str, at_ns: int, hide: Callable[[str], str]) -> list[str]:
    """Quotes the messages of a node that tell most about ``at_ns``, in their order and each once.

    A crash comes with its stack. ``hide`` is applied to each quoted line.
    """
    lines = _lines(record.logs[node])
    times = (
        record.wall_ns and run_time(line, record.wall_ns, record.duration_ns) for line in lines
    )
    entries = [entry for entry in parse(zip(times, lines, strict=True)) if entry.level]
    is_skewed = any(span.skew for fault in record.faults for span in fault.spans(node=node))
    if not is_skewed and node not in record.machine_clocks:
        entries = [entry for entry in entries if not _is_about_tear_down(entry, record)]
    messages = rank(reversed(entries), at_ns)  # Without times, the last entries come first.
    counts = {message[0].place: len(message) for message in messages[:MOST]}
    shown_places = set(counts)
    if crashes := [message[0] for message in messages[:MOST] if message[0].level is Level.CRASH]:
        shown_places.update(_stack(crashes, len(lines)))
    excerpt = []
    for place in sorted(shown_places):
        indent = "  " if lines[place][0].isspace() else ""
        count = f"  [{counts[place]:,} times]" if counts.get(place, 1) > 1 else ""
        excerpt.append(indent + quoted(hide(lines[place])) + count)
    more = sum(shown_places.isdisjoint(entry.place for entry in message) for message in messages)
    if more:
        excerpt.append(f"[and {counted(more, 'other message')}]")
    return excerpt


def version_line(record: RunRecord) -> str:
    """The first line in which a server seems to state its version. Empty if there is none."""
    starts = (line for log in record.logs.values() for line in _lines(log)[:100])
    return next(filter(_VERSION.search, starts), "")


def _lines(log: str) -> list[str]:
    """The lines without colours, empty lines and Python's underlines."""
    lines = ESCAPE.sub("", log).splitlines()
    return [line[:LONGEST_SEARCHED] for line in lines if line.strip(" \t^~")]


def _is_about_tear_down(entry: LogEntry, record: RunRecord) -> bool:
    return entry.level < Level.FATAL and (entry.time or 0) > record.duration_ns


def _stack(crashes: list[LogEntry], line_count: int) -> range:
    """The lines of the most telling traceback, or those of the first crash, which causes others."""
    best = crashes[0]
    if best.stack and best.stack[0] < best.place:  # Python prints the innermost frame last.
        return range(best.stack[0], best.place + 1)[-STACK:]
    first = min(crash.place for crash in crashes)
    return range(first, line_count)[: STACK + 1]  # Go and Rust do not indent all lines of a stack.
