"""Clock faults: the clocks of servers show a wrong time or run at a wrong speed.

The clock of the host is never changed. While a fault is in force, the clocks are read in the
servers again and again. :mod:`harness.nemesis.readings` judges from these readings whether the
fault took effect.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Literal

from harness.core.capabilities.process_clocks import SkewsProcesses
from harness.core.cluster import ClockSkew
from harness.core.errors import UsageError
from harness.core.faults import FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import FaultName
from harness.core.nemeses.values import DAY_MS, FaultValue, milliseconds
from harness.core.nemesis_values import shown_values
from harness.core.protocols import FaultContext, HasClockFile, HasLeader, Resolved, Variant
from harness.core.traits import ClusterTraits
from harness.core.units import MILLISECOND, show_ms
from harness.core.util.clock import here
from harness.core.values import Value, freeze
from harness.nemesis.faults import REFUSED, in_state, on_all, reasons, state_of, stop, until
from harness.nemesis.planner import Draft, Family
from harness.nemesis.readings import (
    AS_PLANNED,
    ProcessReadings,
    Reading,
    agrees,
    classify,
    judge,
    keeps_pace,
    since,
)
from harness.nemesis.selectors import count_of

UNDO_LIMIT_S = 8.0
EFFECT_LIMIT_S = 8.0
"""How long a fault waits for a reading that shows the skew.

A server that is just starting cannot answer yet.
"""
ASK_S = (0.3, 0.3, 1.0)
"""Timeouts for asking all nodes for their time, in seconds. They are used in turn.

