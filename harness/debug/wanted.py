"""The one answer to the question whether a run has shown a finding again.

| caller | ``SAME`` | ``RELATED`` | ``OTHER`` |
|---|---|---|---|
| each rate | failed | tried, not failed | left out |
| ``confirm`` after a fix | still there | still there | does not count |
| a test without a step | not needed | proves nothing | proves nothing |
| shrinking | smaller | for a walk, a last resort | not smaller |
| replay, property tests | repeated | not repeated | not repeated |
| bisect | bad | skipped | skipped |
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import NamedTuple

from harness.core.errors import UsageError
from harness.core.plan import VM
from harness.core.results.findings import leading_violation
from harness.core.results.likeness import Likeness, is_milder, likeness
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.verdict import IDLE, UNJUDGED, Anomaly, ExitCode, Verdict, gravity
from harness.debug.course import Course
from harness.runs.triage.sightings import signs_of
from harness.runs.triage.steps import with_findings


class Shown(Enum):
    """What a run says about a finding."""

    SAME = auto()
    """It has a violation of its family. Where runs repeat exactly, of its check and kind."""
    RELATED = auto()
    """It has only a violation that may have the same cause."""
    OTHER = auto()
    """It has only an unrelated violation, which is not accepted."""
    PASSED = auto()
    UNCLEAR = auto()
    """It has no verdict, or has not gone through what the failed run went through."""


class Judged(NamedTuple):
    """An answer with its details.

    Attributes:
        rounds: for a pass, how often the run has followed the course.
        shortfall: a clause about what a run without a violation has left out.
        slowness: see :class:`~harness.debug.course.Followed`.
    """

    shown: Shown
    rounds: int = 0
    shortfall: str = ""
    slowness: float = 0.0


@dataclass(frozen=True, slots=True)
class Wanted:
    """The finding that later runs must show.

    Attributes:
        detail: tells two assertions, exit messages or rules of an application apart.
        place: where in its source a server has crashed, if that is known.
        is_named: whether the user has named the check, so that no other check can stand for it.
        varies: whether even simulated runs vary, because they have other seeds or other code.
        ids: those of the finding. It counts even if the user has accepted it.
        is_tested: whether a search of crash states has tested its cause.
        cause, accepted_causes: its likely cause, and those of the accepted findings beside it.
    """

    checker: str
    kind: str
    detail: str = ""
    place: str = ""
    is_named: bool = field(default=False, compare=False)
    varies: bool = field(default=False, compare=False)
    ids: frozenset[str] = field(default=frozenset(), compare=False)
    is_tested: bool = field(default=False, compare=False)
    cause: str = field(default="", compare=False)
    accepted_causes: frozenset[str] = field(default=frozenset(), compare=False)
    course: Course = field(default=Course(), compare=False, repr=False)

    @classmethod
    def like(cls, checker: str, anomaly: Anomaly) -> Wanted:
        signs = signs_of(anomaly)
        return cls(checker, anomaly.kind, signs.words, signs.place)

    def as_in(self, record: RunRecord) -> Wanted:
        """Returns a copy with the course of a failed run, and the ids and cause of its finding.

        If the run's own finding is of another family, the copy gets only the course.
        """
        course = Course.of(record, next(iter(self.anomalies(record)), None))
        own = record.ending.own
        if not own or self._likeness(Sighting(own.symptom)) < Likeness.SAME_FAMILY:
            return replace(self, course=course)
        accepted = {finding.cause_id for finding in record.ending.findings if finding.accepted}
        return replace(
            self,
            ids=own.ids,
            is_tested=own.is_tested,
            cause=own.cause_id,
            accepted_causes=frozenset(() if own.accepted else accepted),
            course=course,
        )

    def shown_in(self, record: RunRecord | None) -> Shown:
        """There is no record if a run did not start."""
        return self.judge(record).shown

    def judge(self, record: RunRecord | None) -> Judged:
        """Returns what a run says about this finding. There is no record if it did not start."""
        if record is None:
            return Judged(Shown.UNCLEAR)
        if self.is_in(record):
            return Judged(Shown.SAME)
        ending = record.ending
        if self._is_told_apart(record):
            shown = Shown.PASSED if ending.otherwise is ExitCode.VALID else Shown.OTHER
            return Judged(shown, rounds=1)
        if ending.command_exit_code is ExitCode.VIOLATION or self._has_id(record):
            is_related = self._has_id(record) or any(
                self.is_related_to(other) for other, _ in violations(record)
            )
            return Judged(Shown.RELATED if is_related else Shown.OTHER)
        if any(result.checker == self.checker and result.word == IDLE for result in record.results):
            was_idle = f"the check {self.checker} had nothing to judge"
            shortfall = self.course.followed_in(record).shortfall or was_idle
            return Judged(Shown.UNCLEAR, shortfall=shortfall)
        return judge_pass(self.course, record)

    def is_in(self, record: RunRecord) -> bool:
        """Whether a run has shown this finding again.

        This is quicker than :meth:`judge`, and also works for a run that had only one check.
        """
        if self._has_id(record) and record.plan and record.plan.searches_crashes:
            return True
        if not self.anomalies(record) or self._is_told_apart(record):
            return False
        if record.ending.is_accepted and self.ids:
            return self._has_id(record)
        if not self.accepted_causes:
            return True
        causes = {finding.cause_id for finding in with_findings(record).ending.findings}
        has_only_accepted_causes = causes <= self.accepted_causes
        return self.cause in causes or not has_only_accepted_causes

    def _has_id(self, record: RunRecord) -> bool:
        """Whether a search, or a run with only accepted findings, has one of this finding's ids.

        In other runs, ids come from guessed causes, which are too coarse.
        """
        ending = record.ending
        is_search = record.plan is not None and record.plan.searches_crashes
        ids = (name for finding in ending.findings for name in finding.ids)
        return (is_search or ending.is_accepted) and not self.ids.isdisjoint(ids)

    def _is_told_apart(self, record: RunRecord) -> bool:
        """Whether ids alone decide, because this finding and all of a search's have tested causes.

        A search continues after each finding, so its other findings cannot hide this one.
        """
        findings = record.ending.findings
        is_search = record.plan is not None and record.plan.searches_crashes
        are_tested = bool(findings) and all(finding.is_tested for finding in findings)
        return is_search and self.is_tested and are_tested

    def shown_as(self, kind: str) -> Shown:
        """The answer for a failed run of which only the kind of its violation is known."""
        if self._likeness(Sighting(kind)) >= Likeness.SAME_FAMILY:
            return Shown.SAME
        return Shown.RELATED if self.is_related_to(Wanted("", kind)) else Shown.OTHER

    @property
    def _sighting(self) -> Sighting:
        return Sighting(self.kind, words=self.detail, place=self.place)

    def _likeness(self, new: Sighting, *, in_one_run: bool = False) -> Likeness:
        known = self._sighting
        if known.words and not known.place and (new.kind, new.words) == (known.kind, known.words):
            new = replace(new, place="")  # Only the new run has a place in the code.
        return likeness(known, new, in_one_run=in_one_run)

    def is_related_to(self, other: Wanted) -> bool:
        """Whether one of two violations can follow from the other, or both have one message."""
        nearest = max(self._likeness(other._sighting), other._likeness(self._sighting))
        detail = self._sighting.detail
        return nearest >= Likeness.FOLLOWS or (bool(detail) and detail == other._sighting.detail)

    def may_give_way_to(self, other: Wanted) -> bool:
        """Whether a reduced run may show another violation. A milder one would hide harm."""
        return self.is_related_to(other) and not is_milder(self._sighting, other._sighting)

    def has_headline_of(self, record: RunRecord) -> bool:
        """Whether the report of a failed run is about this defect.

        The worst violation may follow from it: a server that does not start has also crashed.
        """
        if not (worst := worst_violation(record)):
            return False
        near = self._likeness(worst._sighting, in_one_run=True)
        return near >= Likeness.FOLLOWS or self.is_related_to(worst)

    def _is_repeated_by(self, other: Wanted, record: RunRecord) -> bool:
        """Whether ``other``, a violation of the run ``record``, counts as this one.

        If runs repeat exactly, it needs the same check and kind. Otherwise the same family is
        enough, because chance decides which check sees a defect, and which name it gives.
        """
        plan = record.plan
        is_exact = plan is not None and (plan.simulated or plan.runtime == VM) and not self.varies
        if (self.is_named or is_exact) and self.checker != other.checker:
            return False
        if is_exact and self.kind != other.kind:
            return False
        return self._likeness(other._sighting) >= Likeness.SAME_FAMILY

    def anomalies(self, record: RunRecord) -> list[Anomaly]:
        """The violations of a run that count as this one. Those with its check and kind lead."""
        found = sorted(_anomalies(record), key=lambda pair: pair[0] != self)
        return [anomaly for other, anomaly in found if self._is_repeated_by(other, record)]

    def found_ns(self, record: RunRecord) -> int | None:
        """When a run first showed the violation, in nanoseconds since the load began.

        Returns None if the run did not show it.
        """
        times = (_certain_ns(anomaly, record) for anomaly in self.anomalies(record))
        return min(times, default=None)

    def is_first(self, record: RunRecord) -> bool:
        """Whether a run that stops at its first violation would have shown this one."""
        first = first_violation(record)
        return first is not None and self._is_repeated_by(first, record)


def judge_pass(course: Course, record: RunRecord) -> Judged:
    """The answer for a run that has no violation, except accepted ones."""
    code = record.ending.command_exit_code
    if code not in (ExitCode.VALID, ExitCode.INADEQUATE):
        return Judged(Shown.UNCLEAR)
    rounds, shortfall, slowness = course.followed_in(record)
    if rounds and (code is ExitCode.VALID or _is_only_small(record)):
        return Judged(Shown.PASSED, rounds, shortfall)
    return Judged(Shown.UNCLEAR, shortfall="" if rounds else shortfall, slowness=slowness)


def _is_only_small(record: RunRecord) -> bool:
    """Whether an inconclusive run lacks nothing but calls, of which a reduced run needs few."""
    figures = record.ending.adequacy.figures
    return (
        bool(figures.get("ok") and not figures.get("unread_keys"))
        and all(fault.had_any_effect for fault in record.ordinary_faults)
        and not any(UNJUDGED in result.figures for result in record.results)
        and not any(result.verdict is Verdict.UNKNOWN for result in record.results)
    )


def _anomalies(record: RunRecord) -> Iterator[tuple[Wanted, Anomaly]]:
    for result in record.results:
        if result.verdict is Verdict.INVALID:
            yield from ((Wanted.like(result.checker, one), one) for one in result.anomalies)


def _certain_ns(anomaly: Anomaly, record: RunRecord) -> int:
    return record.duration_ns if anomaly.at_ns is None else anomaly.at_ns


def violations(record: RunRecord) -> list[tuple[Wanted, int]]:
    """Each violation of a run, and the time at which it became certain.

    If this time is unknown, the end of the run is used instead.
    """
    return [(found, _certain_ns(anomaly, record)) for found, anomaly in _anomalies(record)]


def wanted_of(record: RunRecord, check: str | None = None, task: str = "shrink") -> Wanted:
    """The most harmful finding of a run that is not accepted.

    Args:
        record: the run.
        check: only violations that this check found.
        task: what the user wants to do with the violation, for the error message.

    Raises:
        UsageError: there is no such violation.
    """
    found = worst_violation(record, check)
    if found is None:
        words = "no check found a violation" if check is None else f"{check} found no violation"
        raise UsageError(f"{record.folder}: nothing to {task}: {words}")
    return replace(found, is_named=check is not None).as_in(record)


def worst_violation(record: RunRecord, check: str | None = None) -> Wanted | None:
    """The violation of :func:`wanted_of`, without the rest. None if there is no violation.

    Among equally severe ones it is the first, because later ones may be its consequences.
    """
    ending = record.ending
    leading = leading_violation(ending.own, record.results)
    is_about_milder = bool(ending.own and not ending.own.witness.is_most_severe)
    if leading and (len(ending.findings) > 1 or is_about_milder):
        result, anomaly = leading
        if check in (None, result.checker):
            return Wanted.like(result.checker, anomaly)
    found = _violations_by(record, check)
    if not found:
        return None
    return min(found, key=lambda timed: (gravity(timed.wanted.kind), timed.at_ns)).wanted


def first_violation(record: RunRecord, check: str | None = None) -> Wanted | None:
    """The earliest violation of a run, or of one check. None if there is none."""
    found = _violations_by(record, check)
    return min(found, key=lambda timed: timed.at_ns).wanted if found else None


class _Timed(NamedTuple):
    """A violation, and the time at which it became certain."""

    wanted: Wanted
    at_ns: int


def _violations_by(record: RunRecord, check: str | None) -> list[_Timed]:
    """The violations that one check has found. None means all checks."""
    return [
        _Timed(wanted, at_ns)
        for wanted, at_ns in violations(record)
        if check in (None, wanted.checker)
    ]
