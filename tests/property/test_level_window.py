"""The pieces of a long history must never decide a level differently from the whole."""

import random
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress

import pytest

from harness.checker import parse_model
from harness.checker.levels import window
from harness.checker.levels.effort import Effort
from harness.checker.levels.parts import Part
from harness.checker.levels.sessions import Sessions
from harness.checker.levels.strength import WEAKER
from harness.checker.model import Model
from harness.checker.objects import judge
from harness.checker.search.limits import Budget, LimitReached
from harness.core.operations import Operation
from harness.core.protocols import Limits
from tests.oracles.fuzz_checker import SUBJECTS, random_history
from tests.oracles.fuzz_levels import random_results

REGISTERS = [it for name, it in SUBJECTS.items() if name == "kv" or "register" in name[:12]]


def holds(operations: Sequence[Operation], model: Model, level: str) -> bool:
    effort = Effort(Budget(Limits()), limited=True)
    return Part(operations, model, Sessions()).violation(level, effort) is None


def test_an_excerpt_violates_only_levels_of_the_whole_history(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(window, "LONG", 0)
    seen: Counter[tuple[bool, bool]] = Counter()
    for seed in range(300):
        rng = random.Random(seed)
        monkeypatch.setattr(window, "NEAR", rng.choice([2, 4]))
        operations = random_results(rng, 14)
        model = parse_model(rng.choice(["cas-register", "cas-register:initial=any"]))
        found = window.excerpt(operations, operations[-1], model)
        for level in WEAKER if found else ():
            assert found is not None
            with suppress(LimitReached):
                near, whole = holds(*found, level), holds(operations, model, level)
                assert near or not whole, (seed, level)
                seen[near, whole] += 1
    assert min(seen[True, True], seen[True, False], seen[False, False]) > 20


@pytest.mark.soak
def test_a_window_satisfies_only_levels_of_the_whole_history(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(window, "LONG", 0)
    seen: Counter[tuple[bool, bool]] = Counter()
    for seed in range(600):
        rng = random.Random(seed)
        monkeypatch.setattr(window, "NEAR", rng.choice([1, 2, 4]))
        subject = rng.choice(REGISTERS)
        clients, lost = rng.randrange(1, 4), rng.choice([0.0, 0.1])
        history = random_history(rng, subject, operations=20, clients=clients, lost=lost, lies=0.1)
        operations, model = history.operations, parse_model(subject.model)
        culprit = judge(None, operations, model, Budget(Limits())).culprit
        found = window.window(operations, culprit, model, Limits()) if culprit else None
        for level in WEAKER if found else ():
            assert found is not None
            with suppress(LimitReached):
                near = holds(*found, level)
                whole = holds(operations, model, level)
                assert whole or not near, (seed, level)
                seen[near, whole] += 1
    assert min(seen[True, True], seen[False, True], seen[False, False]) > 20
