"""Clients that stop reading, send slow or pipelined requests, or leave in the middle of a call.

The fault changes TCP segments in each node's firewall (:mod:`harness.agent.network.awkward`), so it
does not depend on the client or its protocol. Each connection is awkward or healthy for one *turn*,
and is then drawn again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Literal

import msgspec

from harness.core.cluster import CLIENTS, LinkBehaviour
from harness.core.faults import Effect, Proof
from harness.core.protocols import FaultContext, Resolved, Variant
from harness.core.units import MILLISECOND
from harness.core.util.reference_counts import NO_SAMPLES
from harness.core.values import Value
from harness.nemesis.faults import Ms, having, until
from harness.nemesis.network.lost_responses import EFFECT_LIMIT_S, OFF_S, LostResponses
from harness.nemesis.planner import Draft

VARIANTS = {
    "stop-reading": Variant("some clients stop reading, and then read slowly", builds_up=True),
    "disconnect": Variant("some clients leave in the middle of a call", every_second=True),
    "slow-requests": Variant("some requests arrive in pieces, or several at once"),
}
HITS = {
    "stalled": "receive windows closed",
    "split": "pauses within requests",
    "batched": "batches of segments",
    "disconnected": "connections ended during a call",
}
"""The fields of :class:`~harness.core.cluster.LinkCounts`, with their words."""


@dataclass(kw_only=True)
class AwkwardFault:
    """Makes ``percent`` of the connections to all nodes awkward."""

    how: Literal["stop-reading", "disconnect", "slow-requests"]
    percent: Annotated[int, msgspec.Meta(ge=1, le=100)]
    turn_ms: Ms

    def __post_init__(self) -> None:
        self.before: Mapping[str, int] = {}

    async def begin(self, context: FaultContext) -> Resolved:
        """Begins to change the segments of clients."""
        nodes = context.cluster.nodes
        context.take(NO_SAMPLES, nodes)
        await context.leading(OFF_S)  # Questions that are still open get their answers first.
        self.before = await self._hits(context)
        behaviour = LinkBehaviour(
            awkward=self.how, awkward_share=self.percent / 100, turn_ns=self.turn_ms * MILLISECOND
        )
        links = {(CLIENTS, node): behaviour for node in nodes}
        await context.cluster.network.shape(context.id, links)
        figures: dict[str, Value] = {"how": self.how, "nodes": nodes}
        return Resolved(
            VARIANTS[self.how].words, figures, effects=having(nodes, Effect.ANSWERS_LOST)
        )

    async def _hits(self, context: FaultContext) -> dict[str, int]:
        links = (await context.cluster.network.shaped()).values()
        totals = {name: sum(getattr(counts, name) for counts in links) for name in HITS}
        grown = {name: total - self.before.get(name, 0) for name, total in totals.items()}
        return {name: count for name, count in grown.items() if count}

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that a connection was hit."""
        hits = await until(partial(self._hits, context), min(EFFECT_LIMIT_S, context.left_s()))
        if not hits:
            return Proof(False, "no connection was hit. Clients must reach the nodes by TCP")
        return Proof(True, ", ".join(f"{HITS[name]}: {hits[name]}" for name in hits), {**hits})

    async def end(self, context: FaultContext) -> Proof:
        """Lets all segments pass. Checks that no more are hit."""
        try:
            await context.cluster.network.shape(context.id, {})
        finally:
            context.release(NO_SAMPLES)
        await asyncio.sleep(OFF_S / 2)  # The last batches arrive.
        hits = await self._hits(context)
        await asyncio.sleep(OFF_S / 2)
        if await self._hits(context) != hits:
            return Proof(False, "connections are still hit")
        return Proof(True, "no more connections are hit")


class AwkwardClients(LostResponses):
    """Makes some clients stop reading, send slowly or leave, while the others are checked."""

    name = "awkward-clients"
    letter = "AW"
    injection = AwkwardFault
    variants = VARIANTS
    by_name_on_real_nodes = True

    def draw(self, draft: Draft) -> dict[str, Value]:
        # Buffers fill only in a long turn in which most writers are healthy. Others need many hits.
        is_long = VARIANTS[draft.variant].builds_up
        turns_ms, percents = ((6000, 12_000), (20, 30)) if is_long else ((100, 400), (30, 50))
        turn_ms = min(draft.rng.randint(*turns_ms), draft.duration_ns // MILLISECOND)
        return {"how": draft.variant, "percent": draft.rng.randint(*percents), "turn_ms": turn_ms}
