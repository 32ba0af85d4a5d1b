"""Which nemeses ``--nemesis all`` stands for, and why it leaves out the others."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from harness.core.aims import EACH, NEEDS_DISKS
from harness.core.plan import RunSpec
from harness.core.protocols import HasLeader, capability_of
from harness.core.traits import NemesisTraits
from harness.nemesis.selectors import minority
from harness.runs.plan import plugins
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.system import System


def can_damage(name: str) -> bool:
    """Whether a nemesis has a variant that changes synced data."""
    return any(variant.damages for variant in plugins.nemesis(name).variants.values())


def loses_unsynced(fault: str) -> bool:
    """Whether a fault such as ``crash`` or ``crash:kill`` declares that it loses unsynced data."""
    family, variant = variant_of(fault)
    if family not in plugins.found("nemeses"):
        return False
    nemesis = plugins.nemesis(family)
    declared = nemesis.variants[variant].loses_unsynced if variant else None
    return NemesisTraits.of(nemesis).loses_unsynced if declared is None else declared


def spares_servers(fault: str) -> bool:
    """Whether a fault names a variant that declares that it stops no server."""
    family, variant = variant_of(fault)
    return bool(variant and plugins.nemesis(family).variants[variant].spares_servers)


def needs_disks(fault: str) -> bool:
    """Whether a fault works only on the file system that the harness provides."""
    family, variant = variant_of(fault)
    nemesis = plugins.nemesis(family)
    needed = capability_of(nemesis, variant), *NemesisTraits.of(nemesis).also_needs
    return not NEEDS_DISKS.isdisjoint(needed)


def needs_files(fault: str) -> bool:
    """Whether a fault acts on the servers' files."""
    family, variant = variant_of(fault)
    if family not in plugins.found("nemeses"):
        return False
    return capability_of(plugins.nemesis(family), variant) in NEEDS_DISKS or loses_unsynced(fault)


def has_cluster(spec: RunSpec, system: System) -> bool:
    """Whether the options suggest that elections and replication are under test."""
    default = [service for service in spec.services if service.is_default and not service.trusted]
    is_store = isinstance(system.target, HasLeader) or (
        len(default) == 1 and not system.application
    )
    return not spec.services or (is_store and any(len(service.nodes) > 2 for service in default))


def suits_services(name: str, spec: RunSpec, system: System) -> bool:
    """False for the faults of clusters and their operators if the services form no cluster."""
    nemesis = plugins.nemesis(name)
    is_general = NemesisTraits.of(nemesis).least_nodes < 3
    is_general &= not nemesis.unfit(system.target, simulated=system.simulated)
    return is_general or has_cluster(spec, system)


def why_impossible(name: str, spec: RunSpec, system: System) -> str | None:
    """Why a nemesis does not work even if the user names it. None if it works."""
    nemesis = plugins.nemesis(name)
    if (least := NemesisTraits.of(nemesis).least_nodes) > len(spec.node_names):
        return f"use at least {least} nodes"
    # A new method of the client does not help if the runtime lacks the fault.
    if refusal := system.refusal(name):
        refusal = system.runtime.lacks(nemesis.capability) or refusal
        return refusal.removeprefix(f"target {system.target.name}: ")
    return None


def why_left_out(name: str, spec: RunSpec, system: System) -> str | None:
    """Why ``all`` leaves out a nemesis, and how to get it. None if it does not."""
    if why := why_impossible(name, spec, system):
        return why
    nemesis = plugins.nemesis(name)
    if spec.services and NemesisTraits.of(nemesis).sees_all_services:
        return None
    if nemesis.capability in NEEDS_DISKS and {one.trusted for one in spec.services} == {True}:
        return "all services are trusted"
    is_only_by_name = all(variant.by_name for variant in nemesis.variants.values())
    if is_only_by_name or (
        NemesisTraits.of(nemesis).by_name_on_real_nodes and not system.simulated
    ):
        return "used only if --nemesis names it"
    if spec.services:  # A longer load only repeats the turns of the services, and is slow to plan.
        name = f"{name}@{EACH}"
        spec = replace(spec, time_limit_s=min(spec.time_limit_s, 10))
    if not can_plan(replace(spec, from_all=()), (name,)):
        return "use more nodes, or raise --time-limit"
    return None


def left_out_notes(spec: RunSpec, system: System) -> Iterator[str]:
    """A line for each reason why ``all`` has left out nemeses."""
    used = dict(map(variant_of, spec.nemeses))
    by_reason = defaultdict[str, list[str]](list)
    for name in plugins.found("nemeses"):
        if name in used or not suits_services(name, spec, system):
            continue
        if why := why_left_out(name, spec, system):
            by_reason[why].append(name)
    if "disk" in spec.optional and minority(len(spec.node_names)) and has_cluster(spec, system):
        advice = "if the system promises to survive it, pass --nemesis all,disk"
        by_reason[advice] = ["damaged data"]
    for why, names in by_reason.items():
        yield f"all leaves out {', '.join(names)}: {why}"
