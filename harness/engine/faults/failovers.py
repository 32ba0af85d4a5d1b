"""Adapts the times of faults to how fast the system recovers, in runs on real nodes.

A plan cannot know how long a failover takes. A fault that ends earlier tests little, because no new
leader accepts writes. So the engine watches the acknowledged writes, and waits for them.

With ``--intensity brutal``, faults that the user has named do not wait.
"""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from harness.analysis.reachability import owing_majority, spared_majority
from harness.core.aims import takes_turns
from harness.core.faults import FaultRecord, FaultSpec, FaultStep
from harness.core.nemeses.names import parse_fault
from harness.core.nemeses.periods import periods_of, shifted
from harness.core.observations import Observations, is_acknowledged
from harness.core.operations import Operation
from harness.core.plan import Plan, RunSpec
from harness.core.points import STEPS
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.walks import AS_CHOSEN, ROUNDS, STORY
from harness.engine.faults.parts import WriteAfresh, no_fresh_clients
from harness.engine.journal import Journal

POLL_S = 0.05
HOLD_NS = 3 * SECOND // 2
"""How long a fault continues after the failover, so that the new leader accepts some writes."""
SHORT_NS = SECOND
"""A shorter fault is meant to end during an election. It waits only if no fault has waited yet."""
RECOVERED_NS = SECOND // 2
"""The system serves for at least this time before a fault, so that its packets can be counted."""
INNER_S = 10.0
"""How long a fault waits for the end of the faults that are planned within it."""
OPTIONAL_S = 20
"""How long ``all`` waits for a failover that is not owed. After a long cut, TCP recovers slowly."""
PROBES = 10
"""How often each node of a silent majority gets a further write, because clients may be waiting."""
TAIL_NS = SECOND
"""How long the load continues after the last fault."""

FAILOVER, HELD = "failover_ms", "held_ns"
"""Keys in ``FaultRecord.resolved``: the time until a write was acknowledged again, and the time for
which the fault was held instead of its planned duration."""


Hold = Callable[[FaultRecord], Awaitable[FaultRecord]]
"""Waits until a fault is to end. Returns its record with what was seen meanwhile."""


def as_it_happened(plan: Plan, faults: Sequence[FaultRecord]) -> Plan:
    """The plan with the faults that a run injected, at their real times. It no longer adapts."""
    records = {fault.id: fault for fault in faults}
    schedule = []
    plan = with_visited_points(plan, faults)
    if not plan.adapts:
        return plan
    for step in plan.schedule:
        if fault := records.get(step.id):
            held_ns = fault.resolved.get(HELD)
            duration_ns = held_ns if isinstance(held_ns, int) else step.duration_ns
            certain = replace(step.fault, only_if=())
            schedule.append(FaultStep(step.id, fault.asked_ns, duration_ns, certain))
    kinds = {step.fault.kind for step in schedule}
    end_ns = max((record.ended_ns or 0 for record in faults), default=0) + TAIL_NS
    spec = replace(
        plan.spec,
        nemeses=tuple(name for name in plan.spec.nemeses if parse_fault(name).family in kinds),
        time_limit_s=max(plan.spec.time_limit_s, round(end_ns / SECOND, 1)),
    )
    return replace(plan, spec=spec, schedule=tuple(schedule), adapts=False)


def with_visited_points(plan: Plan, faults: Sequence[FaultRecord]) -> Plan:
    """The plan in which these faults repeat the points that they visited, or a walk its steps."""
    records = {fault.id: fault for fault in faults}
    schedule = tuple(_aimed(step, records.get(step.id), plan) for step in plan.schedule)
    return replace(plan, schedule=schedule)


def _aimed(step: FaultStep, fault: FaultRecord | None, plan: Plan) -> FaultStep:
    """Lets a planned fault aim at the points that it has visited."""
    if not (fault and (steps := fault.took_effect.figures.get(STEPS))):
        return step
    if not isinstance(steps, tuple) or not isinstance(step.fault.params.get(STEPS, ()), tuple):
        return step  # A plug-in has a figure or a parameter of its own with this name.
    is_walk = STORY in fault.took_effect.figures
    if is_walk and ROUNDS in step.fault.params:
        return step  # Its record has the steps of all rounds.
    params = {**step.fault.params, STEPS: steps}
    if plan.simulated and is_walk and STEPS not in step.fault.params:
        params[AS_CHOSEN] = True  # The proof of a walk is a part of the run's digest.
    return replace(step, fault=replace(step.fault, params=params))


def has_failover(fault: FaultRecord, operations: Iterable[Operation], nodes: Sequence[str]) -> bool:
    """Whether the majority that a fault spared acknowledged a write before the fault ended."""
    times = _acknowledged(operations, spared_majority(fault, nodes), fault.began_ns or 0)
    return any(at_ns < (fault.healing_ns or 0) for at_ns in times)


