"""Keeps the delays with ``for=run`` in force during the load, and makes the check ``delays``.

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
from harness.core.traits import NemesisTraits
from harness.core.values import Value, freeze
from harness.core.verdict import IDLE, REMARK, UNJUDGED, CheckResult, Verdict
from harness.engine.faults.delay_views import DelayLayer, PatientClients
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.engine.prepared import PreparedRun

DELAYS = "delays"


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
        layer, spec = DelayLayer(self.cluster), self._run.plan.spec
        self.cluster = layer.above
        injector = Injector(
            layer.own, self.target, self._run.nemeses, Journal(), records=self._records
        )
        if not step.fault.aim:  # It hits all services at once.
            spec = replace(spec, services=())
        return await stack.enter_async_context(injector.holding(step, spec))

    def result(self) -> CheckResult | None:
        """Whether each delay has proven its effect. None if there is nothing to judge."""
        records = [record for record in self._records.values() if record.began_ns is not None]
        if not records:
            return None
        reason = "; ".join(f"{record.words} ({record.took_effect.words})" for record in records)
        figures: dict[str, Value] = {
            record.id: freeze(record.took_effect.figures) for record in records
        }
        if failed := next((record for record in records if not record.took_effect.holds), None):
            doubt = f"the delay {failed.words} had no effect: {failed.took_effect.words}"
            figures |= {IDLE: True, UNJUDGED: doubt}
        else:
            delays = ", ".join(record.words for record in records)
            figures[REMARK] = f"These delays lasted for the whole load: {delays}."
        return CheckResult(DELAYS, Verdict.VALID, reason, figures=figures)
