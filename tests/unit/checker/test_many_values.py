"""Paths that only long histories, or checks without explanations, take."""

import random
from dataclasses import replace

import pytest

from harness.checker import check, parse_model, verify_witness
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.verdict import Verdict


def history_of(calls):
    """A history without overlaps. Each call is a function, a key, an argument and a result."""
    return History(
        tuple(
            Operation(
                index=at,
                process=0,
                node=None,
                call=Call(f, key, value),
                outcome=Outcome.OK,
                result=result,
                start=2 * at,
                end=2 * at + 1,
            )
            for at, (f, key, value, result) in enumerate(calls)
        )
    )


@pytest.mark.slow
@pytest.mark.parametrize("model", ["register", "fifo-queue", "set"])
def test_low_and_high_numbers_and_texts_stay_different(model):
    values = [kind for it in range(1_700) for kind in (it, 10**9 + it, f"v{it}")]
    random.Random(1).shuffle(values)
    calls: list[tuple[object, ...]]
    if model == "set":
        calls = [*(("add", 0, it, None) for it in values), ("read", 0, None, (*values,))]
    else:
        put, get = ("write", "read") if model == "register" else ("enqueue", "dequeue")
        calls = [call for it in values for call in ((put, 0, it, None), (get, 0, None, it))]
    history = history_of(calls)
    result = check(history, model)
    assert result.verdict is Verdict.VALID
    assert verify_witness(history, parse_model(model), result.witness) is None
    *before, last = history.operations
    for wrong in (5_001, 10**9 + 5_001, "other", values[0]):
        changed = replace(last, result=(*values[:-1], wrong) if model == "set" else wrong)
        result = check(History((*before, changed)), model, explain=False)
        assert result.verdict is Verdict.INVALID


@pytest.mark.parametrize("keys", [3, 900])
@pytest.mark.parametrize("violated", [(), (0,), (2,), (1, 2)])
def test_the_verdict_is_the_same_without_an_explanation(keys, violated):
    calls: list[tuple[object, ...]] = [("write", key, 1, None) for key in range(keys)]
    calls += [("read", key, None, None if key in violated else 1) for key in range(keys)]
    # Only another initial state explains the first read. The check must not end there.
    for model, first in (("register", []), ("register:initial=any", [("read", -1, None, 7)])):
        result = check(history_of(first + calls), model, explain=False)
        assert result.verdict is (Verdict.INVALID if violated else Verdict.VALID)
        assert {it.key for it in result.anomalies} <= {*violated}
