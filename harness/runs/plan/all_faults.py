"""Which nemeses ``--nemesis all`` stands for, and why it leaves out the others."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from harness.core.fault_names import fault_name
from harness.core.plan import RunSpec
from harness.core.traits import NemesisTraits
from harness.nemesis.selectors import minority
from harness.runs.plan import plugins
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.system import System


def can_damage(name: str) -> bool:
    """Whether a nemesis has a variant that changes synced data."""
    return any(variant.damages for variant in plugins.nemesis(name).variants.values())


def why_left_out(name: str, spec: RunSpec, system: System) -> str | None:
    """Why ``all`` leaves out a nemesis, and how to get it. None if it does not."""
    nemesis = plugins.nemesis(name)
    if (least := NemesisTraits.of(nemesis).least_nodes) > len(spec.node_names):
        return f"use at least {least} nodes"
    # A new method of the client does not help if the runtime lacks the fault.
    if refusal := system.refusal(name):
        refusal = system.runtime.lacks(nemesis.capability) or refusal
        return refusal.removeprefix(f"target {system.target.name}: ")
    if all(it.by_name for it in nemesis.variants.values()) or (
        NemesisTraits.of(nemesis).by_name_on_real_nodes and not system.simulated
    ):
        return "used only if --nemesis names it"
    if not can_plan(replace(spec, from_all=()), (name,)):
        return "use more nodes, or raise --time-limit"
    return None


def left_out_notes(spec: RunSpec, system: System) -> Iterator[str]:
    """A line for each reason why ``all`` has left out nemeses."""
    used, names = dict(map(variant_of, spec.nemeses)), defaultdict[str, list[str]](list)
    for name in plugins.found("nemeses"):
        if name not in used and (why := why_left_out(name, spec, system)):
            names[why].append(fault_name(name))
    if "disk" in spec.optional and minority(len(spec.node_names)):
        names["if the system promises to survive it, pass --nemesis all,disk"] = ["damaged data"]
    for why, some in names.items():
        yield f"all leaves out {', '.join(some)}: {why}"
