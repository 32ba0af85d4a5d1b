"""Tests how old the answers of stale reads were."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from harness.checker import check, parse_model
from harness.checker.checks.stale_reads import delays
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from tests.oracles.fuzz_checker import linearizable
from tests.oracles.fuzz_levels import random_results
from tests.support.properties import ONLY_VIOLATIONS
from tests.unit.checker.make import operation

WRITES = operation("write", 1, 0, 5), operation("write", 2, 10, 15), operation("write", 3, 20, 25)


def test_the_delay_counts_from_the_first_write_that_replaced_the_value() -> None:
    reads = [
        operation("read", 1, 40, 41, index=1),
        operation("read", 2, 24, 30, index=2),  # it may have been replaced after the call
        operation("read", None, 6, 7, index=3),
        operation("read", 3, 40, 41, index=4),
    ]
    assert delays([*WRITES, *reads]) == {1: 25, 3: 1}


def test_a_value_that_was_written_twice_shows_nothing() -> None:
    again = operation("write", 1, 12, None, Outcome.INFO)
    assert delays([*WRITES, again, operation("read", 1, 40, 41, index=1)]) == {}


def test_the_worst_read_is_explained() -> None:
    reads = [operation("read", 1, at, at + 1, index=at) for at in (30, 90, 60)]
    reads.append(operation("read", 3, 99, 100, index=99))
    ordered = sorted([*WRITES, *reads], key=lambda it: it.start)
    found = check(History(ordered, timed=True), "register")
    assert found.anomalies[0].culprit == 90
    assert [found.figures[name] for name in ("stale_read", "reads", "stale_by_ns")] == [3, 4, 75]


def test_the_first_read_is_explained_if_another_violation_precedes_the_worst() -> None:
    first, worst = (operation("read", 1, at, at + 1, index=at) for at in (30, 90))
    found = check(History([*WRITES, first, operation("read", 7, 60, 61), worst]), "register")
    assert found.anomalies[0].culprit == 30
    assert len(found.partial[found.anomalies[0].key]) == len(WRITES)


@pytest.mark.parametrize("writes", [20, 600])
def test_the_example_has_the_first_write_that_replaced_the_value(writes: int) -> None:
    calls = [operation("write", it, 10 * it, 10 * it + 5, index=it) for it in range(1, writes)]
    read = operation("read", 2, 10 * writes, 10 * writes + 1, index=writes)
    found = check(History([*calls, read], timed=True), "register")
    assert found.anomalies[0].operations == (2, 3, writes)


def test_a_close_race_of_reads_does_not_hide_a_read_that_is_much_older() -> None:
    reads = [operation("read", it, at, at, index=at) for it, at in ((3, 21), (2, 23), (1, 90))]
    assert check(History([*WRITES, *reads], timed=True), "register").anomalies[0].culprit == 90


def test_reads_of_a_key_with_a_lost_write_are_not_stale() -> None:
    reads = [operation("read", 2, at, at + 1, index=at) for at in (30, 60)]
    last = replace(operation("read", 2, 90, 91, index=90), process=FIRST_FINAL)
    found = check(History([*WRITES, *reads, last], timed=True), "register")
    assert found.anomalies
    assert "stale_read" not in found.figures


@ONLY_VIOLATIONS
@given(st.integers(0, 2**32))
def test_a_history_with_a_stale_read_is_not_linearizable(seed: int) -> None:
    operations = random_results(random.Random(seed), 7)
    assume(delays(operations))
    assert not linearizable(operations, parse_model("cas-register"))


def test_reads_that_prove_nothing_are_not_stale() -> None:
    reads = [operation("read", value, at, at + 1, index=at) for value, at in ((1, 30), (None, 40))]
    result = check(History([*WRITES, *reads]), "register:read_nil=any")
    assert (result.anomalies[0].culprit, result.figures.get("stale_read")) == (30, None)


def test_a_position_beyond_64_bits_leaves_the_description():
    steps = ("write", 1, None), ("write", 2, None), ("read", None, 1)
    operations = [
        Operation(at, 0, Call(f, "x", value), Outcome.OK, 2 * at, 2 * at + 1, got, position=2**70)
        for at, (f, value, got) in enumerate(steps)
    ]
    assert check(History(operations), "register").anomalies[0].kind == "stale read"
