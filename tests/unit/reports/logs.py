"""A record whose nodes have logs."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import accumulate
from pathlib import Path

from harness.core.cluster.node_logs import save_times
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.store import node_logs
from tests.unit.reports import records


def with_logs(folder: Path, **logs: dict[float, str]) -> RunRecord:
    """A stale read at 23.345 s. Each log maps the second of arrival to the text."""
    for node, lines in logs.items():
        home, raw = folder / "nodes" / node, [f"{line}\n".encode() for line in lines.values()]
        home.mkdir(parents=True)
        (home / "log.txt").write_bytes(b"".join(raw))
        sizes = zip(accumulate(map(len, raw)), lines, strict=True)
        save_times(home, {size: round(second * SECOND) for size, second in sizes})
    read, tails = partial(node_logs.read_logs, folder, 0), node_logs.read_tails(folder)
    return replace(records.stale_read(), logs=tails, read_logs=read, wall_ns=0)
