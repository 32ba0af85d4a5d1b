"""The checks that each run gets besides those of its workload."""

from __future__ import annotations

from collections.abc import Sequence

from harness.checker.service.assertions import judge_assertions
from harness.checker.service.copies import CopyCheck, owes_copies
from harness.checker.service.crashes import CrashCheck, exits_of
from harness.checker.service.data_folders import judge_folders
from harness.checker.service.delays import judge_delays
from harness.checker.service.detectors import DetectorCheck
from harness.checker.service.liveness import LivenessCheck
from harness.checker.service.outages import OutageCheck
from harness.checker.service.repairs import RepairCheck
from harness.core import findings
from harness.core.plan import Plan
from harness.core.protocols import Checker, Evidence, Limits
from harness.core.server_assertions import ASSERTIONS, AssertionsSeen
from harness.core.service_events import (
    FoldersUsed,
    LastingDelay,
    Measured,
    Recovery,
    Repair,
    events_of,
    last_of,
)
from harness.core.verdict import CRASHES, IDLE, LIVENESS, REPAIRS, CheckResult

CHECKS: tuple[Checker, ...] = (
    CrashCheck(),
    LivenessCheck(),
    RepairCheck(),
    OutageCheck(),
    DetectorCheck(),
    CopyCheck(),
)


def service_results(evidence: Evidence) -> list[CheckResult]:
    """The results of the checks that have data, and the measured ones, the most telling first."""
    events = evidence.events
    plan = evidence.plan
    if plan is None:
        return []
    exits = exits_of(evidence)
    copies = None if plan.searches_crashes else evidence.copies  # A search has its own doubt.
    # After a shortage has ended a server, a lack of service is not the system's fault.
    has_recovery = last_of(events, Recovery) and not any(
        server_exit.setting.shortage for server_exit in exits
    )
    has_data = {
        CrashCheck.name: exits,
        LivenessCheck.name: has_recovery,
        RepairCheck.name: events_of(events, Repair),
        OutageCheck.name: has_recovery,
        DetectorCheck.name: not plan.simulated,
        CopyCheck.name: copies and copies.writes and owes_copies(plan, copies),
    }
    results = [check.check(evidence, Limits()) for check in CHECKS if has_data[check.name]]
    # Most servers run without a detector, so a pass of this check would promise too much.
    results = [
        result for result in results if result.checker != DetectorCheck.name or result.word != IDLE
    ]
    measured = {event.result.checker: event.result for event in events_of(events, Measured)}
    return _in_order([*results, *_of_observations(evidence, plan), *measured.values()])


def _of_observations(evidence: Evidence, plan: Plan) -> list[CheckResult]:
    """The results of the checks that exist only in runs with their events."""
    results = [judge_delays(events_of(evidence.events, LastingDelay))]
    if used := last_of(evidence.events, FoldersUsed):
        results.append(judge_folders(used, plan.spec))
    if seen := last_of(evidence.events, AssertionsSeen):
        results.append(judge_assertions(seen, evidence.faults))
    return [result for result in results if result]


def _in_order(results: Sequence[CheckResult]) -> list[CheckResult]:
    """Sorts results, because the first of equally severe violations gets the headline.

    Failed assertions come first. Checks that the order does not name come last.
    """
    unrepaired = [
        anomaly for result in results if result.checker != REPAIRS for anomaly in result.anomalies
    ]
    dead = [anomaly for anomaly in unrepaired if anomaly.kind == findings.DOES_NOT_START_AGAIN]
    if not dead:
        # A repair explains a crash with its message, but tells less than a dead server.
        order = [REPAIRS, CRASHES, LIVENESS]
    elif dead[0].nodes == unrepaired[0].nodes:
        order = [LIVENESS, CRASHES]
    else:
        # Another node has failed before, and the dead one may only have suffered from that.
        order = [CRASHES, LIVENESS]
    places = {name: place for place, name in enumerate([ASSERTIONS, *order])}
    return sorted(results, key=lambda result: places.get(result.checker, len(places)))
