"""Compares the monitors of queues, sets and lists with exhaustive searches.

Further tests break one condition in the code of a monitor at a time. The comparison must then fail,
which shows that the condition is necessary, and that the random histories reach it.
"""

from __future__ import annotations

import inspect
import random
from collections import Counter
from dataclasses import replace
from itertools import combinations
from math import inf
from types import ModuleType

import numpy as np
import pytest

from harness.checker import check, parse_model, verify_witness
from harness.checker.objects import judge_all
from harness.checker.search.limits import Budget
from harness.checker.search.monitors import lists, orphans, queues, sets, stages
from harness.checker.search.monitors.orphans import Passages
from harness.checker.search.problem import to_problem
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import SUBJECTS, UNIQUE, random_history
from tests.oracles.fuzz_monitors import STEPS, trial, wrong_prefix

FIFO, BAG, FILLED_BAG, SET, FILLED_SET, LIST, FILLED_LIST = STEPS


@pytest.mark.parametrize("name", STEPS)
def test_every_prefix_agrees_with_an_exhaustive_search(name: str) -> None:
    for seed in range(100):
        assert wrong_prefix(trial(name, seed), parse_model(name)) is None, seed


def crowded(seed: int) -> Passages:
    """A prefix with many awaited orphans and empty answers, which short histories seldom have."""
    rng, never = random.Random(seed), inf

    def interval(longest: float) -> list[float]:
        start = rng.random()
        return [start, start + rng.uniform(0, longest)]

    elements = []
    for _ in range(rng.randrange(2, 9)):
        put_end, take_call = interval(0.4)
        awaited, taken = [take_call, never], [take_call, take_call + 0.05]
        take = rng.choices([awaited, taken, [never, never]], [6, 1, 1])[0]
        elements.append([put_end - rng.uniform(0, 0.2), put_end, *take])
    empty = [interval(0.4) for _ in range(rng.randrange(1, 7))]
    unanswered = sorted(rng.uniform(-0.5, 1) for _ in range(rng.randrange(1, 5)))
    columns = [*np.transpose(elements), *np.transpose(empty), np.array(unanswered)]
    times = np.unique(np.concatenate([*columns, [-inf, never]]))
    ranks = (np.searchsorted(times, it) for it in columns)
    return Passages(*ranks, never=len(times) - 1, in_order=bool(seed % 2))  # type: ignore[misc]


def fewest_displaced(passages: Passages) -> int | None:
    """How many awaited orphans need an unanswered dequeue. Tries every subset of them."""
    is_orphan = passages.take_end == passages.never
    awaited = np.flatnonzero(is_orphan & (passages.take_call < passages.never))
    for count in range(len(awaited) + 1):
        for chosen in combinations(awaited, count):
            needy = [*chosen, *np.flatnonzero(passages.take_call == passages.never)]
            take_call = passages.take_call.copy()
            needy.sort(key=passages.put_end.__getitem__)
            for element, call in zip(needy, passages.unanswered, strict=False):
                take_call[element] = call
            if queues._schedule(replace(passages, take_call=take_call)) is not None:
                return count
    return None


def has_order(passages: Passages) -> bool:
    return any(queues._schedule(it) is not None for it in orphans.assignments(passages))


def test_unanswered_dequeues_go_to_the_right_orphans() -> None:
    seen: Counter[int | None] = Counter()
    for seed in range(400):
        fewest = fewest_displaced(crowded(seed))
        assert has_order(crowded(seed)) is (fewest is not None), seed
        seen[fewest] += 1
    assert min(seen[it] for it in (None, 0, 1, 2)) >= 10


