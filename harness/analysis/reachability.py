"""Which nodes can reach a majority while partitions are in force.

Checks, reports and the console all use :func:`cut_off`, so that they agree.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence, Set
from dataclasses import dataclass, replace
from itertools import pairwise, permutations
from typing import NamedTuple

from harness.core.cluster import Link
from harness.core.faults import Effect, FaultRecord
from harness.core.promises import MAJORITY, Promises


def cut_off(faults: Sequence[FaultRecord], nodes: Collection[str], node: str) -> bool:
    """Whether the faults together leave ``node`` without a path to a majority of ``nodes``.

    A path may lead through other nodes, because a node can forward a request to the leader and pass
    on the answer.

    A leader can commit only if it reaches a majority directly. If it reaches one only through other
    nodes, it still does not count as cut off.
    """
    for fault in faults:
        voters = fault.voters(nodes)
        if node in voters and 2 * len(reachable(faults, voters, node)) <= len(voters):
            return True
    return False


def reachable(faults: Sequence[FaultRecord], nodes: Collection[str], node: str) -> frozenset[str]:
    """The ``nodes`` that ``node`` can reach, directly or through other nodes, and ``node`` itself.

    Only links that work in both directions count, because TCP needs both.
    """
    return connected(cut_links(faults), nodes, node)


def connected(cut: Set[Link], nodes: Collection[str], node: str) -> frozenset[str]:
    """Like :func:`reachable`, for a set of links that are cut."""
    found, ahead = {node}, [node]
    while ahead:
        current = ahead.pop()
        new = {peer for peer in nodes if cut.isdisjoint(((current, peer), (peer, current)))} - found
        found |= new
        ahead += new
    return frozenset(found)


def separates(fault: FaultRecord, one: str, other: str) -> bool:
    """Whether a fault cuts the link between two nodes, in at least one direction."""
    missed = not (fault.took_effect.holds or fault.is_unchecked)
    return not missed and not cut_links([fault]).isdisjoint(((one, other), (other, one)))


def spared_majority(fault: FaultRecord, nodes: Collection[str]) -> frozenset[str]:
    """The majority that can continue after a fault has stopped or separated all other nodes.

    Empty if there is none, or if the fault did anything else. After a one-way cut, for example,
    the old leader may prevent an election.
    """
    cut = cut_links([fault])
    stopped = fault.kept_stopped
    nodes = fault.voters(nodes)
    two_way = all((to, source) in cut for source, to in cut)
    has_restarted = stopped != {*fault.nodes_with(Effect.DOWN, Effect.PAUSED)}
    if not two_way or has_restarted or fault.spans(Effect.INTERRUPTED):
        return frozenset()
    running = [node for node in nodes if node not in stopped]
    # Nodes that miss another service may be unable to continue.
    lacking = {*nodes} if stopped - {*nodes} else {node for node, to in cut if to not in nodes}
    for node in running:
        if node not in lacking:
            side = connected(cut, running, node)
            if len(nodes) / 2 < len(side) < len(nodes):
                return side
    return frozenset()


def owing_majority(
    fault: FaultRecord, nodes: Collection[str], promises: Promises
) -> frozenset[str]:
    """The :func:`spared_majority`, if it is fully connected, and has promised to take writes."""
    spared = spared_majority(fault, nodes)
    lacks_one = len(spared) == len(fault.voters(nodes)) - 1
    is_promised = promises.failover == MAJORITY or (promises.owes_failover and lacks_one)
    is_connected = cut_links([fault]).isdisjoint(permutations(spared, 2))
    return spared if is_promised and is_connected else frozenset()


def cut_links(faults: Sequence[FaultRecord]) -> set[Link]:
    """The directed links that faults keep cut until they are undone."""
    return {link for fault in faults for span in fault.lasting(Effect.CUT) for link in span.links}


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


class _Cut(NamedTuple):
    """A period in which a fault kept links cut."""

    since: int
    until: int
    fault: str
    links: Collection[Link]


def isolations(faults: Sequence[FaultRecord], nodes: Collection[str]) -> tuple[Isolation, ...]:
    """The periods in which nodes had no path to a majority, in order of time.

    Returns nothing if the membership changed during the run, because the majority is unknown then.
    """
    if any(fault.spans(Effect.MEMBERS_CHANGED) for fault in faults):
        return ()
    cuts = [
        _Cut(span.start_ns, span.end_ns, fault.id, span.links)
        for fault in faults
        for span in fault.spans(Effect.CUT)
        if fault.took_effect.holds and span.end_ns is not None
    ]
    found: list[Isolation] = []
    voters = {node: fault.voters(nodes) for fault in faults for node in fault.voters(nodes)}
    changes = sorted({at_ns for cut in cuts for at_ns in (cut.since, cut.until)})
    for since, until in pairwise(changes):
        active = [cut for cut in cuts if cut.since <= since < cut.until]
        links = {link for cut in active for link in cut.links}
        for node, peers in voters.items():
            group = connected(links, peers, node)
            if 2 * len(group) > len(peers):
                continue
            before = next((old for old in found if (old.node, old.until) == (node, since)), None)
            # With two groups one after the other, a node may reach a majority in turn.
            if before is not None and 2 * len(before.group | group) <= len(peers):
                found.remove(before)
                found.append(replace(before, group=before.group | group, until=until))
            else:
                latest = max(active, key=lambda cut: cut.since)
                found.append(Isolation(latest.fault, node, group, since, until))
    return tuple(sorted(found, key=lambda isolation: isolation.since))
