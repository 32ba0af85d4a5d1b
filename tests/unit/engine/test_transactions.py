"""Tests what the engine does differently for transactions."""

from __future__ import annotations

import asyncio

import pytest

from harness.core.fresh_names import FreshNames
from harness.core.history.steps import read_of
from harness.core.operations import FIRST_FINAL, Call, Completion, Operation, Outcome
from harness.engine.clients.routes import ABORTS, Route
from harness.engine.clients.worker import ReadAfterWrite
from harness.engine.final_reads.outdated_reads import outdated_reads
from harness.runs.plan.fresh_keys import FreshKeys
from tests.unit.engine.answering_nodes import NODES, REFUSED, Nodes, asked
from tests.unit.engine.parts import ScriptedClient

APPEND = Call("txn", None, (("append", 1, 7),))


def done(steps, process=0, outcome=Outcome.OK):
    call = tuple((f, key, None if f == "r" else value) for f, key, value in steps)
    return Operation(0, process, Call("txn", None, call), outcome, 0, 1, tuple(steps))


@pytest.mark.parametrize(
    ("load", "old", "current"),
    [
        ([[("append", 1, 7)], [("append", 1, 8)]], [None, (8,)], (8, 7, 9)),
        ([[("r", 1, None), ("w", 1, 7)], [("r", 1, 7), ("w", 1, 8), ("w", 1, 9)]], [None, 7, 8], 9),
        ([[("insert", 1, 3)], [("w", 1, 2)]], [None, 3], 2),
    ],
)
def test_a_final_read_is_outdated_until_one_has_all_commits(load, old, current):
    history = [*map(done, load), done([("append", 1, 5), ("w", 1, 5)], outcome=Outcome.INFO)]
    for answer in old:
        history.append(done([("r", 1, answer), ("r", 2, None)], FIRST_FINAL))
        assert outdated_reads(history) == [read_of([1, 2])]
    assert outdated_reads([*history, done([("r", 1, current)], FIRST_FINAL)]) == []


def test_a_silent_primary_is_asked_again_while_the_replicas_lag(monkeypatch):
    pauses = []

    async def sleep(seconds):
        pauses.append(seconds)

    def answer(node, call):
        if call == APPEND:
            return Completion(Outcome.OK, call.value)
        if node == "n2":
            return Completion(Outcome.OK, (("r", 1, (7,)),)) if sum(pauses) >= 2 else REFUSED
        return Completion(Outcome.OK, (("r", 1, None),))

    monkeypatch.setattr(asyncio, "sleep", sleep)
    last = [("n1", APPEND), *((node, read_of([1])) for node in NODES)]
    asked(Nodes(lambda _: None, of=answer), last, lag_s=30)
    assert sum(pauses) == 2


def test_a_thread_stays_after_conflicts_but_leaves_a_node_that_refuses():
    route = Route("n1", NODES)

    def next_node(call):
        return route.choose(call, 0.5, lambda _: False)

    route.refused(APPEND, "n1", 0)
    assert (next_node(APPEND), next_node(read_of([1]))) == ("n2", "n1")
    route.answered(APPEND, "n2")
    for _ in range(ABORTS):
        route.refused(APPEND, "n2", 0)
    assert next_node(APPEND) == "n2"
    route.refused(APPEND, "n2", 0)
    assert next_node(APPEND) == "n3"


def test_some_commits_are_read_by_another_client_and_some_by_the_same():
    async def story():
        pairs = ReadAfterWrite()
        other = asyncio.create_task(pairs.wait(1, "n2", 60))
        await asyncio.sleep(0)
        for key in range(1, 10):
            pairs.committed(0, "n1", [key, 0])
        return [await other, await pairs.wait(0, "n1", 60)]

    assert asyncio.run(story()) == [read_of([4, 0]), read_of([8, 0])]


def test_runs_share_no_keys_and_no_values_of_registers():
    items = (("append", 1, 7), ("r", 1, (7,)), ("w", 2, 3), ("r", 2, 3), ("r", 4, None))
    steps = (*items, ("rp", ("=", 3), ((2, 3),)))
    sent = []

    def echo(call):
        sent.append(call.value)
        return Completion(Outcome.OK, call.value)

    for _ in range(2):
        client = FreshKeys(ScriptedClient(echo), FreshNames.draw())
        assert asyncio.run(client.invoke(Call("txn", None, steps), 1)).value == steps
    base, other = (it[0][1] - 1 for it in sent)
    assert base != other and 0 < base < 2**53
    assert sent[0][:3] == (
        ("append", base + 1, 7),
        ("r", base + 1, (7,)),
        ("w", base + 2, base + 3),
    )
    assert sent[0][-1] == ("rp", ("=", base + 3), ((base + 2, base + 3),))
