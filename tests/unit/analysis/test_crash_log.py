"""Tests which ends of logs prove a crash."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.analysis.crash_log import (
    crash_line,
    exit_line,
    fatal_line,
    is_by_design,
    panics,
    telling_line,
)
from harness.analysis.exits import Exited
from harness.core.cluster.node_logs import lines_since

TRACEBACK = ["Traceback (most recent call last):", '  File "a.py", line 1, in f', "    f()", "E: x"]
RUST = "thread 'main' panicked at src/raft.rs:7:5:"
LATER = [f"line {number}" for number in range(50)]


@pytest.mark.parametrize(
    ("lines", "place"),
    [
        (["ready", *TRACEBACK], 4),
        ([*TRACEBACK, "shutting down"], 3),
        (["ready", "panic: runtime error", "goroutine 1 [running]:", *LATER], 1),
        (["panic: false", *LATER[:3], "the primary is down"], None),
        (["panic: false", "panic: nil map", "goroutine 1 [running]:"], 1),
        (["Assertion checks: 12 passed, 0 failed", "bye"], None),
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


@pytest.mark.parametrize(
    "line",
    [
        "F0102 10:00:01.5 volume.go:12 cannot load the volume",
        "Kernel pid terminated (application_controller) (start_failure)",
        "2025-01-02 10:00:01 UTC [7] FATAL:  the control file is damaged",
        "2025-01-02 10:00:01 UTC [7] PANIC:  no valid checkpoint",
        '{"level":"fatal","msg":"cannot open the log"}',
        '{"t":1,"s":"F","msg":"cannot open the log"}',
        "time=10:00 level=fatal msg=damaged",
        "10:00:01 [ERROR] cannot bind",
    ],
)
def test_the_reason_of_an_exit_may_stand_above_the_last_line(line):
    lines = ["ERROR an earlier one", line, "INFO no fatal errors while closing", "INFO bye"]
    assert telling_line(lines) == 1
    assert telling_line(lines[2:]) == 1


def test_a_long_stack_does_not_hide_its_error():
    frames = [f"  {depth}: open" for depth in range(40)]
    assert telling_line(["starting", "store.DataError: empty", "Backtrace:", *frames]) == 1


def test_an_exception_tells_more_than_the_version_of_node():
    lines = ["Error: no file", "    at open (node:fs:5:1) {", "}", "Node.js v20.1.0"]
    assert (telling_line(lines), exit_line(lines)) == (0, 3)


def test_a_help_text_does_not_hide_the_error_before_it():
    flags = [f"  --{it} string" for it in "abcdefgh"]
    assert telling_line(["starting", "Error: database is locked", "Usage:", *flags]) == 1


def test_routine_errors_do_not_hide_a_fatal_one():
    refused = [f"[{pid}] FATAL: still starting" for pid in range(9)]
    assert fatal_line(["FATAL: damaged", *refused]) == 0
    assert fatal_line(refused) is None


def test_each_panic_is_named_once(tmp_path):
    found = [
        "10:01 thread 'a' panicked at src/a.rs:1:1",
        "10:01 thread 'a' panicked at src/a.rs:9:1",
        "store: a.c:3: put: Assertion `size > 0' failed.",
    ]
    harmless = ["started with --panic-on-error=false", "assertions are on", "the call failed"]
    log = tmp_path / "log.txt"
    log.write_text("\n".join([*found, *harmless, found[0].replace("10:01", "10:02")]))
    assert panics(log) == dict.fromkeys(found, 1) | {found[0]: 2}


@pytest.mark.parametrize(
    ("logged", "last", "expected"),
    [
        ("WARN retrying", "FATAL the log is damaged", 5),
        ("ERROR no peer", "FATAL the log is damaged", 5),
        ("WARN retrying", "ERROR the log is damaged", 5),
        ("FATAL no start", "FATAL exiting", 3),
    ],
)
def test_a_survived_exception_hides_no_later_error(logged, last, expected):
    stack = ["a.IOException: no", "\tat a", "Caused by: a.B", "\tat b"]
    assert telling_line([logged, *stack, last]) == expected


def test_the_first_exception_of_a_chain_tells_more_than_the_exit():
    chain = ["a.Outer: no start", "\tat a", "Caused by: a.B", "\tat b", "Caused by: a.C: no file"]
    lines = [*chain, "\t... 4 more", "[main] ERROR exit with code 1"]
    assert (telling_line(lines), exit_line(lines)) == (4, 6)
    assert telling_line([*chain, "ready", "serving", "ERROR out of memory"]) == 7
    assert telling_line([*chain, "Segmentation fault"]) == 5


def test_a_panic_is_quoted_with_its_message(tmp_path):
    lines = [RUST, "the log has a gap", "note: run with `RUST_BACKTRACE=1`"]
    assert Exited(lines).line == f"{RUST} the log has a gap"
    assert Exited(["panic: no leader", "goroutine 1 [running]:"]).line == "panic: no leader"
    (log := tmp_path / "log").write_text("\n".join(lines * 2))
    assert panics(log) == {f"{RUST} the log has a gap": 2}
