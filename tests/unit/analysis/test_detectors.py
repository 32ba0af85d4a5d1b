"""Tests which reports of race detectors and sanitizers are found."""

import pytest

from harness.analysis.detectors import is_report, reports
from harness.analysis.exits import CRASH, UNEXPLAINED, Exited, Setting, kind_of
from harness.core.service_events import Ended, ServerExit
from harness.runs.homes import tidy_homes
from tests.unit.checker.service_evidence import judged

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
STACK = "    #0 0x1 in main a.c:4\n    #1 0x2 in _start (a+0x1090)\n"
MISALIGNED = """a.c:1:21: runtime error: load of misaligned address 0x71 for type 'int'
0x71: note: pointer points here
 00 00 00  00 00 00 00 00 00 00 00
              ^
"""
INVALID = "==7== Invalid read of size 4\n==7==    at 0x1: main (a.c:2)\n==7==\n"
FIRST_ERROR = "==7== Exit program on first error (--exit-on-first-error=yes)"
TRIMMED = """WARNING: DATA RACE
  runtime/map_fast64.go:93 +0x0
  internal/runtime/maps/table.go:7 +0x0
  example.com/db/runtime/node.go:51 +0x44
"""


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (RACE, "“WARNING: DATA RACE” at /src/node.go:51"),
        (TRIMMED, "“WARNING: DATA RACE” at example.com/db/runtime/node.go:51"),
        (
            THREADS.replace(" a.c", " runtime/a.c"),
            "“WARNING: ThreadSanitizer: data race” at runtime/a.c:3",
        ),
        (
            "==7==ERROR: LeakSanitizer: detected memory leaks\n    #0 0x1 in f a.c:5\n",
            "“ERROR: LeakSanitizer: detected memory leaks” at a.c:5",
        ),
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
        (f"{OVERFLOW}\n{STACK}", 1, CRASH),
        (MISALIGNED, 1, CRASH),
        (MISALIGNED + STACK, 1, CRASH),
        (INVALID + FIRST_ERROR, 9, CRASH),
        (f"{INVALID}==7== ERROR SUMMARY: 1 errors from 1 contexts", 1, UNEXPLAINED),
        (FIRST_ERROR, 1, UNEXPLAINED),
        (f"{OVERFLOW}\n{STACK}shutting down\n  soon", 1, UNEXPLAINED),
        (RACE, 0, UNEXPLAINED),
        (f"{RACE}shutting down", 1, UNEXPLAINED),
        ("==================", 1, UNEXPLAINED),
    ],
)
def test_a_report_that_ends_the_server_is_a_crash(text, code, kind):
    assert (
        kind_of(Exited(text.splitlines(), code), Setting(was_disturbed=True, may_be_cut_off=True))
        == kind
    )


@pytest.mark.parametrize("excuse", ["was_hit", "lost_service", "misses_peer"])
@pytest.mark.parametrize(("text", "code"), [(RACE, 66), (OVERFLOW, 1), (INVALID + FIRST_ERROR, 9)])
def test_no_fault_excuses_a_report(excuse, text, code):
    ended = Ended("n1", 1, tuple(text.splitlines()), code)
    results = judged([ServerExit(0, ended, Setting(**{excuse: True}))])
    (anomaly,) = results["crashes"].anomalies
    assert anomaly.detail == text.splitlines()[0]


@pytest.mark.parametrize(
    "line",
    [
        "WARNING: HtmlSanitizer: no list of allowed tags is set",
        "ERROR: AddressSanitizer: the street is missing",
        "WARNING: DATA RACE detection is off",
        "2025/01/02 10:00:01: runtime error: the script has failed",
    ],
)
def test_ordinary_words_are_no_report(line):
    assert not is_report(line)


def test_the_quote_of_a_halted_server_is_the_report():
    assert Exited(f"{OVERFLOW}\n{STACK}".splitlines(), 1).line == OVERFLOW


def test_reports_in_other_files_of_a_home_outlast_the_run(tmp_path):
    (home := tmp_path / "n1" / "logs").mkdir(parents=True)
    (log := home.with_name("log.txt")).write_text(RACE)
    (home / "copy-of-the-log").write_text(RACE)
    (home / "tsan.12").write_text(THREADS)
    (home / "tsan.13").write_text(THREADS)
    (home / "table").write_text(f"\0{OVERFLOW}")
    tidy_homes(tmp_path)
    assert reports(log) == {
        "“WARNING: DATA RACE” at /src/node.go:51": 1,
        "“WARNING: ThreadSanitizer: data race” at a.c:3": 2,
    }
