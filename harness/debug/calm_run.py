"""A short run without faults, which shows whether a system works at all.

Servers that the harness did not start keep their state, so one trial can make all later ones fail.
"""

from __future__ import annotations

from dataclasses import replace

from harness.core.plan import Lasting, Plan, RunSpec
from harness.core.run import RunRecord
from harness.debug.course import WRITTEN, Course, has_written
from harness.debug.wanted import Shown, judge_pass
from harness.runs.plan.system import System
from harness.runs.sharing import outside_project

LOAD_S = 3.0


def inherits_damage(plan: Plan) -> bool:
    """Whether the runs of a plan use servers that the faults of earlier runs may have damaged."""
    if plan.spec.compose:
        return bool(outside_project(plan.spec))
    can_harm = bool(plan.schedule) or plan.runtime != "none"
    return can_harm and System(replace(plan.spec, runtime=plan.runtime, given=())).keeps_data


def calm_plan(plan: Plan) -> Plan:
    """The same system under the usual load, with a client for each node."""
    usual = RunSpec()
    spec = replace(
        plan.spec,
        nemeses=(),
        lasting=(),
        branches=(),
        time_limit_s=LOAD_S,
        rate=usual.rate,
        concurrency=max(usual.concurrency, len(plan.nodes)),
        min_operations=usual.min_operations,
    )
    return replace(plan, spec=spec, schedule=(), script=None, lasting=Lasting(), shrunk_from="")


def damage_words(calm: RunRecord) -> str:
    """What the run of a :func:`calm_plan` has shown. Empty if it has passed."""
    if judge_pass(Course({WRITTEN: 1}), calm).shown is Shown.PASSED:
        return ""
    return (
        "The cluster is damaged, because even a run without faults does not pass: "
        f"{calm.ending.sentence} Trials on it give no rate and no cause. Deploy it again with "
        "empty data folders."
    )


def why_no_write(calm: RunRecord) -> str:
    """Empty if a calm run has written. A fix may only refuse all writes of a reduced run."""
    if has_written(calm):
        return ""
    return f"The system takes no write, even without faults: {calm.ending.sentence}"
