"""Tests the check of histories whose initial state is unknown.

The tests compare its result with a check that tries every possible initial state.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import chain, combinations

import pytest
from hypothesis import given

from harness.checker import check, parse_model, verify_witness
from harness.checker.model import State
from harness.checker.search.engines import ENGINES
from harness.core.operations import History, Operation, Outcome
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import EXTRA, SUBJECTS, CallGenerator, arbitrary, judge
from tests.support.marks import every
from tests.support.properties import randoms

pytestmark = pytest.mark.slow

AllStates = Callable[[Sequence[Operation]], Iterable[State]]
"""A function that returns all initial states that could change the verdict on a history."""


def _values(operations: Sequence[Operation]) -> set[State]:
    """Returns all values in the operations, also those inside pairs, and one that is new."""
    found: set[State] = {None, "fresh"}
    for operation in operations:
        found |= {operation.result, operation.call.value}
        if isinstance(operation.call.value, tuple):
            found |= set(operation.call.value)
    return found


def _texts(operations: Sequence[Operation]) -> set[State]:
    texts = [text for text in _values(operations) if isinstance(text, str)]
    return {None, ""} | {text[:length] for text in texts for length in range(len(text) + 1)}


def _lists(operations: Sequence[Operation]) -> set[State]:
    lists = [item.result for item in operations if isinstance(item.result, tuple)]
    return {()} | {known[:length] for known in lists for length in range(len(known) + 1)}


def _sets(operations: Sequence[Operation]) -> Iterable[State]:
    elements = {it for item in operations if isinstance(item.result, tuple) for it in item.result}
    sizes = range(len(elements) + 1)
    return map(frozenset, chain.from_iterable(combinations(elements, size) for size in sizes))


def _counts(operations: Sequence[Operation]) -> Iterable[State]:
    """Returns all first values of a counter. One that only grows does not begin below 0."""
    added = [it.call.value for it in operations if it.outcome is not Outcome.FAIL]
    grows = all(value is None or value >= 0 for value in added)  # type: ignore[operator]
    return range(0 if grows else -30, 30)


def _queues(operations: Sequence[Operation]) -> Iterable[State]:
    taken = [it.result for it in operations if it.call.f == "dequeue" and it.result is not None]
    sizes = range(len(taken) + 1)
    some = chain.from_iterable(combinations(taken, size) for size in sizes)
    return {tuple(sorted(elements, key=repr)) for elements in some}


def _locks(operations: Sequence[Operation]) -> set[State]:
    return {"free", "held"} | {f"held by process {item.process}" for item in operations}


def _subject(model: str, **changes: object) -> CallGenerator:
    return replace(SUBJECTS[model], **changes)  # type: ignore[arg-type]


CASES: Sequence[tuple[str, CallGenerator, Sequence[State], AllStates]] = (
    ("register", _subject("register"), (None, 0, 7), _values),
    ("cas-register", _subject("cas-register"), (None, 0, 7), _values),
    ("cas-register:read_nil=any", _subject("cas-register"), (None, 0, 7), _values),
    ("cas-register:failed_cas=observed", _subject("cas-register"), (None, 0, 7), _values),
    ("kv", _subject("kv"), (None, "a", "ba", "c"), _texts),
    ("kv-append", _subject("kv-append"), ((), (1,), (7, 0), (0, 0)), _lists),
    (
        "kv-append",
        EXTRA[1],
        ("", "a", "ba"),
        lambda operations: {text or () for text in _texts(operations)},
    ),
    ("set", _subject("set"), (frozenset(), frozenset({1}), frozenset({0, 7})), _sets),
    ("counter", _subject("counter"), (0, 5, -2), _counts),
    (
        "counter",
        replace(SUBJECTS["counter:initial=0"], model="counter"),
        (0, 5, -2),
        _counts,
    ),
    ("number", _subject("number"), (0, 5, -2), lambda _: range(-30, 30)),
    ("unordered-queue", _subject("unordered-queue"), ((), (1,), (0, 0, 7)), _queues),
    ("mutex", _subject("mutex"), ("free", "held"), _locks),
    ("owned-mutex", _subject("owned-mutex"), ("free", "held"), _locks),
)


def difference(
    history: History, name: str, all_states: AllStates, engines: Iterable[str]
) -> str | None:
    """Compares the checker with a search that tries every possible initial state.

    Returns the first difference, or None.
    """
    known = parse_model(name)
    states = all_states(history.operations)
    linearizable = any(judge(history, replace(known, init=state)) for state in states)
    model = parse_model(f"{name}{',' if ':' in name else ':'}initial=any")
    for engine in engines:
        result = check(history, model, engine=engine)
        if (result.verdict is Verdict.VALID) != linearizable:
            return f"{engine}: {result.verdict}, although {linearizable=}: {result.reason}"
        if linearizable:
            initial = replace(model, init=result.assumed.get(None, model.init))
            wrong = verify_witness(history, initial, result.witness)
            if wrong:
                return f"{engine}: {wrong}"
    return None


@pytest.mark.parametrize(
    ("name", "subject", "initial_states", "all_states"),
    every(2, CASES),
    ids=[f"{place}-{case[0]}" for place, case in enumerate(CASES)],
)
@given(rng=randoms)
def test_a_possible_initial_state_is_found(
    name: str,
    subject: CallGenerator,
    initial_states: Sequence[State],
    all_states: AllStates,
    rng: random.Random,
) -> None:
    history = arbitrary(rng, replace(subject, start=rng.choice(initial_states)), 7)
    assert difference(history, name, all_states, [*ENGINES]) is None
