"""The ways in which a run is made, and what follows from each for later stages.

General code reads a fact of a mode, and never compares modes or the names of faults. The mode is
derived from the options or the record, so it is not stored.

``crash:every`` tries other states between a crash and the next start. Durations in a verdict, such
as the age of a stale read, include this wait. The report's plots leave it out.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from harness.core.nemeses.names import parse_fault
from harness.core.plan import VM, Plan, RunSpec
from harness.core.walks import walks_of

if TYPE_CHECKING:
    from harness.core.run import RunRecord


@dataclass(frozen=True, slots=True)
class Mode:
    """One way to make a run.

    Attributes:
        restores_disks: it restarts the servers on recorded disks, instead of following a schedule.
            It then confirms each finding itself, and continues after it.
        tries_many_states: more time lets it try more crash states.
        tests_workload: it makes enough calls to count as a test of its workload.
        chooses_steps: it chooses faults of several families while it runs.
        has_pauses: it often waits, so a short measurement underrates its need for processors.
        shrinks: what ``harness shrink`` leaves out. Empty if the run cannot be shrunk.
        can_explain: ``harness explain`` can continue it from earlier moments.
    """

    restores_disks: bool = False
    tries_many_states: bool = False
    tests_workload: bool = True
    chooses_steps: bool = False
    has_pauses: bool = False
    shrinks: str = ""
    can_explain: bool = False


SCHEDULE = Mode(shrinks="faults and calls", can_explain=True)
WALK = Mode(chooses_steps=True, has_pauses=True, shrinks="steps")
CRASH_STATES = Mode(restores_disks=True, tries_many_states=True)
COPY_PROOF = replace(CRASH_STATES, tries_many_states=False, tests_workload=False)
"""Tries only the crash states in which a write has too few copies."""

COPY_SEARCH = "crash:copies"
_SEARCHES = {"crash:every": CRASH_STATES, COPY_SEARCH: COPY_PROOF}


def mode_asked_by(*faults: str) -> Mode:
    """The mode that these faults have on a system that allows it."""
    if any(parse_fault(fault).family == "walk" for fault in faults):
        return WALK
    return _SEARCHES.get(faults[0], SCHEDULE) if len(faults) == 1 else SCHEDULE


def mode_of(spec: RunSpec) -> Mode:
    """The mode of a run with these options. :data:`SCHEDULE` replaces an impossible search.

    A search needs one node or at least three, because two have no majority without each other.
    It cannot test a cluster of services, because they have no common roles. It allows no lasting
    delays, because it has no load during which they could last.
    """
    asked = mode_asked_by(*spec.nemeses)
    if not asked.restores_disks:
        return asked
    if spec.runtime in ("sim", VM) or spec.lasting:
        return SCHEDULE
    nodes = len(spec.node_names)
    if nodes == 1:
        return asked if asked is CRASH_STATES else SCHEDULE
    is_own_cluster = nodes >= 3 and not (spec.services or spec.is_remote or spec.containers)
    return asked if is_own_cluster else SCHEDULE


def simulated_fix(plan: Plan) -> str:
    """A sentence about the syncs that the disks of a run add. Empty if they add none."""
    if not plan.added_syncs or mode_of(plan.spec).tries_many_states:
        return ""
    return f"The disks simulate a fix that the system lacks: “{'; '.join(plan.added_syncs)}”."


def mode_of_run(record: RunRecord) -> Mode:
    """The mode that a run has had. A walk that never began does not count."""
    if record.plan and record.plan.searches_crashes:
        return COPY_PROOF if COPY_SEARCH in record.plan.spec.nemeses else CRASH_STATES
    return WALK if walks_of(record.faults) else SCHEDULE
