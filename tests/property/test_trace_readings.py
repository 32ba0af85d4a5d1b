"""Compares the checks of traces with simple versions that store every log entry separately."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

from hypothesis import given
from hypothesis import strategies as st

from harness.core.verdict import Verdict
from harness.traces.node import DurableLog
from tests.unit.checker.make import traced, write_traces
from tests.unit.checker.raft.lines import BOOTS, NODES, Line, ack, durable

Runs = list[tuple[int, int, int]]
"""Ranges of log entries with the same term: (first index, last index, term)."""


@st.composite
def changes(draw: st.DrawFn, last: int) -> tuple[int, Runs]:
    """Draws a random change of a log whose last index is ``last``.

    Returns the first index that the change replaces, and the new entries.
    """
    start = draw(st.integers(1, last + 1))
    runs: Runs = []
    first = start
    for _ in range(draw(st.integers(0, 3))):
        end = first + draw(st.integers(0, 2))
        runs.append((first, end, draw(st.integers(1, 3))))
        first = end + 1
    return start, runs


def changed(entries: dict[int, int], start: int, runs: Runs) -> dict[int, int]:
    """Applies a change to a log. Returns the term of each entry."""
    kept = {index: term for index, term in entries.items() if index < start}
    for first, last, term in runs:
        kept.update(dict.fromkeys(range(first, last + 1), term))
    return kept


@given(st.data())
def test_a_durable_log(data: st.DataObject) -> None:
    log = DurableLog()
    entries: dict[int, int] = {}
    for _ in range(data.draw(st.integers(1, 6))):
        start, runs = data.draw(changes(log.last))
        log.replace_from(start, runs, None)
        entries = changed(entries, start, runs)
        assert log.last == max(entries, default=0)
        for index in range(20):
            assert log.term(index) == (entries.get(index) if index else 0)
            for term in range(1, 4):
                assert log.has(index, term) == (entries.get(index) == term or index == 0)


@given(st.data())
def test_majorities(data: st.DataObject) -> None:
    lines: list[Line] = list(BOOTS)
    disks: dict[str, dict[int, int]] = {node: {} for node in NODES}
    wrong = 0
    for t in range(10, 10 + data.draw(st.integers(1, 12))):
        node = data.draw(st.sampled_from(NODES))
        if data.draw(st.booleans()):
            start, runs = data.draw(changes(max(disks[node], default=0)))
            lines.append(durable(t, node, start, runs))
            disks[node] = changed(disks[node], start, runs)
        else:
            index, term = data.draw(st.integers(1, 9)), data.draw(st.integers(1, 3))
            lines.append(ack(t, node, index, term))
            wrong += sum(disk.get(index) == term for disk in disks.values()) < 2
    with TemporaryDirectory() as folder:
        result = traced("majority-commit", NODES, write_traces(Path(folder), lines))
    assert result.figures["violations"] == wrong
    assert (result.verdict is Verdict.INVALID) == bool(wrong)


@given(st.data())
def test_log_matching(data: st.DataObject) -> None:
    """Compares the check ``log-matching`` with a comparison of all pairs of logs.

    The pairs include all earlier versions of each node's log.
    """
    lines: list[Line] = list(BOOTS)
    logs: list[list[tuple[int, bool]]] = []
    disks: dict[str, list[tuple[int, bool]]] = {node: [] for node in NODES}
    for t in range(10, 10 + data.draw(st.integers(1, 5))):
        node = data.draw(st.sampled_from(NODES))
        start, runs = data.draw(changes(len(disks[node])))
        written = [index for first, last, _ in runs for index in range(first, last + 1)]
        other = data.draw(st.sets(st.sampled_from(written), max_size=1)) if written else set()
        lines.append(durable(t, node, start, runs, other))
        terms = changed({}, start, runs)
        fresh = [(terms[index], index in other) for index in written]
        disks[node] = [*disks[node][: start - 1], *fresh]
        logs.append(disks[node])
    wrong = any(
        place < len(two) and one[place][0] == two[place][0] and one[: place + 1] != two[: place + 1]
        for one in logs
        for two in logs
        for place in range(len(one))
    )
    with TemporaryDirectory() as folder:
        result = traced("log-matching", NODES, write_traces(Path(folder), lines))
    assert (result.verdict is Verdict.INVALID) == wrong
