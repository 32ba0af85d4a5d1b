"""Crashes a server at points of any kind.

Rare sequences, such as replacing a snapshot or recovering from the last crash, last only a moment.
So the visitor chooses a point and causes its *activity*: the load, a recovery, an operator's action
or a shutdown. After the crash, it restarts the server and lets it serve.

A server can be crashed while it serves clients, recovers, shuts down, or carries out an operator's
action. The points that the server passes least often are tried first.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from random import Random
from typing import NamedTuple, Protocol

from harness.analysis.exits import Exited
from harness.analysis.restarts import STARTS, bring_back
from harness.core.cluster import PowerControl
from harness.core.operators import ACTION_S, actions_of
from harness.core.points import LOAD, RECOVERY
from harness.core.protocols import FaultContext
from harness.core.units import SECOND
from harness.core.util.reference_counts import NO_NEW_CALLS
from harness.core.util.tasks import shielded
from harness.nemesis.faults import state_of, stop, until
from harness.nemesis.points.circumstances import ROTATION, without_writes
from harness.nemesis.points.visitor import Visitor, Visits
from harness.nemesis.restart import STOP_S
from harness.nemesis.rounds.base import RoundsFault
from harness.nemesis.rounds.pace import LONGEST_S, patience_s
from harness.nemesis.selectors import DOWN
from harness.nemesis.servers import crash, is_free, listens
from harness.nemesis.shortage import EFFECT_LIMIT_S

SHUTDOWN = "the shutdown"
END = "the end of "
"""With an action or the shutdown, the name of the point just after it."""
KILL = "SIGKILL"
POWER = "power loss"
POLL_S = 0.03
REPEAT_PATIENCE = 8
"""How much longer a repetition waits for its point, because no other point can replace it."""


class Step(NamedTuple):
    """An activity of a server, with a crash at ``point`` unless that is empty.

    Steps are stored as lists, so new fields come last. Three fields are the
    :class:`~harness.nemesis.points.circumstances.Circumstances` of an action or a shutdown.

    Attributes:
        how: :data:`KILL` or :data:`POWER`. Empty until the crash.
        hold_ns: how long the other threads continue after one has reached the point.
    """

    node: str
    activity: str
    point: str = ""
    before_first_call: bool = False
    how: str = ""
    writes: bool = False
    slow_syncs: bool = True
    hold_ns: int = 0


class Kind(Protocol):
    """A kind of point. A server *stalls* at a point at which it waits for its crash."""

    name: str

    async def arm(
        self, step: Step, points: Sequence[str] | None
    ) -> tuple[str | None, Mapping[str, int]]:
        """Lets the server stall at these points from now on, or at any if they are None.

        Returns where it has stalled, and how often it has reached each point since the last call.
        """

    async def disarm(self, node: str) -> str | None:
        """Lets the server pass all points. Returns where it has already stalled."""

    def activity_of(self, point: str, recent: str) -> str:
        """The activity of a new point, which the server has reached during ``recent``."""

    def hold_ns(self, rng: Random) -> int:
        """Draws :attr:`Step.hold_ns`."""


@dataclass
class Crashes(Visits[Step]):
    """The crashes of one fault.

    Attributes:
        how: ``kill`` or ``power``. Otherwise they take turns at each point.
        wait_s: how long a step waits for its point under load.
        running: the number of visitors that have not ended.
        hurries: whether the fault's time is over, so that any point will do.
    """

    how: str = ""
    wait_s: float = 0.25
    running: int = 0
    hurries: bool = False
    lost_bytes: int = 0

    def has_hit(self) -> bool:
        """Whether a server has crashed at a point that is not only the end of an activity."""
        return any(not point.startswith(END) for point in +self.counts)

    async def finish(self, context: FaultContext, fault: RoundsFault) -> None:
        """Waits for the planned steps and for a first hit, and then for the visitors' end."""

        async def has_repeated() -> bool:
            return len(self.done) >= len(self.planned) or context.is_late()

        async def is_decided() -> bool:
            return self.has_hit() or not self.running or context.is_late()

        await until(has_repeated, EFFECT_LIMIT_S)
        self.hurries = True
        await until(is_decided, LONGEST_S)
        self.is_over = True
        await fault.finish()

    def words(self, place: Callable[[Step], str]) -> str:
        """All crashes as text. ``place`` describes the point of a step."""
        crashes = []
        for step in self.done:
            if step.point:
                how = f"SIGTERM, then {step.how}" if step.activity == SHUTDOWN else step.how
                where = f"“{step.point}”" if step.point.startswith(END) else place(step)
                when = " before any call" if step.before_first_call else ""
                crashes.append(f"{step.node}: {how} at {where}{when}")
        return "; ".join(crashes)


