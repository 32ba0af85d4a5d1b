"""Tests the oracle of isolation levels on known histories, and the checker against the oracle."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import replace
from itertools import permutations

import pytest

from harness.checker.checks.isolation import IsolationCheck
from harness.core.operations import History
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from tests.oracles.fuzz_transactions import Tally, describe, differences, random_case, verdicts
from tests.oracles.transaction_oracle import LEVELS, REGISTER_LEVELS, SESSION, Oracle, implied_by
from tests.oracles.transaction_proofs import flaws
from tests.support.recorded import read_text

ALL = LEVELS + REGISTER_LEVELS
STRICT, SERIAL, REPEATABLE = "strict-serializable", "serializable", "repeatable-read"
SNAPSHOT, COMMITTED = "snapshot-isolation", "read-committed"

SMALLEST = {
    "no anomaly": (["0 [:w :x 1]", "1 [:r :x 1]"], [STRICT]),
    "stale read": (["0 [:w :x 1]", "1 [:r :x nil]"], [SESSION + SERIAL]),
    "missed own write": (["0 [:w :x 1]", "0 [:r :x nil]"], [SERIAL, SESSION + COMMITTED]),
    "read of a later own write": (["0 [:r :x 1]", "0 [:w :x 1]"], [SERIAL]),
    "write skew": (["0 [:r :x nil] [:w :y 1]", "1 [:r :y nil] [:w :x 1]"], [SESSION + SNAPSHOT]),
    "lost update": (["0 [:r :x nil] [:w :x 1]", "1 [:r :x nil] [:w :x 2]"], ["prefix"]),
    "long fork": (
        ["0 [:w :x 1]", "0 [:r :y nil]", "1 [:w :y 1]", "1 [:r :x nil]"],
        ["causal", SERIAL],
    ),
    "effect without its cause": (
        ["0 [:w :x 1]", "1 [:r :x 1] [:w :y 1]", "2 [:r :y 1] [:r :x nil]"],
        ["read-atomic", SESSION + COMMITTED],
    ),
    "fractured read": (["0 [:w :x 1] [:w :y 1]", "1 [:r :x 1] [:r :y nil]"], [SESSION + COMMITTED]),
    "circular information": (["0 [:w :x 1] [:r :y 1]", "1 [:w :y 1] [:r :x 1]"], []),
    "phantom": (
        ["0 [:insert :x 1]", "1 [:rp :true {}] [:rp :true {:x 1}]"],
        [SESSION + REPEATABLE],
    ),
    "write skew by predicate": (
        ["0 [:rp :true {}] [:insert :x 1]", "1 [:rp :true {}] [:insert :y 1]"],
        [SESSION + REPEATABLE, SESSION + SNAPSHOT],
    ),
    "missed row that changes later": (
        ["0 [:insert :x 1]", "0 [:rp [:= 1] {}]", "0 [:w :x 2]"],
        [SERIAL, SESSION + REPEATABLE],
    ),
    "append to an unseen element": (
        ["0 [:append :x 1]", "1 [:r :x nil] [:append :x 2] [:r :x [1 2]]"],
        [SESSION + COMMITTED],
    ),
    "aborted read": (["0 fail [:append :x 1]", "1 [:r :x [1]]"], []),
    "late unknown write": (["0 info [:w :x 1]", "0 [:r :x nil]", "0 [:r :x 1]"], [STRICT]),
    "unknown write before its call": (["0 [:r :x 1]", "1 info [:w :x 1]"], [SESSION + SERIAL]),
}
"""Transactions that run one after the other, and the strongest levels that they satisfy.

