"""Runs the engine in virtual time, with usual clients that get stuck and fresh ones that do not."""

from __future__ import annotations

import asyncio
import random
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.core import findings
from harness.core.clients.client_watch import Blockage, ClientWatch, Stuck
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.events import OperationEnded, PhaseBegan
from harness.core.operations import Call, Completion, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import WorkloadOptions
from harness.core.service_events import ServiceEvent
from harness.core.util.clock import here
from harness.core.util.live_threads import Frame
from harness.core.verdict import REMARK, UNJUDGED, Verdict
from harness.engine import PreparedRun, run_phases
from harness.engine.clients.fresh_clients import Clients
from harness.engine.liveness import overload
from harness.runs.plan import plugins
from harness.target.adapters.custom.replaceable_client import ReplaceableClient
from tests.support import fakes
from tests.support.marks import in_soak
from tests.unit.checker.service_evidence import judged
from tests.unit.engine.parts import ScriptedClient

pytestmark = pytest.mark.slow

NODES = ("n1", "n2", "n3")
LOAD_S = 24
STACK = (Frame("driver", "/lib/driver.py", 7, "borrow"),)


@pytest.fixture(autouse=True)
def idle_machine(monkeypatch):
    monkeypatch.setattr(overload, "_word", lambda *_: "0")
    # Virtual time does not wait for threads.
    monkeypatch.setattr(asyncio, "to_thread", lambda act, *given: asyncio.sleep(0, act(*given)))


def never(_call):
    return False


class Cluster(fakes.FakeCluster):
    def place(self, node):
        return None

    def home(self, node):
        return Path("missing")


