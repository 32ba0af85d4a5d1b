"""The picture of a suite's outages: a bar for each kind of fault, beside the last suite."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from harness.core.units import show_ms
from harness.reports.exports.brief import is_overloaded, worst_words
from harness.reports.model import REPORT_FILE
from harness.reports.words import counted
from harness.suite_results.campaign import Suite
from harness.suite_results.figures import Outages, outages_by_fault


@dataclass(frozen=True, slots=True)
class Bar:
    """The outages of one suite during one kind of fault.

    Attributes:
        median, worst: the lengths in words. Empty if there was no outage.
        median_share, worst_share: the same in percent of the picture's longest outage.
        link: to the report of the run with the worst case, if this is kept.
        note: what else the reader must know about that run.
    """

    amount: str
    median: str = ""
    worst: str = ""
    median_share: float = 0.0
    worst_share: float = 0.0
    link: str = ""
    note: str = ""


@dataclass(frozen=True, slots=True)
class Row:
    """A kind of fault, and their number. ``before`` is None if the last suite did not have it."""

    fault: str
    faults: int
    now: Bar
    before: Bar | None

    @property
    def has_outage(self) -> bool:
        return bool(self.now.worst or (self.before and self.before.worst))


def rows(suite: Suite, base: Path) -> list[Row]:
    """The rows of the picture, on one scale. Links are relative to ``base``."""
    current = suite.outages
    earlier = {(row.system, row.fault): row for row in outages_by_fault(suite.measured_before)}
    pairs = [(row, earlier.get((row.system, row.fault))) for row in current]
    longest_ns = max((row.worst_ns for pair in pairs for row in pair if row), default=0)
    has_several = len({row.system for row in current}) > 1
    return [
        Row(
            f"{now.system}: {now.fault}" if has_several else now.fault,
            now.faults,
            _bar(now, longest_ns, base),
            _bar(before, longest_ns, base) if before else None,
        )
        for now, before in pairs
    ]


def _bar(row: Outages, longest_ns: int, base: Path) -> Bar:
    amount = counted(row.count, "outage")
    amount += f" in {counted(row.faults, 'fault')}" if row.faults else ""
    if row.run is None:
        return Bar(amount)
    report = f"{row.run.folder}/{REPORT_FILE}"
    is_kept = row.run.folder and (base / report).is_file()
    notes = [] if is_kept else [f"seed {row.run.seed}"]
    if is_overloaded(row):
        notes.append("overloaded machine")
    return Bar(
        amount,
        median=show_ms(row.median_ns),
        worst=worst_words(row),
        median_share=round(100 * row.median_ns / longest_ns, 1),
        worst_share=round(100 * row.worst_ns / longest_ns, 1),
        link=quote(report) if is_kept else "",
        note=", ".join(notes),
    )
