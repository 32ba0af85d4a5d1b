"""The title of a finding: its harm, and at most one fact that tells it from similar findings.

A guess is no such fact, and neither is the name of a check. Titles are for people, and no id
depends on them.
"""

from __future__ import annotations

from dataclasses import replace

from harness.core.findings import (
    CONTRADICTORY,
    FINDINGS,
    UNKNOWN_HARM,
    Family,
    Severity,
    family_of,
    finding,
)
from harness.core.results.causes import TITLES
from harness.core.results.defects import Defect, Harm
from harness.core.verdict import OBJECT_PROMISES

NO_START = "a server does not start again"


def titled(defect: Defect) -> Defect:
    """The finding with its title. A run without a violation has none."""
    if not defect.symptom:
        return replace(defect, title="")
    harm, fact = _harm(defect), _fact(defect)
    return replace(defect, title=f"{harm} ({fact})" if fact else harm)


def harm_words(kind: str, check: str) -> str:
    """What a system did. The checks of consistency levels name some kinds after their level."""
    words = finding(kind).headline
    return CONTRADICTORY if words == UNKNOWN_HARM and check in OBJECT_PROMISES else words


def _harm(defect: Defect) -> str:
    kind = finding(defect.symptom)
    if defect.harm is Harm.NEW_NODE:
        return str(Harm.NEW_NODE.value)
    if family_of(kind.id) == Family.NO_START:
        return NO_START
    if (
        harm := harm_words(kind.id, defect.violation[0] if defect.violation else "")
    ) != UNKNOWN_HARM:
        return harm
    # A check that lists no violations has only its own name and its reason.
    is_bare = defect.is_beside and defect.sentence and not defect.violation
    return defect.sentence.removesuffix(".") if is_bare else str(kind)


def _fact(defect: Defect) -> str:
    """The tested cause, or a server's message or an application's rule, or else a vague kind."""
    if defect.is_tested and defect.cause_id:
        return TITLES.get(defect.cause_id, defect.cause_id)
    own = (seen for seen in defect.sightings if seen.kind == defect.symptom)
    if detail := next((seen.detail for seen in own), ""):
        return defect.message or detail
    return str(finding(defect.symptom)) if _is_vague(defect.symptom) else ""


def _is_vague(symptom: str) -> bool:
    """Whether many kinds share a harm that says little, such as the anomalies of transactions."""
    kind = finding(symptom)
    if kind.severity is not Severity.OTHER or Harm.of(symptom) is Harm.NO_SERVICE:
        return False
    others = (other for other in FINDINGS.values() if other is not kind)
    return kind.headline != UNKNOWN_HARM and any(one.headline == kind.headline for one in others)