def test_a_gap_leaves_an_unanswered_dequeue_for_an_overtaken_element() -> None:
    """An early gap displaces only a. But x needs the only early unanswered dequeue."""
    puts = {"a": (0, 5), "b": (2, 18), "x": (3, 20), "y": (22, 23), "c": (24, 26), "d": (25, 27)}
    takes = [("a", 21, 90), ("b", 29, 91), ("y", 28, 30), ("c", 60, 92), ("d", 61, 93)]
    takes += [(None, 10, 50), (None, 1, None), (None, 35, None), (None, 36, None)]
    calls = [(Call("enqueue", None, it), *times, None) for it, times in puts.items()]
    calls += [(Call("dequeue"), start, end, it) for it, start, end in takes]
    operations = [
        Operation(at, at, call, Outcome.OK if end else Outcome.INFO, start, end, result)
        for at, (call, start, end, result) in enumerate(sorted(calls, key=lambda it: it[1]))
    ]
    problem = to_problem(operations, parse_model(FIFO))
    decide = queues.fifo(problem)
    assert decide is not None
    first_late = [it.end for it in problem.operations].index(90)
    assert decide(int(problem.ends[first_late])) is not None


@pytest.mark.parametrize("name", [FIFO, BAG])
def test_a_long_queue_with_empty_answers_and_time_outs_needs_no_search(name: str) -> None:
    subject, model = replace(UNIQUE[name], answer=SUBJECTS[name].answer), parse_model(name)
    history = random_history(
        random.Random(5), subject, operations=2_000, clients=16, lost=0.02, lies=0
    )
    answers = {(it.outcome, it.result) for it in history.operations if it.call.f == "dequeue"}
    assert {(Outcome.OK, None), (Outcome.INFO, None)} <= answers
    assert model.monitor is not None
    assert model.monitor(to_problem(history.operations, model)) is not None
    result = check(history, model)
    assert result.verdict is Verdict.VALID
    assert verify_witness(history, model, result.witness) is None


@pytest.mark.parametrize("name", [LIST, FILLED_LIST])
def test_many_lists_at_once_get_the_verdicts_of_the_second_opinion(name: str) -> None:
    operations = [
        replace(it, call=replace(it.call, key=key)) for key in range(60) for it in trial(name, key)
    ]
    unclear = [("put", (1,), None), ("append", 3, None), ("read", None, "13")]
    for key, step in enumerate(unclear):
        operations += [
            replace(it, call=replace(it.call, key=60 + key)) for it in after_one_another(step, step)
        ]
    operations.sort(key=lambda it: it.start)
    history = History([replace(it, index=at) for at, it in enumerate(operations)])
    model, budget = parse_model(name), Budget(Limits())
    ours, theirs = (judge_all(history, model, budget, it) for it in ("auto", "wgl"))
    assert [(it.key, it.culprit) for it in ours] == [(it.key, it.culprit) for it in theirs]
    orders = {it.key: it.witness for it in ours if it.witness is not None}
    assert 10 < len(orders) < 55
    legal = History([it for it in history.operations if it.call.key in orders])
    assert verify_witness(legal, model, orders) is None


def after_one_another(*steps: tuple[str, Value, Value]) -> list[Operation]:
    return [
        Operation(at, 0, Call(f, None, value), Outcome.OK, 2 * at, 2 * at + 1, result)
        for at, (f, value, result) in enumerate(steps)
    ]


@pytest.mark.parametrize(
    ("last", "verdict"),
    [
        ((*range(201),), Verdict.VALID),
        ((*range(200, -1, -1),), Verdict.VALID),
        ((*range(201), 3), Verdict.VALID),
        ((*range(136), 200, *range(136, 200)), Verdict.VALID),
        ((*range(199), 200, 3), Verdict.INVALID),
        ((200, *range(1, 201)), Verdict.INVALID),
    ],
)
def test_long_reads_of_a_set_are_compared_completely(last: Value, verdict: Verdict) -> None:
    operations = after_one_another(
        *(("add", it, None) for it in range(200)),
        ("read", None, (*range(200),)),
        ("add", 200, None),
        ("read", None, last),
    )
    assert check(History(operations), SET, explain=False).verdict is verdict


