"""Tests what the harness does only on real nodes. Simulated nodes stand in for them."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.cli import main, shrink
from harness.core.operations import Outcome
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.debug import replay
from harness.debug.shrink.shrink import first_failure
from harness.debug.wanted import wanted_of
from harness.engine.prepared import PreparedRun
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.series import trials
from harness.series.reduction import smallest
from harness.series.reduction.goal import Effort, Order
from harness.store import digest, load_run

pytestmark = pytest.mark.slow

STALE = {"bug": "local-read-leader", "time_limit": 6, "keep_going": True}


@pytest.fixture(scope="module", autouse=True)
def real() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(PreparedRun, "simulated", False)
        yield


@pytest.fixture(scope="module")
def stale_run(real: None, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return run(tmp_path_factory.mktemp("stale"), **STALE).folder


@pytest.fixture
def first(stale_run: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RunRecord:
    """A copy of the failed run, in the current folder."""
    monkeypatch.chdir(tmp_path)
    return load_run(shutil.copytree(stale_run, tmp_path / "first"))


def run(out: Path, **options: Any) -> RunRecord:
    usual = {"runtime": "sim", "nodes": 3, "rate": 40, "seed": 2, "nemesis": "partition:leader"}
    return run_quietly(prepare(spec_from(usual | options)), out)


def changed(monkeypatch: pytest.MonkeyPatch, module: object, **fields: Any) -> None:
    """Lets the runs that a module makes take another course than the original run."""

    def prepared(plan: Plan) -> PreparedRun:
        spec = replace(plan.spec, **fields)
        return prepare_again(replace(plan, spec=spec, checkers=("linearizable",)))

    monkeypatch.setattr(module, "prepare_again", prepared)


@pytest.mark.parametrize("workload", ["register", "cas-register"])
def test_a_returning_leader_gets_writes_that_no_client_overwrites(
    workload: str, tmp_path: Path
) -> None:
    record = run(tmp_path, workload=workload, nemesis="pause:leader", time_limit=5, rate=100)
    assert record.ending.word == "valid"
    (fault,) = record.faults
    operations = record.history.operations
    last = {it.call.key: it for it in operations if it.call.f != "read"}
    read = {it.call.key for it in operations if it.final and it.outcome is Outcome.OK}
    there = [it for key, it in last.items() if it.node in fault.hit and key in read]
    for moment_ns in (fault.began_ns, fault.healing_ns):
        assert moment_ns is not None
        assert any(0 <= it.start - moment_ns < 10**8 for it in there)


@pytest.mark.soak
@pytest.mark.parametrize("trials_fail", [True, False])
def test_the_result_of_shrink_has_failed_although_its_plan_passes_now(
    first: RunRecord,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    trials_fail: bool,
) -> None:
    measure = shrink.measure

    def measure_without_bug(*arguments, **named):
        changed(monkeypatch, trials, bugs=())
        return measure(*arguments, **named)

    if not trials_fail:
        changed(monkeypatch, trials, bugs=())
    monkeypatch.setattr(shrink, "measure", measure_without_bug)
    monkeypatch.setattr(smallest, "REPETITIONS", 1)
    assert main(["shrink", str(first.folder), "--runs=2", "--budget=1h", "--jobs=1", "--json"]) == 1
    answer = json.loads(capsys.readouterr().out.splitlines()[-1])
    result = load_run(Path(answer["run"]))
    assert (result.ending.word, answer["confirmed"]) == ("invalid", [0, 1])
    assert result.digest == digest(result.folder)
    assert (result.digest != first.digest) is trials_fail
    assert (len(result.history.operations) < len(first.history.operations)) is trials_fail
    assert digest(first.folder) == first.digest


@pytest.mark.parametrize("more_calls", [0, 1])
def test_a_run_with_more_calls_is_not_smaller(first: RunRecord, stale_run: Path, more_calls):
    original = load_run(stale_run)
    wanted = wanted_of(original)
    whole = first_failure(original, wanted)
    failure = replace(whole, script=replace(whole.script, calls=whole.script.calls[more_calls:]))
    goal = smallest.SmallestRun(failure, Order(original, wanted), Effort(3600), lambda *_: None)
    summary = SimpleNamespace(wall_s=1, exit_code=first.ending.exit_code, folder=first.folder)
    goal.learn(goal.next(), summary, first)
    assert goal.search.failure is not failure
    assert goal.folder == (stale_run if more_calls else first.folder)
    assert first.folder.exists() is not bool(more_calls)


@pytest.mark.parametrize(("election_ms", "code"), [((), 0), ((5000, 6000), 4)])
def test_a_replay_without_the_failover_is_inconclusive(
    first: RunRecord,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    election_ms: tuple[int, ...],
    code: int,
) -> None:
    changed(
        monkeypatch, replay, bugs=(STALE["bug"],) if code else (), election_timeout_ms=election_ms
    )
    assert main(["replay", str(first.folder)]) == code
    said = " ".join(capsys.readouterr().out.split())
    assert (
        "the other nodes took a write during the fault partition, but not" in " ".join(said.split())
    ) is bool(code)
    assert f"(exit code {code})" in said
