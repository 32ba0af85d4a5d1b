"""Plans the faults of a nemesis for the nodes of one aim, and refuses aims that do not fit."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from itertools import combinations
from random import Random

from harness.core.aims import CALLED, EACH, FILES, NEEDS_DISKS, TRAFFIC, nodes_of, sides_of
from harness.core.errors import UsageError
from harness.core.fault_names import FaultName, fault_name
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis, capability_of
from harness.core.traits import NemesisTraits
from harness.nemesis.ranked import DRAWN_FOR_NS

THROUGH_CLIENTS = ("answers", "snapshot")
"""The capabilities of faults that need a client at the node."""


def plan_aimed(
    nemesis: Nemesis, name: FaultName, spec: RunSpec, rng: Random, load_ns: int
) -> tuple[FaultStep, ...]:
    """Like :meth:`Nemesis.plan`. Raises UsageError if the aim does not fit the fault."""
    traits, variant = NemesisTraits.of(nemesis), name.variant
    sides, shown = sides_of(name.aim, nemesis, spec), fault_name(str(name))
    nodes = nodes_of(sides, nemesis, spec)
    if len(sides) == 2 and not traits.sees_all_services:
        if not traits.link_variants:
            raise UsageError(f"{shown}: This fault cannot hit a link. Name one service or node.")
        if (variant := variant or traits.link_variants[0]) not in traits.link_variants:
            known = ", ".join(traits.link_variants)
            raise UsageError(f"{shown}: A link or a single node has only the variants {known}.")
    elif sides and len(nodes) == 1:
        variant = variant or ("one" if "one" in nemesis.variants else None)
        groups = [service.nodes for service in spec.services] or [spec.node_names]
        used = (how for key, how in nemesis.variants.items() if variant in (None, key))
        if nodes not in groups and any(how.damages for how in used):
            raise UsageError(
                f"{shown}: This fault damages data, so it must choose the node itself to keep a "
                "majority intact. Name a service or another variant, or remove the aim."
            )
    for service in spec.services if capability_of(nemesis, variant) in NEEDS_DISKS else ():
        if service.trusted and {*service.nodes} & {*nodes}:
            raise UsageError(
                f"{shown}: {service.name} is trusted, so its disk is not tested. Use kill, or "
                "remove it from --trusted."
            )
    steps = nemesis.plan(rng, nodes, load_ns, variant, spec.intensity)
    only_if = conditions(nemesis, variant) if name.aim and str(name) not in spec.nemeses else ()
    return tuple(
        replace(step, fault=replace(step.fault, aim=name.aim, only_if=only_if)) for step in steps
    )


def conditions(nemesis: Nemesis, variant: str | None = None) -> tuple[str, ...]:
    """What must hold at an aim that the harness has chosen, so that the fault tests something."""
    capability, traits = capability_of(nemesis, variant), NemesisTraits.of(nemesis)
    needed = {
        TRAFFIC: traits.least_nodes > 1 and not traits.sees_all_services,
        FILES: capability in NEEDS_DISKS,
        CALLED: capability in THROUGH_CLIENTS,
    }
    return tuple(filter(needed.get, needed))


def spread(nemesis: Nemesis, name: FaultName, spec: RunSpec) -> list[FaultName]:
    """The aims among which a fault takes turns. If none fits, planning the result says why.

    A fault without an aim gets one service at a time if it counts on a majority.
    """
    traits, aims = NemesisTraits.of(nemesis), list[str]()
    if name.aim == EACH:
        aims = [service.name for service in spec.services]
        if traits.link_variants:
            groups = [service.name for service in spec.services if len(service.nodes) > 1]
            aims = [*map("/".join, combinations(aims, 2)), *groups]
    elif not name.aim and (traits.least_nodes > 2 or nemesis.capability == "disk"):
        aims = [service.name for service in spec.services if service.is_default]
    names, fitting = [name._replace(aim=aim) for aim in aims], []
    for aimed in names:
        with suppress(UsageError):
            plan_aimed(nemesis, aimed, spec, Random(0), DRAWN_FOR_NS)
            fitting.append(aimed)
    return fitting or names[:1] or [name]
