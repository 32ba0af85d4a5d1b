"""The one answer to the question whether two violations show the same defect.

| caller | needs at least |
|---|---|
| shrinking and explaining, where runs repeat exactly | ``SAME_KIND`` |
| shrinking on real nodes, replays, bisection, property tests | ``SAME_FAMILY`` |
| one run, suites, acceptance | ``FOLLOWS``, and then their own limits on faults and scope |

Guesses vary between runs, so a repetition passes a cause only to avoid an accepted finding.
"""

from __future__ import annotations

from dataclasses import replace
from enum import IntEnum

from harness.core.findings import BUILT_IN, Family, family_of
from harness.core.results import causes
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting


class Likeness(IntEnum):
    """How close a new violation is to a known one."""

    OTHER = 0
    FOLLOWS = 1
    """The known finding can cause the new violation."""
    SAME_FAMILY = 2
    SAME_KIND = 3


_ANSWERS = frozenset(
    {
        Family.READS,
        Family.LOCKS,
        Family.TOTALS,
        Family.NUMBERS,
        Family.DELIVERY,
        Family.MALFORMED,
        Family.NODE_LOGS,
        Family.APPLICATION,
    }
)
_ISOLATION = frozenset({Family.DIRTY, Family.NO_SNAPSHOT, Family.WRITE_SKEW})
_TOO_MUCH = frozenset({Family.EXTRA, Family.DOUBLED})
_NO_SERVICE = frozenset({Family.OUTAGE, Family.NO_START, Family.CRASH})
_NEVER_MILDER = _NO_SERVICE | {Family.APPLICATION}

_CONSEQUENCES: dict[str, frozenset[Family]] = {
    Family.LOST: _ISOLATION | _ANSWERS | {Family.DIFFERENT},
    Family.DIFFERENT: _ANSWERS,
    Family.EXTRA: _ISOLATION | _ANSWERS,
    Family.DOUBLED: _ISOLATION | _ANSWERS,
    Family.DIRTY: _ISOLATION | _ANSWERS,
    Family.NO_SNAPSHOT: _ANSWERS | {Family.WRITE_SKEW},
    Family.WRITE_SKEW: _ANSWERS,
    Family.READS: _ANSWERS,
    Family.NODE_LOGS: _ANSWERS,
}
"""The families that can follow from a family. An old read never explains a loss."""

_IN_ONE_RUN: dict[str, frozenset[Family]] = {
    Family.LOST: _NO_SERVICE,
    Family.DIFFERENT: _NO_SERVICE | _TOO_MUCH | _ISOLATION,
    Family.NODE_LOGS: _NO_SERVICE,
    Family.NO_START: _NO_SERVICE,
    Family.CRASH: _NO_SERVICE,
}
"""Further consequences. They have many other causes, so their own run must show the origin."""

_OF_ONE_CAUSE = (_ANSWERS, _TOO_MUCH)
"""With the same known cause, the families of each of these sets follow from each other."""


def likeness(known: Sighting, new: Sighting, *, in_one_run: bool = False) -> Likeness:
    """How close a new violation is to a known one, by their causes and their symptoms.

    An empty cause matches any other. Two exit messages, two assertions, or two rules of an
    application are different defects.
    """
    if in_one_run and reads_own_copy(known) and reads_own_copy(new):
        known = replace(known, cause="")
        new = replace(new, cause="")
    if _differ(_cause(known), _cause(new)):
        return Likeness.OTHER
    if known.symptom == new.symptom:
        return Likeness.SAME_KIND
    origin = family_of(known.kind)
    family = family_of(new.kind)
    if origin == family:
        return Likeness.OTHER if _differ(known.detail, new.detail) else Likeness.SAME_FAMILY
    consequences = {*_CONSEQUENCES.get(origin, ())}
    if in_one_run:
        consequences.update(_IN_ONE_RUN.get(origin, ()))
    if known.cause in causes.LOSE_DATA:
        consequences.add(Family.LOST)
        consequences.update(_CONSEQUENCES[Family.LOST])
    if known.cause and known.cause == new.cause:
        consequences.add(Family.DIFFERENT)
        for related in _OF_ONE_CAUSE:
            if origin in related:
                consequences.update(related)
    return Likeness.FOLLOWS if family in consequences else Likeness.OTHER


def is_repetition(known: str, new: str, least: Likeness = Likeness.SAME_FAMILY) -> bool:
    """Whether a later run has shown a kind of violation again, perhaps under another name."""
    return likeness(Sighting(known), Sighting(new)) >= least


def is_milder(known: Sighting, new: Sighting) -> bool:
    """Whether a new violation follows from a known one, and does no further harm.

    Each exit, each outage and each broken rule of an application stands for itself. Nodes that
    differ need a known cause.
    """
    for seen in (known, new):
        if seen.detail or seen.kind not in BUILT_IN or family_of(seen.kind) in _NEVER_MILDER:
            return False
    if family_of(new.kind) == Family.DIFFERENT and not new.cause:
        return False
    is_worse = Harm.of(new.kind).rank < Harm.of(known.kind).rank
    return not is_worse and likeness(known, new) >= Likeness.FOLLOWS


def implies(known: Sighting, new: Sighting) -> bool:
    """Whether a new violation adds nothing to a known one of its run, and needs no acceptance."""
    if new.cause and new.cause != known.cause:
        return False
    has_same_detail = bool(new.detail) and new.detail == known.detail
    if known.symptom == new.symptom or has_same_detail:
        return True
    has_same_cause = bool(new.cause)
    follows_loss = family_of(known.kind) == Family.LOST
    return (has_same_cause or follows_loss) and is_milder(known, new)


def reads_own_copy(seen: Sighting) -> bool:
    """Whether the guessed cause of a read is that a follower or an old leader used its own copy.

    Chance decides which role that node has. Only traces can show that two roles have two defects.
    """
    is_of_role = seen.cause in (causes.LAGGING_FOLLOWER, causes.OLD_LEADER) and not seen.rule
    return is_of_role and family_of(seen.kind) == Family.READS


def is_of_followers(seen: Sighting) -> bool:
    """Whether followers serve their own copies. These are old even without a fault."""
    return seen.cause == causes.LAGGING_FOLLOWER and reads_own_copy(seen)


def has_other_detail(known: Sighting, new: Sighting) -> bool:
    """Whether two violations name different messages or rules."""
    return _differ(known.detail, new.detail)


def depth_of(kind: str) -> int:
    """Orders kinds of violations so that each comes after the kinds that can explain it.

    The depth is 0 for a kind that lost and extra data do not explain.
    """
    family = family_of(kind)
    layers = ({Family.DIRTY}, {Family.NO_SNAPSHOT}, {Family.WRITE_SKEW}, _ANSWERS)
    for depth, families in enumerate(layers, start=1):
        if family in families:
            return depth
    return 0


def _cause(seen: Sighting) -> str:
    """That a server exits is only a symptom, so it fits any cause."""
    return "" if seen.cause == causes.EXITS else seen.cause


def _differ(one: str, other: str) -> bool:
    return bool(one and other) and one != other
