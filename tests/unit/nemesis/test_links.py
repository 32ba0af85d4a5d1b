"""Tests links that are slow, or that lose, duplicate, reorder, corrupt or limit packets."""

from __future__ import annotations

import asyncio
import random

import pytest

from harness.core.cluster import Link, LinkBehaviour
from harness.core.errors import UsageError
from harness.core.faults import FaultSpec
from harness.core.protocols import Nemesis
from harness.core.values import Value
from harness.nemesis.network.links import Bandwidth, Corrupt, Duplicate, Loss, Reorder
from harness.nemesis.network.slow import Slow
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def slow(where: str) -> dict[str, Value]:
    return {"where": where, "order": ORDER, "delay_ms": 50, "jitter_ms": 20}


def lossy(where: str) -> dict[str, Value]:
    return {"where": where, "order": ORDER, "percent": 20}


def inject(nemesis: Nemesis, params: dict[str, Value], cluster: FakeCluster) -> Course:
    return run(course(nemesis, params, cluster, FakeTarget(cluster, crowned="n2")))


@pytest.mark.parametrize(
    ("where", "words", "count"),
    [
        ("all", "all links 50±20 ms", 20),
        ("one", "n3 50±20 ms", 8),
        ("leader", "n2 50±20 ms (leader was n2)", 8),
        ("one-way", "n3 50±20 ms (only what it sends)", 4),
    ],
)
def test_slow(where: str, words: str, count: int) -> None:
    cluster = FakeCluster()
    seen: set[Link] = set()
    plain = cluster.network.shape

    async def shape(owner: str, links: dict[Link, object]) -> None:
        seen.update(links)
        await plain(owner, links)  # type: ignore[arg-type]

    cluster.network.shape = shape  # type: ignore[method-assign,assignment]
    done = inject(Slow(), slow(where), cluster)
    assert done.resolved.words == words
    assert done.resolved.data.get("leader") == ("n2" if where == "leader" else None)
    assert len(seen) == count
    assert done.effect.holds, done.effect.words
    assert "round trip 0.2 → " in done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


@pytest.mark.parametrize(
    ("where", "words"),
    [
        ("all", "all links 20 % lost"),
        ("one", "n3 20 % lost"),
        ("leader", "n2 20 % lost (leader was n2)"),
        ("one-way", "n3 20 % lost (only what it sends)"),
    ],
)
def test_loss(where: str, words: str) -> None:
    cluster = FakeCluster()
    done = inject(Loss(), lossy(where), cluster)
    assert done.resolved.words == words
    assert done.effect.holds, done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


@pytest.mark.parametrize(
    ("nemesis", "params", "words", "proof"),
    [
        (Duplicate(), {"percent": 20, "late_ms": 90}, "20 % duplicated, 90 ms later", "duplicated"),
        (Reorder(), {"percent": 20, "late_ms": 90}, "20 % reordered, 90 ms later", "reordered"),
        (Corrupt(), {"percent": 20}, "20 % corrupted", "corrupted"),
        (Bandwidth(), {"kbit_per_s": 64}, "64 kbit/s", "limited"),
    ],
)
def test_other_link_faults(
    nemesis: Nemesis, params: dict[str, Value], words: str, proof: str
) -> None:
    cluster = FakeCluster()
    done = inject(nemesis, {"where": "one", "order": ORDER, **params}, cluster)
    assert done.resolved.words == f"n3 {words}"
    assert done.effect.holds, done.effect.words
    assert done.effect.words.endswith(f" packets {proof}")
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


EVERY: list[tuple[Nemesis, dict[str, Value]]] = [
    (Slow(), slow("one")),
    (Loss(), lossy("one")),
    (Duplicate(), {**lossy("one"), "late_ms": 100}),
    (Reorder(), {**lossy("one"), "late_ms": 100}),
    (Corrupt(), lossy("one")),
    (Bandwidth(), {"where": "one", "order": ORDER, "kbit_per_s": 64}),
]


@pytest.mark.slow
@pytest.mark.parametrize(("nemesis", "params"), EVERY)
def test_links_that_do_not_change(nemesis: Nemesis, params: dict[str, Value], monkeypatch) -> None:
    monkeypatch.setattr("harness.nemesis.network.links.LEADER_WAIT_S", 0.3)
    cluster = FakeCluster()
    cluster.network.ignores_requests = True
    done = inject(nemesis, params, cluster)
    assert not done.effect.holds
    assert done.undone.holds


