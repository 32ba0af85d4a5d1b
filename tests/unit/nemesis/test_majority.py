"""Tests which writes a fault counts while it holds a majority, and that it leaves nothing."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import count

import pytest

from harness.analysis.quorum_watch import watch_words
from harness.core import operations
from harness.core.faults import FaultRecord, FaultSpec, Proof
from harness.core.observations import Observations
from harness.core.operations import Call, Completion, Outcome
from harness.engine.journal import Journal
from harness.nemesis.majority import Unreplicated
from tests.support.fakes import FakeCluster, context, run

ORDER = ("n3", "n1", "n2", "n5", "n4")
SPEC = FaultSpec("unreplicated", {"how": "followers", "order": ORDER})
OK = Completion(Outcome.OK)


async def watched(writer: str, call: Call | None = None) -> tuple[Proof, set[str]]:
    """The proof and the killed nodes, if only ``writer`` answers. The leader is n1."""
    cluster, journal, values = FakeCluster(), Journal(), count(1)

    def write(node: str) -> None:
        index = journal.invoke(0, node, call or Call("write", "k", next(values)))
        if node == writer:
            journal.complete(index, OK)

    seen = Observations(journal.operations, journal.now, open=journal.open, write=write)
    where, fault = replace(context(cluster), seen=seen), Unreplicated().fault(SPEC)
    earlier = journal.invoke(0, "n1", Call("add", "k", 0))
    await asyncio.sleep(1)
    await fault.begin(where)
    await asyncio.sleep(0.1)
    journal.complete(earlier, OK)
    proof = await fault.prove(where)
    down = {it for it in ORDER if (await cluster.processes.state(it)).state == "gone"}
    for source, to in cluster.network.links():
        assert cluster.network.is_cut((source, to)) == ((source in down) != (to in down))
    assert (await fault.end(where)).holds
    assert cluster.is_whole()
    return proof, down


@pytest.mark.parametrize(
    ("writer", "acknowledged", "killed"),
    [("", 0, {"n1", "n3"}), ("n1", 7, {"n1", "n3"}), ("n4", 1, {"n4", "n1"})],
)
def test_new_writes_count_and_their_node_dies(
    writer: str, acknowledged: int, killed: set[str]
) -> None:
    proof, down = run(watched(writer))
    assert (proof.figures["writes"], proof.figures["acknowledged"]) == (12, acknowledged)
    assert down == killed
    (remark,) = watch_words([FaultRecord("X1", "any", 0, 0, 1, "", {}, proof, proof)])
    assert "only 2 of 5" in remark
    assert ("No failover" in remark) == bool(acknowledged)


@pytest.mark.parametrize("call", [Call("read", "k"), Call("dequeue", "k"), Call("add", "k", 0)])
def test_calls_that_need_no_write_prove_nothing(call: Call) -> None:
    proof, _ = run(watched("n1", call))
    assert not proof.holds


def test_an_answer_of_an_application_is_not_reported_as_a_write(monkeypatch) -> None:
    buy = operations.Function("Shop.buy", argument=False, result=True, changes=True, method="buy")
    monkeypatch.setitem(operations._table, buy.name, buy)
    proof, _ = run(watched("n1", Call(buy.name, "k")))
    assert proof.holds
    assert not [*watch_words([FaultRecord("X1", "any", 0, 0, 1, "", {}, proof, proof)])]


@pytest.mark.parametrize("after_s", [0, 0.5, 1.3, 3])
def test_an_interrupted_fault_leaves_nothing(after_s: float) -> None:
    async def body() -> None:
        cluster = FakeCluster()
        where, fault = context(cluster), Unreplicated().fault(SPEC)
        await fault.begin(where)
        await asyncio.sleep(after_s)
        assert not cluster.is_whole()
        assert (await fault.end(where)).holds
        assert cluster.is_whole()
        assert not where.claims.kinds("another fault")

    run(body())
