"""Finds the faults that were needed to cause a violation.

The search repeats a simulated run several times, each time without one of its faults. If the
violation then does not occur, this fault was needed. If such a fault restarts servers, the run is
also repeated with a plain kill of these servers in its place, because the restart may be all that
the violation needs.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace

from harness.analysis.operation_context import restarted_by
from harness.core.faults import Effect, FaultRecord, FaultSpec, FaultStep
from harness.core.modes import mode_of_run
from harness.core.nemeses.names import parse_fault
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.shrink.shrink import first_failure
from harness.debug.shrink.simulated_trials import SimulatedTrials
from harness.debug.wanted import worst_violation
from harness.nemesis.selectors import leader_first
from harness.runs.deadline import Deadline

LIMIT_S = 5.0
"""How long the repeated runs may take in all, in seconds."""

MOST = 8
"""The search is skipped if there were more faults than this before the violation.

The search would take too long. ``harness shrink`` can find the needed faults instead.
"""

QUICK_RESTART_NS = 10 * MILLISECOND


def with_needed_faults(record: RunRecord) -> RunRecord:
    """Adds to a record the faults that were needed to cause its violation.

    A fault was needed if the violation does not occur without it. The record stays unchanged if the
    run was not simulated, if its violation does not occur again, or if there is not enough time.
    For a walk, only ``harness shrink`` finds the steps that are needed.
    """
    wanted = worst_violation(record)
    plan = record.plan
    if wanted is None or plan is None or not plan.simulated or record.interrupted:
        return record
    if mode_of_run(record).chooses_steps:
        return record
    first = first_failure(record, wanted)
    before = tuple(step for step in plan.schedule if step.at_ns < first.at_ns)
    if not 0 < len(before) <= MOST:
        return record
    load_s = min(plan.spec.time_limit_s, first.at_ns / SECOND + 1)
    spec = replace(first.plan.spec, time_limit_s=load_s)
    whole = replace(first.plan, spec=spec, schedule=before)
    deadline = Deadline(time.time() + LIMIT_S)
    trials = SimulatedTrials(wanted, None, time.monotonic() + LIMIT_S, stop=deadline)
    try:
        if not trials.once(whole):
            return record
        needed = [step.id for step in before if not trials.once(_without(whole, step))]
        restarts = [
            fault.id
            for fault in record.faults
            if fault.id in needed and any(map(trials.once, _with_kills(whole, fault, record)))
        ]
    except SearchEnded:
        return record
    # A run that was not made or fully checked shows nothing.
    if trials.could_not_run or deadline.is_over():
        return record
    ending = replace(record.ending, needed=tuple(needed), plain_restarts=tuple(restarts))
    return replace(record, ending=ending)


def _without(plan: Plan, left_out: FaultStep) -> Plan:
    return replace(plan, schedule=tuple(step for step in plan.schedule if step is not left_out))


def _with_kills(plan: Plan, fault: FaultRecord, record: RunRecord) -> Iterator[Plan]:
    """The plans in which plain kills replace a fault."""
    nemeses = plan.spec.nemeses
    if not any(parse_fault(name).family == "kill" for name in nemeses):
        nemeses += ("kill",)
    for schedule in _with_plain_restart(plan.schedule, fault, record):
        yield replace(plan, spec=replace(plan.spec, nemeses=nemeses), schedule=schedule)


def _with_plain_restart(
    schedule: tuple[FaultStep, ...], fault: FaultRecord, record: RunRecord
) -> Iterator[tuple[FaultStep, ...]]:
    """Schedules in which a kill replaces a fault. There are none unless it restarted servers.

    The servers stay down for the time of the fault, or start again at once.
    """
    nodes = record.plan.nodes if record.plan else ()
    hit = restarted_by(record, fault)
    effects = [span for span in fault.spans() if span.kind is not Effect.CONFINED]
    if not hit or effects == fault.lasting(Effect.DOWN):  # It already is a plain kill.
        return
    step = next(planned for planned in schedule if planned.id == fault.id)
    starts = {fault.spans(node=node)[0].start_ns for node in hit}
    in_turn = len(starts) > 1 or bool(fault.spans(Effect.INTERRUPTED))
    turn_ns = step.duration_ns // len(hit) if in_turn else 0
    for duration_ns in (turn_ns or step.duration_ns, QUICK_RESTART_NS):
        kills = [
            FaultStep(
                f"{step.id}.{place}" if place else step.id,
                step.at_ns + place * turn_ns,
                duration_ns,
                FaultSpec("kill", {"who": "one", "order": leader_first(nodes, node), "gap_ms": 0}),
            )
            for place, node in enumerate(hit)
        ]
        others = (planned for planned in schedule if planned is not step)
        yield tuple(sorted((*others, *kills), key=lambda planned: planned.at_ns))
