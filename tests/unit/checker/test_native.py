"""Tests the compiled core of the checker.

It must agree with the search in Python, and respect the limits of time and memory.
"""

from __future__ import annotations

import ctypes
import random
import signal
from collections.abc import Sequence
from dataclasses import replace
from types import FrameType, SimpleNamespace

import pytest

from harness.checker import check, parse_model, verify_witness
from harness.checker.checks import linearizability
from harness.checker.model import Action, Choice, Model, Refused, State
from harness.checker.search import engines, native
from harness.checker.search.antichain import search
from harness.checker.search.engines import ENGINES, by_native, present
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import to_problem
from harness.core.errors import UsageError
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import SUBJECTS, random_history
from tests.support.toolchain import need_native

need_native()

METHODS = ("antichain", "walk")


def op(
    index: int, f: str, value: Value, start: int, end: int | None, result: Value = None
) -> Operation:
    outcome = Outcome.INFO if end is None else Outcome.OK
    return Operation(index, index, Call(f, None, value), outcome, start, end, result)


def budget(seconds: float = 60.0, memory: int = 2 << 30) -> Budget:
    return Budget(Limits(seconds, memory))


def verified_verdict(operations: Sequence[Operation], model: str | Model) -> Verdict:
    """Returns the verdict of the antichain search in the compiled core, and verifies it.

    If the search finds an order, the order must be legal. If it finds none, the search in Python
    must fail at the same event.
    """
    model = parse_model(model) if isinstance(model, str) else model
    problem = to_problem(operations, model)
    solution = native.search(problem, budget(), "antichain")
    assert solution.dead == search(problem, budget()).dead
    if solution.order is None:
        return Verdict.INVALID
    order = [problem.operations[place].index for place in solution.order]
    assert verify_witness(History(tuple(problem.operations)), model, {None: order}) is None
    return Verdict.VALID


def test_the_core_is_the_default_engine() -> None:
    assert ENGINES["auto"] is by_native
    assert "native" in present()


@pytest.mark.parametrize("opened", [60, 64, 65, 130, 200, 300])
def test_many_operations_open_at_once(opened: int) -> None:
    """The core stores the open operations in a bit mask.

    The test covers masks of 1, 2, 4 and more words.
    """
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
    """Each unanswered increment may have taken effect, and so may explain a higher read.

    The core does not store these increments one by one, but counts them. For 300 of them, the count
    needs 9 bits.
    """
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
    problem = to_problem(operations, model)
    for method in METHODS:
        with pytest.raises(ZeroDivisionError, match="a model's mistake"):
            native.search(problem, budget(), method)


@pytest.mark.slow
@pytest.mark.parametrize("model", ["register", "cas-register", "kv-append"])
@pytest.mark.parametrize("clients", [5, 25])
def test_all_methods_agree_on_histories_with_many_clients(model: str, clients: int) -> None:
    for seed in range(4):
        rng = random.Random(f"{model}/{clients}/{seed}")
        history = random_history(
            rng, SUBJECTS[model], operations=300, clients=clients, lost=0.02, lies=seed % 2 * 0.02
        )
        problem = to_problem(history.operations, parse_model(model))
        dead = {native.search(problem, budget(), method).dead for method in (None, "antichain")}
        assert dead == {search(problem, budget()).dead}


def test_an_operation_that_is_open_during_hundreds_of_others() -> None:
    """The operation is called first, but comes last in the legal order."""
    late = op(0, "read", None, 0, 9_000, 299)
    writes = [op(number, "write", number, 10 * number, 10 * number + 5) for number in range(1, 300)]
    wrong = op(300, "read", None, 8_000, 8_005, 17)
    for operations in ([late, *writes], [late, *writes, wrong]):
        problem = to_problem(operations, parse_model("register"))
        solution = native.search(problem, budget(), "walk")
        assert solution.dead == search(problem, budget()).dead
        assert (solution.order is None) == (len(operations) == 301)


