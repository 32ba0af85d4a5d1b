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

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import partial

from harness.core import findings
from harness.core.findings import Severity, finding
from harness.core.results import causes
from harness.core.results.defects import Defect, Harm, Sighting, guess_key, harm_name, id_of
from harness.core.results.likeness import (
    Likeness,
    depth_of,
    has_other_detail,
    is_of_followers,
    likeness,
    reads_own_copy,
)
from harness.core.results.titles import titled

_NOT_RECOVERED = (findings.DOES_NOT_START_AGAIN, findings.NO_PROGRESS_AFTER_THE_HEAL)
_OF_ANY_FILE = (causes.NOT_ON_DISK, causes.EXITS)
"""Guesses that fit any mistake with files."""
_OF_ANY_EXIT = (causes.EXITS, causes.PERHAPS, findings.SERVER_CRASHED)
"""The beginnings of guesses that fit any exit message."""


@dataclass(frozen=True, slots=True)
class Signs:
    """What a failed run showed. See :class:`~.campaign.RunSummary` for the fields."""

    system: str
    word: str
    kind: str
    symptom: str
    cause: str
    faults: frozenset[str] = frozenset()
    defect: Defect | None = None

    @property
    def is_tested(self) -> bool:
        """Whether the failure was gone when the harness removed its cause."""
        return bool(self.defect and self.defect.is_tested)

    @property
    def seen(self) -> Sighting:
        """The symptom and the cause. A run without a violation has its outcome as the symptom."""
        return Sighting(self.symptom or self.word, self.cause)

    @property
    def detail(self) -> str:
        """What tells it from another finding of its run with the same cause."""
        return self.defect.detail if self.defect else ""

    @property
    def first(self) -> Sighting:
        """Like :attr:`seen`, but with the details of its finding, if it has one."""
        return self.defect.sightings[0] if self.defect and self.defect.sightings else self.seen

    @property
    def is_independent(self) -> bool:
        """Whether its run has shown that it does not follow from lost or wrong data."""
        if not (self.defect and depth_of(self.symptom)):
            return False
        is_early = any(not seen.faults for seen in self.defect.sightings)
        return self.defect.is_beside or (is_early and bool(self.faults))

    def guess(self, words: str = "") -> Defect:
        """The finding of a violation whose cause was not tested. ``words`` describe the cause."""
        name = id_of(self.system, guess_key(self.cause or harm_name(self.seen.symptom)))
        return titled(Defect(name, "", Harm.of(self.symptom), self.symptom, words))


@dataclass(slots=True)
class Group:
    """The signs of one failure. ``cause`` is empty if no run has shown the cause."""

    system: str
    cause: str
    signs: list[Signs] = field(default_factory=list)

    def takes(self, signs: Signs) -> bool:
        """Whether a run can belong to this failure, if its own guess is left aside."""
        if signs.system != self.system or self._has_other_message(signs) or self.doubt:
            return False
        if self.cause == causes.UNPROTECTED_UPSERT:  # Its rule names it in each run that it fits.
            return False
        if signs.is_independent and not all(depth_of(own.symptom) for own in self.signs):
            return False
        if not self._can_occur_with(signs.faults) and signs.symptom:
            return False
        if self._is_of_files and signs.symptom in _NOT_RECOVERED:
            # Chance decides whether a server refuses damaged files, or serves the rest.
            return not self._is_ruled_out(signs)
        return self.likeness_of(signs) >= Likeness.FOLLOWS

    @property
    def doubt(self) -> Defect | None:
        """The doubt of its runs, if they are undecided."""
        defects = (signs.defect for signs in self.signs)
        return next((defect for defect in defects if defect and defect.is_doubt), None)

    def _has_other_message(self, signs: Signs) -> bool:
        """Whether the servers of this failure have died, and none as that of a run."""
        known = [own.first for own in self.signs if own.first.exit_message]
        if not (known and signs.first.exit_message):
            return False
        return all(has_other_detail(seen, signs.first) for seen in known)

    def _is_ruled_out(self, signs: Signs) -> bool:
        """Whether a server has a new message, after a power loss that has undone other things."""
        tested, suspected = self.defect.missing_syncs, signs.defect and signs.defect.missing_syncs
        if not (signs.defect and tested and suspected):
            return False
        defects = (own.defect for own in self.signs if own.defect)
        known = {seen.symptom for defect in defects for seen in defect.sightings}
        is_known = any(seen.symptom in known for seen in signs.defect.sightings)
        return not is_known and {*tested}.isdisjoint(suspected)

    def likeness_of(self, signs: Signs) -> Likeness:
        """How close the symptom of a run is to the nearest one of this failure."""
        symptoms = {own.seen.symptom for own in self.signs}
        if self.cause != causes.EXITS:  # A run would have noticed a server that exits.
            defects = (own.defect for own in self.signs if own.defect)
            symptoms |= {seen.kind for defect in defects for seen in defect.sightings}
        if self.cause == causes.RACE or self._may_damage_data(signs):
            symptoms.add(findings.LOST_WRITE)
        new = replace(signs.seen, cause="")
        return max(likeness(Sighting(symptom, self.cause), new) for symptom in symptoms)

    def _may_damage_data(self, signs: Signs) -> bool:
        """If the test has only stopped a server, the run's own guess must point at files too."""
        if not self._is_of_files:
            return False
        return self.defect.harm is not Harm.NO_SERVICE or signs.cause in _OF_ANY_FILE

    def is_repeated_in(self, other: Group) -> bool:
        """Whether a run of another group has a violation of the same family."""
        return other.system == self.system and any(
            self.likeness_of(signs) >= Likeness.SAME_FAMILY and not self._has_other_message(signs)
            for signs in other.signs
        )

    def _can_occur_with(self, faults: frozenset[str]) -> bool:
        """A failure that was seen only with faults does not explain a run that had none of them.

        If all runs with its cause have some faults in common, only these count.
        """
        if (defect := self.defect).is_tested:
            if defect.harm is Harm.NEW_NODE:  # Other runs inject no fault so early.
                return False
            return not defect.faults or not faults.isdisjoint(defect.faults)
        if self.cause == causes.RACE or is_of_followers(self.signs[0].first):
            return True
        proven = [own.faults for own in self.signs if own.cause]
        if proven and (needed := frozenset.intersection(*proven)):
            return not needed.isdisjoint(faults)
        return any(not own.faults or own.faults & faults for own in self.signs)

    @property
    def _is_of_files(self) -> bool:
        return self.defect.is_tested and bool(self.defect.faults)

    def replaces(self, signs: Signs) -> bool:
        """Whether this failure is a better explanation than the guess of a run."""
        if signs.cause == causes.HELD:
            return self.cause == causes.RACE and self.takes(signs)
        if reads_own_copy(signs.first):
            return is_of_followers(self.signs[0].first) and self.takes(signs)
        return self._is_of_files and signs.cause in _OF_ANY_FILE and self.takes(signs)

    def continues(self, earlier: Group) -> bool:
        """Whether this is the failure that an earlier suite found."""
        have_died = self.worst.first.exit_message and earlier.worst.first.exit_message
        if self.system == earlier.system and have_died:
            is_same_test = self.defect.is_tested and self.cause == earlier.cause
            return is_same_test or not all(map(earlier._has_other_message, self.signs))
        if self.cause and earlier.cause:
            return (self.system, self.cause) == (earlier.system, earlier.cause)
        return earlier.takes(self.worst)

    @property
    def worst(self) -> Signs:
        """The signs with the most severe symptom."""
        return min(self.signs, key=_rank)

    @property
    def defect(self) -> Defect:
        """The finding, with the best cause of any run and the worst harm."""
        worst = self.worst
        own = sorted((signs for signs in self.signs if signs.cause == self.cause), key=_rank)
        found = [signs.defect for signs in own if signs.defect]
        if not found:
            return replace(worst, cause=self.cause).guess()
        best = min(found, key=lambda one: (not one.is_tested, one.harm.rank, one.is_beside))
        harms = (one.defect.harm if one.defect else Harm.of(one.symptom) for one in self.signs)
        harm = min(harms, key=lambda harm: harm.rank)
        return titled(replace(best, harm=harm, symptom=worst.symptom))

    @property
    def title(self) -> str:
        """The name for people: the harm. Empty without a violation."""
        return self.defect.title


