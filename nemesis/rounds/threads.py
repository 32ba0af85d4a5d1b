"""Holds of single threads at the functions of unchanged servers, and crashes at functions.

A race needs one thread to be late at one place, often for longer than any scheduler delays it. The
agent chooses the holds (:mod:`harness.agent.threads.holds`), because there are hundreds a second.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from math import inf
from random import Random
from typing import NamedTuple

from harness.core.cluster import PowerControl
from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, Proof
from harness.core.operators import ACTION_S, RepeatsActions, actions_of, operator_of
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.protocols import FaultContext, Resolved
from harness.core.reference_counts import NO_WRITES
from harness.core.rng import derive
from harness.core.tasks import shielded
from harness.core.threads import HOLDS, PLACES, THREADS, Hold, HoldOrder, ThreadControl, place_words
from harness.core.traits import ClusterTraits
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.values import Value, freeze
from harness.nemesis.faults import (
    REFUSED,
    having,
    is_writing,
    on_all,
    reasons,
    required,
    stop,
    until,
)
from harness.nemesis.planner import log_uniform
from harness.nemesis.rounds.base import RoundsFault
from harness.nemesis.selectors import DOWN
from harness.nemesis.servers import restart

REPORT_S, AIM_S, TURN_S = 0.25, 0.05, 2.0
GAP_NS = MILLISECOND // 4, 20 * MILLISECOND
"""The limits of the time between two writes, to which the holds are adapted."""
KEPT, KEPT_WRITES = 0.6, 0.5
"""The shares of its calls and of its writes that the system keeps. The holds, and the pauses of the
writes, take as much time as this allows."""
FIRST_SHARE, SHARES, FASTER = 0.5, (0.2, 0.8), 1.25
"""A held thread may have a lock that all others need, or may be one of many. With a smaller share,
the holds are not the reason for a low throughput."""
REST_PERCENT, REST_GAPS = (2, 500), 2
"""The range of the rest after an action, relative to its duration or to this number of gaps.
Quick actions rest longer, because they pause the writes."""
IDLE_SHARE, QUICK_S = 0.8, 0.1
"""The share of the turns in which an action runs on an idle system, if it can end within this time.
Under load, it would never take that path."""
IDLE_TRIES, IDLE_S, LATE = 10, 0.01, 4
"""The limits of such a turn, and the multiple of its duration at which the action is late."""
PATIENCE_S = 5.0
KILL, POWER = "SIGKILL", "power loss"
CRASH_AT = "crash at "
"""Tells the visits of crashes from those of holds."""


@dataclass(kw_only=True)
class _AtFunctions(RoundsFault):
    """Holds threads on all nodes, and keeps calling operators' actions, which have rare paths."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.holds: list[Hold] = []
        self.hits: Counter[str] = Counter()
        """For each function that has run, about how often a breakpoint has seen it."""
        self.offsets_ns: dict[str, int] = {}
        """The run's time minus each node's. The least difference has the least delay in it."""
        self.troubles: dict[str, BaseException] = {}
        self.share, self.may_idle = FIRST_SHARE, True

    async def _begin(self, context: FaultContext, only: tuple[str, ...]) -> None:
        seen, rng = context.seen, derive(self.seed, "actions")
        usual = _calls_per_s(context, 1.0)
        writes = self._writes_per_s(context, 1.0)
        gap_ns = min(max(round(SECOND / max(writes, 1)), GAP_NS[0]), GAP_NS[1])
        for place, node in enumerate(self.order):
            order = HoldOrder(self.seed + place, self.share, gap_ns, seen.points.visits, only)
            await _control(context).hold(node, order)
        self.tasks.append(asyncio.create_task(self._adapt(context, usual, writes)))
        if actions_of(context.target, context.cluster):
            self.tasks.append(asyncio.create_task(self._act(context, rng, gap_ns / SECOND)))

    def _writes_per_s(self, context: FaultContext, last_s: float) -> float:
        since_ns = context.seen.now() - round(last_s * SECOND)
        return sum(1 for _ in context.seen.acknowledged(self.order, since_ns)) / last_s

    async def _adapt(self, context: FaultContext, usual: float, usual_writes: float) -> None:
        while True:
            await asyncio.sleep(REPORT_S)
            self.may_idle = self._writes_per_s(context, 4 * REPORT_S) >= KEPT_WRITES * usual_writes
            has_room = _calls_per_s(context, REPORT_S) > KEPT * usual
            share = self.share * FASTER if has_room else self.share / FASTER
            self.share = min(max(share, SHARES[0]), SHARES[1])

    async def _act(self, context: FaultContext, rng: Random, gap_s: float) -> None:
        actions, loop = actions_of(context.target, context.cluster), asyncio.get_running_loop()
        operator = operator_of(context.target)
        turn_s = TURN_S if len(actions) * len(self.order) > 1 else inf

        async def repeat(action: Callable[[], Awaitable[object]]) -> None:
            until_s, shortest_s = loop.time() + turn_s, inf
            while (began := loop.time()) < until_s:
                if self.may_idle and shortest_s < QUICK_S and rng.random() < IDLE_SHARE:
                    shortest_s = await self._when_idle(context, action, shortest_s)
                else:
                    await action()
                    shortest_s = min(shortest_s, loop.time() - began)  # That one had no hold.
                self.counts["actions"] += 1
                rest_s = max(shortest_s, min(LATE * shortest_s, QUICK_S), gap_s * REST_GAPS)
                await asyncio.sleep(min(rest_s * log_uniform(rng, *REST_PERCENT) / 100, PATIENCE_S))

        while True:
            name, node = rng.choice([*actions]), rng.choice(self.order)
            with suppress(Exception):  # A client may raise anything. Other faults report that.
                if isinstance(operator, RepeatsActions):
                    async with operator.opened(context.cluster, node) as ask:
                        await repeat(partial(ask, name, None))
                else:
                    await repeat(partial(actions[name], node, ACTION_S))
            await asyncio.sleep(AIM_S)

    async def _when_idle(
        self, context: FaultContext, action: Callable[[], Awaitable[object]], shortest_s: float
    ) -> float:
        """Repeats an action without writes until it is late, and so probably held. Writes then
        overtake an action that had nothing to do. Returns the shortest duration so far."""
        loop, resume = asyncio.get_running_loop(), partial(context.release, NO_WRITES)
        context.take(NO_WRITES, self.order)
        try:
            await until(partial(is_writing, context), QUICK_S, shortest_s, none=True)
            tries = min(max(round(IDLE_S / max(shortest_s, 1e-6)), 1), IDLE_TRIES)
            for limit_s in (QUICK_S, *[LATE * shortest_s] * tries):  # The first one has work.
                began, timer = loop.time(), loop.call_later(limit_s, resume)
                try:
                    await action()
                finally:
                    timer.cancel()
                if (took_s := loop.time() - began) >= limit_s:
                    break
                shortest_s = min(shortest_s, took_s)
        finally:
            resume()
        return shortest_s

    async def _report(
        self, context: FaultContext, node: str, fatal: Mapping[str, int]
    ) -> Hold | None:
        """Collects the news. Returns the hold after which the server has stopped, if any."""
        try:
            held = await _control(context).held(node, self.share, fatal)
        except REFUSED as error:
            self.troubles.setdefault(node, error)
            raise
        offset_ns = context.seen.now() - held.now_ns
        self.offsets_ns[node] = min(offset_ns, self.offsets_ns.get(node, offset_ns))
        self.holds += held.holds
        self.hits.update([*held.functions, *(hold.point for hold in held.holds)])
        return held.stopped_at

    async def _figures(self, context: FaultContext, last: list[Hold]) -> dict[str, Value]:
        """The holds. The places of ``last`` are looked up first, and then those of late holds."""
        stored = defaultdict[str, list[Value]](list)
        for point, node, at_ns, length_ns, language in self.holds:
            stored[point].append((node, at_ns + self.offsets_ns[node], length_ns, language))
        points = [*dict.fromkeys(hold.point for hold in reversed([*self.holds, *last]))]
        places = await _control(context).places(points)
        return {HOLDS: freeze(stored), PLACES: freeze(places), **self.counts}

    async def end(self, context: FaultContext) -> Proof:
        """Removes the breakpoints, and restarts the servers that have been killed."""
        await stop(self.tasks)
        restored: list[int] = []

        async def release(node: str) -> None:
            restored.append(await _control(context).release(node))

        self.troubles = await on_all(release, self.order) | self.troubles
        words = f"no breakpoint is left in {sum(restored)} process{'es' * (sum(restored) != 1)}"
        if self.troubles or self.killed:
            proof = await restart(context, {**self.killed, **self.troubles}, words)
            lost = f"{reasons(self.troubles)}. Without its tracer, a server is killed"
            return Proof(False, lost) if self.troubles else proof
        return Proof(True, words)


