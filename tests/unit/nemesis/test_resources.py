"""Tests the faults that limit the resources of servers."""

from __future__ import annotations

import random

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultSpec
from harness.core.units import SECOND
from harness.core.values import Record, Value
from harness.nemesis.resources import Resources
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def params(how: str, who: str = "one") -> dict[str, Value]:
    amounts = {"cpu": {"percent": 2}, "memory": {"kbytes": 99}, "io": {"kbytes_per_s": 64}}
    return {"how": how, "who": who, "order": ORDER, "gap_ms": 0, **amounts.get(how, {})}


def inject(how: str, cluster: FakeCluster, who: str = "one") -> Course:
    target = FakeTarget(cluster, crowned="n2")
    return run(course(Resources(), params(how, who), cluster, target))


@pytest.mark.parametrize(
    ("how", "who", "words", "proof"),
    [
        ("cpu", "leader", "n2 cpu 2 % (leader was n2)", "throttled periods of 100 ms: "),
        ("memory", "minority", "n3 n1 memory +99 kB (minority)", "refused memory requests: "),
        ("files", "one", "n3 no more files", "processes without a free descriptor: "),
        ("io", "one", "n3 disk limited to 64 kB/s", "delayed disk requests: "),
    ],
)
def test_it_takes_effect_and_is_undone(how: str, who: str, words: str, proof: str) -> None:
    cluster = FakeCluster()
    done = inject(how, cluster, who)
    assert done.resolved.words == words
    assert done.effect.holds, done.effect.words
    assert proof in done.effect.words
    assert done.undone.words == ("the disks work again" if how == "io" else "no limits")
    assert done.undone.holds
    assert cluster.is_whole()


@pytest.mark.parametrize("how", ["cpu", "memory", "files"])
def test_a_server_that_does_not_reach_its_limit(how: str) -> None:
    cluster = FakeCluster()
    cluster.resources.plenty = True
    done = inject(how, cluster)
    assert not done.effect.holds
    assert done.effect.figures == {"met": Record((("n3", 0),)), "gone": ()}
    assert cluster.is_whole()


def test_a_server_that_the_kernel_kills() -> None:
    cluster = FakeCluster()
    cluster.resources.fatal = True
    done = inject("memory", cluster)
    assert done.effect.holds
    assert done.effect.figures["gone"] == ("n3",)
    assert done.undone.holds
    assert done.undone.figures["started"] == ("n3",)
    assert cluster.is_whole()


def test_a_limit_that_cannot_be_lifted() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        where = context(cluster)
        fault = Resources().fault(FaultSpec("resources", params("cpu")))
        await fault.begin(where)
        cluster.resources.broken = {"limit"}
        undone = await fault.end(where)
        assert not undone.holds
        assert undone.words == "n3: limit is broken"

    run(story())


def test_nodes_without_resource_limits() -> None:
    cluster = FakeCluster()
    del cluster.resources

    async def story() -> None:
        fault = Resources().fault(FaultSpec("resources", params("cpu")))
        with pytest.raises(EnvironmentFailure, match="resource limits are not possible"):
            await fault.begin(context(cluster))

    run(story())


@pytest.mark.parametrize("how", [None, *Resources.variants])
@pytest.mark.parametrize("nodes", [1, 3, 5])
def test_planned_parameters_are_valid(how: str | None, nodes: int) -> None:
    steps = Resources().plan(random.Random(3), ORDER[:nodes], 60 * SECOND, how)
    assert len(steps) >= 3
    for step in steps:
        Resources().fault(step.fault)


def test_invalid_plans_and_parameters() -> None:
    with pytest.raises(UsageError, match="known: cpu, memory, files"):
        Resources().plan(random.Random(1), ORDER, 60 * SECOND, "gpu")
    with pytest.raises(UsageError, match="Invalid enum value 'gpu'"):
        Resources().fault(FaultSpec("resources", params("gpu")))
    with pytest.raises(UsageError, match=r"got `null` - at `\$.percent`"):
        Resources().fault(FaultSpec("resources", {**params("cpu"), "percent": None}))
