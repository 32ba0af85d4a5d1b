"""Tests the nemesis ``late``, which holds packets back and delivers them later in order."""

from __future__ import annotations

import asyncio
import random
from typing import cast

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultSpec
from harness.core.util.reference_counts import NO_NEW_CALLS
from harness.nemesis.network.delayed_packets import DelayedPackets
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

NODES = ("n1", "n2", "n3")


def planned(seed: int = 1) -> FaultSpec:
    return DelayedPackets().plan(random.Random(seed), NODES, 60 * 10**9, None)[0].fault


def inject(cluster: FakeCluster) -> Course:
    target = FakeTarget(cluster, crowned="n2")
    return run(course(DelayedPackets(), dict(planned().params), cluster, target, lasts_s=7.0))


def test_all_held_packets_arrive() -> None:
    cluster = FakeCluster(NODES)
    done = inject(cluster)
    assert done.effect.holds, done.effect.words
    assert done.effect.words.endswith("old and new leaders: n2 → n2, n2 → n2")
    links = cast(tuple[tuple[str, str, int, int], ...], done.effect.figures["links"])
    held = {(source, to) for source, to, count, _ in links if count}
    assert held == {("n1", "n2"), ("n3", "n2"), ("n2", "n1"), ("n2", "n3")}
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


@pytest.mark.parametrize(
    ("knob", "words"),
    [("ignores_requests", "no packet was held"), ("swallows", "packets did not arrive")],
)
def test_a_network_that_loses_or_does_not_hold_packets(knob: str, words: str) -> None:
    cluster = FakeCluster(NODES)
    setattr(cluster.network, knob, True)
    done = inject(cluster)
    assert not done.effect.holds
    assert done.effect.words.endswith(words)


def test_clients_come_back_to_the_leader_while_it_is_held() -> None:
    cluster = FakeCluster(NODES)

    async def story() -> list[tuple[bool, bool]]:
        where = context(cluster, FakeTarget(cluster, crowned="n2"))
        fault = DelayedPackets().fault(planned())
        await fault.begin(where)
        seen: list[tuple[bool, bool]] = []
        for _ in range(700):
            holds = cluster.network.behaviour(("n1", "n2")).holds
            now = (holds, "n2" in cluster.claims.of(NO_NEW_CALLS).of_others(""))
            if seen[-1:] != [now]:
                seen.append(now)
            await asyncio.sleep(0.01)
        assert (await fault.end(where)).holds
        assert not cluster.claims.of(NO_NEW_CALLS).by_fault
        assert not cluster.claims.of("cut").by_fault
        assert cluster.is_whole()
        return seen

    free, left_alone, held, back = (False, False), (False, True), (True, True), (True, False)
    assert run(story())[:5] == [free, left_alone, held, back, free]


def test_there_is_no_leader() -> None:
    cluster = FakeCluster(NODES)

    async def story() -> None:
        where = context(cluster, FakeTarget(cluster, anarchy=True))
        fault = DelayedPackets().fault(planned())
        await fault.begin(where)
        with pytest.raises(EnvironmentFailure, match="there is no leader"):
            await fault.prove(where)
        assert (await fault.end(where)).holds
        assert cluster.is_whole()

    run(story())


def test_it_needs_three_nodes() -> None:
    with pytest.raises(UsageError, match="at least 3 nodes"):
        DelayedPackets().plan(random.Random(1), NODES[:2], 60 * 10**9, None)
