"""The base classes of faults that can make servers exit, such as those of disks and limits."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from functools import partial

from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, Resolved
from harness.core.util.reference_counts import MAY_EXIT
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    POLL_S,
    having,
    in_state,
    on_all,
    reasons,
)
from harness.nemesis.selectors import DOWN, ServerFault
from harness.nemesis.servers import restart

EFFECT_LIMIT_S = 6.0
"""The maximum time that a fault waits until it has affected every selected server."""
PAUSE_LIMIT_S = 25.0
"""How long a disk fault waits for its effect if another fault has paused a selected server."""
ONLY_SLOWER = ("slow", "io", "cpu")
"""Variants that cause no errors, and so give a server no reason to exit."""


class CrashRiskFault(ServerFault):
    """Base class of faults that can make servers exit. Such servers restart when the fault ends."""

    async def gone(self, context: FaultContext) -> list[str]:
        """The selected servers that have exited."""
        return await in_state(context, self.nodes, "gone")

    async def wait(
        self, context: FaultContext, missing: Callable[[], Awaitable[Collection[str]]]
    ) -> bool:
        """Waits until ``missing`` returns no nodes. Returns whether that happened in time.

        ``missing`` returns the nodes on which the fault has not shown its effect yet. If another
        fault has paused one of them, the time limit is longer.
        """
        loop, limit_s = asyncio.get_running_loop(), EFFECT_LIMIT_S
        began = loop.time()
        while late := await missing():
            if await in_state(context, late, "stopped"):
                limit_s = PAUSE_LIMIT_S
            if loop.time() >= began + limit_s:
                break
            await asyncio.sleep(POLL_S)
        return not late


class ShortageFault(CrashRiskFault):
    """Base class of faults that limit a resource.

    The cluster counts how often each server reaches its limit.
    """

    how: str
    what: str
    """The fault as text, such as ``disk full`` or ``cpu 2 %``."""
    counted: str
    """What the cluster counts, as text, such as ``refused writes``."""
    unaffected = "no writes by"
    undone = "the disks work again"
    may_exit_later = False
    """Whether a server may still exit shortly after the limit is lifted."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.before: dict[str, int] = {}
        self.counts: dict[str, int] = {}
        """Node → how often it has reached the limit."""

    async def limit(self, context: FaultContext, node: str, *, on: bool) -> None:
        """Sets or lifts the limit of a server."""
        raise NotImplementedError

    async def count(self, context: FaultContext, node: str) -> int:
        """How often a server has reached its limit so far."""
        raise NotImplementedError

    async def begin(self, context: FaultContext) -> Resolved:
        """Sets the limits of the selected servers without restarting them."""
        await self.select(context, ("running", "stopped"), DOWN)
        if self.how not in ONLY_SLOWER:
            context.take(MAY_EXIT, self.nodes)
        for node in self.nodes:
            self.before[node] = await self.count(context, node)
            await self.limit(context, node, on=True)
        await self.not_affected(context)
        return self.resolved(self.what, how=self.how)

    async def not_affected(self, context: FaultContext) -> list[str]:
        """The selected servers that have not reached their limit during this fault."""
        for node, before in self.before.items():
            # A counter may fall again, for example that of servers without a free descriptor.
            count = await self.count(context, node) - before
            self.counts[node] = max(count, self.counts.get(node, 0))
        return [node for node, count in self.counts.items() if not count]

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that every server has reached its limit or has exited."""
        await self.wait(context, partial(self.not_affected, context))
        if gone := await self.gone(context):
            context.effects.spans += having(gone, Effect.RESTARTED)
        figures: dict[str, Value] = {"met": freeze(self.counts), "gone": tuple(gone)}
        unaffected = [node for node, count in self.counts.items() if not count and node not in gone]
        if unaffected:
            return Proof(False, f"{self.unaffected} {' '.join(unaffected)}", figures)
        words = f"{self.counted}: {sum(self.counts.values())}"
        return Proof(True, words + (f"; exited: {' '.join(gone)}" if gone else ""), figures)

    async def end(self, context: FaultContext) -> Proof:
        """Lifts the limits, and restarts the servers that have exited."""
        failed = await on_all(partial(self.limit, context, on=False), self.before)
        if failed:
            return Proof(False, reasons(failed))
        nodes = self.nodes if self.may_exit_later else await self._failing(context)
        return await restart(context, nodes, self.undone)

    async def _failing(self, context: FaultContext) -> list[str]:
        """The servers that have exited, or that got an error and may be about to exit."""
        gone = await self.gone(context)
        if self.how in ONLY_SLOWER:
            return gone
        await self.not_affected(context)
        return [node for node in self.nodes if node in gone or self.counts.get(node)]
