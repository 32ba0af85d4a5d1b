"""Tests which links partitions cut.

Also tests that a partition reports links that it could not cut or could not restore.
"""

from __future__ import annotations

import asyncio
import random
from dataclasses import replace
from typing import cast

import pytest

from harness.core.cluster import LinkBehaviour
from harness.core.errors import UsageError
from harness.core.faults import FaultSpec
from harness.core.protocols import Target
from harness.core.values import Record, Value
from harness.nemesis.network.partition import Partition
from harness.nemesis.selectors import DOWN
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def cut(
    shape: str, cluster: FakeCluster, target: FakeTarget | None = None, way: str = "both"
) -> Course:
    params: dict[str, Value] = {"shape": shape, "order": ORDER, "way": way}
    return run(course(Partition(), params, cluster, target))


def drops(done: Course) -> dict[str, Value]:
    found = done.resolved.data["drops"]
    assert isinstance(found, Record)
    return dict(found.items)


def test_the_leader_is_cut_off_and_reconnected() -> None:
    cluster = FakeCluster()
    done = cut("leader", cluster, FakeTarget(cluster, crowned="n2"))
    assert done.resolved.data["leader"] == "n2"
    assert done.resolved.data["groups"] == (("n2",), ("n3", "n1", "n5", "n4"))
    assert drops(done) == {
        "n1": ("n2",),
        "n2": ("n1", "n3", "n4", "n5"),
        "n3": ("n2",),
        "n4": ("n2",),
        "n5": ("n2",),
    }
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


def test_a_one_way_partition() -> None:
    cluster = FakeCluster()
    done = cut("one-way-leader", cluster, FakeTarget(cluster, crowned="n2"), way="out")
    assert done.resolved.words == ("n2 | n3 n1 n5 n4 (one way: n2 cannot send; leader was n2)")
    assert drops(done) == dict.fromkeys(("n1", "n3", "n4", "n5"), ("n2",))
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words


def test_the_leader_is_only_recorded_if_the_shape_needs_it() -> None:
    cluster = FakeCluster()
    done = cut("halves", cluster, FakeTarget(cluster, crowned="n2"))
    assert done.resolved.words == "n3 n1 | n2 n5 n4 (leader was n2)"
    assert "leader" not in done.resolved.data


def test_there_is_no_leader() -> None:
    """The fault waits for a leader for a while. Then it isolates the first node in ``order``.

    The record of the fault says that there was no leader.
    """
    cluster = FakeCluster()
    done = cut("leader", cluster, FakeTarget(cluster, anarchy=True))
    assert done.resolved.data["leader"] is None
    assert done.resolved.words == "n3 | n1 n2 n5 n4"
    assert done.effect.holds


def test_the_leader_is_never_the_bridge() -> None:
    cluster = FakeCluster()
    done = cut("bridge", cluster, FakeTarget(cluster, crowned="n4"))
    assert done.resolved.words == "n4 n3 | n1 n2 (n5 reaches both; leader was n4)"
    assert "leader" not in done.resolved.data


def test_a_leader_that_is_elected_while_the_fault_waits() -> None:
    cluster = FakeCluster()
    target = FakeTarget(cluster, anarchy=True)

    async def story() -> Course:
        async def elect() -> None:
            await asyncio.sleep(1.5)
            target.anarchy, target.crowned = False, "n5"

        election = asyncio.create_task(elect())
        params: dict[str, Value] = {"shape": "leader", "order": ORDER, "way": "both"}
        done = await course(Partition(), params, cluster, target)
        await election
        return done

    assert run(story()).resolved.data["leader"] == "n5"


def test_links_that_are_not_cut() -> None:
    cluster = FakeCluster()
    cluster.network.ignores_requests = True
    done = cut("one", cluster)
    assert not done.effect.holds
    assert done.effect.figures["links_leaking"] == done.effect.figures["links_cut"] == 8
    assert done.undone.holds


def test_one_link_that_is_not_cut() -> None:
    cluster = FakeCluster()
    cluster.network.leaks = {("n1", "n3")}
    done = cut("one", cluster)
    assert not done.effect.holds
    assert done.effect.words == "packets still pass n1→n3"


def test_a_link_that_should_not_be_cut() -> None:
    cluster = FakeCluster()
    cluster.network.dead = {("n5", "n4")}
    done = cut("one", cluster)
    assert not done.effect.holds
    assert done.effect.words == "links outside the partition are cut: n5→n4"
    # A container that another fault killed has no network, so its links are not checked.
    cluster.claims.of(DOWN).take("K1", ["n4"])
    done = cut("one", cluster)
    assert done.effect.holds, done.effect.words


def test_a_system_that_sends_no_packets() -> None:
    """All links are cut, but this has no effect, because the nodes send no packets."""
    cluster = FakeCluster()
    cluster.network.idle = True
    done = cut("one", cluster)
    assert not done.effect.holds
    figures = done.effect.figures
    assert figures["dropped"] == figures["links_leaking"] == figures["links_dead_beside"] == 0


