"""Holds of single threads at the functions of unchanged servers.

A race needs one thread to be late at one place, often for longer than any scheduler delays it. The
agent chooses the holds (:mod:`harness.agent.threads.holds`), because there are hundreds a second.

The client's actions are called again and again. The writes often pause briefly meanwhile, so that
an action also runs on an idle system.

With ``--runtime vm``, holds repeat exactly. To see the stacks, replay the run until a time within a
hold, and run a debugger with ``--exec``.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import cycle
from math import inf
from random import Random

from harness.core.capabilities.threads import (
    HOLDS,
    PLACES,
    THREADS,
    Held,
    Hold,
    HoldOrder,
    ThreadControl,
    place_words,
)
from harness.core.errors import EnvironmentFailure
from harness.core.faults import Proof
from harness.core.operators import ACTION_S, RepeatsActions, actions_of, operator_of
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.protocols import FaultContext, Resolved
from harness.core.traits import ClusterTraits
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.util.reference_counts import NO_WRITES
from harness.core.util.rng import derive
from harness.core.values import Value, freeze
from harness.core.wording import counted
from harness.nemesis.faults import (
    POLL_S,
    REFUSED,
    on_all,
    reasons,
    stop,
    until,
)
from harness.nemesis.planner import log_uniform
from harness.nemesis.points.circumstances import ROTATION, without_writes
from harness.nemesis.rounds.base import RoundsFault
from harness.nemesis.servers import restart

REPORT_S = 0.25
TURN_S = 2.0
"""How long one action is repeated at one node."""
GAP_NS = MILLISECOND // 4, 20 * MILLISECOND
"""The limits of the time between two writes, to which the holds are adapted."""
KEPT = 0.6
"""The share of its calls that the system keeps. The holds take as much time as this allows."""
KEPT_WRITES = 0.5
"""The share of its writes that the system keeps, although they pause for actions."""
FIRST_SHARE = 0.5
SHARES = 0.2, 0.8
"""The limits of the holds' share of the time. A held thread may have a lock that all others need,
or may be one of many. With a smaller share, the holds are not the reason for a low throughput."""
FASTER = 1.25
REST_PERCENT = 2, 500
"""The range of the rest after an action, relative to its duration or to two gaps between writes."""
QUICK_S = 0.1
"""Writes pause only for actions that can end within this time."""
IDLE_S = 0.01
"""How long an action is repeated after it has done its work, while writes pause."""
LATE = 4
"""The multiple of its shortest duration at which an action is late."""
PATIENCE_S = 5.0
MOST_NAMED = 3
"""The largest number of functions that the words of a fault list."""

Action = Callable[[], Awaitable[object]]


@dataclass(kw_only=True)
class TracingFault(RoundsFault):
    """Base class of faults that hold threads on all nodes."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.holds: list[Hold] = []
        self.hits: Counter[str] = Counter()
        """For each function that has run, about how often a breakpoint has seen it."""
        self.offsets_ns: dict[str, int] = {}
        """The run's time minus each node's. The least difference has the least delay in it."""
        self.troubles: dict[str, BaseException] = {}
        self.share = FIRST_SHARE
        self.may_idle = True
        self.gap_ns = GAP_NS[1]

    async def begin_holds(self, context: FaultContext, only: tuple[str, ...]) -> None:
        """Starts the holds at the functions ``only``, or at all."""
        calls_per_s = _calls_per_s(context, last_s=1.0)
        writes_per_s = self._writes_per_s(context, last_s=1.0)
        shortest_ns, longest_ns = GAP_NS
        usual_gap_ns = round(SECOND / max(writes_per_s, 1))
        self.gap_ns = min(max(usual_gap_ns, shortest_ns), longest_ns)
        visits = context.seen.points.visits
        for place, node in enumerate(self.order):
            order = HoldOrder(self.seed + place, self.share, self.gap_ns, visits, only)
            await control_of(context).hold(node, order)
        self.tasks.append(asyncio.create_task(self._adapt(context, calls_per_s, writes_per_s)))

    def _writes_per_s(self, context: FaultContext, last_s: float) -> float:
        since_ns = context.seen.now() - round(last_s * SECOND)
        return sum(1 for _ in context.seen.acknowledged(self.order, since_ns)) / last_s

    async def _adapt(self, context: FaultContext, usual: float, usual_writes: float) -> None:
        """Keeps adjusting the holds' share of the time, and whether writes may pause, to the load.

        ``usual`` and ``usual_writes`` are the calls and writes per second before the holds.
        """
        while not self.over:
            await asyncio.sleep(REPORT_S)
            self.may_idle = self._writes_per_s(context, 4 * REPORT_S) >= KEPT_WRITES * usual_writes
            has_room = _calls_per_s(context, REPORT_S) > KEPT * usual
            share = self.share * FASTER if has_room else self.share / FASTER
            self.share = min(max(share, SHARES[0]), SHARES[1])

    async def report(self, context: FaultContext, node: str, fatal: Mapping[str, int]) -> Held:
        """Collects the news of a node, and replaces the functions at which its server stops."""
        try:
            held = await control_of(context).held(node, self.share, fatal)
        except REFUSED as error:
            self.troubles.setdefault(node, error)
            raise
        offset_ns = context.seen.now() - held.now_ns
        self.offsets_ns[node] = min(offset_ns, self.offsets_ns.get(node, offset_ns))
        self.holds += held.holds
        self.hits.update(held.reached)
        return held

    async def figures(self, context: FaultContext, last: list[Hold]) -> dict[str, Value]:
        """Returns the figures of the proof: the holds in the run's time, and their places.

        The places of ``last`` are looked up first, and then those of the latest holds.
        """
        stored = defaultdict[str, list[Value]](list)
        for point, node, at_ns, length_ns, language in self.holds:
            stored[point].append((node, at_ns + self.offsets_ns[node], length_ns, language))
        points = [*dict.fromkeys(hold.point for hold in reversed([*self.holds, *last]))]
        places = await control_of(context).places(points)
        return {HOLDS: freeze(stored), PLACES: freeze(places), **self.counts}

    async def end(self, context: FaultContext) -> Proof:
        """Removes the breakpoints, and restarts the servers that have been killed."""
        await stop(self.tasks)
        restored: list[int] = []

        async def release(node: str) -> None:
            restored.append(await control_of(context).release(node))

        self.troubles = await on_all(release, self.order) | self.troubles
        words = f"no breakpoint is left in {counted(sum(restored), 'process', 'processes')}"
        if self.troubles or self.killed:
            proof = await restart(context, {**self.killed, **self.troubles}, words)
            lost = f"{reasons(self.troubles)}. Without its tracer, a server is killed"
            return Proof(False, lost) if self.troubles else proof
        return Proof(True, words)


