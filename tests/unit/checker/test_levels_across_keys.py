"""Tests the levels that need one order for all keys, and the rule that nothing sees the future."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace

import pytest

from harness.checker import check, parse_model
from harness.checker.levels import effort, window
from harness.checker.levels.arrangement import arrange
from harness.checker.levels.effort import Effort
from harness.checker.levels.precedences import ACROSS_KEYS
from harness.checker.levels.search import search
from harness.checker.levels.sessions import Sessions
from harness.checker.levels.store import Store
from harness.checker.levels.versions import Versions
from harness.checker.search.limits import Budget
from harness.checker.search.problem import partition, to_problem
from harness.core.findings import READ_FROM_THE_FUTURE
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.verdict import LEVELS, Verdict
from tests.oracles.fuzz_levels import (
    case_with_keys,
    disagreement_across_keys,
    has_order,
    lagging_store,
)

WEAKER = tuple(LEVELS)[1:]
STORE_BUFFER = [
    (1, "write", "x", 1),
    (2, "write", "y", 1),
    (1, "read", "y", None),
    (2, "read", "x", None),
]
MESSAGE = [(1, "write", "x", 1), (1, "write", "y", 1), (2, "read", "y", 1), (2, "read", "x", None)]


def history_of(steps):
    """Operations one after the other. Each step is a process, a function, a key and a value."""
    operations = []
    for at, (process, f, key, value) in enumerate(steps):
        asked, result = (None, value) if f in ("read", "dequeue") else (value, None)
        call = Call(f, key, asked)
        operations.append(Operation(at, process, call, Outcome.OK, 10 * at, 10 * at + 5, result))
    return History(operations)


@pytest.mark.parametrize("level", ACROSS_KEYS)
@pytest.mark.parametrize("model", ["register", "register:initial=any", "kv"])
@pytest.mark.parametrize("steps", [STORE_BUFFER, MESSAGE])
def test_keys_that_are_sequential_alone_may_not_be_so_together(steps, model, level):
    found = check(history_of([(3, "write", "z", 1), *steps]), model, promise=level)
    assert found.verdict is Verdict.INVALID
    by_real_time = steps is STORE_BUFFER and level == "ordered-sequential"
    assert found.anomalies[0].operations == ((1, 2, 4) if by_real_time else (1, 2, 3, 4))


@pytest.mark.parametrize("steps", [STORE_BUFFER, MESSAGE])
def test_the_session_guarantees_are_about_each_key(steps):
    found = check(history_of(steps), "register").strength
    assert [it for it in WEAKER if found.levels[it] is Verdict.INVALID] == [*ACROSS_KEYS]
    assert check(history_of(steps), "register", promise="monotonic-reads").verdict is Verdict.VALID


def test_the_real_order_of_writes_counts_across_keys():
    steps = [MESSAGE[0], (3, "write", "y", 1), *MESSAGE[2:]]
    found = check(history_of(steps), "register").strength
    assert [found.levels[it] for it in ACROSS_KEYS] == [Verdict.INVALID, Verdict.VALID]


def test_no_level_is_claimed_for_keys_that_were_only_checked_alone(monkeypatch):
    monkeypatch.setattr(effort, "MOST", 3)
    found = check(history_of(MESSAGE), "register").strength
    assert [found.levels[it] for it in ACROSS_KEYS] == [Verdict.UNKNOWN] * 2
    assert found.levels["monotonic-reads"] is Verdict.VALID


def test_same_result_as_trying_all_orders():
    violated = 0
    for number in range(80):
        operations, model = case_with_keys(f"unit/{number}", 14)
        assert disagreement_across_keys(operations, model) is None, number
        violated += not has_order(operations, model, "sequential")
    assert violated >= 5


def test_both_searches_agree_on_longer_histories():
    model, seen = parse_model("cas-register"), Counter()
    for seed in range(60):
        operations = lagging_store(random.Random(seed), 40, keys=3, lost=0.05, together=False)
        parts = partition(History(operations), model).values()
        store = Store([to_problem(it, model) for it in parts], Sessions())
        for level in ACROSS_KEYS:
            holds = arrange(Versions(store), level, Effort(Budget(Limits()))).holds
            assert holds in (None, search(store, level, Effort(Budget(Limits()))) is None), seed
            seen[holds] += 1
    assert min(seen[True], seen[False]) > 10 > seen[None]


@pytest.mark.parametrize(
    ("model", "options"),
    [
        ("cas-register", {"lag": 100}),
        ("cas-register", {"values": 5, "lag": 2}),
        ("set", {"functions": ("read", "add")}),
    ],
)
def test_a_long_history_of_a_store_with_slow_replicas_passes(model, options):
    operations = lagging_store(random.Random(1), 1_000, clients=6, keys=4, lost=0.01, **options)
    for level in ACROSS_KEYS:
        found = check(History(operations), model, promise=level, levels="never")
        assert found.verdict is Verdict.VALID
        assert "not linearizable" in found.reason


@pytest.mark.parametrize("level", WEAKER)
@pytest.mark.parametrize(
    ("model", "write", "read", "answer"),
    [
        ("register", "write", "read", 2),
        ("register:initial=any", "write", "read", 2),
        ("set", "add", "read", (1, 2)),
        ("kv-append", "append", "read", (1, 2)),
        ("counter", "add", "read", 3),
        ("unordered-queue", "enqueue", "dequeue", 2),
    ],
)
def test_a_read_from_the_future_violates_every_level(model, write, read, answer, level):
    steps = [(1, write, "x", 1), (2, read, "x", answer), (1, write, "x", 2)]
    found = check(history_of(steps), model, promise=level)
    assert found.verdict is Verdict.INVALID
    assert (found.anomalies[0].kind, found.anomalies[0].culprit) == (READ_FROM_THE_FUTURE, 1)
    first, reading, late = history_of(steps).operations
    overlapping = History([first, replace(reading, end=late.start), late])
    assert check(overlapping, model, promise=level).verdict is Verdict.VALID


def test_a_later_write_of_the_same_value_does_not_excuse_an_old_read():
    steps = [(1, "write", "x", 1), (1, "write", "x", 2), (1, "read", "x", 1), (2, "write", "x", 1)]
    found = check(history_of(steps), "register", promise="read-your-writes")
    assert found.anomalies[0].kind == "read your writes broken"
    assert found.anomalies[0].operations == (0, 1, 2)


@pytest.mark.parametrize(("reader", "verdict"), [(2, Verdict.VALID), (1, Verdict.INVALID)])
def test_pieces_decide_a_history_that_is_too_long(monkeypatch, reader, verdict):
    monkeypatch.setattr(effort, "MOST", 100)
    monkeypatch.setattr(window, "LONG", 100)
    monkeypatch.setattr(window, "NEAR", 8)
    writes = [(1, "write", "x", it) for it in range(200)]
    steps = [*writes[:150], (reader, "read", "x", 147), *writes[150:]]
    levels = check(history_of(steps), "register").strength.levels
    assert (levels["sequential"], levels["monotonic-reads"]) == (verdict, Verdict.VALID)
