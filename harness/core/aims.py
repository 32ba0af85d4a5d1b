"""Which nodes the aim of a fault stands for, as in ``kill@worker`` or ``partition@api/db``.

If a service ``db`` has the nodes ``db`` and ``db2``, then ``@db`` is the service. Beside another of
its nodes, as in ``@db/db2``, ``db`` is the node.

If the links within a service carry no traffic, ``partition@db`` cuts off one of its nodes.
``kill@each`` hits each service in turn.
"""

from __future__ import annotations

from itertools import chain, permutations

from harness.core.cluster.services import Service, data_services
from harness.core.errors import UsageError, unknown
from harness.core.faults import FaultSpec
from harness.core.nemeses.names import parse_fault
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits

EACH = "each"
"""The aim that gives each service, or each link between services, its turn."""
NEEDS_DISKS = frozenset({"disk", "power", "io"})
"""Faults that are possible only if the harness provides the file system for the nodes' data."""
TRAFFIC, FILES, CALLED = "traffic", "files", "called"
"""Conditions for ``FaultSpec.only_if``: the nodes talk to each other, write files, have clients."""
LINKED, LED = "linked", "led"
"""Further conditions: the nodes talk to any node, and no other service has all known leaders."""
THROUGH_CLIENTS = ("answers", "snapshot")
"""The capabilities of faults that need a client at the node."""

Sides = tuple[tuple[str, ...], ...]


def takes_turns(spec: RunSpec) -> bool:
    """Whether the harness chooses aims. Then the plan has more faults than the run has time for."""
    is_open = any(parse_fault(name).aim in ("", EACH) for name in spec.nemeses)
    return bool(spec.services and is_open)


def by_priority(spec: RunSpec) -> list[Service]:
    """Sorts the services: first those that clients call, then those that hold data.

    Among equal ones, a service with several nodes comes first.
    """
    holders = data_services(spec.services)
    return sorted(
        spec.services,
        key=lambda service: (
            not service.serves_clients,
            service not in holders,
            len(service.nodes) <= 1,
        ),
    )


def in_turn(spec: RunSpec) -> list[Service]:
    """The services that a named fault without an aim hits, in order.

    Those of ``--trusted`` are left out, unless they have all the data.
    """
    holders = data_services(spec.services)
    spared = {*spec.trusted}
    if all(service.name in spared for service in holders):
        spared -= {service.name for service in holders}
    return [service for service in by_priority(spec) if service.name not in spared]


def names_in(aim: str) -> list[str]:
    """The services and nodes that an aim such as ``n1+n2/db`` names."""
    return aim.replace("+", "/").split("/") if aim else []


def means_node(service: Service, aim: str) -> bool:
    """Whether the name of a service stands for its node with the same name, as in ``db/db2``.

    That is the only possible meaning if the aim also names another node of the service.
    """
    others = {*service.nodes} - {service.name}
    return service.name in service.nodes and not others.isdisjoint(names_in(aim))


def hits_clients(fault: FaultSpec, nemesis: Nemesis) -> bool:
    """Whether a planned fault hits the links between the clients and its nodes."""
    variant = NemesisTraits.of(nemesis).client_variant
    return bool(variant) and variant in fault.params.values()


def sides_hit(fault: FaultSpec, nemesis: Nemesis, spec: RunSpec) -> Sides:
    """Like :func:`sides_of`, for a planned fault."""
    return sides_of(fault.aim, nemesis, spec, of_clients=hits_clients(fault, nemesis))


def sides_of(aim: str, nemesis: Nemesis, spec: RunSpec, *, of_clients: bool = False) -> Sides:
    """One group of nodes, or the two groups whose links a fault hits. Empty for the whole system.

    A fault ``of_clients`` has the clients as its other side, so it gets only one group.

    Raises:
        UsageError: a name is unknown, or the aim is not well formed.
    """
    traits = NemesisTraits.of(nemesis)
    sides = _named_sides(aim, nemesis, spec)
    if of_clients and len(sides) > 1:
        raise UsageError(f"@{aim}: The clients are one side of the link. Name only the other side.")
    if traits.sees_all_services:
        return sides
    if not sides:
        if not spec.services:
            return ()
        sides = (_default_side(nemesis, spec),)
    if of_clients or len(sides) > 1 or not traits.link_variants:
        return sides
    # A fault of links cuts off a single node, or a group such as n1+n2, from all other nodes.
    side = sides[0]
    is_joined_group = "+" in aim and len(side) < len(spec.node_names)
    return cutting_off(side, spec) if len(side) == 1 or is_joined_group else sides


def _default_side(nemesis: Nemesis, spec: RunSpec) -> tuple[str, ...]:
    """The nodes that a fault without an aim hits. Disk faults spare the trusted services."""
    services = [service for service in spec.services if service.is_default]
    if nemesis.capability in NEEDS_DISKS:
        services = [service for service in services if not service.trusted] or services
    return tuple(node for service in services for node in service.nodes)


def _named_sides(aim: str, nemesis: Nemesis, spec: RunSpec) -> Sides:
    """The nodes of each side that an aim names. Raises UsageError if it is not well formed."""
    nodes_by_name = {
        service.name: service.nodes for service in spec.services if not means_node(service, aim)
    }
    nodes_by_name |= {node: (node,) for node in spec.node_names if node not in nodes_by_name}
    for name in names_in(aim):
        if name not in nodes_by_name:
            if (port := name.partition(":")[2]).isdigit():
                raise UsageError(f"@{aim}: A port is a value, as in partition:port={port}.")
            if name and name == NemesisTraits.of(nemesis).client_variant:
                example = f"{nemesis.name}:{name}@{spec.node_names[0]}"
                raise UsageError(f"@{aim}: The clients are a variant, as in {example}.")
            raise unknown("service or node", name, nodes_by_name)
    written_sides = aim.split("/") if aim else []
    sides = tuple(
        tuple(node for name in side.split("+") for node in nodes_by_name[name])
        for side in written_sides
    )
    for name, node in permutations(dict.fromkeys(names_in(aim)), 2):
        if node in nodes_by_name[name]:
            raise UsageError(
                f"@{aim} names {node} twice, because {name} is the service of "
                f"{', '.join(nodes_by_name[name])}. Name single nodes."
            )
    repeats_node = len({*chain(*sides)}) < sum(map(len, sides))
    if len(sides) > 2 or repeats_node:
        raise UsageError(f"@{aim} is no link. Name two different services or nodes.")
    return sides


def cutting_off(nodes: tuple[str, ...], spec: RunSpec) -> Sides:
    """These nodes on one side, and all others on the other side."""
    return nodes, tuple(other for other in spec.node_names if other not in nodes)


def nodes_of(sides: Sides, nemesis: Nemesis, spec: RunSpec) -> tuple[str, ...]:
    """The nodes that a fault sees."""
    is_whole = NemesisTraits.of(nemesis).sees_all_services or not sides
    return spec.node_names if is_whole else tuple(chain(*sides))
