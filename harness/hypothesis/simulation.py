"""Runs an example in simulation."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from hypothesis import Phase, currently_in_test_context, note, settings

from harness.core.plan import Plan, RunSpec, Script, node_names
from harness.core.units import MILLISECOND, SECOND
from harness.hypothesis.calls import Operations, final_calls, require_checks
from harness.hypothesis.faults import RUNTIME, Schedule
from harness.result import Result, result_of
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.runs.versions import versions

SIMULATION = settings(
    deadline=None, phases=[it for it in settings().phases if it is not Phase.explain]
)
"""Settings for :func:`simulate`. They turn off Hypothesis's deadline and its phase ``explain``."""

AFTER_NS = 100 * MILLISECOND
"""The load continues this long after the last call or fault."""

MEMORY = Path("/dev/shm")
"""The folder for runs that are not kept, if it is writable. It is in memory, so it is fast."""


def simulate(
    schedule: Schedule,
    operations: Operations,
    *,
    target: str = "raft",
    bugs: Sequence[str] = (),
    election_timeout_ms: tuple[int, ...] = (100, 300),
    operation_timeout_s: float = 1.0,
    recovery_timeout_s: float = 30.0,
    out: Path | None = None,
) -> Result:
    """Simulates a cluster, and checks the answers of its clients and the traces of its nodes.

    Equal arguments give an equal result, except for the times that the checks took. If a Hypothesis
    example fails, its steps are printed.

    Args:
        out: keep the run in this folder, with its report, for ``harness replay`` and ``shrink``.

    Raises:
        UsageError: a name is unknown, or the arguments do not fit each other.
        EnvironmentFailure: the target has no simulated server, or the cluster did not start.
        KeyboardInterrupt: the user interrupted the run.
    """
    nodes = node_names(schedule.nodes)
    script = _script(operations, nodes)
    ends = [step.at_ns + step.duration_ns for step in schedule.steps]
    ends += [item.at_ns for item in script.calls]
    spec = RunSpec(
        target=target,
        workload=operations.workload,
        nemeses=tuple(dict.fromkeys(step.fault.kind for step in schedule.steps)),
        runtime=RUNTIME,
        nodes=schedule.nodes,
        concurrency=len(script.clients),
        rate=0.0,
        time_limit_s=(max(ends, default=0) + AFTER_NS) / SECOND,
        operation_timeout_s=operation_timeout_s,
        recovery_timeout_s=recovery_timeout_s,
        seed=schedule.seed,
        bugs=tuple(bugs),
        election_timeout_ms=election_timeout_ms,
    )
    notes = ("a property test",)
    plan = Plan(
        spec,
        RUNTIME,
        nodes,
        schedule.steps,
        script=script,
        simulated=True,
        versions=versions(),
        notes=notes,
    )
    run = prepare_again(plan)
    require_checks(script, operations.workload, run.workload.model)
    scratch_in = MEMORY if os.access(MEMORY, os.W_OK) else None
    with TemporaryDirectory(prefix="harness-", dir=scratch_in) as scratch:
        found = result_of(run_quietly(run, out or Path(scratch)), kept=out is not None)
    if currently_in_test_context():
        note(found.story)
    return found


def _script(operations: Operations, nodes: tuple[str, ...]) -> Script:
    """Converts the calls to a script for the engine. Clients without a call are left out."""
    threads = sorted({item.thread for item in operations.calls}) or [0]
    numbers = {thread: number for number, thread in enumerate(threads)}
    calls = tuple(replace(item, thread=numbers[item.thread]) for item in operations.calls)
    final = tuple(final_calls((it.call for it in calls), nodes)) if operations.final else ()
    clients = tuple(nodes[thread % len(nodes)] for thread in threads)
    return Script(clients, calls, final)
