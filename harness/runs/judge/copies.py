"""What a verdict says about the copies of the acknowledged writes."""

from __future__ import annotations

from dataclasses import replace

from harness.core.modes import COPY_SEARCH, mode_of
from harness.core.plan import Plan
from harness.core.results.copies import Copies
from harness.core.run import RunRecord
from harness.reports.words import counted


def copies_remark(record: RunRecord, *, broken: bool) -> str:
    """The count of the disks. Empty if they did not count, or if a violation says more."""
    plan = record.plan
    if broken or not (plan and plan.counts_copies and (copies := record.copies)):
        return ""
    if copies.unseen:
        return f"The harness could not see the copies of the acknowledged writes: {copies.unseen}."
    if not copies.writes:
        return ""
    words = f"{_shortage(copies)} {_proof(plan)}" if copies.short else _majority(copies)
    if copies.uncounted:
        words += f" {counted(copies.uncounted, 'further write')} could not be counted."
    if not copies.short:
        words += " The count sees values, but not the records that commit them."
    return words


def _majority(copies: Copies) -> str:
    least, nodes = min(len(write.durable) for write in copies.writes.values()), len(copies.nodes)
    where = f" on at least {least} of {nodes} disks" if nodes > 1 else ""
    writes = f"Each of {len(copies.writes):,} writes" if len(copies.writes) > 1 else "One write"
    return f"{writes} was synced{where} before its acknowledgement."


def _shortage(copies: Copies) -> str:
    short, nodes = copies.short, len(copies.nodes)
    where = f" on a majority of the {nodes} disks" if nodes > 1 else ""
    words = (
        f"For {len(short):,} of {counted(len(copies.writes), 'write')}, no synced copy was "
        f"seen{where} before the acknowledgement"
    )
    if unsynced := sum(len(write.written) >= write.majority for write in short):
        words += f" ({unsynced:,} written, but not synced)"
    return f"{words}."


def _proof(plan: Plan) -> str:
    if plan.searches_crashes:
        return "This alone is no violation, and no crash has proven a loss."
    is_cluster = mode_of(replace(plan.spec, nemeses=(COPY_SEARCH,))).restores_disks
    fault = COPY_SEARCH if is_cluster else "unsynced"
    return f"This alone is no violation. To prove a loss, run again with --nemesis {fault}."
