"""Decides which failed runs belong to one failure: by their cause, and else by their harm.

Only a search of crash states tests causes. Other runs with the same defect have a guess at best, so
they join a tested finding if their faults can show it, and if it explains their harm.

One run can have several findings. Each broken rule of Raft or of your application is one, unless an
earlier broken rule explains it. So is each violation that the other findings do not explain, such
as a stale read before the first fault. Nodes that differ after a loss, and a crash or an outage
after lost or diverged data, belong to that finding. Its entry must still name their symptoms.

The id of a dead server follows from its message, without numbers and folders. A sanitizer's message
includes the function that it reports.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field, replace
from enum import IntEnum
from functools import partial
from typing import NamedTuple

from harness.core import findings
from harness.core.findings import Severity, kind_of
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm, worst_harm
from harness.core.results.likeness import (
    Likeness,
    depth_of,
    has_other_detail,
    is_of_followers,
    likeness,
    reads_own_copy,
)
from harness.core.results.sightings import Sighting
from harness.core.results.titles import titled

_NOT_RECOVERED = (findings.DOES_NOT_START_AGAIN, findings.NO_PROGRESS_AFTER_THE_HEAL)
_OF_ANY_FILE = (causes.NOT_ON_DISK, causes.EXITS)
"""Guesses that fit any mistake with files."""
_OF_ANY_EXIT = (causes.EXITS, findings.SERVER_CRASHED)
"""Guesses that fit any exit message."""


@dataclass(slots=True)
class Bucket:
    """The findings of one system that are one failure. ``cause`` is empty if none has shown it."""

    cause: str
    shown: list[Finding] = field(default_factory=list)

    def takes(self, new: Finding) -> bool:
        """Whether a finding can belong to this failure, if its own guess is left aside."""
        if self._has_other_message(new):
            return False
        if self.cause == causes.UNPROTECTED_UPSERT:  # Its rule names it in each run that it fits.
            return False
        if _is_independent(new) and not all(depth_of(own.symptom) for own in self.shown):
            return False
        if not self._can_occur_with(_faults(new)):
            return False
        if self._is_of_files and new.symptom in _NOT_RECOVERED:
            # Chance decides whether a server refuses damaged files, or serves the rest.
            return not self._is_ruled_out(new)
        return self.likeness_of(new) >= Likeness.FOLLOWS

    def _has_other_message(self, new: Finding) -> bool:
        """Whether a finding has an exit message that differs from all those of this failure."""
        known = [own.first for own in self.shown if own.first.exit_message]
        if not (known and new.first.exit_message):
            return False
        return all(has_other_detail(seen, new.first) for seen in known)

    def _is_ruled_out(self, new: Finding) -> bool:
        """Whether a finding has only new symptoms, and none of this failure's missing syncs."""
        tested_syncs = self.finding.missing_syncs
        if not (tested_syncs and new.missing_syncs):
            return False
        known = {seen.symptom for own in self.shown for seen in own.sightings}
        is_known = any(seen.symptom in known for seen in new.sightings)
        return not is_known and {*tested_syncs}.isdisjoint(new.missing_syncs)

    def likeness_of(self, new: Finding) -> Likeness:
        """How close the symptom of a finding is to the nearest one of this failure."""
        symptoms = {own.symptom for own in self.shown}
        if self.cause != causes.EXITS:  # A run would have noticed a server that exits.
            symptoms |= {seen.kind for own in self.shown for seen in own.sightings}
        if self.cause == causes.RACE or self._may_damage_data(new):
            symptoms.add(findings.LOST_WRITE)
        known = (Sighting(symptom, self.cause) for symptom in symptoms)
        return max(likeness(seen, Sighting(new.symptom)) for seen in known)

    def _may_damage_data(self, new: Finding) -> bool:
        """Whether this failure is a tested mistake with files that may also explain lost data.

        If the test has only stopped a server, the guess of ``new`` must point at files too.
        """
        if not self._is_of_files:
            return False
        return self.finding.harm is not Harm.NO_SERVICE or new.cause_id in _OF_ANY_FILE

    def is_repeated_in(self, other: Bucket) -> bool:
        """Whether another group has a violation of the same family."""
        return any(
            self.likeness_of(new) >= Likeness.SAME_FAMILY and not self._has_other_message(new)
            for new in other.shown
        )

    def _can_occur_with(self, faults: frozenset[str]) -> bool:
        """Whether this failure can explain a run with these faults.

        A failure that was seen only with faults does not explain a run that had none of them. If
        all runs with its cause have some faults in common, only these count.
        """
        finding = self.finding
        if finding.is_tested and finding.harm is Harm.NEW_NODE:
            return False  # Other runs inject no fault so early.
        if finding.is_tested:
            return not finding.faults or not faults.isdisjoint(finding.faults)
        needs_no_fault = self.cause == causes.RACE or is_of_followers(self.shown[0].first)
        if needs_no_fault:
            return True
        if common := self._common_faults():
            return not common.isdisjoint(faults)
        return any(not own or own & faults for own in map(_faults, self.shown))

    def _common_faults(self) -> frozenset[str]:
        """The faults that all runs with a cause have had."""
        of_each_run = [_faults(own) for own in self.shown if own.cause_id]
        return frozenset.intersection(*of_each_run) if of_each_run else frozenset()

    @property
    def _is_of_files(self) -> bool:
        """Whether the failure has a tested cause that needs faults to show."""
        return self.finding.is_tested and bool(self.finding.faults)

    def replaces(self, new: Finding) -> bool:
        """Whether this failure is a better explanation than the guess of a finding."""
        if new.cause_id == causes.HELD:
            return self.cause == causes.RACE and self.takes(new)
        if reads_own_copy(new.first):
            return is_of_followers(self.shown[0].first) and self.takes(new)
        return self._is_of_files and new.cause_id in _OF_ANY_FILE and self.takes(new)

    def continues(self, earlier: Bucket) -> bool:
        """Whether this is the failure that an earlier suite found."""
        if self.worst.first.exit_message and earlier.worst.first.exit_message:
            is_same_test = self.finding.is_tested and self.cause == earlier.cause
            return is_same_test or not all(map(earlier._has_other_message, self.shown))
        if self.cause and earlier.cause:
            return self.cause == earlier.cause
        return earlier.takes(self.worst)

    @property
    def variant(self) -> str:
        """What tells it from other failures with its cause. It is usually empty."""
        return self.shown[0].likely_cause.variant

    @property
    def worst(self) -> Finding:
        """The finding with the most severe symptom."""
        return min(self.shown, key=_rank)

    @property
    def finding(self) -> Finding:
        """The finding, with the best cause of any run and the worst harm."""
        with_cause = sorted((one for one in self.shown if one.cause_id == self.cause), key=_rank)
        # A tested cause is best. Then the worse harm decides, and then the headline.
        best = min(
            with_cause, key=lambda one: (not one.is_tested, one.harm.rank, one.witness.is_beside)
        )
        harm = worst_harm(*(one.harm for one in self.shown))
        return titled(replace(best, harm=harm, symptom=self.worst.symptom))


