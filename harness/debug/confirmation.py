"""Decides how many runs confirm a fix, and what these runs say."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from harness.core.results.setup import REPLAYS
from harness.core.run import RunRecord
from harness.core.util.chances import passes_needed
from harness.core.verdict import ExitCode

LUCK = 0.01
"""The highest chance that all runs pass although the defect is still there."""
MOST_RUNS = 100
MEASURING = 10
"""The number of runs if the known rate is of no use."""
FEW_UNCLEAR = 3
"""More runs without a verdict end a confirmation, unless as many have passed."""


class Answer(Enum):
    """The result of a confirmation."""

    FIXED = "fixed"
    STILL_THERE = "still there"
    CANNOT_TELL = "cannot tell"

    @property
    def exit_code(self) -> ExitCode:
        codes = {Answer.FIXED: ExitCode.VALID, Answer.STILL_THERE: ExitCode.VIOLATION}
        return codes.get(self, ExitCode.INADEQUATE)


def runs_needed(record: RunRecord) -> int | None:
    """The passes that confirm a fix of a run's violation. None if its replays seldom failed."""
    failed, tried = record.repeats.counts.get(REPLAYS, (0, 0))
    return passes_needed(failed, tried, LUCK, MOST_RUNS)


@dataclass(slots=True)
class Tally:
    """The runs of a confirmation. ``needed`` is the result of :func:`runs_needed`."""

    needed: int | None
    failed: int = 0
    passed: int = 0
    unclear: int = 0

    @property
    def missing(self) -> int:
        """The number of further runs with a verdict. Without a rate, they measure it."""
        if self.unclear > max(FEW_UNCLEAR, self.passed + self.failed):
            return 0
        if self.needed is None:
            return MEASURING - self.passed - self.failed
        return 0 if self.failed else self.needed - self.passed

    @property
    def answer(self) -> Answer:
        if self.failed:
            return Answer.STILL_THERE
        return Answer.FIXED if self.needed and self.passed >= self.needed else Answer.CANNOT_TELL
