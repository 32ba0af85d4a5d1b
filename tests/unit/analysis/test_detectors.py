"""Tests which reports of race detectors and sanitizers are found."""

import pytest

from harness.analysis.detectors import reports
from harness.analysis.exits import CRASH, UNEXPLAINED, Exited, Setting, kind_of

RACE = """WARNING: DATA RACE
  /usr/lib/go/src/runtime/map.go:9 +0x0
  /src/node.go:51 +0x44
==================
"""
THREADS = """\x1b[31mWARNING: ThreadSanitizer: data race (pid=7)
  #0 vote a.c:3 (a+0x1)
SUMMARY: ThreadSanitizer: data race a.c:3 in vote
"""
OVERFLOW = "a.c:4:9: runtime error: signed integer overflow"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (RACE, "“WARNING: DATA RACE” at /src/node.go:51"),
        (THREADS, "“WARNING: ThreadSanitizer: data race” at a.c:3"),
        (f"{OVERFLOW}: 7 + 1\n", f"“{OVERFLOW}”"),
        ("==7== Invalid read of size 4\n==7==  at 0x1: f (a.c:5)\n", "“Invalid read” at a.c:5"),
    ],
)
def test_equal_reports_are_named_once(tmp_path, text, words):
    harmless = "built with ThreadSanitizer\nno data race\nrecovered: runtime error: nil map\n"
    (log := tmp_path / "log").write_text(harmless + text + text.replace("7", "8"))
    assert reports(log) == {words: 2}


@pytest.mark.parametrize(
    ("text", "code", "kind"),
    [
        (RACE, 66, CRASH),
        (THREADS, 66, CRASH),
        (OVERFLOW, 1, CRASH),
        (RACE, 0, UNEXPLAINED),
        (f"{RACE}shutting down", 1, UNEXPLAINED),
        ("==================", 1, UNEXPLAINED),
    ],
)
def test_a_report_that_ends_the_server_is_a_crash(text, code, kind):
    assert kind_of(Exited(text.splitlines(), code), Setting(was_disturbed=True)) == kind
