"""Tests the nemesis ``churn``, which hits several leaders one after the other.

The tests check which leaders it hits, how it proves the effect, and that all nodes run again at the
end.
"""

from __future__ import annotations

import asyncio
from typing import Literal

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultSpec
from harness.core.units import SECOND
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.nemesis.churn import Churn
from harness.nemesis.selectors import majority
from tests.support.fakes import CountingNetwork, FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

How = Literal["cut", "kill"]


def planned(
    how: str, delays_ms: tuple[int, ...] = (0, 3, 50), gap_ms: int = 0, down: int = 3
) -> dict[str, Value]:
    back = tuple(reversed(range(len(delays_ms))))
    return {"how": how, "down": down, "delays_ms": delays_ms, "back": back, "gap_ms": gap_ms}


def churn(how: str, cluster: FakeCluster, target: FakeTarget | None = None) -> Course:
    return run(course(Churn(), planned(how), cluster, target))


@pytest.mark.parametrize("how", ["cut", "kill"])
def test_each_leader_is_hit_in_turn_and_all_return(how: How) -> None:
    cluster = FakeCluster()
    done = churn(how, cluster)
    assert done.resolved.data["nodes"] == ("n1", "n2", "n3")
    assert done.resolved.data["leader"] == "n1"
    verb = {"cut": "cut off", "kill": "SIGKILL"}[how]
    assert done.resolved.words == f"n1, then n2, then n3 {verb} when elected"
    assert done.effect.holds, done.effect.words
    assert done.effect.figures["falls"] == 3
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_it_ends_when_no_other_leader_is_elected() -> None:
    cluster = FakeCluster()
    done = churn("cut", cluster, FakeTarget(cluster, crowned="n4"))
    assert done.resolved.words == "n4 cut off when elected"
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_there_is_no_leader() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned("kill")))
        where = context(cluster, FakeTarget(cluster, anarchy=True))
        with pytest.raises(EnvironmentFailure, match="there was no leader"):
            await fault.begin(where)
        assert (await fault.end(where)).holds
        assert cluster.is_whole()

    run(story())


def test_one_hit_without_an_effect_is_reported() -> None:
    """One cut has no effect, because the fake network lets packets pass from n5 to n2."""
    cluster = FakeCluster()
    cluster.network.leaks = {("n5", "n2")}
    done = churn("cut", cluster)
    assert done.resolved.data["nodes"] == ("n1", "n2", "n3")
    assert not done.effect.holds
    assert done.effect.words == "n2: packets still pass n5→n2"
    assert done.undone.holds


def test_a_leader_that_cannot_be_killed() -> None:
    cluster = FakeCluster()
    cluster.processes.immortal = {"n2"}

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned("kill")))
        with pytest.raises(EnvironmentFailure, match="n2 still runs"):
            await fault.begin(context(cluster))
        assert (await fault.end(context(cluster))).holds
        assert cluster.is_whole()

    run(story())


def test_a_server_that_restarts_too_early() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned("kill")))
        where = context(cluster)
        await fault.begin(where)
        await cluster.processes.start("n2")
        effect = await fault.prove(where)
        assert not effect.holds
        assert effect.words == "n2: n2 restarted before the fault ended"
        assert (await fault.end(where)).holds

    run(story())


def test_a_leader_that_another_fault_kills_first() -> None:
    """The leader n1 is killed while ``churn`` still waits before hitting it.

    So ``churn`` hits the next leaders.
    """
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned("kill", (200, 0))))
        where = context(cluster)
        begun = asyncio.create_task(fault.begin(where))
        await asyncio.sleep(0.1)
        await cluster.processes.kill("n1")
        assert (await begun).data["nodes"] == ("n2", "n3")
        assert (await fault.prove(where)).holds
        assert (await fault.end(where)).holds

    run(story())


