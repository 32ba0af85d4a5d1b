"""The title of a finding: its harm, and at most one fact that tells it from similar findings.

A guess is no such fact, and neither is the name of a check. Titles are for people, and no id
depends on them.
"""

from __future__ import annotations

from dataclasses import replace

from harness.core.findings import (
    CONTRADICTORY,
    KINDS,
    UNKNOWN_HARM,
    Family,
    Severity,
    family_of,
    kind_of,
)
from harness.core.results.causes import TITLES
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.verdict import OBJECT_PROMISES

NO_START = "a server does not start again"


def titled(finding: Finding) -> Finding:
    """The finding with its title. A run without a violation has none."""
    if not finding.symptom:
        return replace(finding, title="")
    harm = _harm(finding)
    fact = _fact(finding)
    return replace(finding, title=f"{harm} ({fact})" if fact else harm)


def harm_words(kind: str, check: str) -> str:
    """What a system did. The checks of consistency levels name some kinds after their level."""
    words = kind_of(kind).headline
    return CONTRADICTORY if words == UNKNOWN_HARM and check in OBJECT_PROMISES else words


def _harm(finding: Finding) -> str:
    """The first part of a title, which says what the system did."""
    kind = kind_of(finding.symptom)
    if finding.harm is Harm.NEW_NODE:
        return str(Harm.NEW_NODE.value)
    if family_of(kind.id) == Family.NO_START:
        return NO_START
    witness = finding.witness
    harm = harm_words(kind.id, witness.check)
    if harm != UNKNOWN_HARM:
        return harm
    # A check that lists no violations has only its own name and its reason.
    has_only_reason = witness.is_beside and witness.sentence and not witness.check
    return witness.sentence.removesuffix(".") if has_only_reason else str(kind)


def _fact(finding: Finding) -> str:
    """The fact that a title has in brackets. Empty if there is none.

    The first choice is the tested cause, then a server's message or an application's rule, and then
    the kind of the violation, if its harm says little.
    """
    if finding.is_tested and finding.cause_id:
        return TITLES.get(finding.cause_id, finding.cause_id)
    of_symptom = (seen for seen in finding.sightings if seen.kind == finding.symptom)
    if detail := next((seen.detail for seen in of_symptom), ""):
        return finding.witness.message or detail
    return str(kind_of(finding.symptom)) if _is_vague(finding.symptom) else ""


def _is_vague(symptom: str) -> bool:
    """Whether many kinds share a harm that says little, such as the anomalies of transactions."""
    kind = kind_of(symptom)
    if kind.severity is not Severity.OTHER or Harm.of(symptom) is Harm.NO_SERVICE:
        return False
    if kind.headline == UNKNOWN_HARM:
        return False
    return any(other is not kind and other.headline == kind.headline for other in KINDS.values())
