"""Tests partitions that change over time, reject packets, or cut off clients."""

from __future__ import annotations

import random

import pytest

from harness.core.errors import UsageError
from harness.core.faults import FaultSpec
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.network.partition import Partition
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import course

BY_NAME = [name for name, variant in Partition.variants.items() if variant.by_name]
ORDER = ("n3", "n1", "n2", "n5", "n4")
FLAPS: dict[str, Value] = {
    "shape": "leader",
    "order": ORDER,
    "way": "both",
    "cut_ms": (200, 90),
    "whole_ms": (100, 300),
}
SWIZZLE: dict[str, Value] = {
    "shape": "swizzle",
    "order": ("n2", "n4"),
    "back": ("n2", "n4"),
    "gap_ms": 100,
}


def cut_clients(who: str) -> dict[str, Value]:
    return {"shape": "clients", "order": ORDER, "who": who}


@pytest.mark.parametrize(
    ("params", "words", "proof"),
    [
        (FLAPS, "n2 | n3 n1 n5 n4 (leader was n2), flapping", "times"),
        (
            SWIZZLE,
            "n2 n4 cut off one by one (reconnected in the order n2 n4; leader was n2)",
            "no probe passed the 14 cut links",
        ),
        (cut_clients("one"), "clients | n3", "no node answers them"),
        (cut_clients("leader"), "clients | n2 (leader was n2)", "packets of clients dropped"),
        (cut_clients("minority"), "clients | n3 n1", "packets of clients dropped"),
        (
            {"shape": "one", "order": ORDER, "way": "both", "reject": True},
            "n3 | n1 n2 n5 n4 (leader was n2), answered with TCP resets",
            "packets dropped",
        ),
    ],
)
def test_it_takes_effect_and_is_undone(params: dict[str, Value], words: str, proof: str) -> None:
    cluster = FakeCluster()
    target = FakeTarget(cluster, crowned="n2")
    done = run(course(Partition(), params, cluster, target))
    assert done.resolved.words == words
    assert done.effect.holds, done.effect.words
    assert proof in done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


@pytest.mark.parametrize("params", [FLAPS, cut_clients("one")])
def test_links_that_are_not_cut(params: dict[str, Value]) -> None:
    cluster = FakeCluster()
    cluster.network.ignores_requests = True
    assert not run(course(Partition(), params, cluster)).effect.holds


def test_clients_that_stay_cut_off() -> None:
    cluster = FakeCluster()
    cluster.network.never_undoes = True
    done = run(course(Partition(), cut_clients("one"), cluster, FakeTarget(cluster)))
    assert done.effect.holds
    assert done.undone.words == "clients do not reach n3"
    assert not done.undone.holds


def test_a_swizzle_cuts_and_reconnects_one_by_one() -> None:
    cluster = FakeCluster()
    seen: list[tuple[bool, bool]] = []

    async def story() -> None:
        where = context(cluster, FakeTarget(cluster))
        real = cluster.network.cut

        async def cut(owner: str, drops: object, *, reject: bool = False) -> None:
            await real(owner, drops, reject=reject)  # type: ignore[arg-type]
            seen.append(tuple(cluster.network.is_cut((node, "n1")) for node in ("n2", "n4")))  # type: ignore[arg-type]

        cluster.network.cut = cut  # type: ignore[method-assign]
        fault = Partition().fault(FaultSpec("partition", SWIZZLE))
        await fault.begin(where)
        assert (await fault.end(where)).holds

    run(story())
    assert seen == [(True, False), (True, True), (False, True), (False, False)]


@pytest.mark.parametrize("variant", BY_NAME)
@pytest.mark.parametrize("nodes", [2, 3, 5])
def test_planned_parameters_are_valid(variant: str, nodes: int) -> None:
    if variant == "swizzle" and nodes < 5:
        with pytest.raises(UsageError, match="swizzle needs at least 5 nodes"):
            Partition().plan(random.Random(3), ORDER[:nodes], 60 * SECOND, variant)
        return
    steps = Partition().plan(random.Random(3), ORDER[:nodes], 60 * SECOND, variant)
    assert len(steps) >= 3
    for step in steps:
        Partition().fault(step.fault)


def test_some_variants_are_only_planned_by_name() -> None:
    steps = Partition().plan(random.Random(3), ORDER, 600 * SECOND, None)
    assert not {step.fault.params["shape"] for step in steps} & set(BY_NAME)


def test_invalid_parameters() -> None:
    with pytest.raises(UsageError, match="name the same nodes"):
        Partition().fault(FaultSpec("partition", {**SWIZZLE, "back": ("n2", "n1")}))
    with pytest.raises(UsageError, match="Invalid enum value 'some'"):
        Partition().fault(FaultSpec("partition", cut_clients("some")))
