"""Tests the property tests for real nodes. To be fast, the runs take place in simulation."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations
from typing import Any

import pytest
from hypothesis import Phase, find, given, settings
from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.core.operations import Call
from harness.core.plan import RunSpec
from harness.hypothesis import REAL_NODES, Scenario, execute, execution, scenarios
from harness.hypothesis.scenario import plan_of
from harness.hypothesis.shrinking import shrink
from harness.runs.plan.prepare import prepare
from harness.store import load_run
from tests.support.properties import FEW_EXAMPLES

pytestmark = pytest.mark.slow

RAFT: dict[str, Any] = {"target": "raft", "runtime": "sim", "nodes": 3, "seed": 1}
FEW = settings(REAL_NODES, max_examples=2, database=None, derandomize=True)


def first_example(*arguments, **more) -> Scenario:
    return find(
        scenarios(*arguments, **more),
        lambda _: True,
        settings=settings(database=None, phases=(Phase.generate,)),
    )


@pytest.fixture
def runs(monkeypatch):
    """The plans of the examples that were run, without those of the shrinking."""
    made, run = [], execution.run_blocking  # type: ignore[attr-defined]

    def counted(prepared, out):
        made.append(prepared.plan)
        return run(prepared, out)

    monkeypatch.setattr(execution, "run_blocking", counted)
    return made


def test_the_first_example_hits_the_leader_while_all_nodes_get_calls():
    plan = plan_of(first_example("job-queue"), prepare(RunSpec(runtime="sim", nodes=3)))
    cut, kill = plan.schedule
    assert (cut.fault.params["shape"], kill.fault.params["who"]) == ("leader", "leader")
    assert plan.script is not None
    for step in plan.schedule:
        during = [it for it in plan.script.calls if 0 < it.at_ns - step.at_ns < step.duration_ns]
        made = {(plan.clients[it.thread], it.call.f) for it in during}
        assert made == {(node, f) for node in plan.nodes for f in ("enqueue", "dequeue")}


@FEW_EXAMPLES
@given(scenarios(faults=["partition", "kill:all", "kill"], most=5))
def test_faults_of_one_nemesis_do_not_overlap(scenario):
    plan = plan_of(scenario, prepare(RunSpec(runtime="sim", nodes=3)))
    assert len({it.id for it in plan.schedule}) == len(scenario.faults)
    for one, later in combinations(plan.schedule, 2):
        assert one.fault.kind != later.fault.kind or one.at_ns + one.duration_ns <= later.at_ns


def test_a_correct_system_passes(tmp_path, runs):
    @FEW
    @given(scenarios("job-queue"))
    def test(scenario):
        assert execute(scenario, out=tmp_path, **RAFT).passed

    test()
    assert len(runs) >= 2


def test_a_violation_is_shrunk_and_its_example_is_run_once(tmp_path, runs):
    @FEW
    @given(scenarios(faults=["partition"]))
    def test(scenario):
        assert execute(scenario, out=tmp_path, bug="local-read-follower", **RAFT).passed

    with pytest.raises(AssertionError) as caught:
        test()
    small = load_run(tmp_path / "latest")
    assert small.plan is not None and small.plan.script is not None
    assert len(small.plan.script.calls) <= 24 < len(runs[-1].script.calls)
    assert runs.count(runs[-1]) == 1
    assert f"harness replay {small.folder.resolve()}" in "\n".join(caught.value.__notes__)


def test_an_assertion_of_the_user_is_shrunk(tmp_path):
    def no_write_fails(result):
        for it in result.history.operations:
            assert it.call.f != "write" or it.error is None, "a write failed"

    @FEW
    @given(scenarios(faults=["kill"]))
    def test(scenario):
        execute(scenario, check=no_write_fails, out=tmp_path, **RAFT)

    with pytest.raises(AssertionError, match="a write failed"):
        test()
    history = load_run(tmp_path / "latest").history
    assert [it.call.f for it in history.operations if not it.final] == ["write"] * 3


def test_a_time_limit_during_shrinking_keeps_the_story(tmp_path, runs, monkeypatch):
    monkeypatch.setattr(
        "harness.hypothesis.shrinking.run_blocking", lambda *_, **__: pytest.fail("late")
    )

    @FEW
    @given(scenarios(faults=["partition"]))
    def test(scenario):
        execute(scenario, out=tmp_path, bug="local-read-follower", **RAFT)

    with pytest.raises(pytest.fail.Exception, match=r"(?s)late.*harness replay"):
        test()
    assert runs.count(runs[-1]) == 1


def test_three_inconclusive_examples_in_a_row_fail(tmp_path, runs):
    @FEW
    @given(scenarios(faults=["kill"], most=1))
    def test(scenario):
        assert execute(scenario, out=tmp_path, min_operations=10_000, **RAFT).passed

    with pytest.raises(AssertionError, match="tested too little"):
        test()
    assert len(runs) == 3


def test_shrinking_tries_the_suspects_first_and_survives_wrong_ones():
    whole = first_example()
    needed, tried = whole.rounds[7], []

    def fails(scenario):
        tried.append(scenario)
        return needed in scenario.rounds and whole.faults[0] in scenario.faults

    smallest = replace(whole, faults=whole.faults[:1], rounds=(needed,))
    assert shrink(whole, [needed], fails) == smallest
    assert len(tried) == 2
    assert shrink(whole, whole.rounds[-3:], fails) == smallest


def test_wrong_use_is_an_error():
    @settings(database=None, phases=(Phase.generate, Phase.shrink), max_examples=1)
    @given(scenarios(faults=["kill"], most=1, fault_s=20))
    def test(scenario):
        execute(scenario, **RAFT)

    with pytest.raises(UsageError, match=r"Add @settings\(REAL_NODES\)"):
        test()
    with pytest.raises(UsageError, match="No system given"):
        execute(first_example())
    with pytest.raises(UsageError, match="partition is not possible with 1 node"):
        execute(first_example(), **{**RAFT, "nodes": 1})
    with pytest.raises(UsageError, match="cannot check 'add'"):
        execute(first_example(calls=st.just(Call("add", "k", 1))), **RAFT)
    with pytest.raises(UsageError, match="Pass a strategy"):
        scenarios("lock")
    with pytest.raises(UsageError, match="at least one fault"):
        scenarios(faults=[])
