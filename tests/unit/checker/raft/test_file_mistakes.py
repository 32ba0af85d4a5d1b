"""Tests the causes that come from what a server did with its files, with handwritten traces."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.core import findings
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.diagnose import first_breach
from tests.unit.checker.raft.diagnoses import LOSS, assert_breach, label, run_of
from tests.unit.checker.raft.file_mistakes import (
    REMOVED,
    STARTS,
    TORN,
    UNSYNCED,
    change,
    entry,
    restart,
    write,
)
from tests.unit.checker.raft.forked import FORKED
from tests.unit.checker.raft.lines import Line, snapshot, vote
from tests.unit.reports.records import fault


def run(folder: Path, lines: list[Line], kind: str = "power") -> RunRecord:
    """n2 writes entry 5 to the bytes 10 to 20 of log-1. The other lines follow, and a fault."""
    first = [change("create", "log-1", 10), *write("log-1", 20), entry(5)]
    timed = [{**it, "t": 2 * SECOND + t} for t, it in enumerate((*first, *lines))]
    faults = (fault("F1", kind, 1, 3, "", nodes=("n2",)),)
    return replace(run_of(folder, [*FORKED, *timed]), faults=faults)


@pytest.mark.parametrize(("lines", "error", "expected"), STARTS, ids=label)
def test_why_a_server_does_not_start(
    lines: list[Line], error: str, expected: str, tmp_path: Path
) -> None:
    failed = Anomaly(
        findings.DOES_NOT_START_AGAIN, "", steps=(error,), at_ns=9 * SECOND, nodes=("n2",)
    )
    assert_breach(first_breach(run(tmp_path, lines), failed), expected)


@pytest.mark.parametrize(
    ("lines", "kind", "expected"),
    [
        ([*REMOVED, restart(4, 4)], "kill", "durable-log destroyed"),
        ([*UNSYNCED, restart(5)], "power", "durable-log unsynced"),
        ([*UNSYNCED, restart(5)], "kill", "durable-log"),  # A kill loses no data that was written.
        ([restart(4)], "kill", "durable-log unread"),
        ([TORN, restart(6), restart(5)], "power", "durable-log found"),
        ([TORN, {**restart(5), "term": 3}, restart(5)], "power", "durable-term found"),
        (
            [vote(0, "n2", 3, None), *REMOVED[:3], snapshot(0, "n2", 5, 2), restart(5, 5)],
            "kill",
            "durable-term removed",
        ),
    ],
    ids=label,
)
def test_why_data_is_gone(lines: list[Line], kind: str, expected: str, tmp_path: Path) -> None:
    assert_breach(first_breach(run(tmp_path, lines, kind), LOSS), expected)