class Store:
    """``is_stuck`` says which calls of the usual clients fail, and ``is_down`` which of all."""

    def __init__(self, is_stuck=never, is_down=never, *, hangs=False, sign=None, can_start=True):
        self.is_stuck = is_stuck
        self.is_down = is_down
        self.hangs = hangs
        self.sign = sign
        self.can_start = can_start
        self.sets = {}
        self.phase = ""
        self.phase_s = 0.0
        self.starts = 0
        self.usual = self.clients(is_fresh=False)

    def server(self, place):
        return None

    async def await_ready(self, cluster, timeout_s):
        await self.usual.await_ready(cluster, timeout_s)

    def client(self, cluster, node, process):
        return ReplaceableClient(lambda: self.usual.make, cluster, node, process)

    def clients(self, *, is_fresh):
        async def answer(node, call):
            await asyncio.sleep(0.01)
            while self.fails(node, call, is_fresh=is_fresh):
                if not self.hangs:
                    return Completion(Outcome.FAIL, error="sorry")
                await asyncio.sleep(0.2)
            if call.f == "add":
                self.sets.setdefault(call.key, []).append(call.value)
            return Completion(
                Outcome.OK, None if call.f == "add" else (*self.sets.get(call.key, ()),)
            )

        async def await_ready(_cluster, limit_s):
            try:
                async with asyncio.timeout(limit_s):
                    for node in NODES:
                        while (await answer(node, Call("read", "ready"))).error:  # noqa: ASYNC110
                            await asyncio.sleep(0.1)
            except TimeoutError:
                raise NodeFailure("the cluster is not ready") from None

        def take_over():
            self.usual = made

        made = Clients(
            lambda _, node, _process: ScriptedClient(lambda call: answer(node, call)),
            await_ready,
            take_over,
        )
        return made

    def fails(self, node, call, *, is_fresh):
        seconds = asyncio.get_running_loop().time()
        asked = SimpleNamespace(node=node, f=call.f, key=call.key, s=seconds, phase=self.phase)
        fails = self.is_down(asked) or (not is_fresh and self.is_stuck(asked))
        if fails and self.sign:
            now_ns = here().monotonic_ns()
            ClientWatch.current().add(Blockage(self.sign, STACK, now_ns // 10**9 * 10**9, now_ns))
        return fails

    @asynccontextmanager
    async def start(self, _cluster):
        if not self.can_start:
            raise EnvironmentFailure("the class exists only here")
        self.starts += 1
        await asyncio.sleep(0.5)
        yield self.clients(is_fresh=True)


@dataclass(frozen=True)
class Run(PreparedRun):
    def fresh_clients(self):
        return self.target.start


def run(store, **options):
    usual = RunSpec(nemeses=(), workload="set", time_limit_s=LOAD_S, rate=6, concurrency=3)
    spec = replace(usual, **options)
    operations, events = [], []

    @asynccontextmanager
    async def provision(_):
        yield Cluster(NODES)

    def observe(event):
        if isinstance(event, PhaseBegan):
            store.phase = event.phase
            store.phase_s = asyncio.get_running_loop().time()
        elif isinstance(event, OperationEnded):
            operations.append(event.operation)
        elif isinstance(event, ServiceEvent):
            events.append(event)

    workload = plugins.load("workloads", "set")(random.Random(1), WorkloadOptions(NODES, 3))
    runtime = SimpleNamespace(provision=provision)
    prepared = Run(Plan(spec, "fake", NODES, ()), runtime, store, workload, {})
    recording = fakes.run(run_phases(prepared, Path(), "id", (observe,)))
    final = [done for done in operations if done.final]
    read = {done.call.key for done in final if done.outcome is Outcome.OK}
    return SimpleNamespace(
        **judged(events, (), sorted(operations, key=lambda done: done.index), prepared.plan),
        seconds=recording.duration_ns / 1e9,
        has_read_all=bool(read) and read == {done.call.key for done in final},
    )


FAILURES = {
    "all calls": lambda call: call.s > 6,
    "writes": lambda call: call.s > 6 and call.f == "add",
    "reads of data": lambda call: call.s > 6 and call.f == "read" and call.key != "ready",
    "one node": lambda call: call.s > 6 and call.node == "n2",
    "the last writes": lambda call: call.s > LOAD_S - 2.5 and call.f == "add",
    "the recovery": lambda call: call.phase in ("recovery", "final reads"),
    "the final reads": lambda call: call.phase == "final reads" and call.key != "ready",
}


@pytest.mark.parametrize("hangs", [False, True])
@pytest.mark.parametrize("failure", FAILURES)
def test_the_run_continues_if_only_fresh_clients_are_served(failure, hangs):
    done = run(Store(is_stuck=FAILURES[failure], hangs=hangs))
    assert done.liveness.verdict is done.outages.verdict is Verdict.VALID
    assert UNJUDGED not in done.outages.figures
    assert "served only fresh clients" in done.liveness.figures[REMARK]
    assert done.has_read_all


@pytest.mark.parametrize("sign", [in_soak(None), Stuck.WAITS, in_soak(Stuck.LOOP)])
@pytest.mark.parametrize("failure", ["all calls", "writes", "one node", "the recovery"])
def test_a_system_that_serves_no_fresh_client_either_is_broken(failure, sign):
    store = Store(is_down=FAILURES[failure], hangs=True, sign=sign)
    done = run(store)
    assert [one.kind for one in done.liveness.anomalies] == [findings.NO_PROGRESS_AFTER_THE_HEAL]
    assert store.starts
    assert "fresh clients" not in done.liveness.figures.get(REMARK, "")


def test_a_system_is_judged_after_fresh_clients_have_taken_over():
    done = run(Store(FAILURES["all calls"], FAILURES["the recovery"]))
    assert done.liveness.verdict is Verdict.INVALID
    assert "took over" in done.liveness.figures[REMARK]
    assert done.liveness.figures["taken_over_ns"] > 0


@pytest.mark.parametrize("hangs", [False, True])
def test_an_outage_that_has_ended_counts_only_if_fresh_clients_had_it_too(hangs):
    def fails(call):
        return 4 < call.s < 16

    assert run(Store(is_stuck=fails, hangs=hangs)).outages.verdict is Verdict.VALID
    assert run(Store(is_down=fails, hangs=hangs)).outages.verdict is Verdict.INVALID


def test_clients_that_follow_the_system_a_little_later_are_not_blamed():
    done = run(Store(lambda call: 4 < call.s < 17, lambda call: 4 < call.s < 15, hangs=True))
    assert done.outages.verdict is Verdict.INVALID
    assert REMARK not in done.liveness.figures


def test_stuck_clients_do_not_excuse_an_earlier_outage():
    done = run(Store(lambda call: call.s > 4, lambda call: 4 < call.s < 19))
    assert done.outages.verdict is Verdict.INVALID
    assert done.liveness.verdict is Verdict.VALID


def test_fresh_clients_give_a_slow_system_no_additional_time():
    """The system returns while the last fresh clients still wait for it."""
    store = Store(is_down=lambda call: call.phase == "recovery" and call.s < store.phase_s + 5)
    assert run(store, recovery_timeout_s=4).liveness.verdict is Verdict.INVALID


@pytest.mark.parametrize(
    "is_down",
    [never, lambda call: 4 < call.s < 6, lambda call: call.node != "n1" and call.f == "add"],
)
def test_a_usual_run_starts_no_process(is_down):
    store = Store(is_down=is_down)
    assert REMARK not in run(store).liveness.figures
    assert not store.starts


def test_a_sign_of_stuck_clients_shortens_the_wait():
    done = run(Store(FAILURES["the recovery"], sign=Stuck.WAITS))
    assert done.seconds < LOAD_S + 10
    assert "blocked in borrow (driver.py:7)" in done.liveness.figures[REMARK]


@pytest.mark.parametrize("failure", ["all calls", "writes"])
def test_without_fresh_clients_a_sign_makes_the_run_inconclusive(failure):
    done = run(Store(FAILURES[failure], sign=Stuck.WAITS, can_start=False))
    for result in (done.liveness, done.outages):
        assert result.verdict is not Verdict.INVALID
        assert "borrow (driver.py:7)" in result.figures[UNJUDGED]
    assert done.seconds < LOAD_S + 32


@pytest.mark.parametrize("sign", [None, Stuck.READS])
def test_without_fresh_clients_and_without_a_sign_the_system_is_broken(sign):
    done = run(Store(is_down=FAILURES["all calls"], sign=sign, can_start=False))
    assert done.liveness.verdict is done.outages.verdict is Verdict.INVALID
    assert "the class exists only here" in done.liveness.figures[REMARK]
