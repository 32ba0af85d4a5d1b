"""Reads the logs of a run."""

from __future__ import annotations

import re
from bisect import bisect_left
from itertools import accumulate
from pathlib import Path

from harness.core.cluster.node_logs import LOG_TIMES, NodeLog
from harness.store.layout import LOG, NODES

MOST_BYTES, MOST_LINES = 40_000_000, 250_000
"""The limits for all nodes together. What a short log does not need goes to the longer ones."""
_MEBIBYTE = 1 << 20
_END_NS = 1 << 63


def read_tails(folder: Path) -> dict[str, str]:
    """The last mebibyte of each log, from the beginning of a line."""
    paths = sorted((folder / NODES).glob(f"*/{LOG}"))
    return {
        path.parent.name: _read(
            path, origin_ns=0, around_ns=_END_NS, most_bytes=_MEBIBYTE, most_lines=_MEBIBYTE
        ).text
        for path in paths
    }


def read_logs(folder: Path, origin_ns: int, around_ns: int) -> dict[str, NodeLog]:
    """Reads the logs of all nodes, the shortest first, within the limits that they share.

    A long log is cut to the lines around the run time ``around_ns``, or to its end if it has no
    times.
    """
    paths = sorted((folder / NODES).glob(f"*/{LOG}"), key=lambda path: path.stat().st_size)
    logs = dict[str, NodeLog]()
    bytes_left = MOST_BYTES
    lines_left = MOST_LINES
    for path in paths:
        nodes_left = len(paths) - len(logs)
        log = _read(path, origin_ns, around_ns, bytes_left // nodes_left, lines_left // nodes_left)
        logs[path.parent.name] = log
        bytes_left = bytes_left - len(log.text)
        lines_left = lines_left - log.text.count("\n")
    return logs


def _read(path: Path, origin_ns: int, around_ns: int, most_bytes: int, most_lines: int) -> NodeLog:
    """Reads the lines of a log around the run time ``around_ns``, within both limits."""
    index = path.with_name(LOG_TIMES)
    total_bytes = path.stat().st_size
    # Each pair has a size of the log, and the time at which the log had this size.
    pairs = re.findall(rb"(\d+) (-?\d+)\n", index.read_bytes()) if index.exists() else []
    sizes = [int(size) for size, _ in pairs]
    times = [int(at) - origin_ns for _, at in pairs]
    middle_byte = [*sizes, total_bytes][bisect_left(times, around_ns)]
    first_byte = _window_start(middle_byte, length=most_bytes, total=total_bytes)
    with path.open("rb") as file:
        file.seek(first_byte)
        if first_byte:
            file.readline()  # A part of a line may have a secret without its name.
        start = file.tell()
        lines = file.readlines(max(1, most_bytes))
    offsets = [*accumulate(map(len, lines), initial=start)]
    middle_line = bisect_left(offsets, middle_byte)
    first = _window_start(middle_line, length=most_lines, total=len(lines))
    last = min(first + most_lines, len(lines))
    line_ends = offsets[first + 1 : last + 1]
    places = (bisect_left(sizes, end) for end in line_ends)
    received_ns = [times[place] for place in places if place < len(times)]
    text = b"".join(lines[first:last]).decode(errors="replace")
    return NodeLog(text, received_ns, cut=(offsets[first], total_bytes - offsets[last]))


def _window_start(middle: int, *, length: int, total: int) -> int:
    """The start of a window around ``middle``, moved so that it lies within ``total`` items."""
    return max(0, min(middle - length // 2, total - length))
