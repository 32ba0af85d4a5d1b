"""Reads the failure of a run from its record."""

from __future__ import annotations

from dataclasses import replace

from harness.checker.causes.calls import suspects
from harness.core.capabilities.threads import has_holds
from harness.core.features import thread_faults
from harness.core.plan import Plan
from harness.core.results.findings import leading_violation
from harness.core.run import RunRecord
from harness.core.values import freeze
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.walk_failures import with_walk
from harness.debug.wanted import Wanted
from harness.engine.clients.scripts import script_of
from harness.reports.words import counted
from harness.runs.plan.prepare import plan_of


def failure_of(wanted: Wanted, plan: Plan, record: RunRecord) -> FailedPlan:
    """The failure of a run, with the example that its report shows for the violation."""
    found = FailedPlan(plan, wanted.found_ns(record) or 0, script_of(plan, record.history))
    anomalies = wanted.anomalies(record)
    if not anomalies:
        return found
    shown = anomalies[0]
    load = (operation for operation in record.history.operations if not operation.final)
    proof = frozenset(place for place, call in enumerate(load) if call.index in shown.operations)
    return with_walk(replace(found, key=shown.key, proof=proof), record, shown)


def first_failure(record: RunRecord, wanted: Wanted) -> FailedPlan:
    """Converts a recorded run to the failure with which the search begins."""
    plan = plan_of(record)
    # Another violation must not end a trial before this one.
    has_others = len(record.ending.findings) > 1 or not wanted.is_first(record)
    plan = replace(plan, spec=replace(plan.spec, keep_going=plan.spec.keep_going and has_others))
    if not plan.simulated:
        plan = replace(plan, patience=1)  # The run has used up that time.
    first = failure_of(wanted, plan, record)
    leading = leading_violation(record.ending.own, record.results)
    if leading is None:
        return first
    _, anomaly = leading
    if has_holds(record.faults):
        first = replace(first, held=tuple(thread_faults().suspected_points(record, anomaly)))
    return replace(first, suspects=tuple(freeze(hit.step) for hit, _ in suspects(record, anomaly)))


def size(failure: FailedPlan) -> str:
    """The size of a failing plan: ``1 fault, 3 nodes, 2 clients, 5 calls, 0.5 s of load``."""
    parts = ", ".join(counted(number, part) for part, number in failure.sizes().items())
    return parts if failure.walk else f"{parts}, {failure.plan.spec.time_limit_s:.1f} s of load"
