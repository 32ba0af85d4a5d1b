"""Compares the checker with a search over all orders, on small random histories of every model."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from hypothesis import assume, given

from harness.checker import check, parse_model
from harness.checker.explain.possible_states import UNCLEAR
from harness.checker.model import Action, Choice, Kind, Model, Refused, Shape, State
from harness.checker.search.problem import to_problem
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import (
    EXTRA,
    SUBJECTS,
    CallGenerator,
    arbitrary,
    disagreement,
    linearizable,
    successors,
    undeclared,
)
from tests.support.marks import every
from tests.support.properties import FEW_EXAMPLES, ONLY_VIOLATIONS, randoms

pytestmark = pytest.mark.slow

ALL = [*SUBJECTS.values(), *EXTRA]
NAMES = [f"{number}-{subject.model}" for number, subject in enumerate(ALL)]


@pytest.mark.parametrize("subject", ALL, ids=NAMES)
@given(rng=randoms)
def test_every_engine_agrees_with_the_exhaustive_search(
    subject: CallGenerator, rng: random.Random
) -> None:
    history = arbitrary(rng, subject, 8)
    assert disagreement(history, parse_model(subject.model)) is None


def test_a_stale_read_is_explained_without_an_impossible_read_before_it() -> None:
    history = History(
        (
            Operation(0, 0, Call("write", None, 11), Outcome.OK, 0, 0),
            Operation(1, 1, Call("read", None, None), Outcome.OK, 0, 0, 1),
            Operation(2, 2, Call("cas", None, (0, 1)), Outcome.INFO, 0, None),
            Operation(3, 0, Call("read", None, None), Outcome.OK, 1, 1, None),
        )
    )
    model = parse_model("cas-register")
    result = check(history, model)
    assert (result.anomalies[0].culprit, result.partial) == (3, {None: (0,)})
    assert disagreement(history, model) is None


@pytest.mark.parametrize("subject", every(3, ALL), ids=NAMES)
@FEW_EXAMPLES
@given(rng=randoms)
def test_verdicts_do_not_depend_on_declarations(subject: CallGenerator, rng: random.Random) -> None:
    history = arbitrary(rng, subject, 7)
    assert disagreement(history, undeclared(parse_model(subject.model))) is None


@pytest.mark.parametrize("subject", ALL, ids=NAMES)
@given(rng=randoms)
def test_declared_shapes_agree_with_step(subject: CallGenerator, rng: random.Random) -> None:
    model = parse_model(subject.model)
    actions = [
        action
        for operation in arbitrary(rng, subject, 12).operations
        if (action := model.action(operation)) is not None
    ]
    project = model.project(actions)
    states: set[State] = {project(model.init)}
    for _ in range(3):
        for state in list(states):
            for action in rng.sample(actions, min(4, len(actions))):
                assert_shape(model, state, action)
                states.update(map(project, successors(model, state, action)))


def assert_shape(model: Model, state: State, action: Action) -> None:
    """Checks what a model declares about an action, for example that it only reads.

    In the given state, the function ``step`` must behave as declared.
    """
    shape = model.shape(action)
    after = model.step(state, action)
    match shape:
        case None | Shape(kind=Kind.OTHER):
            pass
        case Shape(kind=Kind.IDLE):
            assert after == state
        case Shape(kind=Kind.READ):
            assert (after == state) if state == shape.at else isinstance(after, Refused)
        case Shape(kind=Kind.READ_OTHER):
            assert (after == state) if state != shape.at else isinstance(after, Refused)
        case Shape(kind=Kind.QUERY):
            assert isinstance(after, Refused) or after == state
        case Shape(kind=Kind.WRITE):
            assert after == shape.to
        case Shape(kind=Kind.UPDATE):
            assert not isinstance(after, Refused | Choice)
        case Shape(kind=Kind.CAS):
            assert (after == shape.to) if state == shape.at else isinstance(after, Refused)


@pytest.mark.parametrize("name", ["set", "counter", "unordered-queue"])
@given(rng=randoms)
def test_declared_total_operations_commute(name: str, rng: random.Random) -> None:
    model = parse_model(name)
    assert model.commutes
    history = arbitrary(rng, SUBJECTS[name], 12)
    actions = [known for item in history.operations if (known := model.action(item)) is not None]
    total = [known for known in actions if model.shape(known) == Shape(Kind.UPDATE)]
    states = {model.init}
    for action in actions[:6]:
        states |= {after for state in states for after in successors(model, state, action)}
    for state in sorted(states, key=repr)[:20]:
        for one in total[:5]:
            for other in total[:5]:
                (first,), (second,) = successors(model, state, one), successors(model, state, other)
                assert successors(model, first, other) == successors(model, second, one)


@pytest.mark.parametrize("subject", ALL, ids=NAMES)
@ONLY_VIOLATIONS
@given(rng=randoms)
def test_the_culprit_is_the_first_operation_that_cannot_return(
    subject: CallGenerator, rng: random.Random
) -> None:
    model = parse_model(subject.model)
    history = arbitrary(rng, subject, 8)
    result = check(history, model, explain=False)  # An explanation prefers the worst stale read.
    assume(result.verdict is Verdict.INVALID)
    culprit = by_index(history, result.anomalies[0].culprit)
    part = called_by_the_end_of(culprit, history)
    assert not linearizable(part, model, until=culprit)
    before = [item for item in part if item.index != culprit.index]
    assert linearizable(before, model, until=culprit)


@pytest.mark.parametrize("name", ["register", "cas-register", "counter"])
@ONLY_VIOLATIONS
@given(rng=randoms)
def test_legal_results_are_those_with_a_legal_order(name: str, rng: random.Random) -> None:
    model = parse_model(name)
    history = arbitrary(rng, SUBJECTS[name], 8)
    result = check(history, model)
    assume(result.anomalies)
    for anomaly in result.anomalies:
        culprit = by_index(history, anomaly.culprit)
        assume(culprit.call.f == "read")
        # The worst stale read may follow another violation, and then no result has a legal order.
        assume(anomaly.culprit == check(history, model, explain=False).anomalies[0].culprit)
        part = called_by_the_end_of(culprit, history)
        legal = {
            "nil" if value is None else str(value)
            for value in (range(30) if name == "counter" else [None, *range(30)])
            if linearizable(
                [replace(item, result=value) if item is culprit else item for item in part],
                model,
                until=culprit,
            )
        }
        assert set(anomaly.legal) == legal or (anomaly.legal == UNCLEAR and len(legal) > 6)
        assert anomaly.lane[-1].end == culprit.end
        assert culprit.result not in legal


def by_index(history: History, index: int | None) -> Operation:
    return next(item for item in history.operations if item.index == index)


def called_by_the_end_of(culprit: Operation, history: History) -> list[Operation]:
    assert culprit.end is not None
    return [item for item in history.operations if item.start <= culprit.end]


@given(rng=randoms)
def test_the_worst_key_decides_the_verdict(rng: random.Random) -> None:
    model = parse_model("cas-register")
    parts = [arbitrary(rng, SUBJECTS["cas-register"], 5) for _ in range(3)]
    together: list[Operation] = []
    for key, part in enumerate(parts):
        together += [
            replace(item, index=item.index + 10 * key, call=replace(item.call, key=f"k{key}"))
            for item in part.operations
        ]
    verdicts = [check(part, model).verdict for part in parts]
    result = check(History(tuple(together)), model)
    assert result.verdict is max(verdicts)
    assert [anomaly.key for anomaly in result.anomalies if anomaly.key is None] == []


@given(rng=randoms)
def test_problems_keep_every_relevant_operation(rng: random.Random) -> None:
    model = parse_model("cas-register")
    history = arbitrary(rng, SUBJECTS["cas-register"], 12)
    problem = to_problem(history.operations, model)
    assert len(problem.events) == len(problem.operations) + sum(problem.returned)
    open_now: set[int] = set()
    for event in problem.events:
        if event & 1:
            open_now.remove(event >> 1)
        else:
            open_now.add(event >> 1)
    assert all(not problem.returned[place] for place in open_now)
