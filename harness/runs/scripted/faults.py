"""Injects the faults that a test names, with the engine that runs use."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import count

from harness.core.aims import EACH
from harness.core.cluster import Cluster
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.events import FaultChanged, RunEvent
from harness.core.faults import FaultRecord, FaultStep
from harness.core.nemeses.names import is_lasting, normal_fault, parse_fault
from harness.core.nemeses.values import DAY_MS
from harness.core.plan import RunSpec
from harness.core.protocols import HasParts, Nemesis
from harness.core.traits import NemesisTraits
from harness.core.units import MILLISECOND
from harness.core.util.reference_counts import ReferenceCounts
from harness.core.util.rng import derive
from harness.core.util.tasks import cancel_all
from harness.engine.faults.delay_views import DelayLayer, PatientClients
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.nemesis.ranked import DRAWN_FOR_NS
from harness.runs.plan.aimed import for_nodes, plan_aimed
from harness.runs.plan.all_faults import needs_disks
from harness.runs.plan.lasting import lasting_trip_ms
from harness.runs.plan.schedule import make_nemeses
from harness.runs.plan.system import System


class InjectedFault:
    """A fault of a test. With ``async with``, it ends with the block."""

    def __init__(self, step: FaultStep, injector: Injector, task: asyncio.Task[None]) -> None:
        self._step, self._injector, self._task = step, injector, task

    @property
    def record(self) -> FaultRecord:
        """What the fault has hit. After its end, the record also has the proof of its effect."""
        return self._injector.records[self._step.id]

    async def end(self) -> FaultRecord:
        """Checks the effect of the fault, undoes it, and returns its record.

        Raises:
            EnvironmentFailure: the fault could not be undone.
        """
        self._injector.stop()
        await asyncio.shield(self._task)
        if not self.record.undone:
            raise EnvironmentFailure(f"{self.record.words}: {self.record.error}")
        return self.record

    async def wait(self) -> FaultRecord:
        """Like :meth:`end`, but lets a fault with ``for=`` last its time."""
        if self._step.fault.for_ms:
            await asyncio.shield(self._task)
        return await self.end()

    async def __aenter__(self) -> InjectedFault:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.end()


class ScriptedFaults:
    """The faults of one cluster.

    Attributes:
        system, spec: what the cluster was started from.
        journal: has the clock of their records.
        claims: what the faults need of each other.
        target: the system's target. It waits longer for statuses while clients are delayed.
    """

    def __init__(self, cluster: Cluster, system: System, spec: RunSpec, *, has_disks: bool) -> None:
        self._cluster = cluster
        self.system = system
        self.spec = spec
        self.target = system.target
        self._has_disks = has_disks
        self._lasting: set[InjectedFault] = set()
        self.journal = Journal(self._note)
        self.claims = ReferenceCounts()
        self.records: dict[str, FaultRecord] = {}
        self._numbers = count(1)
        self._begun: dict[str, asyncio.Future[None]] = {}
        self._in_force: dict[asyncio.Task[None], InjectedFault] = {}

    def _note(self, event: RunEvent) -> None:
        if isinstance(event, FaultChanged) and (begun := self._begun.pop(event.record.id, None)):
            begun.set_result(None)

    async def inject(self, fault: str) -> InjectedFault:
        """Begins a fault, and returns when it is in force."""
        # The first question about a runtime's faults may start an agent.
        nemesis, step = await asyncio.to_thread(
            self._plan, normal_fault(fault), next(self._numbers)
        )
        nemeses = {step.fault.kind: nemesis}
        delays_clients = CLIENT_DELAY in NemesisTraits.of(nemesis).needs_of(step.fault)
        if delays_clients and self.target is self.system.target:
            patient = PatientClients(self._cluster, self.target)
            self._cluster, self.target = patient.cluster, patient.target
        injector = Injector(self._cluster, self.target, nemeses, self.journal, has_load=False)
        if is_lasting(fault):  # As in a run, other faults and the checks do not know of it.
            layer = DelayLayer(self._cluster)
            injector.cluster, self._cluster = layer.own, layer.above
        else:
            injector.records, injector.claims = self.records, self.claims
        begun = self._begun[step.id] = asyncio.get_running_loop().create_future()
        step = replace(step, at_ns=self.journal.now())
        task = asyncio.create_task(injector.run((step,), self._scope(fault)))
        injected = self._in_force[task] = InjectedFault(step, injector, task)
        await asyncio.wait([task, begun], return_when=asyncio.FIRST_COMPLETED)
        if not begun.done() or injected.record.began_ns is None:
            await task
            del self._in_force[task]
            raise EnvironmentFailure(f"{fault}: {injected.record.error}")
        if is_lasting(fault):
            self._lasting.add(injected)
        return injected

    def _scope(self, fault: str) -> RunSpec:
        """A lasting delay without an aim hits all services."""
        hits_all = is_lasting(fault) and not parse_fault(fault).aim
        return replace(self.spec, services=()) if hits_all else self.spec

    def _plan(self, fault: str, number: int) -> tuple[Nemesis, FaultStep]:
        """Plans the test's fault with this number. Raises an error if it cannot be injected."""
        name = parse_fault(fault)
        system = self.system
        if "," in fault or name.aim == EACH or fault in ("all", "none"):
            raise UsageError(f"{fault}: inject() takes one fault with one aim, such as kill@n1.")
        nemesis = make_nemeses((fault,))[name.family]
        traits = NemesisTraits.of(nemesis)
        traits.fit_variants(system.target)
        spec = replace(self._scope(fault), nemeses=(fault,))
        rng = derive(spec.seed, f"script/{number}")
        step = plan_aimed(nemesis, name, spec, rng, DRAWN_FOR_NS, is_scripted=True)[0]
        if is_lasting(fault):
            lasting_trip_ms(name, step.fault, nemesis)
        if isinstance(nemesis.fault(step.fault), HasParts):
            raise UsageError(f"{fault} needs the calls of a workload. Use it in harness.run().")
        if reason := system.refusal(str(for_nodes(name, nemesis, spec))):
            raise EnvironmentFailure(f"{fault} does not work here: {reason}.")
        if needs_disks(fault) and not self._has_disks:
            raise UsageError(
                f"{fault} needs the harness's disks. Start the cluster with disks=True."
            )
        duration_ns = (step.fault.for_ms or DAY_MS) * MILLISECOND
        prefix = step.id.rstrip("0123456789")
        scripted = replace(step.fault, is_scripted=True, only_if=())
        return nemesis, FaultStep(f"{prefix}{number}", step.at_ns, duration_ns, scripted)

    async def end_all(self) -> None:
        """Ends all faults together, because the end of one may need the end of another.

        The delays with ``for=run`` stay.
        """
        faults = [fault for fault in self._in_force.values() if fault not in self._lasting]
        results = await asyncio.gather(*(fault.end() for fault in faults), return_exceptions=True)
        self._in_force = {task: left for task, left in self._in_force.items() if left not in faults}
        for error in results:
            if isinstance(error, BaseException):
                raise error

    async def close(self) -> None:
        """Undoes the faults that are still in force, without waiting for their proofs."""
        await cancel_all([*self._in_force])
