"""Counts what repetitions of one plan have shown."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from harness.core.results.setup import REPLAYS
from harness.core.run import RunRecord
from harness.debug.wanted import Shown


@dataclass(frozen=True, slots=True)
class Rate:
    """The number of runs with each answer.

    Attributes:
        failed: those with the same finding. Only these raise the rate, because a related violation
            may belong to another, more frequent defect.
        unclear: those that do not count, also because of an unrelated violation.
        pending: those that have not ended.
    """

    failed: int = 0
    related: int = 0
    passed: int = 0
    unclear: int = 0
    pending: int = 0

    @classmethod
    def of(cls, answers: Iterable[Shown | None]) -> Rate:
        """None stands for a run that has not ended."""
        counts = Counter(answers)
        return cls(
            failed=counts[Shown.SAME],
            related=counts[Shown.RELATED],
            passed=counts[Shown.PASSED],
            unclear=counts[Shown.OTHER] + counts[Shown.UNCLEAR],
            pending=counts[None],
        )

    @classmethod
    def from_counts(cls, failed: int, tried: int) -> Rate:
        return cls(failed=failed, passed=tried - failed)

    @classmethod
    def stored_in(cls, record: RunRecord) -> Rate:
        """The rate of a run's replays. Version 0.7.0 overstated it, so its counts are ignored."""
        repeats = record.repeats
        return cls.from_counts(*repeats.counts.get(REPLAYS, (0, 0))) if repeats.rounds else cls()

    def __add__(self, other: Rate) -> Rate:
        return Rate(
            self.failed + other.failed,
            self.related + other.related,
            self.passed + other.passed,
            self.unclear + other.unclear,
            self.pending + other.pending,
        )

    @property
    def tried(self) -> int:
        return self.failed + self.related + self.passed

    @property
    def begun(self) -> int:
        return self.tried + self.unclear + self.pending

    @property
    def counts(self) -> tuple[int, int]:
        """The form in repeats.json."""
        return self.failed, self.tried
