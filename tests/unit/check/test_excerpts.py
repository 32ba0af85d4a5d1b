"""The explanation from an excerpt of a long history must be that from the whole history."""

from __future__ import annotations

import random
from dataclasses import replace
from unittest.mock import patch

import pytest

from harness.checker import check, parse_model
from harness.checker.anomalies import writes
from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.explain import excerpt
from harness.checker.explain.minimize import fails_at
from harness.checker.search.limits import Budget
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome, written
from harness.core.protocols import Evidence, Limits


def long_history(rng, length=600):
    """A register with one wrong read, or with wrong reads at the end, which may be final reads."""
    values, cas = rng.choice([4, 10**9]), rng.choice([0, 0.2])
    lost, ends_wrong = rng.choice([0, 0, 0.01]), rng.random() < 0.4
    wrong_at = -1 if ends_wrong else rng.randrange(length)
    operations, held, free = [], [None], [0] * rng.choice([2, 5])
    for number in range(length):
        client = min(range(len(free)), key=free.__getitem__)
        now = 100 * number + 50  # when the operation takes effect
        start = max(free[client] + 1, now - rng.randrange(300))
        end = free[client] = min(now + rng.randrange(300), now + 100 * len(free) - 102)
        outcome, result, error, new = Outcome.OK, None, None, rng.randrange(values)
        if number == wrong_at:
            call, result = Call("read"), rng.choice([*held[-9:], rng.choice(held), None, -1])
        elif rng.random() < 0.5:
            call, result = Call("read"), held[-1]
        elif rng.random() < cas:
            old = rng.choice(held[-2:])
            call = Call("cas", None, (old, new))
            outcome, error = (outcome, None) if old == held[-1] else (Outcome.FAIL, "mismatch")
        else:
            call = Call("write", None, new)
        if call.f != "read" and outcome is Outcome.OK:
            outcome = Outcome.INFO if rng.random() < lost else outcome
            held += [new] if outcome is Outcome.OK or rng.random() < 0.5 else []
        until = None if outcome is Outcome.INFO else end
        operations.append(Operation(number, client, call, outcome, start, until, result, error))
    first, old = rng.choice([0, FIRST_FINAL]), rng.choice(held[-4:])
    for number in range(length, length + 3 * ends_wrong):
        start = 100 * number + 1000
        last = Operation(number, first, Call("read"), Outcome.OK, start, start + 10, old)
        operations.append(replace(last, node="n1" if first else None))
    return History(sorted(operations, key=lambda it: it.start))


def findings(history):
    result = LinearizabilityCheck().check(Evidence(history, model="cas-register"), Limits())
    return result.anomalies, [(it.kind, it.culprit, it.at_ns, it.legal) for it in result.anomalies]


@pytest.mark.parametrize("seed", [*range(14), 60, 695])
def test_an_excerpt_gives_the_same_findings(seed):
    history = long_history(random.Random(seed))
    _, found = findings(history)
    with patch.object(excerpt, "LONG", 10**9), patch.object(writes, "SHORT", 10**9):
        assert found == findings(history)[1]


def test_an_excerpt_is_short_and_has_the_source_of_an_old_value():
    operations = [
        Operation(it, 0, Call("write", None, it), Outcome.OK, 10 * it, 10 * it + 5)
        for it in range(5_000)
    ]
    read = replace(operations[4_000], call=Call("read"), result=7)
    operations[4_000] = read
    model = parse_model("register")
    found = excerpt.excerpt(operations, read, model)
    assert found is not None and len(found.related) < 250
    assert written(found.proof[0]) == 7
    assert fails_at(found.proof, read, model, Budget(Limits()))


@pytest.mark.parametrize(("at_the_end", "kind"), [((), "lost element"), ((2_000,), "stale read")])
def test_one_element_explains_the_read_of_a_large_set(at_the_end, kind):
    adds = [
        Operation(it, 0, Call("add", None, it), Outcome.OK, 2 * it, 2 * it + 1)
        for it in range(5_001)
    ]
    rest = tuple(it for it in range(5_001) if it != 2_000)
    early = Operation(6_000, 1, Call("read"), Outcome.OK, 20_000, 20_001, rest)
    late = Operation(6_001, 1, Call("read"), Outcome.OK, 20_002, 20_003, rest + at_the_end)
    (anomaly,) = check(History([*adds, early, late]), "set", levels="unless lost").anomalies
    assert (anomaly.kind, anomaly.operations) == (kind, (2_000, 6_000))
    assert "without 2000" in anomaly.sentence and anomaly.legal == ("{… 2000}",)
