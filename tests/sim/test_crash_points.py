"""The crashes of real nodes, made repeatable with simulated disks that can aim."""

import asyncio
from dataclasses import replace
from random import Random

import pytest

from harness.agent.disk.stalls import IDLE, SLOW_SYNCS, PointStalls
from harness.core.faults import Effect
from harness.core.operations import Outcome
from harness.core.points import Points, visits_of
from harness.nemesis.points.circumstances import ROTATION
from harness.nemesis.points.crashes import Step
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of
from harness.runtime.sim.cluster import SimDisks, SimProcesses
from harness.runtime.sim.network import SimNetwork
from tests.sim.outside import hide_internals, prepared, run

OPTIONS = {"nemesis": "crash:every", "nodes": 3, "time_limit": 15, "rate": 30}


@pytest.fixture(autouse=True)
def disks_that_aim(monkeypatch):
    class Stalls(PointStalls):
        def before(self, operation, name=""):
            return operation != IDLE and super().before(operation, name)

    async def aim(disks, node, wanted):
        return disks.hosts[node].disk.stalls.aim(**wanted._asdict())

    async def listening(*_):
        return [1]

    hide_internals(monkeypatch)
    monkeypatch.setattr("harness.agent.disk.in_memory.Stalls", Stalls)
    monkeypatch.setattr(SimDisks, "aim", aim, raising=False)
    monkeypatch.setattr(SimNetwork, "listening", listening, raising=False)
    monkeypatch.setattr("harness.nemesis.servers.SeesConnections", object)


def crashes(record):
    steps = (step for fault in record.faults for step in fault.took_effect.figures["steps"])
    return [step for step in map(Step._make, steps) if step.point]


def test_unvisited_points_come_first_and_a_rare_order_is_not_a_rare_point():
    points = Points()
    points.add({"a, after a": 500, "b, after b": 90, "a, after b": 1, "c, after a": 3, "d": 1})
    points.visits.update(["d", "b, after b"])
    order = ["c, after a", "a, after b", "a, after a", "d", "b, after b"]
    assert sorted(points.occurrences, key=points.rank) == order


@pytest.mark.slow
def test_crashes_reach_every_activity_and_the_verdict_counts_the_points(tmp_path):
    record = run(tmp_path, **OPTIONS | {"time_limit": 40, "rate": 10})
    steps, visits = crashes(record), visits_of(record.faults)["crash point"]
    hit = {step.point for step in steps}
    assert {step.activity for step in steps} == {"", "compact()", "the recovery", "the shutdown"}
    assert "the end of compact()" in hit
    compactions = [step for step in steps if step.activity == "compact()"]
    circumstances = {(one.writes, one.slow_syncs, one.before_first_call) for one in compactions}
    assert circumstances >= {*ROTATION}
    assert f"hit {len(hit)} of {len(visits)} crash points" in record.ending.sentence


def test_the_end_of_an_action_gets_an_early_power_loss_after_slow_syncs(tmp_path, monkeypatch):
    aim, slow = vars(SimDisks)["aim"], []

    async def note(disks, node, wanted):
        if wanted.slow_syncs:
            slow.append((wanted.activity, wanted.points))
        return await aim(disks, node, wanted)

    monkeypatch.setattr(SimDisks, "aim", note)
    steps = crashes(run(tmp_path, **OPTIONS | {"nodes": 1}))
    first = next(step for step in steps if step.activity == "compact()")
    assert (first.point, first.how) == ("the end of compact()", "power loss")
    assert slow[0] == ("compact()", [first.point])
    assert {activity for activity, _ in slow} <= {"compact()", "the shutdown"}


@pytest.mark.soak
def test_a_point_of_the_shutdown_that_never_returns_does_not_take_all_turns(tmp_path, monkeypatch):
    aim, once = vars(SimDisks)["aim"], {"remove lock, during the shutdown": 1}

    async def report_once(disks, node, wanted):
        point, reached = await aim(disks, node, wanted)
        return point, reached | dict([once.popitem()] if once else [])

    monkeypatch.setattr(SimDisks, "aim", report_once)
    steps = crashes(run(tmp_path, **OPTIONS | {"nodes": 1, "time_limit": 30}))
    assert 0 < sum(step.activity == "the shutdown" for step in steps) < len(steps) / 3


def test_only_the_first_syncs_of_an_activity_are_slow():
    stalls, delays = PointStalls(Random(1)), []
    for activity, syncs in ("a()", SLOW_SYNCS + 1), ("b()", 1), ("", 1):
        for _ in range(syncs):
            stalls.aim(activity, (), slow_syncs=bool(activity))
            delays.append(stalls.sync_delay_ns() > 0)
    assert delays == [*[True] * SLOW_SYNCS, False, True, False]


@pytest.mark.soak
def test_a_later_run_prefers_other_points(tmp_path):
    first = {step.point for step in crashes(run(tmp_path, **OPTIONS)) if step.activity}
    later = run_quietly(replace(prepared(**OPTIONS), visits=dict.fromkeys(first, 50)), tmp_path)
    second = {step.point for step in crashes(later)}
    assert first and second and not first & second


@pytest.mark.soak
def test_a_repetition_aims_at_the_same_points(tmp_path):
    first = run(tmp_path, **OPTIONS)
    visits = {step.point: 50 for step in crashes(first)}  # Free choices would avoid them.
    again = run_quietly(replace(prepared(**OPTIONS), plan=plan_of(first), visits=visits), tmp_path)
    before, now = (
        {(step.node, step.point, step.how) for step in crashes(record)} for record in (first, again)
    )
    assert again.faults[0].ended_ns < first.faults[0].ended_ns + 4e9
    assert now <= before and len(now) > len(before) * 0.7


@pytest.mark.soak
def test_a_slow_server_serves_between_its_crashes(tmp_path, monkeypatch):
    start, tasks = SimProcesses.start, []

    async def resume(processes, node):
        await asyncio.sleep(3)
        await processes.resume(node)

    async def start_slowly(processes, node):
        await start(processes, node)
        await processes.pause(node)
        tasks.append(asyncio.create_task(resume(processes, node)))

    monkeypatch.setattr(SimProcesses, "start", start_slowly)
    record = run(tmp_path, **OPTIONS | {"nodes": 1, "time_limit": 60})
    ends = sorted(span.start_ns for fault in record.faults for span in fault.spans(Effect.DOWN))
    served = [call.end for call in record.history.operations if call.outcome is Outcome.OK]
    lives = {sum(end < at for end in ends) for at in served}
    late = [
        step
        for step in crashes(record)
        if not step.before_first_call and step.activity != "the recovery"
    ]
    assert record.ending.exit_code == 0 and len(lives) > len(late) > 3
