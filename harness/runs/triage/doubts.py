"""Gives the doubts of a run their ids, and asks if they are accepted."""

from __future__ import annotations

from dataclasses import replace

from harness.core.run import RunRecord
from harness.core.verdict import Doubt
from harness.runs.triage.cause import without_secrets
from harness.runs.triage.sightings import lasting_words
from harness.suite_results.accepted import Accepted, with_id


def judged_doubts(record: RunRecord, accepted: Accepted) -> tuple[Doubt, ...]:
    """Each doubt once, with its id, and with the user's reason if it is accepted."""
    if record.plan is None:
        return record.ending.doubts
    spec = record.plan.spec
    by_id: dict[str, Doubt] = {}
    for doubt in record.ending.doubts:
        detail = lasting_words(without_secrets(doubt.detail, record))
        named = with_id(replace(doubt, detail=detail), spec)
        by_id.setdefault(named.id, replace(named, accepted=accepted.reason_for(named, spec)))
    return tuple(by_id.values())
