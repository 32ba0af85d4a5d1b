"""Knows whether the requested faults have happened. Until then, a violation ends no load.

Otherwise a stale read in the first second would hide a loss of data at a restart.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping

from harness.core.faults import PART_OF, Effect, FaultRecord
from harness.core.nemeses.names import parse_fault
from harness.core.plan import Plan

POLL_S = 0.1
ENOUGH_PARTS = 25
"""A fault with this number of parts has happened, even if it stops no server."""


class RequestedFaults:
    """Each nemesis, aim and named variant needs one fault, and so does a fault at all nodes.

    ``records`` and ``wholes`` are those of the injector. They change during the run.
    """

    def __init__(
        self, plan: Plan, records: Mapping[str, FaultRecord], wholes: Collection[str]
    ) -> None:
        self._nodes = plan.nodes
        self._records = records
        self._wholes = wholes
        names = [*map(parse_fault, plan.spec.nemeses)]
        self._ids = defaultdict[tuple[str, ...], set[str]](set)
        """Each request (nemesis, aim and variants) → the ids of the faults that fulfil it."""
        for step in plan.schedule:
            fault = step.fault
            named = (name.variant for name in names if name.family == fault.kind and name.variant)
            variants = (variant for variant in (*named, "all") if variant in fault.params.values())
            self._ids[fault.kind, fault.aim, *variants].add(step.id)

    def had_begun(self, at_ns: int) -> bool:
        """Whether a fault of each request had begun at this time."""
        begun = {fault.id for fault in self._records.values() if self._had_begun(fault, at_ns)}
        return all(ids & begun for ids in self._ids.values())

    async def await_ends(self) -> None:
        """Waits until a fault of each request has taken effect and ended. This may never happen."""
        while True:
            faults = self._records.values()
            ended = {fault.id for fault in faults if fault.ended_ns and fault.had_any_effect}
            if all(ids & ended for ids in self._ids.values()):
                return
            await asyncio.sleep(POLL_S)

    def _had_begun(self, fault: FaultRecord, at_ns: int) -> bool:
        """Whether a fault had begun at this time, and has not ended without an effect.

        A fault with parts counts only after many parts, or after one that stopped all voters.
        """
        if fault.began_ns is None or fault.began_ns > at_ns:
            return False
        if fault.id not in self._wholes:
            return fault.ended_ns is None or fault.had_any_effect
        nodes = {*(fault.voters(self._nodes) or self._nodes)}
        parts = [
            part
            for part in self._records.values()
            if part.resolved.get(PART_OF) == fault.id and self._had_begun(part, at_ns)
        ]
        has_stopped_all = any(nodes <= {*part.nodes_with(Effect.DOWN)} for part in parts)
        return has_stopped_all or len(parts) >= ENOUGH_PARTS
