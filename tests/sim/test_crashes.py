"""Tests the check for servers that end although the harness did not end them.

Runs with ``polled`` hide the simulation's reports of exits, so they use the watch for real nodes.
"""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest

from harness.core import findings
from harness.core.faults import FaultStep
from harness.core.plan import RunSpec
from harness.core.protocols import TargetOptions
from harness.core.run import RunRecord
from harness.core.simulation import Host, SimulatedServer
from harness.core.units import SECOND
from harness.core.verdict import CRASHES, CheckResult, ExitCode, Verdict
from harness.engine import PreparedRun
from harness.engine.prepared import Load
from harness.runs.execute import run_quietly
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from harness.runs.plan.prepare import prepare
from harness.runtime.sim.host import SimHost
from harness.target.adapters.raft import RaftTarget
from tests.sim.steps import step

pytestmark = pytest.mark.slow

DEATH_S = 1.6
RESTART = step("B1", DEATH_S + 0.05, 0.3, "restart", how="rolling-kill", who="all")
CUT = step("P1", 1.0, 0.4, "partition", shape="one")


def hide_reports(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.modules["harness.engine.phases"], "ReportsExits", type(None))


@pytest.fixture(params=[False, True], ids=["reported", "polled"])
def polled(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    if request.param:
        hide_reports(monkeypatch)
    return bool(request.param)


class Dies(RaftTarget):
    """A target whose server n1 calls ``die`` once, in the method ``where``, when it is due."""

    def __init__(self, die: Callable[[Host], None], where: str = "receive") -> None:
        super().__init__(TargetOptions(seed=1))
        self.die, self.where, self.due = die, where, False

    def simulated(self, host: Host, rng: random.Random) -> SimulatedServer:
        if self.where == "start" and self.due and host.node == "n1":
            self.due = False
            self.die(host)
        server = super().simulated(host, rng)
        usual = getattr(server, self.where, None)

        def method(*arguments: object) -> None:
            if self.due and host.node == "n1":
                self.due = False
                self.die(host)
            elif usual is not None:
                usual(*arguments)

        setattr(server, self.where, method)
        return server


def throw(_: Host) -> None:
    raise KeyError("entry 7")


def exit_with(*lines: str) -> Callable[[Host], None]:
    def die(host: Host) -> None:
        with (host.home / "log.txt").open("a") as log:
            log.writelines(f"{it}\n" for it in lines)
        cast(SimHost, host).kill()

    return die


def run(out: Path, target: Dies | None, *steps: FaultStep) -> tuple[RunRecord, CheckResult | None]:
    def arm(_: Load) -> None:
        asyncio.get_running_loop().call_later(DEATH_S - 0.05, setattr, target, "due", True)

    kinds = tuple({it.fault.kind: None for it in steps})
    spec = RunSpec(runtime="sim", nodes=3, nemeses=kinds, time_limit_s=4, rate=20, seed=1)
    prepared: PreparedRun = prepare(replace(spec, recovery_timeout_s=3))
    prepared = replace(prepared, plan=replace(prepared.plan, schedule=steps))
    if target is not None:
        prepared = replace(prepared, target=target, on_load=arm)
    record = run_quietly(prepared, out)
    return record, next((it for it in record.results if it.checker == CRASHES), None)


@pytest.mark.usefixtures("polled")
def test_a_crash_is_found_although_a_fault_restarts_the_server(tmp_path: Path) -> None:
    record, result = run(tmp_path, Dies(throw), RESTART)
    assert [it.checker for it in record.results if it.verdict is not Verdict.VALID] == [CRASHES]
    assert result is not None
    (crash,) = result.anomalies
    assert crash.kind == findings.SERVER_CRASHED
    assert "n1" in crash.sentence and "KeyError: 'entry 7'" in record.ending.sentence
    assert abs((crash.at_ns or 0) / SECOND - DEATH_S) < 0.1
    assert any("in throw" in it for it in crash.steps)
    assert judge(record.folder, Choices()).record.ending.exit_code is ExitCode.VIOLATION


@pytest.mark.parametrize(("where", "how"), [("start", "rolling-kill"), ("stop", "rolling")])
def test_an_exception_ends_only_the_simulated_server(where: str, how: str, tmp_path: Path) -> None:
    restart = step("B1", 2, 0.3, "restart", how=how, who="all")
    record, result = run(tmp_path, Dies(throw, where), restart)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert result is not None and len(result.anomalies) == 1


@pytest.mark.usefixtures("polled")
def test_exits_that_faults_cause_are_no_crashes(tmp_path: Path) -> None:
    record, result = run(
        tmp_path,
        None,
        step("F1", 0.3, 0.4, "disk", how="io-error", who="one"),
        step("F2", 1.0, 0.4, "disk", how="flip", who="one"),
        step("W1", 1.6, 0.2, "power", who="all"),
        step("B1", 2.2, 0.4, "restart", how="crash-loop", who="one", lives_ms=(10, 100)),
        step("M1", 3.0, 0.3, "membership", how="wipe", who="one"),
    )
    assert record.ending.exit_code is ExitCode.VALID
    assert result is not None and len(cast(tuple[object, ...], result.figures["exits"])) == 2


@pytest.mark.parametrize(
    "disk",
    [
        step("F1", 0.3, 0.4, "disk", how="io-error", who="one"),
        step("F1", 0.3, 0.4, "disk", how="flip", who="one"),
        step("F1", 1.0, 1.0, "disk", how="slow", who="one", slow_ms=5),
        step("F1", 1.0, 1.0, "disk", how="full", who="one", order=("n2",)),
    ],
    ids=["over", "repaired", "slow", "another node"],
)
def test_a_disk_fault_does_not_excuse_every_crash(disk: FaultStep, tmp_path: Path) -> None:
    _, result = run(tmp_path, Dies(throw), disk)
    assert result is not None and len(result.anomalies) == 1


@pytest.mark.parametrize(
    ("lines", "steps", "code", "doubt"),
    [
        (["panic: index out of range", "goroutine 1:"], [CUT, RESTART], ExitCode.VIOLATION, False),
        (["bye"], [replace(RESTART, at_ns=3 * SECOND)], ExitCode.VIOLATION, False),
        (["bye"], [CUT, replace(RESTART, at_ns=3 * SECOND)], ExitCode.UNKNOWN, True),
        (["bye"], [CUT], ExitCode.VIOLATION, True),
        (["panic: leaderelection lost", "goroutine 1:"], [CUT], ExitCode.VALID, False),
    ],
    ids=["panic", "no fault yet", "unexplained", "stays down", "by design"],
)
def test_exits_of_other_systems(
    lines: list[str],
    steps: list[FaultStep],
    code: ExitCode,
    doubt: bool,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hide_reports(monkeypatch)
    monkeypatch.setattr("harness.engine.liveness.process_watch.POLL_S", 0.01)
    target = Dies(exit_with(*lines), "request")
    target.stays_up = False
    record, result = run(tmp_path, target, *steps)
    assert record.ending.exit_code is code
    assert result is not None
    assert [one.detail for one in result.doubts] == (["bye"] if code is ExitCode.UNKNOWN else [])
    assert ("in a loop" in record.ending.sentence) is (doubt and code is ExitCode.VIOLATION)


@pytest.mark.parametrize(
    ("line", "code"),
    [("panic: nil map\ngoroutine 1 [running]:", ExitCode.VIOLATION), ("bye", ExitCode.UNKNOWN)],
)
def test_a_supervisor_restarts_a_server_at_once(
    line: str, code: ExitCode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def die(host: Host) -> None:
        exit_with(line)(host)
        cast(SimHost, host).start()

    hide_reports(monkeypatch)
    monkeypatch.setattr("harness.engine.liveness.process_watch.SETTLED_S", 1.0)
    target = Dies(die)
    target.stays_up = False
    record, result = run(tmp_path, target)
    assert result is not None and record.ending.exit_code is code
