"""The checks and the workload of an application, against a search through all orders."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import date
from decimal import Decimal
from itertools import combinations, permutations
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

import harness
from harness.checker.application.invariants import InvariantCheck
from harness.checker.application.orders import ModelCheck
from harness.checker.application.states import Snapshot
from harness.core import operations
from harness.core.application import MISTAKE, Application, recorded
from harness.core.errors import UsageError
from harness.core.operations import Call, Completion, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec, Script, ScriptedCall
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.values import freeze
from harness.core.verdict import CheckResult, Verdict
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_search import shrink
from harness.workloads.application import workload_of


class Places:
    """A waiting list with two places. Its order is that of a dict."""

    def __init__(self) -> None:
        self.waiting: dict[int, None] = {}

    def join(self, guest: int) -> bool:
        if len(self.waiting) == 2:
            return False
        self.waiting[guest] = None
        return True

    def serve(self) -> int:
        for guest in self.waiting:
            del self.waiting[guest]
            return guest
        raise harness.Failed

    def guests(self) -> list[int]:
        return [*self.waiting]


class Desk:
    model = Places

    def set_up_key(self, key: str) -> None: ...

    @harness.operation(guest=range(3))
    def join(self, key: str, guest: int) -> None: ...

    @harness.operation
    def serve(self, key: str) -> None: ...

    @harness.query(invariant=lambda guests: len(guests) <= 2)
    def guests(self, key: str) -> None: ...


APP = Application(Desk)
SET_UP = Operation(0, 0, Call("Desk.set_up_key", "k"), Outcome.OK, 0, 1)
JOIN = Operation(1, 1, Call("Desk.join", "k", freeze({"guest": 1})), Outcome.OK, 4, 5, True)
READ = Operation(2, 2, Call("Desk.guests", "k"), Outcome.OK, 6, 7, (1,))


@pytest.fixture(autouse=True, scope="module")
def _registered() -> Iterator[None]:
    with patch.dict(operations._table):
        operations.register(APP.functions())
        yield


def checked(check: Any, *calls: Operation) -> CheckResult:
    result: CheckResult = check().check(Evidence(History(calls), application=APP), Limits())
    return result


def step(line: tuple[int, ...], call: Any) -> tuple[tuple[int, ...], Any]:
    """The waiting list again, written without the model."""
    if call.f == "Desk.join" and len(line) < 2:
        guest = call.value.get("guest")
        return line + (guest,) * (guest not in line), True
    if call.f == "Desk.serve":
        return line[1:], line[0] if line else "empty"
    return line, {"Desk.join": False, "Desk.guests": line}.get(call.f)


def has_order(calls: Sequence[Operation]) -> bool:
    """An unanswered call that never took effect is like one that comes last."""

    def is_legal(order: Sequence[Operation]) -> bool:
        line: tuple[int, ...] = ()
        for it in order:
            line, result = step(line, it.call)
            if it.outcome is Outcome.OK and result != it.result:
                return False
        return not any(b.end is not None and b.end < a.start for a, b in combinations(order, 2))

    return any(map(is_legal, permutations(it for it in calls if it.outcome is not Outcome.FAIL)))


def history(rng: Random) -> list[Operation]:
    """The calls of a server that sometimes uses an old or an impossible state."""
    lines: list[tuple[int, ...]] = [(0, 1, 2), ()]
    calls = []
    for at in range(10, 10 + 2 * rng.randint(2, 6), 2):
        call = rng.choice([*APP.operations, APP.operations[0], *APP.queries]).call("k", rng)
        line, result = step(rng.choice(lines) if rng.random() < 0.4 else lines[-1], call)
        outcome = Outcome.FAIL if result == "empty" else rng.choice([*Outcome, *[Outcome.OK] * 4])
        if outcome is Outcome.OK or (outcome is Outcome.INFO and rng.random() < 0.5):
            lines.append(line)
        end = None if outcome is Outcome.INFO else at + rng.randrange(4)
        result = result if outcome is Outcome.OK else None
        calls.append(Operation(0, at, call, outcome, at - rng.randrange(4), end, result))
    return [replace(it, index=n) for n, it in enumerate(sorted(calls, key=lambda it: it.start), 1)]


@given(st.integers(0, 10**9).map(Random).map(history))
def test_the_checks_agree_with_the_oracle(calls: list[Operation]) -> None:
    result = checked(ModelCheck, SET_UP, *calls)
    assert (result.verdict is not Verdict.INVALID) == has_order(calls)
    for anomaly in result.anomalies:
        assert not has_order([it for it in calls if it.index in anomaly.operations])
    is_crowded = any(isinstance(it.result, tuple) and len(it.result) > 2 for it in calls)
    assert (checked(InvariantCheck, SET_UP, *calls).verdict is Verdict.INVALID) == is_crowded


@pytest.mark.parametrize("check", [InvariantCheck, ModelCheck])
def test_what_was_not_tested_is_no_pass_and_no_violation(check: type) -> None:
    assert checked(check, SET_UP, JOIN, READ).verdict is Verdict.VALID
    failed, wrong = replace(READ, index=3, outcome=Outcome.FAIL), replace(READ, result=(0, 1, 2))
    for calls in (
        (SET_UP,),
        (SET_UP, JOIN, failed),
        (SET_UP, JOIN, READ, replace(failed, error=f"{MISTAKE}NameError")),
        (JOIN, wrong),
        (replace(SET_UP, end=5), JOIN, wrong),
        (replace(SET_UP, outcome=Outcome.INFO, end=None), JOIN, wrong),
    ):
        assert checked(check, *calls).verdict is Verdict.UNKNOWN, calls


def test_an_invariant_must_see_an_answer_after_an_operation() -> None:
    early = replace(READ, start=2, end=3, result=())
    assert checked(InvariantCheck, SET_UP, early, JOIN).verdict is Verdict.UNKNOWN


def test_an_invariant_that_raises_proves_nothing() -> None:
    wrong, unexpected = replace(READ, result=(0, 1, 2)), replace(READ, index=3, end=9, result=None)
    with pytest.raises(UsageError):
        checked(InvariantCheck, SET_UP, JOIN, wrong, unexpected)


def test_the_counterexample_has_the_calls_of_the_wrong_rows() -> None:
    joins = [
        replace(JOIN, index=it, call=replace(JOIN.call, value=freeze({"guest": it})))
        for it in range(1, 6)
    ]
    wrong = replace(READ, index=6, result=(1, 3, 4))
    assert checked(InvariantCheck, SET_UP, *joins, wrong).anomalies[0].operations == (1, 3, 4, 6)


def test_only_states_that_behave_alike_are_equal() -> None:
    def states() -> list[Snapshot]:
        values: Any = (
            1,
            True,
            [[], []],
            [[]] * 2,
            {1: 0, 2: 0},
            {2: 0, 1: 0},
            {1},
            {2},
            Decimal(1),
        )
        return [Snapshot.of(SimpleNamespace(it=it)) for it in (*values, deque([1]), deque([2]))]

    assert len({*states()}) == len({*states(), *states()}) == len(states())


def test_results_of_drivers_become_plain_data() -> None:
    result = [{10, 9}, Decimal("2.0"), Decimal("0.5"), b"007", date(2020, 1, 2), {1: float("nan")}]
    assert recorded(result) == freeze([[9, 10], 2, 0.5, "007", "2020-01-02", {"1": "nan"}])


@given(st.integers(0, 10**9).map(Random), st.integers(1, 12))
def test_a_key_is_used_only_after_its_set_up_and_read_in_the_end(rng: Random, threads: int) -> None:
    workload = workload_of(APP)(rng, WorkloadOptions(("n1",), threads))
    waiting: dict[int, Call] = {}
    tried, ready, used = set(), set(), set()
    for thread in rng.choices(range(threads), k=300):
        if call := waiting.pop(thread, None):
            workload.ended(call, done := Completion(rng.choice([*Outcome])))
            if done.outcome is Outcome.OK:
                ready.add(call.key)
        call = waiting[thread] = workload.next(thread)
        if call.f == SET_UP.call.f:
            assert call.key not in tried
            tried.add(call.key)
        else:
            assert call.key in ready
            used.add(call.key)
    assert used
    assert used <= {call.key for _, call in workload.final()} <= ready


def test_shrinking_keeps_a_key_only_with_its_set_up() -> None:
    calls = tuple(
        ScriptedCall(thread, thread * 10**9, replace(it.call, key=key))
        for thread, it in enumerate((SET_UP, JOIN, READ))
        for key in "jkl"
    )
    script = Script(("n1",) * 3, calls, (("n1", READ.call),))

    def trial(plan: Plan) -> FailedPlan | None:
        assert plan.script
        made = [*(it.call for it in plan.script.calls), *(it for _, it in plan.script.final)]
        assert all(replace(SET_UP.call, key=it.key) in made for it in made)
        return FailedPlan(plan, 2 * 10**9, plan.script, "k") if JOIN.call in made else None

    first = trial(Plan(RunSpec(time_limit_s=3), "none", ("n1",), (), script=script))
    assert first
    assert [it.call for it in shrink(first, trial).script.calls] == [SET_UP.call, JOIN.call]


def test_an_invariant_that_breaks_first_and_often_hides_no_other() -> None:
    def is_short(guests: list[int]) -> bool:
        return len(guests) <= 2

    def has_no_twins(guests: list[int]) -> bool:
        return len({*guests}) == len(guests) and 1 // guests[0] >= 0

    class Rules:
        @harness.operation
        def serve(self, key: str) -> None: ...

        @harness.query(invariant=[is_short, has_no_twins])
        def guests(self, key: str) -> None: ...

    app = Application(Rules)
    operations.register(app.functions())
    answers = [(f"k{key}", (0, 1, 2)) for key in range(12)] + [("k11", (1, 2, 2))]
    calls = (
        Operation(number, 0, Call("Rules.guests", key), Outcome.OK, number, number, guests)
        for number, (key, guests) in enumerate(answers)
    )
    result = InvariantCheck().check(Evidence(History((*calls,)), application=app), Limits())
    assert {anomaly.detail for anomaly in result.anomalies} == {"is_short", "has_no_twins"}
