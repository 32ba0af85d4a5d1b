"""Tests what tells two exits, or two assertions, apart."""

from __future__ import annotations

import pytest

from harness.analysis.exits import Exited
from harness.core import findings
from harness.core.results.likeness import Likeness, likeness
from harness.core.results.sightings import Sighting
from harness.core.verdict import Anomaly
from harness.runs.triage.sightings import sighting_of
from tests.unit.reports import records

PREFIX = "2027-01-04 12:00:01 FATAL " + "a long name of a thread and its logger " * 3


def seen(log: str, exit_code: int | None = None) -> Sighting:
    exited = Exited(log.splitlines(), exit_code)
    crash = exited.known_by(Anomaly(findings.SERVER_CRASHED, "", detail=exited.line))
    return sighting_of(records.valid(), crash, "")


def address_error(*frames: str) -> str:
    stack = "".join(f"    #{number} 0x55d1 {frame}\n" for number, frame in enumerate(frames))
    return (
        "==12==ERROR: AddressSanitizer: heap-use-after-free on address 0x602 at pc 0x55\n"
        f"READ of size 8 at 0x602 thread T0\n{stack}"
        "freed by thread T0 here:\n    #0 0x7f in release /src/pool.c:3\n"
        "SUMMARY: AddressSanitizer: heap-use-after-free\n==12==ABORTING"
    )


def race(one: str, other: str) -> str:
    return (
        "WARNING: ThreadSanitizer: data race (pid=7)\n"
        f"  Write of size 4 at 0x55 by thread T1:\n    #0 {one} /src/kv.c:27 (kv+0x13d2)\n"
        f"  Previous read of size 4 at 0x55 by thread T0:\n    #0 {other} /src/kv.c:33 (kv+0x14)\n"
        "SUMMARY: ThreadSanitizer: data race\n=================="
    )


def go_race(function: str) -> str:
    return (
        "WARNING: DATA RACE\nWrite at 0x00c0 by goroutine 7:\n"
        "  runtime.mapassign()\n      /usr/local/go/src/runtime/map.go:5 +0x0\n"
        f"  main.{function}()\n      /src/kv.go:12 +0x3a\n"
        "Previous read at 0x00c0 by main goroutine:\n  main.get()\n      /src/kv.go:30 +0x1\n"
        "=================="
    )


STRLEN = "in __interceptor_strlen ../../src/libsanitizer/common/interceptors.inc:389"
INDEX = "in std::vector<int>::operator[](unsigned long) /usr/include/c++/12/bits/stl_vector.h:11"
OVERFLOW = "runtime error: signed integer overflow: 2147483647 + 1"


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (f"{PREFIX} no snapshot", f"{PREFIX} a short log"),
        ("FATAL cannot read /data/n1/node-id: EOF", "FATAL cannot read /data/n1/peers.info: EOF"),
        ("kv: Assertion `used < size' failed.", "kv: Assertion `used > size' failed."),
        (
            "thread 'main' panicked at src/raft.rs:12:5:\ncalled `unwrap()` on a `None` value",
            "thread 'main' panicked at src/log.rs:12:5:\ncalled `unwrap()` on a `None` value",
        ),
        (address_error("in put1 /src/kv.c:17"), address_error("in put2 /src/kv.c:23")),
        (address_error(STRLEN, "in get /a/kv.c:1"), address_error(STRLEN, "in put /a/kv.c:1")),
        (address_error(INDEX, "in A::f() a.cc:1:2"), address_error(INDEX, "in A::g() a.cc:1:2")),
        (address_error("in get (/bin/kv+0x12)"), address_error("in put (/bin/kv+0x99)")),
        (address_error(" (/bin/kv+0x12)"), address_error(" (/bin/kv+0x99)")),
        (f"kv.c:17:5: {OVERFLOW}", f"kv.c:40:5: {OVERFLOW}"),
        (race("count", "get"), race("count", "put")),
        (go_race("put"), go_race("drop")),
    ],
    ids=range(12),
)
def test_two_messages_or_places_are_two_defects(one: str, other: str) -> None:
    assert seen(one, 66).detail != seen(other, 66).detail
    assert likeness(seen(one, 66), seen(other, 66)) is Likeness.OTHER


@pytest.mark.parametrize(
    ("one", "other", "exit_code"),
    [
        ("Fri 1 FATAL /a/n1/7.log: sum 0xf3", "Sat 22 FATAL /b/c/n2/8.log: sum 0xa1", 1),
        ("FATAL cannot open /data/tmpXyzAbc", "FATAL cannot open /data/tmpQrsTuv", 1),
        (f"FATAL {'/deep' * 70}/log is short", f"FATAL {'/deep' * 9}/log is short", 1),
        ("accepted a client", "elected a leader", -11),
        (address_error("in get /a/kv.c:17"), address_error("in get /b/kv.c:19:2"), 1),
        (address_error("in f::h0123456789abcdef a.rs:1"), address_error("in f a.rs:2"), None),
        (race("count", "get"), race("get", "count"), 66),
    ],
    ids=range(7),
)
def test_what_differs_between_runs_and_builds_is_left_out(one, other, exit_code) -> None:
    assert seen(one, exit_code).detail == seen(other, exit_code).detail != ""


@pytest.mark.parametrize(
    ("one", "other"), [("len == 0", "len != 0"), (f"{PREFIX} is empty", f"{PREFIX} is full")]
)
def test_two_assertions_are_two_defects(one: str, other: str) -> None:
    first, second = (
        sighting_of(records.valid(), Anomaly(findings.FAILED_ASSERTION, "", detail=text), "")
        for text in (one, other)
    )
    assert first.detail != second.detail and likeness(first, second) is Likeness.OTHER