def gist(finding: Finding) -> Hashable:
    """Findings with the same gist join the same failure, so one of them can stand for all."""
    cause = Cause(test=finding.likely_cause.test, variant=finding.likely_cause.variant)
    witness = Witness(folder=finding.witness.folder, is_beside=finding.witness.is_beside)
    return replace(finding, title="", likely_cause=cause, witness=witness)


def group(found: Iterable[Finding]) -> list[Bucket]:
    """Divides the findings of one system into failures.

    Different causes are different failures, unless one replaces the other. So are different exit
    messages, unless they have the same tested cause. A finding without a cause joins a failure that
    explains it, if possible one with the same symptom.
    """
    buckets: list[Bucket] = []
    for new in sorted(found, key=_certainty):
        variant = new.likely_cause.variant
        fitting = [known for known in _fitting(buckets, new) if known.variant == variant]
        if fitting:
            closest = max(fitting, key=partial(Bucket.likeness_of, new=new))
            closest.shown.append(new)
        else:
            buckets.append(Bucket(new.cause_id, [new]))
    return _without_vague(buckets)


def _fitting(buckets: list[Bucket], new: Finding) -> list[Bucket]:
    """The failures that a finding can join."""
    if not new.cause_id:
        return [known for known in buckets if known.takes(new)]
    if better := [known for known in buckets if known.replaces(new)]:
        return better
    same_cause = [known for known in buckets if known.cause == new.cause_id]
    fits_any_exit = new.cause_id in _OF_ANY_EXIT or causes.is_vague(new.cause_id)
    if new.is_tested or not fits_any_exit:
        return same_cause
    message = new.first.exit_message
    return [known for known in same_cause if known.shown[0].first.exit_message == message]


