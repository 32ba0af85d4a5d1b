"""Decides whether a run counts the copies of its writes."""

from __future__ import annotations

from collections.abc import Mapping

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.modes import COPY_SEARCH
from harness.core.plan import VM, Plan, RunSpec
from harness.core.protocols import HasTrace, Nemesis, Workload
from harness.core.traits import TargetTraits
from harness.engine.set_up import uses_disks
from harness.runs.copies.counting import Counting, why_unmarked
from harness.runs.plan.system import ClientKind, System


def counting_of(system: System, spec: RunSpec, workload: Workload) -> Counting:
    """The count of a run, before it begins. Only the harness's own clients need no trial."""
    is_ours = type(system.target).__module__.startswith("harness.")
    needs_trial = not (is_ours and system.client is ClientKind.BUILT_IN)
    are_texts = TargetTraits.of(system.target).value_type is not int
    return Counting(needs_trial, are_texts, why_unmarked(spec, workload, needs_trial=needs_trial))


def counts_copies(
    system: System, plan: Plan, workload: Workload, nemeses: Mapping[str, Nemesis]
) -> bool:
    """Whether the disks count the copies of a run's writes.

    With ``auto``, they count if they are in use anyway, and if no traces show the copies.

    Raises:
        UsageError, EnvironmentFailure: ``--copies on`` is not possible.
    """
    spec = plan.spec
    searches_copies = plan.searches_crashes and COPY_SEARCH in spec.nemeses
    if spec.copies == "off" or plan.simulated or (plan.searches_crashes and not searches_copies):
        return False
    is_local = not (system.remote or plan.runtime == VM)
    if spec.copies == "on":
        if not is_local:
            raise UsageError("--copies on needs nodes on this machine. Remove this option.")
        if reason := system.refusal("power"):
            raise EnvironmentFailure(f"--copies on does not work here: {reason}.")
        return True
    has_traces = isinstance(system.target, HasTrace) and not searches_copies
    is_unfit = has_traces or counting_of(system, spec, workload).refusal
    return is_local and not is_unfit and uses_disks(plan, nemeses)
