"""The general search must agree with the plain one, and respect the limits of time and memory."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from math import inf
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from harness.checker import check, objects, parse_model, verify_witness
from harness.checker.model import Action, Choice, Model, Refused, State
from harness.checker.objects import judge, judge_all
from harness.checker.search import antichain
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import SUBJECTS, random_history
from tests.unit.checker.long_histories import too_many_orders

ENGINES = (Engine.SEARCH, Engine.WGL)


def op(
    index: int, f: str, value: Value, start: int, end: int | None, result: Value = None
) -> Operation:
    outcome = Outcome.INFO if end is None else Outcome.OK
    return Operation(index, index, Call(f, None, value), outcome, start, end, result)


def budget(seconds: float = 60.0, memory: int = 2 << 30) -> Budget:
    return Budget(Limits(seconds, memory))


def verified_verdict(operations: Sequence[Operation], model: str | Model) -> Verdict:
    """Returns the verdict of the general search, and verifies its order if it finds one."""
    model = parse_model(model) if isinstance(model, str) else model
    found = judge(None, operations, model, budget(), Engine.SEARCH)
    assert found.limit is None
    if found.witness is None:
        return Verdict.INVALID
    assert verify_witness(History(tuple(operations)), model, {None: found.witness}) is None
    return Verdict.VALID


@pytest.mark.parametrize("opened", [60, 64, 65, 130, 200, 300])
def test_many_operations_open_at_once(opened: int) -> None:
    """There may be more of them than a window has returns."""
    writes = [op(number, "write", number, number, 10_000 + number) for number in range(opened)]
    reads = [
        op(opened + number, "read", None, 20_000 + 10 * number, 20_005 + 10 * number, opened - 7)
        for number in range(3)
    ]
    assert verified_verdict([*writes, *reads], "register") is Verdict.VALID
    other = replace(reads[2], result=3)
    assert verified_verdict([*writes, *reads[:2], other], "register") is Verdict.INVALID


@pytest.mark.parametrize("count", [5, 31, 40, 100, 500])
def test_many_unanswered_operations(count: int) -> None:
    writes = [op(number, "write", number, number, None) for number in range(count)]
    reads = [
        op(count + place, "read", None, 1_000 + 10 * place, 1_005 + 10 * place, place)
        for place in (3, 1, 4)
    ]
    assert verified_verdict([*writes, *reads], "register") is Verdict.VALID
    again = replace(reads[0], index=count + 900, start=2_000, end=2_005)
    assert verified_verdict([*writes, *reads, again], "register") is Verdict.INVALID


def test_unanswered_operations_of_one_class_are_counted() -> None:
    """Each unanswered increment may have taken effect, and so may explain a higher read."""
    unanswered = [op(number, "add", 1, number, None) for number in range(300)]
    reads = [
        op(1000 + number, "read", None, 1_000 + 10 * number, 1_005 + 10 * number, number)
        for number in range(301)
    ]
    assert verified_verdict([*unanswered, *reads], "counter:initial=0") is Verdict.VALID
    more = op(2000, "read", None, 9_000, 9_001, 301)
    assert verified_verdict([*unanswered, *reads, more], "counter:initial=0") is Verdict.INVALID


def coin_step(state: State, action: Action) -> State | Refused | Choice:
    """The ``step`` function for a coin, a model that declares nothing about its actions."""
    if action.f == "flip":
        return Choice(("heads", "tails"))
    return state if state == action.result else Refused("it showed", state)


def coin_model(calls: list[Action]) -> Model:
    def step(state: State, action: Action) -> State | Refused | Choice:
        calls.append(action)
        return coin_step(state, action)

    return Model("coin", "heads", step, frozenset({"flip", "look"}))


def test_a_models_step_is_called_once_for_each_state_and_class() -> None:
    calls: list[Action] = []
    model = coin_model(calls)
    flips = [op(number, "flip", None, 10 * number, 10 * number + 5) for number in range(50)]
    looks = [
        op(50 + number, "look", None, 10 * number + 6, 10 * number + 7, ("heads", "tails")[n % 2])
        for number, n in ((number, number // 3) for number in range(50))
    ]
    operations = sorted([*flips, *looks], key=lambda item: item.start)
    assert verified_verdict(operations, model) is Verdict.VALID
    assert len(calls) < 500 + 2 * len(operations)  # verifying the order calls it too
    edge = op(200, "look", None, 900, 901, "edge")
    assert verified_verdict([*operations, edge], model) is Verdict.INVALID


def test_an_exception_in_a_models_step_ends_the_search() -> None:
    def step(state: State, action: Action) -> State | Refused | Choice:
        if state == 40:
            raise ZeroDivisionError("a model's mistake")
        return 0 if state is None else int(str(state)) + 1

    model = Model("broken", None, step, frozenset({"go"}))
    operations = [op(number, "go", number, 10 * number, 10 * number + 5) for number in range(60)]
    for engine in ENGINES:
        with pytest.raises(ZeroDivisionError, match="a model's mistake"):
            judge(None, operations, model, budget(), engine)


@pytest.mark.slow
@pytest.mark.parametrize("model", ["register", "cas-register", "kv-append"])
@pytest.mark.parametrize("clients", [5, 25])
def test_local_proofs_change_no_culprit(model: str, clients: int) -> None:
    for seed in range(4):
        rng = random.Random(f"{model}/{clients}/{seed}")
        history = random_history(
            rng, SUBJECTS[model], operations=300, clients=clients, lost=0.02, lies=seed % 2 * 0.02
        )
        search = partial(judge, None, history.operations, parse_model(model), engine=Engine.SEARCH)
        found = search(budget())
        with patch.object(antichain, "PATIENCE", inf):
            assert search(budget()).culprit == found.culprit
        assert found.limit is None
        if found.witness is not None:
            assert verify_witness(history, parse_model(model), {None: found.witness}) is None


def test_an_operation_that_is_open_during_hundreds_of_others() -> None:
    """The operation is called first, but comes last in the legal order."""
    late = op(0, "read", None, 0, 9_000, 299)
    writes = [op(number, "write", number, 10 * number, 10 * number + 5) for number in range(1, 300)]
    wrong = op(300, "read", None, 8_000, 8_005, 17)
    assert verified_verdict([late, *writes], "register") is Verdict.VALID
    for engine in ENGINES:
        found = judge(None, [late, *writes, wrong], parse_model("register"), budget(), engine)
        assert found.culprit == wrong


@pytest.mark.parametrize("value", [1, 2])
def test_a_search_that_has_forgotten_its_way_begins_again(monkeypatch, value) -> None:
    """Only the last read shows in which order the first additions and the first read came."""
    monkeypatch.setattr(antichain, "_DEPTH", 16)
    monkeypatch.setattr(antichain, "_BATCH", 4)
    first = [op(0, "add", 1, 0, 9), op(1, "add", 2, 0, 8), op(2, "write", 0, 1, 2)]
    middle = [op(10 + it, "add", 10, 10 + 2 * it, 11 + 2 * it) for it in range(300)]
    last = op(900, "read", None, 900, 901, 3_000 + value)
    assert verified_verdict([*first, *middle, last], "number") is Verdict.VALID
    wrong = replace(last, result=3_004)
    assert verified_verdict([*first, *middle, wrong], "number") is Verdict.INVALID


def test_the_time_limit(monkeypatch) -> None:
    """The search ends at the first reading of the clock that is too late."""
    for engine in ENGINES:
        readings = iter([0.0, 0.1, 0.1, 0.3])
        clock = SimpleNamespace(perf_counter=readings.__next__)
        monkeypatch.setattr("harness.checker.search.limits.time", clock)
        found = judge(None, too_many_orders(), parse_model("cas-register"), budget(0.2), engine)
        assert found.limit == "0.2 s of time"
        assert not [*readings]


@pytest.mark.linux
def test_the_memory_limit(monkeypatch) -> None:
    monkeypatch.setattr(Budget, "MEMORY_EVERY_S", 0)
    for engine in ENGINES:
        monkeypatch.setattr("harness.checker.search.limits.resident", count(0, 1 << 19).__next__)
        allowed = budget(memory=2 << 20)
        found = judge(None, too_many_orders(), parse_model("cas-register"), allowed, engine)
        assert found.limit.endswith("GiB of memory")


def test_a_limit_makes_the_verdict_unknown() -> None:
    result = check(History(tuple(too_many_orders())), "cas-register", limits=Limits(0.2, 2 << 30))
    assert result.verdict is Verdict.UNKNOWN
    assert result.limit == "0.2 s of time"


@pytest.mark.parametrize("copied", [False, True])
def test_a_hard_key_does_not_starve_a_later_one(copied) -> None:
    """A copy of a built-in model is checked like a user's own."""
    model = replace(parse_model("cas-register")) if copied else parse_model("cas-register")
    calls = [("write", 1, None), ("write", 1, None), ("write", 2, None), ("read", None, 1)]
    other = [
        Operation(900 + at, 0, Call(f, "other", value), Outcome.OK, 900 + 2 * at, 901 + 2 * at, got)
        for at, (f, value, got) in enumerate(calls)
    ]
    allowed = budget()
    allowed.last_step = 15_000
    hard, easy = judge_all(History([*too_many_orders(), *other]), model, allowed, "auto")
    assert (hard.limit, easy.culprit) == ("15,000 search steps", other[-1])


@pytest.mark.parametrize("first", [None, 7])
def test_other_initial_states_are_tried_only_if_they_can_help(first) -> None:
    calls = [
        ("read", None, first),
        *(("write", it % 3, None) for it in range(60)),
        ("read", None, 0),
    ]
    operations = [op(at, f, it, 2 * at, 2 * at + 1, got) for at, (f, it, got) in enumerate(calls)]
    with patch.object(objects, "solve", side_effect=objects.solve) as solve:
        (found,) = judge_all(
            History(operations), parse_model("register:initial=any"), budget(), "auto"
        )
    assert (found.culprit, found.for_any_initial) == (operations[-1], first is None)
    assert (solve.call_count == 1) == (first is None)


def test_the_figures_show_the_effort_of_the_search() -> None:
    operations = [op(it, "add", 1 + it % 2, 0, 9) for it in range(6)]
    history = History([*operations, op(9, "read", None, 10, 11, 9)])
    figures = check(history, "counter").figures
    assert figures["visited"] == 6 <= figures["widest"]
    assert figures["search_ms"] >= 0
