"""Gives each fault a view of the nodes at which it is aimed, as if they were the whole cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from inspect import getmembers, ismethod
from itertools import product
from typing import Any, cast

from harness.core import aims
from harness.core.capabilities.power import tracker_of
from harness.core.cluster import Cluster, CountsTraffic, Link
from harness.core.cluster.services import data_services, service_names
from harness.core.cluster.views import view_of
from harness.core.errors import HarnessError
from harness.core.faults import AIM, SPARES_DATA, VOTERS, FaultSpec, Proof
from harness.core.observations import Observations
from harness.core.operators import operator_of
from harness.core.plan import RunSpec
from harness.core.protocols import FaultContext, HasLeader, Nemesis, NodeStatus, Target
from harness.core.traits import NemesisTraits
from harness.core.values import Value

SURVEY_S = 1.5
"""How long packets are counted at the start of the load."""


@dataclass(slots=True)
class Aiming:
    """What a run knows about its services.

    Attributes:
        used: the links on which packets were seen. None if they cannot be counted.
        leaders: the nodes that were named as leaders before the first fault.
        reach: the nodes that each fault may disturb, by its id.
    """

    cluster: Cluster
    target: Target
    nemeses: Mapping[str, Nemesis]
    spec: RunSpec
    used: set[Link] | None = None
    leaders: set[str] = field(default_factory=set)
    reach: dict[str, tuple[str, ...]] = field(default_factory=dict)

    async def survey(self, seen: Observations, limit_s: float, *, counts: bool = True) -> None:
        """Finds the leaders and, with ``counts``, the links that carry traffic."""

        async def find_leaders() -> None:
            if isinstance(self.target, HasLeader):
                statuses = await self.target.statuses(self.cluster, limit_s)
                self.leaders = {status.leader for status in statuses.values() if status.leader}
            for group in self._groups():
                if len(self.leaders & {*group}) > 1:
                    seen.sharded.update(group)

        counts &= bool(self.spec.services)
        counting = [self.count_packets(min(SURVEY_S, limit_s))] if counts else []
        await asyncio.gather(find_leaders(), *counting)

    async def count_packets(self, seconds: float) -> Mapping[Link, int]:
        """Returns the number of packets on each link, and adds the links with any to ``used``.

        No fault may be in force, because its probes would count.
        """
        if isinstance(network := self.cluster.network, CountsTraffic):
            with suppress(HarnessError, OSError, TimeoutError):  # The run may have no firewall.
                packets = await network.traffic(seconds)
                busy_links = [link for link, count in packets.items() if count]
                self.used = {*(self.used or ()), *busy_links}
                return packets
        return {}

    def _groups(self) -> list[tuple[str, ...]]:
        return [service.nodes for service in self.spec.services] or [self.cluster.nodes]

    def _talk(self, one: Collection[str], other: Collection[str]) -> bool:
        """Whether packets were seen between two groups. True if they cannot be counted."""
        links = (*product(one, other), *product(other, one))
        return self.used is None or not self.used.isdisjoint(links)

    def _is_called(self, nodes: Collection[str]) -> bool:
        return any(node in self.spec.called_nodes for node in nodes)

    def voters(self, nodes: Collection[str]) -> tuple[str, ...]:
        """The first group with one of these nodes that can fail over. Empty if there is none."""
        for group in self._groups():
            is_cluster = self._is_called(group) and self._talk(group, group)
            has_leader = not self.leaders.isdisjoint(group)
            can_fail_over = is_cluster or has_leader or not self.spec.services
            if can_fail_over and len(group) > 1 and {*group} & {*nodes}:
                return group
        return ()

    async def is_useful(self, fault: FaultSpec) -> bool:
        """Whether the conditions of a fault hold."""
        if not fault.only_if:
            return True
        sides = aims.sides_hit(fault, self.nemeses[fault.kind], self.spec)
        hit = sides[0]
        other_side = sides[-1]  # A fault with one side hits the links within that side.
        holds = {
            aims.TRAFFIC: self._talk(hit, other_side),
            aims.LINKED: self._talk(hit, self.cluster.nodes),
            aims.CALLED: self._is_called(hit),
            aims.LED: not self.leaders or not self.leaders.isdisjoint(hit),
        }
        if aims.FILES in fault.only_if and (disks := tracker_of(self.cluster)):
            holds[aims.FILES] = False
            with suppress(HarnessError):  # A container may have no data folder.
                losses = [await disks.last_loss(node) for node in hit]
                holds[aims.FILES] = any(loss.was_used for loss in losses)
        return all(holds.get(condition, True) for condition in fault.only_if)

    def narrowed(
        self, context: FaultContext, fault: FaultSpec
    ) -> tuple[FaultContext, dict[str, Value]]:
        """The context for a fault, and what its record must say about its aim."""
        if not (fault.aim or self.spec.services):
            return context, {}
        nemesis = self.nemeses[fault.kind]
        traits = NemesisTraits.of(nemesis)
        sides = aims.sides_hit(fault, nemesis, self.spec)
        hits_peers = traits.link_variants and not aims.hits_clients(fault, nemesis)
        if hits_peers and len(sides) == 1 and not self._talk(sides[0], sides[0]):
            # The links within the group are idle, so one of its nodes faces all other nodes.
            group = sides[0]
            chosen = group[context.number % len(group)]
            sides = aims.cutting_off((chosen,), self.spec)
        nodes = self.reach[context.id] = aims.nodes_of(sides, nemesis, self.spec)
        context = replace(context, aim=sides)
        if traits.sees_all_services:
            return context, {AIM: fault.aim, VOTERS: ()}
        cluster = view_of(context.cluster, nodes=nodes)
        traffic = {link: count for link, count in context.traffic.items() if {*link} <= {*nodes}}
        context = replace(context, cluster=cluster, target=self._target(cluster), traffic=traffic)
        facts: dict[str, Value] = {AIM: fault.aim, VOTERS: self.voters(sides[0])}
        if self._spares_data(fault):
            facts[SPARES_DATA] = True
        return context, facts

    def _spares_data(self, fault: FaultSpec) -> bool:
        """Whether a fault is aimed only at services without the clients' data.

        A fault that disturbs the clients' own calls tests the whole system.
        """
        if not (fault.aim and self.spec.services):
            return False
        nemesis = self.nemeses[fault.kind]
        if aims.hits_clients(fault, nemesis):
            return False
        holders = service_names(data_services(self.spec.services))
        hits_data = not {*holders, *holders.values()}.isdisjoint(aims.names_in(fault.aim))
        return not hits_data and nemesis.capability not in aims.THROUGH_CLIENTS

    def unless_idle(self, proof: Proof, context: FaultContext) -> Proof:
        """Rejects the proof of a fault between two groups if the system sent no packets there.

        The fault's own probes may then be all that crossed the link.
        """
        has_two_sides = len(context.aim) == 2
        # A fault with effects, such as a cut, counts the system's packets itself.
        if not has_two_sides or context.effects.spans or self._talk(*context.aim):
            return proof
        return Proof(False, "no traffic was seen on this link", proof.figures)

    def _target(self, view: Cluster) -> Target:
        """The target for a view. Its clients still know all nodes, but only the view's can lead."""

        def call(method: Callable[..., object], /, *arguments: object, **named: object) -> object:
            """Calls a method with the whole cluster in the place of the view."""
            return method(
                *(self.cluster if given is view else given for given in arguments), **named
            )

        def widened(real: object) -> dict[str, Any]:
            return {name: partial(call, method) for name, method in getmembers(real, ismethod)}

        own = widened(self.target) | {"statuses": partial(self._statuses, view.nodes)}
        if operator := operator_of(self.target):
            own["operator_actions"] = view_of(operator, **widened(operator))
        is_led = not self.spec.services or self.leaders & {*view.nodes}
        hidden: tuple[str, ...] = () if is_led else ("statuses",)
        return view_of(self.target, hidden, **own)

    async def _statuses(
        self, nodes: Collection[str], _: Cluster, timeout_s: float
    ) -> dict[str, NodeStatus]:
        """Returns the statuses of ``nodes``.

        A running node that clients do not call gets the role that the other nodes give it.
        """
        statuses = await cast(HasLeader, self.target).statuses(self.cluster, timeout_s)
        named_leaders = [status.leader for status in statuses.values() if status.leader in nodes]
        found = {node: status for node, status in statuses.items() if node in nodes}
        if not self.spec.services:
            return found
        for node in nodes:
            is_unasked = node not in found and not self._is_called((node,))
            if is_unasked and (await self.cluster.processes.state(node)).state == "running":
                leader = node if node in named_leaders else next(iter(named_leaders), None)
                found[node] = NodeStatus(
                    node, "leader" if node in named_leaders else "follower", 0, leader
                )
        return found
