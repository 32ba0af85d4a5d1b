"""Faults that stop or kill servers and restart them: once, in turn, or again and again."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import ClassVar, Literal

from harness.analysis.restarts import bring_back
from harness.core.cluster import ProcessControl
from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, Proof
from harness.core.protocols import Fault, FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    REFUSED,
    Times,
    in_state,
    let_go,
    on_all,
    serving,
    state_of,
    stop,
    until,
)
from harness.nemesis.kill import KillFault
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import DOWN, PAUSED, ServerFault
from harness.nemesis.servers import restart, running

ROUND_LIMIT_S = 25.0
UNDO_LIMIT_S = 5.0
SERVE_LIMIT_S = 5.0
SIGNAL_LIMIT_S = 2.0
STOP_S = 5.0
"""How long a server has to end after SIGTERM. If it still runs then, it is killed."""


class StopFault(KillFault):
    """Stops servers (SIGTERM), and restarts them when it ends."""

    signal = "SIGTERM"

    def __post_init__(self) -> None:
        super().__post_init__()
        self.forced: list[str] = []
        """Servers that did not end after SIGTERM and were killed."""

    async def hit(self, processes: ProcessControl, node: str) -> None:
        """Sends SIGTERM. If the server still runs after :data:`STOP_S`, kills it.

        A paused server does not react to SIGTERM, so it is always killed.
        """
        if not await processes.stop(node, STOP_S):
            self.forced.append(node)

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that the servers are still down. Also reports which ones SIGTERM did not end."""
        forced = tuple(sorted(self.forced))
        words = f"; killed because SIGTERM had no effect: {' '.join(forced)}" if forced else ""
        return (await super().prove(context)).plus(words, killed=forced)


@dataclass(kw_only=True)
class CrashLoopFault(KillFault):
    """Kills servers again and again. ``lives_ms`` says how long they run after each restart."""

    lives_ms: Times

    signal = "crash loop"
    lives = 0
    over = False

    async def begin(self, context: FaultContext) -> Resolved:
        """Kills the servers for the first time. A background task repeats restarts and kills."""
        resolved = await super().begin(context)
        self.tasks.append(asyncio.create_task(self._loop(context.cluster.processes)))
        return resolved

    async def _loop(self, processes: ProcessControl) -> None:
        """Restarts and kills the servers at least once. They are always down when it returns."""
        for life_ms in itertools.cycle(self.lives_ms):
            for node in self.nodes:
                await processes.start(node)
            await asyncio.sleep(life_ms / 1000)
            for node in self.nodes:
                await processes.kill(node)
            self.lives += 1
            if self.over:
                return

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for the last kill. Then checks that the servers are down."""
        self.over = True
        await asyncio.gather(*self.tasks)
        proof = await super().prove(context)
        return proof.plus(f"; killed after a restart: {self.lives} times", lives=self.lives)

    async def end(self, context: FaultContext) -> Proof:
        """Stops the loop, and restarts the servers."""
        await stop(self.tasks)
        return await super().end(context)


class LateFault(KillFault):
    """Kills all servers. One restarts only when the fault ends, the others immediately."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Kills all servers, and restarts all but the last one."""
        done = await super().begin(context)
        *early, last = self.nodes
        self.down = (last,)
        for node in early:
            await let_go(context, DOWN, context.cluster.processes.start, node)
        words = f"{done.words}, {last} starts late"
        return Resolved(words, {**done.data, "late": last}, effects=done.effects)


