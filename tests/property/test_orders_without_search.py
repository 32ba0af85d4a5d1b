"""Counters and locks get their legal orders without the general search, and only right ones."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace
from math import inf

import pytest

from harness.checker import objects, parse_model, verify_witness
from harness.checker.search import counter_try, engines
from harness.checker.search.limits import Budget
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.protocols import Limits


def counter_steps(rng, size, lost):
    total = 0
    for _ in range(size):
        if rng.random() < 0.4:
            yield Call("read"), Outcome.OK, total
            continue
        amount, is_lost = rng.randrange(6), rng.random() < lost
        total += amount if not is_lost or rng.random() < 0.5 else 0
        yield Call("add", None, amount), Outcome.INFO if is_lost else Outcome.OK, None


def lock_steps(rng, size, lost):
    token, is_held = 0, False
    for _ in range(size):
        if rng.random() < lost / 2:
            yield Call("acquire"), Outcome.INFO, None
        elif not is_held:
            token, is_held = token + rng.randint(1, 2), True
            yield Call("acquire"), Outcome.OK, token
        elif rng.random() < 0.5:
            yield Call("acquire"), Outcome.FAIL, None
        else:
            is_held = False
            outcome = Outcome.INFO if rng.random() < lost else Outcome.OK
            yield Call("release", None, token), outcome, None


STEPS = {"counter": counter_steps, "fenced-lock": lock_steps}


def correct(rng, model, size):
    """Each operation takes effect at ten times its number."""
    operations, delay = [], rng.choice([5, 15, 30])
    for at, (call, outcome, result) in enumerate(STEPS[model](rng, size, rng.choice([0, 0.1]))):
        start = 10 * at + 100 - rng.randrange(delay)
        end = None if outcome is Outcome.INFO else 10 * at + 100 + rng.randrange(delay)
        error = MISMATCH if outcome is Outcome.FAIL else None
        operations.append(Operation(at, at, call, outcome, start, end, result, error))
    return operations


def damaged(rng, operation):
    if operation.result is not None and rng.random() < 0.5:
        return replace(operation, result=operation.result + rng.choice([-2, -1, 1, 2]))
    shift = rng.randint(-50, 50)
    return replace(
        operation, start=operation.start + shift, end=operation.end and operation.end + shift
    )


def judged(operations, model, engine):
    history = History(tuple(sorted(operations, key=lambda operation: operation.start)))
    (found,) = objects.judge_all(history, parse_model(model), Budget(Limits(time_s=inf)), engine)
    if found.culprit is None:
        assert verify_witness(history, parse_model(model), {None: found.witness}) is None
    return found.culprit


@pytest.mark.parametrize("model", STEPS)
def test_correct_histories_need_no_search(model, monkeypatch):
    monkeypatch.setattr(engines, "search", None)
    monkeypatch.setattr(counter_try, "_CHOICES", 50)
    for seed in range(30):
        assert judged(correct(random.Random(seed), model, 400), model, "auto") is None, seed


@pytest.mark.parametrize("model", STEPS)
@pytest.mark.parametrize("count", [300, pytest.param(20_000, marks=pytest.mark.soak)])
def test_the_plain_search_has_the_same_culprits(model, count, monkeypatch):
    monkeypatch.setattr(objects, "FEW", 0)
    monkeypatch.setattr(engines, "TINY", 0)
    monkeypatch.setattr(engines, "refuted", lambda _: {})  # Violations must reach the try.
    passes = Counter()
    for seed in range(count):
        rng = random.Random(seed)
        some = correct(rng, model, rng.randint(3, 16))
        some = [damaged(rng, one) if rng.random() < 0.2 else one for one in some]
        expected = judged(some, model, "wgl")
        assert judged(some, model, "auto") == expected, seed
        passes[expected is None] += 1
    assert min(passes[True], passes[False]) > count // 10