def test_nodes_return_in_the_planned_order() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned("kill", gap_ms=500)))
        where = context(cluster)
        await fault.begin(where)
        ending = asyncio.create_task(fault.end(where))
        await asyncio.sleep(0.75)
        states = cluster.processes.states
        assert [node for node, now in states.items() if now.state == "gone"] == ["n1"]
        assert (await ending).holds
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize(("how", "broken"), [("kill", "start"), ("cut", "cut")])
def test_a_hit_that_cannot_be_undone_does_not_keep_the_others_down(how: How, broken: str) -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", planned(how)))
        where = context(cluster)
        await fault.begin(where)
        (cluster.processes if how == "kill" else cluster.network).broken = {broken}
        failed = await fault.end(where)
        assert not failed.holds
        assert all(f"{node}: " in failed.words for node in ("n1", "n2", "n3"))
        (cluster.processes if how == "kill" else cluster.network).broken = set()
        assert (await fault.end(where)).holds
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize("how", ["cut", "kill"])
def test_the_first_leader_returns_and_is_hit_again(how: How) -> None:
    cluster = FakeCluster(("n1", "n2", "n3"))
    done = run(course(Churn(), planned(how, (0, 3, 0, 9, 1), down=2), cluster))
    nodes = done.resolved.data["nodes"]
    assert isinstance(nodes, tuple) and len(nodes) == 5
    assert nodes[:2] == ("n1", "n2")
    assert {"n1", "n2"} <= set(nodes[2:])
    assert "; returned before the end: n1, n2, " in done.resolved.words
    assert done.effect.holds, done.effect.words
    assert done.effect.figures["falls"] == 5
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_a_cut_that_dropped_no_packets() -> None:
    cluster = FakeCluster(("n1", "n2", "n3"))
    cluster.network.idle = True
    done = run(course(Churn(), planned("cut", (0, 0, 0), down=2), cluster))
    assert not done.effect.holds
    assert "n1: the partition dropped no packets" in done.effect.words
    assert done.undone.holds


def test_the_number_of_hits_is_limited_by_time() -> None:
    cluster = FakeCluster(("n1", "n2", "n3"))
    done = run(course(Churn(), planned("kill", (2900,) * 6, down=2), cluster))
    assert len(str(done.resolved.data["nodes"]).split(",")) < 6
    assert done.effect.holds and done.undone.holds


@pytest.mark.parametrize("count", [3, 4, 5, 9])
def test_at_most_a_majority_is_down(count: int) -> None:
    nodes = tuple(f"n{number}" for number in range(1, count + 1))
    seen = set()
    for seed in range(20):
        for step in Churn().plan(derive(seed, "churn"), nodes, 60 * SECOND, None):
            delays, down = step.fault.params["delays_ms"], step.fault.params["down"]
            assert isinstance(delays, tuple) and isinstance(down, int)
            assert 1 <= down <= majority(count)
            assert down <= len(delays) <= 6
            assert all(isinstance(delay, int) and 0 <= delay <= 400 for delay in delays)
            seen.add((step.fault.params["how"], down < len(delays)))
    assert seen == {(how, rolling) for how in ("cut", "kill") for rolling in (False, True)}


# -- between two messages -----------------------------------------------------------------------


def between(
    messages: tuple[int, ...] = (3, 0, 2), how: str = "cut", down: int = 2
) -> dict[str, Value]:
    back = tuple(range(len(messages)))
    hows = (how,) * len(messages)
    return {"hows": hows, "down": down, "messages": messages, "back": back, "gap_ms": 0}


def message_cluster(nodes: tuple[str, ...] = ("n1", "n2", "n3")) -> tuple[FakeCluster, FakeTarget]:
    cluster = FakeCluster(nodes)
    target = FakeTarget(cluster)
    cluster.network = CountingNetwork(nodes=nodes, leader=target.leader)
    return cluster, target


