"""Crashes between two file operations of a server.

A crash at a random time nearly always hits a server that is idle or appends to its log. The rare
sequences, such as replacing a snapshot or recovering from the last crash, last only a moment.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Literal

from harness.core.cluster import PowerControl, SeesConnections, StallsDisks
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, HasCompaction, Resolved, Variant
from harness.core.reference_counts import NO_NEW_CALLS
from harness.core.rng import derive
from harness.core.tasks import shielded
from harness.core.values import Value, freeze
from harness.nemesis.disk import EFFECT_LIMIT_S, disks_of
from harness.nemesis.faults import REFUSED, Ms, having, required, state_of, stop, until
from harness.nemesis.planner import Draft, Family, log_uniform
from harness.nemesis.rounds.base import RoundsFault, compact
from harness.nemesis.rounds.pace import (
    writes_again,
)
from harness.nemesis.selectors import DOWN

CHANCE = 0.35
"""The probability of a crash at a point that is due.

It is less than 1, so that servers also reach the later points of a sequence.
"""
AGAIN = 0.3
"""The probability that a server crashes again at any point, even one that is not due.

Mistakes of a recovery often show only after the next crash.
"""
UNUSED = 0.25
"""The probability that a real server is stopped just after its recovery, or first takes a snapshot.

Servers put off parts of a recovery until the first call, and may forget them when they save.
"""
SNAPSHOTS, REAL_SNAPSHOTS = 0.7, (0, 0.2, 0.7)
"""The probability that a snapshot follows a burst of calls. On real nodes, each fault draws one."""
POLL_S = 0.005
REAL_POLL_S = 0.03
START_S = 2.0
"""How long a real server is spared while it starts. Otherwise it would never serve again."""
PATIENCE_S = 2.5
"""How long a fault without a crash waits for a rare point of a real server. Then it takes any."""
LONGEST_DOWN_MS = 400


@dataclass(kw_only=True)
class CrashFault(RoundsFault):
    """Crashes servers at the points between their file operations, and restarts them soon.

    Each point is due once per ``round_ms``, however often the servers pass it. So rare and frequent
    points get the same number of crashes, if the rare ones occur at all. To make them occur, the
    fault asks for calls and snapshots.

    Attributes:
        how: ``kill``, ``power``, or ``mixed`` and ``every`` for both.
    """

    how: Literal["kill", "power", "mixed", "every"]
    round_ms: Ms

    def __post_init__(self) -> None:
        super().__post_init__()
        self.points: Counter[str] = Counter()
        """The number of crashes at each point."""
        self.rounds = 1
        self.chance = CHANCE
        self.unused: set[str] = set()
        """The servers that recover without calls now."""
        self.lost_bytes = 0

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts a task for each server, and one that keeps the disks busy."""
        await _stalls(context).stall(self.order[0], 0)
        for place, node in enumerate(self.order):
            rng = derive(self.seed, f"node/{place}")
            self.tasks.append(asyncio.create_task(self._crash_repeatedly(context, node, rng)))
        self.tasks.append(asyncio.create_task(self._provoke(context)))
        what = {"kill": "SIGKILL", "power": "power lost"}.get(self.how, "SIGKILL or power lost")
        data: dict[str, Value] = {"how": self.how, "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(f"{what} between two file operations", data, effects=effects)

    async def _provoke(self, context: FaultContext) -> None:
        rng = derive(self.seed, "provoke")
        # A snapshot replaces the log, and so hides what the last recovery did wrong in it.
        snapshots = rng.choice(REAL_SNAPSHOTS) if context.seen.sets_pace else SNAPSHOTS
        while True:
            for _ in range(3):
                node = rng.choice(self.order)
                context.burst(node, rng.randint(1, 8))
                await asyncio.sleep(self.round_ms / 3000)
                if isinstance(context.target, HasCompaction) and rng.random() < snapshots:
                    await compact(context, node)
            self.rounds += 1

    async def _crash_repeatedly(self, context: FaultContext, node: str, rng: Random) -> None:
        again = False
        while True:
            # A disk fault or a restart needs its server as it is.
            if node in context.held(DOWN):
                point = await _stalls(context).stall(node, 0)
            else:
                spared = [it for it, crashes in self.points.items() if crashes >= self.rounds]
                point = await _stalls(context).stall(node, self.chance, () if again else spared)
            if point is None:
                await asyncio.sleep(REAL_POLL_S if context.seen.sets_pace else POLL_S)
                continue
            power = self.how == "power" or (self.how != "kill" and rng.random() < 0.5)
            await shielded(self._crash(context, node, point, power=power))
            await asyncio.sleep(log_uniform(rng, 1, LONGEST_DOWN_MS) / 1000)
            if context.seen.sets_pace and not self.over and rng.random() < UNUSED:
                await self._recover_unused(context, node, rng)
            await self.start(context, (node,))
            again = rng.random() < AGAIN
            if context.seen.sets_pace and not again:
                await _stalls(context).stall(node, 0)
                await until(writes_again(context, (node,)), START_S)

    async def _recover_unused(self, context: FaultContext, node: str, rng: Random) -> None:
        """Starts a server, and stops it in an orderly way before any client has called it."""
        network = context.cluster.network
        if not isinstance(network, SeesConnections):
            return
        self.unused.add(node)
        context.take(NO_NEW_CALLS, (node,))
        try:
            await self.start(context, (node,))
            with suppress(*REFUSED):
                if not await until(partial(network.listening, node), START_S):
                    return
            if rng.random() < UNUSED:
                await compact(context, node)
            if await state_of(context, node) == "running" and node not in context.held(DOWN):
                self.take_down(context, node)
                self.counts["stops"] += 1
                await shielded(context.cluster.processes.stop(node, START_S))
        finally:
            self.unused.remove(node)
            context.release(NO_NEW_CALLS, (node,))

    async def _crash(self, context: FaultContext, node: str, point: str, *, power: bool) -> None:
        processes = context.cluster.processes
        self.points[point] += 1
        self.take_down(context, node)
        if power and isinstance(processes, PowerControl):
            lost = await processes.power_off(node)
            self.lost_bytes += lost
        else:
            await processes.kill(node)
        await _stalls(context).stall(node, 0)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that a server has crashed between two file operations."""

        async def crashed() -> bool:
            return bool(self.points) or context.is_late()

        async def recovered() -> bool:
            return not self.unused or context.is_late()

        patience_s = min(PATIENCE_S, context.left_s() - PATIENCE_S)
        if context.seen.sets_pace and not await until(crashed, patience_s):
            self.chance = 1
        await until(crashed, EFFECT_LIMIT_S)
        self.over, self.chance = True, CHANCE
        if self.unused:
            await until(recovered, 2 * START_S)
        figures = {
            "points": freeze(dict(sorted(self.points.items()))),
            "lost_bytes": self.lost_bytes,
        }
        if not self.points:
            return Proof(False, "no server changed a file", figures)
        points = ", ".join(f"{count} {point}" for point, count in sorted(self.points.items()))
        if stops := self.counts["stops"]:
            figures["stops"] = stops
            points += f"; SIGTERM just after the recovery: {stops}"
        return Proof(True, f"crashes: {points}", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Lets the disks work normally, and restarts the servers."""
        await stop(self.tasks)
        for node in self.order:
            # A server that has just stalled cannot continue.
            if point := await _stalls(context).stall(node, 0):
                await self._crash(context, node, point, power=self.how == "power")
        return await self.restart(context, "no server stalls any more", self.killed)


def _stalls(context: FaultContext) -> StallsDisks:
    why = "the disks of these nodes cannot stall a server"
    return required(disks_of(context), StallsDisks, why)


class Crash(Family):
    """Crashes servers between two file operations, whether these are rare or frequent."""

    name = "crash"
    capability = colour = "disk"
    letter = "G"
    injection = CrashFault
    weight = 6
    variants: Mapping[str, Variant] = {
        "mixed": Variant("servers are killed or lose their power", every_second=True),
        "kill": Variant("servers are killed between two file operations"),
        "power": Variant("servers lose their power between two file operations"),
        "every": Variant("every crash point, and with one node every crash state", by_name=True),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {
            "how": draft.variant,
            "order": draft.order(),
            "round_ms": draft.rng.randint(250, 700),
            "seed": draft.rng.getrandbits(30),
        }
