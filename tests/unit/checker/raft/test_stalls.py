"""Tests the causes of a cluster without progress, with handwritten traces."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.core import findings
from harness.core.units import SECOND
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.diagnose import first_breach
from tests.unit.checker.raft.diagnoses import assert_breach, label, run_of
from tests.unit.checker.raft.forked import FORKED, message
from tests.unit.checker.raft.lines import Line, apply, role, vote
from tests.unit.checker.raft.stalls import (
    ASKED,
    BEATS,
    BEATS3,
    CAUGHT_UP,
    CURRENT,
    LOST_MESSAGES,
    PIECE,
    STALLS,
    ask,
    refuse,
    repeated,
)
from tests.unit.reports.records import fault

STALL = Anomaly(findings.NO_PROGRESS_AFTER_THE_HEAL, "", at_ns=10 * SECOND, nodes=("n1",))


def given(number: int, index: int) -> list[Line]:
    """n1 asks for a read index again and again, and gets this answer."""
    return repeated(*CURRENT, ASKED, message(6, "n2", "n1", "read-ok", id=number, index=index))


@pytest.mark.parametrize(("lines", "expected"), STALLS, ids=label)
def test_the_step_that_fails_during_a_stall(
    lines: list[Line], expected: str, tmp_path: Path
) -> None:
    record = run_of(tmp_path, [*FORKED, apply(47, "n2", 4), *lines])
    assert_breach(first_breach(record, STALL), expected)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (repeated(*CURRENT), "relay"),
        (given(2, 9), "relay"),
        (given(1, 4), "relay"),
        (given(1, 9), "serve-reads"),
    ],
    ids=label,
)
def test_a_follower_that_serves_no_reads(lines: list[Line], expected: str, tmp_path: Path) -> None:
    record = run_of(tmp_path, [*FORKED, apply(47, "n2", 4), *CAUGHT_UP, *lines])
    assert_breach(first_breach(record, replace(STALL, unserved="read")), expected)
    assert first_breach(record, STALL) is None


def test_a_stall_shows_the_last_message_of_each_kind(tmp_path: Path) -> None:
    found = first_breach(run_of(tmp_path, [*FORKED, PIECE[0], *repeated(*BEATS)]), STALL)
    assert found is not None
    assert [line["kind"] for _, line in found.lines] == ["snapshot", "append", "append-ok"]


@pytest.mark.parametrize(("end_s", "expected"), LOST_MESSAGES)
def test_lost_messages_are_a_cause_only_after_the_fault(
    end_s: int, expected: str, tmp_path: Path
) -> None:
    lines = repeated(*BEATS3, BEATS[0][:1], ask("n1", "n3", 3, pre=True)[:1])
    record = run_of(tmp_path, [*FORKED, apply(47, "n2", 4), *lines])
    found = first_breach(replace(record, faults=(fault("L1", "loss", 1, end_s, ""),)), STALL)
    assert_breach(found, expected)


@pytest.mark.parametrize(("voted", "is_named"), [("n1", True), ("n2", False)])
def test_a_refusal_is_compared_with_the_granted_votes(
    voted: str, is_named: bool, tmp_path: Path
) -> None:
    """n3 refuses n2 after it has voted for n1. That is the reason only if it never granted so."""
    grants = [
        line
        for t in range(100, 200, 10)
        for line in (
            *({**it, "t": t + int(str(it["t"]))} for it in ask(voted, "n3", 4, pre=True)),
            *message(t + 2, "n3", voted, "vote-ok", term=4, pre=True),
        )
    ]
    third = [
        *(role(51, it, "follower", 3) for it in ("n2", "n3")),
        {**ask("n1", "n3", 3, pre=False)[1], "t": 51},
        vote(52, "n3", 3, "n1"),
    ]
    refusals = repeated(ask("n2", "n3", 4, pre=True), refuse("n3", "n2", 3))
    found = first_breach(run_of(tmp_path, [*FORKED, *third, *grants, *refusals]), STALL)
    assert_breach(found, "elect refused voted" if is_named else "elect refused")
