"""Tests faults that restart servers: cleanly, one by one, in a crash loop, or after a delay."""

from __future__ import annotations

import asyncio
import random

import pytest

from harness.core.errors import UsageError
from harness.core.faults import FaultSpec
from harness.core.protocols import FaultContext
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.restart import Restart
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def params(how: str, who: str = "one") -> dict[str, Value]:
    times: dict[str, Value] = {"lives_ms": (200, 50)} if how == "crash-loop" else {}
    return {"how": how, "who": who, "order": ORDER, "gap_ms": 10, **times}


def inject(how: str, cluster: FakeCluster, who: str = "one") -> Course:
    return run(course(Restart(), params(how, who), cluster, FakeTarget(cluster, crowned="n2")))


def starts(cluster: FakeCluster) -> dict[str, int]:
    return {node: state.starts for node, state in cluster.processes.states.items()}


@pytest.mark.parametrize(
    ("how", "who", "words", "proof", "restarted"),
    [
        ("orderly", "leader", "n2 SIGTERM (leader was n2)", "n2 stayed down", {"n2"}),
        ("rolling", "all", "n3 n1 n2 n5 n4 SIGTERM in turn", "restarted in turn: n3", set(ORDER)),
        (
            "rolling-kill",
            "all",
            "n3 n1 n2 n5 n4 SIGKILL in turn",
            "restarted in turn: n3",
            set(ORDER),
        ),
        ("crash-loop", "one", "n3 crash loop", "killed after a restart: ", {"n3"}),
        ("late", "all", "n3 n1 n2 n5 n4 SIGKILL (all), n4 starts late", "n4", set(ORDER)),
    ],
)
def test_it_takes_effect_and_is_undone(
    how: str, who: str, words: str, proof: str, restarted: set[str]
) -> None:
    cluster = FakeCluster()
    before = starts(cluster)
    course = inject(how, cluster, who)
    assert course.resolved.words == words
    assert course.effect.holds, course.effect.words
    assert proof in course.effect.words
    assert course.undone.holds, course.undone.words
    assert cluster.is_whole()
    assert {node for node, count in starts(cluster).items() if count > before[node]} == restarted


def test_a_server_that_ignores_sigterm() -> None:
    cluster = FakeCluster()
    cluster.processes.stubborn.add("n3")
    course = inject("orderly", cluster)
    assert course.effect.holds
    assert course.effect.figures["killed"] == ("n3",)


def test_a_crash_loop_without_restarts() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Restart().fault(FaultSpec("restart", params("crash-loop")))
        where = context(cluster)
        await fault.begin(where)
        cluster.processes.broken = {"start"}
        with pytest.raises(OSError, match="start is broken"):
            await fault.prove(where)
        cluster.processes.broken = set()
        assert (await fault.end(where)).holds

    run(story())
    assert cluster.is_whole()


def test_a_rolling_restart_skips_servers_that_are_down() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        where = context(cluster)
        where.claims.of("down").take("K1", ("n1",))
        fault = Restart().fault(FaultSpec("restart", params("rolling-kill", "all")))
        await fault.begin(where)
        effect = await fault.prove(where)
        assert effect.holds
        assert effect.figures["spared"] == ("n1",)
        assert (await fault.end(where)).holds

    run(story())


def test_a_rolling_restart_waits_if_all_servers_are_down() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        where = context(cluster)
        where.claims.of("down").take("K1", ORDER)
        fault = Restart().fault(FaultSpec("restart", params("rolling-kill", "all")))
        await fault.begin(where)
        await asyncio.sleep(0.1)
        where.claims.of("down").release("K1", ("n3",))
        effect = await fault.prove(where)
        assert effect.holds
        assert effect.words.startswith("restarted in turn: n3")
        assert effect.words.endswith("skipped, because down or paused: n1 n2 n5 n4")
        assert (await fault.end(where)).holds

    run(story())


def test_a_rolling_restart_that_ends_early_leaves_no_server_down() -> None:
    cluster = FakeCluster()

    async def story(steps: int) -> None:
        where: FaultContext = context(cluster)
        fault = Restart().fault(FaultSpec("restart", params("rolling", "all")))
        await fault.begin(where)
        await asyncio.sleep(steps * 0.003)
        assert (await fault.end(where)).holds

    for steps in range(12):
        run(story(steps))
        assert cluster.is_whole()


def test_a_rolling_restart_of_a_server_that_cannot_be_killed() -> None:
    cluster = FakeCluster()
    cluster.processes.immortal.add("n1")
    course = inject("rolling-kill", cluster, "all")
    assert not course.effect.holds
    assert course.effect.words == "not restarted: n1: still runs"


@pytest.mark.parametrize("how", [None, *Restart.variants])
def test_planned_parameters_are_valid(how: str | None) -> None:
    steps = Restart().plan(random.Random(3), ORDER, 60 * SECOND, how)
    assert len(steps) >= 3
    for step in steps:
        Restart().fault(step.fault)
        assert how in (None, step.fault.params["how"])
    assert steps == Restart().plan(random.Random(3), ORDER, 60 * SECOND, how)


def test_invalid_plans_and_parameters() -> None:
    with pytest.raises(UsageError, match="unknown restart: 'soft'"):
        Restart().plan(random.Random(1), ORDER, 60 * SECOND, "soft")
    with pytest.raises(UsageError, match="Invalid enum value 'soft'"):
        Restart().fault(FaultSpec("restart", params("soft")))
