"""Tests what the picture of a counterexample contains."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.core.operations import Call, History, Operation, Outcome
from harness.core.values import Value
from harness.core.verdict import Anomaly, LaneSegment
from harness.reports.counterexample import (
    ShownOperation,
    counterexample_of,
    decisive,
    segment_words,
)
from tests.unit.reports import records
from tests.unit.reports.records import STALE, ms


def test_the_operations_are_shown_in_the_order_of_the_anomaly() -> None:
    scene = counterexample_of(records.stale_read(), STALE)
    assert scene is not None
    assert [actor.label for actor in scene.actors] == ["① write 3", "② write 4", "③ read → 3"]
    assert [actor.culprit for actor in scene.actors] == [False, False, True]
    assert scene.actors[2].step == STALE.steps[2]
    assert (scene.key, scene.legal) == ("k7", "4")
    assert scene.window == (ms(21_912), ms(23_345))
    assert [fault.id for fault in scene.faults] == ["F2"]
    assert [actor.number for actor in scene.context] == [None, None]


def test_an_anomaly_without_known_operations_has_no_counterexample() -> None:
    record = records.stale_read()
    assert counterexample_of(record, replace(STALE, operations=())) is None
    assert counterexample_of(record, replace(STALE, operations=(999_999,))) is None
    # A single operation contradicts nothing.
    bare = replace(STALE, operations=(4131,), lane=(), legal=())
    assert counterexample_of(record, bare) is None


def test_words_of_operations() -> None:
    def words(call: Call, result: Value, outcome: Outcome = Outcome.OK) -> str:
        return ShownOperation(Operation(0, 0, call, outcome, 0, 1, result), 1).label

    asked, read = (("r", "x", None), ("w", "y", 1)), (("r", "x", 3), ("w", "y", 1))
    assert words(Call("txn", None, asked), read) == "① read x → 3; write y 1"
    assert words(Call("txn", None, asked), None, Outcome.INFO) == "① read x; write y 1"
    assert words(Call("read", "k"), (1, 2)) == "① read → [1 2]"
    assert words(Call("cas", "k", (1, 2)), None, Outcome.FAIL) == "① cas 1 2 failed"
    assert len(words(Call("write", "k", "x" * 99), None)) <= 32


def test_the_legal_answers_are_listed_once() -> None:
    for step, sentence in (
        ("It read 3.", "It read 3. ✕ Legal here: 4."),
        ("It read 3; legal here: 4.", "✕ It read 3; legal here: 4."),
        ("It read 3; possible then: 4.", "✕ It read 3; possible then: 4."),
    ):
        scene = counterexample_of(records.stale_read(), replace(STALE, steps=("", "", step)))
        assert scene is not None
        assert scene.sentence(scene.actors[2]) == sentence
        assert scene.sentence(scene.actors[0]) == "Process 2: write 3."


def test_lane_words() -> None:
    scene = counterexample_of(records.stale_read(), STALE)
    assert scene is not None
    assert [decisive(segment, scene.actors) for segment in scene.lane] == [False] * 3 + [True]
    assert segment_words(("4",), decisive=True) == "4 only"
    assert segment_words(("4",), decisive=False) == "4"
    assert segment_words(("3", "4"), decisive=True) == "3 or 4"
    assert segment_words((), decisive=False) == "nothing legal"


def test_the_lane_is_cut_to_the_window() -> None:
    early = LaneSegment(0, ms(10), ("nil",))
    long = LaneSegment(ms(10), ms(22_000), ("3",))
    late = LaneSegment(ms(40_000), None, ("9",))
    scene = counterexample_of(records.stale_read(), replace(STALE, lane=(early, long, late)))
    assert scene is not None
    assert scene.lane == (LaneSegment(ms(21_912), ms(22_000), ("3",)),)


def test_context_is_limited_and_counted() -> None:
    more = tuple(
        replace(records.BESIDE[0], index=50_000 + number, process=100 + number)
        for number in range(40)
    )
    record = replace(records.stale_read(), history=records.history(*records.WITNESSES, *more))
    scene = counterexample_of(record, STALE)
    assert scene is not None
    assert (len(scene.context), scene.context_missing) == (12, 28)


@pytest.mark.parametrize(("other", "lacks"), [("add", 2), ("remove", 0)])
def test_missing_elements_of_a_read_are_counted(other: str, lacks: int) -> None:
    adds = [records.op(n, n, Call("add", "s", n), 10 * n, 10 * n + 5) for n in range(60)]
    read = records.op(90, 9, Call("read", "s"), 700, 705, result=None)
    read = replace(read, result=tuple(n for n in range(60) if n not in (3, 7)))
    late = records.op(91, 8, Call(other, "s", 99), 690, 710)
    history = History((*adds, late, read))
    anomaly = Anomaly("lost element", "…", operations=(3, 90), culprit=90, key="s")
    scene = counterexample_of(replace(records.stale_read(), history=history), anomaly)
    assert scene is not None
    assert scene.actors[1].lacks == lacks
    assert scene.actors[1].words == "read → 58 elements" + (", 2 missing" if lacks else "")


def test_too_many_values_are_not_shown_as_one():
    assert segment_words(("?",), decisive=True) == "…"