@pytest.mark.slow
def test_a_long_history_keeps_the_steps_that_its_order_needs() -> None:
    """The search stores its steps. From time to time, it deletes those that it no longer needs.

    It must keep the steps from which the legal order is built.
    """
    rng = random.Random(3)
    register = SUBJECTS["register"]
    history = random_history(rng, register, operations=60_000, clients=6, lost=0, lies=0)
    assert len(history.operations) == 60_000
    model = parse_model("register")
    problem = to_problem(history.operations, model)
    solution = native.search(problem, budget(), "antichain")
    assert solution.visited > 1 << 16
    assert solution.order is not None
    order = [problem.operations[place].index for place in solution.order]
    assert verify_witness(History(tuple(problem.operations)), model, {None: order}) is None


def test_a_signal_ends_a_search() -> None:
    def stop(_number: int, _frame: FrameType | None) -> None:
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGALRM, stop)
    problem = to_problem(hard_history(), parse_model("cas-register"))
    try:
        for method in METHODS:
            allowed = budget()
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            with pytest.raises(KeyboardInterrupt):
                native.search(problem, allowed, method)
            allowed.check()  # far from its limit
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def hard_history(count: int = 400) -> list[Operation]:
    """Returns a history with too many possible orders for a search.

    It has many unanswered compare-and-sets, which use only a few different values. There is no
    legal order: 99 is read, overwritten and read again, but only one operation can have written it.
    """
    rng = random.Random(5)
    unanswered = [
        op(number, "cas", (rng.randrange(12), rng.randrange(12)), number, None)
        for number in range(count - 1)
    ]
    once = op(count - 1, "cas", (3, 99), count - 1, None)
    calls: list[tuple[str, Value, Value]] = [("write", 0, None), ("read", None, 99)] * 2
    again = [
        op(count + place, f, value, count + 2 * place, count + 2 * place + 1, result)
        for place, (f, value, result) in enumerate(calls)
    ]
    return [*unanswered, once, *again]


def test_the_time_limit(monkeypatch) -> None:
    """The search ends at the first reading of the clock that is too late."""
    problem = to_problem(hard_history(), parse_model("cas-register"))
    for method in METHODS:
        readings = iter([0.0, 0.1, 0.3])
        clock = SimpleNamespace(perf_counter=readings.__next__)
        monkeypatch.setattr("harness.checker.search.limits.time", clock)
        allowed = budget(seconds=0.2)
        with pytest.raises(LimitReached) as limit:
            native.search(problem, allowed, method)
        assert limit.value.words == "0.2 s of time"
        assert not [*readings]


@pytest.mark.linux
def test_the_memory_limit() -> None:
    problem = to_problem(hard_history(), parse_model("cas-register"))
    for method in METHODS:
        # Returns freed memory of earlier tests to the system. Otherwise the search could use it
        # without exceeding the limit.
        ctypes.CDLL(None).malloc_trim(0)
        with pytest.raises(LimitReached) as limit:
            native.search(problem, budget(memory=2 << 20), method)
        assert limit.value.words.endswith("GiB of memory")


def test_a_limit_makes_the_verdict_unknown() -> None:
    limits = Limits(0.2, 2 << 30)
    result = check(History(tuple(hard_history())), "cas-register", limits=limits, engine="native")
    assert result.verdict is Verdict.UNKNOWN
    assert result.limit == "0.2 s of time"


def test_an_inconsistent_problem_is_refused() -> None:
    problem = to_problem(
        [op(0, "write", 1, 0, 1), op(1, "read", None, 2, 3, 1)], parse_model("register")
    )
    for broken in (
        replace(problem, events=[1, 0, 2, 3]),
        replace(problem, events=[0, 1]),
        replace(problem, classes=[7, 0]),
        replace(problem, kinds=[99 for _ in problem.kinds]),
        replace(problem, returned=[True]),
        replace(problem, at=[-5 for _ in problem.at]),
    ):
        with pytest.raises(ValueError, match=r".+"):
            native.search(broken, budget())


def test_without_the_core_the_error_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (engines, linearizability):
        monkeypatch.setattr(module, "MISSING", "left out at installation")
    assert "native" not in present()
    with pytest.raises(
        UsageError, match="The native engine is not available: left out at installation"
    ):
        check(History((op(0, "write", 1, 0, 1),)), "register", engine="native")