Most timeouts are short. All clocks are read together, so a node that does not answer delays the
whole reading until the timeout, and a slow reading is less precise. The long timeout is for busy
hosts, on which every node may need more time to answer.
"""
RATES = (0.5, 0.7, 0.8, 1.25, 1.5, 2.0)
OFFSETS_MS = 500, 60_000
"""A walk keeps within the offsets that this nemesis draws."""
PERIODS_MS = 40, 250


@dataclass(kw_only=True)
class ClockFault:
    """Skews the clocks of some nodes.

    Attributes:
        who: how many nodes are selected. A clock fault never aims at the leader.
        order: all nodes in a random order. Nodes are selected in this order.
        offset_ms: the offset of every clock.
        offsets_ms: a different offset for each node of ``order``, instead of ``offset_ms``.
        hold_ms: how long the offset lasts. 0 means until the fault ends.
        rate: the speed of the wall clock and the monotonic clock. 1 is the true speed.
        monotonic_rate: an additional factor for the speed of the monotonic clock.
        strobe_ms: how far the wall clock jumps forward and then back, again and again.
        period_ms: the time between two of these jumps.
    """

    who: Literal["one", "minority", "majority", "all"]
    order: tuple[str, ...]
    offset_ms: int = 0
    offsets_ms: tuple[int, ...] = ()
    hold_ms: int = 0
    rate: float = 1.0
    monotonic_rate: float = 1.0
    strobe_ms: int = 0
    period_ms: int = 0

    def __post_init__(self) -> None:
        offsets = self.offsets_ms or (self.offset_ms,) * len(self.order)
        if len(offsets) != len(self.order):
            raise UsageError("fault clock: offsets_ms needs one offset for each node of its order")
        strobe = self.strobe_ms * MILLISECOND, self.period_ms * MILLISECOND
        self.skews = {
            node: ClockSkew(offset * MILLISECOND, self.rate, *strobe, self.monotonic_rate)
            for node, offset in zip(self.order, offsets, strict=True)
        }
        if ClockSkew() in self.skews.values() or bool(self.strobe_ms) != bool(self.period_ms):
            raise UsageError(
                "fault clock: an offset, a rate, or a strobe and its period is missing"
            )
        self.readings: dict[str, dict[int, ProcessReadings]] = {}
        """Skewed node → number of the start of its server → the readings of that process."""
        self.before_jump_back: dict[str, dict[int, ProcessReadings]] = {}
        """The same for the time before the clocks of a jump were set right."""
        self.tasks: list[asyncio.Task[None]] = []
        self.first_true: dict[str, Reading] = {}
        """Node → the reading since which its monotonic clock has run at the true rate."""
        self.control: SkewsProcesses | None = None
        """Skews and reads the clocks, unless the servers do that themselves."""
        self.began: dict[str, tuple[int, int]] = {}
        """Node → the earliest and the latest time at which ``control`` began its skew."""
        self.restored: dict[str, int] = {}
        """Node → the number of processes whose clocks ``control`` has set right."""

    def what(self) -> str:
        """The skew as text: ``+2.5 s for 300 ms``, ``×1.5``, ``±800 ms every 120 ms``."""
        if self.offsets_ms:
            return " ".join(map(_signed, self.offsets_ms))
        if self.offset_ms:
            held = f" for {show_ms(self.hold_ms * MILLISECOND)}" if self.hold_ms else ""
            return _signed(self.offset_ms) + held
        if self.strobe_ms:
            size, period = (show_ms(ms * MILLISECOND) for ms in (self.strobe_ms, self.period_ms))
            return f"±{size} every {period}"
        if self.monotonic_rate != 1:
            return f"monotonic clock ×{self.monotonic_rate:g}"
        return f"{'wall clock ' if self.control and self.rate > 1 else ''}×{self.rate:g}"

    def _use(self, control: SkewsProcesses) -> None:
        """Avoids a fast monotonic clock, which would have to go back when the fault ends."""
        self.control = control
        self.monotonic_rate = round(min(self.monotonic_rate, 1 / self.monotonic_rate), 2)
        rate = self.monotonic_rate
        self.skews = {node: replace(it, monotonic_rate=rate) for node, it in self.skews.items()}

    async def begin(self, context: FaultContext) -> Resolved:
        """Skews clocks, begins to read them, and waits until a reading shows the skew.

        Running servers are selected first. If all selected servers are killed before their clocks
        are read, there is no proof of the skew. Then the fault also skews the clock of another
        node.
        """
        clocks = context.cluster.clocks
        if isinstance(clocks, SkewsProcesses) and not isinstance(context.target, HasClockFile):
            self._use(clocks)
        # Prefers nodes whose clock no other fault skews. Late faults of this nemesis can overlap.
        free = [it for it in self.order if it not in context.held("clock")] or list(self.order)
        running = await in_state(context, free, "running")
        ranked = tuple(dict.fromkeys((*running, *free)))
        since_ns = _now_ns()
        await self._skew(context, ranked[: count_of(self.who, len(self.order))])
        self.tasks.append(asyncio.create_task(self._read_on(context, since_ns)))
        if self.control or isinstance(context.target, HasLeader):
            await until(partial(self._is_shown, context), EFFECT_LIMIT_S)
        if self.hold_ms:
            self.tasks.append(asyncio.create_task(self._jump_back(context)))
        data: dict[str, Value] = {"who": self.who, "nodes": tuple(self.readings)}
        at_ns = min((latest for _, latest in self.began.values()), default=None)
        return Resolved(f"{' '.join(self.readings)} {self.what()}", data, at_ns)

    async def _skew(self, context: FaultContext, nodes: tuple[str, ...]) -> None:
        # Noted before the call, so that `end` undoes a skew that failed halfway.
        context.take("clock", nodes)
        self.readings.update({node: {} for node in nodes})
        await on_all(partial(self._set_wrong, context), nodes, "clock not skewed")

    async def _set_wrong(self, context: FaultContext, node: str) -> None:
        if self.control is None:
            await context.cluster.clocks.skew(node, self.skews[node])
            return
        since_ns = _now_ns()
        skew = replace(self.skews[node], monotonic_rate=self.monotonic_rate / max(1, self.rate))
        await self.control.skew_processes(node, skew)
        self.began[node] = since_ns, _now_ns()
        await self.control.errors(node)

    async def _set_right(self, context: FaultContext, node: str) -> None:
        if self.control is None:
            await context.cluster.clocks.skew(node, ClockSkew())
        else:
            self.restored.setdefault(node, await self.control.restore_processes(node))

    async def _is_shown(self, context: FaultContext) -> bool:
        """Whether a reading shows the skew.

        If none of the selected servers runs, also skews the clock of a server that does.
        """
        nodes = self.readings.items()
        if any(classify(self.skews[it], tuple(some.values())) == AS_PLANNED for it, some in nodes):
            return True
        running = await in_state(context, self.order, "running")
        if self.readings.keys().isdisjoint(running):
            free = [node for node in running if node not in context.held("clock")]
            await self._skew(context, tuple(free[:1]))
        return False

    async def _jump_back(self, context: FaultContext) -> None:
        await asyncio.sleep(self.hold_ms / 1000)
        self.before_jump_back, self.readings = self.readings, {it: {} for it in self.readings}
        await on_all(partial(self._set_right, context), self.readings, "clock not set right")
        # Readings taken meanwhile are dropped, because they may be from before or after the change.
        self.readings = {node: {} for node in self.readings}

    async def _read_on(self, context: FaultContext, last_ns: int) -> None:
        """Reads the clocks again and again. Clocks that jump back and forth are read more often.

        The time between two readings varies. With a constant time, such a clock could show the same
        state at every reading. The times are calculated from multiples of the golden ratio (modulo
        1), which never repeat.
        """
        least_s = 0.06 if self.strobe_ms else 0.2
        for number in itertools.count():
            await asyncio.sleep(least_s * (1 + number * 0.6180339887 % 1))
            # A failed reading does not end the loop.
            with suppress(*REFUSED):
                now_ns = _now_ns()
                await self._read_once(context, last_ns, ASK_S[number % len(ASK_S)])
                last_ns = now_ns

    async def _read_once(self, context: FaultContext, last_ns: int, ask_s: float) -> None:
        """Reads every clock once.

        ``last_ns`` is the time of the previous reading. If a server process has started since then,
        its skew cannot have begun before ``last_ns``.
        """
        if self.control is not None:
            await self._collect(context, self.control)
            return
        nodes, state = self.readings, context.cluster.processes.state
        before = {node: (await state(node)).starts for node in tuple(nodes)}
        answers = await self._read(context, ask_s)
        if nodes is not self.readings:
            return  # The clocks were set right while they were read.
        for node, starts in before.items():
            # A paused or starting process sees the skew at an unknown time. It is certain only when
            # the process answers, hence None.
            new = ProcessReadings(last_ns, None, self.monotonic_rate != 1)
            process = nodes[node].setdefault(starts, new)
            # If the server has not restarted meanwhile, the answer is from this process.
            if node in answers and (await state(node)).starts == starts:
                process.add(answers[node])

    async def _collect(self, context: FaultContext, control: SkewsProcesses) -> None:
        """Adds what the servers have read. The skew of a node continues when they restart."""
        nodes, is_monotonic = self.readings, self.monotonic_rate != 1
        for node, began in tuple(self.began.items()):
            # The monotonic clock of a new server begins to lose time at its start.
            starts = (await context.cluster.processes.state(node)).starts if is_monotonic else 0
            asked_ns = _now_ns()
            if found := await control.errors(node):
                error_ns = found.monotonic_ns if is_monotonic else found.wall_ns
                times = asked_ns - found.age_ns, _now_ns() - found.age_ns
                new = ProcessReadings(*began, is_monotonic)
                nodes[node].setdefault(starts, new).add(Reading(*times, error_ns, error_ns))

    async def _read(self, context: FaultContext, ask_s: float) -> dict[str, Reading]:
        """Reads the clocks of the nodes that answer, and the true time before and after that."""
        if not isinstance(context.target, HasLeader):
            return {}
        began_ns, before_ns = _now_ns(), here().wall_ns()
        statuses = await context.target.statuses(context.cluster, ask_s)
        ended_ns, after_ns = _now_ns(), here().wall_ns()
        clocks = {node: _wall_ns(context, node, it.wall_ns) for node, it in statuses.items()}
        if self.monotonic_rate != 1:
            clocks = {node: status.monotonic_ns for node, status in statuses.items()}
            before_ns, after_ns = began_ns, ended_ns
        return {
            node: Reading(began_ns, ended_ns, clock_ns - after_ns, clock_ns - before_ns)
            for node, clock_ns in clocks.items()
            if clock_ns is not None
        }

    async def prove(self, context: FaultContext) -> Proof:
        """Checks that the clocks, as read by the servers, were skewed as planned."""
        if not (self.control or isinstance(context.target, HasLeader)):
            return Proof(False, f"target {context.target.name} does not report its clock")
        await asyncio.gather(*self.tasks[1:])
        skewed = self.before_jump_back or self.readings
        if self.control and not any(skewed.values()):
            return Proof(False, f"no process of {' '.join(skewed)} read a clock")
        proof = judge(self.skews, {node: tuple(some.values()) for node, some in skewed.items()})
        still_off = [
            node
            for node, some in self.readings.items()
            if not all(agrees(it, 0) for process in some.values() for it in process.readings)
        ]
        if self.before_jump_back and proof.holds and still_off:
            return Proof(False, f"clocks did not jump back: {' '.join(still_off)}", proof.figures)
        return proof

    async def end(self, context: FaultContext) -> Proof:
        """Sets the clocks right. Checks that every node that answers reads the true time."""
        for task in self.tasks:
            task.cancel()
        context.release("clock")
        free = [node for node in self.readings if node not in context.held("clock")]
        failed = await on_all(partial(self._set_right, context), free)
        # Only now, because a bug in a task is raised here, and the clocks must be set right first.
        await stop(self.tasks)
        if failed:
            return Proof(False, f"clock not set right: {reasons(failed)}")
        if self.control is not None:
            nodes = " ".join(it for it in free if self.restored[it]) or "no server was skewed"
            figures: dict[str, Value] = {"processes": sum(self.restored.values())}
            return Proof(True, f"the kernel's clock functions are back: {nodes}", figures)
        return await self._true_again(context)

    async def _true_again(self, context: FaultContext) -> Proof:
        """Waits until every node reads the true time, is down, or is skewed by another fault."""
        wrong: dict[str, Value] = dict.fromkeys(self.readings)
        true: dict[str, Value] = {}
        times = itertools.cycle(ASK_S)

        async def left() -> dict[str, Value]:
            for node in context.held("clock"):
                wrong.pop(node, None)
            readings = await self._read(context, next(times))
            for node in tuple(wrong):
                if node in readings:
                    wrong[node] = readings[node].middle_ms
                    if self._is_true(node, readings[node]):
                        true[node] = wrong.pop(node)
                elif await state_of(context, node) != "running":
                    wrong.pop(node)
            return wrong

        await until(left, UNDO_LIMIT_S, 0.1, none=True)
        figures: dict[str, Value] = {"offsets_ms": freeze({**true, **wrong})}
        if wrong:
            off = ", ".join(f"{node} is off by {ms or '?'} ms" for node, ms in wrong.items())
            return Proof(False, f"clocks are still wrong: {off}", figures)
        return Proof(True, f"clocks right again: {' '.join(true) or 'none was read'}", figures)

    def _is_true(self, node: str, reading: Reading) -> bool:
        """Whether a clock is right again.

        A wall clock must show the true time. For a monotonic clock, it is enough to run at the true
        speed, because this clock is never set.
        """
        if self.monotonic_rate == 1:
            return agrees(reading, 0)
        first = self.first_true.get(node)
        if first is not None and keeps_pace(first, reading, self.monotonic_rate):
            return True
        if first is None or not agrees(since(first, reading), 0):
            self.first_true[node] = reading
        return False


def _wall_ns(context: FaultContext, node: str, shown_ns: int | None) -> int | None:
    """A server's wall clock, without the offset that its machine has anyway."""
    if shown_ns is None:
        return None
    return shown_ns - ClusterTraits.of(context.cluster).wall_offset_ns(node)


