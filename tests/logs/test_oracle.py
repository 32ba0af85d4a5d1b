"""Compares the check with a search for logs that explain a history. They share no code."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations, product
from random import Random
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from harness.checker.logs.check import LogCheck
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from tests.support.properties import FEW_EXAMPLES

KEYS = "aab"
Stored = list[tuple[str, int, int, Operation]]
"""The key, value, offset and sender of each record, in the order of the sends."""


def random_history(rng: Random) -> list[Any]:
    """Calls of a correct log that do not overlap. Then up to two of them are changed."""
    made: list[Any] = []
    log: list[tuple[str, int, int]] = []
    value = offset = 0
    for index in range(rng.randint(2, 8)):
        outcome, process = Outcome.OK, rng.randrange(2)
        result: Any
        if value < 4 and rng.random() < 0.5:
            outcome, new = rng.choice([*Outcome, Outcome.OK, Outcome.OK]), []
            for _ in range(rng.randint(1, 2)):
                new.append((rng.choice(KEYS), value := value + 1, offset))
                offset += rng.randint(1, 2)
            applied = outcome is Outcome.OK or (outcome is Outcome.INFO and rng.random() < 0.5)
            log += new * applied
            call = Call("transact", None, tuple(("send", key, it) for key, it, _ in new))
            result = tuple(at for _, _, at in new) if outcome is Outcome.OK else None
        else:
            call = Call("poll", key := rng.choice(KEYS), start := rng.choice([0, 0, 1, 2, 3]))
            result = tuple((at, it) for k, it, at in log if k == key and at >= start)
            result, process = result[: rng.randint(0, 6)], process + FIRST_FINAL * (index == 7)
        end = None if outcome is Outcome.INFO else 2 * index + 1
        made.append(Operation(index, process, call, outcome, 2 * index, end, result))
    for place in rng.sample(range(len(made)), rng.randint(0, 2)):
        made[place] = changed(made[place], rng)
    return made


def changed(it: Any, rng: Random) -> Any:
    if it.call.f == "transact":
        if it.result and rng.random() < 0.7:
            return replace(it, result=tuple(rng.randrange(6) for _ in it.result))
        return replace(it, outcome=Outcome.FAIL, result=None, end=it.start + 1)
    old, more = it.result, (rng.randrange(6), rng.randint(1, 4))
    choices = old[1:], old[::2], old[::-1], (*old, more), (*old, *old[-1:]), (more, *old[1:])
    return replace(it, result=rng.choice(choices))


def possible_logs(history: list[Any]) -> Iterator[Stored]:
    """An unanswered transaction may be absent, and each of its records may be anywhere.

    The check knows no place for a record that no poll has returned, and calls it unread. So such a
    record is left out here.
    """
    polled = {(it.call.key, *got) for it in history if it.call.f == "poll" for got in it.result}
    choices: list[Stored] = []
    for it in (it for it in history if it.call.f == "transact" and it.outcome is not Outcome.FAIL):
        for place, (_, key, value) in enumerate(it.call.value):
            seen = [at for at in range(12) if (key, at, value) in polled]
            if offsets := [it.result[place]] if it.result else seen:
                choices.append([(key, value, at, it) for at in offsets])
    return map(list, product(*choices))


def explains(stored: Stored, history: list[Any]) -> bool:
    for (key, _, at, one), (other_key, _, later, other) in combinations(stored, 2):
        ordered = one is other or one.outcome is Outcome.OK
        if key == other_key and (at == later or (ordered and at > later)):
            return False
    for it in (it for it in history if it.call.f == "poll"):
        rest = sorted(
            (at, value if sender.start < it.end else -1)
            for key, value, at, sender in stored
            if key == it.call.key and at >= it.call.value
        )
        if [*it.result] != rest[: len(it.result)]:
            return False
    return True


def compare(rng: Random) -> Verdict:
    history = random_history(rng)
    result = LogCheck().check(Evidence(History(history)), Limits())
    legal = any(explains(it, history) for it in possible_logs(history))
    assert (result.verdict is not Verdict.INVALID) == legal, (result.reason, history)
    if result.verdict is Verdict.VALID:
        got = {value for it in history if it.call.f == "poll" for _, value in it.result}
        for it in (it for it in history if it.call.f == "transact"):
            sent = {value for _, _, value in it.call.value}
            assert sent <= got or (it.outcome is not Outcome.OK and not sent & got)
    return result.verdict


@FEW_EXAMPLES
@given(st.integers(0, 10**9))
def test_there_is_a_violation_exactly_if_no_log_explains_the_history(seed: int) -> None:
    rng = Random(seed)
    assert {compare(rng) for _ in range(250)} == {*Verdict}
