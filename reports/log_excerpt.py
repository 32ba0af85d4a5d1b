"""Selects the lines of the servers' logs that a bug report quotes."""

from __future__ import annotations

import re
from collections.abc import Callable
from itertools import islice

from harness.analysis.crash_log import CRASH, FATAL, quoted, severity
from harness.core.node_logs import ESCAPE
from harness.core.run import RunRecord
from harness.reports.logs import run_time
from harness.reports.words import counted

MOST = 6
"""The number of different messages of each node."""
STACK = 14
"""The number of lines that are shown after the first line of a crash."""
LONGEST_SEARCHED = 4000

_NUMBER = re.compile(r"\b[0-9a-f]{6,}\b|[\d.]+(?:[nµm]?s\b)?")
_VERSION = re.compile(
    r"(?i)(?:version\W{1,4}(?:is )?|\bstarting (?:[\w-]+ ){1,3})v?\d+\.\d+(?!\d|\.\d+\.\d)"
)


def errors(record: RunRecord, node: str, at_ns: int, hide: Callable[[str], str]) -> list[str]:
    """The most severe messages of a node in their order, each one once.

    Among equally severe lines, those nearest to ``at_ns`` are chosen, or else the last ones. Paths
    lose the run's folder.
    """
    log = re.sub(rf"(?<![\w./+-])/[\w./+-]*/(?=nodes/{re.escape(node)}/)", "", record.logs[node])
    lines = [it[:LONGEST_SEARCHED] for it in _lines(log)]
    skewed = any(it.skew for fault in record.faults for it in fault.spans(node=node))
    has_true_time = not skewed and node not in record.machine_clocks
    alike: dict[str, list[tuple[int, int, int]]] = {}
    for place, line in enumerate(lines):
        if level := severity(line):
            time = record.wall_ns and run_time(line, record.wall_ns, record.duration_ns)
            if time and time > record.duration_ns and level < FATAL and has_true_time:
                continue  # The harness was stopping the servers.
            rank = level, -abs(time - at_ns) if time else 0, place
            alike.setdefault(_NUMBER.sub("", line), []).append(rank)
    chosen = sorted(((*max(it), len(it)) for it in alike.values()), reverse=True)[:MOST]
    shown: dict[int, str] = {}
    if crashes := [place for level, _, place, _ in chosen if level == CRASH]:
        shown = dict.fromkeys(_stack(lines, min(crashes)), "")
    shown |= {place: f"  [{times:,} times]" * (times > 1) for *_, place, times in chosen}
    found = [
        "  " * lines[it][0].isspace() + quoted(hide(lines[it])) + shown[it] for it in sorted(shown)
    ]
    more = sum(all(place not in shown for *_, place in it) for it in alike.values())
    return found + [f"[and {counted(more, 'other message')}]"] * bool(more)


def version_line(record: RunRecord) -> str:
    """The first line in which a server seems to state its version. Empty if there is none."""
    starts = (it for log in record.logs.values() for it in islice(_lines(log), 100))
    return next(filter(_VERSION.search, starts), "")[:LONGEST_SEARCHED]


def _lines(log: str) -> list[str]:
    """The lines without colours, empty lines and Python's underlines."""
    return [it for it in ESCAPE.sub("", log).splitlines() if it.strip(" \t^~")]


def _stack(lines: list[str], first: int) -> range:
    if not lines[first].startswith("Traceback"):
        return range(len(lines))[first : first + STACK + 1]
    # Python prints the innermost frame and the message last.
    last = next((it for it in range(first + 1, len(lines)) if lines[it][0] != " "), len(lines) - 1)
    return range(first, last + 1)[-STACK:]
