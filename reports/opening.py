"""The first sentences about a passed run: what the faults did, and where the writes were."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import pairwise

from harness.analysis.operation_context import how_ended, leaders_at
from harness.core.copies import TRACES
from harness.core.effects import DATA_LOSS, Effect
from harness.core.faults import FaultRecord
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.walks import tallies_of, walks_of
from harness.reports.copies import copies_of, count_words
from harness.reports.node_states import DOWN, absences_by, new_leaders
from harness.reports.words import clean, counted, joined

_GRAVER = Effect.MEMBERS_CHANGED, Effect.DISK_FAILING, *DATA_LOSS
"""Faults with these effects take a node away only as a means."""

MOST_TOLD = 3
"""With more faults, only the first failover has a sentence of its own."""


def opening(record: RunRecord) -> list[str]:
    """Up to two paragraphs. Empty if the run did not pass."""
    plan = record.plan
    if not plan or plan.searches_crashes or record.ending.outcome is not RunOutcome.PASSED:
        return []
    events = record.extras.attempt("story of the run", lambda: _events(record), "")
    # If the disks have counted, the verdict has a remark with their count.
    copies = copies_of(record)
    count = count_words(copies) if copies and copies.source == TRACES else ""
    return [clean(text) for text in (events, count) if text]


def _events(record: RunRecord) -> str:
    """A paragraph about the faults that took effect.

    A few faults get a sentence each, if :func:`_told` has one for all. Otherwise they are counted,
    after a sentence about the hops of a walk or about the first failover.
    """
    faults = [fault for fault in record.ordinary_faults if fault.took_effect.holds]
    faults.sort(key=lambda fault: fault.began_ns or 0)
    if walks_of(record.faults):
        hops = sum(tally.hops for tally in tallies_of(record.faults))
        first = f"The walk made {counted(hops, 'hop')} between majorities." if hops else ""
    else:
        if len(faults) <= MOST_TOLD:
            sentences = [_told(record, fault) for fault in faults]
            if all(sentences):
                return " Then ".join(sentences)
        failovers = (fault for fault in faults if all(_leaders(record, fault)))
        first = next((_told(record, fault) for fault in failovers), "")
    return " ".join(filter(None, (first, _kinds(faults), _leader_changes(record))))


def _told(record: RunRecord, fault: FaultRecord) -> str:
    """A sentence about a fault. Empty unless it took nodes away, all at once and in one way."""
    away = [*absences_by(record, fault)]
    if len({span.role for span in away}) != 1 or fault.spans(*_GRAVER):
        return ""
    if max(span.start for span in away) > min(span.end for span in away):
        return ""
    how = how_ended(fault) if away[0].role == DOWN else away[0].role
    old, new = _leaders(record, fault)
    others = tuple(sorted({span.node for span in away} - {old}))
    names = joined(others, "and")
    verb = "were" if len(others) > 1 else "was"
    if not old:
        return f"{names} {verb} {how}."
    company = f", as {verb} {names}" if others else ""
    takeover = f", and {new} took over" if new else ""
    return f"{old} led and was {how}{company}{takeover}."


def _leaders(record: RunRecord, fault: FaultRecord) -> tuple[str, str]:
    """The leader that a fault took away, and the next one during its absence. Each may be empty."""
    away = [*absences_by(record, fault)]
    leaders = leaders_at(record, min(span.start for span in away) - 1) if away else ()
    if len(leaders) != 1 or not record.plan:
        return "", ""
    staying = {*fault.voters(record.plan.nodes)} - {span.node for span in away}
    old = next((span for span in away if span.node == leaders[0].node), None)
    if old is None:
        return "", ""
    for new in new_leaders(record):
        if old.start <= new.start < old.end and new.node in staying:
            return old.node, new.node
    return old.node, ""


def _kinds(faults: Sequence[FaultRecord]) -> str:
    kinds = Counter(fault.kind for fault in faults).most_common()
    listed = ", ".join(f"{kind} ({number:,})" for kind, number in kinds)
    return listed and f"These faults took effect: {listed}."


def _leader_changes(record: RunRecord) -> str:
    pairs = pairwise(new_leaders(record))
    changes = sum(old.node != new.node and new.start > max(0, old.start) for old, new in pairs)
    least = "" if record.traces else "at least "  # Polling can miss a leader.
    times = "once" if changes == 1 else counted(changes, "time")
    return f"The leader changed {least}{times}." if changes else ""
