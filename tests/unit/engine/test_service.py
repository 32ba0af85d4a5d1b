"""Runs the engine as it runs on real nodes, but in virtual time, on stores that stop serving."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from harness.analysis.keys import Keys
from harness.analysis.overload import unless_unfinished, was_overloaded
from harness.checker.checks.eventual import EventualCheck
from harness.core import findings
from harness.core.errors import NodeFailure
from harness.core.operations import (
    FIRST_FINAL,
    OR_PEER,
    Call,
    Completion,
    History,
    Operation,
    Outcome,
)
from harness.core.protocols import Evidence, Limits
from harness.core.results.outcome import RunOutcome
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.verdict import IDLE, REMARK, UNJUDGED, Anomaly, CheckResult, Sign, Verdict
from harness.engine.liveness import overload
from harness.runs.judge.verdict import ending
from harness.runs.plan import plugins
from tests.unit.checker.make import record
from tests.unit.engine.parts import ScriptedClient
from tests.unit.engine.stores import ERRS, HANGS, NODES, REFUSES, Store, make_idle, run

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def idle_machine(monkeypatch):
    make_idle(monkeypatch)


@pytest.mark.parametrize("how", [REFUSES, ERRS, HANGS])
@pytest.mark.parametrize(
    ("fails", "words"),
    [
        (lambda _, writes, s: writes and s > 6, "no node served a write"),
        (lambda node, writes, s: writes and s > 6 and node == "n2", "n2 served no write"),
        (lambda node, writes, s: not writes and s > 6 and node == "n3", "n3 served no read"),
    ],
)
def test_what_worked_before_a_fault_must_work_again(fails, words, how):
    result = run(Store(fails, how), "kill", time_limit_s=8).liveness
    assert result.verdict is Verdict.INVALID
    assert words in result.reason


@pytest.mark.parametrize("how", [REFUSES, ERRS, HANGS])
@pytest.mark.parametrize(
    "fails",
    [
        pytest.param(lambda _, writes, s: writes and 4 < s < 40, id="recovers after the load"),
        pytest.param(lambda node, _, s: node != ("n1" if s < 5 else "n2"), id="new leader"),
        pytest.param(lambda node, _, s: node != ("n1" if s < 2 else "n2"), id="early new leader"),
        pytest.param(lambda node, writes, _: writes and node == "n3", id="never took writes"),
    ],
)
def test_slow_recoveries_and_changing_roles_pass(fails, how):
    done = run(Store(fails, how), "kill")
    assert (done.liveness.verdict, done.outages.verdict) == (Verdict.VALID, Verdict.VALID)


def test_a_new_leader_without_clients_is_only_a_doubt():
    store = Store(lambda node, _, s: node != ("n1" if s < 5 else "n3"), ERRS)
    done = run(store, concurrency=2)
    assert (done.liveness.verdict, done.outages.verdict) == (Verdict.VALID, Verdict.UNKNOWN)
    assert "one client for each node" in done.outages.doubts[0].next_step


class BadKey(Store):
    """Reads of the first key fail at ``nodes`` during ``seconds``, each after ``delay_s``."""

    def __init__(self, seconds=(6, 999), nodes=NODES, delay_s=0.01):
        super().__init__()
        self.seconds, self.nodes, self.delay_s = seconds, nodes, delay_s

    def client(self, cluster, node, process):
        healthy = super().client(cluster, node, process)

        async def answer(call):
            is_due = self.seconds[0] <= asyncio.get_running_loop().time() < self.seconds[1]
            if not (is_due and call == Call("read", "k1") and node in self.nodes):
                return await healthy.invoke(call, 5)
            await asyncio.sleep(self.delay_s)
            return Completion(REFUSES, error="bad block")

        return ScriptedClient(answer)


@pytest.mark.parametrize("fault", [None, "kill"])
@pytest.mark.parametrize("options", [{}, {"seconds": (0, 999)}, {"delay_s": 0.1}])
def test_a_key_that_stays_unreadable_is_a_violation(fault, options):
    (anomaly,) = run(BadKey(**options), fault, time_limit_s=8).liveness.anomalies
    assert "no node served a read of the key k1 (n1: bad block)" in anomaly.sentence


def test_a_key_whose_reads_get_no_answer_is_a_violation():
    (anomaly,) = run(BadKey(delay_s=99), time_limit_s=8).liveness.anomalies
    assert anomaly.key == "k1"


class StuckKey(Store):
    """The first key refuses writes during ``seconds``."""

    def __init__(self, seconds):
        super().__init__()
        self.seconds = seconds

    def client(self, cluster, node, process):
        healthy = super().client(cluster, node, process)

        async def answer(call):
            is_due = self.seconds[0] <= asyncio.get_running_loop().time() < self.seconds[1]
            if not (is_due and call.f != "read" and call.key == "k1"):
                return await healthy.invoke(call, 5)
            await asyncio.sleep(0.01)
            return Completion(REFUSES, error="shard unavailable")

        return ScriptedClient(answer)


@pytest.mark.parametrize(
    ("seconds", "verdict"),
    [((5, 999), Verdict.INVALID), ((5, 30), Verdict.VALID), ((0, 999), Verdict.UNKNOWN)],
)
def test_a_key_that_took_writes_must_take_them_again(seconds, verdict):
    result = run(StuckKey(seconds), "kill", time_limit_s=8).liveness
    assert result.verdict is verdict
    assert ("shard unavailable" in result.reason) is (verdict is not Verdict.VALID)
    doubts = [(Sign.REFUSED_KEY, "k1")] if verdict is Verdict.UNKNOWN else []
    assert [(one.kind, one.key) for one in result.doubts] == doubts


@pytest.mark.parametrize(
    ("ready_s", "patience", "verdict"),
    [(50, 1, Verdict.INVALID), (50, 4, Verdict.VALID), (150, 4, Verdict.INVALID)],
)
def test_without_a_promise_a_live_server_may_recover_late(ready_s, patience, verdict):
    class Slow(Store):
        async def await_ready(self, cluster, timeout_s):
            left_s = ready_s - asyncio.get_running_loop().time() if self.data else 0
            await asyncio.sleep(max(0, min(left_s, timeout_s)))
            if left_s > timeout_s:
                raise NodeFailure("still loading")

    result = run(Slow(), time_limit_s=8, patience=patience).liveness
    assert result.verdict is verdict
    assert ("ready only 50 s after" in result.figures.get(REMARK, "")) is (verdict is Verdict.VALID)


@pytest.mark.parametrize(
    "options",
    [
        pytest.param({"seconds": (6, 35)}, id="recovers in time"),
        pytest.param({"nodes": NODES[:2]}, id="one node has it"),
    ],
)
def test_other_failures_of_a_key_are_no_violation(options):
    assert run(BadKey(**options), time_limit_s=8).liveness.verdict is Verdict.VALID


def test_a_set_that_may_have_outgrown_a_limit_is_a_doubt():
    class Limited(Store):
        def client(self, cluster, node, process):
            async def answer(call):
                await asyncio.sleep(0.01)
                elements = self.data.setdefault(call.key, set())
                if call.f == "add":
                    elements.add(call.value)
                elif len(elements) > 5:
                    return Completion(REFUSES, error="too large")
                return Completion(Outcome.OK, tuple(elements))

            return ScriptedClient(answer)

    done = run(Limited(), workload="set", time_limit_s=2, rate=40, recovery_timeout_s=1)
    assert done.liveness.verdict is Verdict.UNKNOWN
    assert done.liveness.doubts[0].kind is Sign.UNREAD_KEY


def test_an_unreadable_key_needs_a_calm_machine(monkeypatch):
    monkeypatch.setattr(overload, "_runnable_tasks", lambda: 10**6)
    assert run(BadKey(), time_limit_s=8).liveness.verdict is Verdict.UNKNOWN


def test_a_server_may_refuse_a_key_that_a_fault_has_damaged():
    class Damaged(BadKey):
        def on_load(self, load):
            load.injector.claims.of(MAY_EXIT_LATER).take("F1", ("n2",))

    assert run(Damaged(), "kill", time_limit_s=8).liveness.verdict is Verdict.UNKNOWN


@pytest.mark.parametrize(
    ("steps", "options", "is_owed"),
    [
        ([("write", 1), ("read", 1), ("write", 2)], {}, True),
        ([("write", 1), ("read", 1), ("write", 2)], {"dataset": "large"}, False),
        ([("add", 1), ("read", (1,))], {"dataset": "large"}, True),
        ([("write", 1), ("read", 1), ("write", None)], {}, False),
        ([("write", 1), ("read", 1), ("delete", None)], {}, False),
        ([("write", 1, ERRS), ("read", 1)], {}, False),
        ([("read", None), ("write", 1)], {}, False),
        ([("add", 1), ("read", (1,)), ("add", 2, REFUSES)], {}, True),
        ([("add", 1), ("read", (1,)), ("add", 2)], {}, False),
        ([("add", 1), ("add", 2, ERRS), ("read", (1,))], {}, False),
    ],
)
def test_a_read_may_fail_if_its_data_may_be_absent_or_larger(steps, options, is_owed):
    def operation(at, f, value, outcome=Outcome.OK):
        given, result = (None, value) if f == "read" else (value, None)
        end = None if outcome is ERRS else 2 * at + 1
        return Operation(at, at, Call(f, "k", given), outcome, 2 * at, end, result)

    load = [operation(at, *step) for at, step in enumerate(steps)]
    final = operation(FIRST_FINAL, "read", None, REFUSES)
    assert Keys([*load, final], has_large_values=bool(options)).owes_read("k") is is_owed


def outage(_node, _writes, seconds):
    return 5 < seconds < 19


@pytest.mark.parametrize("how", [REFUSES, ERRS, HANGS])
def test_a_long_outage_without_a_fault_is_a_violation(how):
    result = run(Store(outage, how)).outages
    assert [it.kind for it in result.anomalies] == [findings.NO_SERVICE]
    assert 13_000 < result.figures["longest_ms"] < 14_500


def test_the_outage_of_one_node_is_a_violation():
    result = run(Store(lambda node, _, s: node == "n2" and 5 < s < 19)).outages
    assert [it.kind for it in result.anomalies] == [findings.NO_SERVICE_AT_A_NODE]


def test_a_recovery_during_the_load_has_the_same_limit_as_one_after_it():
    assert run(Store(outage), "kill", recovery_timeout_s=11).outages.verdict is Verdict.INVALID


@pytest.mark.parametrize(
    "options", [{"max_outage_s": 15}, {"max_outage_s": 0}, {"fault": "kill", "seconds": (5, 18)}]
)
def test_an_allowed_outage_is_named(options):
    result = run(Store(outage), **options).outages
    assert result.verdict is Verdict.VALID
    assert "for 14 s" in result.figures[REMARK]


def test_a_starved_machine_is_not_the_fault_of_the_system(monkeypatch):
    monkeypatch.setattr(overload, "_runnable_tasks", lambda: 10**6)
    done = run(Store(lambda _, writes, s: writes and s > 5))
    assert (done.outages.word, done.liveness.verdict) == (IDLE, Verdict.UNKNOWN)


@pytest.mark.parametrize(
    ("fails", "outcome"),
    [
        (outage, RunOutcome.INCONCLUSIVE),
        (lambda node, _, s: node == "n2" and 5 < s < 19, RunOutcome.INCONCLUSIVE),
        (lambda _node, _, s: 5 < s < 9, RunOutcome.PASSED),
    ],
)
def test_a_long_outage_on_a_starved_machine_does_not_pass(monkeypatch, fails, outcome):
    monkeypatch.setattr(overload, "_runnable_tasks", lambda: 10**6)
    done = run(Store(fails))
    assert ending(replace(record(done.operations), plan=None), done.results).outcome is outcome


def test_a_longer_outage_during_a_fault_does_not_hide_an_unjudged_one(monkeypatch):
    monkeypatch.setattr(overload, "_runnable_tasks", lambda: 10**6)
    store = Store(lambda _node, _, s: 2 < s < 14 or 16 < s < 32)
    assert UNJUDGED in run(store, "kill", (16, 32), time_limit_s=34).outages.figures


@pytest.mark.parametrize(("tasks", "verdict"), [(0, Verdict.INVALID), (10**6, Verdict.UNKNOWN)])
def test_a_cluster_that_is_not_ready_again_needs_a_calm_machine(monkeypatch, tasks, verdict):
    class Unready(Store):
        async def await_ready(self, cluster, timeout_s):
            if self.data:
                await asyncio.sleep(timeout_s)
                raise NodeFailure("no leader")

    monkeypatch.setattr(overload, "_runnable_tasks", lambda: tasks)
    assert run(Unready(), time_limit_s=2).liveness.verdict is verdict


@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.parametrize(
    ("store", "who", "holds"),
    [
        ({}, "one", True),
        ({"immortal": True}, "one", False),
        ({"immortal": True, "suffix": OR_PEER}, "one", True),
        ({"immortal": True, "suffix": OR_PEER}, "all", False),
    ],
)
def test_a_fault_that_the_history_contradicts_is_not_proven(fault, store, who, holds):
    (found,) = run(Store(**store), fault, who=who, time_limit_s=7, rate=40).faults
    assert found.began_ns is not None
    assert found.took_effect.holds is holds


@pytest.mark.parametrize(("until_s", "verdict"), [(999, Verdict.INVALID), (30, Verdict.VALID)])
def test_replicas_get_the_time_of_a_recovery_to_agree(until_s, verdict):
    class Lagging(Store):
        def apply(self, node, call):
            lags = node == "n2" and call.f == "read" and asyncio.get_running_loop().time() < until_s
            return super().apply(node, replace(call, key="empty") if lags else call)

    done = run(Lagging(), promise="eventual", time_limit_s=3)
    evidence = Evidence(History(done.operations), NODES)
    assert EventualCheck().check(evidence, Limits()).verdict is verdict


class Backlog(Store):
    """All nodes share one database. A worker applies one write per second, up to ``most``."""

    def __init__(self, most):
        super().__init__()
        self.most, self.writes = most, []

    def apply(self, node, call):
        if call.f != "read":
            return self.writes.append(call)
        applied = self.writes[: min(self.most, int(asyncio.get_running_loop().time()))]
        values = [write.value for write in applied if write.key == call.key]
        kinds = {write.f for write in self.writes}
        if "increment" in kinds:
            return sum(values)
        return tuple(dict.fromkeys(values)) if "add" in kinds else [None, *values][-1]

    def client(self, cluster, node, process):
        async def answer(call):
            await asyncio.sleep(0.01)
            if call.f == "cas":
                return Completion(REFUSES, error="not supported")
            return Completion(Outcome.OK, self.apply(node, call))

        return ScriptedClient(answer)


@pytest.mark.parametrize(
    ("most", "limit_s", "verdict"),
    [(999, 200, Verdict.VALID), (999, 8, Verdict.UNKNOWN), (20, 60, Verdict.INVALID)],
)
@pytest.mark.parametrize(
    ("workload", "promise"),
    [
        ("set", "eventual"),
        ("counter", "eventual"),
        ("register", "eventual"),
        ("register", "monotonic-writes"),
    ],
)
def test_a_backlog_is_no_loss_while_it_shrinks(workload, promise, most, limit_s, verdict):
    options = {"workload": workload, "promise": promise, "recovery_timeout_s": limit_s}
    done = run(Backlog(most), time_limit_s=5, rate=40, **options)
    evidence = Evidence(History(done.operations), NODES, model="cas-register")
    assert plugins.checker(promise).check(evidence, Limits()).verdict is verdict


class Lagging(Store):
    """The final reads get none of the data."""

    def apply(self, node, call):
        return None if asyncio.get_running_loop().time() > 23 else super().apply(node, call)


@pytest.mark.parametrize(
    ("store", "tasks", "counts"),
    [(Lagging, 0, True), (Lagging, 10**6, False), (Store, 10**6, True)],
)
def test_late_data_is_not_lost_if_the_wait_for_it_was_starved(monkeypatch, store, tasks, counts):
    monkeypatch.setattr(overload, "_runnable_tasks", lambda: tasks)
    done = run(store(), promise="eventual")
    assert was_overloaded(done.results) is bool(tasks)
    lost, stale = (Anomaly(kind, "", at_ns=SECOND) for kind in ("lost write", "stale read"))
    found = CheckResult("check", Verdict.INVALID, "", (lost,))
    result = unless_unfinished(found, done.results)
    assert result.verdict is (Verdict.INVALID if counts else Verdict.UNKNOWN)
    result = unless_unfinished(replace(found, anomalies=(lost, stale)), done.results)
    assert result.verdict is Verdict.INVALID and stale in result.anomalies
