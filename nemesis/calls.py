"""Faults at each kind of call that a node makes to another one.

A random kill rarely falls between a commit and the enqueue that follows it. So this fault waits for
a call, and acts while the network holds its request or its answer. Each service visits its own
points, one at a time. The number of a point's visits decides the next action.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count, product
from random import Random
from typing import Literal, NamedTuple

from harness.core.calls import CALLS, HITS, Catch, Hit, Trap, TrapsCalls, telling_values
from harness.core.cluster import Link
from harness.core.faults import TOO_LATE, Effect, Proof
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.protocols import FaultContext, Resolved, Target, Variant
from harness.core.services import service_names
from harness.core.units import SECOND
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    give_up_if_late,
    having,
    in_state,
    let_go,
    not_back,
    required,
    stop,
    until,
)
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import DOWN, PAUSED

ACTIONS = AFTER, HOLD, LOSE, BEFORE = "kill-after", "hold", "lose", "kill-before"
POLL_S = 0.03
AIM_S = 0.3
"""How long a service waits for the point whose turn it is."""
PATIENCE_S = 5.0
"""How long it waits for the first call of a restarted node, or for a step that it repeats."""
SHORTEST_S = 5.0
"""A fault lasts this long, because at its end all services wait for the slowest step."""
FIRST_HOLD_MS, LONGEST_HOLD_MS = 3000, 20_000
"""The hold doubles with each of its turns at a point, because most expiries cannot be seen."""
TAKEOVER_MS = 1500
"""The time for another node's work after a lock has expired."""
RECENT_CALLS = 5000


class Step(NamedTuple):
    """An action at a point. ``service`` is empty if all nodes are alike."""

    service: str
    point: str
    action: str
    hold_ms: int = 0


class _Traffic:
    """The calls on some links, and the traps for them."""

    def __init__(self, context: FaultContext, links: list[Link]) -> None:
        self._network = required(context.cluster.network, TrapsCalls, "calls cannot be seen here")
        self._known, self._links, self._numbers = context.seen.points, links, count()
        self._traps: dict[str, Trap] = {}
        self._caught: dict[str, Catch] = {}
        self._asking = asyncio.Lock()
        self.services = service_names(context.services)
        self.only_reads = defaultdict[str, dict[str, bool]](dict)
        """The points of each service."""
        self.calls = Counter[str]()
        self.pairs = Counter[tuple[str, str]]()

    async def update(self) -> None:
        """Sends the traps to the network, and learns of the latest calls."""
        async with self._asking:
            seen, self._caught = await self._network.trap(self.services, self._traps)
        for call in seen:
            self.calls[call.caller] += call.times
            self.pairs[call.previous, call.point] += call.times
            if (call.caller, call.callee) in self._links:
                self._known.add({call.point: call.times})
                self.only_reads[self.services.get(call.caller, "")][call.point] = call.only_reads

    async def wait(self, is_over: Callable[[], object], limit_s: float) -> None:
        async def ask() -> object:
            await self.update()
            return is_over()

        await until(ask, limit_s, POLL_S)

    @asynccontextmanager
    async def catching(
        self, nodes: list[str], steps: Mapping[str, Step], limit_s: float
    ) -> AsyncIterator[Catch | None]:
        """Holds the first call at one of the steps' points during the block."""
        answers = {point: step.action in (AFTER, LOSE) for point, step in steps.items()}
        links, name = [link for link in self._links if link[0] in nodes], str(next(self._numbers))
        trap = self._traps[name] = Trap(links, answers)
        try:
            await self.wait(lambda: name in self._caught, limit_s)
            yield (catch := self._caught.get(name))
            # The kernel would still deliver the request of a killed program.
            trap.resets = bool(catch and steps[catch.point].action in (BEFORE, LOSE))
            await self.update()
        finally:
            del self._traps[name]
        await self.update()

    def place(self, point: str, *, is_answered: bool) -> str:
        """Describes a moment by its call, and by the call that is usually on its other side."""
        own = 0 if is_answered else 1
        pairs = Counter({pair: n for pair, n in self.pairs.items() if pair[own] == point})
        for (first, second), times in pairs.most_common(1):
            if first not in ("", second) and 2 * times > pairs.total():
                return f"after {_quoted(first)} and before {_quoted(second)}"
        return f"{'after' if is_answered else 'before'} {_quoted(point)}"


