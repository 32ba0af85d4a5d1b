"""Tests that walks can be repeated, shrunk and read."""

from __future__ import annotations

import json
import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.checker.causes.likely import likely_cause
from harness.cli import main
from harness.core.plan import Plan, RunSpec
from harness.core.results.causes import UNREPLICATED
from harness.core.run import RunRecord
from harness.core.walks import story_of
from harness.debug import replay
from harness.debug.shrink.needed_faults import with_needed_faults
from harness.debug.walk_plans import steps_in, with_steps
from harness.debug.wanted import first_violation
from harness.engine.prepared import PreparedRun
from harness.nemesis.walk.conditions import Conditions
from harness.nemesis.walk.steps import Add, Heal, Step, Stop
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare, prepare_again
from harness.store import load_run
from tests.support.walks import hop, numbered

BUG = "log-not-fsynced"
STEPS = numbered(
    [
        hop(0, 1, 2),
        Stop(nodes=(0,), way="pause"),
        hop(2, 3, 4),
        Heal(),
        Stop(nodes=(0, 1, 2, 3, 4), way="power"),
        Heal(),
    ]
)
"""Only the last two steps show the bug."""
LEADER_CUT = numbered([hop(1, 2, 3, is_busy=True, tail=3), Heal()])


@pytest.fixture(autouse=True)
def _in_own_folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)


def planned(*bugs: str, seed: int = 1, nodes: int = 5) -> Plan:
    spec = RunSpec(runtime="sim", nemeses=("walk",), bugs=bugs, seed=seed, nodes=nodes)
    return prepare(replace(spec, rate=10, concurrency=3, time_limit_s=4)).plan


def walk(out: Path, *bugs: str) -> RunRecord:
    return run_quietly(prepare_again(with_steps(planned(*bugs), "WK1", STEPS)), out)


