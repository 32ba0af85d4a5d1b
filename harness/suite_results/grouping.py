"""Decides which failed runs belong to one failure: by their cause, and else by their harm.

Only a search of crash states tests causes. Other runs with the same defect have a guess at best, so
they join a tested finding if their faults can show it, and if it explains their harm.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from harness.core import findings
from harness.core.findings import Severity, finding
from harness.core.results import causes
from harness.core.results.defects import UNSERVED, Defect, Harm, Sighting, id_of

LOST, EXTRA, INCONSISTENT, NO_SERVICE = "lost", "extra", "inconsistent", "no service"
"""The harms: data is gone, data should not exist, answers disagree, or there are no answers."""
DIFFERENT = "different"
"""The harm that nodes still disagree at the end. Neither a loss nor a stale read explains it."""
DIRTY, NO_SNAPSHOT, WRITE_SKEW = "dirty", "no snapshot", "write skew"
"""Harms of transactions, which break read committed, snapshot isolation or serializability."""

_OF_TRANSACTIONS = {
    **dict.fromkeys(("G0", "G1b", "G1c", "future-read", "own-order", "incompatible-order"), DIRTY),
    **dict.fromkeys(("internal", "lost-update", "G-single-item", "G-single"), NO_SNAPSHOT),
    **dict.fromkeys(("G-nonadjacent-item", "G-nonadjacent"), NO_SNAPSHOT),
    **dict.fromkeys(("G2-item", "G2"), WRITE_SKEW),
}
_FOLLOWING = (DIRTY, NO_SNAPSHOT, WRITE_SKEW, INCONSISTENT)
"""Lost or extra data explains all of these harms, and each of them explains the later ones."""

_EXTRA = (
    *(findings.PHANTOM_ELEMENT, findings.READ_UNWRITTEN, findings.READ_FAILED_WRITE),
    *(findings.SURPLUS, findings.TOO_MANY_INCREMENTS),
    *(findings.DUPLICATE_ELEMENT, findings.DUPLICATE),
    *(findings.GARBAGE_READ, findings.DUPLICATE_ELEMENTS, findings.G1A, findings.DIRTY_UPDATE),
)
"""Findings that a lost write cannot explain. A lost dequeue does explain a second delivery."""
OF_APPLICATIONS = (
    *(findings.BROKEN_INVARIANT, findings.UNLIKE_THE_MODEL),
    *(findings.WRONG_ALONE, findings.BROKEN_RULE),
)
_NOT_RECOVERED = (findings.DOES_NOT_START_AGAIN, findings.NO_PROGRESS_AFTER_THE_HEAL)
_OF_ANY_FILE = (causes.NOT_ON_DISK, causes.EXITS)
"""Guesses that fit any mistake with files."""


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
    def harm(self) -> str:
        """What the users of the system suffered.

        A crash is a harm of its own, and so are findings of plug-ins and other outcomes.
        """
        if self.symptom not in findings.BUILT_IN or self.symptom == findings.SERVER_CRASHED:
            return self.symptom or self.word
        if finding(self.symptom).severity is Severity.LOST:
            return LOST
        if finding(self.symptom).severity is Severity.DIFFERENT:
            return DIFFERENT
        if self.symptom in UNSERVED:
            return NO_SERVICE
        return EXTRA if self.symptom in _EXTRA else _OF_TRANSACTIONS.get(self.symptom, INCONSISTENT)

    @property
    def title(self) -> str:
        """The name for people: the cause, or else the harm. Empty without a violation."""
        if self.cause:
            return causes.TITLES.get(self.cause) or str(finding(self.cause))
        return finding(self.symptom).headline if self.symptom else ""

    @property
    def detail(self) -> str:
        """What tells it from another finding of its run with the same cause."""
        return self.defect.detail if self.defect else ""

    @property
    def key(self) -> str:
        """What the id of a guess stands for."""
        return f"guess: {self.cause or self.harm}"

    @property
    def is_independent(self) -> bool:
        """Whether its run has shown that it does not follow from lost or wrong data."""
        if not (self.defect and self.harm in _FOLLOWING):
            return False
        is_early = any(not seen.faults for seen in self.defect.sightings)
        return self.defect.is_beside or (is_early and bool(self.faults))

    def guess(self, words: str = "") -> Defect:
        """The finding of a violation whose cause was not tested. ``words`` describe the cause."""
        name = id_of(self.system, self.key)
        return Defect(name, self.title, Harm.of(self.symptom), self.symptom, words)


@dataclass(slots=True)
class Group:
    """The signs of one failure. ``cause`` is empty if no run has shown the cause."""

    system: str
    cause: str
    signs: list[Signs] = field(default_factory=list)

    def explains(self, signs: Signs) -> bool:
        """Whether this failure can be the reason for the harm of a run.

        Lost or extra data also makes answers inconsistent. The reverse is not true, so a known
        stale read never hides a loss, and a known write skew never hides a lost update.
        A failure that was seen only with faults does not explain a run that had none of them.
        If all runs with its cause have some faults in common, only these count.
        """
        if self.cause == causes.UNPROTECTED_UPSERT:  # Its rule names it in each run that it fits.
            return False
        symptoms = {own.symptom for own in self.signs}
        if (
            self.cause == causes.EXITS
            and signs.harm == NO_SERVICE
            and signs.symptom not in symptoms
        ):
            return False  # A run would have noticed a server that exits.
        harms = {it.harm for it in self.signs}
        if signs.is_independent and not harms <= {*_FOLLOWING}:
            return False
        harms |= {INCONSISTENT} if DIFFERENT in harms else set()
        harms |= {LOST} if self.cause in (*causes.LOSE_DATA, causes.RACE) else set()
        for place, harm in enumerate(_FOLLOWING):
            harms |= {harm} if harms & {LOST, EXTRA, *_FOLLOWING[:place]} else set()
        can_occur = any(not own.faults or own.faults & signs.faults for own in self.signs)
        proven = [own.faults for own in self.signs if own.cause]
        if self.cause == causes.RACE:
            can_occur = True
        elif proven and (needed := frozenset.intersection(*proven)):
            can_occur = not needed.isdisjoint(signs.faults)
        if (defect := self.defect).is_tested:
            if defect.harm is Harm.NEW_NODE:  # Other runs inject no fault so early.
                return False
            can_occur = not defect.faults or not signs.faults.isdisjoint(defect.faults)
            # Chance decides whether a server refuses damaged files, or serves what is left.
            if defect.faults:
                harms |= {LOST, DIFFERENT, *_FOLLOWING}
                harms |= {NO_SERVICE} if signs.symptom in _NOT_RECOVERED else set()
        return (
            signs.system == self.system and signs.harm in harms and (can_occur or not signs.symptom)
        )

    def replaces(self, signs: Signs) -> bool:
        """Whether this failure is a better explanation than the guess of a run."""
        if signs.cause == causes.HELD:
            return self.cause == causes.RACE and self.explains(signs)
        is_of_files = self.defect.is_tested and bool(self.defect.faults)
        return is_of_files and signs.cause in _OF_ANY_FILE and self.explains(signs)

    def continues(self, earlier: Group) -> bool:
        """Whether this is the failure that an earlier suite found."""
        if self.system != earlier.system:
            return False
        if self.cause and earlier.cause:
            # Where the traces had a violation, earlier versions stored it in place of its cause.
            firsts = {it.kind.partition(": ")[2] for it in self.signs}
            firsts -= {causes.EXITS, findings.SERVER_CRASHED, findings.NO_PRE_VOTE}
            return earlier.cause in {self.cause, *(causes.OF_TRACES.get(it, it) for it in firsts)}
        # Results of version 1 have only the first finding of a run, which is in ``kind``.
        kinds = set() if earlier.cause else {it.kind for it in earlier.signs}
        return earlier.explains(self.worst) or any(it.kind in kinds for it in self.signs)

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
        return replace(best, harm=min(harms, key=lambda harm: harm.rank), symptom=worst.symptom)

    @property
    def title(self) -> str:
        """The name for people: the cause, or else the harm. Empty without a violation."""
        title = replace(self.worst, cause=self.cause).title
        return f"{title} ({self.worst.detail})" if self.worst.detail else title


def group(found: Iterable[Signs]) -> list[Group]:
    """Divides signs into failures.

    Different causes are different failures, unless one replaces the other. Signs without a cause
    join a failure that explains them, if possible one with the same symptom.
    """

    def order(signs: Signs) -> tuple[object, ...]:
        return not signs.is_tested, not signs.cause, signs.cause == causes.HELD, _rank(signs)

    groups: list[Group] = []
    for signs in sorted(found, key=order):
        if signs.cause:
            fitting = [it for it in groups if (it.system, it.cause) == (signs.system, signs.cause)]
            fitting = [known for known in groups if known.replaces(signs)] or fitting
        else:
            fitting = [it for it in groups if it.explains(signs)]
        fitting = [known for known in fitting if known.signs[0].detail == signs.detail]
        if not fitting:
            groups.append(Group(signs.system, signs.cause))
        alike = (it for it in fitting if signs.symptom in {one.symptom for one in it.signs})
        next(alike, fitting[0] if fitting else groups[-1]).signs.append(signs)
    return groups


def each_id_once(groups: Iterable[Group]) -> list[Group]:
    """Joins the failures to which their runs have given the same id."""
    joined: dict[object, Group] = {}
    for number, one in enumerate(groups):
        key = (one.system, one.defect.id) if any(signs.defect for signs in one.signs) else number
        joined.setdefault(key, Group(one.system, one.cause)).signs.extend(one.signs)
    return [*joined.values()]


def explains(symptom: str, other: str, cause: str = "") -> bool:
    """Whether a defect with one symptom can have the other one as well, or instead.

    Lost data explains old answers, but no symptom explains a worse harm. Each exit, each outage and
    each broken rule of an application stands for itself. Nodes that differ need the same cause.
    """
    if not {symptom, other} <= {*findings.BUILT_IN} - {*OF_APPLICATIONS}:
        return False
    if Harm.NO_SERVICE in (Harm.of(symptom), Harm.of(other)):
        return False
    if Harm.of(other).rank < Harm.of(symptom).rank:
        return False
    known, new = (Signs("", "", "", kind, "") for kind in (symptom, other))
    if cause and new.harm == DIFFERENT:
        return True
    return Group("", cause if cause in causes.LOSE_DATA else "", [known]).explains(new)


def stands_for(symptom: str, seen: Sighting) -> bool:
    """Whether a symptom in a scope covers a sighting. Another one needs a known cause."""
    return symptom == seen.symptom or bool(
        seen.cause and explains(symptom, seen.symptom, seen.cause)
    )


def _rank(signs: Signs) -> tuple[int, Severity, str, str, bool, int, list[str]]:
    """Orders signs so that each comes after the signs that can explain it."""
    place = _FOLLOWING.index(signs.harm) if signs.harm in _FOLLOWING else -1
    reach = bool(signs.faults), -len(signs.faults), sorted(signs.faults)
    return place, finding(signs.symptom).severity, signs.symptom, signs.cause, *reach