@pytest.mark.parametrize(("nemesis", "params"), EVERY)
def test_links_that_stay_changed(nemesis: Nemesis, params: dict[str, Value]) -> None:
    cluster = FakeCluster()
    cluster.network.never_undoes = True
    done = inject(nemesis, params, cluster)
    assert done.effect.holds, done.effect.words
    assert not done.undone.holds


def test_probes_are_sent_if_no_packet_is_lost() -> None:
    cluster = FakeCluster()
    cluster.network.idle = True
    done = inject(Loss(), lossy("one-way"), cluster)
    assert done.effect.holds, done.effect.words
    bursts = done.effect.figures["bursts"]
    assert isinstance(bursts, int)
    assert bursts > 0


@pytest.mark.parametrize("cut_at", ["before", "during", "after"])
def test_slow_links_that_are_cut_as_well(cut_at: str) -> None:
    """The round trip of a link cannot be measured while the link is cut.

    In this case, the counters of the links are enough to prove the effect.
    """
    cluster = FakeCluster()

    async def cut() -> None:
        drops = {node: frozenset(ORDER) - {node} for node in ORDER}
        await cluster.network.cut("P1", drops)

    async def story() -> None:
        fault = Slow().fault(FaultSpec("slow", slow("all")))
        where = context(cluster)
        if cut_at == "before":
            await cut()
        await fault.begin(where)
        await asyncio.sleep(1)
        if cut_at == "before":
            await cluster.network.cut("P1", {})
        if cut_at == "during":
            await cut()
        await asyncio.sleep(1)
        effect = await fault.prove(where)
        assert effect.holds, effect.words
        if cut_at == "after":
            await cut()
        undone = await fault.end(where)
        assert undone.holds, undone.words
        assert not cluster.network.shapes

    run(story())


@pytest.mark.parametrize(("nemesis", "params"), [(Slow(), slow("all")), (Loss(), lossy("all"))])
def test_ending_one_fault_does_not_end_the_other(
    nemesis: Nemesis, params: dict[str, Value]
) -> None:
    cluster = FakeCluster()

    async def story() -> None:
        first, second = (nemesis.fault(FaultSpec(nemesis.name, params)) for _ in range(2))
        one, two = context(cluster, name="X1"), context(cluster, name="X2")
        await first.begin(one)
        await second.begin(two)
        await asyncio.sleep(1)
        proofs = [await first.prove(one), await first.end(one), await second.prove(two)]
        assert cluster.network.shapes.keys() == {"X2"}
        proofs.append(await second.end(two))
        for proof in proofs:
            assert proof.holds, proof.words
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize("broken", ["round_trip", "shaped", "shape"])
def test_a_failed_injection_is_undone(broken: str) -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Slow().fault(FaultSpec("slow", slow("one")))
        cluster.network.broken = {broken}
        with pytest.raises(OSError, match="broken"):
            await fault.begin(context(cluster))
        cluster.network.broken = set()
        assert (await fault.end(context(cluster))).holds
        assert cluster.is_whole()

    run(story())


@pytest.mark.parametrize("nemesis", [Slow(), Loss()])
def test_invalid_plans_and_parameters(nemesis: Nemesis) -> None:
    with pytest.raises(UsageError, match="at least 2 nodes"):
        nemesis.plan(random.Random(1), ("n1",), 60 * 10**9, None)
    with pytest.raises(UsageError, match="known: all, one, leader, one-way"):
        nemesis.plan(random.Random(1), ORDER, 60 * 10**9, "downhill")
    with pytest.raises(UsageError, match="Invalid enum value 'downhill'"):
        nemesis.fault(FaultSpec(nemesis.name, slow("downhill")))
    with pytest.raises(UsageError, match="the amount is missing"):
        nemesis.fault(FaultSpec(nemesis.name, {"where": "all", "order": ORDER}))


def test_links_that_were_slower_before_are_not_compared() -> None:
    """When the fault begins, all links are slow because of another fault, which ends soon after.

    So the first round trips cannot show whether the links became slower.
    """
    cluster = FakeCluster()
    links = cluster.network.links()

    async def story() -> None:
        where = context(cluster)
        fault = Slow().fault(FaultSpec("slow", slow("one")))
        await cluster.network.shape("else", dict.fromkeys(links, LinkBehaviour(400_000_000)))
        await fault.begin(where)
        await cluster.network.shape("else", {})
        await asyncio.sleep(1)
        effect = await fault.prove(where)
        assert effect.holds, effect.words
        assert (await fault.end(where)).holds

    run(story())
