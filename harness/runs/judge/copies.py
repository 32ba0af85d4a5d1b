"""What a verdict says about the copies of the acknowledged writes."""

from __future__ import annotations

from harness.checker.anomalies.results import capitalized
from harness.checker.service.copies import shortage
from harness.core.copies import Copies
from harness.core.run import RunRecord
from harness.reports.words import counted


def copies_remark(record: RunRecord, *, broken: bool) -> str:
    """The remark on how many disks had each write before its acknowledgement.

    Empty if the run did not count copies, or if it has a violation (``broken``).
    """
    plan = record.plan
    if broken or not (plan and plan.counts_copies and (copies := record.copies)):
        return ""
    if copies.unseen:
        return f"The harness could not see the copies of the acknowledged writes: {copies.unseen}."
    if not copies.writes:
        return ""
    if copies.short:  # Without a search, this is a doubt.
        words = f"{capitalized(shortage(copies))}. No power loss has proven a loss."
        return words if plan.searches_crashes and plan.promises.copies else ""
    words = _majority(copies)
    if copies.uncounted:
        words += f" {counted(copies.uncounted, 'further write')} could not be counted."
    return f"{words} The count sees values, but not the records that commit them."


def _majority(copies: Copies) -> str:
    least = min(len(write.durable) for write in copies.writes.values())
    nodes = len(copies.nodes)
    where = f" on at least {least} of {nodes} disks" if nodes > 1 else ""
    writes = f"Each of {len(copies.writes):,} writes" if len(copies.writes) > 1 else "One write"
    return f"{writes} was synced{where} before its acknowledgement."
