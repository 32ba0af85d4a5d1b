"""Tests the schedule of several nemeses: its stories, its periods and its overlaps."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.faults import FaultSpec, FaultStep
from harness.core.nemeses.periods import periods_of
from harness.core.plan import RunSpec
from harness.core.units import SECOND
from harness.nemesis.pause import Pause
from harness.runs.plan.schedule import make_nemeses, make_schedule

NAMES = ("partition", "kill", "pause", "power", "clock", "slow", "restart", "disk", "transfer")
seeds = st.integers(0, 10**7)


def periods(steps):
    return list(periods_of(steps).values())


def schedule(nemeses, load_s, seed=1, nodes=3, **more):
    spec = RunSpec(nemeses=tuple(nemeses), time_limit_s=load_s, seed=seed, nodes=nodes, **more)
    return make_schedule(spec, make_nemeses(spec.nemeses))


def named(period):
    return [
        f"{it.fault.kind}:{it.fault.params.get('shape') or it.fault.params.get('who')}"
        for it in period
    ]


@given(
    st.lists(st.sampled_from(NAMES), min_size=2, unique=True),
    st.integers(4, 200),
    seeds,
    st.sampled_from(["calm", "normal"]),
)
def test_every_nemesis_has_faults_within_the_load(nemeses, load_s, seed, intensity):
    steps = schedule(nemeses, load_s, seed, intensity=intensity)
    assert steps == schedule(nemeses, load_s, seed, intensity=intensity)
    assert {it.fault.kind for it in steps} == {*nemeses}
    assert len({it.id for it in steps}) == len(steps)
    for step in steps:
        assert SECOND <= step.at_ns < step.at_ns + step.duration_ns <= (load_s - 1) * SECOND
    for period in periods(steps):
        assert len({it.fault.kind for it in period}) == len(period)


@pytest.mark.parametrize(
    ("nemeses", "stories"),
    [
        ("partition,kill", "partition:leader kill:leader kill:all"),
        ("pause,kill,partition", "partition:leader kill:leader kill:all"),
        ("power,pause", "pause:leader power:leader power:all"),
        ("clock,partition", "partition:leader partition:all"),
        ("partition:leader,kill:all", "partition:leader kill:all"),
    ],
)
@given(st.integers(12, 120), seeds)
def test_the_stories_come_first_and_alone(nemeses, stories, load_s, seed):
    first = periods(schedule(nemeses.split(","), load_s, seed))[: len(stories.split())]
    assert [named(it) for it in first] == [[it] for it in stories.split()]
    assert all(step.duration_ns >= SECOND for (step,) in first)


@pytest.mark.parametrize(("load_s", "count"), [(7, 2), (9, 3)])
def test_a_short_run_has_the_strongest_stories(load_s, count):
    found = [named(it) for it in periods(schedule(["kill", "partition"], load_s))]
    assert found == [["partition:leader"], ["kill:leader"], ["kill:all"]][:count]


@given(seeds)
def test_stories_use_no_variant_that_the_user_has_excluded(seed):
    assert {*named(schedule(["partition:one", "kill:minority"], 60, seed))} == {
        "partition:one",
        "kill:minority",
    }


@given(st.lists(st.sampled_from(NAMES), min_size=2, max_size=4, unique=True), seeds)
def test_each_nemesis_acts_alone_and_together_with_another(nemeses, seed):
    kinds = [{it.fault.kind for it in period} for period in periods(schedule(nemeses, 90, seed))]
    for name in nemeses:
        assert {name} in kinds
        assert any(name in it and len(it) > 1 for it in kinds)


@given(st.integers(15, 120), seeds)
def test_two_nemeses_have_as_many_faults_as_each_alone(load_s, seed):
    together = [it.fault.kind for it in schedule(["partition", "kill"], load_s, seed)]
    for name in ("partition", "kill"):
        assert together.count(name) >= len(schedule([name], load_s, seed))


@given(st.sampled_from(["kill", "pause", "power"]), st.integers(12, 100), seeds)
def test_no_fault_overlaps_one_that_stops_all_servers(kind, load_s, seed):
    steps = schedule([f"{kind}:all", "partition:one", "clock"], load_s, seed)
    kinds = [{it.fault.kind for it in period} for period in periods(steps)]
    assert all(it == {kind} for it in kinds if kind in it)


def test_brutal_nemeses_act_independently():
    together = schedule(["partition", "kill"], 30, intensity="brutal")
    alone = [
        it for name in ("partition", "kill") for it in schedule([name], 30, intensity="brutal")
    ]
    assert sorted(together, key=lambda it: it.id) == sorted(alone, key=lambda it: it.id)
    assert any(len(it) > 1 for it in periods(together))


def test_a_plug_in_keeps_the_times_that_it_has_chosen():
    fixed = FaultStep("X1", 7 * SECOND, 9 * SECOND, FaultSpec("pause"))

    class Punctual(Pause):
        def plan(self, *_):
            return (fixed,)

    spec = RunSpec(nemeses=("partition", "kill"))
    nemeses = {**make_nemeses(spec.nemeses), "pause": Punctual()}
    steps = make_schedule(replace(spec, nemeses=tuple(nemeses)), nemeses)
    assert fixed in steps
    assert not any(a.id == b.id for a, b in combinations(steps, 2))


@pytest.mark.parametrize(
    ("nodes", "asked", "story"),
    [
        (2, "partition", "partition:leader"),
        (5, "partition", "partition:leader-minority"),
        (7, "partition", "partition:leader-minority"),
        (5, "partition:leader", "partition:leader"),
    ],
)
def test_the_leader_is_cut_off_with_the_largest_minority(nodes, asked, story):
    assert named(schedule([asked, "kill"], 10, nodes=nodes))[0] == story


@pytest.mark.parametrize("nemesis", ["kill", "power"])
def test_only_later_kills_end_during_the_election(nemesis):
    for load_s in (4, 5, 30):
        plans = [schedule([nemesis], load_s, seed) for seed in range(20)]
        assert all(it[0].duration_ns >= 2 * SECOND for it in plans)
    assert any(step.duration_ns <= SECOND // 2 for it in plans for step in it)
