"""The check ``copies``: a write must be synced on a majority before it is acknowledged.

A count is only a doubt, because compression can hide a copy, and shards have other quorums.
"""

from __future__ import annotations

from dataclasses import replace

from harness.checker.anomalies.results import counted, in_key, listed
from harness.checker.service.questions import BY_DESIGN
from harness.core.copies import Copies
from harness.core.modes import COPY_SEARCH, mode_of
from harness.core.plan import Plan
from harness.core.promises import OFF, ON, by_design, setting
from harness.core.protocols import Evidence, Limits
from harness.core.units import show_ms
from harness.core.verdict import CheckResult, Doubt, Sign, Verdict


class CopyCheck:
    """Names the first write with too few copies."""

    name = "copies"
    description = "Each write is synced on a majority of the disks before it is acknowledged."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check on a run whose disks have counted writes."""
        copies = evidence.copies
        plan = evidence.plan
        assert copies and plan
        if not copies.short:
            reason = f"{counted(len(copies.writes), 'write')} had enough synced copies"
            return CheckResult(self.name, Verdict.VALID, reason)
        doubt = few_copies(copies, plan)
        return CheckResult(self.name, Verdict.UNKNOWN, shortage(copies), doubts=(doubt,))


def owes_copies(plan: Plan, copies: Copies) -> bool:
    """Two nodes owe them only if this is stated, because their majority is all of them."""
    return plan.promises.copies and (len(copies.nodes) != 2 or plan.spec.copies == ON)


def shortage(copies: Copies) -> str:
    """A clause about the writes with too few copies."""
    short = copies.short
    nodes = len(copies.nodes)
    where = f" on a majority of the {nodes} disks" if nodes > 1 else ""
    words = (
        f"for {len(short):,} of {counted(len(copies.writes), 'write')}, no synced copy was "
        f"seen{where} before the acknowledgement"
    )
    if unsynced := sum(len(write.written) >= write.majority for write in short):
        words += f" ({unsynced:,} written, but not synced)"
    return words


def few_copies(copies: Copies, plan: Plan) -> Doubt:
    """The doubt about the first write with too few copies."""
    write = copies.short[0]
    call = write.operation
    holders = sorted(write.durable)
    synced = f"only {listed(holders)}" if holders else "no node"
    sentence = (
        f"{call.words()}{in_key(call.call.key)} was acknowledged {show_ms(write.acknowledged_ns)} "
        f"into the run, when {synced} had synced it. In all, {shortage(copies)}."
    )
    next_step = f"Does the system keep fewer copies by design? {by_design('copies', OFF)}"
    if plan.searches_crashes:
        sentence += " After a power loss, a majority without such a write did not return it."
    else:
        can_search = mode_of(replace(plan.spec, nemeses=(COPY_SEARCH,))).restores_disks
        fault = COPY_SEARCH if can_search else "power:all"
        next_step += f" Otherwise run again with --nemesis {fault}, which tests such a write."
    are_most_short = 2 * len(copies.short) > len(copies.writes)
    is_question = plan.searches_crashes and are_most_short
    return Doubt(
        Sign.FEW_COPIES,
        f"The {sentence}",
        next_step,
        key=call.call.key,
        operation=call.index,
        is_question=is_question,
        answers=((BY_DESIGN, setting("copies", OFF)),) if is_question else (),
    )
