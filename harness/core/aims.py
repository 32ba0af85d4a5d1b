"""Which nodes the aim of a fault stands for, as in ``kill@worker`` or ``partition@api/db``."""

from __future__ import annotations

from itertools import chain

from harness.core.errors import UsageError, unknown
from harness.core.fault_names import parse_fault
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.traits import NemesisTraits

EACH = "each"
"""The aim that gives each service, or each link between services, its turn."""
NEEDS_DISKS = frozenset({"disk", "power", "io"})
"""Faults that are possible only if the harness provides the file system for the nodes' data."""
TRAFFIC, FILES, CALLED = "traffic", "files", "called"
"""Conditions for ``FaultSpec.only_if``: the nodes talk to each other, write files, have clients."""

Sides = tuple[tuple[str, ...], ...]


def takes_turns(spec: RunSpec) -> bool:
    """Whether the harness chooses aims. Then the plan has more faults than the run has time for."""
    has_each = any(parse_fault(name).aim == EACH for name in spec.nemeses)
    return bool(spec.services and (spec.optional or has_each))


def sides_of(aim: str, nemesis: Nemesis, spec: RunSpec) -> Sides:
    """One group of nodes, or the two groups whose links a fault hits. Empty for the whole system.

    Raises:
        UsageError: a name is unknown, or the aim is not well formed.
    """
    traits = NemesisTraits.of(nemesis)
    known = {service.name: service.nodes for service in spec.services}
    known |= {node: (node,) for node in spec.node_names if node not in known}
    names = aim.split("/") if aim else []
    for name in names:
        if name not in known:
            raise unknown("service or node", name, known)
    sides = tuple(known[name] for name in names)
    if len(sides) > 2 or len({*chain(*sides)}) < sum(map(len, sides)):
        raise UsageError(f"@{aim} is no link. Name two different services or nodes.")
    if traits.sees_all_services or not (sides or spec.services):
        return sides
    if not sides:
        default = [service for service in spec.services if service.is_default]
        if nemesis.capability in NEEDS_DISKS:
            default = [service for service in default if not service.trusted] or default
        sides = (tuple(node for service in default for node in service.nodes),)
    is_single = sum(map(len, sides)) == 1
    return cutting_off(sides[0][0], spec) if is_single and traits.link_variants else sides


def cutting_off(node: str, spec: RunSpec) -> Sides:
    """A node on one side, and all others on the other side."""
    return (node,), tuple(other for other in spec.node_names if other != node)


def nodes_of(sides: Sides, nemesis: Nemesis, spec: RunSpec) -> tuple[str, ...]:
    """The nodes that a fault sees."""
    is_whole = NemesisTraits.of(nemesis).sees_all_services or not sides
    return spec.node_names if is_whole else tuple(chain(*sides))
