"""Tests the schedules of faults.

The tests check the times of the faults, that every variant can be planned, and that a seed always
gives the same schedule.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.core.faults import FaultStep
from harness.core.protocols import Nemesis
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.core.values import freeze, thaw
from harness.nemesis.kill import Kill
from harness.nemesis.network.partition import Partition
from harness.nemesis.network.shapes import SHAPES
from harness.nemesis.pause import Pause
from harness.nemesis.planner import INTENSITIES, SHORTEST_LOAD_NS, windows
from harness.nemesis.selectors import majority
from harness.store.codec import decode, encode
from tests.property.schedules import FAMILIES, everything, names

SEEDS = st.integers(0, 2**32)
LOADS = st.integers(SHORTEST_LOAD_NS, 600 * SECOND)


@st.composite
def plans(draw: st.DrawFn) -> tuple[Nemesis, str | None, int, int, tuple[FaultStep, ...]]:
    """Draws a schedule of any nemesis: (nemesis, variant, number of nodes, duration, schedule)."""
    nemesis = draw(st.sampled_from(FAMILIES))()
    variant = draw(st.none() | st.sampled_from(sorted(nemesis.variants)))
    least = nemesis.variants[variant].least_nodes if variant else 1
    count, load = draw(st.integers(max(4, least), 9)), draw(LOADS)
    rng = derive(draw(SEEDS), nemesis.name)
    intensity = draw(st.sampled_from(INTENSITIES))
    steps = nemesis.plan(rng, names(count), load, variant, intensity)
    return nemesis, variant, count, load, steps


@given(SEEDS, LOADS)
def test_faults_leave_time_for_recovery(seed: int, load: int) -> None:
    found = windows(derive(seed, "windows"), load)
    assert found
    first = min(max(2 * SECOND, load * 8 // 100), load // 4)
    # Times are rounded down to milliseconds.
    assert first - 1_000_000 <= found[0].at_ns <= first + SECOND
    assert found[-1].end_ns <= load - max(SECOND, load * 8 // 100)
    for window in found:
        assert window.duration_ns >= min(2 * SECOND, load // 3) - 1_000_000
        assert window.duration_ns <= 12 * SECOND
    for one, two in pairwise(found):
        assert 2 * SECOND - 2_000_000 <= two.at_ns - one.end_ns <= 4 * SECOND + 2_000_000


@given(SEEDS, LOADS, st.sampled_from(["calm", "brutal"]))
def test_faults_of_other_intensities_leave_time_for_recovery(
    seed: int, load: int, intensity: str
) -> None:
    found = windows(derive(seed, "windows"), load, intensity)
    assert found
    assert found[-1].end_ns <= load - max(SECOND, load * 8 // 100)
    for one, two in pairwise(found):
        gap = two.at_ns - one.end_ns
        if intensity == "calm":
            assert 4 * SECOND - 2_000_000 <= gap <= 16 * SECOND + 2_000_000
        else:
            assert SECOND // 10 - 2_000_000 <= gap <= 2 * SECOND + 2_000_000
            assert SECOND // 10 - 1_000_000 <= one.duration_ns <= 4 * SECOND


@pytest.mark.parametrize(
    ("intensity", "low", "high"), [("calm", 3, 6), ("normal", 5, 8), ("brutal", 20, 60)]
)
def test_a_minute_has_several_faults(intensity: str, low: int, high: int) -> None:
    counts = {len(windows(derive(seed, "windows"), 60 * SECOND, intensity)) for seed in range(50)}
    assert low <= min(counts)
    assert max(counts) <= high


def test_an_unknown_intensity() -> None:
    with pytest.raises(UsageError, match="known: calm, normal, brutal"):
        windows(derive(1, "windows"), 60 * SECOND, "cruel")


@given(plans())
def test_faults_of_one_nemesis_do_not_overlap(
    case: tuple[Nemesis, str | None, int, int, tuple[FaultStep, ...]],
) -> None:
    nemesis, _, _, load, steps = case
    assert steps
    assert len({step.id for step in steps}) == len(steps)
    end = 0
    for step in steps:
        assert step.fault.kind == nemesis.name
        assert end < step.at_ns < load
        assert step.duration_ns > 0
        end = step.at_ns + step.duration_ns
    assert end < load


@given(SEEDS)
def test_ids_of_faults_are_unique(seed: int) -> None:
    ids = [
        step.id
        for family in FAMILIES
        for step in family().plan(derive(seed, "any"), names(5), 60 * SECOND, None)
    ]
    assert len(set(ids)) == len(ids)


@given(plans())
def test_a_stored_plan_is_read_unchanged(
    case: tuple[Nemesis, str | None, int, int, tuple[FaultStep, ...]],
) -> None:
    nemesis, _, _, _, steps = case
    for step in steps:
        read = decode(FaultStep, json.loads(json.dumps(encode(step))), "plan.json")
        assert dict(read.fault.params) == dict(step.fault.params)
        assert read.at_ns == step.at_ns
        nemesis.fault(read.fault)
        for value in step.fault.params.values():
            assert freeze(thaw(value)) == value


@given(st.sampled_from([Partition, Kill, Pause]), st.integers(4, 9), SEEDS)
def test_every_second_fault_hits_the_leader(
    family: Callable[[], Nemesis], count: int, seed: int
) -> None:
    steps = family().plan(derive(seed, "any"), names(count), 60 * SECOND, None)
    hits_leader = [_for_leader(step) for step in steps]
    assert hits_leader == [place % 2 == 0 for place in range(len(steps))]


def _for_leader(step: FaultStep) -> bool:
    shape = step.fault.params.get("shape")
    return (
        SHAPES[shape].every_second
        if isinstance(shape, str)
        else step.fault.params["who"] == "leader"
    )


@given(SEEDS, st.integers(2, 9))
def test_killed_majorities_return_node_by_node(seed: int, count: int) -> None:
    for variant in ("majority", "all"):
        for step in Kill().plan(derive(seed, "kill"), names(count), 60 * SECOND, variant):
            gap = step.fault.params["gap_ms"]
            assert isinstance(gap, int)
            assert gap >= 100
    window = next(iter(windows(derive(seed, "kill"), 60 * SECOND)))
    assert window.duration_ns >= step.duration_ns
    assert majority(count) * 2 > count


@pytest.mark.parametrize("family", FAMILIES)
def test_a_load_that_is_too_short(family: Callable[[], Nemesis]) -> None:
    with pytest.raises(UsageError, match="--time-limit 3 is too short for a fault: give 4 s"):
        family().plan(derive(1, "any"), names(5), 3 * SECOND, None)


@pytest.mark.parametrize("family", FAMILIES)
def test_every_variant_can_be_planned(
    family: Callable[[], Nemesis],
) -> None:
    nemesis = family()
    for variant, meaning in nemesis.variants.items():
        assert meaning
        for count in range(1, 10):
            try:
                steps = nemesis.plan(derive(1, "any"), names(count), 8 * SECOND, variant)
            except UsageError as error:
                assert count < (5 if variant == "swizzle" else 4)
                assert f"not {count}" in str(error) or "at least 2 nodes" in str(error)
            else:
                assert len(steps) >= 1


DUMP = """
import json, sys
from tests.property.schedules import everything
json.dump(everything(), sys.stdout)
"""


@pytest.mark.soak
def test_the_same_seed_gives_the_same_plan_under_any_hash_seed() -> None:
    outputs = set()
    for hash_seed in ("0", "4242"):
        done = subprocess.run(
            [sys.executable, "-c", DUMP],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        )
        outputs.add(done.stdout)
    assert len(outputs) == 1
    assert json.loads(outputs.pop()) == json.loads(json.dumps(everything()))
