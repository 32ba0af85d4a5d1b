"""Injects the planned faults: begins each one, checks that it took effect, undoes and records it.

Two faults of the same nemesis never overlap, because a check could not tell which of them caused an
effect. Plans leave time between them. If undoing the first fault takes longer than planned, the
second one waits. It is left out if the load ends meanwhile.

Every fault is undone. Once ``begin`` was called, ``end`` is always called, even after an error or
Ctrl-C, and never interrupted.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.clients.user_code import returned
from harness.core.cluster import Cluster, CountsTraffic, Link, Supervised
from harness.core.effects import EffectLog
from harness.core.errors import HarnessError, LoadOver
from harness.core.events import StepTaken
from harness.core.faults import (
    PART_OF,
    TOO_LATE,
    UNCHECKED,
    FaultRecord,
    FaultStep,
    Proof,
    unless_contradicted,
)
from harness.core.observations import Observations
from harness.core.plan import RunSpec
from harness.core.promises import OFF, Promises
from harness.core.protocols import (
    Fault,
    FaultContext,
    HasLeader,
    HasParts,
    Nemesis,
    Resolved,
    Target,
)
from harness.core.traits import FaultTraits, NemesisTraits
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.util.reference_counts import NO_NEW_CALLS, NO_WRITES, ReferenceCounts
from harness.core.util.tasks import is_set_within, shielded
from harness.core.values import Value
from harness.engine.faults.aiming import Aiming
from harness.engine.faults.extra_calls import NO_CALLS, ExtraCalls
from harness.engine.faults.failovers import RECOVERED_NS, AdaptiveSchedule, Hold
from harness.engine.faults.overtime import Overtime
from harness.engine.faults.parts import InjectedParts, WriteAfresh, no_fresh_clients
from harness.engine.faults.recorder import Recorder
from harness.engine.journal import Journal

BEGIN_LIMIT_S = 60.0
PROVE_LIMIT_S = 30.0
END_LIMIT_S = 60.0
"""The time limit for undoing a fault, in seconds, unless a recovery may take longer.

