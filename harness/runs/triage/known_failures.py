"""Tells a run which failed starts the user has accepted, so that it can repair them.

The triage judges each repaired start again. So a mistake here cannot accept a finding.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from harness.core.faults import FaultRecord
from harness.core.plan import Plan
from harness.core.results.causes import EXITS
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.verdict import Anomaly
from harness.core.walks import ordinary_faults
from harness.engine.liveness.repairs import KnownFailures
from harness.runs.plan.all_faults import loses_unsynced
from harness.runs.triage.sightings import sighting_in
from harness.store.accepted import with_symptom
from harness.suite_results.accepted import Accepted, AcceptedEntry


def known_failures(plan: Plan, accepted: Accepted) -> KnownFailures | None:
    """What a run needs to recognise accepted failed starts. None if no entry names one."""
    entries = [entry for entry in accepted.of_system(plan.spec) if entry.failed_starts]
    if not entries:
        return None
    may_lose_writes = any(map(loses_unsynced, plan.spec.nemeses))
    return KnownFailures(partial(_accepted_symptom, plan, entries), may_lose_writes)


def _accepted_symptom(
    plan: Plan, entries: Sequence[AcceptedEntry], anomaly: Anomaly, faults: Sequence[FaultRecord]
) -> str:
    """The symptom of a failed start if an entry accepts it. Otherwise empty.

    Each fault that has begun counts, because one that is still in force has no proof yet.
    """
    begun = {fault.kind for fault in ordinary_faults(faults) if fault.began_ns is not None}
    seen = sighting_in(plan, begun, anomaly, EXITS)
    if not seen.exit_message:
        return ""
    finding = Finding("", "", Harm.NO_SERVICE)
    for entry in entries:
        of_starts = replace(entry, symptoms=entry.failed_starts)
        if not with_symptom(of_starts, anomaly, seen.symptom).misses(finding, seen):
            return seen.symptom
    return ""
