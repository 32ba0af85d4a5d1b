"""Faults at each kind of call that a node makes to another one.

A random kill rarely falls between a commit and the enqueue that follows it. So this fault waits for
a call, and acts while the network holds its request or its answer. Each service visits its own
points, in rounds. A restart or a hold takes seconds, so a round catches several threads of a node.

Untried calls, rare calls and writes come first, and in a suite each run continues where the last
one stopped. While a call is held, an application's clients call up to five of its operations on the
key in the call, and then leave that key. Of several held calls with one key, the oldest arrives
last.

If the caller has just taken a Redis lock (``SET … NX``) that expires within 18.5 s, the delay of
``hold`` and ``pause`` outlasts the lock.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import cycle, dropwhile, groupby, product
from random import Random
from typing import Literal

from harness.analysis.restarts import bring_back
from harness.core.capabilities.calls import AFTER, BEFORE, CALLS, HITS, KILLS, Catch, Hit, Step
from harness.core.cluster import Link
from harness.core.faults import TOO_LATE, Effect, Proof
from harness.core.points import POINT_KIND
from harness.core.protocols import FaultContext, Resolved, Target, Variant
from harness.core.traits import TargetTraits
from harness.core.units import MILLISECOND
from harness.core.util.rng import derive
from harness.core.util.tasks import task_group
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    give_up_if_late,
    having,
    in_state,
    let_go,
    stop,
)
from harness.nemesis.planner import Draft, Family, Window, filling_windows
from harness.nemesis.points.call_traffic import Traffic, quoted, recent_values, values_in
from harness.nemesis.points.visitor import Visitor, Visits
from harness.nemesis.selectors import DOWN, PAUSED
from harness.nemesis.servers import crash, is_free, restart, running

HOLD = "hold"
LOSE = "lose"
PAUSE = "pause"
ACTIONS = AFTER, HOLD, LOSE, BEFORE, PAUSE
AIM_S = 0.5
"""How long a round waits for its first call, and then for further ones."""
PATIENCE_S = 5.0
"""How long it waits for the first call of a restarted node, or for a step that it repeats."""
HOLDS_MS = 3000, 6000, 3000, 12_000
"""A point gets these holds in turn, because most expiries cannot be seen."""
LONGEST_HOLD_MS = 20_000
TAKEOVER_MS = 1500
"""The time for another node's work after a lock has expired."""
AHEAD_S = 0.3
"""A paused node continues this long before its requests, or its threads would repair their harm."""
LINGER_MS = 9000
"""A hold grows to this while its node works, because later work would repair a late write."""
MOST_HOLDS = 12
STAGGER_S = 0.6
"""Holds overlap, but begin apart. Threads with the same key would repair each other's harm."""
CATCH_S = 4.0
"""How long a hold waits for its call. A call may be rare, and the next holds come much later."""
MOST_NAMED = 4


