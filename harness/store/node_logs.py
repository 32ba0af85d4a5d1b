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


def read_tails(folder: Path) -> dict[str, str]:
    """The last mebibyte of each log, from the beginning of a line."""
    paths = sorted((folder / NODES).glob(f"*/{LOG}"))
    return {path.parent.name: _read(path, 0, 1 << 63, 1 << 20, 1 << 20).text for path in paths}


def read_logs(folder: Path, origin_ns: int, around_ns: int) -> dict[str, NodeLog]:
    """Long logs are cut to the lines around a run time, or to their end if they have no times."""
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
    index = path.with_name(LOG_TIMES)
    total = path.stat().st_size
    pairs = re.findall(rb"(\d+) (-?\d+)\n", index.read_bytes()) if index.exists() else []
    sizes = [int(size) for size, _ in pairs]
    times = [int(at) - origin_ns for _, at in pairs]
    middle = [*sizes, total][bisect_left(times, around_ns)]
    with path.open("rb") as file:
        if file.seek(max(0, min(middle - most_bytes // 2, total - most_bytes))):
            file.readline()  # A part of a line may have a secret without its name.
        start = file.tell()
        lines = file.readlines(max(1, most_bytes))
    offsets = [*accumulate(map(len, lines), initial=start)]
    first = max(0, min(bisect_left(offsets, middle) - most_lines // 2, len(lines) - most_lines))
    last = min(first + most_lines, len(lines))
    places = (bisect_left(sizes, end) for end in offsets[first + 1 : last + 1])
    received_ns = [times[place] for place in places if place < len(times)]
    text = b"".join(lines[first:last]).decode(errors="replace")
    return NodeLog(text, received_ns, (offsets[first], total - offsets[last]))