def _now_ns() -> int:
    """The time of the event loop, in nanoseconds. The timers of this fault use the same clock."""
    return round(asyncio.get_running_loop().time() * 1e9)


def _signed(ms: int) -> str:
    return ("-" if ms < 0 else "+") + show_ms(abs(ms) * MILLISECOND)


class Clock(Family):
    """Skews the clocks of servers.

    ``variants`` lists the kinds of skew. By default, they take turns.
    """

    name = capability = colour = "clock"
    letter = "C"
    injection = ClockFault
    variants: Mapping[str, Variant] = {
        "offset": Variant("the wall clock jumps and stays wrong"),
        "drift": Variant("the wall clock and the monotonic clock run too fast or too slow"),
        "strobe": Variant("the wall clock jumps forward and back many times a second"),
        "skew": Variant("every wall clock jumps, each by a different offset", by_name=True),
        "jump": Variant("the wall clock jumps once, and soon jumps back", by_name=True),
        "monotonic": Variant("only the monotonic clock runs too fast or too slow", by_name=True),
    }
    takes: Mapping[str, FaultValue] = {
        "offset": FaultValue(
            "how far the wall clock jumps",
            # Readings cannot tell a smaller offset from none.
            milliseconds(100, 3650 * DAY_MS, is_signed=True),
            "-5s",
            "offset_ms",
            variants=("offset", "jump"),
            implies="offset",
        )
    }

    def names_of(self, spec: FaultSpec, record: FaultRecord) -> Iterable[FaultName]:
        if "offset_ms" not in spec.params or "hold_ms" in spec.params:
            return ()
        values = shown_values(spec.params, self)
        return [FaultName(self.name, None, node, values) for node in record.hit]

    def draw(self, draft: Draft) -> dict[str, Value]:
        """Draws the nodes and the skew. Offsets, strobes and times are log-uniform."""
        rng, count = draft.rng, len(draft.nodes)

        def offset_ms() -> int:
            size = round(10 ** rng.uniform(2.7, 4.8))
            return rng.choice((-1, 1)) * size

        who = rng.choice([who for who in ("one", "minority", "all") if count_of(who, count)])
        if who == "all" and count > 1:  # The same skew on all nodes would not move them apart.
            who = "majority" if count > 2 else "one"
        wanted: dict[str, Value] = {"who": who, "order": draft.order()}
        match draft.variant:
            case "skew":
                wanted |= {"who": "all", "offsets_ms": tuple(offset_ms() for _ in draft.nodes)}
            case "offset":
                wanted["offset_ms"] = offset_ms()
            case "jump":
                wanted["offset_ms"] = offset_ms()
                wanted["hold_ms"] = round(10 ** rng.uniform(1.7, 3.3))
            case "drift":
                wanted["rate"] = rng.choice(RATES)
            case "monotonic":
                wanted["monotonic_rate"] = rng.choice(RATES)
            case _:
                wanted["strobe_ms"] = round(10 ** rng.uniform(2.6, 3.7))
                wanted["period_ms"] = rng.randint(*PERIODS_MS)
        return wanted