@dataclass(kw_only=True)
class CallsFault:
    """Visits the points of all services at once. It repeats ``steps`` if it has some."""

    how: Literal["every", "kill-after", "hold", "lose", "kill-before", "pause"]
    seed: int
    steps: tuple[Step, ...] = ()

    def __post_init__(self) -> None:
        self.tasks: list[asyncio.Task[None]] = []
        self.nodes: tuple[str, ...] = ()
        self.visits = Visits(self.steps)
        self.hits: list[Hit] = []
        self.besides: list[Hit] = []
        """Where the kills have hit the work of threads that were not caught."""
        self.has_caught = False
        self.held: list[tuple[Catch, set[str]]] = []
        """The calls that are held now, the oldest first, each with the clients' values in it."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts a task for each service. Faults with different aims take turns."""
        while not context.is_first(CALLS):
            give_up_if_late(context, "another fault at calls")
            await asyncio.sleep(AIM_S)
        links = _aimed_links(context)
        self.nodes = tuple(dict.fromkeys(caller for caller, _ in links))
        self.traffic = Traffic(context, links)
        await Traffic(context, []).update()  # The calls of the set-up will not occur again.
        services = dict.fromkeys(map(self.traffic.service, self.nodes))
        self.visitors = [_CallVisitor(context, self, service) for service in services]
        self.tasks += [asyncio.create_task(visitor.run()) for visitor in self.visitors]
        data: dict[str, Value] = {"how": self.how, "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(
            f"of {' '.join(self.nodes)}" if context.aim else "between all nodes",
            data,
            effects=effects,
        )

    def _with_place(self, hit: Hit) -> Hit:
        """Adds the call to the words. Its neighbours are best known at the end of the fault."""
        step, place = hit.step, quoted(hit.step.call)
        if step.round < 0:  # This thread was not caught, so it may have made further calls.
            place = f"after {place}"
        elif step.action != LOSE:
            place = self.traffic.place(step.call, is_answered=step.action == AFTER)
        return hit._replace(words=f"{hit.words} {place}")

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for a first hit, and lets each service finish its round."""
        await self.traffic.wait(lambda: self.has_caught or context.is_late(), PATIENCE_S)
        self.visits.is_over = True
        ended, _ = await asyncio.wait(self.tasks, timeout=LONGEST_HOLD_MS / 1000)
        for task in ended:
            task.result()
        if not self.hits:
            return TOO_LATE if context.is_late() else Proof(False, "no call was caught")
        for visitor in self.visitors:
            visitor.seen()  # The figures count the latest calls too.
        hits = [*map(self._with_place, self.hits)]
        figures = self.visits.figures()
        figures[POINT_KIND] = "call point"
        figures[HITS] = freeze([*hits, *map(self._with_place, self.besides)])
        kinds = [f"{kind} ({times}×)" for kind, times in Counter(hit.kind for hit in hits).items()]
        words = sorted(kinds) if len(hits) > MOST_NAMED else [hit.words for hit in hits]
        return Proof(True, "; ".join(words), figures)

    async def end(self, context: FaultContext) -> Proof:
        """Removes the traps, and lets all servers run."""
        processes = context.cluster.processes
        try:
            await stop(self.tasks)
            if context.is_first(CALLS):
                await Traffic(context, []).update()
        finally:
            context.release(CALLS)
        for node in await in_state(context, self.nodes, "stopped"):
            await let_go(context, PAUSED, processes.resume, node)
        context.release(PAUSED)
        return await restart(context, self.nodes, "all calls pass, and the servers run", running)


class _CallVisitor(Visitor[Step]):
    """Visits the calls of one service."""

    def __init__(self, context: FaultContext, fault: CallsFault, service: str) -> None:
        super().__init__(context, fault.visits, service, derive(fault.seed, service))
        self.fault = fault
        self.traffic = fault.traffic
        self.values_in = partial(values_in, key_mark=TargetTraits.of(context.target).key_mark)
        self.nodes = [node for node in fault.nodes if fault.traffic.service(node) == service]
        self.steps: dict[str, Step] = {}
        """The step for each point."""

    def seen(self) -> Collection[str]:
        only_reads = self.traffic.only_reads[self.name]
        news = self.traffic.news.pop(self.name, Counter())
        actions = ACTIONS if self.fault.how == "every" else (self.fault.how,)
        for call, action in product(sorted(only_reads), actions):
            step = Step(self.name, call, action)
            hold_ms = HOLDS_MS[self.known.visits[step.point] % len(HOLDS_MS)]
            self.steps[step.point] = step._replace(hold_ms=hold_ms)
            self.note_seen({step.point: news[call]})
            # These faults mostly equal a hold, or a fault at the change before or after them.
            if only_reads[call] or action in (BEFORE, PAUSE):
                self.known.weak.add(step.point)
        return self.steps

    async def repeat(self) -> None:
        """Repeats the rounds again and again, because not each hit does harm."""
        own = (step for step in self.visits.planned if step.service == self.name)
        rounds = [[*steps] for _, steps in groupby(own, lambda step: step.round)]
        for number, steps in enumerate(cycle(rounds)):
            if self.visits.is_over and (number >= len(rounds) or self.context.is_late()):
                break
            await self._round(self.nodes, steps[:1], steps, PATIENCE_S)

    async def visit(self, due: Sequence[str]) -> None:
        """Makes a round, which also takes along similar steps that are nearly due."""
        if not due:
            await self.traffic.wait(lambda: False, AIM_S)
            return
        first = self.steps[due[0]]
        actions = KILLS if first.action in KILLS else (first.action,)
        similar = {point: step for point, step in self.steps.items() if step.action in actions}
        wanted = [similar[point] for point in due if point in similar]
        most_visits = self.known.turn(first.point)[0] + 1
        ranked = sorted(similar, key=self.known.rank)
        further = [similar[point] for point in ranked if self.known.rank(point)[0] <= most_visits]
        steps = [*dict.fromkeys([*wanted, *further])]
        if first.action == HOLD:
            has_hit = await self._holds(steps[:MOST_HOLDS])
        else:
            has_hit = await self._round(self.nodes, wanted, steps, AIM_S)
        if not has_hit:
            calls = {step.call for step in wanted}
            self.note_miss(step.point for step in self.steps.values() if step.call in calls)

    async def _holds(self, steps: list[Step]) -> bool:
        """Holds threads of one node, so that other nodes can take over their work."""
        node = self.rng.choice(self.nodes)
        holds = []
        async with task_group() as group:
            for step in steps:
                holds.append(group.create_task(self._round([node], [step], [step], CATCH_S)))
                await asyncio.sleep(STAGGER_S)
                if self.visits.is_over:
                    break
        return holds[0].result()

    async def _round(
        self, nodes: list[str], wanted: list[Step], steps: list[Step], limit_s: float
    ) -> bool:
        """Catches one of the ``wanted`` steps, and then others of ``steps`` on the same node."""
        context = self.context
        free = [node for node in nodes if node not in context.held(DOWN) | context.held(PAUSED)]
        by_call = {step.call: step for step in reversed(steps)}
        answers = {call: step.action in (AFTER, LOSE) for call, step in by_call.items()}
        first = [step.call for step in wanted]
        async with self.traffic.catching(free, answers, first, limit_s, AIM_S) as caught:
            taken = [(by_call[catch.call], catch) for catch, _ in caught]
            if taken:
                self.fault.has_caught = True
                await self._act(taken)
            for catch, trap in caught:  # The kernel would deliver the request of a killed program.
                trap.resets = by_call[catch.call].action in (BEFORE, LOSE)
        for _, catch in taken:
            self.fault.held = [held for held in self.fault.held if held[0] is not catch]
        for node in await in_state(context, free, "gone"):  # A lost answer may end a program, too.
            context.release(DOWN, (node,))
            calls_again = self.traffic.calls_again(node)
            may_start = partial(is_free, context)
            await bring_back(context.cluster, node, calls_again, PATIENCE_S, may_start=may_start)
        return bool(taken)

    async def _act(self, taken: list[tuple[Step, Catch]]) -> None:
        context = self.context
        first, first_catch = taken[0]
        node = first_catch.node
        expiries = (catch.lock_ms + TAKEOVER_MS for _, catch in taken)
        hold_ms = max([first.hold_ms, *(ms for ms in expiries if ms <= LONGEST_HOLD_MS)])
        at_ns = context.seen.now()
        values = recent_values(context.seen)
        own = {value for _, catch in taken for value in self.values_in(catch, values)}
        if first.action in (HOLD, PAUSE):  # A late call does harm only if others overtake it.
            context.seen.overtake(own)
        if first.action in KILLS:
            await crash(context, node)
        elif first.action == PAUSE:
            await self._pause(node, hold_ms)
        elif first.action == HOLD:
            self.fault.held.append((first_catch, own))
            hold_ms = await self._hold(node, hold_ms)
            hold_ms += await self._outlast_later_holds(first_catch, LONGEST_HOLD_MS - hold_ms)
        number = len(self.fault.hits)
        for planned, catch in taken:
            step = planned._replace(hold_ms=hold_ms, round=number)
            self.fault.hits.append(_hit(step, catch, at_ns, self.values_in(catch, values)))
            self.note_hit(step, step.point)
        if first.action in KILLS:
            values -= {value for hit in self.fault.hits[number:] for value in hit.values}
            for catch in await self.traffic.network.last_calls(node):
                step = Step(self.name, catch.call, AFTER)
                hit = _hit(step, catch, at_ns, self.values_in(catch, values))
                if hit.values:
                    self.fault.besides.append(hit)
                    values -= {*hit.values}

    async def _pause(self, node: str, hold_ms: int) -> None:
        processes = self.context.cluster.processes
        self.context.take(PAUSED, (node,))
        await processes.pause(node)
        await asyncio.sleep(hold_ms / 1000 - AHEAD_S)
        await let_go(self.context, PAUSED, processes.resume, node)
        await asyncio.sleep(AHEAD_S)

    async def _hold(self, node: str, hold_ms: int) -> int:
        """Waits while the calls are held. Returns for how long."""
        await asyncio.sleep(hold_ms / 1000)
        while hold_ms < LINGER_MS and not self.visits.is_over:
            hold_ms += 1000
            if not await self.traffic.makes_calls(node, 1):
                break
        return hold_ms

    async def _outlast_later_holds(self, catch: Catch, limit_ms: int) -> int:
        """Waits for later calls with the same key, which could repair harm. Returns how long."""

        def is_last() -> bool:
            (_, own), *later = dropwhile(lambda held: held[0] is not catch, self.fault.held)
            return all(own.isdisjoint(values) for _, values in later)

        began_ns = self.context.seen.now()
        await self.traffic.wait(is_last, limit_ms / 1000)
        return round((self.context.seen.now() - began_ns) // MILLISECOND, -2)


def _hit(step: Step, catch: Catch, at_ns: int, values: tuple[str, ...]) -> Hit:
    lost = "the answer to" if catch.is_answer else "its connection at"
    words, kind = {
        HOLD: (f"was held for {step.hold_ms / 1000:g} s", "is held before a call"),
        PAUSE: (f"was paused for {step.hold_ms / 1000:g} s", "is held before a call"),
        LOSE: (f"lost {lost}", "loses an answer"),
    }.get(step.action, ("was killed", "is killed between two calls"))
    words = f"{catch.node} {words}"
    kind = f"{step.service or 'a node'} {kind}"
    return Hit(catch.node, at_ns, step, words, kind, values)


def _aimed_links(context: FaultContext) -> list[Link]:
    """The callers and callees: ``@worker`` names callers, and ``@api/db`` both."""
    callers, callees, *_ = *context.aim, context.cluster.nodes, context.cluster.nodes
    return [link for link in product(callers, callees) if link[0] != link[1]]


class Calls(Family):
    """Kills or holds a node at each call to another one."""

    name = capability = CALLS
    letter = "CA"
    colour = "process"
    injection = CallsFault
    least_nodes = 2
    alone = by_name_on_real_nodes = sees_all_services = True
    variants: Mapping[str, Variant] = {
        "every": Variant("callers are killed, are held, or lose an answer"),
        AFTER: Variant("the caller is killed when its call is answered", by_name=True),
        HOLD: Variant("the request is held until the caller's locks expire", by_name=True),
        PAUSE: Variant("the caller is also paused, so that it cannot renew them", by_name=True),
        LOSE: Variant("the caller gets a reset instead of the answer", by_name=True),
        BEFORE: Variant("the caller is killed, and its request never arrives", by_name=True),
    }

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        return "simulated nodes have no TCP connections" if simulated else None

    def _windows(self, rng: Random, load_ns: int, intensity: str) -> tuple[Window, ...]:
        """The faults fill the load, because there are many points."""
        super()._windows(rng, load_ns, intensity)  # It refuses a load that is too short.
        return filling_windows(load_ns)

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {"how": draft.variant, "seed": draft.rng.getrandbits(30)}
