"""Checks the sentences about violations."""

from __future__ import annotations

import pytest

from harness.checker import check
from harness.checker.explain import phrases
from harness.core.operations import Operation
from harness.core.units import show_ms
from tests.unit.checker import make
from tests.unit.checker.make import FAIL, history, judged, operation


@pytest.mark.parametrize(
    ("model", "operations", "words"),
    [
        (
            "register",
            [
                operation("write", 2, 0, 1, FAIL),
                operation("write", 2, 2, 3, FAIL),
                operation("read", 2, 4, 5),
            ],
            "read 2, but all calls that would have written 2 were refused.",
        ),
        (
            "fifo-queue",
            [operation("enqueue", 1, 0, 1), operation("dequeue", None, 2, 3)],
            "found the queue empty, 1 ns after the enqueue of 1 had been acknowledged.",
        ),
        (
            "counter",
            [operation("add", 5, 0, 1), operation("add", -2, 2, 3), operation("read", 9, 4, 5)],
            "read 9, but at most 3 can have been added by then.",
        ),
        (
            "counter",
            [operation("read", 9, 4, 5)],
            "read 9, but nothing can have been added by then.",
        ),
    ],
)
def test_why_an_answer_is_impossible(model: str, operations: list[Operation], words: str) -> None:
    found = check(history(*operations), model)
    assert found.reason.endswith(words)


def test_a_concurrent_write_may_have_replaced_the_one_that_is_missing() -> None:
    """The last reads disagree, but both return values that can be the last one."""
    writes = [operation("write", value, 0, 10) for value in (1, 2, 3)]
    reads = [operation("read", value, at, at + 1) for at, value in ((20, 1), (30, 2), (40, 1))]
    found = check(history(*writes, *reads), "register").anomalies[0]
    assert found.kind == "stale read"


def test_a_low_counter_with_subtractions_is_not_called_a_loss() -> None:
    added = operation("add", 5, 0, 1), operation("add", -2, 2, 3)
    found = check(history(*added, operation("read", 1, 4, 5)), "counter")
    assert found.anomalies[0].kind == "contradictory reads"


def test_only_final_reads_prove_that_data_is_gone_for_good() -> None:
    added = operation("add", 1, 0, 1), operation("add", 2, 2, 3)
    one = judged("set", *added, operation("read", (2,), 4, 5))
    assert one.anomalies[0].sentence == "1 of 2 acknowledged additions is missing at the end."
    only = judged("set", added[0], operation("read", (), 4, 5))
    assert only.anomalies[0].sentence == "The only acknowledged addition is missing at the end."


@pytest.mark.parametrize(
    ("nanoseconds", "words"),
    [(7, "7 ns"), (20_000, "20 µs"), (400_000, "0.4 ms"), (1_300_000_000, "1.3 s")],
)
def test_short_times_are_not_shown_as_zero(nanoseconds: int, words: str) -> None:
    assert show_ms(nanoseconds) == words


def test_a_write_of_nil_is_called_a_delete() -> None:
    write = make.operation("write", None, 0, 10)
    texts = write.words(), phrases.did(write, "k"), phrases.asked(write, "k")
    assert texts == ("delete", "deleted key k", "delete key k")
    assert phrases.had_happened(write) == "the deletion had been acknowledged"
