"""Says whether a later run has the violation of an earlier one."""

from __future__ import annotations

from enum import Enum, auto

from harness.core.results.likeness import Likeness, is_repetition
from harness.core.run import RunRecord
from harness.core.verdict import UNJUDGED, ExitCode, Verdict


class Result(Enum):
    """What a run says about a violation."""

    PENDING = auto()
    FAILED = auto()
    PASSED = auto()
    UNCLEAR = auto()
    """The run has no verdict on it, for example because its servers did not start."""


def recurrence(kind: str, record: RunRecord | None) -> Result:
    """A run has failed again if its violation and one of this kind can be of the same defect.

    Any other violation may have hidden the wanted one, unless the user has accepted it.
    """
    if record is None:
        return Result.UNCLEAR
    code = record.ending.command_exit_code
    if code is ExitCode.VIOLATION:
        kinds = {anomaly.kind for result in record.results for anomaly in result.anomalies}
        return Result.FAILED if any(are_related(kind, new) for new in kinds) else Result.UNCLEAR
    is_pass = code is ExitCode.VALID or (code is ExitCode.INADEQUATE and _is_only_small(record))
    return Result.PASSED if is_pass else Result.UNCLEAR


def are_related(one: str, other: str) -> bool:
    """Whether one of two kinds of violations repeats the other, or can follow from it."""
    return is_repetition(one, other, Likeness.FOLLOWS) or is_repetition(
        other, one, Likeness.FOLLOWS
    )


def _is_only_small(record: RunRecord) -> bool:
    """Whether an inconclusive run lacks nothing but calls, of which a small run needs few."""
    figures = record.ending.adequacy.figures
    return (
        bool(figures.get("ok") and not figures.get("unread_keys"))
        and all(fault.had_any_effect for fault in record.ordinary_faults)
        and not any(UNJUDGED in result.figures for result in record.results)
        and not any(result.verdict is Verdict.UNKNOWN for result in record.results)
    )
