"""Tests which nodes count as cut off from the majority."""

from __future__ import annotations

from harness.analysis.reachability import cut_off, isolations, reachable
from harness.core.faults import FaultRecord, Proof
from harness.core.values import freeze
from tests.support.faults import recorded

NODES = ("n1", "n2", "n3", "n4", "n5")


def partition(**drops: list[str]) -> FaultRecord:
    """Returns a partition.

    For each receiver, ``drops`` has the senders whose packets are dropped.
    """
    proof = Proof(True, "")
    return recorded(
        FaultRecord("P1", "partition", 0, 0, 9, "", {"drops": freeze(drops)}, proof, proof)
    )


def isolated(*faults: FaultRecord, nodes: tuple[str, ...] = NODES) -> list[str]:
    return [node for node in nodes if cut_off(faults, nodes, node)]


def test_only_the_smaller_side_of_a_partition_is_cut_off() -> None:
    left, right = ["n1", "n2"], ["n3", "n4", "n5"]
    halves = partition(**dict.fromkeys(left, right), **dict.fromkeys(right, left))
    assert isolated(halves) == left
    assert isolated() == []
    assert isolated(partition()) == []


def test_a_path_through_another_node_is_a_path() -> None:
    """n1 is not cut off: it exchanges packets only with n2, but n2 reaches all other nodes.

    A function that looks only at direct links would be wrong.
    """
    others = ["n3", "n4", "n5"]
    bridge = partition(n1=others, **{node: ["n1"] for node in others})
    direct = {"n1", "n2"}
    assert 2 * len(direct) <= len(NODES)
    assert reachable((bridge,), NODES, "n1") == {*NODES}
    assert isolated(bridge) == []
    # Without the node in the middle there is no path.
    assert reachable((bridge,), ("n1", "n3", "n4", "n5"), "n1") == {"n1"}


def test_a_link_needs_both_directions() -> None:
    cannot_send = partition(n2=["n1"], n3=["n1"], n4=["n1"], n5=["n1"])
    assert isolated(cannot_send) == ["n1"]


def test_two_partitions_together_cut_off_a_node() -> None:
    first, second = partition(n1=["n2", "n3"]), partition(n4=["n1"], n5=["n1"])
    assert isolated(first) == isolated(second) == []
    assert isolated(first, second) == ["n1"]


def test_half_of_the_nodes_is_no_majority() -> None:
    left, right = ["n1", "n2"], ["n3", "n4"]
    halves = partition(**dict.fromkeys(left, right), **dict.fromkeys(right, left))
    assert isolated(halves, nodes=NODES[:4]) == [*left, *right]


def lasting(fault: FaultRecord, name: str, began: int, healing: int) -> FaultRecord:
    return recorded(fault, id=name, began_ns=began, healing_ns=healing, ended_ns=healing + 5)


def test_a_node_is_isolated_while_two_partitions_overlap() -> None:
    first = lasting(partition(n1=["n2", "n3"]), "P1", 10, 30)
    second = lasting(partition(n4=["n1"], n5=["n1"]), "P2", 20, 40)
    (found,) = isolations((first, second), NODES)
    assert (found.node, found.fault, found.since, found.until) == ("n1", "P2", 20, 30)
    assert found.group == {"n1"}


def test_two_minorities_one_after_the_other_can_be_a_majority() -> None:
    """n1 can send a write first to n2 and then to n3, and so have it on three of five nodes."""
    first = lasting(partition(n1=["n3", "n4", "n5"], n2=["n3", "n4", "n5"]), "P1", 10, 30)
    second = lasting(partition(n1=["n2", "n4", "n5"], n3=["n2", "n4", "n5"]), "P2", 30, 50)
    found = [it for it in isolations((first, second), NODES) if it.node == "n1"]
    assert [(it.since, it.until) for it in found] == [(10, 30), (30, 50)]
    # With the same group twice, it is one period.
    again = lasting(first, "P2", 30, 50)
    assert [(it.since, it.until) for it in isolations((first, again), NODES)] == [(10, 50)] * 2
