"""Rolling upgrades: the nodes switch to another version one by one."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from harness.analysis.exits import Exited
from harness.analysis.restarts import bring_back
from harness.core.cluster import ChangesVersion
from harness.core.errors import NodeFailure
from harness.core.faults import Effect, Proof
from harness.core.operators import ChangesCommand
from harness.core.protocols import ExternalContainers, FaultContext, Resolved, Target, Variant
from harness.core.traits import TargetTraits
from harness.core.units import MILLISECOND
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, required, serving, stop
from harness.nemesis.planner import Draft, Family
from harness.nemesis.restart import SERVE_LIMIT_S, STOP_S, RollingFault
from harness.nemesis.selectors import DOWN

START_S = 0.5
"""A server that rejects its command exits within this time."""

UPGRADED = "upgraded"
"""The name of the reference count for nodes on which the new command has worked."""
FIXED = "the version of these nodes cannot be changed"


@dataclass(kw_only=True)
class UpgradeFault(RollingFault):
    """Restarts the servers with the new version in turn. With ``stays``, they keep it."""

    stays: bool = False

    limit_s = 180.0

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the background task that goes through the servers."""
        resolved = await super().begin(context)
        return Resolved(f"{' '.join(self.order)} in turn", resolved.data)

    async def _restart(self, context: FaultContext, node: str) -> None:
        self.done[node] = await _change(context, node, new=True)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that each server runs the new version.

        Servers that another fault kept down or paused were not upgraded, and are not checked.
        """
        proof = await super().prove(context)
        versions = ", ".join(sorted({str(it) for it in self.done.values()}))
        return proof.plus(f"; new version: {versions}" if proof.holds else "")

    async def end(self, context: FaultContext) -> Proof:
        """Restarts the servers with the old version in turn, unless they keep the new one."""
        await stop(self.tasks)
        if self.stays:
            return await super().end(context)
        for node in self.done:
            context.take(DOWN, (node,))
            try:
                await _change(context, node, new=False)
            except REFUSED as error:
                return Proof(False, f"{node} did not restart as the old version: {error}")
            finally:
                context.release(DOWN)
        return (await super().end(context)).plus(", with the old version")


async def _change(context: FaultContext, node: str, *, new: bool) -> str:
    """Restarts a server in a version. Returns the name of its image or program."""
    target, processes = context.target, context.cluster.processes
    if (upgraded_server := TargetTraits.of(target).upgraded_server) is None:
        return await required(processes, ChangesVersion, FIXED).change_version(node, new=new)
    commands, place = required(processes, ChangesCommand, FIXED), context.cluster.place(node)
    old, upgraded = target.server(place), upgraded_server(place)
    await commands.set_command(node, upgraded if new else old)
    try:
        if node not in context.held(DOWN):
            await _restart(context, node)
    except NodeFailure:
        if not context.claims.of(UPGRADED).by_fault:
            # The command may be wrong, which must not look like a defect of the system.
            await commands.set_command(node, old)
        raise
    context.take(UPGRADED, (node,))
    return next((it for it in upgraded.argv if it not in old.argv), upgraded.argv[0])


async def _restart(context: FaultContext, node: str) -> None:
    """Restarts a server, and waits for it. Raises NodeFailure if it exits."""
    context.effects.begin(Effect.RESTARTED, (node,))
    await context.cluster.processes.stop(node, STOP_S)

    async def serves() -> bool:
        await asyncio.sleep(START_S)
        return bool(await serving(context, (node,)))

    result = await bring_back(context.cluster, node, serves, SERVE_LIMIT_S)
    if isinstance(result, Exited):
        raise NodeFailure(f"the server exited {result.message}")


class Upgrade(Family):
    """Performs a rolling upgrade, to the version of --upgrade."""

    name = "upgrade"
    capability = "kill"
    letter = "V"
    colour = "process"
    injection = UpgradeFault
    only_default_services = True
    variants: Mapping[str, Variant] = {
        "rolling": Variant("every server in turn, and back later (the default with --compose)"),
        "forward": Variant("every server in turn, and never back (the default with --server)"),
    }
    usual = "rolling"

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        has_image = isinstance(target, ExternalContainers) and target.containers.upgrade
        if has_image or TargetTraits.of(target).upgraded_server:
            return None
        return "pass --upgrade COMMAND with --server, or --upgrade IMAGE with --compose"

    def fit_variants(self, target: Target) -> None:
        """Many servers cannot read the data of a later version, so a command does not go back."""
        self.usual = "forward" if TargetTraits.of(target).upgraded_server else "rolling"

    def possible(self, nodes: int) -> list[str]:  # noqa: ARG002
        return [self.usual]

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws the order of the nodes.

        The gaps between the restarts take half of the fault's duration. The other half is for the
        restarts themselves.
        """
        gap_ms = draft.duration_ns // MILLISECOND // (2 * len(draft.nodes))
        stays = draft.variant == "forward"
        return {"order": draft.order(), "who": "all", "gap_ms": gap_ms, "stays": stays}
