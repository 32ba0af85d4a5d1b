"""Plans the faults of a nemesis for the nodes of one aim, and refuses aims that do not fit."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import combinations
from random import Random
from typing import cast

from harness.core.aims import (
    CALLED,
    EACH,
    FILES,
    LED,
    LINKED,
    NEEDS_DISKS,
    THROUGH_CLIENTS,
    TRAFFIC,
    in_turn,
    nodes_of,
    sides_of,
)
from harness.core.errors import UsageError
from harness.core.faults import FaultStep
from harness.core.nemeses.names import FaultName, parse_fault
from harness.core.nemeses.values import FOR
from harness.core.nemesis_values import parse_values
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis, capability_of
from harness.core.traits import NemesisTraits
from harness.core.values import Value
from harness.nemesis.ranked import DRAWN_FOR_NS
from harness.nemesis.selectors import WHO


def plan_aimed(
    nemesis: Nemesis,
    name: FaultName,
    spec: RunSpec,
    rng: Random,
    load_ns: int,
    *,
    is_scripted: bool = False,
) -> tuple[FaultStep, ...]:
    """Like :meth:`Nemesis.plan`. Raises UsageError if the aim or a value does not fit the fault.

    A fault that ``is_scripted`` has the first variant by default, and may damage any node.
    """
    traits = NemesisTraits.of(nemesis)
    variant, given = parse_values(for_nodes(name, nemesis, spec), nemesis)
    of_clients = variant == traits.client_variant
    sides = sides_of(name.aim, nemesis, spec, of_clients=of_clients)
    nodes = nodes_of(sides, nemesis, spec)
    shown = str(name)
    who = ""
    if len(sides) == 2 and not traits.sees_all_services:
        if not traits.link_variants:
            raise UsageError(f"{shown}: This fault cannot hit a link. Name one service or node.")
        variant = variant or traits.link_variants[0]
        if variant not in traits.link_variants:
            known = ", ".join(traits.link_variants)
            raise UsageError(f"{shown}: A link or a single node has only the variants {known}.")
    elif sides and (len(nodes) == 1 or "+" in name.aim):
        if len(nodes) > 1 and traits.least_nodes > 2:
            raise UsageError(f"{shown}: This fault needs a whole cluster. Name one service.")
        who = "one" if len(nodes) == 1 else "all"
        variant = variant or (who if who in nemesis.variants else None)
        groups = [service.nodes for service in spec.services] or [spec.node_names]
        used = (how for key, how in nemesis.variants.items() if variant in (None, key))
        if nodes not in groups and any(how.damages for how in used) and not is_scripted:
            raise UsageError(
                f"{shown}: This fault damages data, so it must choose the node itself to keep a "
                "majority intact. Name a service or another variant, or remove the aim."
            )
    if capability_of(nemesis, variant) in NEEDS_DISKS:
        _refuse_trusted_disks(shown, nodes, spec)
    if is_scripted and not variant:
        variant = next((key for key, how in nemesis.variants.items() if not how.by_name), None)
    steps: Sequence[FaultStep] = nemesis.plan(rng, nodes, load_ns, variant, spec.intensity)
    if given or is_scripted:
        steps = [with_values(step, nemesis, given) for step in steps]
    if who and variant not in WHO:
        steps = [_at_named_nodes(step, who) for step in steps]
    is_chosen_aim = name.aim and str(name) not in spec.nemeses
    only_if = conditions(nemesis, variant) if is_chosen_aim else ()
    names_no_link = not of_clients and "/" not in name.aim
    if only_if and names_no_link and _is_named_without_aim(name.family, spec):
        only_if = _in_turn_conditions(only_if, traits)
    return tuple(
        replace(step, fault=replace(step.fault, aim=name.aim, only_if=only_if)) for step in steps
    )


def _refuse_trusted_disks(shown: str, nodes: Iterable[str], spec: RunSpec) -> None:
    """Raises UsageError if one of the nodes belongs to a service whose disk is not tested."""
    aimed = set(nodes)
    for service in spec.services:
        if not service.trusted or aimed.isdisjoint(service.nodes):
            continue
        if spec.compose and service.name not in spec.trusted:
            raise UsageError(
                f"{shown}: No data folder was found in the volumes of {service.name}. Name "
                "the folder in the container with --data."
            )
        raise UsageError(
            f"{shown}: {service.name} is trusted, so its disk is not tested. Use kill, or "
            "remove it from --trusted."
        )


def for_nodes(name: FaultName, nemesis: Nemesis, spec: RunSpec) -> FaultName:
    """A fault with the variant that the number of nodes implies. One node has only its clients."""
    if name.variant or len(spec.node_names) > 1:
        return name
    _, given = parse_values(name, nemesis)
    return name._replace(variant=NemesisTraits.of(nemesis).variant_for_one_node(given))


def _at_named_nodes(step: FaultStep, who: str) -> FaultStep:
    """A drawn selector would leave out named nodes, or wait until one of them is the leader."""
    drawn = str(step.fault.params.get("who"))
    if drawn == "all" or drawn not in WHO:  # A plug-in may give the name another meaning.
        return step
    return replace(step, fault=replace(step.fault, params={**step.fault.params, "who": who}))


def with_values(step: FaultStep, nemesis: Nemesis, given: Mapping[str, Value]) -> FaultStep:
    """A planned fault with the parameters that the user has given."""
    own = dict(given)
    for_ms = cast(int, own.pop(FOR.parameter, 0))
    params = NemesisTraits.of(nemesis).with_values(step.fault.params, own)
    return replace(step, fault=replace(step.fault, params=params, for_ms=for_ms))


def conditions(nemesis: Nemesis, variant: str | None = None) -> tuple[str, ...]:
    """What must hold at an aim that the harness has chosen, so that the fault tests something."""
    capability, traits = capability_of(nemesis, variant), NemesisTraits.of(nemesis)
    if variant == traits.client_variant:
        return (CALLED,)
    needed = {
        TRAFFIC: traits.least_nodes > 1 and not traits.sees_all_services,
        FILES: capability in NEEDS_DISKS,
        CALLED: capability in THROUGH_CLIENTS,
    }
    return tuple(condition for condition, is_needed in needed.items() if is_needed)


def _is_named_without_aim(family: str, spec: RunSpec) -> bool:
    named = (parse_fault(fault) for fault in spec.nemeses if fault not in spec.optional)
    return any(name.family == family and not name.aim for name in named)


def _in_turn_conditions(usual: tuple[str, ...], traits: NemesisTraits) -> tuple[str, ...]:
    """If the nodes of a service do not talk to each other, a fault of links cuts one off."""
    if traits.link_variants:
        return (LINKED,)
    return (*usual, LED) if TRAFFIC in usual else usual


def spread(nemesis: Nemesis, name: FaultName, spec: RunSpec) -> list[FaultName]:
    """The aims among which a fault takes turns, in order.

    If none fits, planning the result says why.
    """
    aims = _each(nemesis, name.variant, spec) if name.aim == EACH else [name.aim]
    if not name.aim and spec.services:
        aims = _without_aim(nemesis, spec)
    names = [name._replace(aim=aim) for aim in aims] or [name]
    if names == [name]:
        return names
    fitting = []
    for aimed in names:
        with suppress(UsageError):
            plan_aimed(nemesis, aimed, spec, Random(0), DRAWN_FOR_NS)
            fitting.append(aimed)
    return fitting or names[:1]


def _each(nemesis: Nemesis, variant: str | None, spec: RunSpec) -> list[str]:
    """The aims of ``@each``: all services or, for a fault of links, their pairs and clusters."""
    names = [service.name for service in spec.services]
    traits = NemesisTraits.of(nemesis)
    if not traits.link_variants or variant == traits.client_variant:
        return names
    groups = [service.name for service in spec.services if len(service.nodes) > 1]
    return [*map("/".join, combinations(names, 2)), *groups]


def _without_aim(nemesis: Nemesis, spec: RunSpec) -> list[str]:
    """The aims of a fault for which the user has named none.

    Each service is one. The empty aim stands for the default services together. It is left out if
    the fault counts on a majority.
    """
    traits = NemesisTraits.of(nemesis)
    if traits.sees_all_services or traits.only_default_services:
        return [""]
    aims = [service.name for service in in_turn(spec)]
    needs_majority = traits.least_nodes > 2 or nemesis.capability == "disk"
    if sum(service.is_default for service in spec.services) > 1 and not needs_majority:
        aims.append("")
    return aims