@dataclass(kw_only=True)
class ThreadsFault(TracingFault):
    """Holds threads at all functions in turn, or only at those in ``steps``."""

    steps: tuple[str, ...] = ()

    async def begin(self, context: FaultContext) -> Resolved:
        """Starts the holds, a task that collects them, and one that calls the actions."""
        await self.begin_holds(context, self.steps)
        self.tasks.append(asyncio.create_task(self._follow(context)))
        if actions_of(context.target, context.cluster):
            self.tasks.append(asyncio.create_task(self._act(context)))
        where = "in turn at each function"
        if self.steps:
            few = len(self.steps) <= MOST_NAMED
            where = f"at {', '.join(map(place_words, self.steps))}" if few else "at some functions"
        data: dict[str, Value] = {"how": THREADS, "nodes": self.nodes}
        return Resolved(f"threads of {' '.join(sorted(self.nodes))} {where}", data)

    async def _act(self, context: FaultContext) -> None:
        """Keeps calling operators' actions, because they have rare paths."""
        rng = derive(self.seed, "actions")
        actions = actions_of(context.target, context.cluster)
        operator = operator_of(context.target)
        turn_s = TURN_S if len(actions) * len(self.order) > 1 else inf
        while True:
            name = rng.choice([*actions])
            node = rng.choice(self.order)
            with suppress(Exception):  # A client may raise anything. Other faults report that.
                if isinstance(operator, RepeatsActions):
                    async with operator.opened(context.cluster, node) as ask:
                        await self._repeat(context, partial(ask, name, None), turn_s, rng)
                else:
                    await self._repeat(context, partial(actions[name], node, ACTION_S), turn_s, rng)
            await asyncio.sleep(POLL_S)

    async def _repeat(
        self, context: FaultContext, action: Action, turn_s: float, rng: Random
    ) -> None:
        """Calls an action again and again for ``turn_s``, with a random rest after each call.

        In some turns of the rotation, a quick action runs while the writes pause.
        """
        loop = asyncio.get_running_loop()
        until_s = loop.time() + turn_s
        shortest_s = inf
        """The duration of the action without a hold."""
        for circumstances in cycle(ROTATION):
            if loop.time() >= until_s:
                return
            pauses_writes = not circumstances.writes and self.may_idle and shortest_s < QUICK_S
            if pauses_writes:
                took_s = await _until_late(context, action, shortest_s)
            else:
                took_s = await _timed(action)
            shortest_s = min(shortest_s, took_s)
            self.counts["actions"] += 1
            rest_s = max(shortest_s, min(LATE * shortest_s, QUICK_S), 2 * self.gap_ns / SECOND)
            await asyncio.sleep(min(rest_s * log_uniform(rng, *REST_PERCENT) / 100, PATIENCE_S))

    async def _follow(self, context: FaultContext) -> None:
        while True:
            await asyncio.sleep(REPORT_S)
            await self._has_held(context)

    async def _has_held(self, context: FaultContext) -> bool:
        """Collects the nodes' news. Returns whether there was a hold, or waiting is useless."""
        await on_all(partial(self.report, context, fatal={}), self.order)
        return bool(self.holds or self.troubles or context.is_late())

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that a thread was held."""
        await until(partial(self._has_held, context), PATIENCE_S)
        await stop(self.tasks)
        visits = Counter(hold.point for hold in self.holds)
        context.seen.points.visits.update(visits)
        figures = await self.figures(context, [])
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


async def _until_late(context: FaultContext, action: Action, usual_s: float) -> float:
    """Repeats an action without writes for a moment. Returns its shortest duration.

    If the action is late, it is probably held. Writes then begin again, and overtake it.
    """
    loop = asyncio.get_running_loop()
    durations: list[float] = []
    async with without_writes(context, QUICK_S, usual_s):
        limit_s = QUICK_S  # The first one still has work to do.
        while len(durations) < 2 or sum(durations[1:]) < IDLE_S:
            timer = loop.call_later(limit_s, context.release, NO_WRITES)
            try:
                durations.append(await _timed(action))
            finally:
                timer.cancel()
            if durations[-1] >= limit_s:
                break
            limit_s = LATE * usual_s
    return min(durations)


async def _timed(action: Action) -> float:
    loop = asyncio.get_running_loop()
    began = loop.time()
    await action()
    return loop.time() - began


def _calls_per_s(context: FaultContext, last_s: float) -> float:
    answers = context.seen.answers(context.seen.now() - round(last_s * SECOND))
    return sum(1 for _ in answers) / last_s


def control_of(context: FaultContext) -> ThreadControl:
    """What holds the threads of the nodes. Raises EnvironmentFailure if nothing can."""
    if (threads := ClusterTraits.of(context.cluster).threads) is None:
        raise EnvironmentFailure("the threads of these nodes cannot be held")
    return threads
