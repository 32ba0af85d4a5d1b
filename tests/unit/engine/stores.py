"""Stores in memory, on which the engine runs as on real nodes, but in virtual time."""

from __future__ import annotations

import asyncio
import random
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from harness.core.faults import FaultSpec, FaultStep
from harness.core.operations import (
    MISMATCH,
    Completion,
    Outcome,
)
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import WorkloadOptions
from harness.core.service_events import ServiceEvent
from harness.core.units import SECOND
from harness.engine import PreparedRun, run_phases
from harness.engine.liveness import overload
from harness.runs.plan import plugins
from tests.support import fakes
from tests.unit.checker.service_evidence import judged
from tests.unit.engine.parts import ScriptedClient

NODES = ("n1", "n2", "n3")
REFUSES, ERRS, HANGS = Outcome.FAIL, Outcome.INFO, "hangs"


def make_idle(monkeypatch):
    monkeypatch.setattr(overload, "_word", lambda *_: "0")
    # Virtual time does not wait for threads.
    monkeypatch.setattr(asyncio, "to_thread", lambda act, *given: asyncio.sleep(0, act(*given)))


class Cluster(fakes.FakeCluster):
    def place(self, node):
        return None

    def home(self, node):
        return Path("missing")


class Store:
    """``fails(node, writes, seconds)`` says which calls fail, and ``how`` says in which way."""

    def __init__(self, fails=lambda *_: False, how=REFUSES, *, immortal=False, suffix=""):
        self.fails, self.how, self.immortal, self.suffix = fails, how, immortal, suffix
        self.data = {}

    def server(self, place):
        return None

    async def await_ready(self, cluster, timeout_s):
        pass

    def client(self, cluster, node, process):
        async def answer(call):
            await asyncio.sleep(0.01)
            if cluster.processes.states[node].state != "running" and not self.immortal:
                return Completion(REFUSES, error="down")
            if call.f == "cas" and self.data.get(call.key) != call.value[0]:
                return Completion(REFUSES, error=MISMATCH)
            while self.fails(node, call.f != "read", asyncio.get_running_loop().time()):
                if self.how != HANGS:
                    return Completion(self.how, error="sorry")
                await asyncio.sleep(0.2)
            return Completion(Outcome.OK, self.apply(node, call), node=node + self.suffix)

        return ScriptedClient(answer)

    def apply(self, node, call):
        if call.f == "read":
            return self.data.get(call.key)
        self.data[call.key] = call.value[1] if call.f == "cas" else call.value
        return None


def run(store, fault=None, seconds=(4, 6), who="one", patience=1, **options):
    spec = replace(RunSpec(nemeses=(), time_limit_s=22, rate=15, concurrency=6), **options)
    start, end = (it * SECOND for it in seconds)
    step = FaultStep("F1", start, end - start, FaultSpec(fault, {"who": who, "order": NODES}))
    plan = Plan(spec, "fake", NODES, (step,) if fault else (), patience=patience)

    @asynccontextmanager
    async def provision(_):
        yield Cluster(NODES)

    kind = plugins.load("workloads", spec.workload)
    workload = kind(random.Random(1), WorkloadOptions(NODES, spec.concurrency))
    nemeses = {fault: plugins.nemesis(fault)} if fault else {}
    prepared = PreparedRun(plan, SimpleNamespace(provision=provision), store, workload, nemeses)
    prepared = replace(prepared, on_load=getattr(store, "on_load", None))
    events: list[object] = []
    fakes.run(run_phases(prepared, Path(), "id", (events.append,)))
    operations = [it.operation for it in events if hasattr(it, "operation")]
    operations.sort(key=lambda it: it.index)
    faults = [it.record for it in events if hasattr(it, "record")][-1:]
    results = judged(
        [it for it in events if isinstance(it, ServiceEvent)], faults, operations, plan
    )
    return SimpleNamespace(
        **results, plan=plan, results=[*results.values()], operations=operations, faults=faults
    )
