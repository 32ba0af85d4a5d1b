"""Tests that every pruning rule is necessary.

The tests break one rule at a time, and expect a wrong result.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from types import ModuleType

import pytest

from harness.checker import parse_model, verify_witness
from harness.checker.checks.linearizability import judge
from harness.checker.model import UNSEEN, Model
from harness.checker.search import antichain
from harness.checker.search.antichain import search
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
from harness.checker.search.wgl import wgl
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from tests.oracles.fuzz_checker import SUBJECTS, disagreement, random_history

SEEDS = 1_000
"""The number of random histories that are tried for each broken rule.

At least one of them must get a wrong result. The first history has the seed ``first_seed`` of the
mutation.
"""


@dataclass(frozen=True)
class Mutation:
    """A pruning rule: its code, a wrong version of the code, and a model that needs the rule."""

    rule: str
    right: str
    wrong: str
    model: str = "cas-register"
    first_seed: int = 0


MUTATIONS = [
    Mutation(
        "1: an observer counts only where its state allows it",
        "if self._observers & bit and successors(state, classes[operation]):",
        "if self._observers & bit:",
    ),
    Mutation(
        "1: observers that the state allows are used when it is left",
        "used = one.used | self.allowed(state)",
        "used = one.used",
    ),
    Mutation(
        "2: a free operation that returns may also take effect now",
        "if not (one.used | allowed) & bit:",
        "if not (one.used | one.free | allowed) & bit:",
    ),
    Mutation("2: only a blind write absorbs", "if blind else one.free", "if True else one.free"),
    Mutation(
        "2: only total operations are absorbed",
        "self._total & ~used if blind",
        "self._open & ~self._observers & ~used if blind",
    ),
    Mutation(
        "3: an unanswered operation takes effect at most once",
        "yield operation, after, used | bit, free",
        "yield operation, after, used | (bit & ~self._unanswered), free",
    ),
    Mutation(
        "4: used operations must be the same",
        "(one.used ^ two.used | two.free) & ~one.free & others",
        "two.free & ~one.free & others",
    ),
    Mutation(
        "4: free is better than used",
        "(one.used ^ two.used | two.free) & ~one.free & others",
        "(one.used ^ two.used) & ~two.free & others",
    ),
    Mutation(
        "4: an observer that only the other has used counts",
        "two.used & ~one.used & unseen",
        "0",
    ),
    Mutation(
        "3: operations of one class in order of return",
        "return self.ends[entry[0]]",
        "return -self.ends[entry[0]]",
    ),
    Mutation(
        "5: a step that allows an observer is useful",
        "if self.allowed(after) & ~used:",
        "if False:",
    ),
    Mutation(
        "5: a step that enables another one is useful",
        "if following and not",
        "if False and not",
    ),
    Mutation(
        "5: a step that enables an append is useful",
        "forgotten = kind == Kind.UPDATE or self._unanswered & bit",
        "forgotten = True",
    ),
    Mutation(
        "5: a cas is never useless",
        "if kinds[classes[operation]] not in (Kind.WRITE, Kind.UPDATE):",
        "if False:",
    ),
    Mutation(
        "5: an observer between two commuting steps counts",
        "if kind != Kind.UPDATE:",
        "if kind > Kind.QUERY and kind != Kind.UPDATE:",
        "set",
    ),
    Mutation(
        "a greedy search without a result proves nothing",
        "    if dead is not None:\n        walk = Antichain(problem, budget)\n",
        "    if False:\n        walk = Antichain(problem, budget)\n",
    ),
]


def mutated(monkeypatch: pytest.MonkeyPatch, mutation: Mutation) -> Engine:
    """Returns the search with one broken rule."""
    assert antichain.__file__ is not None
    source = Path(antichain.__file__).read_text()
    assert mutation.right in source, "the code of the rule has changed, so change the mutation"
    copy = ModuleType(antichain.__name__)
    monkeypatch.setitem(sys.modules, antichain.__name__, copy)
    source = source.replace(mutation.right, mutation.wrong)
    exec(compile(source, antichain.__file__, "exec"), copy.__dict__)
    broken: Engine = copy.search
    return broken


def random_trial(seed: int, name: str) -> History:
    """Returns a random history of up to 21 operations, which is enough for every rule to matter."""
    return random_history(
        random.Random(seed),
        SUBJECTS[name],
        operations=6 + seed % 16,
        clients=2 + seed % 5,
        lost=(0, 0.2, 0.4)[seed % 3],
        lies=(0, 0.1, 0.2)[seed // 3 % 3],
    )


def is_noticed(
    model: Model, name: str, engine: Engine = search, first: int = 0, seeds: int = SEEDS
) -> bool:
    """Whether ``engine`` gives a wrong verdict or an illegal order for some random history.

    An order is verified step by step. If there is none, another algorithm must not find one either.
    Histories are left out if one of the two algorithms needs too much time for them.
    """
    limits = Limits(time_s=1.0)
    unchanged = parse_model(name)
    for seed in range(first, first + seeds):
        history = random_trial(seed, name)
        try:
            answer = judge(None, history.operations, model, Budget(limits), engine)
        except (ValueError, IndexError):
            return True  # an operation fits nowhere in the order
        if answer.witness is not None:
            if verify_witness(history, unchanged, {None: answer.witness}):
                return True
        elif not answer.limit:  # A limit does not depend on the rules.
            second = judge(None, history.operations, unchanged, Budget(limits), wgl)
            if second.witness is not None:
                return True
    return False


@pytest.mark.soak
@pytest.mark.parametrize("mutation", MUTATIONS, ids=[item.rule for item in MUTATIONS])
def test_a_broken_rule_is_noticed(monkeypatch: pytest.MonkeyPatch, mutation: Mutation) -> None:
    broken = mutated(monkeypatch, mutation)
    assert is_noticed(parse_model(mutation.model), mutation.model, broken, mutation.first_seed)


Calls = list[tuple[str, Value, int, int | None, Value]]
NEEDED: list[tuple[Mutation, Calls]] = [
    (
        # The first read may have observed the unanswered write or the cas. Only one of these
        # choices leaves the other operation for the second read.
        Mutation(
            "4: a configuration with another unanswered operation does not dominate",
            "| one.used & ~two.used & self._unanswered",
            "",
        ),
        [
            ("write", 0, 0, 1, None),
            ("write", 1, 2, None, None),
            ("cas", (0, 1), 2, None, None),
            ("read", None, 4, 5, 1),
            ("write", 5, 6, 7, None),
            ("read", None, 8, 9, 1),
        ],
    ),
    (
        Mutation(
            "3: if one operation may have been absorbed, the other is tried too",
            "not (tried[cls] and bit & ~one.free & ~self._unanswered)",
            "True",
            "kv",
        ),
        [
            ("append", "a", 0, 18, None),
            ("put", "b", 1, 2, None),
            ("append", "a", 3, 20, None),
            ("get", None, 4, 5, "ba"),
            ("get", None, 21, 22, "ba"),
        ],
    ),
]


@pytest.mark.parametrize(("mutation", "calls"), NEEDED, ids=[item[0].rule for item in NEEDED])
def test_a_rule_that_few_histories_need(
    monkeypatch: pytest.MonkeyPatch, mutation: Mutation, calls: Calls
) -> None:
    operations = [
        Operation(index, index, Call(f, None, value), outcome, start, end, result)
        for index, (f, value, start, end, result) in enumerate(calls)
        for outcome in (Outcome.INFO if end is None else Outcome.OK,)
    ]
    model = parse_model(mutation.model)
    broken = mutated(monkeypatch, mutation)
    assert judge(None, operations, model, Budget(Limits()), search).witness is not None
    assert judge(None, operations, model, Budget(Limits()), broken).witness is None


def test_an_unanswered_write_of_the_current_state_absorbs_an_update() -> None:
    calls: list[tuple[str, Value, int, int | None, Value]] = [
        ("append", 0, 0, 1, None),
        ("put", (0,), 0, None, None),
        ("append", 1, 4, 15, None),
        ("append", 0, 8, 13, None),
        ("read", None, 16, 22, (0, 0)),
    ]
    operations = tuple(
        Operation(index, index, Call(f, None, value), outcome, start, end, result)
        for index, (f, value, start, end, result) in enumerate(calls)
        for outcome in (Outcome.INFO if end is None else Outcome.OK,)
    )
    assert disagreement(History(operations), parse_model("kv-append")) is None


@pytest.mark.slow
def test_the_correct_rules_pass() -> None:
    for name in ("cas-register", "kv-append"):
        assert not is_noticed(parse_model(name), name, seeds=100)


PROJECTIONS: list[tuple[str, str, Callable[[Model], Model]]] = [
    (
        "values that an operation expects are not merged",
        "cas-register",
        lambda model: replace(model, project=lambda _: lambda _: UNSEEN),
    ),
    (
        "prefixes of a list that was read are not merged",
        "kv-append",
        lambda model: replace(
            model,
            project=lambda actions: (
                lambda state: state if any(action.result == state for action in actions) else UNSEEN
            ),
        ),
    ),
]


@pytest.mark.parametrize(("rule", "name", "broken"), PROJECTIONS, ids=[p[0] for p in PROJECTIONS])
def test_a_broken_projection_is_noticed(
    rule: str, name: str, broken: Callable[[Model], Model]
) -> None:
    assert is_noticed(broken(parse_model(name)), name), rule
