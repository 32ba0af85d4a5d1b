"""A few operations of a set, a counter, a queue or a lock must give the findings of all of them."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import cast
from unittest.mock import patch

import pytest

from benchmarks.checker import things
from benchmarks.checker.clients import Clients, Thing, history
from harness.checker import check
from harness.checker.anomalies.losses import KINDS
from harness.checker.checks import endings
from harness.checker.checks.registry import CHECKERS
from harness.checker.explain import violation
from harness.checker.models.registry import loss_checks
from harness.columns.selections import Columns, as_columns
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value

THINGS: dict[str, Callable[[], Thing]] = {
    "set": things.Members,
    "kv-append": things.KeyValue,
    "counter": things.Counter,
    "fifo-queue": partial(things.Queue, 3),
    "unordered-queue": partial(things.Queue, 3, orderly=False),
    "mutex": things.Mutex,
}


def faulty(model, seed, length=40):
    """A history in which a few changes are lost and a few answers are wrong, with last reads."""
    rng, thing = random.Random(seed), THINGS[model]()
    answers: list[Value] = [None]

    class Faulty:
        ask = staticmethod(thing.ask)

        def take(self, call, process):
            fault = rng.random() < 1.5 / length
            if fault and call.f not in ("read", "dequeue"):
                return Outcome.OK, None, None
            if model == "counter" and call.f == "add" and rng.random() < 0.5 / length:
                thing.take(call, process)
            answer = thing.take(call, process)
            if call.f not in ("read", "dequeue"):
                return answer
            answers.append(answer[1])
            return Outcome.OK, rng.choice(answers[-5:]) if fault else answer[1], None

    how = Clients(length, 3, lost=rng.choice([0, 0, 3]))
    operations = [*history(cast("type[Thing]", Faulty), how, seed).operations]
    now, first = max(it.end or it.start for it in operations), rng.choice([50, FIRST_FINAL])
    call = Call("dequeue" if "queue" in model else "read", operations[0].call.key)
    for number in range(0 if model == "mutex" else rng.choice([0, 2, 8, 8])):
        start, (_, result, _) = now + 2 * number + 1, Faulty().take(call, 0)
        if model == "set" and result and rng.random() < 0.3:
            result = result[1:]
        read = Operation(
            length + number, first + number, call, Outcome.OK, start, start + 1, result
        )
        operations.append(replace(read, node=f"n{number % 2}") if first > 50 else read)
    if model == "counter" and seed % 5 == 0:
        operations[0] = replace(operations[0], call=Call("add", None, -1), result=None)
    return operations


def both_ways(operations):
    yield History(operations)
    if found := as_columns(operations):
        yield History(Columns(found.rows))


@pytest.mark.parametrize("model", ["set", "counter", "fifo-queue"])
def test_the_ending_shows_the_losses_of_the_whole_history(model, seeds=range(40)):
    def losses(results):
        found = {it.kind: it for result in results for it in reversed(result.anomalies)}
        return {kind: it for kind, it in found.items() if kind in KINDS}

    kinds = set()
    for seed in seeds:
        operations = faulty(model, seed)
        whole = CHECKERS[model.removeprefix("fifo-")].check(Evidence(History(operations)), Limits())
        kinds.update(losses([whole]))
        for one in both_ways(operations):
            assert losses(endings.checked(loss_checks(model), one, None, Limits())) == losses(
                [whole]
            ), seed
    assert kinds


@pytest.mark.parametrize("model", THINGS)
def test_a_digest_gives_the_same_finding(model, seeds=range(8)):
    def findings(one):
        found = check(one, model, levels="unless lost").anomalies
        return [(it.kind, it.culprit, it.at_ns) for it in found]

    with patch("harness.checker.levels.strength.strength", return_value=None):
        for seed in seeds:
            operations = faulty(model, seed)
            expected = findings(History(operations))
            with patch.multiple(violation, MANY=0, MOST_SEEN=0):
                assert all(findings(it) == expected for it in both_ways(operations)), seed


def test_one_addition_stands_for_all_earlier_ones():
    adds = [
        Operation(it, 0, Call("add", None, 2), Outcome.OK, 2 * it, 2 * it + 1) for it in range(100)
    ]
    read = Operation(100, 1, Call("read"), Outcome.OK, 200, 201, 198)
    with patch.object(violation, "MOST_SEEN", 50):
        (anomaly,) = check(History([*adds, read]), "counter", levels="unless lost").anomalies
    assert anomaly.operations == (99, 100) and anomaly.sentence.endswith("add up to 200.")
    assert anomaly.steps[0].endswith(
        "The 100 additions that were acknowledged until then add up to 200."
    )


@pytest.mark.parametrize(("model", "kind"), [("set", "lost element"), ("counter", "lost addition")])
def test_the_model_decides_what_an_empty_object_has_lost(model, kind):
    add = Operation(0, 0, Call("add", "k", 1), Outcome.OK, 0, 1)
    read = Operation(1, 1, Call("read", "k"), Outcome.OK, 2, 3)
    results = endings.checked(loss_checks(model), History([add, read]), None, Limits())
    assert [it.kind for result in results for it in result.anomalies] == [kind]
