"""Checks whether the calls of each key are linearizable, with the application's model."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf

from harness.analysis.delta_debugging import minimize
from harness.checker.anomalies.results import SHOWN, counted
from harness.checker.application.keys import (
    before,
    clearest_first,
    keys_of,
    untested,
    violation,
)
from harness.checker.application.states import Snapshot, States
from harness.checker.explain.minimize import fails_at
from harness.checker.explain.possible_states import UNCLEAR, longest_order, possible_states
from harness.checker.model import action_of, replayed
from harness.checker.objects import Judged, judge
from harness.checker.search.engines import ENGINES
from harness.checker.search.limits import Budget, LimitReached
from harness.core.application import MODEL, Application
from harness.core.findings import UNLIKE_THE_MODEL
from harness.core.operations import Call, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Anomaly, CheckResult

ROUNDS = (("wgl", 0.1), ("auto", 0.5), ("wgl", 5.0), ("auto", inf))
"""The searches for a key, with their seconds. A hard key must not hide the violation of another.

A depth-first search comes first, because in many models each order leads to another state.
"""

EXPLAIN_S = 1.0


class ModelCheck:
    """Reports the first answer of each key that no order of the calls explains."""

    name = MODEL
    description = (
        "The model gives the same answers, in some order of the calls that keeps real time."
    )

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Raises UsageError if the model has a mistake."""
        app, keys = keys_of(evidence)
        keys = [_since_first_attempts(app, calls) for calls in keys]
        states, limits = States(app), limits.from_now()
        wrong, undecided = _search(states, keys, limits)
        wrong.sort(key=lambda it: len(it[1]))
        found = [_explained(states, *it, limits) for it in wrong[:SHOWN]]
        found += [_violation(*it) for it in wrong[SHOWN:]]
        done = (it for calls in keys for it in calls if it.outcome is Outcome.OK)
        answers = [it.result for it in done if it.call.f in states.functions]
        unknown = untested(evidence.history.operations)
        if undecided:
            unknown = (
                f"the search on {counted(len(undecided), 'key')} stopped at its limit of "
                f"{undecided[0].limit}. If the order of a list or dict in the model does not "
                "matter, use a set"
            )
        elif all(it is None for it in answers):
            unknown = unknown or "no call returned a result to compare with the model"
        return clearest_first(self.name, found, keys, len(answers), unknown)


def _since_first_attempts(app: Application, calls: Sequence[Operation]) -> list[Operation]:
    """Lets a repeated call begin with its first unanswered attempt, whose effect it may report."""
    began: dict[Call, int] = {}
    widened = []
    for made in calls:
        if made.outcome is Outcome.INFO and app.methods[made.call.f].retry:
            began.setdefault(made.call, made.start)
        widened.append(replace(made, start=began[made.call]) if made.call in began else made)
    return sorted(widened, key=lambda made: made.start)


def _search(
    states: States, keys: Sequence[Sequence[Operation]], limits: Limits
) -> tuple[list[tuple[Operation, list[Operation]]], list[Judged]]:
    """The wrong answers, each with the calls of its key before it, and the undecided keys."""
    model, left = states.model(), [Judged(None, it) for it in keys]
    for engine, seconds in ROUNDS:
        judged = [
            judge(None, it.operations, model, Budget(limits.at_most(seconds)), ENGINES[engine])
            for it in left
        ]
        left = [it for it in judged if it.limit]
        if wrong := [
            (it.culprit, before(it.culprit, it.operations)) for it in judged if it.culprit
        ]:
            break
    return wrong, left


def _explained(
    states: States, culprit: Operation, others: Sequence[Operation], limits: Limits
) -> Anomaly:
    """Leaves out needless calls, and finds the legal answers.

    Calls that can change the state always stay. Without one of them, a right answer may look wrong.
    """
    call, limits = culprit.call, limits.at_most(EXPLAIN_S).from_now()
    model = replace(states.model(), answer=lambda it: [str(states.answer(it, call.f, call.value))])
    calls = sorted([*others, culprit], key=lambda it: it.index)
    needed = {culprit.index, *(it.index for it in others if action_of(it) in states.changing)}
    kept = {it.index for it in calls} - needed

    def part(more: set[int]) -> list[Operation]:
        return [it for it in calls if it.index in needed or it.index in more]

    with suppress(LimitReached):
        minimize(kept, lambda it: fails_at(part(it), culprit, model, Budget(limits)))
    shown = part(kept)
    held = possible_states(shown, shown, culprit, model, lambda: Budget(limits))
    # A change can be legal in its state, and still contradict the answers of overlapping calls.
    is_clear = held.legal != UNCLEAR and call.function.reads
    instead = "" if is_clear and held.legal else _instead(states, culprit, shown, Budget(limits))
    found = _violation(culprit, before(culprit, shown), instead)
    return replace(found, legal=held.legal if is_clear else (), lane=held.lane)


def _instead(states: States, culprit: Operation, calls: Sequence[Operation], budget: Budget) -> str:
    """A sentence about the model's answer after a legal order of the earlier calls."""
    model, by_index = states.model(), {it.index: it for it in calls}
    partial = longest_order(calls, culprit, model, budget)
    state = replayed(model, model.init, [by_index[it] for it in partial.order])
    if partial.reason is None or not isinstance(state, Snapshot):
        return ""
    answer = states.answer(state, culprit.call.f, culprit.call.value)
    return f"After the earlier answers, the model can hold {state}, and then gives {answer}. "


def _violation(culprit: Operation, others: Sequence[Operation], instead: str = "") -> Anomaly:
    which = "the model allows in no order of the calls"
    why = f"{instead}No order of these calls explains all answers."
    return violation(UNLIKE_THE_MODEL, which, others, culprit, why)
