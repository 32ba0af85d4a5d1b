"""Keeps the delays with ``for=run`` in force during the load.

These delays belong to the network under test, so they are not among the run's records of faults.
Checks excuse a lack of service during a fault, and would otherwise judge no part of such a run.
The delays end with the load, so that recovery and final reads have their usual time limits.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace

from harness.core.cluster import Cluster
from harness.core.cluster.network import CLIENT_DELAY
from harness.core.errors import EnvironmentFailure
from harness.core.faults import FaultRecord, FaultStep
from harness.core.service_events import LastingDelay
from harness.core.traits import NemesisTraits
from harness.engine.faults.delay_views import DelayLayer, PatientClients
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.engine.prepared import PreparedRun


class LastingDelays:
    """The lasting delays of a run. It may have none.

    Attributes:
        cluster, target: the views for the run's faults.
    """

    def __init__(self, run: PreparedRun, cluster: Cluster) -> None:
        self._run = run
        self._records: dict[str, FaultRecord] = {}
        self.cluster, self.target = cluster, run.target
        faults = (step.fault for step in (*run.plan.lasting.steps, *run.plan.schedule))
        needs = (NemesisTraits.of(run.nemeses[fault.kind]).needs_of(fault) for fault in faults)
        if any(CLIENT_DELAY in needed for needed in needs):
            patient = PatientClients(cluster, run.target)
            self.cluster, self.target = patient.cluster, patient.target

    @asynccontextmanager
    async def in_force(self, journal: Journal) -> AsyncIterator[None]:
        """Keeps the delays in force during the block.

        Raises:
            EnvironmentFailure: a delay could not be set or removed.
        """
        async with AsyncExitStack() as stack:
            for step in self._run.plan.lasting.steps:
                record = await self._begin(step, stack)
                if record.began_ns is None:
                    raise EnvironmentFailure(f"The delay with for=run was {record.error}")
                journal.note(f"A delay lasts for the whole load: {record.words}.")
            yield
        for record in self._records.values():
            if not record.undone:
                raise EnvironmentFailure(f"The delay {record.words} was {record.error}")

    async def _begin(self, step: FaultStep, stack: AsyncExitStack) -> FaultRecord:
        """Injects a delay until ``stack`` closes, and makes ``cluster`` a view that hides it."""
        layer = DelayLayer(self.cluster)
        spec = self._run.plan.spec
        self.cluster = layer.above
        injector = Injector(
            layer.own, self.target, self._run.nemeses, Journal(), records=self._records
        )
        if not step.fault.aim:  # It hits all services at once.
            spec = replace(spec, services=())
        return await stack.enter_async_context(injector.holding(step, spec))

    def held(self) -> list[LastingDelay]:
        """The delays that have begun, each with the proof of its effect."""
        begun = (record for record in self._records.values() if record.began_ns is not None)
        return [LastingDelay(record.id, record.words, record.took_effect) for record in begun]
