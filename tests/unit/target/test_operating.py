"""Tests membership changes, leadership transfers and log compaction on real servers on loopback."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from harness.core.errors import NodeFailure
from harness.core.operations import Call, Outcome
from harness.core.protocols import HasCompaction, HasMembership, HasTransfer, Members
from harness.nemesis.faults import until
from harness.target.adapters.operating import status_of
from harness.target.adapters.raft import RaftTarget
from tests.unit.target.loopback import Loopback, running


@pytest.fixture(autouse=True)
def _patient_status(monkeypatch):
    monkeypatch.setattr(status_of, "__defaults__", (30.0,))


async def leader_of(cluster: Loopback, target: RaftTarget) -> str:
    statuses = await target.statuses(cluster, 30)
    return next(status.node for status in statuses.values() if status.role == "leader")


async def identity(cluster: Loopback, node: str) -> int:
    status = await status_of(cluster, node)
    assert status is not None
    return status.identity


async def until_done(change: object, cluster: Loopback, node: str) -> None:
    async with asyncio.timeout(120):
        while True:
            try:
                await change(cluster, node, 30)  # type: ignore[operator]
            except NodeFailure:
                await asyncio.sleep(0.05)
            else:
                return


@pytest.mark.slow
def test_a_member_leaves_loses_its_disk_and_comes_back(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as (cluster, target):
            assert isinstance(target, HasMembership)
            await target.await_ready(cluster, 120)
            leader = await leader_of(cluster, target)
            out = next(node for node in cluster.nodes if node != leader)
            before = await identity(cluster, out)
            await until_done(target.remove_member, cluster, out)
            members = await target.members(cluster, 30)
            assert members is not None
            assert out not in members.voters
            await cluster.processes.kill(out)
            for path in (cluster.home(out) / "data").iterdir():
                path.unlink()
            await cluster.processes.start(out)
            client = target.client(cluster, leader, 1)
            assert (await client.invoke(Call("write", "x", 1), 5)).outcome is Outcome.OK
            await client.close()
            await until_done(target.add_learner, cluster, out)
            await until_done(target.promote, cluster, out)
            members = await target.members(cluster, 30)
            assert members is not None
            assert sorted(members.voters) == sorted(cluster.nodes)
            assert await identity(cluster, out) != before
            await target.await_ready(cluster, 120)

    asyncio.run(scenario())


async def check_refusals_and_kill_all(cluster: Loopback, target: RaftTarget) -> None:
    await target.await_ready(cluster, 120)
    with pytest.raises(NodeFailure, match="no_member"):
        await target.promote(cluster, "n9", 30)
    for node in cluster.nodes:
        await cluster.processes.kill(node)
    with pytest.raises(NodeFailure, match="there is no leader"):
        await target.remove_member(cluster, "n1", 30)
    with pytest.raises(NodeFailure, match="n1 does not answer"):
        await target.add_learner(cluster, "n1", 30)
    assert await target.members(cluster, 30) is None
    with pytest.raises(NodeFailure, match="n1: "):
        await target.compact(cluster, "n1", 30)


async def check_leadership_and_logs(cluster: Loopback, target: RaftTarget) -> None:
    assert isinstance(target, HasTransfer)
    assert isinstance(target, HasCompaction)
    await target.await_ready(cluster, 120)
    first = await leader_of(cluster, target)
    second = next(node for node in cluster.nodes if node != first)
    await target.transfer(cluster, second, 30)

    async def leads() -> bool:
        statuses = await target.statuses(cluster, 30)
        return second in statuses and statuses[second].role == "leader"

    assert await until(leads, 10)
    await target.await_ready(cluster, 120)
    index = await target.compact(cluster, first, 30)
    assert index > 0
    assert await target.compact(cluster, first, 30) == index
    assert await target.members(cluster, 30) == Members(cluster.nodes)


@pytest.mark.slow
def test_leadership_logs_and_the_reasons_of_refusals(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as (cluster, target):
            await check_leadership_and_logs(cluster, target)
            await check_refusals_and_kill_all(cluster, target)

    asyncio.run(scenario())