@dataclass(kw_only=True)
class RollingFault(ServerFault):
    """Restarts the servers one after the other. With ``pause_ms``, pauses them instead.

    Servers that another fault keeps down or paused are skipped.
    """

    how: Literal["rolling", "rolling-kill"] = "rolling"
    pause_ms: int = 0

    limit_s: ClassVar = ROUND_LIMIT_S
    """The time limit for restarting or pausing all servers in turn."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.claim = PAUSED if self.pause_ms else DOWN
        self.done: dict[str, Value] = {}
        """Node → the ids of its processes before and after the restart, or of the paused one."""
        self.skipped: list[str] = []
        self.trouble = ""
        """Why a server could not be restarted or paused. The others are left alone then."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the background task that goes through the servers."""
        self.tasks.append(asyncio.create_task(self._roll(context)))
        what = "SIGTERM in turn" if self.how == "rolling" else "SIGKILL in turn"
        if self.pause_ms:
            what = f"SIGSTOP in turn, {self.pause_ms} ms each"
            context.effects.begin(Effect.INTERRUPTED, self.order)
        data: dict[str, Value] = {"who": "all", "nodes": self.order}
        return Resolved(f"{' '.join(self.order)} {what}", data)

    async def _roll(self, context: FaultContext) -> None:
        async def free() -> list[str]:
            held = context.held(DOWN) | context.held(PAUSED)
            return [node for node in self.order if node not in held]

        for node in self.order:
            if self.trouble:
                return
            if node in await free():
                await self._hit(context, node)
                await asyncio.sleep(self.gap_ms / 1000)
            else:
                self.skipped.append(node)
        # With all servers skipped, the fault would have no effect. So wait for the first free one.
        if not self.done and not self.trouble:
            for node in (await until(free, ROUND_LIMIT_S))[:1]:
                self.skipped.remove(node)
                await self._hit(context, node)

    async def _hit(self, context: FaultContext, node: str) -> None:
        context.take(self.claim, (node,))
        try:
            await (self._pause if self.pause_ms else self._restart)(context, node)
        except REFUSED as error:
            self.trouble = f"{node}: {str(error) or type(error).__name__}"
        finally:
            context.release(self.claim, (node,))

    async def _restart(self, context: FaultContext, node: str) -> None:
        processes = context.cluster.processes
        before = await processes.state(node)
        if self.how == "rolling":
            await processes.stop(node, STOP_S)
        else:
            await processes.kill(node)
        if await state_of(context, node) != "gone":
            raise EnvironmentFailure("still runs")
        # Without a majority the node may not serve in time. The next one is restarted all the same.
        await bring_back(context.cluster, node, partial(serving, context, (node,)), SERVE_LIMIT_S)
        after = await processes.state(node)
        if after.starts == before.starts:
            raise EnvironmentFailure("did not restart")
        self.done[node] = before.pid, after.pid

    async def _pause(self, context: FaultContext, node: str) -> None:
        processes = context.cluster.processes
        if not await until(partial(paused_or_gone, context, node), SIGNAL_LIMIT_S):
            raise EnvironmentFailure("still runs after SIGSTOP")
        before = await processes.state(node)
        await asyncio.sleep(self.pause_ms / 1000)
        after = await processes.state(node)
        await processes.resume(node)
        if before.state != "stopped":
            self.skipped.append(node)  # another fault killed it before the pause
        elif after.pid == before.pid and after.state == "running":
            raise EnvironmentFailure("resumed too early")
        else:
            self.done[node] = before.pid

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Waits for the last server. Checks that each had its turn, except the skipped ones."""
        await asyncio.wait(self.tasks, timeout=self.limit_s)
        did = "paused" if self.pause_ms else "restarted"
        figures = {"pids": freeze(self.done), "spared": tuple(self.skipped)}
        missing = sorted({*self.order} - {*self.done} - {*self.skipped})
        if self.trouble or missing or not self.done:
            why = self.trouble or " ".join(missing) or "all servers were down or paused"
            return Proof(False, f"not {did}: {why}", figures)
        words = f"{did} in turn: {' '.join(self.done)}"
        skipped = f"; skipped, because down or paused: {' '.join(self.skipped)}"
        return Proof(True, words + (skipped if self.skipped else ""), figures)

    async def end(self, context: FaultContext) -> Proof:
        """Stops the background task. Restarts or resumes the server whose turn it was."""
        await stop(self.tasks)
        context.release(self.claim)
        if not self.pause_ms:
            proof = await restart(context, self.order, "every server runs", running)
            return Proof(True, proof.words) if proof.holds else proof

        async def resume_paused() -> list[str]:
            free = [node for node in self.order if node not in context.held(PAUSED)]
            paused = await in_state(context, free, "stopped")
            for node in paused:
                await context.cluster.processes.resume(node)
            return paused

        rest = await until(resume_paused, UNDO_LIMIT_S, none=True)
        return Proof(not rest, f"{' '.join(rest)} still paused" if rest else "no server is paused")


async def paused_or_gone(context: FaultContext, node: str) -> bool:
    """Whether a server is paused or gone. If it still runs, sends it a SIGSTOP.

    Callers repeat this until it returns True, because a server that is just starting may miss the
    signal.
    """
    state = await state_of(context, node)
    if state == "running":
        await on_all(context.cluster.processes.pause, (node,))
    return state != "running"


class Restart(Family):
    """Restarts servers gracefully or in crash loops.

    ``variants`` lists the ways to do this. By default, they take turns.
    """

    name = "restart"
    capability = "kill"
    letter = "B"
    injection = RollingFault
    others: Mapping[str, type[Fault]] = {
        "orderly": StopFault,
        "crash-loop": CrashLoopFault,
        "late": LateFault,
    }
    colour = "process"
    variants: Mapping[str, Variant] = {
        "orderly": Variant("one server stops (SIGTERM) and restarts later"),
        "rolling": Variant("one server after the other stops (SIGTERM) and restarts"),
        "rolling-kill": Variant("one server after the other is killed and restarts"),
        "crash-loop": Variant("one server is killed again and again, soon after each restart"),
        "late": Variant("all servers are killed; all but one restart at once, the last one late"),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        how, order, rng = draft.variant, draft.order(), draft.rng
        who = rng.choice(("one", "leader"))
        if how in ("late", "rolling", "rolling-kill"):
            who = "all"
        wanted: dict[str, Value] = {"how": how, "order": order, "who": who, "gap_ms": 0}
        if how == "crash-loop":
            # 10 ms to 1 s: from before it has read its disk until after it may have been elected.
            wanted["lives_ms"] = tuple(round(10 ** rng.uniform(1, 3)) for _ in range(8))
        if how.startswith("rolling"):
            # The gaps take half of the duration. The restarts themselves take more time.
            wanted["gap_ms"] = draft.duration_ns // MILLISECOND // (2 * len(draft.nodes))
        return wanted