@pytest.mark.parametrize(
    ("name", "steps"),
    [
        (FIFO, [("enqueue", 1, None), ("enqueue", 1, None)]),
        (BAG, [("enqueue", 1, None), ("enqueue", True, None)]),
        (LIST, [("append", 1, None), ("append", 1, None)]),
        (LIST, [("append", "a", None), ("read", None, "a")]),
        (LIST, [("put", (1,), None)]),
    ],
)
def test_a_monitor_declines_what_it_cannot_decide(
    name: str, steps: list[tuple[str, Value, Value]]
) -> None:
    model = parse_model(name)
    assert model.monitor is not None
    assert model.monitor(to_problem(after_one_another(*steps), model)) is None


MUTATIONS = [
    (queues, "_NONE in elements or ", "", BAG),
    (queues, "max(initial=0) > 1", "max(initial=0) > 9", BAG),
    (queues, "(take_end < put_call).any()", "False", BAG),
    (queues, "(gaps >= passages.empty_end).any()", "False", BAG),
    (queues, "(leaves > passages.take_end).any()", "False", FIFO),
    (queues, "np.maximum.accumulate(ahead)[put_call]", "0", FIFO),
    (queues, "enters = np.maximum.accumulate(enters)", "pass", FIFO),
    (queues, "np.append(-1, np.sort(gaps))", "np.array([-1])", FIFO),
    (queues, "~has_returned & (taken != _NONE)", "~has_returned & False", BAG),
    (queues, "takers[calls[takers] <= gap]", "takers", FILLED_BAG),
    (queues, "calls[takers].clip(earliest, latest)", "earliest", FILLED_BAG),
    (queues, 'takers[np.argsort(ends[takers], kind="stable")]', "takers", FILLED_BAG),
    (orphans, "if not len(passages.unanswered):", "if True:", FIFO),
    (orphans, "argsort(self.put_end[elements]", "argsort(-self.put_end[elements]", FIFO),
    (orphans, "if self.in_order:", "if False:", FIFO),
    (orphans, "if is_awaited.any() and", "if False and", BAG),
    (orphans, " if gap >= low]", "]", None),
    (orphans, "<= spare[moment]", "<= 99", None),
    (orphans, "min(choices, key=len)", "max(choices, key=len)", None),
    (sets, "size - len(members) == len(old) or", "True or", SET),
    (sets, " or size - len(members) == len(set(old))", "", SET),
    (sets, " or self._chain(seen, self.sizes)", "", SET),
    (sets, "(place_in(self.values, elements[owners > 0]) < 0).any()", "False", SET),
    (sets, "self.is_first & ", "", SET),
    (sets, " & (stages[self.adds] > 0)", "", FILLED_SET),
    (stages, "times >= prefix.ends[places]", ":0", SET),
    (lists, "holders[~fits]", "holders[:0]", FILLED_LIST),
    (lists, "minlength=len(lists)) < sizes", "minlength=len(lists)) < 0", LIST),
]
"""A module, a text in it, a wrong replacement, and the model that shows it (None: ``crowded``)."""


@pytest.mark.soak
@pytest.mark.parametrize(("module", "right", "wrong", "name"), MUTATIONS)
def test_a_broken_condition_is_noticed(
    module: ModuleType, right: str, wrong: str, name: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = inspect.getsource(module)
    assert source.count(right) == 1, "the code has changed, so update the mutation"
    broken = {"__name__": module.__name__}
    exec(compile(source.replace(right, wrong), "broken", "exec"), broken)
    for item, code in broken.items():
        for user in (lists, orphans, queues, sets):
            if getattr(code, "__module__", None) == module.__name__ and hasattr(user, item):
                monkeypatch.setattr(user, item, code)

    def is_noticed(seed: int) -> bool:
        if name is None:
            return has_order(crowded(seed)) is (fewest_displaced(crowded(seed)) is None)
        model = parse_model(name)
        assert model.monitor is not None
        monitor = getattr(inspect.getmodule(model.monitor), model.monitor.__name__)
        try:
            return wrong_prefix(trial(name, seed), replace(model, monitor=monitor)) is not None
        except (IndexError, ValueError):
            return True

    assert any(map(is_noticed, range(4_000)))
