"""Tests the locks of histories in which releases do not name the fencing token."""

from __future__ import annotations

import random
from pathlib import Path

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from harness.checker import check
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.verdict import ExitCode, Verdict
from harness.histories.guesses.fences import locks
from harness.histories.reading import Reading
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices


def events(*steps: tuple[int, str, int | None]) -> str:
    """A history like those of Hazelcast. The fence is None if the call failed."""
    lines = []
    for uid, (process, f, fence) in enumerate(steps, 100):
        lines.append(f"{{:process {process} :type :invoke :f :{f} :value {uid}}}")
        if fence is None:
            end = f":type :fail :value {uid} :error :not-lock-owner"
        else:
            end = f':type :ok :value {{:client "c{process}" :fence {fence} :uid {uid}}}'
        lines.append(f"{{:process {process} :f :{f} {end}}}")
    return "\n".join(lines)


GET, FREE = "acquire", "release"


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([(0, GET, 5), (1, GET, None), (0, FREE, 0), (1, GET, 6), (0, FREE, None)], ""),
        ([(0, GET, 5), (0, GET, 5), (0, FREE, 0), (0, FREE, 0), (1, GET, 6)], ""),
        ([(0, GET, 5), (0, GET, 5), (0, FREE, 0), (1, GET, 6)], "while process 0 still held it"),
        ([(0, GET, 5), (0, FREE, 0), (1, GET, 5)], "processes 0 and 1 both received token 5"),
        (
            [(0, GET, 5), (0, FREE, 0), (1, GET, 4)],
            "the token 4, after process 0 had acquired the lock",
        ),
    ],
)
@pytest.mark.parametrize("model", [None, "fenced-lock"])
def test_fences(
    steps: list[tuple[int, str, int | None]], words: str, model: str | None, tmp_path: Path
) -> None:
    path = tmp_path / "h.edn"
    path.write_text(events(*steps))
    ending = judge(path, Choices(model)).record.ending
    assert ending.exit_code is (ExitCode.VIOLATION if words else ExitCode.VALID)
    assert words in ending.sentence


def test_a_semaphore_is_not_reported_as_a_broken_lock(tmp_path: Path) -> None:
    path = tmp_path / "h.edn"
    path.write_text(events((0, GET, 0), (1, GET, 0), (2, GET, None), (0, FREE, 0), (2, GET, 0)))
    with pytest.raises(
        UsageError, match=r"not for a semaphore.* --model semaphore:permits=N"
    ) as it:
        judge(path, Choices())
    assert "system" not in str(it.value)
    for permits, code in ((2, ExitCode.VALID), (1, ExitCode.VIOLATION)):
        ending = judge(path, Choices(f"semaphore:permits={permits}")).record.ending
        assert ending.exit_code is code


@given(st.integers(0, 10_000), st.booleans())
def test_a_correct_lock_passes(seed: int, reentrant: bool) -> None:
    """Simulates a lock whose answers can be lost, and whose clients continue after that."""
    rng = random.Random(seed)
    holder, depth, fence, now = -1, 0, 0, 0
    operations: list[Operation] = []
    for index in range(30):
        process, f = rng.randrange(3), rng.choice([GET, FREE])
        lost, outcome, result = rng.random() < 0.1, Outcome.OK, None
        reaches = not lost or rng.random() < 0.5
        if f == GET and (holder == -1 or (reentrant and holder == process)):
            if reaches:
                fence += holder == -1
                holder, depth, result = process, depth + 1, fence
        elif f == FREE and holder == process:
            depth -= reaches
            holder = holder if depth else -1
        else:
            outcome = Outcome.FAIL
        outcome = Outcome.INFO if lost else outcome
        error = MISMATCH if outcome is Outcome.FAIL else None
        end = None if lost else now + 1
        result = None if lost else result
        operations.append(Operation(index, process, Call(f), outcome, now, end, result, error))
        now += 2
    assume(any(it.result for it in operations))
    reading = Reading("edn", history=History(operations))
    for _ in locks(reading):
        pass
    assert check(reading.history, "fenced-lock").verdict is Verdict.VALID
