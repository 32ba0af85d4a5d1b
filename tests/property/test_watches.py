"""Compares the check of watches with an oracle, on correct and on damaged histories."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.checks.watches import WatchCheck
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from harness.reports.sequence import lines
from tests.oracles.watch_oracle import listener_is_legal, watches_are_legal
from tests.support.marks import in_soak


def damaged(rng: Random, events: list[Any]) -> list[Any]:
    events = [*events]
    if events and rng.random() < 0.3:
        one, other = rng.randrange(len(events)), rng.randrange(len(events))
        (at, value), (other_at, other_value) = events[one], events[other]
        match rng.randrange(5):
            case 0:
                del events[one]
            case 1:
                events.insert(other, events[one])
            case 2:
                events[one], events[other] = events[other], events[one]
            case 3:
                events[one], events[other] = (at, other_value), (other_at, value)
            case _:
                events[one] = at, rng.choice([None, 1, 2, 3, 9])
    return events


def history(rng: Random, f: str, deletes: float, overlap: int) -> list[Operation]:
    """Change n takes effect at the time 100 + 10n, with the revision 10n."""
    made, log = [], []
    for number in range(1, rng.randint(2, 6)):
        call = Call("delete", "k") if rng.random() < deletes else Call("write", "k", number)
        outcome = rng.choice([Outcome.OK] * 6 + [Outcome.FAIL] + [Outcome.INFO] * bool(overlap))
        start, end = (100 + 10 * number + it * 5 * rng.randint(0, overlap) for it in (-1, 1))
        made.append(
            Operation(0, number, call, outcome, start, None if outcome is Outcome.INFO else end)
        )
        if rng.random() < {Outcome.OK: 0.9, Outcome.INFO: 0.5, Outcome.FAIL: 0.1}[outcome]:
            log.append((10 * number, call.value))
    log, reached = damaged(rng, log), 0
    for now in sorted(rng.sample(range(10, 80, 5), rng.randint(1, 3))):
        after = rng.choice([0, 0, 10, 20, 30]) if f == "watch" else reached
        events = damaged(rng, [it for it in log if after < it[0] <= now])
        call, reached = Call(f, "k", after if f == "watch" else None), now
        result = tuple(events if f == "watch" else (it for _, it in events))
        made.append(Operation(0, 0, call, Outcome.OK, 99 + now, 100 + now, result))
    made.sort(key=lambda it: it.start)
    return [replace(it, index=index) for index, it in enumerate(made)]


def compare(seed: int, f: str, deletes: float, overlap: int) -> tuple[bool, bool]:
    """Whether the check and the oracle find a violation."""
    operations = history(Random(seed), f, deletes, overlap)
    result = WatchCheck().check(Evidence(History(operations)), Limits())
    assert all("✕" in "".join(lines(it)) for it in result.anomalies)
    legal = (watches_are_legal if f == "watch" else listener_is_legal)(operations)
    return result.verdict is Verdict.INVALID, not legal


@pytest.mark.parametrize("f", ["watch", "listen"])
@pytest.mark.parametrize(("deletes", "overlap"), [(0, 3), (0.4, 0), (0.4, 3)])
@given(seed=st.integers(0, 2**32))
def test_the_check_agrees_with_the_oracle(f: str, deletes: float, overlap: int, seed: int) -> None:
    found, wrong = compare(seed, f, deletes, overlap)
    assert found == wrong


@pytest.mark.parametrize("f", ["watch", "listen"])
@pytest.mark.parametrize("count", [1000, in_soak(15_000)])
def test_violations_with_deletes_are_found(f: str, count: int) -> None:
    verdicts = {compare(seed, f, 0.4, seed % 4) for seed in range(count)}
    assert verdicts == {(False, False), (True, True)}
