"""Eventual rules in virtual time, from their evaluation to the verdict."""

from __future__ import annotations

import asyncio
from random import Random
from typing import Any
from unittest.mock import Mock, patch

import pytest

import harness
from harness.checker.application.eventual_rules import EventualRuleCheck
from harness.checker.application.orders import ModelCheck
from harness.core import operations
from harness.core.application import Application
from harness.core.clients.eventual import Calls, calls_by_key, evaluate
from harness.core.errors import UsageError
from harness.core.operations import Call, Completion, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import freeze, thaw
from harness.core.verdict import Verdict
from harness.engine.clients.backlog import BacklogWatch
from harness.engine.clients.worker import Pace
from harness.engine.final_reads.reader import FinalReads
from harness.engine.journal import Journal
from harness.workloads.application import MOST_FAILURES, workload_of
from tests.support.fakes import VirtualLoop
from tests.unit.engine.shop import Shop

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


@pytest.fixture(autouse=True)
def _forgotten():
    with patch.dict(operations._table):
        yield


def application(**members):
    app = Application(type("Shop", (Shop,), members))
    operations.register(app.functions())
    return app


def place(key, order):
    return Call("Shop.place", str(key), freeze({"order": order}))


def orders(key):
    return [100000 + key, 200000 + key]


def judged(state, until=None, keys=12, **members):
    """The result for some keys with two orders each, and a limit of 30 s."""
    app = application(**members)

    class Client:
        def __init__(self, _cluster, node, _process):
            self.shop = app.kind()
            self.shop.node, began = node, asyncio.get_running_loop().time() - journal.now() / 1e9
            self.shop.state = lambda now, *others: state(now - began, *others)

        async def invoke(self, call, _timeout_s):
            try:
                return Completion(
                    OK, await evaluate(app, self.shop.settled, call.key, thaw(call.value))
                )
            except Exception as error:
                return Completion(FAIL, error=str(error))

        async def close(self): ...

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        journal: Any = Journal()
        loop = runner.get_loop()
        origin = loop.time()
        journal.now = lambda: round((loop.time() - origin) * 1e9)
        for key in range(keys):
            for order in orders(key):
                journal.complete(journal.invoke(0, "a", place(key, order)), Completion(OK))
        workload: Any = workload_of(app)(Random(1), Mock(nodes=("a", "b"), concurrency=1))
        reads = FinalReads(Mock(), Mock(client=Client), workload, journal, "ab", 5, recovery_s=30)
        runner.run(reads.run())
    history = History(journal.operations[:until])
    return EventualRuleCheck().check(Evidence(history, application=app), Limits())


def unreachable():
    raise OSError("HTTP 503")


SYSTEMS = {
    "late": (lambda now, key, _: orders(key) if now > 25 else [], Verdict.VALID),
    "lost": (lambda _, key, __: orders(key)[key == 7 :], Verdict.INVALID),
    "backlog": (lambda now, key, _: orders(key) if now > 3 * key else [], Verdict.UNKNOWN),
    "new status": (lambda now, *_: "paid" if now > 25 else "new", Verdict.UNKNOWN),
    "timestamp": (lambda now, *_: [f"pending at {now}"], Verdict.INVALID),
    "flapping": (lambda now, *_: "running" if int(now) % 2 else "queued", Verdict.INVALID),
    "delivered again": (lambda now, key, _: orders(key) * (1 + (now > 4)), Verdict.INVALID),
    "one stale node": (
        lambda _, key, node: orders(key)[(key, node) == (0, "b") :],
        Verdict.INVALID,
    ),
    "one silent node": (
        lambda _, key, n: orders(key) if n == "a" else unreachable(),
        Verdict.VALID,
    ),
    "goes down": (lambda now, *_: [] if now < 9 else unreachable(), Verdict.UNKNOWN),
}
BY_KEY = ("lost", "backlog", "one stale node")
"""The systems whose keys behave differently. For the others, two keys per node are enough."""


@pytest.mark.slow
@pytest.mark.parametrize("name", SYSTEMS)
def test_verdict(name) -> None:
    state, verdict = SYSTEMS[name]
    assert judged(state, keys=12 if name in BY_KEY else 4).verdict is verdict


@pytest.mark.slow
@pytest.mark.parametrize(("speed", "verdict"), [(-1, Verdict.UNKNOWN), (1, Verdict.INVALID)])
def test_a_number_makes_progress_only_towards_its_goal(speed, verdict) -> None:
    def settled(self, key, calls):
        assert self.read(key) == 0

    assert judged(lambda now, *_: 100 + speed * now, keys=4, settled=settled).verdict is verdict


@pytest.mark.parametrize("until", [24, 26, -1])
def test_an_interrupted_run_is_undecided(until) -> None:
    assert judged(SYSTEMS["lost"][0], until).verdict is Verdict.UNKNOWN


def test_an_assertion_of_a_helper_is_a_violation() -> None:
    def expect_orders():
        raise AssertionError("no orders")

    result = judged(None, keys=4, settled=lambda self, key, calls: expect_orders())
    assert result.verdict is Verdict.INVALID


def test_only_the_concerned_call_is_shown() -> None:
    (found,) = judged(SYSTEMS["lost"][0]).anomalies
    assert (found.key, len(found.operations)) == ("7", 2)
    assert "place(order=100007)" in found.steps[0]
    assert "`self.read(key)` lacks 100007" in found.sentence


