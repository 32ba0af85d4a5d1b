"""Tests which nodes are asked in the final reads.

In each test, a function decides how a node answers a call.
"""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from harness.core.cluster import Cluster
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import NodeStatus
from harness.engine.clients.worker import perform
from harness.engine.final_reads import reader as final_reads
from tests.unit.engine.answering_nodes import NODES, OK, REFUSED, Answers, Nodes, asked

SILENT = Completion(Outcome.INFO, error="timed out")


class Led(Nodes):
    """The same with a leader, n3."""

    async def statuses(self, cluster: Cluster, timeout_s: float) -> dict[str, NodeStatus]:
        return {"n3": NodeStatus("n3", "leader", 1, "n3")}


def only(leader: str, other: Completion = REFUSED) -> Answers:
    return lambda node, call: OK if node == leader else other


def each(count: int, f: str = "read") -> list[tuple[str | None, Call]]:
    """Returns one call for each key. The nodes take turns."""
    return [(NODES[at % 3], Call(f, f"k{at}")) for at in range(count)]


def test_if_all_nodes_answer_each_key_is_read_where_the_workload_wants() -> None:
    target = Nodes(lambda _: OK)
    assert asked(target, each(4)) == [
        ("n1", "k0", "ok"),
        ("n2", "k1", "ok"),
        ("n3", "k2", "ok"),
        ("n1", "k3", "ok"),
    ]
    assert not target.waits


def test_after_a_refusal_the_other_nodes_are_asked() -> None:
    assert asked(Nodes(lambda _: OK, of=only("n3")), each(3)) == [
        ("n1", "k0", "fail"),
        ("n2", "k0", "fail"),
        ("n3", "k0", "ok"),
        # n2 has refused its last call, so the node that answered last is asked first.
        ("n3", "k1", "ok"),
        ("n3", "k2", "ok"),
    ]


def test_the_leader_is_asked_before_the_other_nodes() -> None:
    assert asked(Led(lambda _: OK, of=only("n3")), each(1)) == [
        ("n1", "k0", "fail"),
        ("n3", "k0", "ok"),
    ]


@pytest.mark.parametrize("other", [REFUSED, SILENT])
def test_each_key_is_read_with_few_more_calls(other: Completion) -> None:
    found = asked(Nodes(lambda _: OK, of=only("n2", other)), each(100))
    assert Counter(outcome for *_, outcome in found)["ok"] == 100
    assert len(found) <= 103


def test_each_node_keeps_its_own_keys() -> None:
    """In a sharded system, each key has another leader."""
    own = Nodes(
        lambda _: OK, of=lambda node, call: OK if node[1:] == str(call.key)[1:] else REFUSED
    )
    found = asked(own, [("n1", Call("read", f"k{at}")) for at in (2, 3, 1, 3)])
    assert [(node, key) for node, key, outcome in found if outcome == "ok"] == [
        ("n2", "k2"),
        ("n3", "k3"),
        ("n1", "k1"),
        ("n3", "k3"),
    ]


def test_a_key_that_is_read_at_every_node_needs_one_answer() -> None:
    last = [(node, Call("read", "k")) for node in NODES]
    outcomes = [outcome for *_, outcome in asked(Nodes(lambda _: OK, of=only("n2")), last)]
    assert outcomes == ["fail", "ok", "fail"]


def test_each_dequeue_needs_its_own_answer() -> None:
    last = [(node, Call("dequeue", "k")) for node in NODES]
    found = asked(Nodes(lambda _: OK, of=only("n3", SILENT)), last)
    assert [outcome for *_, outcome in found].count("ok") == 3


def test_a_change_is_not_repeated() -> None:
    """An unanswered change may take effect later. A repeated one would look like a duplicate."""
    found = asked(Nodes(lambda _: OK, of=only("n3", SILENT)), [("n1", Call("enqueue", "k", 1))])
    assert found == [("n1", "k", "info")]


def test_keys_are_read_again_after_an_election() -> None:
    target = Nodes(lambda _: OK)
    target.of = lambda node, call: OK if target.waits else REFUSED
    found = asked(target, each(5))
    assert [key for _, key, outcome in found if outcome == "ok"] == ["k0", "k1", "k2", "k3", "k4"]
    assert target.waits == 1


def test_a_cluster_that_does_not_answer_takes_limited_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(final_reads, "PATIENCE_NS", 0)
    found = asked(Nodes(lambda _: OK, of=only("none", SILENT), serves=False), each(100))
    outcomes = Counter(outcome for *_, outcome in found)
    assert outcomes == {"info": 3, "not sent": 97}
    assert {key for _, key, _ in found} == {f"k{at}" for at in range(100)}


def test_a_script_already_has_the_repeated_calls() -> None:
    target = Nodes(lambda _: OK, of=only("n3"))
    calls = each(3, "dequeue")
    first = asked(target, calls)
    script = [(node, Call("dequeue", key)) for node, key, _ in first]
    assert asked(target, script, exact=True) == first


def test_each_key_can_be_read_from_every_node() -> None:
    found = asked(Nodes(lambda _: OK), each(4), everywhere=True)
    assert found == [(node, f"k{at}", "ok") for at in range(4) for node in NODES]


@pytest.mark.parametrize(("f", "overlapping"), [("read", 3), ("dequeue", 1)])
def test_only_reads_go_to_all_nodes_at_once(monkeypatch, f, overlapping):
    open_calls, seen = [], []

    async def slowly(*arguments):
        open_calls.append(arguments)
        await asyncio.sleep(0)
        seen.append(len(open_calls))
        open_calls.remove(arguments)
        return await perform(*arguments)

    monkeypatch.setattr(final_reads, "perform", slowly)
    calls = [(node, Call(f, "k")) for node in NODES]
    assert len(asked(Nodes(lambda _: OK), calls, everywhere=True, at_once=True)) == 3
    assert max(seen) == overlapping


def test_a_client_is_replaced_only_after_an_unknown_outcome() -> None:
    target = Nodes(lambda _: OK, of=lambda node, call: {"n1": OK, "n2": REFUSED}.get(node, SILENT))
    asked(target, each(4), everywhere=True)
    assert Counter(node for node, *_ in target.clients) == {"n1": 1, "n2": 1, "n3": 4}
    assert all(client.closed == 1 for *_, client in target.clients)


@pytest.mark.parametrize(("lag_s", "waited_s"), [(0, 0), (3, 4), (1000, 30)])
def test_old_data_is_read_again_until_a_node_has_the_last_write(lag_s, waited_s, monkeypatch):
    pauses: list[float] = []

    async def sleep(seconds):
        pauses.append(seconds)

    def answer(node, call):
        return OK if node == "n2" and sum(pauses) >= lag_s else Completion(Outcome.OK, None)

    monkeypatch.setattr(asyncio, "sleep", sleep)
    last = [("n1", Call("write", "k", 1)), ("n1", Call("read", "k"))]
    asked(Nodes(lambda _: OK, of=answer), last, everywhere=True, lag_s=30)
    assert sum(pauses) == waited_s


def test_in_a_hurry_only_old_data_is_read_from_every_node():
    def answer(node, call):
        return Completion(Outcome.OK, None if (node, call.key) == ("n1", "old") else 1)

    writes = [("n1", Call("write", key, 1)) for key in ("new", "old")]
    reads = [("n1", Call("read", key)) for key in ("new", "old")]
    calls = asked(Nodes(lambda _: OK, of=answer), [*writes, *reads], everywhere=True, hurry_ns=0)
    assert {call[:2] for call in calls} == {("n1", "new"), *((node, "old") for node in NODES)}
