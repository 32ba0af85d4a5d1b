"""``check`` returns its verdict at once, and computes the rest of its result on demand."""

from __future__ import annotations

import pickle
from dataclasses import replace
from unittest.mock import patch

import pytest

from benchmarks.checker.families import Sample
from harness.checker import check, parse_model, verify_witness
from harness.checker.checks import linearizability
from harness.checker.search import engines
from harness.checker.search.limits import Budget, LimitReached
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.verdict import Verdict, plain_result


def stale_keys(count=30):
    operations = []
    for key in range(count):
        for f, value, result in ("write", 1, None), ("write", 2, None), ("read", None, 1):
            at = 2 * len(operations)
            operations.append(Operation(at, 0, Call(f, key, value), Outcome.OK, at, at + 1, result))
    return History(operations)


def test_an_explanation_is_made_once_and_only_if_it_is_read():
    with patch.object(linearizability, "_explain", wraps=linearizability._explain) as explain:
        result = check(stale_keys(), "register")
        assert (result.verdict, explain.call_count) == (Verdict.INVALID, 0)
        assert {it.key for it in result.anomalies} == {*range(30)}
        assert result.strength.levels["read-your-writes"] is Verdict.INVALID
        assert explain.call_count == 1


def test_copies_have_all_fields():
    expected = check(stale_keys(), "register", on_violation=lambda _: None)
    for copy in replace, lambda it: pickle.loads(pickle.dumps(plain_result(it))):
        found = copy(check(stale_keys(), "register"))
        assert (found.reason, found.anomalies) == (expected.reason, expected.anomalies)
    with pytest.raises(AttributeError):
        _ = check(stale_keys(), "register").reasons


def test_the_result_is_about_the_history_at_the_time_of_the_check():
    history = stale_keys()
    result = check(history, "register")
    history.operations.clear()
    assert len(result.anomalies) == 30


def test_a_violation_stays_if_the_later_search_reaches_a_limit():
    result = check(stale_keys(), "register")
    with patch.object(Budget, "check", side_effect=LimitReached("the test")):
        assert [it.key for it in result.anomalies] == [0]
    assert result.verdict is Verdict.INVALID


@pytest.mark.parametrize("family", ["cas", "time-outs", "keys", "mutex"])
def test_ordinary_histories_of_registers_need_no_general_search(family):
    sample = Sample(family, 1, 1000)
    history, model = sample.histories()[0], parse_model(sample.family.model)
    with patch.object(engines, "search", side_effect=AssertionError):
        assert verify_witness(history, model, check(history, model).witness) is None
