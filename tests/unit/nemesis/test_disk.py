"""Tests faults of disks that refuse writes, are slow, or damage the stored data."""

from __future__ import annotations

import math
import random
from dataclasses import replace

import pytest

from harness.core.cluster import DiskTrouble, ProcessState
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import NOT_BACK, FaultSpec
from harness.core.values import Record, Value
from harness.nemesis.disk import Disk
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.course import Course, course

ORDER = ("n3", "n1", "n2", "n5", "n4")


def params(how: str, who: str = "one") -> dict[str, Value]:
    slow: dict[str, Value] = {"slow_ms": 100} if how == "slow" else {}
    return {"how": how, "who": who, "order": ORDER, "gap_ms": 0, **slow}


def inject(how: str, cluster: FakeCluster, who: str = "one") -> Course:
    return run(course(Disk(), params(how, who), cluster, FakeTarget(cluster, crowned="n2")))


@pytest.mark.parametrize(
    ("how", "who", "words", "proof"),
    [
        ("full", "one", "n3 disk full", "refused writes: 1; exited: n3"),
        ("io-error", "minority", "n3 n1 disk io-error (minority)", "refused writes: 2"),
        ("read-only", "leader", "n2 disk read-only (leader was n2)", "refused writes: 1"),
        ("slow", "one", "n3 disk slow, 100 ms per sync", "slow syncs: "),
        ("flip", "one", "n3 disk: bits flipped", "n3: flip of n3; exited: n3"),
        ("misdirect", "minority", "n3 n1 disk: a block misdirected (minority)", "exited: n3 n1"),
    ],
)
def test_it_takes_effect_and_is_undone(how: str, who: str, words: str, proof: str) -> None:
    cluster = FakeCluster()
    done = inject(how, cluster, who)
    assert done.resolved.words == words
    assert done.effect.holds, done.effect.words
    assert proof in done.effect.words
    assert done.undone.holds, done.undone.words
    assert cluster.is_whole()


@pytest.mark.parametrize("how", ["full", "slow"])
def test_a_disk_that_keeps_working(how: str) -> None:
    cluster = FakeCluster()
    cluster.disks.ignores_requests = True
    done = inject(how, cluster)
    assert not done.effect.holds
    assert done.effect.figures == {"met": Record((("n3", 0),)), "gone": ()}
    assert done.undone.holds


@pytest.mark.parametrize(("how", "restarts"), [("full", 1), ("lost-sync", 1), ("slow", 0)])
def test_a_real_server_that_survives_an_error_is_restarted(how: str, restarts: int) -> None:
    cluster = FakeCluster()
    cluster.disks.ignores_requests = True
    before, where = cluster.processes.states["n3"].starts, context(cluster)
    where.seen.sets_pace = True

    async def survive() -> None:
        fault = Disk().fault(FaultSpec("disk", params(how)))
        await fault.begin(where)
        cluster.disks.met["n3"] += 1
        await fault.prove(where)
        await fault.end(where)

    run(survive())
    assert cluster.processes.states["n3"].starts == before + restarts
    assert cluster.is_whole()


def test_an_empty_disk() -> None:
    cluster = FakeCluster()
    cluster.disks.empty = math.inf
    done = inject("flip", cluster)
    assert done.effect.words == "there was no data to damage"
    assert not done.effect.holds
    assert cluster.is_whole()


def test_a_disk_that_another_fault_has_just_emptied() -> None:
    """At first there is no data to damage.

    So the fault lets the server run until there is some data.
    """
    cluster = FakeCluster()
    cluster.disks.empty = 2
    done = inject("flip", cluster)
    assert done.effect.holds, done.effect.words
    assert cluster.processes.states["n3"].starts > 2
    assert cluster.is_whole()


