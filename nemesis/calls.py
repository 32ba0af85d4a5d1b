"""Faults at each kind of call that a node makes to another one.

A random kill rarely falls between a commit and the enqueue that follows it. So this fault waits for
a call, and acts while the network holds its request or its answer. Each service visits its own
points, in rounds. A restart or a hold takes seconds, so a round catches several threads of a node.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import cycle, groupby, product
from random import Random
from typing import Literal

from harness.core.calls import CALLS, HITS, Catch, Hit, Step
from harness.core.cluster import Link
from harness.core.faults import TOO_LATE, Effect, Proof
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.protocols import FaultContext, Resolved, Target, Variant
from harness.core.tasks import task_group
from harness.core.values import Value, freeze
from harness.nemesis.call_traffic import Traffic, quoted, recent_values, values_in
from harness.nemesis.faults import (
    give_up_if_late,
    having,
    in_state,
    let_go,
    not_back,
    stop,
)
from harness.nemesis.planner import Draft, Family, Window, filling_windows
from harness.nemesis.selectors import DOWN, PAUSED

ACTIONS = AFTER, HOLD, LOSE, BEFORE, PAUSE = "kill-after", "hold", "lose", "kill-before", "pause"
KILLS = AFTER, BEFORE
AIM_S = 0.5
"""How long a round waits for its first call, and then for further ones."""
PATIENCE_S = 5.0
"""How long it waits for the first call of a restarted node, or for a step that it repeats."""
HOLDS_MS, LONGEST_HOLD_MS = (3000, 6000, 3000, 12_000), 20_000
"""A point gets these holds in turn, because most expiries cannot be seen."""
TAKEOVER_MS = 1500
"""The time for another node's work after a lock has expired."""
AHEAD_S = 0.3
"""A paused node continues this long before its requests, or its threads would repair their harm."""
LINGER_MS = 9000
"""A hold grows to this while its node works, because later work would repair a late write."""
MOST_HOLDS, STAGGER_S = 12, 0.6
"""Holds overlap, but begin apart. Threads with the same key would repair each other's harm."""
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
        self.done: list[Hit] = []
        self.besides: list[Hit] = []
        """Where the kills have hit the work of threads that were not caught."""
        self.rng, self.has_caught, self.is_over = Random(self.seed), False, False

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts a task for each service. Faults with different aims take turns."""
        while not context.is_first(CALLS):
            give_up_if_late(context, "another fault at calls")
            await asyncio.sleep(AIM_S)
        links = _aimed_links(context)
        self.nodes = tuple(dict.fromkeys(caller for caller, _ in links))
        self.traffic = Traffic(context, links)
        await Traffic(context, []).update()  # The calls of the set-up will not occur again.
        for service in dict.fromkeys(map(self.traffic.service, self.nodes)):
            self.tasks.append(asyncio.create_task(self._visit(context, service)))
        data: dict[str, Value] = {"how": self.how, "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(
            f"of {' '.join(self.nodes)}" if context.aim else "between all nodes",
            data,
            effects=effects,
        )

    async def _visit(self, context: FaultContext, service: str) -> None:
        repeated = (step for step in self.steps if step.service == service)
        rounds = [[*steps] for _, steps in groupby(repeated, lambda step: step.round)]
        for number, steps in enumerate(cycle(rounds)):  # Not each hit does harm.
            if self.is_over and (number >= len(rounds) or context.is_late()):
                break
            await self._round(context, steps, 1, PATIENCE_S)
        known = context.seen.points

        def turn(step: Step, *, misses: bool = True) -> tuple[int, int]:
            # These faults mostly equal a hold, or a fault at the change before or after them.
            is_weak = self.traffic.only_reads[service][step.call] or step.action in (BEFORE, PAUSE)
            visits = known.visits[step.point] + (known.misses[step.point] if misses else 0)
            rarity = self.traffic.occurrences[step.call].bit_length()
            return 2 * visits + 2 if is_weak else visits, rarity

        while not (self.steps or self.is_over):
            if not (every := self._steps(context, service)):
                await self.traffic.wait(lambda: False, AIM_S)
                continue
            first = min(self.rng.sample(every, len(every)), key=turn)
            actions = KILLS if first.action in KILLS else (first.action,)
            similar = [step for step in every if step.action in actions]
            similar.sort(key=lambda step: (turn(step, misses=False), step != first))
            due = [step for step in similar if turn(step, misses=False)[0] <= turn(first)[0] + 1]
            if first.action == HOLD:
                has_hit = await self._holds(context, [*dict.fromkeys([first, *due])][:MOST_HOLDS])
            else:
                has_hit = await self._round(context, due, due.index(first) + 1, AIM_S)
            if not has_hit:
                known.misses.update(step.point for step in every if step.call == first.call)

    def _steps(self, context: FaultContext, service: str) -> list[Step]:
        calls, visits = sorted(self.traffic.only_reads[service]), context.seen.points.visits
        actions = ACTIONS if self.how == "every" else (self.how,)
        steps = (Step(service, call, action) for call, action in product(calls, actions))
        return [step._replace(hold_ms=HOLDS_MS[visits[step.point] % 4]) for step in steps]

    async def _holds(self, context: FaultContext, steps: list[Step]) -> bool:
        """Holds threads of one node, so that other nodes can take over their work."""
        node = self.rng.choice(self._nodes_of(steps[0].service))
        holds = []
        async with task_group() as group:
            for step in steps:
                holds.append(group.create_task(self._round(context, [step], 1, 2 * AIM_S, node)))
                await asyncio.sleep(STAGGER_S)
                if self.is_over:
                    break
        return holds[0].result()

    def _nodes_of(self, service: str) -> list[str]:
        return [node for node in self.nodes if self.traffic.service(node) == service]

    async def _round(
        self, context: FaultContext, steps: list[Step], needed: int, limit_s: float, only: str = ""
    ) -> bool:
        """Catches one of the first ``needed`` steps, and then others on the same node."""
        traffic, nodes = self.traffic, [only] if only else self._nodes_of(steps[0].service)
        free = [node for node in nodes if node not in context.held(DOWN) | context.held(PAUSED)]
        by_call = {step.call: step for step in reversed(steps)}
        answers = {call: step.action in (AFTER, LOSE) for call, step in by_call.items()}
        first = [step.call for step in steps[:needed]]
        async with traffic.catching(free, answers, first, limit_s, AIM_S) as caught:
            taken = [(by_call[catch.call], catch) for catch, _ in caught]
            if taken:
                self.has_caught = True
                await self._act(context, taken)
            for catch, trap in caught:  # The kernel would deliver the request of a killed program.
                trap.resets = by_call[catch.call].action in (BEFORE, LOSE)
        for node in await in_state(context, free, "gone"):  # A lost answer may end a program, too.
            await let_go(context, DOWN, context.cluster.processes.start, node)
            await traffic.await_call(node, PATIENCE_S)
        return bool(taken)

    async def _act(self, context: FaultContext, taken: list[tuple[Step, Catch]]) -> None:
        first, node, processes = taken[0][0], taken[0][1].node, context.cluster.processes
        expiries = (catch.lock_ms + TAKEOVER_MS for _, catch in taken)
        hold_ms = max([first.hold_ms, *(ms for ms in expiries if ms <= LONGEST_HOLD_MS)])
        at_ns, values = context.seen.now(), recent_values(context.seen)
        if first.action in KILLS:
            context.take(DOWN, (node,))
            await processes.kill(node)
        elif first.action == PAUSE:
            context.take(PAUSED, (node,))
            await processes.pause(node)
            await asyncio.sleep(hold_ms / 1000 - AHEAD_S)
            await let_go(context, PAUSED, processes.resume, node)
            await asyncio.sleep(AHEAD_S)
        elif first.action == HOLD:
            await asyncio.sleep(hold_ms / 1000)
            while hold_ms < LINGER_MS and not self.is_over:
                hold_ms += 1000
                if not await self.traffic.makes_calls(node, 1):
                    break
        number = len(self.done)
        for planned, catch in taken:
            step = planned._replace(hold_ms=hold_ms, round=number)
            self.done.append(self._hit(step, catch, at_ns, values))
            context.seen.points.visits[step.point] += 1
        if first.action in KILLS:
            values -= {value for hit in self.done[number:] for value in hit.values}
            for catch in await self.traffic.network.last_calls(node):
                hit = self._hit(Step(first.service, catch.call, AFTER), catch, at_ns, values)
                self.besides += [hit] if hit.values else []
                values -= {*hit.values}

    def _hit(self, step: Step, catch: Catch, at_ns: int, values: set[str]) -> Hit:
        lost = "the answer to" if catch.is_answer else "its connection at"
        words, kind = {
            HOLD: (f"was held for {step.hold_ms / 1000:g} s", "is held before a call"),
            PAUSE: (f"was paused for {step.hold_ms / 1000:g} s", "is held before a call"),
            LOSE: (f"lost {lost}", "loses an answer"),
        }.get(step.action, ("was killed", "is killed between two calls"))
        words, kind = f"{catch.node} {words}", f"{step.service or 'a node'} {kind}"
        return Hit(catch.node, at_ns, step, words, kind, values_in(catch, values))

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
        self.is_over = True
        ended, _ = await asyncio.wait(self.tasks, timeout=LONGEST_HOLD_MS / 1000)
        for task in ended:
            task.result()
        if not self.done:
            return TOO_LATE if context.is_late() else Proof(False, "no call was caught")
        steps, hits = [hit.step for hit in self.done], [*map(self._with_place, self.done)]
        points = Counter(step.point for step in steps)
        for service in self.traffic.only_reads:
            points.update({step.point: 0 for step in self._steps(context, service)})
        figures = {POINTS: freeze(dict(points)), POINT_KIND: "call point"}
        figures |= {
            STEPS: freeze(steps),
            HITS: freeze([*hits, *map(self._with_place, self.besides)]),
        }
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
        for node in await in_state(context, self.nodes, "gone"):
            await let_go(context, DOWN, processes.start, node)
        for claim in (DOWN, PAUSED):
            context.release(claim)
        free = {*self.nodes} - context.held(DOWN) - context.held(PAUSED)
        away = await in_state(context, sorted(free), "gone", "stopped")
        return not_back(away) if away else Proof(True, "all calls pass, and the servers run")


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
