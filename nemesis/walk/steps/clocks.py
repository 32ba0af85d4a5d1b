"""The step that skews a wall clock until the next heal.

No monotonic clock runs slow, because correct leases may rely on a bounded drift.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import msgspec

from harness.core import checklist as rows
from harness.nemesis.clock import ClockFault
from harness.nemesis.walk.steps.base import NodeStep, Place
from harness.nemesis.walk.walker import Skewed, Walker
from harness.nemesis.walk.ways import CLOCK


class Skew(NodeStep, frozen=True, kw_only=True, tag="skew"):
    """Has the values of a :class:`~harness.nemesis.clock.ClockFault`."""

    way: str = CLOCK
    offset_ms: int = 0
    rate: Annotated[float, msgspec.Meta(ge=1)] = 1.0
    strobe_ms: Place = 0
    period_ms: Place = 0

    def _fault(self, node: str) -> ClockFault:
        return ClockFault(
            who="one",
            order=(node,),
            offset_ms=self.offset_ms,
            rate=self.rate,
            strobe_ms=self.strobe_ms,
            period_ms=self.period_ms,
        )

    def is_possible(self, walker: Walker) -> bool:
        return self.node(walker) not in (*walker.stopped, *walker.skewed)

    async def take(self, walker: Walker) -> None:
        node, began_ns = self.node(walker), walker.now()
        fault = self._fault(node)
        walker.conditions.read([node])  # An idle server may read no clock.
        if part := await walker.inject(fault, self.way):
            walker.say(f"The clock of {walker.called(node)} was skewed: {fault.what()}.")
            walker.skewed[node] = Skewed(part, fault.skews[node], began_ns)
            walker.is_healed = False
        else:
            walker.tally.reached[rows.UNSKEWED] = 1

    def subject(self, order: Sequence[str]) -> str:
        node = self.names(order)
        return f"a wrong clock of {node} ({self._fault(node).what()})"