def test_damage_that_a_paused_server_has_not_read(monkeypatch: pytest.MonkeyPatch) -> None:
    """The server is paused, and may not have read the damaged data.

    The data is repaired before the server resumes, so the effect of the damage is not proven.
    """
    cluster = FakeCluster()
    start = cluster.processes.start

    async def start_paused(node: str) -> None:
        cluster.processes.exits_at_start.discard(node)
        await start(node)
        state = cluster.processes.states[node]
        cluster.processes.states[node] = replace(state, state="stopped")

    monkeypatch.setattr(cluster.processes, "start", start_paused)
    done = inject("flip", cluster)
    assert not done.effect.holds
    assert done.effect.words == "it is unknown whether a server read the damaged data"
    assert cluster.disks.damaged == set()


def test_a_server_that_serves_damaged_data() -> None:
    cluster = FakeCluster()
    cluster.disks.accepts_damage = True
    done = inject("flip", cluster)
    assert done.effect.holds, done.effect.words
    assert done.effect.figures == {"refused": (), "serving": ("n3",)}
    assert done.undone.holds
    assert done.undone.figures["started"] == ()


@pytest.mark.parametrize("how", ["flip", "full"])
def test_a_server_that_does_not_restart(how: str) -> None:
    cluster = FakeCluster()
    if how == "full":
        cluster.processes.exits_at_start.add("n3")
    else:
        cluster.disks.never_undoes = True

    async def story() -> None:
        fault = Disk().fault(FaultSpec("disk", params(how)))
        where = context(cluster)
        await fault.begin(where)
        assert (await fault.prove(where)).holds
        undone = await fault.end(where)
        assert not undone.holds
        assert undone.figures[NOT_BACK] == ("n3",)

    run(story())


def test_a_disk_that_cannot_be_repaired() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        fault = Disk().fault(FaultSpec("disk", params("slow")))
        where = context(cluster)
        await fault.begin(where)
        cluster.disks.broken = {"trouble"}
        undone = await fault.end(where)
        assert not undone.holds
        assert undone.words == "n3: trouble is broken"

    run(story())


def test_servers_that_another_fault_keeps_down_are_not_hit() -> None:
    cluster = FakeCluster()

    async def story() -> None:
        cluster.claims.of("down").take("K1", ("n3",))
        fault = Disk().fault(FaultSpec("disk", params("full")))
        resolved = await fault.begin(context(cluster))
        assert resolved.data["nodes"] == ("n1",)
        assert (await fault.end(context(cluster))).holds

    run(story())


def test_nodes_without_disk_faults() -> None:
    cluster = FakeCluster()
    del cluster.disks

    async def story() -> None:
        fault = Disk().fault(FaultSpec("disk", params("full")))
        with pytest.raises(EnvironmentFailure, match="disk faults are not possible"):
            await fault.begin(context(cluster))

    run(story())


def test_invalid_plans_and_parameters() -> None:
    with pytest.raises(UsageError, match="known: flip, misdirect, truncate, torn, full"):
        Disk().plan(random.Random(1), ORDER, 60 * 10**9, "wet")
    with pytest.raises(UsageError, match="Invalid enum value 'wet'"):
        Disk().fault(FaultSpec("disk", params("wet")))
    with pytest.raises(UsageError, match=r"slow_ms"):
        Disk().fault(FaultSpec("disk", {**params("slow"), "slow_ms": None}))


def test_a_server_that_exits_just_after_the_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    """A real server needs some time to exit after a write has failed."""
    cluster = FakeCluster()
    state, trouble, looks = cluster.processes.state, cluster.disks.trouble, [0]

    async def lift(node: str, wanted: DiskTrouble) -> None:
        await trouble(node, wanted)
        looks[0] = int(wanted == DiskTrouble())

    async def still_running(node: str) -> ProcessState:
        found, late, looks[0] = await state(node), looks[0], 0
        return replace(found, state="running") if late else found

    monkeypatch.setattr(cluster.disks, "trouble", lift)
    monkeypatch.setattr(cluster.processes, "state", still_running)
    assert inject("io-error", cluster).undone.figures["started"] == ("n3",)
    assert cluster.is_whole()
