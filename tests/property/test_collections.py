"""The default engine and the general search agree about histories of collections."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import pytest

from benchmarks.checker import clients
from benchmarks.checker.things import KeyValue, Members, Queue
from harness.checker import parse_model, verify_witness
from harness.checker.objects import judge_all
from harness.checker.search.engines import ENGINES
from harness.checker.search.limits import Budget
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits

THINGS: dict[str, tuple[str, Callable[[], clients.Thing]]] = {
    "short fifo": ("fifo-queue", partial(Queue, 0)),
    "long fifo": ("fifo-queue", partial(Queue, 8)),
    "fifo with repeated values": ("fifo-queue", partial(Queue, 2, values=3)),
    "short bag": ("unordered-queue", partial(Queue, 0, orderly=False)),
    "long bag": ("unordered-queue", partial(Queue, 8, orderly=False)),
    "bag with repeated values": ("unordered-queue", partial(Queue, 2, values=3, orderly=False)),
    "lists": ("kv-append", partial(KeyValue, 2)),
    "set": ("set", Members),
}


def random_history(make: Callable[[], clients.Thing], seed: int, most: int = 40) -> History:
    """A history with unanswered calls. Some answers may be swapped, copied or nil."""
    rng = random.Random(seed)
    how = clients.Clients(rng.randint(20, most), rng.randint(2, 4), lost=rng.choice((0, 0, 1, 3)))
    operations = [*clients.history(make, how, seed).operations]
    answers = [place for place, it in enumerate(operations) if it.result is not None]
    for _ in range(rng.randrange(3) if len(answers) > 3 else 0):
        at = rng.randrange(len(answers) - 3)
        one, other = rng.sample(answers[at : at + 4], 2)
        first, second = operations[one], operations[other]
        operations[one] = replace(first, result=second.result)
        result = rng.choice((first.result, first.result, second.result, None))
        operations[other] = replace(second, result=result)
    return History(tuple(operations))


def is_linearizable(history: History, name: str, other_engine: str = "antichain") -> bool:
    """Asserts that the default engine has the culprits of another engine, or legal orders."""
    model = parse_model(name)
    ours, theirs = (
        judge_all(history, model, Budget(Limits()), it) for it in ("auto", other_engine)
    )
    assert [(it.culprit, it.limit) for it in ours] == [(it.culprit, None) for it in theirs]
    orders = {it.key: it.witness for it in ours if it.witness is not None}
    if len(orders) == len(ours):
        assert verify_witness(history, model, orders) is None
    return len(orders) == len(ours)


@pytest.mark.parametrize("thing", THINGS)
def test_the_default_engine_agrees_with_the_general_search(thing: str) -> None:
    name, make = THINGS[thing]
    verdicts = {is_linearizable(random_history(make, seed), name) for seed in range(20)}
    assert verdicts == {True, False}


@pytest.mark.parametrize("engine", ENGINES)
def test_an_unanswered_dequeue_explains_an_element_until_another_returns_it(engine: str) -> None:
    steps = [
        ("enqueue", "x", 0, 1, None),
        ("enqueue", "y", 2, 3, None),
        ("enqueue", "z", 4, 5, None),
        ("dequeue", None, 6, None, None),
        ("dequeue", None, 7, 8, "y"),
        ("dequeue", None, 9, 12, "x"),
        ("dequeue", None, 10, 11, "z"),
    ]
    operations = tuple(
        Operation(
            at, at, Call(f, None, value), Outcome.OK if end else Outcome.INFO, start, end, got
        )
        for at, (f, value, start, end, got) in enumerate(steps)
    )
    [found] = judge_all(History(operations), parse_model("fifo-queue"), Budget(Limits()), engine)
    assert found.culprit == operations[5]