@pytest.mark.parametrize(
    "rule",
    [
        lambda self, key, calls: calls.unknown("plaec"),
        lambda self, key, calls: calls.acknowledged("place")[0]["id"],
        lambda self, key, calls: self.read(),
        lambda self, key, calls: None,
    ],
)
def test_a_mistake_names_its_line(rule) -> None:
    with pytest.raises(UsageError, match=f"rules.py, line {rule.__code__.co_firstlineno}"):
        judged(None, keys=4, settled=rule)


@pytest.mark.parametrize(
    ("condition", "values"),
    [
        ("len(rows) == len(set(rows))", "700 is in `rows` 2 times"),
        ("{5, 2000} <= set(await asyncio.sleep(0, rows))", "lacks 2000"),
        ("set() <= set(rows) <= set(range(999))", "`set(range(999))` lacks 999"),
        ("rows and all(n in rows[1:] for n in (1, 0, 2))", "`rows[1:]` lacks 0"),
        ("all(rows.count(n) == 1 for n in rows)", "`rows.count(n)` is 2, `n` is 700"),
        ("not [n for n in rows if n > 998]", "is [999]"),
        ("f'{key:>2}!' == key, 'why'", "`key` is k1"),
        ("'Otter6'.find(key) == {'a': 0}['a']", "`….find(key)` is -1, `{…: 0}['a']` is 0"),
    ],
)
def test_an_assertion_shows_its_values(tmp_path, condition, values) -> None:
    source = f"async def settled(self, key, calls):\n    assert {condition}\n"
    (file := tmp_path / "rule.py").write_text(source)
    names = {"rows": [*range(1000), 700], "asyncio": asyncio}
    exec(compile(source, file, "exec"), names)
    app = application(settled=names["settled"])
    failure: Any = asyncio.run(evaluate(app, app.kind().settled, "k1", []))
    assert failure[1].endswith(values) and "Otter6" not in str(failure)


def test_attempts_are_one_call() -> None:
    attempts = [(1, INFO), (1, FAIL), (2, INFO), (2, OK), (3, FAIL)]
    made = [Operation(n, n, place(0, a[0]), a[1], n, n, "id") for n, a in enumerate(attempts)]
    rows: Any = thaw(calls_by_key(app := application(), made)["0"])
    calls = Calls(app, rows)
    assert (calls.unknown("place"), calls.acknowledged("place")) == ([{"order": 1}], [{"order": 2}])
    assert calls.acknowledged("place")[0].result == "id"


@pytest.mark.parametrize(("outcome", "attempts"), [(OK, 1), (FAIL, MOST_FAILURES), (INFO, 20)])
def test_a_call_is_repeated_until_it_is_answered(outcome, attempts) -> None:
    workload = workload_of(application())(Random(1), Mock(nodes=("a",), concurrency=1))
    made: list[Call] = []
    for _ in range(300):
        if (call := workload.next(0)).function.changes:
            made.append(call)
            is_hit = call == made[0] and made.count(call) < 20
            workload.ended(call, Completion(outcome if is_hit else OK))
    assert made.count(made[0]) == attempts
    assert len({call.value for call in made}) == len(made) - attempts + 1


def test_a_parameter_may_be_called_retry() -> None:
    app = application(place=harness.operation(retry=[True])(lambda self, key, retry: None))
    assert thaw(app.operations[0].call("k", Random(1)).value) == {"retry": True}
    assert not app.operations[0].retry


@pytest.mark.parametrize(("last", "verdict"), [(1, Verdict.VALID), (0, Verdict.INVALID)])
def test_a_repetition_may_report_the_effect_of_the_first_attempt(last, verdict) -> None:
    class Count:
        orders = 0

        def place(self, order):
            self.orders += 1

        def read(self):
            return self.orders

    made = [
        Operation(0, 0, place(0, 1), INFO, 0, None),
        Operation(1, 1, Call("Shop.read", "0"), OK, 1, 2, 1),
        Operation(2, 1, place(0, 1), OK, 3, 4),
        Operation(3, 1, Call("Shop.read", "0"), OK, 5, 6, last),
    ]
    evidence = Evidence(History(made), application=application(model=Count))
    assert ModelCheck().check(evidence, Limits()).verdict is verdict


@pytest.mark.parametrize(("capacity", "least_calls"), [(8, 300), (100, 1480)])
def test_clients_slow_down_for_a_backlog_but_not_for_a_harmed_key(capacity, least_calls) -> None:
    app, pace, done_s = application(), Pace(25, 1), {"": 0.0}

    class Client:
        async def invoke(self, call, _timeout_s):
            is_harmed = int(call.key) % 3 == 1
            return Completion(OK, not is_harmed and done_s[call.key] < journal.now() / 1e9)

        async def close(self): ...

    async def load():
        watch = BacklogWatch(app, journal, Mock(return_value=Client()), 5)
        watching = asyncio.create_task(watch.run(pace, "a", Mock()))
        while (due_s := pace.due_s(0, journal.now() / 1e9 + 0.001)) < 60:
            await asyncio.sleep(due_s - journal.now() / 1e9)
            call = place(len(journal.operations) // 4, len(journal.operations))
            journal.complete(journal.invoke(0, "a", call), Completion(OK))
            done_s[call.key] = max(due_s, *done_s.values()) + 1 / capacity
        watching.cancel()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        journal: Any = Journal()
        origin = runner.get_loop().time()
        journal.now = lambda: round((runner.get_loop().time() - origin) * 1e9)
        runner.run(load())
    assert len(journal.operations) > least_calls
    assert max(done_s.values()) < 70
