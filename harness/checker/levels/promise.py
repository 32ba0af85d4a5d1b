"""Judges a history by a promise that is weaker than linearizability."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import replace
from functools import partial
from typing import TypeVar

from harness.checker.levels.counterexample import (
    across_keys,
    counterexample,
    kind_of,
    name,
    only_named,
)
from harness.checker.levels.effort import Effort
from harness.checker.levels.parts import Whole
from harness.checker.levels.precedences import ACROSS_KEYS
from harness.checker.search.limits import Budget, LimitReached
from harness.core.results.extras import Extras
from harness.core.util.gc_control import gc_disabled
from harness.core.verdict import Anomaly, CheckResult, Verdict

R = TypeVar("R", bound=CheckResult)

IN_FULL = 3
"""The number of objects that get a counterexample. The others are only named."""

SHRUNK = 5_000
"""If the suspects do not show a violation, only a history up to this length is shrunk."""


def judged_by(promise: str, result: R, whole: Whole, extras: Extras, operations: int) -> R:
    """Replaces a verdict about linearizability by a verdict about the weaker level ``promise``.

    ``operations`` is the number of operations that are judged.
    """
    with gc_disabled():
        violated, limit = _violations(promise, whole, extras)
    several = len(whole.parts) > 1
    if promise in ACROSS_KEYS:
        are = f"are {name(promise)}{' across keys' if several else ''}"
    else:
        are = f"satisfy {name(promise)}{' for each key' if several else ''}"
    verdict, reason = Verdict.VALID, result.reason
    if violated:
        verdict, reason, limit = Verdict.INVALID, violated[0].sentence, None
    elif limit is not None:
        verdict = Verdict.UNKNOWN
        reason = f"it was not decided whether the operations {are} (limit: {limit})"
    elif whole.open:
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


def _violations(promise: str, whole: Whole, extras: Extras) -> tuple[list[Anomaly], str | None]:
    """The violations of a promise, and the limit that left something undecided."""

    def explained(make: Callable[[], Anomaly], key: Hashable) -> Anomaly:
        bare = only_named(kind_of(promise), key)
        return extras.attempt(f"counterexample to {name(promise)}", make, bare)

    violated: list[Anomaly] = []
    limit: str | None = None
    limits = extras.limits
    effort = Effort(Budget(limits))
    for key, part in whole.open.items():
        try:
            suspects = part.violation(promise, effort)
        except LimitReached as reached:
            limit = reached.words
            continue
        if suspects and len(violated) < IN_FULL:
            make = partial(counterexample, key, part, promise, limits, suspects, SHRUNK)
            violated.append(explained(make, key))
        elif suspects:
            violated.append(only_named(kind_of(promise), key))
    if violated or limit or promise not in ACROSS_KEYS:
        return violated, limit
    try:
        suspects = whole.violation(promise, effort)
    except LimitReached as reached:
        return [], reached.words
    if suspects is None:
        return [], None
    return [explained(partial(across_keys, whole, promise, limits, suspects, SHRUNK), None)], None
