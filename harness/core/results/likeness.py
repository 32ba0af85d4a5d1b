"""The one answer to the question whether two violations show the same defect.

| caller | needs at least |
|---|---|
| shrinking and explaining, where runs repeat exactly | ``SAME_KIND`` |
| shrinking on real nodes, replays, bisection, property tests | ``SAME_FAMILY`` |
| one run, suites, acceptance | ``FOLLOWS``, and then their own limits on faults and scope |

Guesses vary between runs, so a repetition passes a cause only to avoid an accepted finding.
"""

from __future__ import annotations

from enum import IntEnum

from harness.core.findings import Family, family_of
from harness.core.results import causes
from harness.core.results.defects import Sighting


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
    }
)
_ISOLATION = frozenset({Family.DIRTY, Family.NO_SNAPSHOT, Family.WRITE_SKEW})

_CONSEQUENCES: dict[str, frozenset[Family]] = {
    Family.LOST: _ISOLATION | _ANSWERS,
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


def likeness(known: Sighting, new: Sighting) -> Likeness:
    """Compares the causes and the symptoms. An empty cause matches any other.

    Two exit messages, or two rules of an application, are different defects.
    """
    if _differ(known.cause, new.cause) or _differ(known.detail, new.detail):
        return Likeness.OTHER
    if known.symptom == new.symptom:
        return Likeness.SAME_KIND
    if family_of(known.kind) == family_of(new.kind):
        return Likeness.SAME_FAMILY
    return Likeness.FOLLOWS if _can_follow(known, new) else Likeness.OTHER


def is_repetition(known: str, new: str, least: Likeness = Likeness.SAME_FAMILY) -> bool:
    """Whether a later run has shown a kind of violation again, perhaps under another name."""
    return likeness(Sighting(known), Sighting(new)) >= least


def _differ(one: str, other: str) -> bool:
    return bool(one and other) and one != other


def _can_follow(known: Sighting, new: Sighting) -> bool:
    if known.detail and new.detail:  # A server has the same message at a crash and at a start.
        return True
    families = {*_CONSEQUENCES.get(family_of(known.kind), ())}
    if known.cause in causes.LOSE_DATA:
        families |= {Family.LOST, *_CONSEQUENCES[Family.LOST]}
    return family_of(new.kind) in families
