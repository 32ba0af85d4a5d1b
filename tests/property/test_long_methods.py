"""The methods for long histories of several keys agree with the plain depth-first search."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace
from math import inf
from unittest.mock import patch

import pytest

from harness.checker import objects, parse_model, verify_witness
from harness.checker.search import antichain, engines, windows
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
from harness.core.operations import History
from harness.core.protocols import Limits
from tests.oracles.fuzz_checker import SUBJECTS, UNIQUE, random_history

FAMILIES = ("register", "cas-register", "kv", "counter", "mutex", "number")
GENERATORS = [it for it in (*SUBJECTS.values(), *UNIQUE.values()) if it.model.startswith(FAMILIES)]
UNTIMED = Limits(time_s=inf)
"""The depth-first search is slow on a few histories, and a busy machine must not stop it."""


def history_of(rng, generator):
    operations = []
    for key in range(rng.choice([1, 3])):
        lost, lies = rng.choice([0, 0.05, 0.2]), rng.choice([0, 0.04, 0.1])
        size, clients = rng.randint(8, 24), rng.randint(2, 5)
        one = random_history(rng, generator, operations=size, clients=clients, lost=lost, lies=lies)
        operations += [
            replace(it, index=it.index + 1000 * key, call=replace(it.call, key=key))
            for it in one.operations
        ]
    return History(tuple(sorted(operations, key=lambda it: it.start)))


def is_linearizable(seed):
    """Asserts that all engines have the same culprits, or legal orders."""
    rng = random.Random(seed)
    generator = rng.choice(GENERATORS)
    history, model = history_of(rng, generator), parse_model(generator.model)

    def judged(engine, **more):
        return objects.judge_all(history, model, Budget(UNTIMED), engine, **more)

    # If this search runs out of memory for a key, the others must not name a culprit there.
    expected = {it.key: it.culprit for it in judged("wgl")}
    violated = {key for key, culprit in expected.items() if culprit}
    small = {"PATIENCE": rng.choice([1, 5]), "_DEPTH": rng.choice([2, 999]), "_BATCH": 1}
    with (
        patch.object(objects, "FEW", 0),
        patch.object(engines, "TINY", 0),
        patch.object(windows, "SIZE", rng.choice([3, 7, 100])),
        patch.multiple(antichain, _DISTANCES=(0, 1, 4, 9), **small),
    ):
        for engine in ("auto", "antichain"):
            found = judged(engine)
            assert not any(it.limit for it in found), seed
            assert {it.key: it.culprit for it in found} == expected, seed
            if not violated:
                assert verify_witness(history, model, {it.key: it.witness for it in found}) is None
        named = {it.key for it in judged("auto", complete=False) if it.culprit}
    assert named <= violated
    assert bool(named) == bool(violated)
    return not violated


def test_a_proof_for_any_initial_state_holds_for_each_one():
    proven = 0
    for seed in range(300):
        rng = random.Random(seed)
        history = history_of(rng, SUBJECTS["cas-register"])
        with patch.object(objects, "FEW", 0), patch.object(antichain, "_DISTANCES", (0, 2)):
            model = parse_model("cas-register:initial=any")
            found = objects.judge_all(history, model, Budget(UNTIMED), "auto")
        for it in (it for it in found if it.for_any_initial):
            proven += 1
            for initial in ("nil", *range(5)):
                model = parse_model(f"cas-register:initial={initial}")
                other = objects.judge(it.key, it.operations, model, Budget(UNTIMED), Engine.WGL)
                assert objects.returned(other.culprit) <= objects.returned(it.culprit), seed
    assert proven > 20


@pytest.mark.soak
@pytest.mark.parametrize("count", [250, pytest.param(20_000, marks=pytest.mark.soak)])
def test_all_engines_agree(count):
    verdicts = Counter(map(is_linearizable, range(count)))
    assert min(verdicts[True], verdicts[False]) > count // 10
