"""Finds out whether a recorded history passes only because refusals of ``cas`` are not understood.

A refused ``cas`` proves that the key had another value only if the comparison failed. So the
history is checked again as if the unclear errors meant this.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Sequence
from typing import TypeAlias

from harness.checker.models.registry import MODELS
from harness.columns.selections import samples
from harness.core.operations import MISMATCH, History, Outcome
from harness.core.results.outcome import RunOutcome
from harness.histories.reasons import Reason, reason_of
from harness.histories.statuses import Status, status_of
from harness.runs.judge.run_checks import Judged

_NAMED = 3
"""A message names at most this number of errors."""

Check: TypeAlias = Callable[[str], RunOutcome | None]
"""Checks the history against another model."""


def with_unclear_refusals(judged: Judged, check: Check) -> Judged:
    """A pass becomes undecided, or gets a warning, if unclear refusals would be a violation.

    It gets only a warning if the file reports failed comparisons in another way.
    """
    model = judged.model or ""
    entry = MODELS.get(model.partition(":")[0])
    if entry is None or "mismatch" not in entry.options or "failed_cas=ignored" in model:
        return judged
    history = judged.record.history
    errors = _errors(history)
    unclear = [error for error in errors if error is not None and _is_unclear(error, history)]
    outcome = check(_counting(model, unclear)) if unclear else RunOutcome.PASSED
    if outcome is RunOutcome.PASSED:
        is_worth_trying = None in errors and "failed_cas=" not in model
        return _with_silent_refusals(judged, model, check) if is_worth_trying else judged
    if outcome is not RunOutcome.BROKEN:
        return judged.warned(f"refusals of cas with the error {_named(unclear)} are not judged")
    suspects = _suspects(unclear, model, check)
    words = (
        f"cas was wrongly refused if the error {_named(suspects)} means that the key had another "
        f"value. If it does, record it as {MISMATCH}, or pass --model "
        f"{shlex.quote(_counting(model, suspects))}"
    )
    if "mismatch=" in model or any(map(_is_comparison, errors)):
        return judged.warned(f"a {words}")
    ignoring = shlex.quote(_with_option(model, "failed_cas=ignored"))
    return judged.undecided(f"A {words}. Otherwise, pass --model {ignoring}.")


def _with_silent_refusals(judged: Judged, model: str, check: Check) -> Judged:
    """Adds a warning if the refusals without an error would be a violation as comparisons."""
    observing = _with_option(model, "failed_cas=observed")
    if check(observing) is not RunOutcome.BROKEN:
        return judged
    return judged.warned(
        "a cas was wrongly refused if those without an error found another value. If they did, "
        f"pass --model {shlex.quote(observing)}"
    )


def _named(errors: Sequence[str]) -> str:
    return " or ".join(f"{error:.60}" for error in errors[:_NAMED])


def _errors(history: History) -> list[str | None]:
    """The errors of refused ``cas`` calls, except those that also end other calls."""
    failed = [op for op in samples(history.operations) if op.outcome is not Outcome.OK]
    # Reads of a missing key and conditional writes fail because of the state, too.
    general = {
        op.error
        for op in failed
        if op.call.f != "cas" and op.error and status_of(op.error) is not Status.MISSING
    }
    refused = (op.error for op in failed if op.call.f == "cas" and op.outcome is Outcome.FAIL)
    return [error for error in dict.fromkeys(refused) if error not in general]


def _is_unclear(error: str, history: History) -> bool:
    """Whether the error of a refused ``cas`` may or may not report a failed comparison."""
    if error == MISMATCH:
        return False
    reason = reason_of(error)
    return reason is not Reason.OTHER and not (reason is Reason.VERSION and history.versions)


def _is_comparison(error: str | None) -> bool:
    """Whether this is how a client records a failed comparison. Jepsen's record no error."""
    return error in (None, MISMATCH) or reason_of(error) is Reason.VERSION


def _suspects(errors: Sequence[str], model: str, check: Check) -> Sequence[str]:
    """Narrows down errors that together make a violation, by trying each half of them."""
    while len(errors) > 1:
        halves = errors[: len(errors) // 2], errors[len(errors) // 2 :]
        violating = (half for half in halves if check(_counting(model, half)) is RunOutcome.BROKEN)
        if (half := next(violating, None)) is None:
            break
        errors = half
    return errors


def _counting(model: str, errors: Sequence[str]) -> str:
    """The model for which these errors report failed comparisons."""
    if len(errors) == 1 and re.fullmatch(r"[\w.-]+( [\w.-]+)*", errors[0]):
        return _with_option(model, f"mismatch={errors[0]}")
    # An equals sign could begin another option.
    listed = json.dumps(errors, separators=(",", ":")).replace("=", "\\u003d")
    return _with_option(model, f"mismatch={listed}")


def _with_option(model: str, option: str) -> str:
    return f"{model}{',' if ':' in model else ':'}{option}"
