"""The missing syncs that may explain a failed live run, because its power losses undid them."""

from __future__ import annotations

from dataclasses import replace
from math import inf

from harness.core.effects import Effect, EffectSpan
from harness.core.results.crash_findings import Diagnosis
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.crashes.diagnoses import WITHOUT_SYNCS, added_sync, unsynced


def suspected_syncs(
    record: RunRecord, anomaly: Anomaly, *, only_folders: bool = False
) -> list[Diagnosis]:
    """The diagnoses that a search would give, the most likely first.

    One is true only if the violation is gone in a run with its ``added_syncs``. The nodes of the
    violation come first, and then the latest power losses. Within a power loss the oldest operation
    comes first, because a newer one may only have been waiting for its sync.

    A power loss during work undoes writes that are about to be synced. An earlier sync can hide the
    harm although none is missing, so pass ``only_folders`` for such a run.
    """
    losses = _power_losses(record, anomaly)
    tried = record.plan.added_syncs if record.plan else ()
    suspects: dict[str, Diagnosis] = {}
    kinds = [kind for span in losses for kind in span.undone]
    if only_folders and any(span.has_synced for span in losses):
        kinds = [kind for kind in kinds if kind.folder]
    for diagnosis in map(unsynced, kinds):
        if diagnosis.added_syncs[0] not in tried:
            suspects.setdefault(diagnosis.key, diagnosis)
    if not suspects or any(span.has_synced for span in losses):
        return [*suspects.values()]
    syncs = tuple(name for suspect in suspects.values() for name in suspect.added_syncs)
    return [replace(WITHOUT_SYNCS, added_syncs=syncs)]


def undone_before_exit(record: RunRecord, anomaly: Anomaly) -> tuple[str, ...]:
    """The syncs that would have saved what the last power loss of a failed server has undone."""
    for span in _power_losses(record, anomaly):
        if not {*span.nodes}.isdisjoint(anomaly.nodes):
            return tuple(dict.fromkeys(map(added_sync, span.undone)))
    return ()


def _power_losses(record: RunRecord, anomaly: Anomaly) -> list[EffectSpan]:
    """Returns the power losses before a violation, those of its nodes first, then the latest."""
    spans = (span for fault in record.faults for span in fault.spans(Effect.POWER_LOST))
    return sorted(
        (span for span in spans if span.start_ns <= (anomaly.at_ns or inf)),
        key=lambda span: ({*span.nodes}.isdisjoint(anomaly.nodes), -span.start_ns),
    )