``BEGIN_LIMIT_S`` is the limit for beginning a fault, and ``PROVE_LIMIT_S`` the limit for checking
its effect. Most faults have shorter limits of their own, with error messages that name the cause.
"""

TRAFFIC_S = 0.3
"""How long packets are counted before a fault."""

_NOT_YET = Proof(False, "not checked yet")
_NOT_INJECTED = Proof(False, "could not be injected")


@dataclass(slots=True)
class _Active:
    """A fault whose injection has started."""

    context: FaultContext
    record: FaultRecord


@dataclass(slots=True)
class Request:
    """An operator's method that has worked, in ``step`` and among ``nodes``.

    ``again`` makes a plain fault for it, given an order of the nodes.
    """

    method: str
    step: FaultStep
    nodes: tuple[str, ...]
    again: Callable[[tuple[str, ...]], Fault]
    has_failed_since: bool = False


@dataclass(slots=True)
class Injector:
    """Injects the faults of a schedule. Only faults of different nemeses may overlap.

    Attributes:
        paced: see :attr:`Observations.sets_pace`.
        repeats_exactly: see :attr:`Observations.repeats_exactly`.
        records: the record of each fault that has begun or failed, by the fault's id.
        wholes: the ids of the faults that have begun to inject parts.
        done: whether all faults are over.
        started: when the injection of each fault started. It may hit a node much later.
        closed: if this is set, no further fault starts. Active faults end as planned.
        end_load: stops the clients and the faults early.
        write_afresh: see :meth:`~harness.core.protocols.nemeses.WritesAfresh.write_afresh`.
        has_load: False in a script. Idle links then do not show which nodes talk to each other.
        is_delayed: whether lasting delays may exceed the time-outs of the system or its client.
        repairs: see :attr:`Observations.repairs`.
        patience, promises: see :class:`~harness.core.plan.Plan`.
        starved_ns: see :attr:`Observations.starved_ns`.
        requests: those that have worked, by their method.
    """

    cluster: Cluster
    target: Target
    nemeses: Mapping[str, Nemesis]
    journal: Journal
    paced: bool = False
    repeats_exactly: bool = field(default=False, kw_only=True)
    visits: Mapping[str, int] = field(default_factory=dict, kw_only=True)
    shared_counts: Path | None = field(default=None, kw_only=True)
    records: dict[str, FaultRecord] = field(default_factory=dict)
    wholes: set[str] = field(default_factory=set, init=False)
    done: bool = False
    started: dict[str, int] = field(default_factory=dict)
    closed: bool = False
    end_load: Callable[[], None] = field(default=lambda: None, kw_only=True)
    write_afresh: WriteAfresh = field(default=no_fresh_clients, kw_only=True)
    has_load: bool = field(default=True, kw_only=True)
    is_delayed: bool = field(default=False, kw_only=True)
    repairs: list[str] = field(default_factory=list, init=False)
    patience: int = field(default=1, kw_only=True)
    promises: Promises = field(default=Promises(), kw_only=True)
    starved_ns: Callable[[], int] = field(default=int, kw_only=True)
    requests: dict[str, Request] = field(default_factory=dict, init=False)
    _begun: bool = False
    claims: ReferenceCounts = field(default_factory=ReferenceCounts)
    _turns: dict[str, asyncio.Lock] = field(default_factory=lambda: defaultdict(asyncio.Lock))
    _stop: asyncio.Event = field(default_factory=asyncio.Event)
    _not_undone: list[tuple[Fault, FaultContext, FaultRecord]] = field(default_factory=list)
    _left_out: int = 0
    aiming: Aiming = field(init=False)
    _in_force: set[str] = field(default_factory=set)
    _extra: ExtraCalls = field(init=False)
    _seen: Observations = field(init=False)
    _time: Overtime = field(init=False)

    def __post_init__(self) -> None:
        self._time = Overtime(self.journal.now)
        self.aiming = Aiming(self.cluster, self.target, self.nemeses, RunSpec())

    def stop(self) -> None:
        """Ends all active faults early. No further faults begin."""
        self._stop.set()
        self._time.end_now()

    def needs_load(self) -> bool:
        """Whether clients must continue after the planned end of the load, for a late fault."""
        return not self.done and (bool(self._in_force) or self._time.left_s() > 0)

    def is_avoided(self, node: str) -> bool:
        """Whether clients must not call this node for now, because of a fault."""
        return any(node in nodes for nodes in self.claims.of(NO_NEW_CALLS).by_fault.values())

    def only_reads(self, node: str) -> bool:
        """Whether clients must not write at this node for now, because of a fault."""
        return any(node in nodes for nodes in self.claims.of(NO_WRITES).by_fault.values())

    async def run(
        self,
        schedule: tuple[FaultStep, ...],
        spec: RunSpec | None = None,
        extra: ExtraCalls = NO_CALLS,
        repair: Callable[[], Awaitable[None]] | None = None,
        *,
        adapts: bool = False,
    ) -> None:
        """Injects all faults. Returns only when they are undone, even if it is cancelled.

        ``spec`` has the time limits. With ``adapts``, faults wait for failovers within them, and
        :class:`AdaptiveSchedule` calls ``repair``.
        """
        self._prepare(schedule, spec, extra, adapts=adapts)
        try:
            before_faults_s = (
                min((step.at_ns - RECOVERED_NS for step in schedule), default=0) / SECOND
            )
            if (self.paced and before_faults_s > 0) or (schedule and self.aiming.spec.services):
                limit_s = max(before_faults_s, TRAFFIC_S) if self.has_load else 1
                await self.aiming.survey(self._seen, limit_s, counts=self.has_load)
            if spec is None or not adapts:
                async with asyncio.TaskGroup() as group:
                    for step in schedule:
                        if await self.aiming.is_useful(step.fault):
                            group.create_task(self._in_turn(step), name=step.id)
            else:
                adaptive = AdaptiveSchedule(
                    journal=self.journal,
                    nodes=self.cluster.nodes,
                    inject=self._in_turn,
                    pause=self._pause,
                    seen=self._seen,
                    repair=repair,
                    write_afresh=self.write_afresh,
                )
                await adaptive.run(schedule, spec, self.aiming.is_useful)
            if self._left_out:
                late = f"{self._left_out} of {len(schedule)} faults"
                self.journal.note(f"No time was left for {late}, because earlier ones took longer.")
            # An overlapping fault may have kept others from being undone. It is over now.
            self._time.end_now()
            await self._undo_again(lambda _: True)
        finally:
            self.done = True
            if self._begun:
                self.journal.phase("heal")

    def _prepare(
        self,
        schedule: tuple[FaultStep, ...],
        spec: RunSpec | None,
        extra: ExtraCalls,
        *,
        adapts: bool,
    ) -> None:
        """Sets up the observations that faults share, their aiming and their time limits."""
        journal = self.journal
        self._extra = extra
        self._seen = Observations(
            journal.operations,
            journal.now,
            self.paced,
            repeats_exactly=self.repeats_exactly,
            open=journal.open,
            read_back=lambda nodes, keys: extra.read_back(self._seen.called_for(nodes), keys),
            write=lambda node: extra.write(self._entry(node)),
            own_calls=extra.own_calls(self._entry),
            leave_keys=extra.leave_keys,
            overtake=extra.overtake,
            repairs=self.repairs,
            promises=self.promises,
            starved_ns=self.starved_ns,
            shared_counts=self.shared_counts,
            fails_over=self.promises.failover != OFF,
        )
        self._seen.points.visits.update(self.visits)
        if spec is not None:
            self.aiming = Aiming(self.cluster, self.target, self.nemeses, spec)
            called = spec.called_nodes
            self._seen.entries = dict.fromkeys({*spec.node_names} - {*called}, called)
            self._seen.longest_recovery_s = self.patience * spec.recovery_timeout_s
            self._seen.has_stated_limit = spec.promised_recovery_s is not None
            self._time.recovery_ns = self._seen.longest_recovery_s * SECOND
            if not adapts:
                # A plan that was shrunk or written by hand may have faults after its load.
                ends = [step.at_ns + step.duration_ns for step in schedule]
                self._time.end_ns = max([spec.time_limit_s * SECOND, *ends])

    @asynccontextmanager
    async def holding(self, step: FaultStep, spec: RunSpec) -> AsyncIterator[FaultRecord]:
        """Keeps one fault in force during the block, in the place of :meth:`run`."""
        self._extra, self._seen = NO_CALLS, Observations()
        self.aiming = Aiming(self.cluster, self.target, self.nemeses, spec)
        fault = self.nemeses[step.fault.kind].fault(step.fault)
        async with self._injected(step, fault, {}, self._time.left_s) as active:
            yield active.record

    async def repeat(self, step: FaultStep, fault: Fault, limit_s: float) -> FaultRecord:
        """Begins and ends a fault after the load. The run does not record it.

        The error of the result is the system's, if it has refused a request.
        """
        self._seen.last_refusal = ""
        other = Injector(self.cluster, self.target, self.nemeses, Journal(), claims=self.claims)
        other._extra = NO_CALLS
        other._seen = self._seen
        other.aiming = self.aiming
        other._time.end_ns = limit_s * SECOND
        other._time.recovery_ns = self._time.recovery_ns
        async with other._injected(step, fault, {}, other._time.left_s):
            pass
        record = other.records[step.id]
        return replace(record, error=self._seen.last_refusal or record.error)

    def _entry(self, node: str) -> str:
        return self._seen.called_for([node])[0]

    def _server_starting(self, node: str) -> None:
        entry = self._entry(node)

        def may_call() -> bool:
            # A fault with parts stops only the usual clients, and makes such reads itself.
            claims = self.claims.of(NO_NEW_CALLS).by_fault
            return not any(entry in claims[fault] for fault in claims.keys() - self.wholes)

        self._extra.server_starting(entry, may_call)

    def _burst(self, node: str, clients: int, calls: int = 1) -> None:
        self._extra.burst(self._entry(node), clients, calls)

    async def undo_rest(self) -> None:
        """Repeats requests that the system refused while servers were down or delayed."""
        self._time.disturb()
        await self._undo_again(
            lambda record: record.refused and bool(record.not_back or self.is_delayed)
        )

    async def _undo_again(self, wanted: Callable[[FaultRecord], bool]) -> None:
        """Tries again to undo faults where this has failed. They share one time limit."""
        due = []
        for entry in self._not_undone:
            _, context, _ = entry
            if wanted(self.records[context.id]):
                due.append(entry)
        for entry in due:
            self._not_undone = [other for other in self._not_undone if other is not entry]
            await shielded(self._end(*entry))

    async def _in_turn(self, step: FaultStep, hold: Hold | None = None) -> None:
        """Injects a fault at its time, once the earlier faults of its nemesis have ended."""
        traffic = await self._traffic(step)
        await self._pause((step.at_ns - self.journal.now()) / 1e9)
        async with self._turns[step.fault.kind]:
            if self._stop.is_set() or self.closed:
                return
            if self._time.is_overdue():
                self._left_out += 1
            else:
                self.started[step.id] = self.journal.now()
                await self._step(step, traffic, hold)

    async def _traffic(self, step: FaultStep) -> Mapping[Link, int]:
        """Counts who talks to whom just before a fault, if the fault depends on it.

        Nothing is counted if this would delay the fault, or while other faults are active.
        """
        network = self.cluster.network
        nemesis = self.nemeses[step.fault.kind]
        needed = NemesisTraits.of(nemesis).needs_traffic or not isinstance(self.target, HasLeader)
        left_s = (step.at_ns - self.journal.now()) / SECOND
        if not isinstance(network, CountsTraffic) or not needed or left_s < TRAFFIC_S:
            return {}
        stopped = await self._pause(left_s - RECOVERED_NS / SECOND)
        if stopped or any(record.ended_ns is None for record in self.records.values()):
            return {}
        return await self.aiming.count_packets(TRAFFIC_S)

    async def _pause(self, seconds: float) -> bool:
        """Sleeps, unless the faults are stopped. Returns whether they are."""
        return await is_set_within(self._stop, seconds)

    def _limit_s(self, usual_s: float) -> float:
        """A time limit, extended by the time that a system such as Kubernetes delays a restart."""
        processes = self.cluster.processes
        return usual_s + (processes.start_limit_s if isinstance(processes, Supervised) else 0)

    async def _step(self, step: FaultStep, traffic: Mapping[Link, int], hold: Hold | None) -> None:
        """Keeps a fault in force for its duration, or until ``hold`` returns."""
        fault = self.nemeses[step.fault.kind].fault(step.fault)
        async with self._injected(step, fault, traffic, self._time.left_s) as active:
            if active.record.began_ns is None:
                return
            if isinstance(fault, HasParts):
                self.wholes.add(step.id)
                await self._with_parts(step, fault, active.context)
            elif step.fault.for_ms:
                # The fault is still in force while it proves its effect.
                proof_s = FaultTraits.of(fault).proof_s
                await self._pause(self._rest_s(step, active.record) - proof_s)
            elif hold is None:
                await self._pause(self._time.duration_s(step.duration_ns))
            else:
                active.record = await hold(active.record)

    def _rest_s(self, step: FaultStep, record: FaultRecord) -> float:
        return ((record.began_ns or 0) + step.duration_ns - self.journal.now()) / SECOND

    async def _for_its_time(self, step: FaultStep, record: FaultRecord, proof: Proof) -> Proof:
        """Waits for the end of a fault with ``for=``. Adds its real duration to its proof."""
        await self._pause(self._rest_s(step, record))
        lasted_ns = self.journal.now() - (record.began_ns or 0)
        return proof.plus(f"; lasted {show_ms(lasted_ns)}", lasted_ms=lasted_ns // MILLISECOND)

    async def _with_parts(self, step: FaultStep, whole: HasParts, context: FaultContext) -> None:
        """Lets a fault inject its parts, and then undoes those that are still in force."""

        def inject(
            part: str, fault: Fault, data: Mapping[str, Value], limit_s: float
        ) -> AbstractAsyncContextManager[object]:
            at_ns = self.journal.now()

            def left_s() -> float:
                passed_s = (self.journal.now() - at_ns) / SECOND
                return 0 if self._stop.is_set() else max(0, limit_s - passed_s)

            return self._injected(FaultStep(part, at_ns, 0, step.fault), fault, {}, left_s, data)

        async with AsyncExitStack() as stack:
            parts = InjectedParts(
                step.id,
                inject,
                self.records,
                stack,
                self.aiming.spec.recovery_timeout_s,
                self._stop.is_set,
                self.end_load,
                self.journal.note,
                lambda scene: self.journal.publish(StepTaken(scene.ended_ns, scene)),
                self.write_afresh,
            )
            await whole.inject_parts(context, parts, step.duration_ns / SECOND)

    @asynccontextmanager
    async def _injected(
        self,
        step: FaultStep,
        fault: Fault,
        traffic: Mapping[Link, int],
        left_s: Callable[[], float],
        data: Mapping[str, Value] | None = None,
    ) -> AsyncIterator[_Active]:
        """Keeps a fault in force during the block. Then checks its effect, and undoes it."""
        log = EffectLog(self.journal.now)
        context = FaultContext(
            cluster=Recorder(self.cluster, log, self._server_starting).cluster,
            target=self.target,
            id=step.id,
            claims=self.claims,
            traffic=traffic,
            left_s=left_s,
            burst=self._burst,
            effects=log,
            seen=self._seen,
            services=self.aiming.spec.services,
        )
        context, facts = self.aiming.narrowed(context, step.fault)
        facts.update(data or {})
        record = FaultRecord(
            id=step.id,
            kind=step.fault.kind,
            asked_ns=step.at_ns,
            began_ns=None,
            ended_ns=None,
            words=step.fault.kind,
            resolved=facts,
            took_effect=_NOT_YET,
            healed=_NOT_YET,
        )
        active = _Active(context, record)
        self._in_force.add(step.id)
        try:
            active.record = await self._begin(fault, context, record)
            has_begun = active.record.began_ns is not None
            since_ns = self.journal.now()
            if has_begun:
                self._extra.fault_begun(active.record)
            yield active
            if has_begun:
                self._extra.fault_ending(active.record)
                proof = self.aiming.unless_idle(await self._prove(fault, context), context)
                if step.fault.for_ms and PART_OF not in facts:
                    proof = await self._for_its_time(step, active.record, proof)
                proof = unless_contradicted(proof, self.journal.operations, since_ns, self.cluster)
                active.record = replace(active.record, took_effect=proof)
        finally:
            self._in_force.discard(step.id)
            self._time.disturb()
            undoing = replace(context, left_s=self._time.left_to_undo_s)
            # Shielded, because a cancellation must not interrupt the undoing that it causes.
            await shielded(self._end(fault, undoing, active.record))
        self._note_request(step, fault, active)

    def _note_request(self, step: FaultStep, fault: Fault, active: _Active) -> None:
        """If a fault is an operator's request, remembers that it has worked, or failed since."""
        traits = FaultTraits.of(fault)
        if traits.method and traits.again and active.record.took_effect.holds:
            nodes = tuple(active.context.cluster.nodes)
            self.requests[traits.method] = Request(traits.method, step, nodes, traits.again)
        elif traits.method in self.requests:
            self.requests[traits.method].has_failed_since = True

    async def _begin(self, fault: Fault, context: FaultContext, record: FaultRecord) -> FaultRecord:
        """Begins a fault, and returns its stored record. After an error, it has no ``began_ns``."""
        try:
            async with asyncio.timeout(self._limit_s(BEGIN_LIMIT_S)):
                resolved: Resolved = returned(await fault.begin(context), Resolved, fault.begin)
        except (HarnessError, OSError, TimeoutError) as error:
            failed = TOO_LATE if isinstance(error, LoadOver) else _NOT_INJECTED
            words = str(error) or f"no answer within {self._limit_s(BEGIN_LIMIT_S):.0f} s"
            if failed is TOO_LATE and PART_OF in record.resolved and not self._stop.is_set():
                words = "the system did not react in time"  # A part has its own time limit.
            record = replace(record, took_effect=failed, error=f"not injected: {words}")
        else:
            began_ns = self.journal.since_origin(resolved.at_ns)
            data = {**resolved.data, **record.resolved}
            record = replace(record, began_ns=began_ns, words=resolved.words, resolved=data)
            context.effects.spans += resolved.effects
        if record.began_ns is not None and not self._begun:
            self._begun = True
            self.journal.phase("faults")
        return self._store(record, context.effects)

    def _store(self, record: FaultRecord, log: EffectLog) -> FaultRecord:
        record = self.records[record.id] = replace(record, effects=record.timed(log.spans))
        self.journal.fault(record)
        return record

    async def _prove(self, fault: Fault, context: FaultContext) -> Proof:
        try:
            async with asyncio.timeout(self._limit_s(PROVE_LIMIT_S)):
                return returned(await fault.prove(context), Proof, fault.prove)
        except LoadOver:
            return TOO_LATE
        except (HarnessError, OSError, TimeoutError) as error:
            why = str(error) or "no answer in time"
            return Proof(False, f"the effect could not be checked: {why}")

    async def _end(self, fault: Fault, context: FaultContext, record: FaultRecord) -> None:
        """Undoes a fault, and stores its record. If this fails, keeps the fault for another try."""
        record = replace(record, healing_ns=record.healing_ns or self.journal.now())
        limit_s = self._limit_s(max(END_LIMIT_S, self._seen.longest_recovery_s + PROVE_LIMIT_S))
        try:
            async with asyncio.timeout(limit_s):
                healed = returned(await fault.end(context), Proof, fault.end)
        except (HarnessError, OSError, TimeoutError) as error:
            healed = Proof(False, str(error) or f"no answer within {limit_s:.0f} s")
        trouble = record.error
        if healed.holds:
            self._time.disturb()
        else:
            self._not_undone.append((fault, context, record))
            trouble = "; ".join(filter(None, [trouble, f"not undone: {healed.words}"]))
        effect = UNCHECKED if record.took_effect is _NOT_YET else record.took_effect
        record = replace(record, took_effect=effect, healed=healed, error=trouble)
        self._store(replace(record, ended_ns=self.journal.now()), context.effects)
