"""Compares the monitors with a search. Monitors are fast checks for some models.

Further tests break one condition in the code of a monitor at a time. The monitor must then give
wrong results, which shows that the condition is necessary.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker import parse_model, verify_witness
from harness.checker.checks.linearizability import judge
from harness.checker.model import Model
from harness.checker.search.effects import NONE
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.monitors import monitored, registers
from harness.checker.search.problem import Problem, to_problem
from harness.checker.search.timeline import Solution
from harness.checker.search.wgl import wgl
from harness.core.operations import History
from harness.core.protocols import Limits
from tests.oracles.fuzz_checker import SUBJECTS, UNIQUE, random_history

pytestmark = pytest.mark.slow


def random_trial(seed: int, name: str, size: int = 16) -> History:
    return random_history(
        random.Random(seed),
        UNIQUE[name],
        operations=4 + seed % size,
        clients=2 + seed % 5,
        lost=(0, 0.1, 0.3)[seed % 3],
        lies=(0, 0.05, 0.15)[seed // 3 % 3],
    )


def by_monitor(problem: Problem, budget: Budget, module: ModuleType = registers) -> Solution | None:
    """The result of the model's monitor, or of the one for registers."""
    if problem.model.monitor is not None:
        return monitored(problem, budget)
    (decided,), (culprit,), order = module.registers(problem.effects(), budget)
    if not decided:
        return None
    return Solution(order, None) if culprit == NONE else Solution(None, problem.ends[culprit])


def difference(
    history: History,
    model: Model,
    monitor: Callable[[Problem, Budget], Solution | None] = by_monitor,
) -> str | None:
    """Returns what is wrong with a monitor's result, or None if the result is correct.

    Returns the text ``"none"`` if there is nothing to compare, because the monitor or the search
    gave no result.
    """
    if not history.operations:
        return "none"
    problem = to_problem(history.operations, model)
    known = monitor(problem, Budget(Limits()))
    if known is None:
        return "none"
    try:
        found = wgl(problem, Budget(Limits(time_s=5)))
    except LimitReached:
        return "none"  # the search is too slow for a few histories
    if (known.order is None) is not (found.order is None):
        return f"valid: {known.order is not None}, should be {found.order is not None}"
    if known.order is None:
        return None if known.dead == found.dead else f"ends at {known.dead}, not at {found.dead}"
    order = [problem.operations[place].index for place in known.order]
    return verify_witness(History(problem.operations), model, {None: order})


@pytest.mark.parametrize("name", UNIQUE)
@given(seed=st.integers(0, 1 << 32))
def test_monitors_agree_with_the_search(name: str, seed: int) -> None:
    assert difference(random_trial(seed, name), parse_model(name)) in (None, "none")


@pytest.mark.parametrize("name", UNIQUE)
def test_monitors_decide_histories_of_unique_values(name: str) -> None:
    answers = [difference(random_trial(seed, name), parse_model(name)) for seed in range(0, 300, 3)]
    assert answers.count(None) >= 90


@pytest.mark.parametrize("name", ["cas-register:initial=0", "fifo-queue", "unordered-queue"])
def test_monitors_do_not_decide_if_a_value_is_written_twice(name: str) -> None:
    model, twice = parse_model(name), 0
    for seed in range(300):
        history = random_history(
            random.Random(seed), SUBJECTS[name], operations=20, clients=4, lost=0.1, lies=0.1
        )
        assert difference(history, model) in (None, "none")
        twice += difference(history, model) == "none"
    assert twice > 200


def test_the_set_monitor_decides_histories_with_repeated_elements() -> None:
    model = parse_model("set")
    for seed in range(200):
        history = random_history(
            random.Random(seed), SUBJECTS["set"], operations=12, clients=4, lost=0.1, lies=0.1
        )
        assert difference(history, model) is None


SEEDS = 10_000
"""The upper limit for the seeds of the random histories.

For each broken condition, the monitor must give a wrong result for at least one of these histories.
"""


@dataclass(frozen=True)
class Mutation:
    """A condition in the code of a monitor, and a change that breaks it.

    The change replaces the text ``right`` in the monitor for registers by the text ``wrong``.
    """

    condition: str
    right: str
    wrong: str


REGISTER, SET, FIFO, BAG = UNIQUE
MUTATIONS = [
    Mutation(
        "the order respects real time",
        "np.maximum.accumulate(calls) > ends",
        "False",
    ),
    Mutation(
        "an unanswered write took effect if it was read",
        "is_marked]] = True",
        "is_marked]] |= False",
    ),
    Mutation(
        "the initial value comes first",
        "np.minimum.at(zones[count:], effects.owner, calls)",
        "zones[count:] = len(effects) * 2",
    ),
    Mutation(
        "only one cas replaces a value",
        "[parents[chained]] > 1",
        "[parents[chained]] > 9",
    ),
    Mutation(
        "an observed value has a source", "(kind != WRITE) & ~has_source", "has_source & False"
    ),
    Mutation(
        "both blocks of a conflict are suspects",
        "np.minimum.accumulate(ends[::-1])[::-1] < calls",
        "False",
    ),
    Mutation(
        "a zone may start with its last call",
        "np.minimum(first_return, last_call)",
        "np.minimum(first_return, 99)",
    ),
]


@pytest.mark.soak
@pytest.mark.parametrize("mutation", MUTATIONS, ids=[item.condition for item in MUTATIONS])
def test_a_broken_condition_is_noticed(mutation: Mutation) -> None:
    source = Path(registers.__file__).read_text()
    assert source.count(mutation.right) == 1, "the code has changed, so update the mutation"
    broken = ModuleType(registers.__name__)
    exec(compile(source.replace(mutation.right, mutation.wrong), "broken", "exec"), broken.__dict__)
    model, monitor = parse_model(REGISTER), partial(by_monitor, module=broken)
    answers = (difference(random_trial(seed, REGISTER), model, monitor) for seed in range(SEEDS))
    assert any(it not in (None, "none") for it in answers)


def test_a_long_queue_is_decided_quickly() -> None:
    """Ten clients make 6000 calls to a queue. The searches could not decide such a history."""
    queue = replace(UNIQUE[FIFO], answer=SUBJECTS[FIFO].answer)
    history = random_history(random.Random(5), queue, operations=6_000, clients=10, lost=0, lies=0)
    answer = judge(None, history.operations, parse_model(FIFO), Budget(Limits(time_s=20)))
    assert answer.witness is not None
    assert verify_witness(history, parse_model(FIFO), {None: answer.witness}) is None
