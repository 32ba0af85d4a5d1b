"""Rolling upgrades: the nodes switch to another version one by one, and later back."""

from __future__ import annotations

from collections.abc import Mapping

from harness.core.cluster import ChangesVersion
from harness.core.faults import Proof
from harness.core.protocols import ExternalContainers, FaultContext, Resolved, Target, Variant
from harness.core.units import MILLISECOND
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, required, stop
from harness.nemesis.planner import Draft, Family
from harness.nemesis.restart import RollingFault


class UpgradeFault(RollingFault):
    """Restarts the servers with the new version, one after the other."""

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
        """Restarts the servers with the old version, one after the other."""
        await stop(self.tasks)
        for node in self.done:
            try:
                await _change(context, node, new=False)
            except REFUSED as error:
                return Proof(False, f"{node} did not restart as the old version: {error}")
        return (await super().end(context)).plus(", with the old version")


async def _change(context: FaultContext, node: str, *, new: bool) -> str:
    why = "the version of these nodes cannot be changed"
    processes = required(context.cluster.processes, ChangesVersion, why)
    return await processes.change_version(node, new=new)


class Upgrade(Family):
    """Upgrades the nodes one by one to another version (--upgrade IMAGE), and back at the end."""

    name = "upgrade"
    capability = "kill"
    letter = "V"
    colour = "process"
    injection = UpgradeFault
    variants: Mapping[str, Variant] = {"rolling": Variant("every server in turn")}

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        if isinstance(target, ExternalContainers) and target.containers.upgrade:
            return None
        return "an upgrade needs --compose FILE and --upgrade IMAGE"

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws the order of the nodes.

        The gaps between the restarts take half of the fault's duration. The other half is for the
        restarts themselves.
        """
        gap_ms = draft.duration_ns // MILLISECOND // (2 * len(draft.nodes))
        return {"order": draft.order(), "who": "all", "gap_ms": gap_ms}
