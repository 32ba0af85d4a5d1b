"""Describes a prepared run for ``--dry-run``.

Nothing is planned here. The faults are those of the run's plan, and the commands come from the
same calls of the target and the runtime with which the engine starts the servers.

A dry run still imports the client, and asks Compose to read its files. With ``--hosts``,
it inspects the machines over SSH. With ``--runtime vm``, it unpacks the images of a Compose file.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from harness.core import aims
from harness.core.cluster import Place
from harness.core.cluster.services import service_names
from harness.core.faults import FaultStep
from harness.core.nemeses.names import FOR_RUN, FaultName, parse_fault
from harness.core.nemeses.values import FOR
from harness.core.nemesis_values import parse_values, shown_values
from harness.core.protocols import ExternalContainers, Nemesis
from harness.core.results.outline import FaultOutline, Launch, NodeOutline, RunOutline
from harness.core.traits import NemesisTraits, RuntimeTraits
from harness.core.units import SECOND
from harness.engine.set_up import provision_for
from harness.nemesis.selectors import WHO
from harness.privacy.public import public, public_launch, redactor_for
from harness.reports.words import options_line, run_command
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import suits_services, why_impossible
from harness.runs.plan.hosting import Servers
from harness.runs.plan.prepare import SystemRun
from harness.store.layout import NODES
from harness.store.run import run_path

_CONDITIONS = {
    aims.TRAFFIC: "they exchange packets",
    aims.LINKED: "they exchange packets with any node",
    aims.FILES: "they write files",
    aims.CALLED: "clients call them",
    aims.LED: "no other service has all leaders",
}


def outline_of(run: SystemRun, out: Path) -> RunOutline:
    """What a run would start and inject, if its folder were in ``out``."""
    plan, spec = run.plan, run.plan.spec
    redactor, services = redactor_for(spec), service_names(spec.services)
    folder = run_path(out, spec, "<time>").resolve()
    launches = _launches(run, folder / NODES)
    return RunOutline(
        summary=options_line(plan),
        command=run_command(plan),
        system=spec.target,
        runtime=plan.runtime,
        seed=spec.seed,
        time_limit_s=spec.time_limit_s,
        folder=str(folder),
        nodes=tuple(
            NodeOutline(
                node=node,
                service=services.get(node, ""),
                called=None if _finds_entry(run) else node in plan.called_nodes,
                launch=public_launch(launches.get(node, Launch()), redactor),
            )
            for node in plan.nodes
        ),
        notes=public((*plan.notes, *_notes(run)), redactor),
        services=tuple(
            {"name": one.name, "nodes": one.nodes, "after": one.after, "trusted": one.trusted}
            for one in spec.services
        ),
        faults=tuple(_fault(step, run) for step in (*plan.lasting.steps, *plan.schedule)),
        checks=plan.checkers,
    )


def _finds_entry(run: SystemRun) -> bool:
    return len(run.plan.spec.services) > 1 and not run.plan.spec.entry


def _notes(run: SystemRun) -> Iterator[str]:
    if run.plan.searches_crashes:
        yield "the run records the servers' writes, and then tries the states that a crash leaves"


def unknown_of(run: SystemRun) -> Iterator[str]:
    """What only the start of a run shows."""
    if _finds_entry(run):
        yield "which services answer the client. They get the load and the first faults (--entry)."
    if run.plan.spec.compose and run.plan.spec.services:
        yield "which containers are jobs or join another service. The faults then follow this."


def untested_of(run: SystemRun) -> Iterator[str]:
    """The faults that do not work with this system, with a line for each reason."""
    spec = run.plan.spec
    if "all" in run.system.spec.asked_nemeses:
        return  # The notes of the plan have them.
    by_reason = defaultdict[str, list[str]](list)
    for name in plugins.found("nemeses"):
        if not suits_services(name, spec, run.system):
            continue
        if why := why_impossible(name, spec, run.system):
            by_reason[why].append(name)
    for why, names in by_reason.items():
        yield public(f"{', '.join(names)}: {why}", redactor_for(spec))


def _launches(run: SystemRun, folder: Path) -> Mapping[str, Launch]:
    """How each node would start, by its name. Empty for servers without a known command."""
    runtime, target, spec = RuntimeTraits.of(run.runtime), run.target, run.plan.spec
    if isinstance(target, ExternalContainers) and not spec.server:
        return runtime.launches(target.containers, run.plan.nodes)
    if run.simulated or run.system.servers not in (Servers.BUILT_IN, Servers.COMMAND):
        return {}

    def launch(place: Place) -> Launch:
        server = target.server(place)
        found = Launch(place.addresses[place.node], data=(f"{place.home}/data",))
        if spec.is_embedded:  # Its process is the harness's own, and tells the user nothing.
            return found
        return replace(found, command=tuple(server.argv), environment=dict(server.env))

    return {place.node: launch(place) for place in runtime.places(provision_for(run, folder, ""))}


def _fault(step: FaultStep, run: SystemRun) -> FaultOutline:
    """Describes one planned fault."""
    fault, spec = step.fault, run.plan.spec
    nemesis = run.nemeses[fault.kind]
    names = (name for name in map(parse_fault, spec.nemeses) if name.family == fault.kind)
    named_variants = {parse_values(name, nemesis)[0] for name in names}
    duration = (f"for={FOR.unit.show(fault.for_ms)}",) if fault.for_ms else ()
    if step in run.plan.lasting.steps:
        named_variants, duration = set(), (FOR_RUN,)
        spec = spec if fault.aim else replace(spec, services=())
    # A plan has only parameters. One of them names the variant, unless the variant changes others.
    drawn = [value for value in map(str, fault.params.values()) if value in nemesis.variants]
    only_named = named_variants.pop() if len(named_variants) == 1 else None
    variant = only_named or (drawn[0] if drawn else None)
    sides = aims.sides_hit(fault, nemesis, spec)
    is_link = len(sides) == 2 and not NemesisTraits.of(nemesis).sees_all_services
    hits = _hits(nemesis, [variant, *drawn[:1]], str(fault.params.get("who")))
    return FaultOutline(
        id=step.id,
        fault=str(FaultName(fault.kind, variant, fault.aim)),
        at_s=step.at_ns / SECOND,
        duration_s=step.duration_ns / SECOND,
        hits="the links" if is_link else hits,
        among=sides or (run.plan.nodes,),
        values=shown_values(fault.params, nemesis) + duration,
        only_if=tuple({_CONDITIONS.get(needed, needed): None for needed in fault.only_if}),
    )


def _hits(nemesis: Nemesis, variants: list[str | None], who: str) -> str:
    """What a fault hits, in the words of its variants and its selector, or else of its nemesis."""
    described = [nemesis.variants[variant].words for variant in variants if variant]
    if who in WHO and who not in variants:
        described.append(WHO[who].words)
    return "; ".join(dict.fromkeys(described)) or (nemesis.__doc__ or "").partition("\n")[0]
