"""Finds the weaker levels that a history satisfies if it is not linearizable."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import TypeAlias, TypeVar

from harness.checker.levels.counterexample import (
    NO_LEGAL_ORDER,
    counterexample,
    kind_of,
    name,
    only_named,
)
from harness.checker.levels.decide import Suspects, violation
from harness.checker.levels.window import window
from harness.checker.model import Model
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import Problem, to_problem
from harness.core.operations import Operation
from harness.core.protocols import Limits
from harness.core.results.extras import Extras
from harness.core.verdict import LEVELS, Anomaly, CheckResult, Strength, Verdict

R = TypeVar("R", bound=CheckResult)

WEAKER = tuple(LEVELS)[1:]
ORDERED, SEQUENTIAL, *GUARANTEES = WEAKER
IMPLIED: Mapping[str, Sequence[str]] = {
    ORDERED: (SEQUENTIAL,),
    SEQUENTIAL: GUARANTEES,
    **dict.fromkeys(GUARANTEES[:-1], GUARANTEES[-1:]),
}
"""Level → the levels that it directly implies."""

LEVEL_S = 3.0
"""The time limit for deciding one level, in seconds.

It does not apply to the level that the run promises, because the verdict depends on it.
"""

IN_FULL = 3
"""The number of objects that get a counterexample. The others are only named."""


class Part:
    """The history of one object, for which several levels are decided.

    ``culprit`` is the operation that cannot be linearized, if it is known.
    """

    def __init__(
        self,
        operations: Sequence[Operation],
        model: Model,
        limits: Limits,
        culprit: Operation | None = None,
    ) -> None:
        self.operations, self._model = operations, model
        found = window(operations, culprit, model, limits) if culprit else None
        self._window: Part | None = Part(*found, limits) if found else None

    @cached_property
    def _problem(self) -> Problem:
        return to_problem(self.operations, self._model)

    def violation(self, level: str, budget: Budget, *, limited: bool) -> Suspects | None:
        """See :func:`harness.checker.levels.decide.violation`."""
        try:
            if self._window and self._window.violation(level, budget, limited=True) is None:
                return None
        except LimitReached:
            if limited:  # The search of the whole history would give up at the same place.
                raise
        return violation(
            self.operations, self._model, level, budget, self._problem, limited=limited
        )


Parts: TypeAlias = Mapping[Hashable, Part]
"""The history of each object, by key."""


def strength(
    parts: Parts, model: Model, found: Anomaly, limits: Limits, *, several: bool
) -> Strength:
    """Finds the weaker consistency levels that all objects satisfy.

    Args:
        parts: the objects that are not linearizable. All other objects satisfy every level.
        model: the sequential object.
        found: the anomaly that shows that they are not linearizable.
        limits: time and memory.
        several: whether the history has more than one object.
    """
    levels: dict[str, Verdict] = {}
    violated: dict[str, tuple[Hashable, Suspects]] = {}
    for level in WEAKER:
        levels[level] = Verdict.VALID
        if any(levels[it] is Verdict.VALID for it in levels if level in IMPLIED.get(it, ())):
            continue
        budget = Budget(limits.at_most(LEVEL_S))
        for key, part in parts.items():
            try:
                suspects = part.violation(level, budget, limited=True)
                if suspects is not None:
                    levels[level], violated[level] = Verdict.INVALID, (key, suspects)
                    break
            except LimitReached:
                levels[level] = Verdict.UNKNOWN
    for level, implied in reversed([*IMPLIED.items()]):  # even if the level itself was not decided
        if Verdict.INVALID in map(levels.get, implied):
            levels[level] = Verdict.INVALID
    # A violated session guarantee is the best explanation why a history is not sequential.
    next_level = ORDERED if levels[SEQUENTIAL] is Verdict.VALID else ["", *violated][-1]
    if next_level in violated:
        key, suspects = violated[next_level]
        example = counterexample(key, parts[key].operations, model, next_level, limits, suspects)
        # The smallest part may lack a release that the weaker levels need. Then it proves nothing.
        proves = example.kind != NO_LEGAL_ORDER or levels[WEAKER[-1]] is Verdict.INVALID
        if example.operations and proves:
            found = example
    return Strength(levels, _sentence(levels, SEPARATELY if several else ""), found)


SEPARATELY = " for each key separately"
"""These words are added to a result about a weaker level if the history has several keys.

Each key is checked separately. Even if every key satisfies a weaker level, the whole store may
violate it. Linearizability is different: if every key is linearizable, the whole store is too.
"""


def judged_by(
    promise: str, result: R, parts: Parts, model: Model, extras: Extras, operations: int
) -> R:
    """Replaces a verdict about linearizability by a verdict about the weaker level ``promise``.

    ``parts`` are the objects that are not known to be linearizable. ``operations`` is the number
    of operations that are judged.
    """
    violated: list[Anomaly] = []
    limit: str | None = None
    budget = Budget(extras.limits)
    for key, part in parts.items():
        try:
            suspects = part.violation(promise, budget, limited=False)
        except LimitReached as reached:
            limit = reached.words
            continue
        if suspects is not None and len(violated) < IN_FULL:
            make = partial(
                counterexample, key, part.operations, model, promise, extras.limits, suspects
            )
            bare = only_named(kind_of(promise), key)
            violated.append(extras.attempt(f"counterexample to {name(promise)}", make, bare))
        elif suspects is not None:
            violated.append(only_named(violated[0].kind, key))
    separately = SEPARATELY if result.figures["keys"] != 1 else ""
    are = f"{'are' if promise in (ORDERED, SEQUENTIAL) else 'satisfy'} {name(promise)}{separately}"
    verdict, reason = Verdict.VALID, result.reason
    if violated:
        verdict, reason, limit = Verdict.INVALID, violated[0].sentence, None
    elif limit is not None:
        verdict = Verdict.UNKNOWN
        reason = f"it was not decided whether the operations {are} (limit: {limit})"
    elif parts:
        reason = f"{operations:,} operations {are}"
        if result.anomalies:
            reason = f"{reason}; they are not linearizable: {result.anomalies[0].sentence}"
    return replace(
        result,
        checker=promise,
        verdict=verdict,
        reason=reason,
        anomalies=tuple(violated),
        limit=limit,
    )


def _sentence(levels: Mapping[str, Verdict], separately: str) -> str:
    satisfied = [level for level, verdict in levels.items() if verdict is Verdict.VALID]
    undecided = [name(level) for level, verdict in levels.items() if verdict is Verdict.UNKNOWN]
    rest = f" Not decided: {', '.join(undecided)}." if undecided else ""
    if SEQUENTIAL in satisfied:
        best = satisfied[0]
        weaker = f"the weaker level “{name(best)}” holds{separately}"
        return f"Not linearizable, but {weaker}: {LEVELS[best]}.{rest}"
    violated = levels[SEQUENTIAL] is Verdict.INVALID
    head = "Neither linearizable nor sequential." if violated else "Not linearizable."
    if len(satisfied) == len(GUARANTEES):
        return f"{head} Each session guarantee holds, but not all of them together.{rest}"
    if satisfied:
        return f"{head} These session guarantees hold: {', '.join(map(name, satisfied))}.{rest}"
    return f"{head}{'' if undecided else ' No session guarantee holds.'}{rest}"
