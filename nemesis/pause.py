"""Servers that are paused (SIGSTOP) and resumed (SIGCONT), all at once or in turn.

Another fault may kill a paused server, which then restarts unpaused. The pause still counts as
effective, because the server was seen to be paused.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from harness.core.capabilities.threads import THREADS
from harness.core.errors import EnvironmentFailure
from harness.core.faults import SILENT, Effect, FaultSpec, Proof
from harness.core.features import thread_faults
from harness.core.protocols import Fault, FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND
from harness.core.util.clock import here
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    in_state,
    let_go,
    on_all,
    one_by_one,
    read,
    reasons,
    until,
)
from harness.nemesis.kill import Kill
from harness.nemesis.planner import Draft, Story
from harness.nemesis.restart import SIGNAL_LIMIT_S, RollingFault, paused_or_gone
from harness.nemesis.selectors import PAUSED, WHO, ServerFault

UNDO_LIMIT_S = 10.0


class PauseFault(ServerFault):
    """Pauses servers, and resumes them when it ends."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.tried: dict[str, None] = {}
        """All nodes that were sent SIGSTOP, in order."""
        self.stopped: dict[str, int | None] = {}
        """Node → the id of the process that was paused."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Pauses running servers. If another fault kills all of them meanwhile, pauses others.

        Raises:
            EnvironmentFailure: no server could be paused.
        """
        for _ in range(3):
            await self.select(context, ("running",), PAUSED)
            self.tried |= dict.fromkeys(self.nodes)
            self.hit_ns = here().monotonic_ns()
            failed = await on_all(context.cluster.processes.pause, self.nodes)
            for node in self.nodes:
                if not await until(partial(paused_or_gone, context, node), SIGNAL_LIMIT_S):
                    why = reasons({node: failed[node]}) if node in failed else f"{node} still runs"
                    raise EnvironmentFailure(f"not paused: {why}")
                state = await context.cluster.processes.state(node)
                if state.state == "stopped":
                    self.stopped[node] = state.pid
            if self.stopped:
                self.nodes = tuple(self.stopped)
                return self.resolved("SIGSTOP", Effect.CONFINED)
        raise EnvironmentFailure("not paused: another fault killed every selected server")

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that each server is still paused, or was killed meanwhile."""
        awake, paused = list[str](), list[str]()
        for node, pid in self.stopped.items():
            state = await context.cluster.processes.state(node)
            if state.pid == pid:
                (paused if state.state == "stopped" else awake).append(node)
        figures = {"pids": freeze(self.stopped)}
        if awake:
            return Proof(False, f"{' '.join(awake)} resumed before the fault ended", figures)
        figures[SILENT] = tuple(paused)
        return Proof(True, f"paused: {' '.join(self.stopped)}", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Resumes the servers. Checks that none is paused any more."""
        resume = partial(let_go, context, PAUSED, context.cluster.processes.resume)
        failed = await one_by_one(resume, self.tried, self.gap_ms)
        context.release(PAUSED)

        async def still_paused() -> list[str]:
            free = [node for node in self.tried if node not in context.held(PAUSED)]
            return await in_state(context, free, "stopped")

        rest = await until(still_paused, UNDO_LIMIT_S, none=True)
        if rest:
            why = reasons(failed) or "SIGCONT had no effect"
            return Proof(False, f"{' '.join(rest)} still paused: {why}")
        return Proof(True, "no server is paused")


class Pause(Kill):
    """Pauses servers (SIGSTOP). By default, every second pause hits the leader."""

    name = capability = "pause"
    letter = "Z"
    stories: Mapping[str, Story] = {"leader": Story.LEADER_PAUSED, "all": Story.ALL_PAUSED}
    variants: Mapping[str, Variant] = {
        **WHO,
        "rolling": Variant("one server after the other", by_name=True),
        THREADS: Variant(
            "single threads are held at functions, to find races", by_name=True, at_functions=True
        ),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws the same parameters as a kill.

        With ``rolling``, the servers are paused one by one. The fault's duration is divided equally
        among them. Each server is paused for 30 to 80 % of its part.
        """
        if draft.variant == THREADS:
            return {"how": THREADS, "order": draft.order(), "seed": draft.rng.getrandbits(30)}
        if draft.variant != "rolling":
            return super().draw(draft)
        turn_ms = draft.duration_ns // MILLISECOND // len(draft.nodes)
        pause_ms = round(turn_ms * draft.rng.uniform(0.3, 0.8))
        order = draft.order()
        return {"who": "all", "order": order, "gap_ms": turn_ms - pause_ms, "pause_ms": pause_ms}

    def fault(self, spec: FaultSpec) -> Fault:
        if spec.params.get("how") == THREADS:
            return thread_faults().hold_fault(spec)
        return read(spec, RollingFault if "pause_ms" in spec.params else PauseFault)
