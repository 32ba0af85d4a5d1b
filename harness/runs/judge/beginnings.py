"""Finds out whether a history without a named model passes only because of data at its beginning.

A value that no call wrote may be old data, or a violation. Only the user knows which.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import TypeAlias

from harness.checker.checks.linearizability import ASSUMED, DOUBTFUL, DOUBTFUL_KEYS, explaining
from harness.columns.selections import by_key, having, of_form
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, History, Operation, Outcome
from harness.core.results.outcome import RunOutcome
from harness.core.values import Value
from harness.core.verdict import LINEARIZABLE
from harness.runs.judge.run_checks import Choices, Judged

Check: TypeAlias = Callable[[str, History, Choices], Judged]
"""Checks a history against a model."""


def with_known_beginning(judged: Judged, choices: Choices, check: Check) -> Judged:
    """Lets a pass with ``initial=any`` stand only if the objects can have begun empty, or at zero.

    Any other verdict is returned unchanged.

    Raises:
        UsageError: the history passes only for another initial state, or for one that it may have
            produced itself.
    """
    result, history = judged.record.results[0], judged.record.history
    name, _, options = (judged.model or "").partition(":")
    # Only the check of linearizability says whether it has assumed a state.
    is_empty = result.checker == LINEARIZABLE and ASSUMED not in result.figures
    if judged.outcome is not RunOutcome.PASSED or options != "initial=any" or is_empty:
        return judged
    doubtful = result.figures.get(DOUBTFUL)
    keys = result.figures.get(DOUBTFUL_KEYS)
    choices = replace(choices, limits=explaining(choices.limits))
    if doubtful is None:
        history = _without_occupied_keys(history)
        quick = replace(choices, verdict_only=True)
        plain = check(name, history, quick)
        if plain.outcome is RunOutcome.UNDECIDED:
            return judged.undecided(plain.record.ending.sentence)
        if plain.outcome is not RunOutcome.BROKEN or _passes_if_blank(name, history, quick, check):
            return judged
    from_empty = check(name, history, choices)
    sentence = from_empty.record.ending.sentence
    for anomaly in from_empty.record.results[0].anomalies:
        if not isinstance(keys, tuple) or anomaly.key in keys:
            sentence = anomaly.sentence
            break
    assumed = doubtful or result.figures.get(ASSUMED) or "there was data at first"
    raise UsageError(
        f"{sentence.removesuffix('.')}. This is legal only if {assumed}. Pass --model {name} if "
        f"nothing was there at first, or --model {name}:initial=any."
    )


def _passes_if_blank(name: str, history: History, choices: Choices, check: Check) -> bool:
    """Whether the history passes if the objects begin as zero, an empty text or an empty list."""
    for blank in ("0", '""', "[]"):
        with suppress(UsageError):  # A lock cannot be zero, nor a counter a text.
            if check(f"{name}:initial={blank}", history, choices).outcome is RunOutcome.PASSED:
                return True
    return False


def _without_occupied_keys(history: History) -> History:
    """Leaves out the keys whose first change is a refused creation, which confirms old data."""
    changes = of_form(history.operations, lambda it: it.call.function.changes)
    if not of_form(changes, _is_refused_creation):
        return history
    occupied: list[Value] = []
    for key, (first, *later) in by_key(changes).items():
        if _is_refused_creation(first) and all(it.start > (first.end or 0) for it in later):
            occupied.append(key)
    return replace(history, operations=having(history.operations, "key", occupied, not_=True))


def _is_refused_creation(operation: Operation) -> bool:
    match operation.call.f, operation.call.value, operation.outcome:
        case "cas", (None, _), Outcome.FAIL:
            return operation.error in (None, MISMATCH)
    return False
