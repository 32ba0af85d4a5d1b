"""Tests which repetitions of a simulated walk count as a pass."""

from dataclasses import replace

import pytest

from harness.debug.walk_plans import with_steps
from harness.debug.wanted import Judged, Shown, wanted_of
from harness.nemesis.walk.steps import CrashInWrites, Flood, Heal, Miss, Remove, Stop
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare_again
from tests.support.marks import every
from tests.support.walks import hop, numbered, walked

OPTIONS = {"rate": 30, "recovery_timeout": 3}
STEPS = [hop(1, 2, tail=3, limit_ms=1500), Heal(), Stop(nodes=(0, 1, 2), way="power"), Heal()]


@pytest.fixture(scope="module")
def failed(tmp_path_factory):
    return walked(tmp_path_factory.mktemp("failed"), STEPS, bug="log-not-fsynced", **OPTIONS)


def again(failed, out, steps=None, rounds=1, **changes):
    plan = plan_of(failed)
    plan = with_steps(plan, "WK1", numbered(steps or STEPS), rounds)
    plan = replace(plan, spec=replace(plan.spec, bugs=(), **changes))
    return wanted_of(failed).judge(run_quietly(prepare_again(plan), out))


def test_a_fix_passes_in_each_round(failed, tmp_path):
    assert again(failed, tmp_path, rounds=3) == Judged(Shown.PASSED, 3)


def test_a_later_failover_does_not_count(failed, tmp_path):
    judged = again(failed, tmp_path, election_timeout_ms=(100, 20_000, 20_000))
    assert judged == Judged(Shown.UNCLEAR, 0, "in step 1, the majority did not serve")


@pytest.mark.parametrize(
    ("step", "shortfall"),
    every(
        3,
        [
            (CrashInWrites(nodes=(1,), way="kill", point=10**6, writers=1), "its crash point"),
            (Flood(writes=10**6), "too few writes"),
            (Miss(nodes=(5,), way="hold"), "its situation had not arisen"),
        ],
    ),
)
def test_a_step_that_misses_its_aim_is_named(failed, tmp_path, step, shortfall):
    judged = again(failed, tmp_path, [*STEPS[:2], step, Heal()])
    assert judged.shown is Shown.UNCLEAR
    assert judged.shortfall.startswith("in step 3") and shortfall in judged.shortfall


def test_a_hop_inside_a_change_of_the_members_must_serve_too(failed, tmp_path):
    removal = Remove(nodes=(1,), way="remove", hops=(hop(1, 2, limit_ms=1),))
    judged = again(failed, tmp_path, [removal, Heal()])
    assert judged == Judged(Shown.UNCLEAR, 0, "in step 1, the majority did not serve")


def test_an_aim_that_the_failed_run_has_missed_too_is_not_required(tmp_path):
    steps = [hop(1, 2, limit_ms=1), *STEPS[1:]]
    failed = walked(tmp_path, steps, bug="log-not-fsynced", failover="off", **OPTIONS)
    assert wanted_of(failed).course.misses == ((1, "the majority did not serve"),)
    assert again(failed, tmp_path, steps).shown is Shown.PASSED
