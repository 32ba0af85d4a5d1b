"""Whole runs in virtual time: kinds of call that stop working, slow nodes, and early answers."""

import asyncio
import random
from dataclasses import replace
from itertools import count

import pytest

from harness.core.history.steps import only_reads
from harness.core.operations import MISMATCH, Completion, History, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results.outcome import RunOutcome
from harness.core.units import SECOND
from harness.core.verdict import Verdict
from harness.runs.judge.verdict import ending
from harness.runs.plan import plugins
from tests.unit.checker.make import record
from tests.unit.engine.parts import ScriptedClient
from tests.unit.engine.stores import ERRS, HANGS, NODES, REFUSES, Store, make_idle, run

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def idle_machine(monkeypatch):
    make_idle(monkeypatch)


def now():
    return asyncio.get_running_loop().time()


def ending_of(done):
    stored = replace(record(done.operations), plan=done.plan, faults=tuple(done.faults))
    return ending(stored, done.results)


class Partial(Store):
    """Only calls of the function ``f`` can fail, if ``fails(node, seconds)``.

    A compare-and-set with a wrong value is still refused properly.
    """

    def __init__(self, f, fails, how=ERRS):
        super().__init__()
        self.f, self.is_failing, self.how = f, fails, how
        self.tokens = count(1)

    def client(self, cluster, node, process):
        async def answer(call):
            await asyncio.sleep(0.01)
            if call.f == "cas" and self.data.get(call.key) != call.value[0]:
                return Completion(REFUSES, error=MISMATCH)
            while call.f == self.f and self.is_failing(node, now()):
                if self.how != HANGS:
                    return Completion(self.how, error="the index is closed")
                await asyncio.sleep(1)
            if call.f == "acquire":
                return Completion(Outcome.OK, next(self.tokens))
            return Completion(Outcome.OK, self.apply(node, call))

        return ScriptedClient(answer)


OPTIONS = {"time_limit_s": 8, "rate": 40, "recovery_timeout_s": 3}


@pytest.mark.parametrize("how", [REFUSES, ERRS, HANGS])
@pytest.mark.parametrize(
    ("workload", "f"),
    [("register", "cas"), ("cas-register", "cas"), ("bank", "transfer"), ("lock", "release")],
)
def test_a_kind_that_has_worked_must_work_again(workload, f, how):
    done = run(Partial(f, lambda _, s: s > 6, how), "kill", workload=workload, **OPTIONS)
    (anomaly,) = done.liveness.anomalies
    assert anomaly.unserved in (f, "write")
    assert how == HANGS or "the index is closed" in anomaly.sentence


def test_a_kind_must_work_again_at_as_many_nodes():
    store = Partial("cas", lambda node, s: node == "n2" and s > 6)
    (anomaly,) = run(store, "kill", **OPTIONS | {"rate": 100}).liveness.anomalies
    assert "n2 served no cas" in anomaly.sentence


def mostly(seed):
    rng = random.Random(seed)
    return lambda *_: rng.random() < 0.9


@pytest.mark.parametrize("how", [REFUSES, ERRS])
@pytest.mark.parametrize(
    "fails",
    [
        pytest.param(lambda _, s: 4 < s < 10, id="returns after the load"),
        pytest.param(lambda node, s: node != ("n1" if s < 5 else "n3"), id="needs the leader"),
        *(pytest.param(mostly(seed), id=f"has many conflicts {seed}") for seed in range(3)),
    ],
)
def test_other_failures_of_a_kind_pass(fails, how):
    assert run(Partial("cas", fails, how), "kill", **OPTIONS).liveness.verdict is Verdict.VALID


@pytest.mark.parametrize(
    ("how", "outcome"), [(REFUSES, RunOutcome.PASSED), (ERRS, RunOutcome.INCONCLUSIVE)]
)
def test_a_kind_that_never_works_is_named_with_its_error(how, outcome):
    ended = ending_of(run(Partial("cas", lambda *_: True, how), **OPTIONS))
    assert ended.outcome is outcome
    words = " ".join([ended.sentence, *ended.remarks])
    assert "no cas succeeded" in words and "the index is closed" in words