def _without_vague(buckets: list[Bucket]) -> list[Bucket]:
    """Resolves the failures whose cause only names the crash after which a search saw them.

    Such a failure joins a failure with a guessed cause and a violation of the same family.
    Otherwise it loses its cause if its runs without a cause have such a violation.
    """
    vague = [bucket for bucket in buckets if causes.is_vague(bucket.cause)]
    guessed = [bucket for bucket in buckets if bucket not in vague and not bucket.finding.is_tested]
    for bucket in vague:
        searched = Bucket(bucket.cause, [finding for finding in bucket.shown if finding.cause_id])
        without_cause = Bucket("", [finding for finding in bucket.shown if not finding.cause_id])
        if same_family := next(filter(searched.is_repeated_in, guessed), None):
            same_family.shown += bucket.shown
            buckets.remove(bucket)
        elif searched.is_repeated_in(without_cause):
            bucket.cause = ""
    return buckets


def each_id_once(buckets: Iterable[Bucket]) -> list[Bucket]:
    """Joins the failures to which their runs have given the same id."""
    joined: dict[str, Bucket] = {}
    for one in buckets:
        joined.setdefault(one.finding.id, Bucket(one.cause)).shown.extend(one.shown)
    return [*joined.values()]


def _faults(finding: Finding) -> frozenset[str]:
    return frozenset(fault for seen in finding.sightings for fault in seen.faults)


def _is_independent(finding: Finding) -> bool:
    """Whether its run has shown that it does not follow from lost or wrong data."""
    is_early = any(seen.nemesis != "none" and not seen.faults for seen in finding.sightings)
    return bool(depth_of(finding.symptom)) and (finding.witness.is_beside or is_early)


class _Rank(NamedTuple):
    """Orders findings so that each comes after those that can explain it.

    A finding without faults can explain most, and then one with many. The texts only settle ties.
    """

    depth: int
    severity: Severity
    symptom: str
    cause: str
    has_faults: bool
    fewer_faults: int
    faults: list[str]
    exit_message: str


def _rank(finding: Finding) -> _Rank:
    faults = _faults(finding)
    return _Rank(
        depth=depth_of(finding.symptom),
        severity=kind_of(finding.symptom).severity,
        symptom=finding.symptom,
        cause=finding.cause_id,
        has_faults=bool(faults),
        fewer_faults=-len(faults),
        faults=sorted(faults),
        exit_message=finding.first.exit_message,
    )


class _Certainty(IntEnum):
    TESTED = 0
    GUESS = 1
    REPLACEABLE_GUESS = 2
    NO_CAUSE = 3


def _certainty(finding: Finding) -> tuple[_Certainty, _Rank]:
    """Orders findings so that the most certain causes begin the failures."""
    if finding.is_tested:
        certainty = _Certainty.TESTED
    elif not finding.cause_id:
        certainty = _Certainty.NO_CAUSE
    elif finding.cause_id in (causes.HELD, causes.OLD_LEADER):
        certainty = _Certainty.REPLACEABLE_GUESS
    else:
        certainty = _Certainty.GUESS
    return certainty, _rank(finding)
