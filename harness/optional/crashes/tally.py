"""Counts the cases of a search, and keeps its findings."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace

from harness.core.results.causes import NEVER_SYNCS
from harness.core.results.crash_findings import Diagnosis
from harness.core.verdict import UNJUDGED, CheckResult, Doubt
from harness.optional.crashes.causes import severity
from harness.optional.crashes.description import Outline
from harness.optional.crashes.diagnoses import unfinished


@dataclass(slots=True)
class Tally:
    """The result of a search so far.

    Attributes:
        states: the cases that were listed. ``tried`` have a verdict, and ``errors`` of these had a
            disk error.
        skipped: the cases that could only repeat a finding.
        undecided: the results of the cases without a verdict.
        failed: the number of failed cases by the label of their cause.
        obstacle: why no state could be tried.
        few_copies: the doubt about a write that a majority without it has not returned.
        only_kills: whether the search has given up power losses.
        alone: the tried cases in which a node of a cluster started without its peers.
        lone_starts: the visits of such cases to each point.
        rare: the points that only the catch-ups of a cluster have.
        remarks: sentences about what the recording has not reached.
        reports: those that detectors have made in lives without a failure.
        unexamined: a confirmed violation whose cause is still being tested. If the search is
            stopped, it becomes a finding.
    """

    states: int = 0
    tried: int = 0
    errors: int = 0
    skipped: int = 0
    undecided: list[CheckResult] = field(default_factory=list)
    points: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    findings: dict[str, Outline] = field(default_factory=dict)
    obstacle: str = ""
    few_copies: Doubt | None = None
    only_kills: bool = False
    alone: int = 0
    lone_starts: Counter[str] = field(default_factory=Counter)
    rare: set[str] = field(default_factory=set)
    remarks: list[str] = field(default_factory=list)
    reports: dict[str, str] = field(default_factory=dict)
    unexamined: Outline | None = None
    unexamined_of_others: list[Outline] = field(default_factory=list)

    @property
    def all_unexamined(self) -> list[Outline]:
        """That of this search, and those of the searches that were added."""
        return [*filter(None, (self.unexamined, *self.unexamined_of_others))]

    @property
    def doubtful(self) -> list[CheckResult]:
        """The undecided cases that neither this machine nor the client explains."""
        return [result for result in self.undecided if UNJUDGED not in result.figures]

    @property
    def is_complete(self) -> bool:
        return self.tried + self.skipped + len(self.undecided) >= self.states

    def add(self, other: Tally) -> None:
        self.states += other.states
        self.tried += other.tried
        self.errors += other.errors
        self.skipped += other.skipped
        self.few_copies = self.few_copies or other.few_copies
        self.only_kills |= other.only_kills
        self.alone += other.alone
        self.lone_starts.update(other.lone_starts)
        self.rare |= other.rare
        self.reports.update(other.reports)
        self.unexamined_of_others += other.all_unexamined
        self.undecided += other.undecided
        self.points.update(other.points)
        self.failed.update(other.failed)
        for finding in other.findings.values():
            self.keep(finding)

    def is_new(self, diagnosis: Diagnosis, failure: CheckResult | None) -> bool:
        """A more severe failure replaces a finding, so that a failed start cannot hide a loss."""
        known = self.findings.get(diagnosis.label)
        return not known or _rank(diagnosis, failure) < _rank(known.cause, known.failure)

    def may_include(self, label: str, other: str) -> bool:
        """Returns whether finding ``label`` may replace ``other``, if its repair removes both.

        A missing sync keeps its place if it does more harm, or if it has the same id anyway.
        """
        new = self.findings.get(label)
        old = self.findings.get(other)
        if not (new and old):
            return False
        is_worse = _rank(old.cause, old.failure) < _rank(new.cause, new.failure)
        keeps_its_place = old.cause.repair and (is_worse or old.cause.key == new.cause.key)
        return not keeps_its_place

    def keep(self, finding: Outline) -> None:
        if self.is_new(finding.cause, finding.failure):
            self.findings[finding.cause.label] = finding

    def listed(self) -> list[tuple[Outline, int]]:
        """Returns the findings with their numbers of states, the worst first.

        All unfinished first starts become one finding, which comes last.
        """
        ordered = sorted(
            self.findings.values(), key=lambda finding: _rank(finding.cause, finding.failure)
        )
        listed = [(finding, max(1, self.failed[finding.cause.label])) for finding in ordered]
        starts = [(finding, states) for finding, states in listed if is_unfinished(finding.cause)]
        if not starts:
            return listed
        example, _ = starts[0]
        cause = unfinished(example.cause)
        crash = example.crash and replace(example.crash, cause=cause.title, diagnosis=cause)
        start = replace(example, crash=crash, diagnosis=cause), sum(count for _, count in starts)
        others = [
            (finding, states) for finding, states in listed if not is_unfinished(finding.cause)
        ]
        return [*others, start]


def is_unfinished(diagnosis: Diagnosis) -> bool:
    """Whether a cause has only ever kept a new node from starting, and is no missing sync."""
    return diagnosis.is_of_new_node and not diagnosis.repair and diagnosis.title != NEVER_SYNCS


def _rank(diagnosis: Diagnosis, failure: CheckResult | None) -> tuple[int, ...]:
    return diagnosis.is_of_new_node, *severity(failure), not diagnosis.is_tested
