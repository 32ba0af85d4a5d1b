"""Which nodes can reach a majority while partitions are in force.

Checks, reports and the console all use :func:`cut_off`, so that they agree.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from harness.core.faults import FaultRecord
from harness.core.values import Record


def cut_off(faults: Sequence[FaultRecord], nodes: Collection[str], node: str) -> bool:
    """Whether the faults together leave ``node`` without a path to a majority of ``nodes``.

    A path may lead through other nodes, because a node can forward a request to the leader and pass
    on the answer.

    A leader can commit only if it reaches a majority directly. If it reaches one only through other
    nodes, it still does not count as cut off.
    """
    return 2 * len(reachable(faults, nodes, node)) <= len(nodes)


def reachable(faults: Sequence[FaultRecord], nodes: Collection[str], node: str) -> frozenset[str]:
    """The ``nodes`` that ``node`` can reach, directly or through other nodes, and ``node`` itself.

    Only links that work in both directions count, because TCP needs both. Only partitions cut
    links. The record of a partition lists in ``resolved["drops"]``, for each receiver, the senders
    whose packets are dropped.
    """
    cut = _cut_links(faults)
    found, ahead = {node}, [node]
    while ahead:
        one = ahead.pop()
        new = {it for it in nodes if cut.isdisjoint(((one, it), (it, one)))} - found
        found |= new
        ahead += new
    return frozenset(found)


def separates(fault: FaultRecord, one: str, other: str) -> bool:
    """Whether a fault cuts the link between two nodes, in at least one direction."""
    missed = not (fault.took_effect.holds or fault.is_unchecked)
    return not missed and not _cut_links([fault]).isdisjoint(((one, other), (other, one)))


def spared_majority(fault: FaultRecord, nodes: Collection[str]) -> frozenset[str]:
    """The majority that can continue after a fault has stopped or separated all other nodes.

    Empty if there is none, or if the fault is of another kind. After a one-way cut, for example,
    the old leader may prevent an election.
    """
    if fault.kind in ("kill", "power", "pause", "restart"):
        sides = [frozenset(nodes) - {*fault.hit}]
    else:
        cut = _cut_links([fault])
        two_way = all((to, source) in cut for source, to in cut)
        sides = [reachable([fault], nodes, it) for it in nodes if two_way]
    return next((it for it in sides if len(nodes) / 2 < len(it) < len(nodes)), frozenset())


def _cut_links(faults: Sequence[FaultRecord]) -> set[tuple[object, object]]:
    cut: set[tuple[object, object]] = set()
    for fault in faults:
        drops = fault.resolved.get("drops")
        for receiver, senders in drops.items if isinstance(drops, Record) else ():
            cut |= {(it, receiver) for it in senders} if isinstance(senders, tuple) else set()
    return cut


@dataclass(frozen=True, slots=True)
class Isolation:
    """A period in which partitions left a node without a path to a majority.

    Times are in nanoseconds since the start of the load.

    Attributes:
        fault: the partition with which the period began.
        group: the node itself and all nodes that it could reach at some time in the period. They
            are no majority.
        until: when a partition began to heal, so that the node could reach a majority again.
    """

    fault: str
    node: str
    group: frozenset[str]
    since: int
    until: int


def isolations(faults: Sequence[FaultRecord], nodes: Collection[str]) -> tuple[Isolation, ...]:
    """The periods in which nodes had no path to a majority, in order of time.

    Returns nothing if the membership changed during the run, because the majority is unknown then.
    Partitions that begin and heal again and again are left out, because it is not known when their
    links worked.
    """
    if any(fault.kind in ("membership", "rivals") for fault in faults):
        return ()
    spans = [
        (fault.began_ns, healing_ns, fault)
        for fault in faults
        for healing_ns in (fault.healing_ns or fault.ended_ns,)
        if fault.kind == "partition"
        and fault.took_effect.holds
        and "cuts" not in fault.took_effect.figures
        and fault.began_ns is not None
        and healing_ns is not None
    ]
    found: list[Isolation] = []
    edges = sorted({at for began, healing, _ in spans for at in (began, healing)})
    for since, until in pairwise(edges):
        active = [(began, fault) for began, healing, fault in spans if began <= since < healing]
        in_force = [fault for _, fault in active]
        for node in nodes:
            if not cut_off(in_force, nodes, node):
                continue
            group = reachable(in_force, nodes, node)
            before = next((it for it in found if (it.node, it.until) == (node, since)), None)
            # With two groups one after the other, a node may reach a majority in turn.
            if before is not None and 2 * len(before.group | group) <= len(nodes):
                found.remove(before)
                found.append(replace(before, group=before.group | group, until=until))
            else:
                last = max(active, key=lambda pair: pair[0])[1]
                found.append(Isolation(last.id, node, group, since, until))
    return tuple(sorted(found, key=lambda it: it.since))
