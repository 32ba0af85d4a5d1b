"""Converts the findings of releases up to 0.9.0, as JSON data. They had flat fields."""

from __future__ import annotations

from typing import Any

from harness.core.results.causes import UNKNOWN
from harness.core.verdict import Sign

_UNCHANGED = ("id", "title", "harm", "symptom", "other_ids", "accepted", "outside")


def convert_ending(ending: Any) -> None:
    """Converts the ending in a ``verdict.json`` of version 1."""
    if ending.get("cause"):
        ending["cause"] = _todays_cause(ending["cause"])
    findings = []
    for old in ending.get("defects", ()):
        has_headline = not (old.get("folder") or old.get("is_beside"))
        if has_headline and not old.get("account"):  # Only the ending had these.
            old = old | {"account": {"cause": ending.get("cause"), "sentence": ending["sentence"]}}
        findings.append(todays_finding(old))
    ending["findings"] = findings


def todays_finding(old: Any) -> dict[str, Any]:
    """Converts a finding. Its ``evidence`` belongs to a suite, so the caller must keep it."""
    sightings = [*map(_todays_sighting, old.get("sightings", ()))]
    if sightings and not old.get("is_tested"):
        sightings[0]["undone_syncs"] = old.get("missing_syncs", [])
    return {
        **{name: old[name] for name in _UNCHANGED if name in old},
        "sightings": sightings,
        "likely_cause": _likely_cause(old),
        "witness": _witness(old),
        "doubt": _doubt(old) if old.get("is_doubt") else None,
    }


def _todays_sighting(old: Any) -> dict[str, Any]:
    kind, _, words = old["symptom"].partition(": ")
    return {**old, "kind": kind, "words": words}


def _todays_cause(old: Any) -> dict[str, Any]:
    first = next(iter(old.get("evidence", ())), "")
    return {**old, "is_unknown": first.startswith(UNKNOWN)}


def _likely_cause(old: Any) -> dict[str, Any]:
    """Builds the field ``likely_cause`` of an old finding.

    The short text of the cause was stored beside the whole cause, or instead of it. It becomes the
    first sentence of the evidence.
    """
    first_sighting: Any = next(iter(old.get("sightings", ())), {})
    whole = (old.get("account") or {}).get("cause") or {"id": first_sighting.get("cause", "")}
    evidence = [old["cause"], *whole.get("evidence", [])[1:]] if old.get("cause") else []
    cause = _todays_cause({**whole, "evidence": evidence, "variant": old.get("detail", "")})
    if old.get("is_tested"):
        cause["test"] = {
            "id": old.get("tested_id", ""),
            "faults": old.get("faults", []),
            "syncs": old.get("missing_syncs", []),
        }
    return cause


def _witness(old: Any) -> dict[str, Any]:
    """Builds the field ``witness`` of an old finding.

    In a run, only the most severe violation had no sentence of its own.
    """
    account = old.get("account") or {}
    check, position = old.get("violation") or ("", 0)
    return {
        "sentence": account.get("sentence") or old.get("sentence", ""),
        "check": check,
        "position": position,
        "message": old.get("message", ""),
        "remarks": account.get("remarks", []),
        "folder": old.get("folder", ""),
        "is_most_severe": not old.get("sentence"),
        "is_beside": old.get("is_beside", False),
    }


def _doubt(old: Any) -> dict[str, Any]:
    """Builds the field ``doubt`` of an old finding, whose title was ``KIND (DETAIL)``."""
    kind, _, detail = old["title"].partition(" (")
    return {
        "kind": kind if kind in list(Sign) else Sign.NO_VERDICT.value,
        "sentence": old.get("sentence", ""),
        "next_step": "",
        "detail": detail.removesuffix(")"),
        "id": old["id"],
        "accepted": old.get("accepted", ""),
        "is_question": bool(old.get("answers")),
        "answers": old.get("answers", []),
    }
