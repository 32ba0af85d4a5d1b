"""Tests the finding that a read returned a value which was never acknowledged and is gone."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from harness.checker import parse_model
from harness.checker.anomalies.writes import endings
from harness.checker.checks.dirty_reads import dirty_reads
from harness.core import findings
from harness.core.operations import Operation, Outcome
from harness.core.verdict import LEVELS, Verdict
from tests.oracles.fuzz_checker import linearizable
from tests.support.properties import ONLY_VIOLATIONS
from tests.unit.checker.final_reads import NODES, final, judged, op

FAIL, INFO = Outcome.FAIL, Outcome.INFO

DIRTY = (
    op("write", 1, 0, 1),
    op("write", 2, 10, None, outcome=INFO),
    op("read", 2, 20, 21, node="n2"),
)
"""Clients wrote 1, tried to write 2, and read 2."""


@pytest.mark.parametrize("level", LEVELS)
def test_a_dirty_read_violates_every_level(level: str) -> None:
    ends = [final("read", 1, node) for node in NODES]
    result = judged(level, *DIRTY, *ends, model="register")
    assert result.verdict is Verdict.INVALID
    first = result.anomalies[0]
    assert (first.kind, first.culprit) == (findings.DIRTY_READ, 20)
    assert first.sentence == (
        "Process 1 read 2 of k, but its write was never acknowledged, and the last read returned 1."
    )
    assert result.strength is None


@pytest.mark.parametrize(
    "others",
    [
        (final("read", 2),),  # the write took effect
        (final("read", 1), final("read", 2, "n2")),  # only n1 lacks it
        (op("write", 3, 12, 14), final("read", 3)),  # it was replaced
        (op("write", 3, 30, None, outcome=INFO), final("read", 3)),
        (op("read", 1, 40, 41),),  # there are no final reads
    ],
)
def test_a_value_that_may_have_been_replaced_is_not_gone(others: Sequence[Operation]) -> None:
    assert not any(dirty_reads(endings((*DIRTY, *others))))


def test_the_later_reads_of_a_recorded_history_show_that_a_value_is_gone() -> None:
    later = [op("read", 1, at, at + 1) for at in (30, 40)]
    unnamed = [replace(it, node=None) for it in (*DIRTY, *later)]
    result = judged("linearizable", *unnamed, model="register")
    assert (result.anomalies[0].kind, result.anomalies[0].culprit) == (findings.DIRTY_READ, 20)
    assert "2 from key k, but this value was never acknowledged" in result.anomalies[0].sentence


@ONLY_VIOLATIONS
@given(st.data())
def test_every_dirty_read_contradicts_the_final_one(data: st.DataObject) -> None:
    operations = []
    for value in range(1, data.draw(st.integers(2, 5))):
        start = data.draw(st.integers(0, 12))
        outcome = data.draw(st.sampled_from((Outcome.OK, INFO, INFO, FAIL)))
        end = None if outcome is INFO else start + data.draw(st.integers(0, 6))
        operations.append(op("write", value, start, end, outcome=outcome))
    for _ in range(2):
        start = data.draw(st.integers(0, 20))
        seen = data.draw(st.sampled_from((None, 1, 2, 3, 4)))
        operations.append(op("read", seen, start, start + data.draw(st.integers(0, 3))))
    operations.append(final("read", data.draw(st.sampled_from((None, 1, 2, 3, 4)))))
    assume(any(dirty_reads(endings(operations))))
    ordered = sorted(operations, key=lambda it: it.start)
    assert not linearizable(ordered, parse_model("register"))
