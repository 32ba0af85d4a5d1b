"""Killed servers and power losses. The servers restart when the fault ends.

A kill may hit a paused server, because SIGKILL works on a stopped process too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from functools import partial
from random import Random

from harness.analysis.power_losses import short_list
from harness.core.capabilities.power import tracker_of
from harness.core.cluster import PowerControl, ProcessControl, ProcessState, Supervised
from harness.core.errors import EnvironmentFailure
from harness.core.faults import NO_DATA, SILENT, Effect, Proof
from harness.core.operations import Outcome
from harness.core.protocols import Fault, FaultContext, Resolved
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.clock import here
from harness.core.util.reference_counts import NO_WRITES
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    let_go,
    on_all,
    one_by_one,
    reasons,
    required,
    state_of,
    until,
)
from harness.nemesis.planner import Draft, Family, Story
from harness.nemesis.selectors import DOWN, WHO, ServerFault, count_of, majority
from harness.nemesis.servers import restart, running

FIRST_READ_S, READING_S, READ_KEYS = 4.0, 0.2, 4
"""After a power loss, how long writes wait for the first read, and for reads of the last keys."""


class KillFault(ServerFault):
    """Kills servers (SIGKILL), and restarts them when it ends."""

    signal = "SIGKILL"

    def __post_init__(self) -> None:
        super().__post_init__()
        self.before: dict[str, ProcessState] = {}
        self.killed: set[str] = set()
        self.down: tuple[str, ...] = ()
        """The servers that stay down until the fault ends."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Kills the selected servers, which may be running or paused."""
        processes = context.cluster.processes
        await self.select(context, ("running", "stopped"), DOWN)
        self.before = {node: await processes.state(node) for node in self.nodes}
        self.hit_ns = here().monotonic_ns()
        await on_all(partial(self.hit, processes), self.nodes, "not killed")
        for node in self.nodes:
            if await state_of(context, node) != "gone":
                raise EnvironmentFailure(f"not killed: {node} still runs")
            self.killed.add(node)
        self.down = self.nodes
        return self.resolved(self.signal, Effect.CONFINED)

    async def hit(self, processes: ProcessControl, node: str) -> None:
        """Kills the server of a node. Subclasses may end it in another way."""
        await processes.kill(node)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that the killed servers are still down."""
        processes = context.cluster.processes
        now = {node: await processes.state(node) for node in self.down}
        back = [node for node in self.down if now[node].state != "gone"]
        figures = {"pids": freeze({node: self.before[node].pid for node in self.down})}
        restarts = isinstance(processes, Supervised) and not processes.keeps_down
        if back and restarts:
            return Proof(True, f"{' '.join(back)} ended, and restarted automatically", figures)
        if back:
            return Proof(False, f"{' '.join(back)} restarted before the fault ended", figures)
        unstarted = tuple(it for it in self.down if now[it].starts == self.before[it].starts)
        figures[SILENT] = () if restarts else unstarted
        return Proof(True, f"{' '.join(self.down)} stayed down", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Restarts the servers, and checks that they run."""
        processes = context.cluster.processes
        nodes = tuple(dict.fromkeys((*self.down, *self.before)))
        start = partial(let_go, context, DOWN, processes.start)
        if failed := await one_by_one(start, nodes, self.gap_ms):
            context.release(DOWN)
            return Proof(False, f"not restarted: {reasons(failed)}")
        words = f"running again: {' '.join(nodes)}" if nodes else "nothing killed"
        proof = await restart(context, nodes, words, running, only_waits=True)
        if not proof.holds:
            return proof
        pids = {node: (await processes.state(node)).pid for node in nodes}
        return Proof(True, words, {"pids": freeze(pids)})


