"""Tests which ends of logs prove a crash."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.engine.last_words import crash_line, is_by_design, lines_since

TRACEBACK = ["Traceback (most recent call last):", '  File "a.py", line 1, in f', "    f()", "E: x"]
RUST = "thread 'main' panicked at src/raft.rs:7:5:"
LATER = [f"line {number}" for number in range(50)]


@pytest.mark.parametrize(
    ("lines", "place"),
    [
        (["ready", *TRACEBACK], 4),
        ([*TRACEBACK, "shutting down"], 3),
        (["ready", "panic: runtime error", *LATER], 1),
        ([RUST, "index out of bounds"], 0),
        (['Exception in thread "main" java.lang.Error', "\tat A.main(A.java:3)"], 0),
        ([*TRACEBACK, *LATER[:5]], None),
        ([RUST, *LATER], None),
        (["recovered from panic: x", "config:", "  port: 1", "bye"], None),
        ([], None),
    ],
)
def test_the_line_that_proves_a_crash(lines: list[str], place: int | None) -> None:
    assert crash_line(lines) == place


def test_reasons_to_exit_on_purpose() -> None:
    assert all(map(is_by_design, ["Lost quorum, exiting", "the lease has expired"]))
    assert not any(map(is_by_design, ["AssertionError: two leaders", "KeyError: 'quorum'"]))


def test_output_of_an_earlier_process_is_left_out(tmp_path: Path) -> None:
    log = tmp_path / "log.txt"
    assert lines_since(log, 0) == []
    log.write_bytes(b"panic: old\nnew \xff\n  ^^^\n")
    assert lines_since(log, 11) == ["new \ufffd"]
    assert len(lines_since(log, 1000)) == 2