def _acknowledged(
    operations: Iterable[Operation], nodes: Collection[str], since_ns: int
) -> Iterator[int]:
    """The times at which the nodes acknowledged writes that began after ``since_ns``."""
    for operation in operations:
        if is_acknowledged(operation, nodes, since_ns) and operation.end is not None:
            yield operation.end


@dataclass(slots=True)
class AdaptiveSchedule:
    """Decides when each fault begins and ends.

    Attributes:
        inject: injects a fault at its time, and returns when the fault is undone.
        pause: sleeps for some seconds. It returns True at once if the run was stopped.
        repair: is called between two periods, when no fault is in force.
        write_afresh: lets clients in a new process try, before a majority is blamed.
        patience_ns: the longest wait, except for a failover that is owed. It becomes 0 if the
            system does not even recover when the faults are undone.
        end_ns: the end of the load. A wait without success moves it back.
    """

    journal: Journal
    nodes: Sequence[str]
    inject: Callable[[FaultStep, Hold | None], Coroutine[Any, Any, None]]
    pause: Callable[[float], Awaitable[bool]]
    seen: Observations
    repair: Callable[[], Awaitable[None]] | None = None
    write_afresh: WriteAfresh = no_fresh_clients
    patience_ns: int = 0
    end_ns: int = 0
    _failover_ns: int = 0
    _owed_ns: int = 0
    _seen: bool = False
    """Whether a failover has succeeded in this run."""

    async def run(
        self,
        schedule: Iterable[FaultStep],
        spec: RunSpec,
        is_useful: Callable[[FaultSpec], Awaitable[bool]],
    ) -> None:
        """Runs one period of faults after the other, each when the system has recovered.

        Periods that would begin after the load are left out, unless a nemesis, a variant or an aim
        that the user has named had no fault yet. A useless period gives its time to the next ones.
        """
        self._set_limits(spec)
        load_ns = round(spec.time_limit_s * SECOND)
        self.end_ns = load_ns
        ended_ns = 0
        injected: Counter[tuple[str, str]] = Counter()
        left_out: list[str] = []
        named = Counter((name.family, name.aim) for name in map(parse_fault, spec.nemeses))
        planned = periods_of(schedule)
        starts = deque(planned)
        is_extended = False
        for planned_period in planned.values():
            period = [step for step in planned_period if await is_useful(step.fault)]
            if not period:
                continue
            faults = (step.fault for step in period if step.fault.kind not in spec.optional)
            kinds = [(fault.kind, fault.aim) for fault in faults]
            is_required = any(
                injected[kind, aim] < max(1, named[kind, aim], named[kind, ""])
                for kind, aim in kinds
            )
            if ended_ns and (is_required or self.journal.now() + TAIL_NS < self.end_ns):
                await self._write(self.nodes, ended_ns, "after the fault")
                if self.repair and not await self.pause(0):
                    await self.repair()
            if await self.pause(0):
                return
            at_ns = max(starts.popleft(), self.journal.now() + RECOVERED_NS)
            is_late = at_ns + TAIL_NS >= self.end_ns
            if is_required and is_late and takes_turns(spec) and not is_extended:
                is_extended = True
                self.journal.note("The load continues until each service has had each named fault.")
            if is_required or not is_late:
                await self._period(period, at_ns)
                ended_ns = self.journal.now()
                injected.update(kinds)
            else:
                left_out += [step.id for step in period]
        if left_out and not (spec.optional or takes_turns(spec)):
            self.journal.note(f"No time was left for {' '.join(left_out)}. Raise --time-limit.")
        if ended_ns and ended_ns + TAIL_NS > load_ns:
            await self._until(ended_ns + TAIL_NS)

    def _set_limits(self, spec: RunSpec) -> None:
        """Sets the longest waits: in general, for a failover, and for a failover that is owed."""
        is_given = "recovery_timeout_s" in spec.given
        default_s = min(spec.recovery_timeout_s, spec.time_limit_s)
        self.patience_ns = round((spec.recovery_timeout_s if is_given else default_s) * SECOND)
        self._failover_ns = self.patience_ns
        self._owed_ns = round(self.seen.promises.failover_limit_s(spec.recovery_timeout_s) * SECOND)
        if spec.optional and not is_given:
            self._failover_ns = OPTIONAL_S * SECOND

    async def _period(self, period: Sequence[FaultStep], at_ns: int) -> None:
        """Injects faults that overlap. The others begin only after the first one's failover.

        If others are to end before the first one, it also lasts until the system has recovered from
        them. For example, a node then stays cut off while the others restart and accept writes.
        """
        first, *others = period
        if first.fault.for_ms:  # The user has chosen its duration, so nothing waits.
            async with asyncio.TaskGroup() as group:
                for step in shifted(period, at_ns - first.at_ns):
                    group.create_task(self.inject(step, None))
            return
        alone_ns = others[0].at_ns - first.at_ns if others else first.duration_ns

        inner_faults: list[asyncio.Task[None]] = []

        def begin_others() -> None:
            """Starts the other faults with their planned distances. A second call does nothing."""
            late_ns = self.journal.now() - first.at_ns - alone_ns
            for step in others:
                late = replace(step, at_ns=step.at_ns + late_ns)
                task = group.create_task(self.inject(late, None))
                if step.at_ns + step.duration_ns < first.at_ns + first.duration_ns:
                    inner_faults.append(task)
            others.clear()

        async def hold(fault: FaultRecord) -> FaultRecord:
            """Waits until the first fault is to end. Returns its record with the measured times."""
            began_ns = self.journal.now()
            await self._until(began_ns + alone_ns)
            figures = {}
            served_ns = await self._failover(fault, first.duration_ns)
            begin_others()
            await self._until(self.journal.now() + first.duration_ns - alone_ns)
            if served_ns is not None:
                await self._until(served_ns + HOLD_NS)
                figures[FAILOVER] = (served_ns - (fault.began_ns or 0)) // MILLISECOND
            if served_ns is not None and inner_faults:
                # Another fault may have to wait for this one, so each wait has a limit.
                await asyncio.wait(inner_faults, timeout=INNER_S)
                spared = spared_majority(fault, self.nodes)
                again_ns = await self._write(spared, self.journal.now(), f"during {fault.id}")
                await self._until((again_ns or 0) + HOLD_NS)
            figures[HELD] = self.journal.now() - began_ns
            return replace(fault, resolved={**fault.resolved, **figures})

        async with asyncio.TaskGroup() as group:
            await self.inject(replace(first, at_ns=at_ns), hold)
            begin_others()  # if the first fault could not begin

    async def _until(self, at_ns: int) -> None:
        await self.pause((at_ns - self.journal.now()) / SECOND)

    async def _failover(self, fault: FaultRecord, planned_ns: int) -> int | None:
        """Waits until the majority that a fault has spared acknowledges a write.

        Returns the time of this write. None if there was no such write, or no reason to wait.
        """
        spared = spared_majority(fault, self.nodes)
        if not (spared and self.seen.fails_over) or fault.began_ns is None:
            return None
        if planned_ns < SHORT_NS and self._seen:
            return None
        is_owed = bool(owing_majority(fault, self.nodes, self.seen.promises) and self.patience_ns)
        at_ns = await self._write(spared, fault.began_ns, f"during {fault.id}", is_owed=is_owed)
        if at_ns is None:
            return None
        took_ns = at_ns - fault.began_ns
        if took_ns > SHORT_NS and not self._seen:
            self.journal.note(f"The failover took {show_ms(took_ns)}.")
        self._seen = True
        has_hit_leader = fault.resolved.get("leader") not in (None, *spared)
        if has_hit_leader:
            self.seen.failovers_s.append(took_ns / SECOND)
        return at_ns

    async def _write(
        self, nodes: Collection[str], since_ns: int, when: str, *, is_owed: bool = False
    ) -> int | None:
        """Waits until one of the nodes acknowledges a write that began after ``since_ns``.

        Returns the time of the acknowledgement, or None. If the write ``is_owed``, additional
        clients try too, and at last fresh ones. ``when`` describes the moment for the user.

        A wait without success is the last one of its kind. The check ``outages`` judges it.
        """
        began_ns = probed_ns = self.journal.now()
        is_failover = len(nodes) < len(self.nodes)
        limit_ns = min(self.patience_ns, self._failover_ns) if is_failover else self.patience_ns
        if is_owed:
            limit_ns = self._owed_ns
        entries = self.seen.called_for(nodes)
        examined = 0
        while True:
            operations = self.journal.operations[examined:]
            for at_ns in _acknowledged(operations, entries, since_ns):
                return at_ns
            examined += len(operations)
            if self.journal.now() >= since_ns + limit_ns or await self.pause(POLL_S):
                break
            if is_owed and self.journal.now() >= probed_ns + limit_ns // PROBES:
                probed_ns = self.journal.now()
                for node in entries:
                    self.seen.write(node)
        if is_owed and not await self.pause(0):
            await self.write_afresh(entries)
            for at_ns in _acknowledged(self.journal.operations[examined:], entries, since_ns):
                return at_ns
        if self.patience_ns and not await self.pause(0):
            self.journal.note(
                f"{' '.join(sorted(nodes))} acknowledged no write for {show_ms(limit_ns)} "
                f"{when}. Further faults do not wait for a failover."
            )
            self.seen.fails_over = False
            if not is_failover:
                self.patience_ns = 0
            self.end_ns += self.journal.now() - began_ns
        return None