class PowerFault(KillFault):
    """A power loss: servers are killed and lose all data that they had not synced.

    They restart when the fault ends.
    """

    signal = "power lost"
    lost_bytes = 0

    async def hit(self, processes: ProcessControl, node: str) -> None:
        power = required(processes, PowerControl, "these nodes cannot have a power loss")
        lost = await power.power_off(node)
        self.lost_bytes += lost

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that the servers are still down. Also reports what they have lost."""
        proof, size = await super().prove(context), self.lost_bytes
        if (disks := tracker_of(context.cluster)) is None:
            return proof.plus(f"; {size} unsynced bytes lost", lost_bytes=size)
        losses = {node: await disks.last_loss(node) for node in context.cluster.nodes}
        if not any(it.was_used for it in losses.values()):
            words = "no server has written to its data folder, so the disk was not tested"
            return Proof(False, words, {**proof.figures, NO_DATA: True})
        lists = {node: short_list(losses[node].words, losses[node].emptied) for node in self.down}
        lost = [f"; {node} lost {words}" for node, words in lists.items() if words]
        return proof.plus("".join(lost) or "; nothing was lost", lost_bytes=size)

    async def end(self, context: FaultContext) -> Proof:
        """Restarts the servers. If all were down, clients read before they overwrite a loss."""
        seen, hit_all = context.seen, len(self.nodes) == len(context.cluster.nodes)
        reads = (it.call.function.reads for it in seen.operations)
        if not (seen.sets_pace and hit_all and any(reads)):
            return await super().end(context)
        context.take(NO_WRITES, self.nodes)
        seen.leave_keys()
        reading = asyncio.create_task(self._read_first(context))
        try:
            return await super().end(context)
        finally:
            await reading

    async def _read_first(self, context: FaultContext) -> None:
        operations, before = context.seen.operations, len(context.seen.operations)

        async def serves() -> bool:
            return any(it.outcome is Outcome.OK for it in operations[before:])

        try:
            if await until(serves, min(FIRST_READ_S, context.left_s())):
                context.seen.read_back(self.nodes, READ_KEYS)
                await asyncio.sleep(READING_S)
        finally:
            context.release(NO_WRITES)


class Kill(Family):
    """Kills servers (SIGKILL). By default, every second kill hits the leader."""

    name = capability = "kill"
    letter = "K"
    injection: type[Fault] = KillFault
    colour = "process"
    variants = WHO
    stories: Mapping[str, Story] = {"leader": Story.LEADER_KILLED, "all": Story.ALL_KILLED}

    def turns(self, rng: Random, count: int, nodes: int, asked: str | None) -> tuple[str, ...]:
        return (asked,) * count if asked else super().turns(rng, count, nodes, asked)

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws the order of the nodes, the duration, and the time between two restarts.

        Without a majority, the system cannot answer. So a fault that kills a majority is short, and
        its nodes return one by one. Then the system has to continue as soon as a majority is back,
        while other nodes are still down.

        Some of the faults that kill fewer nodes are shorter than an election timeout. Then the
        server returns in the middle of an election, which shows whether it forgot its vote.
        """
        order, gap_ms = draft.order(), 0
        count = count_of(draft.variant, len(order))
        if count >= majority(len(order)) and count > 1:
            spread_ms = (
                draft.rng.randint(draft.duration_ns // 3, draft.duration_ns // 2) // MILLISECOND
            )
            draft.duration_ns -= spread_ms * MILLISECOND
            draft.shorten(min(SECOND, draft.duration_ns), 3 * SECOND)
            gap_ms = spread_ms // (count - 1)
        elif draft.asked is None and draft.rng.random() < 0.3 and not draft.must_last:
            draft.shorten(50 * MILLISECOND, 500 * MILLISECOND)
        return {"who": draft.variant, "order": order, "gap_ms": gap_ms}

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        """With ``for=`` and in scripts, all servers return at once, except in a rolling pause."""
        return {**drawn, **given, **({} if "pause_ms" in drawn else {"gap_ms": 0})}


class Power(Kill):
    """Cuts the power so that unsynced data is lost.

    By default, every second fault hits the leader.
    """

    name = capability = "power"
    letter = "W"
    loses_unsynced = True
    injection = PowerFault
