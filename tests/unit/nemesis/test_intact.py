"""Tests that faults which destroy data leave a majority of the voters intact."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.errors import NodeFailure
from harness.core.protocols import FaultContext
from harness.nemesis.admin.membership import ALONE
from harness.nemesis.disk import DAMAGES, Disk
from harness.target.adapters.raft import RaftTarget
from tests.support.fakes import FakeCluster, FakeTarget, context, run
from tests.unit.nemesis.clusters import NODES, identities, in_a_cluster, target_of
from tests.unit.nemesis.refusals import fault, is_refused


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.nemesis.selectors.LEADER_WAIT_S", 0.5)
    monkeypatch.setattr("harness.nemesis.admin.membership.BEGIN_LIMIT_S", 1.0)
    monkeypatch.setattr("harness.nemesis.admin.membership.UNDO_LIMIT_S", 1.0)


async def refuse(*_: object) -> None:
    raise NodeFailure("busy")


@pytest.mark.parametrize("how", ALONE)
def test_the_current_voters_count(how: str, tmp_path: Path) -> None:
    async def body(where: FaultContext) -> None:
        leader = await where.leader()
        assert leader is not None
        for node in [it for it in NODES if it != leader][:2]:
            await target_of(where).remove_member(where.cluster, node, 1.0)
        before = await identities(where)
        wipe = fault(how, leader)
        assert await is_refused(wipe, where)
        assert await identities(where) == before
        assert (await wipe.end(where)).holds
        assert not await is_refused(wipe, where)
        assert (await wipe.end(replace(where, id="X1"))).holds

    in_a_cluster(tmp_path, body)


@pytest.mark.parametrize(
    ("first", "second"), [("race", "wipe"), ("race", "flip"), ("wipe", "wipe")]
)
def test_a_fault_that_was_not_undone_counts(first: str, second: str, tmp_path: Path) -> None:
    async def body(where: FaultContext) -> None:
        earlier = fault(first, *NODES)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RaftTarget, "promote", refuse)
            if first == "wipe":
                patch.setattr(RaftTarget, "remove_member", refuse)
            await earlier.begin(where)
            assert not (await earlier.end(where)).holds
            assert await is_refused(fault(second, "n4"), where)
        assert (await earlier.end(where)).holds

    in_a_cluster(tmp_path, body)


@pytest.mark.parametrize(
    ("first", "second"), [("wipe", "torn"), ("flip", "wipe"), ("flip", "race")]
)
def test_faults_that_overlap(first: str, second: str, tmp_path: Path) -> None:
    async def body(where: FaultContext) -> None:
        earlier = fault(first, "n1")
        await earlier.begin(where)
        await asyncio.sleep(0.5)
        assert await is_refused(fault(second, "n4", "n3"), where)
        assert (await earlier.end(where)).holds

    in_a_cluster(tmp_path, body)


@pytest.mark.parametrize(("serves", "hit"), [(True, ("n2", "n3")), (False, ("n2",))])
def test_a_server_with_damaged_data_counts_until_it_has_caught_up(
    serves: bool, hit: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def body() -> None:
        cluster = FakeCluster()
        cluster.disks.accepts_damage = True
        where = context(cluster, FakeTarget(cluster))
        earlier = fault("truncate", "n1")
        await earlier.begin(where)
        await earlier.prove(where)
        assert (await earlier.end(where)).holds
        later = fault("truncate", "n2", "n3", "n4", "n5", "n1", who="minority")
        assert (await later.begin(replace(where, id="F2"))).data["nodes"] == hit

    monkeypatch.setattr(
        FakeTarget, "await_ready", (lambda *_: asyncio.sleep(0)) if serves else refuse
    )
    run(body())


@pytest.mark.parametrize(("nodes", "damages"), [(1, False), (2, False), (3, True)])
def test_small_clusters_get_no_damage_by_default(nodes: int, damages: bool) -> None:
    assert bool({*Disk().possible(nodes)} & {*DAMAGES}) is damages
