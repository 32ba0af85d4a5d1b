"""Compares the live checker, after every event, with the check that is made after a run."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import replace

import pytest
from hypothesis import given

from harness.checker import parse_model
from harness.checker.checks.linearizability import judge
from harness.checker.live import LiveCheck, LiveVerdict
from harness.checker.model import Model
from harness.checker.search.engines import Engine
from harness.checker.search.limits import Budget
from harness.checker.search.problem import partition
from harness.core.operations import Complete, Completion, Event, History, Invoke, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.verdict import Verdict
from tests.oracles.fuzz_checker import EXTRA, SUBJECTS, CallGenerator, arbitrary, undeclared
from tests.support.marks import every
from tests.support.pairing import pair
from tests.support.properties import randoms

pytestmark = pytest.mark.slow

ALL = [*SUBJECTS.values(), *EXTRA]
NAMES = [f"{number}-{subject.model}" for number, subject in enumerate(ALL)]


def as_events(history: History, rng: random.Random) -> list[Event]:
    """Returns the events of a history, in an order in which they could have been recorded.

    Calls with an unknown outcome get a late completion or none.
    """
    latest = max((item.end or item.start for item in history.operations), default=0)
    drafts: list[tuple[int, int, int, Operation]] = []
    for number, item in enumerate(history.operations):
        drafts.append((item.start, 2 * number, 0, item))
        if item.end is not None:
            drafts.append((item.end, 2 * number + 1, 1, item))
        elif rng.random() < 0.8:
            drafts.append((rng.randint(item.start, latest + 2), 2 * number + 1, 1, item))
    # At one instant a recorder may see a return before a call, so both orders occur.
    tiebreak = {draft[1] // 2: rng.random() for draft in drafts}
    drafts.sort(key=lambda draft: (draft[0], tiebreak[draft[1] // 2], draft[2]))
    events: list[Event] = []
    calls: dict[int, int] = {}
    for at_ns, _, ending, item in drafts:
        index = len(events)
        if ending:
            completion = Completion(item.outcome, item.result, item.error)
            events.append(Complete(index, calls[item.index], at_ns, completion))
        else:
            calls[item.index] = index
            events.append(Invoke(index, item.process, None, at_ns, item.call))
    return events


def culprit_after(events: Sequence[Event], model: Model) -> Operation | None:
    """Returns the operation that the check after a run reports as not linearizable.

    If several keys have such an operation, returns the one that ended first.
    """
    parts = partition(History(pair(events)), model)
    budget = Budget(Limits())
    judged = [judge(key, part, model, budget, Engine.SEARCH) for key, part in parts.items()]
    culprits = [item.culprit for item in judged if item.culprit is not None]
    return min(culprits, key=lambda item: (item.end or 0, item.index), default=None)


def culprit_so_far(events: Sequence[Event], model: Model) -> Operation | None:
    """Returns the operation that the live checker must report after these events.

    Operations that returned at the time of the last event are not reported yet. Another call may
    still start at this time, and would then overlap them.
    """
    now = events[-1].at_ns
    events_so_far = [
        replace(event, at_ns=now + 1) if event.at_ns == now and returns(event) else event
        for event in events
    ]
    culprit = culprit_after(events_so_far, model)
    return None if culprit is None or culprit.end == now + 1 else culprit


def assert_same_as_after_the_run(events: Sequence[Event], model: Model, live: LiveCheck) -> None:
    for number, event in enumerate(events, start=1):
        live.feed(event)
        assert_agrees(live.check(), culprit_so_far(events[:number], model))
    so_far = live.check(final=True)
    assert_agrees(so_far, culprit_after(events, model))
    assert so_far.checked == sum(isinstance(event, Complete) for event in events)


def assert_agrees(so_far: LiveVerdict, expected: Operation | None) -> None:
    assert so_far.violation == (None if expected is None else expected.index)
    assert so_far.verdict is (Verdict.VALID if expected is None else Verdict.INVALID)
    assert so_far.limit is None


def returns(event: Event) -> bool:
    return isinstance(event, Complete) and event.completion.outcome is not Outcome.INFO


@pytest.mark.parametrize("subject", every(5, ALL), ids=NAMES)
@given(rng=randoms)
def test_after_every_event_the_result_is_that_of_the_full_check(
    subject: CallGenerator, rng: random.Random
) -> None:
    model = parse_model(subject.model)
    if bare := rng.random() < 0.2:
        model = undeclared(model)
    events = as_events(arbitrary(rng, subject, 7 if bare else 14), rng)
    assert_same_as_after_the_run(events, model, LiveCheck(model))
