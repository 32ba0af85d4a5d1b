"""Crashes at the named points between a server's file operations.

A crash at a random time nearly always hits a server that is idle or appends to its log. The rare
sequences, such as replacing a snapshot or recovering from the last crash, last only a moment. So
the fault chooses a point, and causes its *activity*: the load, an action, a shutdown or a recovery.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import NamedTuple, cast

from harness.core.cluster import SeesConnections
from harness.core.cluster.disks import Aim, AimsAtPoints
from harness.core.faults import TOO_LATE, Proof
from harness.core.operators import ACTION_S, actions_of
from harness.core.points import DURING, POINTS, STEPS
from harness.core.protocols import Fault, FaultContext, Variant
from harness.core.reference_counts import NO_NEW_CALLS, NO_WRITES
from harness.core.tasks import shielded
from harness.core.units import SECOND
from harness.core.values import Value, freeze
from harness.nemesis.disk import EFFECT_LIMIT_S, disks_of
from harness.nemesis.faults import REFUSED, is_writing, state_of, stop, until
from harness.nemesis.planner import Draft, Family
from harness.nemesis.rounds.pace import LONGEST_S, patience_s
from harness.nemesis.rounds.random_crash import RandomCrashFault, stalls_of
from harness.nemesis.rounds.threads import KILL, POWER, FunctionCrashFault
from harness.nemesis.selectors import DOWN

LOAD, RECOVERY, SHUTDOWN = "", "the recovery", "the shutdown"
END = "the end of "
"""With an action or the shutdown, the name of the point just after it."""
FIRST_ENDS = 2
"""How often the end of an action goes first. A loss also needs writes in progress."""
POLL_S = 0.03
STOP_S = 5.0


class Step(NamedTuple):
    """An activity of a server, with a crash at ``point`` unless that is empty.

    Attributes:
        at_once: whether it follows a recovery before any call. Servers put off parts of a recovery
            until the first call, and may forget them when they save.
    """

    node: str
    activity: str
    point: str = ""
    at_once: bool = False
    how: str = ""


@dataclass(kw_only=True)
class CrashFault(RandomCrashFault):
    """Visits the points of real servers. Disks that cannot aim get the crashes of the base class.

    Attributes:
        steps: those of an earlier run, which this fault repeats.
    """

    steps: tuple[Step, ...] = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        self.done: list[Step] = []
        self.aims: dict[str, str] = {}
        self.hurries = False
        """Whether the fault's time is over, so that any point will do."""

    async def provoke(self, context: FaultContext) -> None:
        if not _can_aim(context):
            await super().provoke(context)
            return
        while not self.over:
            for node in self.order:  # All clients may wait at a server that has crashed.
                if node not in context.held(NO_WRITES) | context.held(NO_NEW_CALLS):
                    context.burst(node, 2)
            await asyncio.sleep(self.round_ms / 3000)

    async def crash_repeatedly(self, context: FaultContext, node: str, rng: Random) -> None:
        if _can_aim(context):
            await _Visitor(self, context, node, rng).run()
        else:
            await super().crash_repeatedly(context, node, rng)

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for a first crash between two file operations, and for the steps to repeat."""
        if not _can_aim(context):
            return await super().prove(context)

        async def has_crashed() -> bool:
            return any(not point.startswith(END) for point in +self.points) or context.is_late()

        async def has_repeated() -> bool:
            return len(self.done) >= len(self.steps) or context.is_late()

        await until(has_repeated, EFFECT_LIMIT_S)
        self.hurries = True
        await until(has_crashed, LONGEST_S)
        await self.finish()
        figures = {POINTS: freeze(dict(self.points)), "lost_bytes": self.lost_bytes}
        figures[STEPS] = tuple(map(tuple, self.done))
        crashes = [_words(step) for step in self.done if step.point]
        if crashes and any(not point.startswith(END) for point in self.points):
            return Proof(True, "; ".join(crashes), figures)
        failed = Proof(False, "no server both served and changed a file")
        return (TOO_LATE if context.is_late() else failed).plus("", **figures)


class _Visitor:
    """Takes the steps of one server."""

    def __init__(self, fault: CrashFault, context: FaultContext, node: str, rng: Random) -> None:
        self.fault, self.context, self.node, self.rng = fault, context, node, rng
        self.known, self.round_s = context.seen.points, fault.round_ms / 1000
        self.holder = replace(context, id=f"{context.id}.{node}")
        """Holds back clients, independently of the other servers' steps."""
        actions = actions_of(context.target, context.cluster)
        self.actions = {f"{name}()": action for name, action in actions.items()}
        self.repeats, self.has_port = bool(fault.steps), False
        self.idle = Step(node, LOAD)
        """Fills the time after the repeated steps, and is not recorded."""

    async def run(self) -> None:
        for step in self._steps():
            self.fault.aims[self.node] = step.point
            try:
                await self._take(step)
            finally:
                for claim in (NO_WRITES, NO_NEW_CALLS):
                    self.holder.release(claim)
            if self.fault.over:
                break
        await stalls_of(self.context).stall(self.node, 0)

    def _steps(self) -> Iterator[Step]:
        yield from (step for step in self.fault.steps if step.node == self.node)
        while self.repeats:
            yield self.idle
        while True:
            # Each action first runs to its end, which shows its points.
            if new := [name for name in self.actions if END + name not in self.known.occurrences]:
                self.known.occurrences[END + new[0]] = 0
                yield Step(self.node, new[0])
                continue
            if action := next(filter(self._needs_power_loss, self.actions), None):
                yield Step(self.node, action, END + action, how=POWER)
                continue
            point = self._next_point()
            activity = _activity_of(point)
            at_once = activity not in (LOAD, RECOVERY) and self.has_port and self.rng.random() < 0.5
            if at_once or activity == RECOVERY:  # A crash under load leaves most to recover.
                yield Step(self.node, LOAD, self._next_point(LOAD))
            yield Step(self.node, activity, point, at_once)

    def _needs_power_loss(self, action: str) -> bool:
        """The end of an action goes first, because it shows all that the action leaves unsynced."""
        known, end = self.known, END + action
        is_free = self.fault.how != "kill" and end not in self.fault.aims.values()
        return is_free and known.occurrences[end] > 0 and known.turn(end)[0] < FIRST_ENDS

    def _next_point(self, activity: str | None = None) -> str:
        """The point whose turn it is. The aims of the other servers count as visits."""
        known = [*self.known.occurrences, END + SHUTDOWN] if self.known.occurrences.total() else []
        points = [point for point in known if activity in (None, _activity_of(point))]
        self.rng.shuffle(points)
        aims = [point for node, point in self.fault.aims.items() if node != self.node]
        return min(points, key=lambda point: self.known.turn(point, aims.count(point)), default="")

    def _aim(self, step: Step, *, early: bool = False) -> Aim:
        """The step's point, and those of a higher rank, which earlier steps have missed.

        In the ``early`` load before the step's activity, only the latter count.
        """
        known, activity = self.known, LOAD if early else step.activity
        if self.fault.hurries and activity == LOAD:
            return Aim(LOAD, None)
        if self.repeats or not step.point or (step.point.startswith(END) and not early):
            ends_action = activity in self.actions and step.point == END + activity
            return Aim(activity, () if early else (step.point,), slow_syncs=ends_action)
        turn = known.turn(step.point)
        due = [name for name in {**known.visits, **known.occurrences} if known.rank(name) < turn]
        return Aim(activity, due if early else [*due, step.point])

    async def _take(self, step: Step) -> None:
        if step.at_once and self.node not in self.fault.down:
            step = step._replace(at_once=False)
        if step.activity == RECOVERY:
            point = await self._recover(step, self._aim(step))
        elif not (point := await self._recover(step, Aim(RECOVERY))) and not step.at_once:
            point = await self._watch(self._aim(step, early=True), self.round_s / 2)
        if not (point or step.activity == RECOVERY or self.fault.over):
            point = await (self._act(step) if step.activity else self._load(step))
        if point:
            await self._crash(step._replace(activity=_activity_of(point), point=point))
        elif not self.fault.over and step is not self.idle:
            self.fault.done.append(step._replace(point=""))
            self.known.misses[step.point] += 1

    async def _crash(self, step: Step) -> None:
        # The power loss comes first, because it can also leave all that a kill leaves.
        in_turn = KILL if self.known.visits[step.point] % 2 else POWER
        how = step.how or {"kill": KILL, "power": POWER}.get(self.fault.how, in_turn)
        self.known.visits[step.point] += 1
        self.fault.done.append(step._replace(how=how))
        await shielded(self.fault.crash(self.context, self.node, step.point, power=how == POWER))

    async def _load(self, step: Step) -> str | None:
        is_repeated = self.repeats and step.point
        return await self._watch(self._aim(step), self.round_s * (4 if is_repeated else 0.5))

    async def _recover(self, step: Step, aim: Aim) -> str | None:
        """Starts the server if it is down, and waits until it serves, however long that takes."""
        seen, node = self.context.seen, self.node
        since_ns = seen.now()

        async def serves() -> bool:
            if not any(seen.acknowledged(self.fault.order, since_ns)):
                return False
            self.has_port = await self._listens()
            # In some systems, followers refuse all calls.
            lately_ns = seen.now() - round(patience_s(self.context) * SECOND)
            return seen.has_answered(node, since_ns) or (
                self.has_port and not seen.has_answered(node, lately_ns)
            )

        if node not in self.fault.down:
            aim = Aim(LOAD if seen.has_answered(node, since_ns - SECOND) else RECOVERY)
        if step.at_once:
            self.holder.take(NO_NEW_CALLS, (node,))
        await self._watch(aim, 0)
        await self.fault.start(self.context, (node,))
        return await self._watch(aim, float("inf"), self._listens if step.at_once else serves)

    async def _listens(self) -> bool:
        network = self.context.cluster.network
        with suppress(*REFUSED):
            return isinstance(network, SeesConnections) and bool(await network.listening(self.node))
        return False

    async def _act(self, step: Step) -> str | None:
        """Calls an action or shuts the server down. Returns the point for a crash, if any."""
        context, node, aim, end = self.context, self.node, self._aim(step), END + step.activity
        # Later writes would often sync what the activity has left unsynced.
        self.holder.take(NO_WRITES, self.fault.order)
        await until(partial(is_writing, context), self.round_s / 2, POLL_S, none=True)
        if (point := await self._watch(aim, 0)) or not await self._is_free():
            return point

        async def act() -> None:
            if step.activity == SHUTDOWN:
                self.fault.take_down(context, node)
                await context.cluster.processes.stop(node, STOP_S)
            elif step.activity in self.actions:
                await self.actions[step.activity](node, ACTION_S)

        async def has_returned() -> bool:
            return task.done()

        task = asyncio.create_task(act())
        try:
            point = await self._watch(aim, ACTION_S, has_returned, finishes=True)
            if step.activity == SHUTDOWN:  # It ends with a kill if the server has stalled.
                await asyncio.wait([task])
        finally:
            await stop([task])
        if point or task.cancelled() or task.exception():
            return point
        self._note({end: 1})
        if step.activity == SHUTDOWN or (step.point == end and await self._is_free()):
            return end
        return await self._watch(aim, self.round_s / 2)  # The work may continue in the background.

    async def _is_free(self) -> bool:
        state = await state_of(self.context, self.node)
        return state == "running" and self.node not in self.context.held(DOWN)

    async def _watch(
        self,
        aim: Aim,
        limit_s: float,
        is_done: Callable[[], Awaitable[bool]] | None = None,
        *,
        finishes: bool = False,
    ) -> str | None:
        """Follows the server's file operations. Returns the point at which it stalls, if any."""
        disks, point = cast(AimsAtPoints, disks_of(self.context)), None

        async def is_over() -> bool:
            nonlocal point
            is_last = (self.fault.over and not finishes) or bool(is_done and await is_done())
            if self.node in self.context.held(DOWN):  # Another fault needs the server as it is.
                await stalls_of(self.context).stall(self.node, 0)
            else:
                point, reached = await disks.aim(self.node, aim)
                self._note(reached)
            return bool(point) or is_last

        await until(is_over, limit_s, POLL_S)
        return point

    def _note(self, reached: Mapping[str, int]) -> None:
        self.known.add(reached)
        self.fault.points.update(dict.fromkeys(reached, 0))