@dataclass(kw_only=True)
class ThreadsFault(_AtFunctions):
    """Holds threads at all functions in turn, or only at those in ``steps``."""

    steps: tuple[str, ...] = ()

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the holds, and a task that collects them."""
        await self._begin(context, self.steps)
        self.tasks.append(asyncio.create_task(self._follow(context)))
        where = "in turn at each function"
        if self.steps:
            few = len(self.steps) <= 3
            where = f"at {', '.join(map(place_words, self.steps))}" if few else "at some functions"
        data: dict[str, Value] = {"how": THREADS, "nodes": self.nodes}
        return Resolved(f"threads of {' '.join(sorted(self.nodes))} {where}", data)

    async def _follow(self, context: FaultContext) -> None:
        while True:
            await asyncio.sleep(REPORT_S)
            await self._has_held(context)

    async def _has_held(self, context: FaultContext) -> bool:
        await on_all(partial(self._report, context, fatal={}), self.order)
        return bool(self.holds or self.troubles or context.is_late())

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that a thread was held."""
        await until(partial(self._has_held, context), PATIENCE_S)
        await stop(self.tasks)
        visits = Counter(hold.point for hold in self.holds)
        context.seen.points.visits.update(visits)
        figures = await self._figures(context, [])
        figures[POINTS] = freeze({point: visits[point] for point in self.hits})
        figures |= {POINT_KIND: "function", STEPS: self.steps or tuple(visits)}
        if not self.holds:
            why = "no thread reached a function that the harness can find"
            return Proof(False, reasons(self.troubles) or why, figures)
        longest = show_ms(max(hold.length_ns for hold in self.holds))
        words = f"holds: {len(self.holds):,}, at {len(visits):,} of {len(self.hits):,} functions"
        words += f", for up to {longest}"
        for language, count in Counter(hold.language for hold in self.holds).items():
            if language:
                words += f"; {count:,} at seeded moments, as {language} code has no such functions"
        return Proof(True, words, figures)


