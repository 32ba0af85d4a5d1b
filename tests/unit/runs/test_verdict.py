"""Tests all outcomes of a run, a history or a series of runs, with their exit codes."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.operations import History, Operation
from harness.core.plan import RunSpec
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Verdict
from harness.runs.judge.verdict import (
    ending,
    ending_again,
    ending_of_history,
    of_seeded_bugs,
    of_seeds,
)
from harness.suite_results.campaign import RunSummary
from tests.unit.checker.make import FAIL, fault, operation, record

TABLE = {
    "valid": (0, "PASSED"),
    "invalid": (1, "BROKEN"),
    "usage": (2, "WRONG USAGE"),
    "unknown": (3, "UNDECIDED"),
    "inadequate": (4, "INCONCLUSIVE"),
    "environment": (5, "COULD NOT RUN"),
    "internal": (70, "HARNESS FAILED"),
    "interrupted": (130, "INTERRUPTED"),
}


def test_each_outcome_has_its_exit_code_and_title() -> None:
    assert {it.word: (int(it.exit_code), it.title) for it in RunOutcome} == TABLE
    assert [RunOutcome.of(code) for code in ExitCode] == sorted(
        RunOutcome, key=lambda it: it.exit_code
    )


def test_the_docs_list_the_same_outcomes() -> None:
    text = Path("docs/verdicts.md").read_text()
    rows = re.findall(r"^\| (\d+) \| `(\w+)` \| ([A-Z ]+) \|", text, re.MULTILINE)
    assert {word: (int(code), title) for code, word, title in rows} == TABLE


VALID = CheckResult("linearizable", Verdict.VALID, "fine")
LIMIT = CheckResult("linearizable", Verdict.UNKNOWN, "gave up after 60 s", limit="time")
BROKEN = CheckResult("linearizable", Verdict.INVALID, "bad", (Anomaly("stale read", "Old."),))
RUN = record(
    [
        *(operation("write", value, 10, 20) for value in range(10)),
        *[operation("read", 1, 110, 120)] * 10,
        operation("read", 1, 300, 310),
    ],
    [fault("F1")],
)


@pytest.mark.parametrize(
    ("stored", "result", "outcome"),
    [
        (RunOutcome.PASSED, VALID, RunOutcome.PASSED),
        (RunOutcome.PASSED, BROKEN, RunOutcome.BROKEN),
        (RunOutcome.BROKEN, VALID, RunOutcome.PASSED),
        (RunOutcome.INTERRUPTED, VALID, RunOutcome.UNDECIDED),
        (RunOutcome.INTERRUPTED, BROKEN, RunOutcome.BROKEN),
        (RunOutcome.COULD_NOT_RUN, VALID, RunOutcome.COULD_NOT_RUN),
        (RunOutcome.HARNESS_FAILED, VALID, RunOutcome.HARNESS_FAILED),
        (RunOutcome.WRONG_USAGE, VALID, RunOutcome.WRONG_USAGE),
    ],
)
def test_checking_a_stored_run_again_updates_its_outcome(
    stored: RunOutcome, result: CheckResult, outcome: RunOutcome
) -> None:
    run = replace(RUN, ending=Ending.of(stored, "As it was"))
    assert ending_again(run, (result,)).outcome is outcome


@pytest.mark.parametrize(
    ("operations", "result", "model_given", "outcome"),
    [
        ([operation("read", 1, 10, 20)], VALID, False, RunOutcome.PASSED),
        ([operation("read", 1, 10, 20)], BROKEN, False, RunOutcome.BROKEN),
        ([operation("read", 1, 10, 20)], LIMIT, False, RunOutcome.UNDECIDED),
        ([operation("write", 1, 10, 20, FAIL)], VALID, False, RunOutcome.INCONCLUSIVE),
        ([operation("write", 1, 10, 20, FAIL)], VALID, True, RunOutcome.PASSED),
        ([], VALID, False, RunOutcome.INCONCLUSIVE),
    ],
)
def test_the_outcome_of_a_history_depends_on_its_operations_and_the_check(
    operations: list[Operation], result: CheckResult, model_given: bool, outcome: RunOutcome
) -> None:
    how = ending_of_history(History(operations), result, model_given=model_given)
    assert how.outcome is outcome
    assert how.sentence[0].isupper() and how.sentence.endswith(".")


@pytest.mark.parametrize(
    ("codes", "unrepeatable", "interrupted", "code"),
    [
        ([], False, False, 0),
        ([0, 4, 3], False, False, 4),
        ([0, 2], False, False, 70),
        ([0], True, False, 70),
        ([0, 5], False, True, 130),
        ([1, 70], True, True, 1),
    ],
)
def test_the_worst_of_many_seeds_decides_the_exit_code(
    codes: list[int], unrepeatable: bool, interrupted: bool, code: int
) -> None:
    runs = [RunSummary(RunSpec(), "", ExitCode(it), "") for it in codes]
    assert of_seeds(runs, unrepeatable=unrepeatable, interrupted=interrupted) == code


@pytest.mark.parametrize(
    ("false_alarms", "missed", "unsound", "code"),
    [(0, 0, 0, 0), (1, 1, 1, 1), (0, 1, 0, 4), (0, 0, 1, 4)],
)
def test_a_false_alarm_is_a_failure_and_a_missed_bug_is_inconclusive(
    false_alarms: int, missed: int, unsound: int, code: int
) -> None:
    assert of_seeded_bugs(false_alarms=false_alarms, missed=missed, unsound=unsound) == code


@pytest.mark.parametrize(
    ("trouble", "nodes"),
    [
        (NodeFailure("db cannot reach n1", nodes=["db"]), ("db",)),
        (NodeFailure("it exited", nodes=["db"]).reworded("n1 listens, but it exited"), ("db",)),
        (NodeFailure("the cluster is not ready"), ("db", "n1")),
        (EnvironmentFailure("Compose failed", nodes=["n1"]), ("n1",)),
        (EnvironmentFailure("cannot pull the image db"), ()),
    ],
)
def test_the_failed_nodes_do_not_depend_on_the_message(
    trouble: Exception, nodes: tuple[str, ...]
) -> None:
    assert ending(replace(RUN, logs={"db": "", "n1": ""}), [], trouble).nodes == nodes
