"""Tests that a panic is recognised by its form, and not by a word."""

import pytest

from harness.analysis import crash_log
from harness.analysis.crash_log import panics
from harness.analysis.exits import Exited

REAL = {
    "Go": "panic: nil map\n\ngoroutine 7 [running]:\nmain.put()\n\t/src/main.go:5 +0x1d",
    "Go, long": "panic: a gap\n" + "in the log\n" * 9 + "\ngoroutine 7 [running]:",
    "Go's server": "10:00:01 http: panic serving 10.0.0.1:5: nil map\ngoroutine 7 [running]:",
    "Go, fatal": "fatal error: concurrent map writes\n\ngoroutine 7 [running]:",
    "Go, JSON": r'{"msg":"recovered from panic: nil map","stack":"main.put\n\t/src/main.go:5"}',
    "zap": "10:00:01\tPANIC\traft/log.go:7\tthe log has a gap",
    "logrus": 'time=10:00:01 level=panic msg="the log has a gap"',
    "Rust": "thread 'worker' (12) panicked at src/log.rs:7:5:\nthe log has a gap",
    "older Rust": "thread 'worker' panicked at 'the log has a gap', src/log.rs:7:5",
    "glibc": "store: a.c:3: put: Assertion `size > 0' failed.",
    "musl": "Assertion failed: size > 0 (a.c: put: 3)",
    "BSD": 'assertion "size > 0" failed: file "a.c", line 3, function "put"',
    "glog": "F0102 10:00:01.5 7 log.cc:12] Check failed: size > 0",
    "C++": "terminate called after throwing an instance of 'std::out_of_range'\n  what():  at",
    "PostgreSQL": 'TRAP: failed Assert("size > 0"), File: "a.c", Line: 3, PID: 7',
    "shell": "run.sh: line 3:    12 Segmentation fault      (core dumped) ./worker",
    "Java": 'Exception in thread "a" java.lang.AssertionError: a gap\n\tat Log.put(Log.java:3)',
    "Java, bare": "java.lang.AssertionError\n\tat Log.put(Log.java:3)",
    "Python": 'Traceback:\n  File "a.py", line 3, in put\n    assert ok\n   ^^\nAssertionError',
    "Node.js": "AssertionError [ERR_ASSERTION]: a gap\n    at put (/src/log.js:3:1)",
    "Zig": "thread 7 panic: reached unreachable code\n/src/log.zig:3:5: 0x10 in put (db)",
}
ORDINARY = [
    "panic: false",
    "  panic: false",
    "I0102 10:00:01.5 7 config.go:12] panic: false",
    "PANIC=0",
    "PANIC: off",
    "panic handler installed",
    'log_level="panic" msg_size=7',
    "fatal error: none",
    "assertion checks: 12 passed, 0 failed",
    "config.go:12: Assertion checks: 12 passed, 0 failed",
    "assertion failures: 0",
    "retried errors: AssertionError, KeyError",
    "AssertionError: 0",
    "Health Check failed: a.example.com:8000 is down",
    "no worker has panicked at all",
    "Segmentation fault handler installed",
    "terminate called by the operator",
    "TRAP: sent to the manager",
]


def found(tmp_path, text):
    (log := tmp_path / "log.txt").write_text(text)
    return panics(log)


@pytest.mark.parametrize("report", REAL.values(), ids=REAL)
def test_the_report_of_each_runtime_is_found(tmp_path, monkeypatch, report):
    monkeypatch.setattr(crash_log, "PART_LINES", 7)
    text = "serving\n" * 40 + f"{report}\n"
    assert [*found(tmp_path, text * 7).values()] == [7]


@pytest.mark.parametrize("line", ORDINARY)
def test_ordinary_words_are_no_panic_and_no_crash(tmp_path, line):
    assert not found(tmp_path, f"{line}\nserving\n")
    exited = Exited([line, "serving", "the primary is down"], 1)
    assert not exited.has_crashed


@pytest.mark.parametrize("setting", ["panic: false", "config.go:12] panic: false", "PANIC=0"])
def test_a_setting_is_not_the_reason_of_an_exit(setting):
    exited = Exited([setting, "serving", "the primary is down"], 1)
    assert (exited.line, exited.is_orderly) == ("the primary is down", True)


def test_a_panic_without_a_stack_is_still_the_reason_of_an_exit():
    exited = Exited(["panic: the log has a gap", "shutting down"], 1)
    assert (exited.line, exited.has_crashed) == ("panic: the log has a gap", False)


def test_a_setting_does_not_get_the_stack_of_a_later_panic(tmp_path):
    assert found(tmp_path, f"panic: false\n{REAL['Go']}") == {"panic: nil map": 1}