class Crashed(NamedTuple):
    """A crash at a function. The other threads had continued for ``hold_ns``."""

    node: str
    point: str
    hold_ns: int
    how: str


@dataclass(kw_only=True)
class FunctionCrashFault(_AtFunctions):
    """Crashes servers at functions, the unvisited and rare ones first, or repeats ``steps``."""

    steps: tuple[Crashed, ...] = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        self.done: list[Crashed] = []
        self.last: list[Hold] = []

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the holds, which show the functions, and a task for each server."""
        await self._begin(context, ())
        for place, node in enumerate(self.order):
            visit = self._visit(context, node, derive(self.seed, f"node/{place}"))
            self.tasks.append(asyncio.create_task(visit))
        data: dict[str, Value] = {"how": "function", "nodes": self.nodes}
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved("SIGKILL or power lost at functions", data, effects=effects)

    async def _visit(self, context: FaultContext, node: str, rng: Random) -> None:
        steps = [step for step in self.steps if step.node == node]
        visits = context.seen.points.visits
        while True:
            if self.steps:
                aims = steps[:1]
            else:
                points = rng.sample([*self.hits], len(self.hits))
                points.sort(key=lambda one: (visits[CRASH_AT + one], self.hits[one].bit_length()))
                hold_ns = rng.choice((0, log_uniform(rng, MILLISECOND, 100 * MILLISECOND)))
                how = rng.choice((POWER, KILL))
                aims = [Crashed(node, point, hold_ns, how) for point in points]
            # Most rare functions belong to a start, which would never end if it always had aims.
            early = aims[:2] if self.steps or rng.random() < 0.5 else []
            if not await self._recover(context, node, early):
                await self._await_crash(context, node, aims)
            del steps[:1]

    async def _recover(self, context: FaultContext, node: str, aims: list[Crashed]) -> bool:
        """Starts a server that is down, and lets the system serve. Returns whether it crashed."""
        seen, since_ns = context.seen, context.seen.now()
        aims = aims if node in self.down else []
        await self._crashes(context, node, aims)
        await self.start(context, (node,))
        while not await self._crashes(context, node, aims):
            await asyncio.sleep(AIM_S)
            has_started = seen.has_answered(node, since_ns) or (
                seen.now() > since_ns + PATIENCE_S * SECOND  # Some followers refuse all calls.
            )
            if has_started and any(seen.acknowledged(self.order, since_ns)):
                await asyncio.sleep(REPORT_S)
                return await self._crashes(context, node, aims)
        return True

    async def _await_crash(self, context: FaultContext, node: str, aims: list[Crashed]) -> None:
        """Aims at more and more points, because a rare function may never run again."""
        for poll in range(round(PATIENCE_S / AIM_S) if aims else 1):
            if await self._crashes(context, node, aims[: 2 << poll // 2]):
                return
            await asyncio.sleep(AIM_S)

    async def _crashes(self, context: FaultContext, node: str, aims: list[Crashed]) -> bool:
        """Replaces the aims. Crashes the server if it has stopped, and returns whether it did."""
        by_point = {} if node in context.held(DOWN) else {aim.point: aim for aim in aims}
        fatal = {point: aim.hold_ns for point, aim in by_point.items()}
        if not (hold := await self._report(context, node, fatal)) or node in self.down:
            return False
        how = by_point[hold.point].how if hold.point in by_point else KILL
        self.done.append(Crashed(node, hold.point, hold.length_ns, how))
        self.last.append(hold)
        context.seen.points.visits[CRASH_AT + hold.point] += 1
        self.take_down(context, node)
        processes = context.cluster.processes
        power = required(processes, PowerControl, "these nodes cannot have a power loss")
        await shielded((power.power_off if how == POWER else processes.kill)(node))
        return True

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for a first crash."""

        async def has_crashed() -> bool:
            return bool(self.done or self.troubles) or context.is_late()

        await until(has_crashed, 2 * PATIENCE_S)
        await stop(self.tasks)
        with suppress(*REFUSED):
            for node in self.order:
                await self._crashes(context, node, [])
        figures = await self._figures(context, self.last)
        places = await _control(context).places([step.point for step in self.done])
        visits = Counter(step.point for step in self.done)
        figures[POINTS] = freeze({CRASH_AT + point: visits[point] for point in self.hits})
        figures[STEPS] = tuple(map(tuple, self.done))
        crashes = [
            f"{node}: {how} at {place_words(point, places.get(point))}"
            + (f", after a hold of {show_ms(hold_ns)}" if hold_ns else "")
            for node, point, hold_ns, how in self.done
        ]
        why = reasons(self.troubles) or "no server both served and reached a function"
        return Proof(bool(crashes), "; ".join(crashes) or why, figures)


def _calls_per_s(context: FaultContext, last_s: float) -> float:
    answers = context.seen.answers(context.seen.now() - round(last_s * SECOND))
    return sum(1 for _ in answers) / last_s


def _control(context: FaultContext) -> ThreadControl:
    if (threads := ClusterTraits.of(context.cluster).threads) is None:
        raise EnvironmentFailure("the threads of these nodes cannot be held")
    return threads