def _can_aim(context: FaultContext) -> bool:
    return isinstance(disks_of(context), AimsAtPoints)


def _activity_of(point: str) -> str:
    return point.removeprefix(END) if point.startswith(END) else point.partition(DURING)[2]


def _words(step: Step) -> str:
    how = f"SIGTERM, then {step.how}" if step.activity == SHUTDOWN else step.how
    when = " before any call" if step.at_once else ""
    return f"{step.node}: {how} at “{step.point}”{when}"


class Crash(Family):
    """Crashes servers between two file operations, whether these are rare or frequent."""

    name = "crash"
    capability = colour = "disk"
    letter = "G"
    injection = CrashFault
    others: Mapping[str, type[Fault]] = {"function": FunctionCrashFault}
    weight = 6
    variants: Mapping[str, Variant] = {
        "mixed": Variant("servers are killed or lose their power", every_second=True),
        "kill": Variant("servers are killed between two file operations"),
        "power": Variant("servers lose their power between two file operations"),
        "every": Variant("every crash point, and with one node every crash state", by_name=True),
        "function": Variant(
            "servers crash at a function, or while a thread is held there",
            by_name=True,
            at_functions=True,
        ),
    }

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {
            "how": draft.variant,
            "order": draft.order(),
            "round_ms": draft.rng.randint(250, 700),
            "seed": draft.rng.getrandbits(30),
        }
