"""Tests that "lost", "missing" and "dirty read" mean what docs/report.md says."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from random import Random

import pytest
from hypothesis import given

from harness.checker.explain.headline import headline
from harness.core import findings
from harness.core.operations import History, Operation
from harness.core.values import Value
from harness.core.verdict import CheckResult, Verdict
from tests.oracles.word_oracle import DIRTY, LOST, MISSING, STALE, true_terms
from tests.support.marks import every
from tests.support.properties import randoms
from tests.unit.checker.final_reads import FAIL, INFO, NODES, OK, final, judged, op

TERMS = {
    findings.LOST_WRITE: LOST,
    findings.LOST_ELEMENT: LOST,
    findings.MISSING: MISSING,
    findings.DIRTY_READ: DIRTY,
    findings.VANISHED_ELEMENT: DIRTY,
}
PHRASES = {
    "lost data": LOST,
    "gone for good": LOST,
    "missing at some nodes": MISSING,
    "data that is gone": DIRTY,
}
LIST = "kv-append"
CHECKS = [
    ("linearizable", "register"),
    ("sequential", "register"),
    ("read-after-write", "register"),
    ("linearizable", "set"),
    ("set", "set"),
    ("linearizable", LIST),
]
HISTORIES = 8
"""How many histories each example has."""


def claims(result: CheckResult, operations: Sequence[Operation]) -> set[str]:
    """The terms in the kinds of all violations, and in the headline."""
    if not result.anomalies:
        return set()
    words = headline("x", [result], History(tuple(operations)))
    kinds = {TERMS[anomaly.kind] for anomaly in result.anomalies if anomaly.kind in TERMS}
    return kinds | {term for phrase, term in PHRASES.items() if phrase in words}


def change(model: str, state: Value, number: int, rng: Random) -> tuple[str, Value, Value]:
    """A function, its argument, and the state after it."""
    if model == "register":
        value = rng.choice((number, number, None, 1))
        return "write", value, value
    assert isinstance(state, tuple)
    if model == LIST and rng.random() < 0.3:
        return "write", (number,), (number,)
    return "add" if model == "set" else "append", number, (*state, number)


def lagging_store(model: str, rng: Random) -> list[Operation]:
    """The history of a store that returns earlier states, and may fall back to one."""
    states: list[Value] = [None if model == "register" else ()]
    operations = []
    for number in range(1, rng.randint(3, 9)):
        start, end = 10 * number, 10 * number + rng.choice((1, 1, 12))
        if rng.random() < 0.45:
            answer = rng.choice((states[-1], rng.choice(states)))
            operations.append(op("read", answer, start, end, node=rng.choice(NODES)))
            continue
        f, value, state = change(model, states[-1], number, rng)
        outcome = rng.choice((OK, OK, OK, INFO, INFO, FAIL))
        operations.append(op(f, value, start, None if outcome is INFO else end, outcome=outcome))
        if outcome is OK or (outcome is INFO and rng.random() < 0.6):
            states.append(state)
    kept = rng.choice((states[-1], rng.choice(states)))
    if rng.random() < 0.3:  # A recorded history has no nodes and no final reads.
        last = [op("read", kept, start, start + 1) for start in (200, 210)[: rng.randint(1, 2)]]
        return [replace(one, node=None) for one in (*operations, *last)]
    if rng.random() < 0.3:  # A run repeats its final reads if they return old data.
        for start, node in enumerate(NODES, 500):
            operations.append(op("read", rng.choice(states), start, start, node=node, final=True))
    answers = (kept if rng.random() < 0.8 else rng.choice(states) for _ in NODES)
    return [*operations, *map(final, ["read"] * len(NODES), answers, NODES)]


@pytest.mark.parametrize(("checker", "model"), every(3, CHECKS))
@given(rng=randoms)
def test_a_verdict_uses_only_terms_that_are_true(checker: str, model: str, rng: Random) -> None:
    for _ in range(HISTORIES):
        operations = lagging_store(model, rng)
        result = judged(checker, *operations, model=model)
        claimed, true = claims(result, operations), true_terms(operations)
        assert claimed <= true
        # Under a weak promise, replicas that still gain data have lost nothing yet.
        is_late = checker == "sequential" and result.verdict is Verdict.UNKNOWN
        if operations[-1].final and LOST in true and model != LIST and not is_late:
            assert LOST in claimed


def recorded(*calls: tuple[str, Value]) -> list[Operation]:
    """One call after the other. A function with a question mark gets no answer."""
    operations = []
    for number, (f, value) in enumerate(calls):
        end, outcome = (None, INFO) if f.endswith("?") else (10 * number + 1, OK)
        operations.append(op(f.rstrip("?"), value, 10 * number, end, outcome=outcome))
    return operations


@pytest.mark.parametrize(
    ("model", "calls", "last", "terms"),
    [
        ("register", [("write", 3), ("write", None), ("read", 3)], None, set()),
        ("register", [("write", 3), ("write", None), ("read", 3)], 3, {LOST}),
        ("register", [("write", 3), ("read", None)], None, {LOST}),
        ("register", [("write?", 3), ("read", 3), ("read", None), ("write", None)], None, set()),
        ("register", [("write?", 3), ("read", 3), ("read", None)], None, {DIRTY}),
        ("register", [("write", 3), ("read", None), ("write?", None)], 3, set()),
        (LIST, [("append", 1), ("read", ()), ("write", (2,))], (2,), set()),
        (LIST, [("write", (2,)), ("append", 1), ("read", (2,))], (2,), {LOST}),
    ],
)
@pytest.mark.parametrize("has_nodes", [True, False])
def test_a_delete_or_an_overwrite_loses_nothing(model, calls, last, terms, has_nodes) -> None:
    operations = [*recorded(*calls), *(final("read", last, node) for node in NODES)]
    if not has_nodes:
        operations = [replace(one, node=None, process=1) for one in operations]
    result = judged("linearizable", *operations, model=model)
    assert true_terms(operations) - {STALE} == terms
    assert result.anomalies and claims(result, operations) == terms
