"""Nemesis example: pauses servers for short times, as a garbage collector does.

harness run --plugin example.py --nemesis example
"""

import asyncio
from dataclasses import dataclass

from harness.core.faults import Proof
from harness.core.protocols import FaultContext, Resolved
from harness.core.values import Value
from harness.nemesis.faults import state_of, stop
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import PAUSED, WHO, ServerFault


@dataclass(kw_only=True)
class ExampleFault(ServerFault):
    """Pauses servers for ``pause_ms``, lets them run for the same time, and repeats this."""

    pause_ms: int

    async def begin(self, context: FaultContext) -> Resolved:
        """Selects the servers, and starts the background task."""
        await self.select(context, ("running",), PAUSED)
        self.pauses = 0
        self.tasks.append(asyncio.create_task(self._pause_repeatedly(context)))
        # The harness records each kill, pause and cut as an effect (docs/extending.md). Pass
        # other effects here, such as Effect.CONFINED if all other nodes must keep serving.
        return self.resolved(f"paused repeatedly for {self.pause_ms} ms")

    async def _pause_repeatedly(self, context: FaultContext) -> None:
        processes = context.cluster.processes
        while True:
            for node in self.nodes:
                await processes.pause(node)
                self.pauses += await state_of(context, node) == "stopped"
            await asyncio.sleep(self.pause_ms / 1000)
            for node in self.nodes:
                await processes.resume(node)
            await asyncio.sleep(self.pause_ms / 1000)

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Reports how many pauses took effect, not how many were requested."""
        return Proof(self.pauses > 0, f"{self.pauses} pauses")

    async def end(self, context: FaultContext) -> Proof:
        """Undoes the fault, even if ``begin`` failed halfway."""
        await stop(self.tasks)
        for node in self.nodes:
            await context.cluster.processes.resume(node)
        context.release(PAUSED)
        paused = [node for node in self.nodes if await state_of(context, node) == "stopped"]
        return Proof(not paused, f"still paused: {' '.join(paused)}" if paused else "all run")


class Example(Family):
    """Pauses servers for short times, again and again."""

    name = "example"
    capability = "pause"
    colour = "process"
    variants = WHO
    injection = ExampleFault

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Chooses the parameters of one fault.

        Use only ``draft.rng`` for random choices, so that a seed repeats the run.
        """
        pause_ms = draft.rng.randint(20, 400)
        return {"who": draft.variant, "order": draft.order(), "pause_ms": pause_ms}