@pytest.mark.parametrize("how", ["cut", "kill"])
def test_leaders_are_hit_between_messages_and_the_previous_one_returns(how: How) -> None:
    cluster, target = message_cluster()
    done = run(course(Churn(), between(how=how), cluster, target))
    assert isinstance(cluster.network, CountingNetwork)
    assert cluster.network.asked == [
        (("n1", "n2", "n3"), 3),
        (("n2", "n3"), 0),
        (("n1", "n3"), 2),
    ]
    verb = {"cut": "cut off", "kill": "SIGKILL"}[how]
    # A killed node needs a moment to restart.
    last = {"cut": "n1", "kill": "n3"}[how]
    assert done.resolved.words == (
        f"n1 {verb} after 3, then n2 {verb} after 0, then {last} {verb} after 2 messages as "
        "leader; returned before the end: n1, n2"
    )
    assert done.resolved.data["messages"] == (3, 0, 2)
    assert done.resolved.data["hows"] == (how,) * 3
    assert done.effect.holds, done.effect.words
    assert done.effect.figures["falls"] == 3
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_hits_between_messages_end_without_a_leader() -> None:
    cluster, target = message_cluster()
    cluster.network.patient = 1  # type: ignore[attr-defined]
    done = run(course(Churn(), between(), cluster, target))
    assert done.resolved.words == "n1 cut off after 3 messages as leader"
    assert done.effect.holds and done.undone.holds
    assert cluster.is_whole()


def test_a_failed_hit_between_messages_leaves_no_cut() -> None:
    cluster, target = message_cluster()
    cluster.processes.immortal = {"n1"}

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", between(how="kill")))
        where = context(cluster, target)
        with pytest.raises(EnvironmentFailure, match="n1 still runs"):
            await fault.begin(where)
        assert cluster.network.cuts == {}
        assert (await fault.end(where)).holds
        assert cluster.is_whole()

    run(story())


def test_a_network_without_messages() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Churn().fault(FaultSpec("churn", between()))
        with pytest.raises(EnvironmentFailure, match="use churn:cut or churn:kill"):
            await fault.begin(context(cluster))
        assert (await fault.end(context(cluster))).holds

    run(story())


@pytest.mark.parametrize("count", [3, 4, 5, 9])
def test_planned_hits_between_messages(count: int) -> None:
    nodes = tuple(f"n{number}" for number in range(1, count + 1))
    seen: set[object] = set()
    for seed in range(20):
        for step in Churn().plan(derive(seed, "churn"), nodes, 60 * SECOND, "message"):
            Churn().fault(step.fault)
            drawn = step.fault.params
            messages, hows, down = drawn["messages"], drawn["hows"], drawn["down"]
            assert isinstance(messages, tuple) and isinstance(hows, tuple)
            assert isinstance(down, int) and 1 <= down <= majority(count)
            assert len(messages) == len(hows) <= 6
            seen.update(messages)
            seen.update(hows)
    assert {0, 1, 2, 3, "cut", "kill"} <= seen


def test_hits_between_messages_are_only_planned_by_name() -> None:
    plan = Churn().plan(derive(1, "churn"), ("n1", "n2", "n3"), 60 * SECOND, None)
    assert all("messages" not in step.fault.params for step in plan)


def test_invalid_plans_and_parameters() -> None:
    rng, minute = derive(1, "churn"), 60 * SECOND
    with pytest.raises(UsageError, match="churn needs at least 3 nodes, not 2"):
        Churn().plan(rng, ("n1", "n2"), minute, None)
    with pytest.raises(UsageError, match="known: cut, kill, message"):
        Churn().plan(rng, ("n1", "n2", "n3"), minute, "push")
    with pytest.raises(UsageError, match="Invalid enum value 'push'"):
        Churn().fault(FaultSpec("churn", planned("push")))
    with pytest.raises(UsageError, match="do not fit"):
        Churn().fault(FaultSpec("churn", planned("cut", down=0)))
    for back in ((0, 0, 1), (0, 1), (1, 2, 3)):
        with pytest.raises(UsageError, match="do not fit"):
            Churn().fault(FaultSpec("churn", {**planned("cut"), "back": back}))
    with pytest.raises(UsageError, match="Invalid enum value 'push'"):
        Churn().fault(FaultSpec("churn", between(how="push")))
    with pytest.raises(UsageError, match="do not fit"):
        Churn().fault(FaultSpec("churn", {**between(), "hows": ("cut",)}))
    with pytest.raises(UsageError, match="do not fit"):
        Churn().fault(FaultSpec("churn", {**between(), "back": (0, 1)}))
