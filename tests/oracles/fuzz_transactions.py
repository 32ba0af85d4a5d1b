"""Compares the checker of isolation levels with a search over all commit orders.

    python -m tests.oracles.fuzz_transactions --count 200000 [--seed 1]

On a part of the histories, it also verifies the proofs of the anomalies, and that other names for
keys and processes change no verdict. It prints the first histories with a difference, and how often
each level was valid, invalid and unknown.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any, TypeAlias

from harness.checker.checks.isolation import IsolationCheck
from harness.checker.transactions.analysis import analyse
from harness.core.operations import History, Operation
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from tests.oracles.random_transactions import MODELS, random_history
from tests.oracles.transaction_oracle import LEVELS, REGISTER_LEVELS, Oracle, steps_of
from tests.oracles.transaction_proofs import flaws

Tally: TypeAlias = Counter[tuple[str, Verdict]]
"""How often each level got each verdict."""

_DRAWS = 4
"""How often a history is drawn again, at most, to get one on which the levels differ."""
_THOROUGH = 0.25
"""The share of the histories whose proofs and renamed copies are checked too."""


@dataclass(frozen=True, slots=True)
class Case:
    """A history, and for each level whether it holds according to the oracle."""

    seed: str
    model: str
    history: History
    truth: Mapping[str, bool]


def random_case(seed: str, size: int = 6) -> Case:
    """A random history. Those on which the levels differ are more likely."""
    for draw in range(_DRAWS):
        kind, history = random_history(f"{seed}/{draw}", size)
        names = LEVELS + (REGISTER_LEVELS if MODELS[kind] == "rw-register" else ())
        truth = Oracle(history.operations).levels(names)
        if len({*truth.values()}) > 1 or (not draw and not any(truth.values())):
            break
    return Case(seed, MODELS[kind], history, truth)


def verdicts(history: History, model: str, levels: Sequence[str]) -> dict[str, Verdict]:
    """The checker's verdict for each level. It decides some levels only if they are promised."""
    found: dict[str, Verdict] = {}
    for level in levels:
        if level not in found:
            found = {**analyse(history, level, model=model).levels, **found}
    return found


def differences(case: Case, tally: Tally) -> Iterator[str]:
    """What the checker gets wrong. Adds its verdicts to ``tally``."""
    found = verdicts(case.history, case.model, [*case.truth])
    for level, holds in case.truth.items():
        tally[level, found[level]] += 1
        # A read that finds no row may not show whether an unanswered change has committed.
        if found[level] is Verdict.UNKNOWN and case.model == "closed-predicate":
            continue
        if found[level] is not (Verdict.VALID if holds else Verdict.INVALID):
            yield f"{level}: only the checker says {found[level].name}"
    if case.truth["read-committed"] and found.get("read-uncommitted") is Verdict.INVALID:
        yield "read-uncommitted: it is violated, but read-committed holds"
    rng = Random(case.seed)
    if rng.random() >= _THOROUGH:
        return
    if verdicts(_renamed(case.history, rng), case.model, [*case.truth]) != found:
        yield "other names for keys and processes change a verdict"
    if violated := [level for level in case.truth if found[level] is Verdict.INVALID]:
        yield from _wrong_proofs(case, rng.choice(violated))


def _wrong_proofs(case: Case, level: str) -> Iterator[str]:
    result = IsolationCheck(level).check(Evidence(case.history, model=case.model), Limits())
    if result.verdict is not Verdict.INVALID or not result.anomalies:
        yield f"{level}: the check says {result.verdict.name}, or has no anomaly"
    for anomaly in result.anomalies:
        for flaw in flaws(anomaly, level, case.history.operations):
            shown = [(it.index, it.steps) for it in anomaly.transactions]
            yield f"{level}: {anomaly.kind}: {flaw}\n    shown: {shown}"


def _renamed(history: History, rng: Random) -> History:
    keys = rng.sample(["a", "b", 7, -1], 3)
    processes = rng.sample(range(100), len(history))

    def step(kind: str, key: Any, value: Any) -> Any:
        if kind != "rp":
            return kind, keys[key], value
        return kind, key, value and tuple((keys[name], found) for name, found in value)

    def renamed(steps: Any) -> Any:
        return steps and tuple(step(*it) for it in steps)

    def operation(it: Operation) -> Operation:
        call = replace(it.call, value=renamed(it.call.value))
        return replace(it, process=processes[it.process], call=call, result=renamed(it.result))

    return History(tuple(map(operation, history.operations)))


def describe(case: Case, wrong: Sequence[str]) -> str:
    """The differences with their history, as text."""
    lines = [
        f"{it.index}: process {it.process}, {it.start} to {it.end}, {it.outcome.value} "
        f"{it.call.f} {steps_of(it)}"
        for it in case.history.operations
    ]
    return "\n  ".join([f"seed {case.seed}, {case.model}", *wrong, *lines])


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the comparison. The exit code is 1 if there is a difference."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=20_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--size", type=int, default=6, help="the most transactions in a history")
    parser.add_argument("--show", type=int, default=3, help="how many histories to print")
    options = parser.parse_args(arguments)
    tally: Tally = Counter()
    failed = 0
    for number in range(options.count):
        case = random_case(f"{options.seed}/{number}", options.size)
        if wrong := [*differences(case, tally)]:
            failed += 1
            if failed <= options.show:
                print(describe(case, wrong), flush=True)
    shown = Verdict.VALID, Verdict.INVALID, Verdict.UNKNOWN
    print(f"{'':35}", *(f"{it.name.lower():>8}" for it in shown))
    for level in LEVELS + REGISTER_LEVELS:
        print(f"{level:35}", *(f"{tally[level, it]:8}" for it in shown))
    print(f"{options.count} histories, {failed} with a difference")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
