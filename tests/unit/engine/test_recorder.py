"""Faults get their effects from what they do to the cluster."""

from __future__ import annotations

import asyncio
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from harness.checker.anomalies.healthy_majority import windows
from harness.core.cluster import DiskCounts, DiskTrouble, PowerControl
from harness.core.effects import EffectLog
from harness.core.faults import Effect, EffectSpan, FaultRecord, FaultSpec, FaultStep, Proof
from harness.core.protocols import FaultContext, Resolved
from harness.core.units import SECOND
from harness.engine.faults.injection import Injector
from harness.engine.faults.recorder import Recorder
from harness.engine.journal import Journal
from harness.nemesis.admin.upgrade import Upgrade
from harness.nemesis.resources import Resources
from tests.support.fakes import FakeCluster, FakeTarget, run

NODES = FakeCluster().nodes


async def inject(nemesis: Any, step: FaultStep) -> FaultRecord:
    cluster: Any = FakeCluster()
    cluster.processes.change_version = lambda *_, **__: asyncio.sleep(0, "2.0")
    injector = Injector(cluster, FakeTarget(cluster), {step.fault.kind: nemesis}, Journal())
    await injector.run((step,))
    return injector.records[step.id]


class Plugin:
    """Kills n1 and cuts a link. It declares only the given effects."""

    def __init__(self, *effects: EffectSpan) -> None:
        self.effects = effects

    async def begin(self, context: FaultContext) -> Resolved:
        await context.cluster.processes.kill(node="n1")
        await context.cluster.network.cut(context.id, {"n2": frozenset({"n3"})})
        return Resolved("", effects=self.effects)

    async def prove(self, context: FaultContext) -> Proof:
        return Proof(True, "")

    async def end(self, context: FaultContext) -> Proof:
        await context.cluster.network.cut(context.id, {})
        await context.cluster.processes.start("n1")
        return Proof(True, "")

    def record(self) -> FaultRecord:
        step = FaultStep("X1", SECOND, 2 * SECOND, FaultSpec("mine"))
        return run(inject(SimpleNamespace(fault=lambda _: self), step))


def test_a_plugin_need_not_declare_its_effects() -> None:
    fault = Plugin().record()
    down, cut = fault.spans()
    assert (down.kind, down.nodes, down.start_ns) == (Effect.DOWN, ("n1",), SECOND)
    assert cut == EffectSpan(Effect.CUT, (), (("n3", "n2"),), fault.began_ns or 0, fault.healing_ns)


@pytest.mark.parametrize("confined", [False, True])
def test_service_is_due_only_during_a_confined_fault(confined: bool) -> None:
    fault = Plugin(*[EffectSpan(Effect.CONFINED)] * confined).record()
    during = [it for it in windows([fault], NODES, 9 * SECOND) if it.since < 2 * SECOND < it.until]
    assert [({*it.healthy}, {*it.cut}) for it in during] == [
        ({*NODES[1:]}, {("n2", "n3")})
    ] * confined


def test_declared_effects_get_the_times_of_the_fault() -> None:
    fault = Plugin(
        EffectSpan(Effect.PAUSED, ("n4",)), EffectSpan(Effect.TAIL_LOST, ("n4",))
    ).record()
    times = [(it.start_ns, it.end_ns) for it in fault.spans(node="n4")]
    assert times == [(fault.began_ns, fault.healing_ns), (fault.began_ns, None)]


def test_a_disk_error_on_real_nodes_has_its_file(monkeypatch) -> None:
    real: Any = FakeCluster()
    real.disks.counts = lambda _: asyncio.sleep(0, DiskCounts(refused=1, first_refused="wal/1"))
    monkeypatch.setattr("harness.engine.faults.recorder.tracker_of", lambda cluster: cluster.disks)
    log = EffectLog()
    disks = Recorder(real, log).cluster.disks
    run(disks.trouble("n1", DiskTrouble(broken=True)))
    run(disks.trouble("n1", DiskTrouble()))
    assert log.spans == [EffectSpan(Effect.DISK_FAILING, ("n1",), (), 0, 0, "wal/1")]


def test_a_failed_call_has_no_effect_and_a_missing_one_stays_missing() -> None:
    real: Any = FakeCluster()
    real.processes.broken.add("kill")
    log = EffectLog()
    processes = Recorder(real, log).cluster.processes
    with pytest.raises(OSError, match="broken"):
        run(processes.kill("n1"))
    assert not log.spans
    assert not isinstance(processes, PowerControl)


@pytest.mark.parametrize(
    ("base", "variant"), [(it, variant) for it in (Resources, Upgrade) for variant in it.variants]
)
def test_faults_of_real_nodes_work_under_another_name(base: type, variant: str) -> None:
    both = base(), type("Mine", (base,), {"name": "mine"})()
    usual, mine = (
        run(inject(it, it.plan(Random(1), NODES, 9 * SECOND, variant)[0])) for it in both
    )
    assert usual.proven and mine.proven
    assert mine.effects == usual.effects
