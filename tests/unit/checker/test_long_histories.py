"""Tests that a violation in a long history is explained without searching all of it again."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from harness.checker.checks.appends import AppendCheck
from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.checks.counters import CounterCheck
from harness.checker.checks.elements import GrowOnlyCheck
from harness.checker.checks.linearizability import check
from harness.checker.checks.sets import SetCheck
from harness.checker.model import Model
from harness.checker.search import problem
from harness.core.errors import OutOfTime
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import MILLISECOND
from harness.core.values import Value
from harness.core.verdict import Verdict
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.support.marks import every

SIZE = 1_000


def done(place: int, f: str, value: Value = None, result: Value = None) -> Operation:
    start = place * MILLISECOND
    return Operation(place, place % 5, Call(f, None, value), Outcome.OK, start, start + 1, result)


def one_lost(model: str) -> History:
    """Many changes of one object. The one in the middle is lost."""
    lost = SIZE // 2
    left = tuple(value for value in range(SIZE) if value != lost)
    match model:
        case "set" | "set:initial=any":
            calls = [done(it, "add", it) for it in range(SIZE)]
            last = done(SIZE, "read", None, left)
        case "kv-append":
            calls = [done(it, "append", it) for it in range(SIZE)]
            last = done(SIZE, "read", None, left)
        case "counter":
            calls = [done(it, "add", 1) for it in range(SIZE)]
            last = done(SIZE, "read", None, SIZE - 1)
        case _:
            calls = [
                done(it, "enqueue", it) if it % 2 == 0 else done(it, "dequeue", None, it - 1)
                for it in range(SIZE)
                if it != lost + 1
            ]
            last = done(SIZE, "dequeue")
    return History([*calls, last])


@pytest.mark.slow
@pytest.mark.parametrize(
    "model", every(2, ["set", "set:initial=any", "kv-append", "unordered-queue"])
)
def test_the_counterexample_is_small_and_found_in_a_few_passes(
    monkeypatch: pytest.MonkeyPatch, model: str
) -> None:
    sizes: list[int] = []
    pose = problem._pose

    def counting(operations: Sequence[Operation], model: Model) -> problem.Problem:
        sizes.append(len(operations))
        return pose(operations, model)

    monkeypatch.setattr(problem, "_pose", counting)
    result = check(one_lost(model), model)
    (anomaly,) = result.anomalies
    assert anomaly.operations == (SIZE // 2, SIZE)
    assert sum(sizes) < 12 * SIZE


def test_the_levels_of_a_long_set_are_decided() -> None:
    result = check(one_lost("set"), "set")
    assert result.strength is not None
    assert Verdict.UNKNOWN not in result.strength.levels.values()


def test_a_loss_is_reported_although_the_time_is_up() -> None:
    evidence = Evidence(one_lost("set"), model="set")
    result = LinearizabilityCheck().check(evidence, Limits(until=time.perf_counter()))
    assert result.reason == "1 of 1,000 acknowledged additions is missing at the end."
    assert result.verdict is Verdict.INVALID


# The time may be up while the file is being opened. Then it is closed by the garbage collector.
def test_reading_ends_at_the_time_limit(tmp_path: Path) -> None:
    path = tmp_path / "endless.edn"
    os.mkfifo(path)
    writer = os.open(path, os.O_RDWR)  # A reader waits as long as there is a writer.
    try:
        with pytest.raises(OutOfTime, match="reading took longer than"):
            judge(path, Choices(limits=Limits(0.5)))
    finally:
        os.close(writer)


@pytest.mark.parametrize("checker", [SetCheck(), AppendCheck()])
def test_duplicate_and_unknown_elements_are_counted_not_their_reads(
    checker: GrowOnlyCheck,
) -> None:
    reads = [done(it, "read", None, (1, 1, 9)) for it in range(1, 5)]
    result = checker.check(Evidence(History([done(0, checker.adds, 1), *reads])), Limits())
    assert result.figures["duplicate_element"] == result.figures["phantom_element"] == 1
    assert "3 more reads had the same error" in result.anomalies[0].sentence


def test_stale_reads_have_their_share_and_the_longest_delay() -> None:
    adds = [done(0, "add", 1), done(1, "add", 2)]
    stale = [done(5, "read", None, (2,)), done(8, "read", None, ()), done(9, "read", None, (1, 2))]
    result = SetCheck().check(Evidence(History([*adds, *stale])), Limits())
    assert result.reason.endswith("2 of 3 reads were stale, by up to 8.0 ms")
    assert result.anomalies[0].culprit == 8


def test_stale_reads_of_a_counter_have_the_longest_delay() -> None:
    adds = [done(0, "add", 1), done(1, "add", 1)]
    reads = [done(5, "read", None, 1), done(8, "read", None, 1), done(9, "read", None, 2)]
    result = CounterCheck().check(Evidence(History([*adds, *reads])), Limits())
    assert result.figures["stale_by_ns"] == 7 * MILLISECOND - 1
