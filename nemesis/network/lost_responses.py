"""Answers to clients that are late or lost, although the request has arrived.

The client cannot know whether such a request took effect. A driver that sends it again may apply
it twice, and one that reuses the connection may take a late answer for that of the next request.

The fault hits 15 to 35 % of the TCP segments with data that servers send to clients, in periods of
0.4 s. The harness samples the leader only between these periods. It acts in each node's firewall,
so it does not depend on the client or its protocol.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Literal

import msgspec

from harness.core.cluster import CLIENTS, LinkBehaviour
from harness.core.effects import DESTROYED_ANSWERS
from harness.core.faults import Effect, Proof
from harness.core.nemeses.values import FaultValue, milliseconds
from harness.core.protocols import Fault, FaultContext, Resolved, Target, Variant
from harness.core.units import MILLISECOND
from harness.core.util.reference_counts import NO_SAMPLES
from harness.core.values import Value
from harness.nemesis.faults import Ms, having, stop, until
from harness.nemesis.planner import Draft, Family, log_uniform

ON_S, OFF_S = 0.4, 0.3
"""Periods with and without new hits alternate. The engine asks for the leader in the latter."""
EFFECT_LIMIT_S = 6.0


@dataclass(kw_only=True)
class LostResponsesFault:
    """Hits ``percent`` of the answers of all nodes."""

    how: Literal["reset", "lost", "late"]
    percent: Annotated[int, msgspec.Meta(ge=1, le=100)]
    late_ms: Ms = 0

    def __post_init__(self) -> None:
        self.tasks: list[asyncio.Task[None]] = []
        self.before = 0
        self.what = {
            "reset": "replaced by a reset",
            "lost": "lost",
            "late": f"up to {self.late_ms} ms late",
        }[self.how]

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the background task that hits answers."""
        nodes = context.cluster.nodes
        await self._hit(context, 0)
        self.before = await self._hits(context)
        self.tasks.append(asyncio.create_task(self._alternate(context)))
        return Resolved(
            f"some are {self.what}",
            {"how": self.how, "nodes": nodes},
            effects=having(nodes, Effect.ANSWERS_LOST),
        )

    async def _alternate(self, context: FaultContext) -> None:
        while True:
            context.take(NO_SAMPLES, context.cluster.nodes)
            await context.leading(OFF_S)  # Questions that are still open get their answers first.
            await self._hit(context, self.percent / 100)
            await asyncio.sleep(ON_S)
            await self._hit(context, 0)
            context.release(NO_SAMPLES)
            await asyncio.sleep(OFF_S)

    async def _hit(self, context: FaultContext, share: float) -> None:
        late_ns = self.late_ms * MILLISECOND
        behaviour = LinkBehaviour(answers=self.how, answer_share=share, late_ns=late_ns)
        links = {(CLIENTS, node): behaviour for node in context.cluster.nodes}
        await context.cluster.network.shape(context.id, links)

    async def _hits(self, context: FaultContext) -> int:
        counts = await context.cluster.network.shaped()
        own = (it for (source, _), it in counts.items() if source == CLIENTS)
        return sum(it.delayed + it.lost + it.reset for it in own) - self.before

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that an answer was hit."""
        hits = await until(partial(self._hits, context), min(EFFECT_LIMIT_S, context.left_s()))
        if not hits:
            return Proof(False, "no answer was hit. Clients must reach the nodes directly by TCP")
        return Proof(True, f"answers that were {self.what}: {hits}", {"answers": hits})

    async def end(self, context: FaultContext) -> Proof:
        """Lets all answers pass. Checks that no more are hit."""
        try:
            await stop(self.tasks)
        finally:
            context.release(NO_SAMPLES)
            await context.cluster.network.shape(context.id, {})
        hits = await self._hits(context)
        await asyncio.sleep(OFF_S)
        if await self._hits(context) > hits:
            return Proof(False, f"answers are still {self.what}")
        destroyed = 0 if self.how == "late" else hits
        return Proof(True, "no more answers are hit", {DESTROYED_ANSWERS: destroyed})


class LostResponses(Family):
    """Delays or loses answers to clients, to test the retries of drivers."""

    name = "lost-responses"
    capability = "answers"
    letter = "AN"
    colour = "packet"
    injection: type[Fault] = LostResponsesFault
    variants: Mapping[str, Variant] = {
        # First, because it causes retries whatever the time-outs of the driver are.
        "reset": Variant("the client gets a reset instead of the answer", early=True),
        "lost": Variant("the connection stays silent, and is reset when the fault ends"),
        "late": Variant("the answer arrives 0.5 to 4 s late"),
    }
    takes: Mapping[str, FaultValue] = {
        "delay": FaultValue(
            "how late the answers that are hit arrive",
            milliseconds(1, 60_000),
            "1s",
            "late_ms",
            variants=("late",),
            implies="late",
        ),
    }

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        return "simulated clients have no TCP connections" if simulated else None

    def draw(self, draft: Draft) -> dict[str, Value]:
        wanted: dict[str, Value] = {"how": draft.variant, "percent": draft.rng.randint(15, 35)}
        if draft.variant == "late":
            wanted["late_ms"] = log_uniform(draft.rng, 500, 4000)
        return wanted