class _Reached(Exception):
    """The server is at a point, and must crash."""

    def __init__(self, point: str) -> None:
        self.point = point


class _Dead(Exception):
    """The server exits after each start. The end of the fault reports that."""


class CrashVisitor(Visitor[Step]):
    """Takes the steps of one server."""

    visits: Crashes

    def __init__(
        self,
        context: FaultContext,
        fault: RoundsFault,
        crashes: Crashes,
        kind: Kind,
        node: str,
        rng: Random,
    ) -> None:
        super().__init__(context, crashes, node, rng)
        self.fault = fault
        self.kind = kind
        self.node = node
        self.holder = replace(context, id=f"{context.id}.{node}")
        """Holds back clients, independently of the other servers' steps."""
        actions = actions_of(context.target, context.cluster)
        self.actions = {f"{name}()": action for name, action in actions.items()}
        self.activities = self.known.activities[kind.name]
        for activity in (*self.actions, SHUTDOWN):
            self.activities[END + activity] = activity
        self._recent = LOAD
        self._has_port = False

    async def run(self) -> None:
        self.visits.running += 1
        try:
            if not self.visits.planned:
                await self._discover()
            await super().run()
            if point := await self.kind.disarm(self.node):
                await self._crash(Step(self.node, LOAD), point)
        except _Dead:
            await self.kind.disarm(self.node)
        finally:
            self.visits.running -= 1

    async def _discover(self) -> None:
        """Calls each action once in a run, because only that shows its points."""
        for action in self.actions:
            if not (self.known.caused[action] or self.visits.is_over):
                end = END + action
                due = [] if self.known.visits[end] else [end]
                await self._take(self._step(due, action), due)

    def seen(self) -> Collection[str]:
        return self.activities if self.known.occurrences.total() else ()

    async def visit(self, due: Sequence[str]) -> None:
        step = self._step(due, self.activities[due[0]] if due else LOAD)
        if step.activity == RECOVERY or step.before_first_call:
            # A crash under load leaves most to recover.
            under_load = [point for point in self.activities if self.activities[point] == LOAD]
            first = self.known.due(under_load, self.rng)
            await self._take(self._step(first, LOAD), first)
        if not self.visits.is_over:
            await self._take(step, due)

    async def repeat(self) -> None:
        for step in self.visits.planned:
            if step.node == self.node and not self.visits.is_over:
                if step.point:
                    self.activities[step.point] = step.activity
                await self._take(step, [step.point])
        while not self.visits.is_over:
            await self._take(Step(self.node, LOAD), [])

    def _step(self, due: Sequence[str], activity: str) -> Step:
        point = due[0] if due else ""
        step = Step(self.node, activity, point, hold_ns=self.kind.hold_ns(self.rng))
        if activity in (LOAD, RECOVERY):
            return step
        turn = ROTATION[self.known.caused[activity] % len(ROTATION)]
        self.known.caused[activity] += 1
        return step._replace(
            writes=turn.writes,
            slow_syncs=turn.slow_syncs,
            before_first_call=turn.before_first_call and self._has_port,
        )

    async def _take(self, step: Step, due: Sequence[str]) -> None:
        if self.node not in self.fault.down:
            step = step._replace(before_first_call=False)
        async with AsyncExitStack() as held:
            held.callback(self.holder.release, NO_NEW_CALLS)
            try:
                await self._cause(step, due, held)
            except _Reached as reached:
                await self._crash(step, reached.point)
                return
        if (due or step.activity) and not self.visits.is_over:
            self.visits.done.append(step._replace(point=""))
            self.note_miss(self._within(due, step.activity))

    def _within(self, points: Sequence[str], activity: str) -> list[str]:
        """Those of the points that can occur during an activity, as far as is known."""
        return [point for point in points if self.activities.get(point, activity) == activity]

    async def _cause(self, step: Step, due: Sequence[str], held: AsyncExitStack) -> None:
        """Causes the activity of a step. Clients are held back until ``held`` is closed."""
        wait_s = self.visits.wait_s
        if step.activity == RECOVERY:
            await self._recover(step, due)
            return
        await self._recover(step, ())
        if not step.before_first_call:
            await self._watch(step, LOAD, due, wait_s)
        if self.visits.is_over:
            return
        if step.activity == LOAD:
            is_repeated = self.visits.planned and step.point
            await self._watch(step, LOAD, due, wait_s * (REPEAT_PATIENCE if is_repeated else 1))
            return
        if not step.writes:
            await held.enter_async_context(without_writes(self.holder, wait_s, POLL_S))
        await self._act(step, due)

    async def _recover(self, step: Step, due: Sequence[str]) -> None:
        """Starts the server if it is down, and waits until it serves, however long that takes."""
        context, node = self.context, self.node
        since_ns = context.seen.now()
        activity = RECOVERY
        if node not in self.fault.down:
            due = ()
            if context.seen.has_answered(node, since_ns - SECOND):
                activity = LOAD
        if step.before_first_call:
            self.holder.take(NO_NEW_CALLS, (node,))

        async def is_back() -> bool:
            await self._look(step, activity, due)
            if self.visits.is_over:
                return True
            if step.before_first_call:
                return await listens(context, node)
            return await self._serves(since_ns)

        await self._look(step, activity, due)
        if node in self.fault.down:
            self.fault.down.remove(node)
            context.release(DOWN, (node,))
        may_start = partial(is_free, context)
        result = await bring_back(
            context.cluster, node, is_back, inf, starts=STARTS, may_start=may_start
        )
        if isinstance(result, Exited):
            raise _Dead

    async def _serves(self, since_ns: int) -> bool:
        """Whether the system accepts writes again, and this server takes part as far as it can."""
        seen, node = self.context.seen, self.node
        if not any(seen.acknowledged(self.fault.order, since_ns)):
            return False
        self._has_port = await listens(self.context, node)
        if seen.has_answered(node, since_ns):
            return True
        # In some systems, followers refuse all calls.
        lately_ns = seen.now() - round(patience_s(self.context) * SECOND)
        return self._has_port and not seen.has_answered(node, lately_ns)

    async def _act(self, step: Step, due: Sequence[str]) -> None:
        """Calls an action or shuts the server down."""
        context, node, activity = self.context, self.node, step.activity
        await self._look(step, activity, due)
        if not await self._is_available():
            return

        async def act() -> None:
            if activity == SHUTDOWN:
                self.fault.take_down(context, node)
                await context.cluster.processes.stop(node, STOP_S)
            elif activity in self.actions:
                await self.actions[activity](node, ACTION_S)

        async def has_returned() -> bool:
            await self._look(step, activity, due)
            return task.done()

        task = asyncio.create_task(act())
        try:
            await until(has_returned, ACTION_S, POLL_S)
        except _Reached:
            if activity == SHUTDOWN:  # It ends with a kill if the server has stalled.
                await asyncio.wait([task])
            raise
        finally:
            await stop([task])
        if task.cancelled() or task.exception():
            return
        end = END + activity
        self.note_seen({end: 1})
        if activity == SHUTDOWN and step.point != end:
            self.note_miss(self._within(due, activity))
        if activity == SHUTDOWN or (step.point == end and await self._is_available()):
            raise _Reached(end)
        # The work may continue in the background.
        await self._watch(step, activity, due, self.visits.wait_s)

    async def _is_available(self) -> bool:
        state = await state_of(self.context, self.node)
        return state == "running" and is_free(self.context, self.node)

    async def _watch(self, step: Step, activity: str, due: Sequence[str], limit_s: float) -> None:
        async def is_over() -> bool:
            await self._look(step, activity, due)
            return self.visits.is_over

        await until(is_over, limit_s, POLL_S)

    async def _look(self, step: Step, activity: str, due: Sequence[str]) -> None:
        """Aims at the points of an activity that are due. Raises _Reached if the server stalls."""
        if is_free(self.context, self.node):
            takes_any = self.visits.hurries and activity == LOAD
            points = None if takes_any else self._within(due, activity)
            stall, reached = await self.kind.arm(step._replace(activity=activity), points)
            self.note_seen(reached)
            for point in reached.keys() - self.activities.keys():
                self.activities[point] = self.kind.activity_of(point, self._recent)
            self._recent = activity
        else:
            stall = await self.kind.disarm(self.node)
        if stall:
            raise _Reached(stall)

    async def _crash(self, step: Step, point: str) -> None:
        context, node = self.context, self.node
        how = step.how or self._how(point)
        activity = self.activities.get(point, step.activity)
        self.note_hit(step._replace(activity=activity, point=point, how=how), point)
        if node not in self.fault.down:
            self.fault.take_down(context, node)

        async def end_server() -> None:
            lost = await crash(context, node, power=how == POWER)
            self.visits.lost_bytes += lost
            await self.kind.disarm(node)

        await shielded(end_server())

    def _how(self, point: str) -> str:
        """The power loss comes first, because it can also leave all that a kill leaves."""
        if self.visits.how == "kill" or not isinstance(
            self.context.cluster.processes, PowerControl
        ):
            return KILL
        return POWER if self.visits.how == "power" or self.known.visits[point] % 2 == 0 else KILL