@dataclass(kw_only=True)
class CallsFault:
    """Visits the points of all services at once. It repeats ``steps`` if it has some."""

    how: Literal["every", "kill-after", "hold", "lose", "kill-before"]
    seed: int
    steps: tuple[Step, ...] = ()

    def __post_init__(self) -> None:
        self.tasks: list[asyncio.Task[None]] = []
        self.nodes: tuple[str, ...] = ()
        self.done: list[tuple[Step, Hit]] = []
        self.rng, self.is_over = Random(self.seed), False

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts a task for each service. Faults with different aims take turns."""
        while not context.is_first(CALLS):
            give_up_if_late(context, "another fault at calls")
            await asyncio.sleep(AIM_S)
        links, self.began_ns = _aimed_links(context), context.seen.now()
        self.nodes = tuple(dict.fromkeys(caller for caller, _ in links))
        self.traffic = _Traffic(context, links)
        await _Traffic(context, []).update()  # The calls of the set-up will not occur again.
        for service in dict.fromkeys(self.traffic.services.get(node, "") for node in self.nodes):
            self.tasks.append(asyncio.create_task(self._visit(context, service)))
        data: dict[str, Value] = {"how": self.how, "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(Calls.variants[self.how].words, data, effects=effects)

    async def _visit(self, context: FaultContext, service: str) -> None:
        known, traffic = context.seen.points, self.traffic
        for step in self.steps:
            if step.service == service and not context.is_late():
                await self._take(context, service, {step.point: step}, PATIENCE_S)

        def turn(point: str, *, misses: bool = True) -> tuple[int, int]:
            # A fault at a read mostly equals one at the change before or after it.
            visits, frequency = known.turn(point) if misses else known.rank(point)
            return 2 * visits + 3 if traffic.only_reads[service][point] else visits, frequency

        while not (self.steps or self.is_over):
            points = sorted(traffic.only_reads[service])
            if not points:
                await asyncio.sleep(AIM_S)
                await traffic.update()
                continue
            chosen = min(self.rng.sample(points, len(points)), key=turn)
            due = [chosen, *(point for point in points if turn(point, misses=False) < turn(chosen))]
            steps = {point: self._step(service, point, known.visits[point]) for point in due}
            if not await self._take(context, service, steps, AIM_S):
                known.misses[chosen] += 1

    def _step(self, service: str, point: str, visits: int) -> Step:
        actions = ACTIONS if self.how == "every" else (self.how,)
        rounds, place = divmod(visits, len(actions))
        return Step(service, point, actions[place], FIRST_HOLD_MS << rounds % 3)

    async def _take(
        self, context: FaultContext, service: str, steps: Mapping[str, Step], limit_s: float
    ) -> bool:
        """Takes the step whose call comes first. Returns whether there was one."""
        traffic, processes = self.traffic, context.cluster.processes
        nodes = [
            node for node in context.cluster.nodes if traffic.services.get(node, "") == service
        ]
        free = [node for node in nodes if node not in context.held(DOWN) | context.held(PAUSED)]
        async with traffic.catching(free, steps, limit_s) as catch:
            if catch:
                step, node = steps[catch.point], catch.node
                if step.hold_ms < catch.lock_ms + TAKEOVER_MS <= LONGEST_HOLD_MS:
                    step = step._replace(hold_ms=catch.lock_ms + TAKEOVER_MS)
                hit = self._hit(context, step, catch)
                if step.action == HOLD:
                    # A pause stops the renewal of locks. A single node's threads must continue.
                    await _hold(context, node, step.hold_ms, pauses=len(nodes) > 1)
                elif step.action != LOSE:
                    context.take(DOWN, (node,))
                    await processes.kill(node)
                self.done.append((step, hit))
                context.seen.points.visits[step.point] += 1
        for node in await in_state(context, free, "gone"):  # A lost answer may end a program, too.
            await self._restart(context, node)
        return bool(catch)

    async def _restart(self, context: FaultContext, node: str) -> None:
        calls = self.traffic.calls[node]
        await let_go(context, DOWN, context.cluster.processes.start, node)
        await self.traffic.wait(lambda: self.traffic.calls[node] > calls, PATIENCE_S)

    def _hit(self, context: FaultContext, step: Step, catch: Catch) -> Hit:
        place = self.traffic.place(step.point, is_answered=step.action == AFTER)
        lost = "the answer to" if catch.is_answer else "its connection at"
        words, kind = {
            HOLD: (f"was held for {step.hold_ms / 1000:g} s {place}", "is held before a call"),
            LOSE: (f"lost {lost} {_quoted(step.point)}", "loses an answer"),
        }.get(step.action, (f"was killed {place}", "is killed between two calls"))
        kind, values = f"{step.service or 'a node'} {kind}", dict.fromkeys(_values(context, catch))
        return Hit(catch.node, context.seen.now(), f"{catch.node} {words}", kind, (*values,))

    async def prove(self, context: FaultContext) -> Proof:
        """Lets each service finish its step."""
        left_s = SHORTEST_S - (context.seen.now() - self.began_ns) / SECOND
        await asyncio.wait(self.tasks, timeout=max(0, min(left_s, context.left_s())))
        self.is_over = True
        ended, _ = await asyncio.wait(self.tasks, timeout=LONGEST_HOLD_MS / 1000)
        for task in ended:
            task.result()
        points = Counter({point: 0 for own in self.traffic.only_reads.values() for point in own})
        points.update(step.point for step, _ in self.done)
        figures = {POINTS: freeze(dict(points)), POINT_KIND: "call"}
        figures[STEPS] = tuple((*step,) for step, _ in self.done)
        figures[HITS] = tuple((*hit,) for _, hit in self.done)
        words = "; ".join(hit.words for _, hit in self.done)
        if not words and context.is_late():
            return TOO_LATE
        return Proof(bool(words), words or "no call between nodes was caught", figures)

    async def end(self, context: FaultContext) -> Proof:
        """Removes the traps, and lets all servers run."""
        processes = context.cluster.processes
        try:
            await stop(self.tasks)
            if context.is_first(CALLS):
                await _Traffic(context, []).update()
        finally:
            context.release(CALLS)
        for node in await in_state(context, self.nodes, "stopped"):
            await let_go(context, PAUSED, processes.resume, node)
        for node in await in_state(context, self.nodes, "gone"):
            await let_go(context, DOWN, processes.start, node)
        for claim in (DOWN, PAUSED):
            context.release(claim)
        free = {*self.nodes} - context.held(DOWN) - context.held(PAUSED)
        away = await in_state(context, sorted(free), "gone", "stopped")
        return not_back(away) if away else Proof(True, "all calls pass, and the servers run")


async def _hold(context: FaultContext, node: str, hold_ms: int, *, pauses: bool) -> None:
    if pauses:
        context.take(PAUSED, (node,))
        await context.cluster.processes.pause(node)
    await asyncio.sleep(hold_ms / 1000)
    if pauses:
        await let_go(context, PAUSED, context.cluster.processes.resume, node)


def _aimed_links(context: FaultContext) -> list[Link]:
    """The callers and callees: ``@worker`` names callers, and ``@api/db`` both."""
    callers, callees, *_ = *context.aim, context.cluster.nodes, context.cluster.nodes
    return [link for link in product(callers, callees) if link[0] != link[1]]


def _quoted(point: str) -> str:
    name, _, committed = point.rpartition(": ")[2].partition(", after ")
    return f"the `{name}` of `{committed}`" if committed else f"`{name}`"


def _values(context: FaultContext, catch: Catch) -> Iterator[str]:
    """The clients' values in a caller's latest data, as text or as 32-bit numbers."""
    calls = [operation.call for operation in context.seen.operations[-RECENT_CALLS:]]
    calls += [invoked.call for invoked in context.seen.open.values()]
    values = {value for call in calls for value in telling_values(call)}
    for data in map(bytes.fromhex, catch.recent):
        words = {*re.findall(r"[A-Za-z0-9]+", data.decode("latin-1"))}
        for at in range(len(data) - 3):
            words.add(str(int.from_bytes(data[at : at + 4], "big")))
            words.add(str(int.from_bytes(data[at : at + 4], "little")))
        yield from sorted(words & values)


class Calls(Family):
    """Kills or holds a node at each call to another one."""

    name = capability = CALLS
    letter = "CA"
    colour = "kill"
    injection = CallsFault
    least_nodes = 2
    alone = by_name_on_real_nodes = sees_all_services = True
    variants: Mapping[str, Variant] = {
        "every": Variant("callers are killed, are held, or lose an answer"),
        AFTER: Variant("the caller is killed when its call is answered", by_name=True),
        HOLD: Variant("the caller and its request are held until locks expire", by_name=True),
        LOSE: Variant("the caller gets a reset instead of the answer", by_name=True),
        BEFORE: Variant("the caller is killed, and its request never arrives", by_name=True),
    }

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        return "simulated nodes have no TCP connections" if simulated else None

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {"how": draft.variant, "seed": draft.rng.getrandbits(30)}