Each transaction has its process, its outcome unless it committed, and its steps.
"""


def example(name: str) -> tuple[str, History, dict[str, bool]]:
    """The model and the history of an example, and whether each of its levels holds."""
    transactions, strongest = SMALLEST[name]
    text = ""
    for it in transactions:
        process, outcome, steps = re.split(r" (fail|info)? ?", it, maxsplit=1)
        text += f"[{process} :invoke :txn [{steps}]] [{process} :{outcome or 'ok'} :txn [{steps}]]"
    model = "list-append" if ":append" in text else "rw-register"
    model = "closed-predicate" if ":rp" in text else model
    holding = set().union(*map(implied_by, strongest))
    levels = ALL if model == "rw-register" else LEVELS
    return (
        model,
        read_text(text, name, "edn").history,
        {level: level in holding for level in levels},
    )


@pytest.mark.parametrize("name", SMALLEST)
def test_the_smallest_histories(name: str) -> None:
    model, history, expected = example(name)
    assert {level: Oracle(history.operations).holds(level) for level in expected} == expected
    found = verdicts(history, model, [*expected])
    for level, holds in expected.items():
        assert found[level] is (Verdict.VALID if holds else Verdict.INVALID), level


def test_the_smallest_histories_separate_each_pair_of_levels() -> None:
    tables = [example(name)[2] for name in SMALLEST]
    for one, other in permutations(ALL, 2):
        # Repeatable read differs from serializable only by predicates, which these levels lack.
        if other in implied_by(one) or (REPEATABLE in one and other in REGISTER_LEVELS):
            continue
        assert any(it.get(one) and it.get(other) is False for it in tables), (one, other)


def test_equal_times_are_concurrent() -> None:
    write, read = example("stale read")[1].operations
    assert Oracle([replace(write, end=read.start), read]).holds(STRICT)


def test_the_levels_of_the_oracle_imply_each_other() -> None:
    for number in range(300):
        case = random_case(f"implied/{number}")
        oracle = Oracle(case.history.operations)
        assert {level: oracle.holds(level) for level in case.truth} == case.truth


def test_a_wrong_proof_is_noticed() -> None:
    model, history, _ = example("write skew")
    (anomaly,) = IsolationCheck(SERIAL).check(Evidence(history, model=model), Limits()).anomalies
    first, second = anomaly.cycle
    assert not [*flaws(anomaly, SERIAL, history.operations)]
    for wrong, words in (
        (replace(anomaly, kind="G1c"), "the edges are those of G2-item"),
        (replace(anomaly, cycle=(first,)), "broken"),
        (replace(anomaly, cycle=(first, replace(second, key=first.key))), "does not show"),
        (replace(anomaly, cycle=(), transactions=anomaly.transactions[:1]), "alone satisfy"),
    ):
        assert words in " ".join(flaws(wrong, SERIAL, history.operations))


@pytest.mark.parametrize(
    "steps",
    [
        "[:append :y 1] [:r :x nil] [:r :x [9]]",
        "[:insert :y 1] [:rp [:= 2] {:x 9}]",
    ],
)
def test_a_proof_keeps_a_value_without_a_writer(steps: str) -> None:
    history = read_text(f"[0 :invoke :txn [{steps}]] [0 :ok :txn [{steps}]]", "", "edn").history
    anomalies = IsolationCheck(SERIAL).check(Evidence(history), Limits()).anomalies
    assert len(anomalies) == 2
    assert not [flaw for it in anomalies for flaw in flaws(it, SERIAL, history.operations)]


@pytest.mark.parametrize("seed", ["1/267", "1/26193", "1/27328"])
def test_a_shrunk_proof_still_violates_the_promise(seed: str) -> None:
    assert not [*differences(random_case(seed), Counter())]


def test_the_checker_agrees_with_the_oracle() -> None:
    tally: Tally = Counter()
    for number in range(600):
        case = random_case(f"test/{number}")
        wrong = [*differences(case, tally)]
        assert not wrong, describe(case, wrong)
    for level in ALL:
        decided = tally[level, Verdict.VALID], tally[level, Verdict.INVALID]
        assert min(decided) > 20 + 10 * tally[level, Verdict.UNKNOWN], level
