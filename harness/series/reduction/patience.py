"""Shortens the wait for a recovery, so that trials whose cluster stops serving leave some time."""

from __future__ import annotations

from dataclasses import replace

from harness.core.results.harms import Harm
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import FRESH_READS
from harness.core.walks import story_of, tallies_of
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.walk_plans import waiting
from harness.series.reduction.goal import Order

PATIENCE = 3
"""Trials wait for a recovery this many times as long as a slow step or a failover has taken."""
LEAST_PATIENCE_S = 5.0
SLOW_STEP = 0.75
"""The share of the steps that are quicker. The slowest ones may already suffer from the defect."""


def with_less_patience(first: FailedPlan, order: Order) -> FailedPlan:
    """Returns the failure with a plan that waits for a recovery only as long as it should take."""
    spec = first.plan.spec
    patience_s = spec.recovery_timeout_s
    # Under a weak promise, the same limit is also the time in which the copies have to agree.
    if spec.promise in FRESH_READS or Harm.of(order.wanted.kind) is Harm.NO_SERVICE:
        enough_s = round(PATIENCE * _slow_step_ns(order.original) / SECOND)
        patience_s = min(patience_s, max(LEAST_PATIENCE_S, enough_s))
    return replace(first, plan=waiting(first.plan, patience_s))


def _slow_step_ns(original: RunRecord) -> int:
    """How long a slow step or the longest failover has taken."""
    complete_steps = story_of(original.faults)[:-1]
    lengths_ns = sorted(scene.ended_ns - scene.began_ns for scene in complete_steps)
    if lengths_ns:
        slow_ns = lengths_ns[int(SLOW_STEP * len(lengths_ns))]
    else:  # Only the first start shows how slow the servers are.
        set_up_began_ns = min((phase.start for phase in original.phases), default=0)
        slow_ns = -set_up_began_ns  # The load begins at time 0.
    failover_ns = max((tally.failover_ns for tally in tallies_of(original.faults)), default=0)
    return max(slow_ns, failover_ns)
