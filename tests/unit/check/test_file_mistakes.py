"""Tests the causes that come from what a server did with its files, with handwritten traces."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.diagnosis.diagnose import diagnose
from harness.core import findings
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Anomaly
from tests.unit.check.diagnoses import LOSS, run_of
from tests.unit.check.forked import FORKED
from tests.unit.check.lines import Line, boot, durable, snapshot
from tests.unit.reports.records import fault


def change(operation: str, name: str, size: int = 0) -> Line:
    return {"node": "n2", "e": "file", "op": operation, "name": name, "size": size}


def write(name: str, size: int) -> list[Line]:
    return [change("append", name, size), change("sync", name, size)]


def entry(index: int) -> Line:
    return durable(0, "n2", index, [[index, index, 2]])


def restart(last: int, covered: int = 0) -> Line:
    log = [[covered + 1, last, 2]] * (covered < last) if covered else [[1, 1, 1], [2, last, 2]]
    return boot(0, "n2", log, (covered, 2 if covered else 0), term=2, vote="n2")


def run(folder: Path, lines: list[Line], kind: str = "power") -> RunRecord:
    """n2 writes entry 5 to the bytes 10 to 20 of log-1. The other lines follow, and a fault."""
    first = [change("create", "log-1", 10), *write("log-1", 20), entry(5)]
    timed = [{**it, "t": 2 * SECOND + t} for t, it in enumerate((*first, *lines))]
    faults = (fault("F1", kind, 1, 3, "", nodes=("n2",)),)
    return replace(run_of(folder, [*FORKED, *timed]), faults=faults)


NEXT = change("create", "log-2", 10)
SNAPSHOT = change("create", "snap-4", 9)
REMOVED = [NEXT, SNAPSHOT, change("remove", "log-1"), snapshot(0, "n2", 4, 2)]
UNSYNCED = [change("append", "log-1", 30), NEXT, entry(6)]
TORN = change("append", "log-1", 30)
RESET = [*write("log-1", 30), snapshot(0, "n2", 5, 2), durable(0, "n2", 6, [])]
NO_MISTAKE = "No fault had damaged"


@pytest.mark.parametrize(
    ("lines", "error", "words"),
    [
        (REMOVED, "the log has a gap", "removed log-1 with the entries up to 5"),
        (REMOVED[:3], "the log has a gap", NO_MISTAKE),  # The snapshot may cover them.
        ([change("remove", "log-1")], "the log has a gap", "before the snapshot"),
        (
            [restart(5), change("truncate", "log-1", 12)],
            "log-1 is short",
            "data that it had synced",
        ),
        (UNSYNCED, "log-1 ends early", "never synced them. Then it had created log-2"),
        ([change("create", "log-1", 10)], "no entries", "name of one that it still has"),
        ([change("create", "log-0", 10)], "log-1 is wrong", "sorts before"),
        (
            [NEXT, change("remove", "log-2"), snapshot(0, "n2", 4, 2)],
            "a log is missing",
            "out of order",
        ),
        ([change("create", "snap-4"), change("append", "snap-4", 9)], "snap-4", "in place"),
        ([], "/data/log-2.part is damaged", "had not finished creating"),
        ([TORN], "log-1: wrong length at byte 20", "takes the torn tail"),
        ([TORN], "log-1: entry 9 follows 5 at byte 20", "cannot read"),
        (
            [TORN, restart(5), *write("log-1", 35), entry(6)],
            "log-1, offset 20: bad CRC",
            "without removing",
        ),
        (
            [TORN, restart(5), change("truncate", "log-1", 20), *write("log-1", 35), entry(6)],
            "log-1: damaged at byte 20",
            "where it had cut",
        ),
        ([*RESET, *write("log-1", 40), entry(6)], "log-1 at byte 30", "when it installed"),
        ([TORN], "log-1: damaged at byte 12", "in which it appended entry 5"),
        ([TORN], "log-1: damaged", "middle of a save, and had appended to log-1"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_why_a_server_does_not_start(
    lines: list[Line], error: str, words: str, tmp_path: Path
) -> None:
    failed = Anomaly(findings.DOES_NOT_START_AGAIN, "n2 fails", steps=(error,), at_ns=9 * SECOND)
    found = diagnose(run(tmp_path, lines), failed)
    assert found is not None and words in found.words, found


@pytest.mark.parametrize(
    ("lines", "kind", "words"),
    [
        ([*REMOVED, restart(4, 4)], "kill", "removes a file"),
        ([*UNSYNCED, restart(5)], "power", "does not sync"),
        ([*UNSYNCED, restart(5)], "kill", ""),  # A kill loses no data that was written.
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_why_entries_are_gone(lines: list[Line], kind: str, words: str, tmp_path: Path) -> None:
    found = diagnose(run(tmp_path, lines, kind), LOSS)
    assert found is not None and "were gone after a restart" in found.words
    assert words in found.words and ("The server" in found.words) is bool(words)
