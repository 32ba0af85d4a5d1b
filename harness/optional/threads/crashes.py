"""Crashes at the functions of unchanged servers, also in code that changes no file.

Unvisited and rare functions come first. To reach a function, the fault causes the activity in which
it has seen it, such as a recovery or an action.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from typing import Any

import msgspec

from harness.core.capabilities.threads import Hold, place_words
from harness.core.faults import Effect, Proof
from harness.core.points import LOAD
from harness.core.protocols import FaultContext, Resolved
from harness.core.units import MILLISECOND, show_ms
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.nemesis.faults import REFUSED, having, reasons
from harness.nemesis.planner import log_uniform
from harness.nemesis.points.crashes import Crashes, CrashVisitor, Step
from harness.optional.threads.holds import TracingFault, control_of

CRASH_AT = "crash at "
"""Tells the points of crashes from those of holds."""
HOLD_NS = MILLISECOND, 100 * MILLISECOND
"""The range of the holds that precede half of the crashes."""


class FunctionPoints:
    """The functions that the holds of a fault have seen."""

    name = "function"

    def __init__(self, context: FaultContext, fault: TracingFault) -> None:
        self._context = context
        self._fault = fault
        self.stalls: list[Hold] = []

    async def arm(
        self, step: Step, points: Sequence[str] | None
    ) -> tuple[str | None, Mapping[str, int]]:
        """Makes the server stop at these points, or with None at all functions seen so far.

        Returns the point at which it has newly stopped, if any, and how often it has reached each.
        """
        functions: Collection[str] = self._fault.hits
        if points is not None:
            of_crashes = (point for point in points if point.startswith(CRASH_AT))
            functions = [point.removeprefix(CRASH_AT) for point in of_crashes]
        fatal = dict.fromkeys(functions, step.hold_ns)
        held = await self._fault.report(self._context, step.node, fatal)
        reached = Counter(CRASH_AT + function for function in held.reached)
        # The agent reports a stall until the server's last thread has ended.
        if held.stopped_at is None or held.stopped_at in self.stalls:
            return None, reached
        self.stalls.append(held.stopped_at)
        return CRASH_AT + held.stopped_at.point, reached

    async def disarm(self, node: str) -> str | None:
        stall, _ = await self.arm(Step(node, LOAD), ())
        return stall

    def activity_of(self, point: str, recent: str) -> str:  # noqa: ARG002
        return recent

    def hold_ns(self, rng: Random) -> int:
        return rng.choice((0, log_uniform(rng, *HOLD_NS)))


def read_step(stored: tuple[Any, ...]) -> Step:
    """A step of an earlier run. Those of version 0.4.0 have four values, and no activity."""
    match stored:
        case (node, function, int(hold_ns), how):
            return Step(node, LOAD, CRASH_AT + function, how=how, hold_ns=hold_ns)
    return msgspec.convert(stored, Step)


@dataclass(kw_only=True)
class FunctionCrashFault(TracingFault):
    """Crashes servers at functions, or repeats ``steps``."""

    steps: tuple[tuple[Any, ...], ...] = ()

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the holds, which show the functions, and a visitor for each server."""
        self.crashes = Crashes([*map(read_step, self.steps)])
        self.kind = FunctionPoints(context, self)
        await self.begin_holds(context, ())
        for place, node in enumerate(self.order):
            rng = derive(self.seed, f"node/{place}")
            visitor = CrashVisitor(context, self, self.crashes, self.kind, node, rng)
            self.tasks.append(asyncio.create_task(visitor.run()))
        data: dict[str, Value] = {"how": "function", "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved("SIGKILL or power lost at functions", data, effects=effects)

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for a first crash."""
        with suppress(*REFUSED):  # The fault has kept the trouble.
            await self.crashes.finish(context, self)
        figures = await self.figures(context, self.kind.stalls) | self.crashes.figures()
        places = await control_of(context).places([hold.point for hold in self.kind.stalls])

        def place(step: Step) -> str:
            function = step.point.removeprefix(CRASH_AT)
            hold = f", after a hold of {show_ms(step.hold_ns)}" if step.hold_ns else ""
            return place_words(function, places.get(function)) + hold

        if self.crashes.has_hit():
            return Proof(True, self.crashes.words(place), figures)
        why = reasons(self.troubles) or "no server both served and reached a function"
        return Proof(False, why, figures)
