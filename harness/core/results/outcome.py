"""All ways in which a run can end, with their exit codes and their names in JSON and for people."""

from __future__ import annotations

from enum import Enum

from harness.core.verdict import ExitCode

MORE_TIME = "Raise --time-limit, or the --budget of a suite"
"""The advice of a run that was too short."""
ACCEPTED = "accepted"
"""The word for a run that would have passed without its findings, all of which are accepted."""


class RunOutcome(Enum):
    """How a run ended.

    Attributes:
        word: its name in ``verdict.json`` and in the output of ``--json``.
        exit_code: the exit code of a process that made only this run.
        title: its name for people.
        mark: the symbol before the title, such as ``✓``.
        tone: the colour of the title: ``good``, ``warn`` or ``bad``.
    """

    PASSED = ("valid", ExitCode.VALID, "PASSED", "✓", "good")
    BROKEN = ("invalid", ExitCode.VIOLATION, "BROKEN", "✕", "bad")
    UNDECIDED = ("unknown", ExitCode.UNKNOWN, "UNDECIDED", "?", "warn")
    INCONCLUSIVE = ("inadequate", ExitCode.INADEQUATE, "INCONCLUSIVE", "▲", "warn")
    COULD_NOT_RUN = ("environment", ExitCode.ENVIRONMENT, "COULD NOT RUN", "▲", "warn")
    WRONG_USAGE = ("usage", ExitCode.USAGE, "WRONG USAGE", "▲", "warn")
    INTERRUPTED = ("interrupted", ExitCode.INTERRUPTED, "INTERRUPTED", "▲", "warn")
    HARNESS_FAILED = ("internal", ExitCode.INTERNAL, "HARNESS FAILED", "▲", "warn")

    def __init__(self, word: str, exit_code: ExitCode, title: str, mark: str, tone: str) -> None:
        self.word = word
        self.exit_code = exit_code
        self.title = title
        self.mark = mark
        self.tone = tone

    @classmethod
    def of(cls, code: ExitCode) -> RunOutcome:
        """The outcome with this exit code. No two outcomes have the same exit code."""
        return next(it for it in cls if it.exit_code is code)


FAILED_TO_RUN = (RunOutcome.COULD_NOT_RUN, RunOutcome.WRONG_USAGE, RunOutcome.HARNESS_FAILED)


def decide(*, violations: object, doubts: object, gaps: object) -> RunOutcome:
    """The outcome of a run or of a suite, from whether it has any of these.

    ``doubts`` are open signs of a defect, and ``gaps`` are what it should have tested, but did not.
    """
    if violations:
        return RunOutcome.BROKEN
    if doubts:
        return RunOutcome.UNDECIDED
    return RunOutcome.INCONCLUSIVE if gaps else RunOutcome.PASSED
