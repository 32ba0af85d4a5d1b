"""Log compaction on request, as an operator may ask for it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from random import Random

from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, EffectSpan, Proof
from harness.core.operators import ACTION_S, COMPACT, NO_INDEX, operator_of
from harness.core.protocols import FaultContext, HasCompaction, Resolved, Variant
from harness.core.values import Value, freeze
from harness.nemesis.faults import on_all, required, wait_to_begin
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import DOWN, WHO, ServerFault

ASK_S = 1.0
BEGIN_LIMIT_S = 50.0
"""How long a fault waits for a log to compact. Other faults may keep the nodes from answering."""


class SnapshotFault(ServerFault):
    """Asks nodes to compact their logs when the fault begins, and again when it ends."""

    method = COMPACT

    def __post_init__(self) -> None:
        super().__post_init__()
        self.indices: dict[str, list[int]] = {}
        """Node → the last index of its snapshot after each compaction."""
        self.refusal = ""

    def again(self, order: tuple[str, ...]) -> SnapshotFault:
        return SnapshotFault(who="one", order=order)

    async def begin(self, context: FaultContext) -> Resolved:
        """Asks the selected nodes to compact their logs, until at least one has done it.

        Raises:
            EnvironmentFailure: no server was available, or none compacted its log in time.
        """
        # Every node has to serve as usual, even if the fault never begins.
        context.effects.spans.append(EffectSpan(Effect.CONFINED))

        async def compacted() -> bool:
            await self.select(context, ("running",), DOWN)
            # The servers stay up, so other faults may hit them.
            context.release(DOWN)
            await self._compact(context, self.nodes)
            if self.refusal:  # Some systems compact only at certain nodes.
                self.order = (*self.order[1:], self.order[0])
            return bool(self.indices)

        limit_s = BEGIN_LIMIT_S - (ACTION_S if operator_of(context.target) else 0)
        if not await wait_to_begin(context, "a log to compact", compacted, limit_s, 0.1):
            raise EnvironmentFailure(
                f"{' '.join(self.nodes)} did not compact the log{self.refusal}"
            )
        self.nodes = tuple(self.indices)
        self.leader = self.leader if self.leader in self.nodes else None
        return self.resolved("log compacted")

    async def _compact(self, context: FaultContext, nodes: tuple[str, ...]) -> None:
        why = "the logs of this system cannot be compacted on request"
        target = required(context.target, HasCompaction, why)
        found: dict[str, int] = {}
        operator = operator_of(target)

        async def compact(node: str) -> None:
            found[node] = await target.compact(
                context.cluster, node, ACTION_S if operator else ASK_S
            )

        for error in (await on_all(compact, nodes)).values():
            context.seen.last_refusal = str(error)
            self.refusal = f": {error}" if operator else ""
        for node in nodes:
            if found.get(node):  # 0 if the log is empty
                self.indices.setdefault(node, []).append(found[node])

    async def prove(self, context: FaultContext) -> Proof:
        """Asks the same nodes to compact their logs again. Checks that they report a snapshot."""
        await self._compact(context, tuple(self.indices))
        done = ", ".join(
            f"{node} (compact() returned no index)"
            if it[-1] == NO_INDEX
            else f"{node} up to entry {it[-1]}"
            for node, it in self.indices.items()
        )
        figures: dict[str, Value] = {"indices": freeze(self.indices)}
        return Proof(bool(done), f"log compacted: {done or 'on no node'}", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Undoes nothing, because a snapshot contains the same data as the log."""
        operator = operator_of(context.target)
        if operator and (reason := await operator.unfinished(COMPACT)):
            return Proof(False, reason)
        return Proof(True, "nothing to undo")


class Snapshot(Family):
    """Asks nodes to compact their logs. By default, every second fault asks the leader."""

    name = capability = "snapshot"
    letter = "N"
    colour = "membership"
    injection = SnapshotFault
    requires = HasCompaction, "its nodes cannot compact their logs on request"
    variants: Mapping[str, Variant] = {
        who: replace(variant, early=False, mild=True) for who, variant in WHO.items()
    }

    def turns(self, rng: Random, count: int, nodes: int, asked: str | None) -> tuple[str, ...]:
        """The variant of each of ``count`` faults.

        Draws the same random numbers even if the user asked for a variant. So a seed gives the same
        orders of nodes with and without this request.
        """
        drawn = super().turns(rng, count, nodes, None)
        return (asked,) * count if asked else drawn

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {"who": draft.variant, "order": draft.order(), "gap_ms": 0}
