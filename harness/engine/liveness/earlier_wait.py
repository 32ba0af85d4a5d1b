"""Counts a walk's wait for its healed cluster as a part of the time for the recovery."""

from __future__ import annotations

from collections.abc import Collection

from harness.analysis.overload import Starvation
from harness.core.faults import FaultRecord
from harness.core.plan import Plan
from harness.core.units import SECOND
from harness.core.walks import ordinary_faults, tallies_of

LAST_CHANCE_S, LAST_CHANCE_SHARE = 10.0, 1 / 3
"""This time and this share of the limit always remain, because new clients must ask too."""


def earlier_wait_s(faults: Collection[FaultRecord], starvation: Starvation, now_ns: int) -> float:
    """How long a walk has waited in vain. 0 if a fault or an overload may have been the cause."""
    since_ns = max((tally.stalled_ns for tally in tallies_of(faults)), default=0)
    begun = [fault for fault in ordinary_faults([*faults]) if fault.began_ns is not None]
    was_calm = all(fault.healed.holds and (fault.ended_ns or now_ns) <= since_ns for fault in begun)
    if since_ns and was_calm and not starvation.is_mostly_starved(since_ns, now_ns):
        return (now_ns - since_ns) / SECOND
    return 0.0


def time_left_s(plan: Plan, waited_s: float) -> float:
    """The time that servers which run still get for their recovery."""
    limit_s = plan.longest_recovery_s
    last_chance_s = max(LAST_CHANCE_S, round(LAST_CHANCE_SHARE * plan.spec.recovery_timeout_s))
    return min(limit_s, max(limit_s - waited_s, last_chance_s))
