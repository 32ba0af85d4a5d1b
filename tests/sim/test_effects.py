"""Verdicts depend on what a fault does, not on the name of its nemesis."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.analysis.reachability import cut_links
from harness.checker.anomalies.healthy_majority import windows
from harness.core.effects import DATA_LOSS
from harness.core.faults import Effect
from harness.core.plan import RunSpec
from harness.core.run import RunRecord
from harness.core.verdict import Verdict
from harness.nemesis.kill import Kill
from harness.nemesis.network.partition import Partition
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.runs.plan.schedule import make_schedule
from tests.sim import digests
from tests.support.faults import recorded
from tests.support.marks import in_soak

VARIANTS = sorted(
    {it.nemesis for it in digests.read() if ":" in it.nemesis and "," not in it.nemesis}
)
"""Every variant that the simulation can run. test_recorder.py has the others."""
QUICK = ("power:all", "partition:all", "membership:replace", "loss:one", "idle:reads")


def run_renamed(spec: RunSpec, out: Path) -> RunRecord:
    """Runs a plan with a subclass of its nemesis. A new plan would have other random choices."""
    run = prepare(spec)
    (nemesis,) = run.nemeses.values()
    steps = tuple(replace(it, fault=replace(it.fault, kind="mine")) for it in run.plan.schedule)
    plan = replace(run.plan, schedule=steps, spec=replace(run.plan.spec, nemeses=("mine",)))
    mine = type("Mine", (type(nemesis),), {"name": "mine"})()
    return run_quietly(replace(run, plan=plan, nemeses={"mine": mine}), out)


def judged(record: RunRecord) -> tuple[Any, ...]:
    assert record.plan
    return (
        record.ending.word,
        len(record.ending.adequacy.reasons),
        [(it.checker, it.verdict, it.figures.get("cuts")) for it in record.results],
        [it.effects for it in record.faults],
        windows(record.faults, record.plan.nodes, record.duration_ns),
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", [it if it in QUICK else in_soak(it) for it in VARIANTS])
def test_another_name_changes_nothing(name: str, tmp_path: Path) -> None:
    spec = RunSpec(runtime="sim", nemeses=(name,), nodes=5, seed=3, time_limit_s=4, rate=30)
    record = run_quietly(prepare(spec), tmp_path / "built-in")
    assert judged(run_renamed(spec, tmp_path / "mine")) == judged(record)
    assert {it.verdict for it in record.results} == {Verdict.VALID}
    if name == "minimal-quorum:witness-flip":
        return  # It is younger than the effects, so no run has stored it without them.
    (fault,) = record.faults
    old = recorded(fault)
    assert cut_links([old]) == cut_links([fault]) or name.startswith(("churn", "partition:clients"))
    for kind in (*DATA_LOSS, Effect.MEMBERS_CHANGED, Effect.VOTE_LOST, Effect.SYNC_LOST):
        assert {*old.nodes_with(kind)} == {*fault.nodes_with(kind)}


def test_rounds_record_each_restart(tmp_path: Path) -> None:
    spec = RunSpec(
        runtime="sim", nemeses=("uncommitted-tail",), nodes=3, seed=1, time_limit_s=4, rate=10
    )
    (fault,) = run_quietly(prepare(spec), tmp_path).faults
    assert len(fault.spans(Effect.DOWN)) == fault.took_effect.figures["kills"]


def test_a_subclass_keeps_its_stories() -> None:
    class Mine(Kill):
        name = "mine"

    spec = RunSpec(nemeses=("partition", "mine"), seed=1, time_limit_s=30)
    _, second, third, *_ = make_schedule(spec, {"partition": Partition(), "mine": Mine()})
    found = [(it.fault.kind, it.fault.params.get("who")) for it in (second, third)]
    assert found == [("mine", "leader"), ("mine", "all")]