class Slow(Store):
    """All nodes share one queue of changes. A change continues if its client has given up."""

    def __init__(self, service_s, patience_s=5, stops_s=(0, 0)):
        super().__init__()
        self.service_s, self.patience_s, self.stops_s = service_s, patience_s, stops_s
        self.free_s = 0

    def client(self, cluster, node, process):
        async def answer(call):
            done_s = now() + 0.01
            if not only_reads(call):
                start_s = max(now(), self.free_s)
                start_s = (
                    self.stops_s[1] if self.stops_s[0] < start_s < self.stops_s[1] else start_s
                )
                done_s = self.free_s = start_s + self.service_s
            if done_s > now() + self.patience_s:
                await asyncio.sleep(self.patience_s)
                return Completion(ERRS, error="timed out")
            await asyncio.sleep(done_s - now())
            return Completion(Outcome.OK, ())

        return ScriptedClient(answer)


SLOW = {"time_limit_s": 60, "rate": 20, "concurrency": 10, "workload": "set"}


@pytest.mark.parametrize(
    ("store", "options"),
    [
        ((0.8,), {}),
        ((0.8,), {"fault": "kill"}),
        ((1.4,), {}),
        ((2.2,), {}),
        ((0.8, 3), {}),
        ((0.1,), {"concurrency": 90, "rate": 60, "time_limit_s": 30}),
    ],
)
def test_the_clients_do_not_fill_the_queue_of_a_slow_server(store, options):
    done = run(Slow(*store), **SLOW | options)
    assert (done.liveness.verdict, done.outages.verdict) == (Verdict.VALID, Verdict.VALID)
    last = (call for call in done.operations if call.start > 20 * SECOND)
    assert any(call.outcome is Outcome.OK and call.call.f == "add" for call in last)


@pytest.mark.parametrize("stops_s", [(20, 45), (20, 10**6)])
def test_a_slow_server_must_not_stop(stops_s):
    assert ending_of(run(Slow(0.4, stops_s=stops_s), **SLOW)).outcome is RunOutcome.BROKEN


@pytest.mark.parametrize(("service_s", "is_low"), [(0.8, True), (0.01, False)])
@pytest.mark.parametrize("fault", [None, "kill"])
def test_the_verdict_says_if_the_load_stayed_far_below_its_rate(service_s, is_low, fault):
    done = run(Slow(service_s), fault, **SLOW | {"time_limit_s": 15})
    remarks = " ".join(ending_of(done).remarks)
    assert ("The load stayed far below --rate 20" in remarks) is is_low


class Early(Store):
    """For ``empty_s`` after ``loading_s`` of a restart, a node finds no key and takes no write."""

    def __init__(self, loading_s, empty_s):
        super().__init__()
        self.since_s = 9 + loading_s
        self.until_s = self.since_s + empty_s

    def client(self, cluster, node, process):
        healthy = super().client(cluster, node, process)

        async def answer(call):
            if not 4 < now() < self.until_s:
                return await healthy.invoke(call, 5)
            await asyncio.sleep(0.01)
            if call.f == "read" and now() > self.since_s:
                return Completion(
                    Outcome.OK, self.data.get(call.key) if now() > self.until_s else None
                )
            return Completion(REFUSES, error="loading")

        return ScriptedClient(answer)


@pytest.mark.parametrize("loading_s", [0, 1.3, 6])
@pytest.mark.parametrize(("empty_s", "verdict"), [(0.5, Verdict.INVALID), (0, Verdict.VALID)])
def test_old_keys_are_read_as_soon_as_a_restarted_node_answers(loading_s, empty_s, verdict):
    done = run(Early(loading_s, empty_s), "kill", (4, 9), "all", time_limit_s=17, rate=40)
    evidence = Evidence(History(done.operations), NODES, model="cas-register")
    assert plugins.checker("linearizable").check(evidence, Limits()).verdict is verdict
