"""Tests the verdicts on recorded histories whose functions and values have unusual forms."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from harness.checker.causes.likely import likely_cause
from harness.core.errors import UsageError
from harness.core.results.outcome import RunOutcome
from harness.core.values import Value
from harness.histories.meanings import Meanings
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices, Judged


def judged(calls: list[tuple[str, Value]], folder: Path, model: str | None = None) -> Judged:
    """Checks successful calls that one process made. Each has its argument or its result."""
    path = folder / "history.json"
    events = [
        {"client": 0, "type": kind, "op": f, "value": None if reads and kind == "invoke" else value}
        for f, value in calls
        for reads in [f in ("get", "read")]
        for kind in ("invoke", "ok")
    ]
    path.write_text(json.dumps(events))
    return judge(path, Choices(model))


@pytest.mark.parametrize(
    ("right", "wrong", "calls"),
    [
        (2, 1, [("set", 1), ("set", 2)]),
        ("2", "1", [("set", 1), ("set", 2)]),
        (9, 8, [("set", 8), ("incr", None)]),
        ("9", "8", [("set", 8), ("incr", None)]),
        (None, 9, [("set", 8), ("incr", None), ("del", None)]),
        ("1", "2", [("get", "0"), ("incr", None), ("incr", None), ("decr", None)]),
        (3, 7, [("get", 0), ("incrby", 5), ("decrby", 2)]),
        (4, 3, [("write", 3), ("update", [3, 4])]),
        ([1, 2], [3], [("broadcast", 1), ("broadcast", 2), ("read", [1, 2])]),
    ],
)
def test_usual_names_and_numbers_as_text(
    right: Value, wrong: Value, calls: list[tuple[str, Value]], tmp_path: Path
) -> None:
    for answer, outcome in ((right, RunOutcome.PASSED), (wrong, RunOutcome.BROKEN)):
        found = judged([*calls, ("read", answer)], tmp_path)
        assert found.record.ending.outcome is outcome
        assert found.record.history.warnings


def test_names_are_replaced_for_a_given_model(tmp_path: Path) -> None:
    calls: list[tuple[str, Value]] = [("set", 1), ("get", 1)]
    assert judged(calls, tmp_path, "cas-register").record.ending.outcome is RunOutcome.PASSED


@pytest.mark.parametrize("f", ["create", "update", "upsert"])
def test_a_function_that_may_be_a_write_needs_its_meaning(f: str, tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=f"is a '{f}'"):
        judged([(f, 3), ("get", 3)], tmp_path)
    mapped = Choices(meanings=Meanings({f: "write"}))
    assert judge(tmp_path / "history.json", mapped).outcome is RunOutcome.PASSED


def test_an_update_after_a_delete_may_have_no_effect(tmp_path: Path) -> None:
    calls: list[tuple[str, Value]] = [("put", 1), ("delete", None), ("update", 2), ("get", None)]
    with pytest.raises(UsageError, match="'update', which the nearest model, kv, does not have"):
        judged(calls, tmp_path)


def test_a_number_may_have_an_unknown_value_at_first(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    events = [
        {"process": 0, "type": "invoke", "f": "cas", "value": [0, 1]},
        {"process": 0, "type": "fail", "f": "cas", "value": [0, 1], "error": "mismatch"},
        {"process": 0, "type": "invoke", "f": "increment"},
        {"process": 0, "type": "ok", "f": "increment"},
    ]
    path.write_text("".join(f"{json.dumps(event)}\n" for event in events))
    with pytest.raises(UsageError, match="or --model number:initial=any"):
        judge(path, Choices())
    assert judge(path, Choices("number:initial=any")).outcome is RunOutcome.PASSED


Step = tuple[int, str, Value, Value]
"""The process, function, argument and result of a successful call."""


def checked(folder: Path, steps: list[Step], model: str | None = None) -> Judged:
    """Checks successful calls that were made one after the other."""
    path = folder / "history.jsonl"
    events = [
        {"process": process, "type": kind, "f": f, "value": value}
        for process, f, argument, result in steps
        for kind, value in (("invoke", argument), ("ok", result))
    ]
    path.write_text("".join(f"{json.dumps(event)}\n" for event in events))
    return judge(path, Choices(model))


PUT: list[Step] = [(0, "enqueue", value, None) for value in (1, 2, 3)]


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([*PUT, (1, "drain", None, [1, 3])], "1 of 3 acknowledged elements is missing at the end"),
        (
            [(0, "push", 1, 1), (1, "pop", None, None), (1, "pop", None, 1)],
            "found the queue empty",
        ),
        ([(0, "add", 1, 1), (0, "add", 2, 2), (1, "read", None, [1, 2, 2])], "returned 2 twice"),
        ([(0, "next-id", None, 7), (1, "next-id", None, 7)], "received the id 7"),
        ([*[(0, "incr", 1, None)] * 3, (1, "get", None, 2)], "1 of 3 acknowledged additions"),
        ([(0, "add", 4, None), (0, "add", 6, None), (1, "get", None, [6])], "1 of 2 acknowledged"),
        ([(0, "write", 4, 4), (0, "incr", 1, 5), (1, "read", None, 9)], "counted more than was"),
    ],
)
def test_violations_that_no_initial_state_explains(
    steps: list[Step], words: str, tmp_path: Path
) -> None:
    ending = checked(tmp_path, steps).record.ending
    assert ending.outcome is RunOutcome.BROKEN
    assert words in ending.sentence


@pytest.mark.parametrize(
    ("model", "steps"),
    [
        ("unordered-queue:initial=any", [(1, "dequeue", None, 9), *PUT, (1, "dequeue", None, 3)]),
        (None, [(0, "add", 2, 2), (1, "add", 2, 2), (1, "read", None, [2, 2])]),
        (None, [(0, "generate", None, 1), (0, "generate", None, None), (0, "generate", None, 2)]),
        (None, [(it, f, it, it) for it in (2, 1, 2) for f in ("acquire", "release")]),
        ("mutex", [(it, f, it, it) for it in (2, 1, 2) for f in ("lock", "unlock")]),
        ("semaphore:permits=3", [(0, "acquire", 2, 2), (1, "acquire", 1, 1), (0, "release", 2, 2)]),
    ],
)
def test_correct_histories_pass(model: str | None, steps: list[Step], tmp_path: Path) -> None:
    ending = checked(tmp_path, steps, model).record.ending
    assert ending.outcome is RunOutcome.PASSED, ending.sentence


@pytest.mark.parametrize(
    ("model", "processes", "words"),
    [
        ("mutex", (0, 0), "process 0 acquired the lock, although it still held the lock"),
        ("mutex", (0, 1), "process 1 acquired the lock, while process 0 still held it"),
        ("semaphore:permits=2", (0, 1, 2), "there were 2 of 2 permits taken"),
    ],
)
def test_the_words_for_locks(
    model: str, processes: tuple[int, ...], words: str, tmp_path: Path
) -> None:
    steps: list[Step] = [(process, "acquire", None, None) for process in processes]
    ending = checked(tmp_path, steps, model).record.ending
    assert ending.outcome is RunOutcome.BROKEN
    assert words in ending.sentence


@pytest.mark.parametrize(
    ("last", "outcome"), [([6, 4], RunOutcome.PASSED), ([6], RunOutcome.BROKEN)]
)
def test_writes_that_add_an_element(last: Value, outcome: RunOutcome, tmp_path: Path) -> None:
    steps: list[Step] = [(0, "write", 4, 4), (0, "write", 6, 6), (1, "read", None, last)]
    with pytest.raises(UsageError, match="Pass --model set if each write adds"):
        checked(tmp_path, steps)
    assert checked(tmp_path, steps, "set").record.ending.outcome is outcome


def test_elements_that_the_system_chose_are_refused(tmp_path: Path) -> None:
    calls: list[tuple[str, Value]] = [("add", None), ("read", (31,))]
    with pytest.raises(UsageError, match="add do not have the added element"):
        judged(calls, tmp_path)


@pytest.mark.parametrize("expected", ["a", {"value": "a", "version": 1}])
def test_a_cas_may_expect_a_value_with_its_version(expected: object, tmp_path: Path) -> None:
    steps: list[Any] = [
        (0, "write", "a", {"value": "a", "version": 1}),
        (0, "cas", [expected, "b"], {"value": "b", "version": 2}),
        (1, "read", None, {"value": "b", "version": 2}),
    ]
    assert checked(tmp_path, steps).record.ending.outcome is RunOutcome.PASSED
    steps[-1] = (1, "read", None, {"value": "a", "version": 1})
    assert checked(tmp_path, steps).record.ending.outcome is RunOutcome.BROKEN


VERSIONED = """client,op,value,version,expected_version,start,end
1,put,a,7,,1.0,1.1
2,get,a,7,,1.2,1.3
1,put,b,{one},7,1.4,1.5
2,put,c,{two},{expected},1.6,1.7
3,get,c,{two},,1.8,1.9
"""


@pytest.mark.parametrize(
    ("one", "two", "expected", "words"),
    [
        (8, 9, 8, None),
        (8, 9, 7, "both replaced version 7"),
        (8, 8, 8, "two values have the version 8"),
        (8, 6, "", "received version 6"),
    ],
)
def test_versions_in_records_of_operations(
    one: int, two: int, expected: object, words: str | None, tmp_path: Path
) -> None:
    path = tmp_path / "operations.csv"
    path.write_text(VERSIONED.format(one=one, two=two, expected=expected))
    meanings = {}
    if one == two:  # Versions that contradict each other may mean something else.
        assert "--map completion.version=version" in judge(path, Choices()).record.ending.sentence
        meanings = {"completion.version": "version"}
    ending = judge(path, Choices(meanings=Meanings(meanings))).record.ending
    assert ending.outcome is (RunOutcome.BROKEN if words else RunOutcome.PASSED), ending.sentence
    assert (words or "") in ending.sentence


@pytest.mark.parametrize(("token", "grew"), [(34, True), (33, False), (32, False)])
def test_a_lease_may_expire_but_its_tokens_must_grow(token, grew, tmp_path):
    steps: list[Step] = [(0, "acquire", None, 33), (1, "acquire", None, token)]
    outcome = checked(tmp_path, steps, "lease").record.ending.outcome
    assert outcome is (RunOutcome.PASSED if grew else RunOutcome.BROKEN)
    record = checked(tmp_path, steps).record
    assert record.ending.outcome is RunOutcome.BROKEN
    assert ("--model lease" in likely_cause(record, record.results[0].anomalies[0]).words) is grew