def test_a_partition_that_does_not_heal() -> None:
    cluster = FakeCluster()
    cluster.network.never_undoes = True
    done = cut("one", cluster)
    assert done.effect.holds
    assert not done.undone.holds
    assert "no packet passes" in done.undone.words


def test_lossy_links_do_not_affect_the_checks() -> None:
    cluster = FakeCluster()

    async def story() -> Course:

        some = {link: LinkBehaviour(loss=0.3) for link in cluster.network.links()}
        await cluster.network.shape("other", some)
        params: dict[str, Value] = {"shape": "halves", "order": ORDER, "way": "both"}
        return await course(Partition(), params, cluster)

    done = run(story())
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words


def test_ending_one_partition_does_not_heal_the_other() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        nemesis = Partition()
        first = nemesis.fault(
            FaultSpec("partition", {"shape": "one", "order": ORDER, "way": "both"})
        )
        other = ("n1", "n3", "n2", "n4", "n5")
        second = nemesis.fault(
            FaultSpec("partition", {"shape": "one", "order": other, "way": "both"})
        )
        one, two = context(cluster, name="P1"), context(cluster, name="P2")
        await first.begin(one)
        await asyncio.sleep(1)
        await second.begin(two)
        await asyncio.sleep(1)
        proofs = [await first.prove(one), await second.prove(two)]
        undone = await first.end(one)
        assert cluster.network.is_cut(("n1", "n3"))
        assert not cluster.network.is_cut(("n3", "n2"))
        await asyncio.sleep(1)
        late = await second.prove(two)
        rest = await second.end(two)
        for proof in (*proofs, undone, late, rest):
            assert proof.holds, proof.words
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize("broken", ["dropped", "cut"])
def test_a_failed_injection_is_undone(broken: str) -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Partition().fault(
            FaultSpec("partition", {"shape": "one", "order": ORDER, "way": "both"})
        )
        cluster.network.broken = {broken}
        with pytest.raises(OSError, match="broken"):
            await fault.begin(context(cluster))
        cluster.network.broken = set()
        undone = await fault.end(context(cluster))
        assert undone.holds, undone.words
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize(
    ("params", "complaint"),
    [
        ({"order": ORDER}, "missing required field `shape`"),
        ({"shape": "sphere", "order": ORDER}, "unknown shape 'sphere'"),
        ({"shape": "one", "order": "n1"}, r"Expected `array`, got `str` - at `\$.order`"),
        ({"shape": "one", "order": ORDER, "way": "up"}, r"Invalid enum value 'up' - at `\$.way`"),
        (
            {"shape": "random", "order": ORDER, "links": ("n1",)},
            r"Expected `array`, got `str` - at `\$.links",
        ),
    ],
)
def test_invalid_parameters(params: dict[str, Value], complaint: str) -> None:
    with pytest.raises(UsageError, match=complaint):
        Partition().fault(FaultSpec("partition", params))


@pytest.mark.parametrize(
    ("shape", "nodes", "least"),
    [("one", 1, 2), ("bridge", 2, 3), ("majority-ring", 3, 4), ("one-way-majority-ring", 2, 3)],
)
def test_shapes_that_need_more_nodes(shape: str, nodes: int, least: int) -> None:
    names = tuple(f"n{number}" for number in range(nodes))
    with pytest.raises(UsageError, match=f"needs at least {least} nodes, not {nodes}"):
        Partition().plan(random.Random(1), names, 60 * 10**9, shape)


def star(centre: str) -> dict[tuple[str, str], int]:
    """The traffic of a leader whose followers do not talk to each other."""
    return {link: 40 for it in ORDER if it != centre for link in ((it, centre), (centre, it))}


@pytest.mark.parametrize("centre", ORDER)
def test_a_bridge_cuts_links_that_are_in_use(centre: str) -> None:
    """Only two nodes talk to each other, so the traffic does not show the leader."""
    after_election = {link: 2 for it in ORDER for link in star(it)}
    other = next(it for it in ORDER if it != centre)
    traffic = after_election | {(centre, other): 40, (other, centre): 40}
    where = replace(context(FakeCluster(), cast(Target, object())), traffic=traffic)
    fault = Partition().fault(FaultSpec("partition", {"shape": "bridge", "order": ORDER}))
    groups = cast(tuple[tuple[str, ...], ...], run(fault.begin(where)).data["groups"])
    assert [len({centre, other} & {*it}) for it in groups] == [1, 1]


@pytest.mark.parametrize("centre", ORDER)
def test_the_busiest_node_is_the_guess_for_the_leader(centre: str) -> None:
    where = context(FakeCluster(), cast(Target, object()), "P1")
    assert run(replace(where, traffic=star(centre)).leader()) == centre
    mesh = {link: count for it in ORDER for link, count in star(it).items()}
    assert run(replace(where, traffic=mesh).leader()) == run(where.leader()) == "n2"
