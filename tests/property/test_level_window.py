"""A level that the window around a violation satisfies is satisfied by the whole history."""

import random
from collections import Counter
from contextlib import suppress

import pytest

from harness.checker import parse_model
from harness.checker.levels import window
from harness.checker.levels.decide import violation
from harness.checker.levels.strength import WEAKER
from harness.checker.objects import judge
from harness.checker.search.limits import Budget, LimitReached
from harness.core.protocols import Limits
from tests.oracles.fuzz_checker import SUBJECTS, random_history
from tests.support.toolchain import need_native

need_native()

REGISTERS = [it for name, it in SUBJECTS.items() if name == "kv" or "register" in name[:12]]


def test_a_window_satisfies_only_levels_of_the_whole_history(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(window, "LONG", 0)
    seen: Counter[tuple[bool, bool]] = Counter()
    for seed in range(1_500):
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
                near = violation(*found, level, Budget(Limits()), limited=True) is None
                whole = violation(operations, model, level, Budget(Limits()), limited=True) is None
                assert whole or not near, (seed, level)
                seen[near, whole] += 1
    assert min(seen[True, True], seen[False, True], seen[False, False]) > 20
