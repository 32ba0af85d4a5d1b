"""Tests the search for the needed steps of a walk, with made-up trials."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from harness.core.faults import FaultSpec, FaultStep
from harness.core.plan import Plan, RunSpec, Script
from harness.core.units import SECOND
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_search import shrink
from harness.debug.walk_plans import steps_in, with_steps
from harness.nemesis.walk.steps import Ending, Heal, Late, Step, Stop
from harness.runs.plan.prepare import prepare
from tests.support.walks import hop, numbered


def absences(*ways: str) -> list[Step]:
    """For each way, a node stops, and the cluster heals."""
    return numbered(step for way in ways for step in (Stop(nodes=(1,), way=way), Heal()))


def shrunk(
    steps: Sequence[Step],
    fails: Callable[[list[Step], Plan], bool],
    likely: tuple[tuple[int, ...], ...] = (),
    others: tuple[FaultStep, ...] = (),
    each: int = 1,
) -> tuple[FailedPlan, list[Plan]]:
    """The result of a search as on real nodes, and the plans that it has tried."""
    plan = prepare(RunSpec(runtime="sim", nemeses=("walk",), nodes=5, time_limit_s=60)).plan
    plan = replace(with_steps(plan, "WK1", steps), runtime="netns", simulated=False)
    plan = replace(plan, schedule=(*plan.schedule, *others))
    numbers = tuple(step.number for step in steps)
    first = FailedPlan(plan, SECOND, Script((), ()), walk="WK1", before_violation=numbers)
    tried: list[Plan] = []

    def trial(plan: Plan) -> FailedPlan | None:
        tried.append(plan)
        given = steps_in(plan, "WK1")
        return replace(first, plan=plan, walk="WK1" * bool(given)) if fails(given, plan) else None

    return shrink(replace(first, likely=likely), trial, each), tried


def numbers_of(plan: Plan) -> list[int]:
    return [step.number for step in steps_in(plan, "WK1")]


def test_the_likely_steps_are_tried_first_and_no_plan_twice() -> None:
    def fails(steps: list[Step], _plan: Plan) -> bool:
        return {41, 45} <= {step.number for step in steps}

    least, tried = shrunk(absences(*["pause"] * 23), fails, likely=(tuple(range(41, 47)),))
    assert numbers_of(tried[0]) == [41, 42, 43, 44, 45, 46]
    assert numbers_of(least.plan) == [41, 45, 46]
    assert least.sizes() == {"step": 3, "node": 3}
    assert all(tried.count(plan) == 1 for plan in tried)
    assert all(plan.script is None and plan.spec.time_limit_s <= 1 for plan in tried)
    assert min(len(plan.nodes) for plan in tried) == 3


def test_early_steps_are_found_although_the_guess_was_wrong() -> None:
    def fails(steps: list[Step], plan: Plan) -> bool:
        return {3, 39} <= {step.number for step in steps} and len(plan.nodes) == 5

    least, _ = shrunk(absences(*["pause"] * 20), fails, likely=((39, 40),))
    assert (numbers_of(least.plan), len(least.plan.nodes)) == ([3, 39, 40], 5)


def test_a_violation_that_shows_only_in_a_further_run_is_kept() -> None:
    seen: list[list[Step]] = []

    def fails(steps: list[Step], _plan: Plan) -> bool:
        seen.append(steps)
        return seen.count(steps) == 3 and any(step.number == 3 for step in steps)

    least, _ = shrunk(absences("pause", "pause", "pause"), fails, each=3)
    assert numbers_of(least.plan) == [3, 6]


def test_a_step_becomes_as_mild_as_the_violation_allows() -> None:
    leave, back = absences("power")
    least, _ = shrunk(
        [leave.but(writes=3), back],
        lambda steps, _: any(step.way in ("power", "kill") for step in steps),
    )
    assert steps_in(least.plan, "WK1") == absences("kill")
    assert least.fault_kinds() == {"kill"}


def test_a_hop_keeps_only_its_needed_ingredients() -> None:
    late = Late(0, 3), Late(3, 0, 2, "lost")
    whole = hop(0, 3, 4, tail=6, centre=3, late=late, ending=Ending("election"), number=1)

    def fails(steps: list[Step], _plan: Plan) -> bool:
        return any(late.delivers for step in steps for late in step.late)

    least, _ = shrunk([whole], fails)
    assert steps_in(least.plan, "WK1") == [hop(0, 2, late=(Late(2, 0, 2, "lost"),), number=1)]
    assert least.sizes() == {"step": 1, "node": 3}
    assert least.fault_kinds() == {"partition"}


def test_other_faults_or_the_walk_itself_can_go() -> None:
    clock = FaultStep("C1", SECOND, SECOND, FaultSpec("clock"))
    least, _ = shrunk(absences("pause"), lambda steps, _: bool(steps), others=(clock,))
    assert [planned.id for planned in least.plan.schedule] == ["WK1"]
    least, _ = shrunk(absences("pause"), lambda _, plan: clock in plan.schedule, others=(clock,))
    assert (least.walk, least.plan.schedule) == ("", (clock,))
