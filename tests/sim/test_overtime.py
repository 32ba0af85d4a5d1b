"""Tests that a run ends near its time limit, whatever its faults wait for."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.errors import NodeFailure
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import Value
from harness.core.verdict import ExitCode, Verdict
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.target.adapters.raft import RaftTarget
from tests.sim.steps import step


def run(out: Path, *steps: FaultStep, time_limit_s: float = 4, nodes: int = 3) -> RunRecord:
    """Makes a small simulated run with exactly these faults."""
    spec = RunSpec(
        runtime="sim",
        nodes=nodes,
        nemeses=tuple(sorted({it.fault.kind for it in steps})),
        time_limit_s=time_limit_s,
        recovery_timeout_s=3,
        rate=20,
        seed=1,
        given=("recovery_timeout_s",),
    )
    prepared = prepare(spec)
    return run_quietly(replace(prepared, plan=replace(prepared.plan, schedule=steps)), out)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "params"),
    [
        ("kill", {"who": "leader"}),
        ("partition", {"shape": "leader"}),
        ("transfer", {"moves": 1}),
        ("snapshot", {"who": "leader"}),
        ("churn", {"down": 1, "back": (0,), "gap_ms": 0, "delays_ms": (0,)}),
    ],
)
def test_faults_wait_for_a_leader_only_during_the_load(
    kind: str, params: dict[str, Value], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def no_leader(*_: object) -> None:
        return None

    monkeypatch.setattr("harness.core.protocols.FaultContext.leading", no_leader)
    monkeypatch.setattr("harness.nemesis.admin.transfer.leader_of", lambda _: None)
    record = run(tmp_path, *(step(f"X{it}", it, 0.5, kind, **params) for it in (1, 2, 3)))
    assert [(it.id, it.is_too_late, it.began_ns) for it in record.faults] == [("X1", True, None)]
    (final_reads,) = (phase for phase in record.phases if phase.name == "final reads")
    assert final_reads.start < 7 * SECOND
    assert record.ending.exit_code is ExitCode.INADEQUATE


def test_a_late_fault_is_shortened_and_later_ones_are_left_out(tmp_path: Path) -> None:
    record = run(tmp_path, *(step(f"K{it}", 0.5, 3.4, "kill", who="one") for it in (1, 2, 3)))
    assert [it.id for it in record.faults] == ["K1", "K2"]
    assert record.duration_ns < 7 * SECOND
    assert record.ending.exit_code is ExitCode.VALID


def test_faults_that_cannot_be_undone_share_the_recovery_timeout(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(*_: object) -> None:
        raise NodeFailure("busy")

    monkeypatch.setattr(RaftTarget, "promote", refuse)
    faults = (step(f"M{it}", it, 0.5, "membership", how="remove", who="one") for it in (1, 2, 3))
    record = run(tmp_path, *faults)
    assert [(it.id, it.refused) for it in record.faults] == [("M1", True)]
    assert record.duration_ns < 9 * SECOND
    (liveness,) = (it for it in record.results if it.checker == "liveness")
    assert liveness.verdict is Verdict.INVALID
    assert liveness.figures["not_undone"] == ("M1",)
    assert "M1" in record.ending.sentence and "were undone" not in liveness.reason
