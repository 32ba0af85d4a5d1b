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
from harness.checker.search import antichain, engines, moves, windows
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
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
    module: ModuleType = moves


MUTATIONS = [
    Mutation(
        "1: an observer counts only while it is open",
        "due & allowed & opened",
        "due & allowed",
        module=antichain,
    ),
    Mutation(
        "2: a free operation that returns may also take effect now",
        "may_be_absorbed = False",
        "may_be_absorbed = possible = 0",
    ),
    Mutation("2: only a blind write absorbs", "if kind == WRITE else due", "if True else due"),
    Mutation(
        "2: only total operations are absorbed",
        "~(window.total & opened)",
        "~(window.changes & opened)",
    ),
    Mutation("3: a spare takes effect at most once", "else used | one", "else used"),
    Mutation(
        "3: operations with one effect in order of return",
        "return best & -best",
        "return 1 << best.bit_length() >> 1",
        "mutex",
        first_seed=1100,
    ),
    Mutation("4: what is due counts", "other_due & ~due or ", "", module=antichain),
    Mutation("4: what is left counts", "left & ~other_left or ", "", "kv", module=antichain),
    Mutation(
        "5: a step that allows an observer is useful",
        "due & (expecting & window.reads ^ window.refusals) or ",
        "",
    ),
    Mutation(
        "5: a step that enables a cas is useful",
        " or left & expecting & window.cas",
        "",
    ),
    Mutation(
        "5: a step that enables another one is useful",
        "if following and not",
        "if False and not",
        "kv",
    ),
    Mutation("5: a cas is never useless", " or not one & masks.total", ""),
    Mutation(
        "5: an observer between two commuting steps counts",
        "(due | left) & ~window.total or",
        "left & ~window.total or",
        "set",
    ),
    Mutation(
        "a local proof lets the operations beside its anchor take effect after it",
        "left = window.changes >> first_open << first_open & ~own",
        "left = window.changes & ~window.called[place]",
        module=antichain,
    ),
]


def mutate(monkeypatch: pytest.MonkeyPatch, mutation: Mutation) -> None:
    """Breaks one rule of the search, and makes short histories need windows and local proofs."""
    copies = {}
    for module in (moves, antichain):
        source = Path(module.__file__).read_text()
        if module is mutation.module:
            assert mutation.right in source, "the code has changed, so change the mutation"
            source = source.replace(mutation.right, mutation.wrong)
        copies[module] = copy = ModuleType(module.__name__)
        monkeypatch.setitem(sys.modules, module.__name__, copy)
        exec(compile(source, module.__file__, "exec"), copy.__dict__)
    copies[antichain].PATIENCE = 1
    monkeypatch.setattr(windows, "SIZE", 8)
    monkeypatch.setattr(engines, "search", copies[antichain].search)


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


def is_noticed(model: Model, name: str, first: int = 0, seeds: int = SEEDS) -> bool:
    """Whether the search gives a wrong verdict or an illegal order for some random history.

    An order is verified step by step. If there is none, another algorithm must not find one either.
    Histories are left out if one of the two algorithms needs too much time for them.
    """
    limits = Limits(time_s=1.0)
    unchanged = parse_model(name)
    for seed in range(first, first + seeds):
        history = random_trial(seed, name)
        try:
            answer = judge(None, history.operations, model, Budget(limits), Engine.SEARCH)
        except (ValueError, IndexError):
            return True  # an operation fits nowhere in the order
        if answer.witness is not None:
            if verify_witness(history, unchanged, {None: answer.witness}):
                return True
        elif not answer.limit:  # A limit does not depend on the rules.
            second = judge(None, history.operations, unchanged, Budget(limits), Engine.WGL)
            if second.witness is not None:
                return True
    return False


@pytest.mark.soak
@pytest.mark.parametrize("mutation", MUTATIONS, ids=[item.rule for item in MUTATIONS])
def test_a_broken_rule_is_noticed(monkeypatch: pytest.MonkeyPatch, mutation: Mutation) -> None:
    mutate(monkeypatch, mutation)
    assert is_noticed(parse_model(mutation.model), mutation.model, mutation.first_seed)


Calls = list[tuple[str, Value, int, int | None, Value]]
NEEDED: list[tuple[Mutation, Calls]] = [
    (
        # The first read may have observed the unanswered write or the cas. Only one of these
        # choices leaves the other operation for the second read.
        Mutation(
            "4: a configuration with another unanswered operation does not dominate",
            " or other_used & ~used",
            "",
            module=antichain,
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
            "same & ~due if is_free else same",
            "same",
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
    assert judge(None, operations, model, Budget(Limits()), Engine.SEARCH).witness is not None
    mutate(monkeypatch, mutation)
    assert judge(None, operations, model, Budget(Limits()), Engine.SEARCH).witness is None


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
