"""Decides how many runs confirm a fix, and what these runs say."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from fractions import Fraction

from harness.core.util.chances import passes_needed
from harness.core.verdict import ExitCode
from harness.debug.rate import Rate
from harness.debug.wanted import Judged, Shown

LUCK = 0.01
"""The highest chance that all runs pass although the defect is still there."""
MOST_RUNS = 100
MEASURING = 10
"""The number of runs if the known rate is of no use."""
LONGEST_MEASUREMENT = 12
"""A reduction repeats its reduced run at most this often."""
FEW_UNCLEAR = 5
"""A confirmation allows this many runs that do not count."""
UNCLEAR_EACH = 2
"""It allows this many more for each run that counts."""


class Answer(Enum):
    """The result of a confirmation."""

    FIXED = "fixed"
    STILL_THERE = "still there"
    CANNOT_TELL = "cannot tell"

    @property
    def exit_code(self) -> ExitCode:
        codes = {Answer.FIXED: ExitCode.VALID, Answer.STILL_THERE: ExitCode.VIOLATION}
        return codes.get(self, ExitCode.INADEQUATE)


def runs_needed(rate: Rate) -> int | None:
    """The passes that confirm a fix. None if too few runs have failed before.

    Users measure until the rate suffices, which favours rates that are too high by chance. So a
    rate from several measurements must meet a stricter limit.
    """
    chance = LUCK if rate.tried <= LONGEST_MEASUREMENT else LUCK / 2
    return passes_needed(rate.failed, rate.tried, chance, MOST_RUNS)


def is_vague(rate: Rate) -> bool:
    """Whether a fix cannot be confirmed without a measurement, or may need fewer runs with one."""
    needed = runs_needed(rate)
    return needed is None or (rate.tried < MEASURING and needed > 2 * MEASURING)


@dataclass(slots=True)
class Tally:
    """The runs of a confirmation.

    Attributes:
        needed: the result of :func:`runs_needed`.
        rounds: how often the runs that measured the rate took the steps of their walk. A pass with
            fewer complete rounds had fewer chances to fail, so it is worth less.
        measuring: the number of runs that measure the rate.
    """

    needed: int | None
    rounds: int = 1
    measuring: int = MEASURING
    rate: Rate = field(default_factory=Rate)
    _worth: Fraction = Fraction()

    def add(self, judged: Judged) -> None:
        self.rate += Rate.of([judged.shown])
        if judged.shown is Shown.PASSED:
            self._worth += Fraction(min(judged.rounds, self.rounds), self.rounds)

    @property
    def failed(self) -> int:
        """The runs that forbid the answer FIXED."""
        return self.rate.failed + self.rate.related

    @property
    def missing(self) -> int:
        """The least number of further runs that confirm a fix, or else measure the rate."""
        has_given_up = self.rate.unclear > FEW_UNCLEAR + UNCLEAR_EACH * self.rate.tried
        if has_given_up:
            return 0
        for_measurement = max(0, self.measuring - self.rate.tried)
        if self.needed is None:
            return for_measurement
        if self.failed:  # There is no fix to confirm, but a better rate may lower `needed`.
            return for_measurement if self.needed > self.measuring else 0
        return max(0, self.needed - int(self._worth))

    @property
    def answer(self) -> Answer:
        if self.failed:
            return Answer.STILL_THERE
        return Answer.FIXED if self.needed and self._worth >= self.needed else Answer.CANNOT_TELL

    @property
    def measured(self) -> Rate:
        """What the runs add to the rate if no change of the system is known.

        Leaving out runs without a failure would overstate the rate. But enough passes show a
        change where the harness does not look.
        """
        return Rate() if self.answer is Answer.FIXED else self.rate
