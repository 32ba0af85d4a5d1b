"""Runs the workload, its client, final reads and check against a broker, in simulated time."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import cached_property
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from harness.checker.logs.check import LogCheck
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.fresh_names import FreshNames
from harness.core.operations import Call, History, Outcome
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.units import SECOND
from harness.core.verdict import CheckResult, Verdict
from harness.engine.clients.worker import Pace, Worker
from harness.engine.final_reads.reader import FinalReads
from harness.engine.journal import Journal
from harness.reports import sequence
from harness.runs.judge.adequacy import adequacy
from harness.runs.plan.fresh_keys import with_fresh_keys
from harness.runtime.sim.loop import SimLoop
from harness.target.adapters.custom.log_client import LogClient
from harness.target.adapters.custom.user_client import UserClient
from harness.workloads.log import Log
from tests.logs.broker import Broker
from tests.support.properties import FEW_EXAMPLES
from tests.unit.checker.make import fault, operation, record

NODES = ("n1", "n2")
UNUSED: Any = None


class Consumer:
    """A client with state. Some of its requests and answers are lost, and n2 may lag."""

    def __init__(self, node: Any) -> None:
        self.node, self.now = node, asyncio.get_running_loop().time

    async def _call(self, f: str, *args: object) -> Any:
        await self._travel()
        answer = getattr(self.node.broker, f)(*args)
        await self._travel()
        return answer

    async def _travel(self) -> None:
        await asyncio.sleep(self.node.rng.random() / 50)
        if self.node.rng.random() < self.node.loss:
            raise ConnectionError

    async def send(self, key: str, value: int) -> Any:
        return await self._call("send", key, value)

    async def assign(self, key: str, offset: int) -> None:
        self.key, self.offset = key, offset

    async def poll(self, _key: str, _offset: int) -> Any:
        if self.node.name == "n2" and self.now() < self.node.lags_until:
            return []
        if records := await self._call("poll", self.key, self.offset):
            self.offset = records[-1][0] + 1
        return records

    async def subscribe(self, _key: str) -> None:
        self.receipt = 0

    async def consume(self, key: str) -> Any:
        self.receipt, records = await self._call("deliver", key, self.receipt)
        return records

    async def commit(self, key: str, offset: int) -> None:
        await self._call("commit", key, offset)

    async def committed(self, key: str) -> Any:
        return await self._call("committed", key)

    async def transact(self, records: Any, abort: bool) -> Any:
        return await self._call("transact", records, abort)


def client(broker: Any, name: str = "n1", **more: Any) -> LogClient:
    given = {"rng": Random(0), "loss": 0, "lags_until": 0} | more
    node: Any = SimpleNamespace(name=name, answering=name, loop=None, broker=broker, **given)
    return LogClient(UserClient(Consumer, node), None)


def history(
    broker: Broker,
    seed: int = 1,
    *,
    loss: float = 0,
    lag_s: float = 0,
    load_s: float = 5,
    recovery_s: float = 30,
) -> History:
    async def run() -> History:
        rng, journal, until = Random(seed), Journal(), asyncio.get_running_loop().time() + lag_s
        make = with_fresh_keys(
            lambda _, node, __: client(broker, node, rng=rng, loss=loss, lags_until=until),
            FreshNames.draw(seed),
        )
        workload, pace = Log(rng, WorkloadOptions(NODES, 6)), Pace(400 / load_s, 6)
        journal.begin_load()
        workers = (
            Worker(it, NODES[it // 3], UNUSED, make, workload, journal, pace, 1, 6)
            for it in range(6)
        )
        await asyncio.gather(*(it.run(load_s) for it in workers))
        final = FinalReads(UNUSED, UNUSED, workload, journal, NODES, 1, make_client=make)
        final.recovery_s = recovery_s
        await final.run()
        return History(sorted(journal.operations, key=lambda it: it.index))

    with asyncio.Runner(loop_factory=SimLoop) as runner:
        return runner.run(run())


def check(recorded: History, *faults: Any, promised_s: float | None = 30) -> CheckResult:
    evidence = Evidence(recorded, faults=faults, promised_recovery_s=promised_s)
    return LogCheck().check(evidence, Limits())


@FEW_EXAMPLES
@given(st.integers(0, 10**6), st.sampled_from([0, 0.03]), st.sampled_from([0, 25]))
@example(16, 0.03, 25)  # A poll fails just after the lagging node has caught up.
def test_a_correct_broker_passes(seed: int, loss: float, lag_s: float) -> None:
    result = check(history(Broker(), seed, loss=loss, lag_s=lag_s))
    assert result.verdict is Verdict.VALID, result.reason


@pytest.mark.parametrize(
    ("bug", "kind"),
    [
        ("drops", findings.LOST_RECORD),
        ("full", findings.LOST_RECORD),
        ("tears", findings.TORN_TRANSACTION),
        ("forgets-commits", findings.LOST_COMMIT),
        ("commits-ahead", findings.UNCOMMITTED_OFFSET),
        ("overwrites", findings.OFFSET_CONFLICT),
        ("retries", findings.DUPLICATE_RECORD),
        ("invents", findings.UNSENT_RECORD),
        ("never-aborts", findings.ABORTED_RECORD),
        ("skips", findings.SKIPPED_RECORD),
        ("rewinds", findings.POLL_WENT_BACK),
        ("inserts", findings.REORDERED_SENDS),
        ("acks-early", findings.UNDELIVERED_RECORD),
    ],
)
def test_each_bug_is_found_and_named(bug: str, kind: str) -> None:
    found = check(history(Broker(bug))).anomalies
    kinds = {it.kind for it in found}
    assert kinds >= {kind} if bug in ("overwrites", "inserts", "skips") else kinds == {kind}
    assert all("".join(sequence.lines(it)).count("✕") == 1 for it in found if it.sequence)


@pytest.mark.parametrize("bug", ["full", "tears", "forgets-commits", "acks-early"])
def test_what_may_only_be_late_is_undecided(bug: str) -> None:
    assert check(history(Broker(bug), recovery_s=3), promised_s=3).verdict is Verdict.UNKNOWN


class SlowGroup(Broker):
    """Keeps its records for a lost member for 45 s."""

    until: float = 0

    def deliver(self, key: str, done: int) -> Any:
        now = asyncio.get_running_loop().time()
        self.until = self.until or now + 45
        return super().deliver(key, done) if now > self.until else (0, [])


@pytest.mark.parametrize(
    ("promised_s", "verdict"), [(None, Verdict.UNKNOWN), (30, Verdict.INVALID), (60, Verdict.VALID)]
)
def test_only_the_user_limits_redelivery(promised_s: float | None, verdict: Verdict) -> None:
    result = check(history(SlowGroup(), recovery_s=promised_s or 30), promised_s=promised_s)
    words = result.anomalies[0].sentence if result.anomalies else result.reason
    assert (result.verdict, "--recovery-timeout" in words) == (verdict, promised_s != 60)


class OpenTransaction(Broker):
    """Its first transaction gets no answer, and holds back later records for 60 s."""

    until: float = 0

    def transact(self, records: Any, abort: bool) -> Any:
        if self.until:
            return super().transact(records, abort)
        self.until, self.held = asyncio.get_running_loop().time() + 60, records[0][0]
        self.stable = self.newest.get(self.held, -1)
        raise TimeoutError

    @cached_property
    def newest(self) -> dict[str, int]:
        return {}

    def send(self, key: str, value: int) -> Any:
        self.newest[key] = super().send(key, value)
        return self.newest[key]

    def poll(self, key: str, offset: int) -> Any:
        is_open = asyncio.get_running_loop().time() < self.until and key == self.held
        return [got for got in super().poll(key, offset) if not is_open or got[0] <= self.stable]

    def deliver(self, key: str, done: int) -> Any:
        is_open = asyncio.get_running_loop().time() < self.until
        return (done, []) if is_open else super().deliver(key, done)


@pytest.mark.parametrize(
    ("bug", "promised_s", "verdict"),
    [
        ("", None, Verdict.UNKNOWN),
        ("", 30, Verdict.INVALID),
        ("", 90, Verdict.VALID),
        ("drops", None, Verdict.INVALID),
    ],
)
def test_only_the_user_limits_open_transactions(
    bug: str, promised_s: float | None, verdict: Verdict
) -> None:
    result = check(
        history(OpenTransaction(bug), recovery_s=promised_s or 30), promised_s=promised_s
    )
    is_lost = findings.LOST_RECORD in {anomaly.kind for anomaly in result.anomalies}
    assert (result.verdict, is_lost) == (verdict, verdict is Verdict.INVALID)


def test_a_lost_answer_restarts_the_time_for_redelivery() -> None:
    calls = [*history(SlowGroup()).operations]
    place = next(at for at, it in enumerate(calls) if it.start > 20 * SECOND)
    calls[place] = replace(calls[place], outcome=Outcome.FAIL, result=None)
    assert check(History(calls)).verdict is Verdict.UNKNOWN


@pytest.mark.parametrize("f", ["poll", "consume"])
@pytest.mark.parametrize("records", [(), ((0, 1),)])
def test_empty_polls_during_faults_test_nothing(f: str, records: Any) -> None:
    sends = [operation("send", it, 300, 310) for it in range(10)]
    polls = [replace(operation(f, 0, 110, 120), result=records)] * 40
    assert adequacy(record([*polls, *sends], [fault("F1")])).adequate == bool(records)


def test_a_node_that_never_catches_up_has_stuck_consumers() -> None:
    found = check(history(Broker(), lag_s=1000)).anomalies
    assert {it.kind for it in found} == {findings.STUCK_CONSUMER}


def test_a_fault_excuses_a_consumer_that_is_stuck_during_the_load() -> None:
    recorded = history(Broker(), lag_s=95, load_s=100)
    assert {it.kind for it in check(recorded).anomalies} == {findings.STUCK_CONSUMER}
    long = SimpleNamespace(asked_ns=0, ended_ns=70 * SECOND)
    assert check(recorded, long).verdict is Verdict.VALID


def test_a_function_that_never_works_does_not_pass() -> None:
    broker = Broker()
    broker.acknowledged = UNUSED
    result = check(history(broker))
    assert result.verdict is Verdict.UNKNOWN and "TypeError" in result.reason


@pytest.mark.parametrize(
    ("call", "answer"),
    [
        (Call("send", "k1", 1), None),
        (Call("send", "k1", 1), "17-0"),
        (Call("poll", "k1", 0), [(-1, 5)]),
        (Call("committed", "k1"), [3]),
        (Call("transact", "k1", (("send", "k1", 1),)), []),
    ],
)
def test_an_answer_of_the_wrong_form_is_the_clients_mistake(call: Call, answer: object) -> None:
    with pytest.raises(UsageError, match=call.f):
        asyncio.run(client(SimpleNamespace(**{call.f: lambda *_: answer})).invoke(call, 60))
