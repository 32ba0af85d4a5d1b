"""The fault of a walk that stops servers."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from harness.core.cluster import Supervised, WipesData
from harness.core.faults import Effect, Proof
from harness.core.operators import ChangesCommand, operator_of
from harness.core.protocols import FaultContext, Resolved, harness_files
from harness.nemesis.faults import having, let_go, on_all, required, state_of
from harness.nemesis.selectors import DOWN, PAUSED
from harness.nemesis.servers import crash
from harness.nemesis.walk.ways import EMPTY, PAUSE, POWER, STOP, WAYS

STOP_S = 3.0


@dataclass(kw_only=True)
class Absence:
    """Keeps servers paused or down. ``leader`` is the leader before the fault, if it is known."""

    nodes: tuple[str, ...]
    way: str
    leader: str = ""

    async def begin(self, context: FaultContext) -> Resolved:
        await on_all(partial(self._stop, context), self.nodes, "not stopped")
        words = f"{' '.join(self.nodes)} {WAYS[self.way].words}"
        if self.leader in self.nodes:
            words += f" (leader was {self.leader})"
        return Resolved(words, {"nodes": self.nodes}, effects=having(self.nodes, Effect.CONFINED))

    async def _stop(self, context: FaultContext, node: str) -> None:
        processes = context.cluster.processes
        if self.way == PAUSE:
            context.take(PAUSED, (node,))
            await processes.pause(node)
        elif self.way == STOP:
            context.take(DOWN, (node,))
            await processes.stop(node, STOP_S)
        else:
            await crash(context, node, power=self.way == POWER)
        if self.way == EMPTY:
            why = "these nodes cannot return with an empty disk"
            if (operator := operator_of(context.target)) and operator.rejoins_empty:
                command = operator.rejoining(context.cluster.place(node))
                await required(processes, ChangesCommand, why).set_command(node, command)
            await required(processes, WipesData, why).wipe(node, harness_files(context.target))

    async def prove(self, context: FaultContext) -> Proof:
        wanted = "stopped" if self.way == PAUSE else "gone"
        running = [node for node in self.nodes if await state_of(context, node) != wanted]
        processes = context.cluster.processes
        if running and isinstance(processes, Supervised) and not processes.keeps_down:
            return Proof(True, f"{' '.join(running)} ended, and restarted automatically")
        if running:
            return Proof(False, f"{' '.join(running)} ran before the fault ended")
        return Proof(True, f"{' '.join(self.nodes)} did not run")

    async def end(self, context: FaultContext) -> Proof:
        """Does not wait for the nodes to serve, because they may have no majority."""
        processes = context.cluster.processes
        if self.way == PAUSE:
            await on_all(
                partial(let_go, context, PAUSED, processes.resume), self.nodes, "not resumed"
            )
            return Proof(True, "resumed")
        await on_all(partial(let_go, context, DOWN, processes.start), self.nodes, "not restarted")
        return Proof(True, "restarted")