@pytest.fixture(scope="module")
def failed_walk(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return walk(tmp_path_factory.mktemp("failed"), BUG).folder


@pytest.fixture
def record(failed_walk: Path, tmp_path: Path) -> RunRecord:
    """A copy of the failed walk, which the test may change."""
    return load_run(shutil.copytree(failed_walk, tmp_path / "first"))


def repeated(plan: Plan, folder: Path) -> Plan:
    """Makes a run, and checks that its stored plan repeats it exactly. Returns that plan."""
    first = run_quietly(prepare_again(plan), folder)
    stored = plan_of(load_run(first.folder))
    assert run_quietly(prepare_again(stored), folder).digest == first.digest
    return stored


@pytest.mark.slow
@settings(max_examples=settings().max_examples // 8)
@given(st.integers(0, 10**6), st.sampled_from([(), (BUG,), ("local-read-leader",)]), st.data())
@pytest.mark.soak
def test_a_simulated_walk_and_any_part_of_it_repeat_exactly(
    seed: int, bugs: tuple[str, ...], data: st.DataObject
) -> None:
    with TemporaryDirectory() as folder:
        whole = repeated(planned(*bugs, seed=seed, nodes=3), Path(folder))
        kept = [step for step in steps_in(whole, "WK1") if data.draw(st.booleans())]
        repeated(with_steps(whole, "WK1", kept), Path(folder))


@pytest.mark.slow
def test_a_walk_whose_closing_heal_fails_repeats_exactly(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def never(*_: object) -> bool:
        return False

    monkeypatch.setattr(Conditions, "await_recovery", never)
    steps = numbered([hop(0, 1), Stop(nodes=(0, 1, 2), way="power")])
    stored = repeated(with_steps(planned(BUG, nodes=3), "WK1", steps), tmp_path)
    assert steps_in(stored, "WK1")[len(steps) :] == [Heal(number=3)]


def test_a_walk_that_proves_too_little_repeats_exactly(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.nemesis.walk.fault.FEWEST_STEPS", 1000)
    plan = planned(nodes=3)
    short = replace(plan, schedule=(replace(plan.schedule[0], duration_ns=1),))
    short = replace(short, spec=replace(short.spec, time_limit_s=1))
    first = run_quietly(prepare_again(short), Path("first"))
    assert first.ending.word == "inadequate"
    assert run_quietly(prepare_again(plan_of(first)), Path("again")).digest == first.digest


def test_a_passing_walk_has_a_line_for_each_step(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["replay", str(walk(Path("first")).folder)]) == 0
    printed = capsys.readouterr().out
    assert printed.count("  step ") == len(STEPS)
    assert "WK1.1" not in printed
    assert "during a walk of 6 steps. The walk tried" in " ".join(printed.split())
    assert "The run repeated exactly" in printed


def test_a_failing_walk_shrinks_to_its_needed_step(
    record: RunRecord, capsys: pytest.CaptureFixture[str]
) -> None:
    assert with_needed_faults(record) is record
    assert main(["explain", str(record.folder)]) == 2
    assert "harness shrink" in capsys.readouterr().err
    first = first_violation(record)
    assert first is not None
    options = "--check", first.checker, "--test-count", "1", "--budget", "600", "--json"
    assert main(["shrink", str(record.folder), *options]) == 1
    printed = capsys.readouterr().out
    answer = json.loads(printed.splitlines()[-1])
    assert (answer["steps"], answer["nodes"]) == (2, 3)
    assert "step 1" in printed and "step 5" not in printed
    least = load_run(Path(answer["run"]))
    assert least.plan and least.plan.script is None
    assert main(["replay", answer["run"]]) == 1
    printed = " ".join(capsys.readouterr().out.split())
    assert "The run repeated exactly" in printed
    assert "The 2 steps before the violation" in printed
    assert "followed the power fault of step 1" in printed


def test_the_fault_of_a_step_gives_a_cause_without_traces() -> None:
    spec = replace(planned("early-ack").spec, workload="set", rate=100, keep_going=True)
    plan = with_steps(prepare(spec).plan, "WK1", LEADER_CUT)
    record = run_quietly(prepare_again(plan), Path("first"), checkers=["set"])
    cause = likely_cause(replace(record, traces={}))
    assert cause.id == UNREPLICATED
    assert "during the partition fault of step 1." in " ".join(cause.evidence)


@pytest.mark.parametrize(
    ("changes", "code", "words"),
    [
        ({}, 1, "The violation showed again"),
        ({"bugs": ()}, 0, "The violation did not show again"),
    ],
)
def test_a_replay_on_real_nodes_says_whether_the_violation_showed(
    changes: dict[str, tuple[()]],
    code: int,
    words: str,
    record: RunRecord,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    as_on_real_nodes(monkeypatch, STEPS, changes)
    assert main(["replay", str(record.folder)]) == code
    assert words in capsys.readouterr().out
    again = load_run(Path("runs/latest"))
    assert again.plan and again.plan.script is None
    assert [scene.step for scene in story_of(again.faults)] == [1, 2, 3, 4, 5, 6]


def test_a_replay_without_some_steps_is_inconclusive(
    record: RunRecord, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    impossible = Add(number=5)  # No member was removed.
    as_on_real_nodes(monkeypatch, [*STEPS[:-2], impossible], {})
    main(["replay", str(record.folder)])
    printed = " ".join(capsys.readouterr().out.split())
    assert "INCONCLUSIVE" in printed
    assert "in step 5, its situation had not arisen" in printed


def as_on_real_nodes(
    monkeypatch: pytest.MonkeyPatch, steps: Sequence[Step], changes: dict[str, tuple[()]]
) -> None:
    """Lets a replay take these steps, with another seed and other options."""

    def prepared(plan: Plan) -> PreparedRun:
        plan = with_steps(plan, "WK1", steps)
        return prepare_again(replace(plan, spec=replace(plan.spec, seed=2, **changes)))

    monkeypatch.setattr(PreparedRun, "simulated", False)
    monkeypatch.setattr(replay, "prepare_again", prepared)