def group(found: Iterable[Signs]) -> list[Group]:
    """Divides signs into failures.

    Different causes are different failures, unless one replaces the other. So are different exit
    messages, unless they have the same tested cause. Signs without a cause join a failure that
    explains them, if possible one with the same symptom.
    """

    def order(signs: Signs) -> tuple[object, ...]:
        is_replaceable = signs.cause in (causes.HELD, causes.OLD_LEADER)
        return not signs.is_tested, not signs.cause, is_replaceable, _rank(signs)

    groups: list[Group] = []
    for signs in sorted(found, key=order):
        if signs.cause:
            fitting = [it for it in groups if (it.system, it.cause) == (signs.system, signs.cause)]
            if not signs.is_tested and signs.cause.startswith(_OF_ANY_EXIT):
                message = signs.first.exit_message
                fitting = [it for it in fitting if it.signs[0].first.exit_message == message]
            fitting = [known for known in groups if known.replaces(signs)] or fitting
        else:
            fitting = [it for it in groups if it.takes(signs)]
        fitting = [known for known in fitting if known.signs[0].detail == signs.detail]
        if not fitting:
            groups.append(Group(signs.system, signs.cause))
        nearest = max(fitting, key=partial(Group.likeness_of, signs=signs), default=groups[-1])
        nearest.signs.append(signs)
    return _without_vague(groups)


def _without_vague(groups: list[Group]) -> list[Group]:
    """A search that has found no cause only names its crash. Other runs may fail without it."""
    vague = [one for one in groups if one.cause.startswith(causes.PERHAPS)]
    guessed = [one for one in groups if one not in vague and not one.defect.is_tested]
    for one in vague:
        searched = Group(one.system, "", [signs for signs in one.signs if signs.cause])
        if other := next(filter(searched.is_repeated_in, guessed), None):
            other.signs += one.signs
            groups.remove(one)
        elif searched.is_repeated_in(Group(one.system, "", one.signs[len(searched.signs) :])):
            one.cause = ""
    return groups


def each_id_once(groups: Iterable[Group]) -> list[Group]:
    """Joins the failures to which their runs have given the same id."""
    joined: dict[object, Group] = {}
    for number, one in enumerate(groups):
        key = (one.system, one.defect.id) if any(signs.defect for signs in one.signs) else number
        joined.setdefault(key, Group(one.system, one.cause)).signs.extend(one.signs)
    return [*joined.values()]


def _rank(signs: Signs) -> tuple[int, Severity, str, str, bool, int, list[str], str]:
    """Orders signs so that each comes after the signs that can explain it."""
    reach = bool(signs.faults), -len(signs.faults), sorted(signs.faults)
    return (
        depth_of(signs.symptom),
        finding(signs.symptom).severity,
        signs.symptom,
        signs.cause,
        *reach,
        signs.first.exit_message,
    )
