"""Tests the promise of queues that may deliver an element again."""

from __future__ import annotations

import random
from dataclasses import replace
from pathlib import Path

import pytest

from harness.checker.checks.registry import CHECKERS, checks_for_promise
from harness.core.errors import UsageError
from harness.core.operations import Call, Completion, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results.outcome import RunOutcome
from harness.core.verdict import AT_LEAST_ONCE, Verdict
from harness.engine.final_reads import reader
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.support.edn_writer import to_edn
from tests.unit.checker.make import kinds
from tests.unit.checker.test_services import EMPTY, FAIL, IN, judged, op, unanswered
from tests.unit.engine.answering_nodes import OK, Nodes, asked

ONE, TWO = op("dequeue", None, 40, 45, 1), op("dequeue", None, 50, 55, 2)
AGAIN = op("dequeue", None, 60, 65, 1)


@pytest.mark.parametrize(
    ("operations", "found"),
    [
        ((ONE, TWO, AGAIN, EMPTY), set()),
        ((op("dequeue", None, 32, 33, 2), op("dequeue", None, 35, 36), ONE, EMPTY), set()),
        ((op("enqueue", 1, 32, 33), ONE, TWO, EMPTY), set()),
        ((ONE, AGAIN, unanswered("dequeue", None, 70), EMPTY), set()),
        ((ONE, AGAIN, EMPTY), {"lost element"}),
        ((op("enqueue", 2, 32, 33), ONE, EMPTY), {"lost element"}),
        ((ONE, TWO, op("dequeue", None, 60, 65, 9), EMPTY), {"phantom element"}),
        (
            (op("enqueue", 3, 0, 10, None, FAIL), ONE, TWO, op("dequeue", None, 60, 65, 3)),
            {"phantom element"},
        ),
        ((ONE, TWO, op("dequeue", None, 60, 65, 3), op("enqueue", 3, 70, 75)), {"phantom element"}),
    ],
)
def test_repeats_are_allowed_but_losses_and_phantoms_are_not(
    operations: tuple[Operation, ...], found: set[str]
) -> None:
    result = judged(AT_LEAST_ONCE, *IN, *operations)
    assert kinds(result) == found
    assert result.verdict is (Verdict.INVALID if found else Verdict.VALID)


def test_an_empty_answer_before_the_end_proves_no_loss() -> None:
    operations = (*IN, op("dequeue", None, 32, 33), ONE)
    assert kinds(judged("queue", *operations)) == {"missed element"}
    assert judged(AT_LEAST_ONCE, *operations).verdict is Verdict.UNKNOWN


def test_the_verdict_agrees_with_counting_the_elements() -> None:
    verdicts = set()
    for seed in range(200):
        rng = random.Random(seed)
        taken = [rng.randrange(4 if seed % 3 else 5) for _ in range(rng.randrange(1, 9))]
        lost = rng.randrange(3)
        operations = [op("enqueue", it, it, it + 1) for it in range(4)]
        operations += [op("dequeue", None, 10 + at, 20 + at, it) for at, it in enumerate(taken)]
        operations += [unanswered("dequeue", None, 50 + at) for at in range(lost)]
        is_kept = 4 not in taken and 4 - len({*taken}) <= lost
        verdict = judged(AT_LEAST_ONCE, *operations, EMPTY).verdict
        assert verdict is (Verdict.VALID if is_kept else Verdict.INVALID), seed
        verdicts.add(verdict)
    assert len(verdicts) == 2


def numbered(*operations: Operation) -> History:
    return History([replace(it, index=at, process=at) for at, it in enumerate(operations)])


@pytest.mark.parametrize(
    ("model", "verdict"),
    [
        ("unordered-queue", Verdict.INVALID),
        ("unordered-queue:initial=[8]", Verdict.INVALID),
        ("unordered-queue:initial=[9]", Verdict.VALID),
        ("unordered-queue:initial=any", Verdict.VALID),
    ],
)
def test_the_model_says_what_the_queue_held_at_first(model: str, verdict: Verdict) -> None:
    history = numbered(*IN, ONE, TWO, op("dequeue", None, 60, 65, 9))
    result = CHECKERS[AT_LEAST_ONCE].check(Evidence(history, model=model), Limits())
    assert result.verdict is verdict


def test_a_duplicate_names_the_promise_with_which_the_file_passes(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(to_edn(numbered(*IN, ONE, TWO, AGAIN, EMPTY)))
    advice = f"--promise {AT_LEAST_ONCE}"
    assert advice in judge(path, Choices("fifo-queue")).record.ending.remarks[0]
    with pytest.raises(UsageError, match=advice):
        judge(path, Choices())
    assert judge(path, Choices(promise=AT_LEAST_ONCE)).outcome is RunOutcome.PASSED


def test_the_promise_is_only_for_queues() -> None:
    assert checks_for_promise(AT_LEAST_ONCE, ["queue", "linearizable"]) == (AT_LEAST_ONCE,)
    with pytest.raises(UsageError, match="--workload queue"):
        checks_for_promise(AT_LEAST_ONCE, ["linearizable"])
    with pytest.raises(UsageError, match="calls write"):
        judged(AT_LEAST_ONCE, op("write", 1, 0, 1))


@pytest.mark.parametrize(("copies", "calls"), [(0, 1), (5, 6), (1_000, 21)])
def test_the_final_reads_empty_a_queue_with_further_copies(
    copies: int, calls: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reader, "MOST_REPEATS", 20)
    answers = iter([7] * copies)
    queue = Nodes(OK, of=lambda *_: Completion(Outcome.OK, next(answers, None)))
    assert len(asked(queue, [(None, Call("dequeue", "jobs"))], drains=True)) == calls
