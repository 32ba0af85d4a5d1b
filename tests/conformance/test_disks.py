"""Tests disk faults as a node's server sees them: lost, refused and slow writes."""

from __future__ import annotations

import asyncio
import io
import random
import tarfile
from collections.abc import Iterator

import pytest

from harness.core.capabilities.crash_states import CrashState, RecordsFiles
from harness.core.cluster import DiskControl, DiskTrouble, HasDisks, PowerControl
from harness.core.errors import EnvironmentFailure
from harness.core.units import MILLISECOND
from tests.conformance.conftest import World, until

pytestmark = pytest.mark.kernel

MORE_THAN_A_BLOCK = "x" * 5000
"""Data that is larger than a block of the file system.

A smaller write may succeed on a full disk, because the last block of a file may have free space.
"""
SOUND = DiskTrouble()


@pytest.fixture
def disks(world: World) -> Iterator[DiskControl]:
    world.need("disk")
    assert isinstance(world.cluster, HasDisks)
    yield world.cluster.disks

    async def heal() -> None:
        assert isinstance(world.cluster, HasDisks)
        await world.cluster.disks.trouble("n1", SOUND)
        await world.cluster.processes.start("n1")
        await world.serving("n1")

    world.run(heal())


async def fresh(world: World) -> None:
    """Starts the server of n1, and empties its file on the disk."""
    await world.cluster.processes.start("n1")
    await world.serving("n1")
    assert await world.ask("n1", "wipe") == "done"


@pytest.mark.differs
def test_a_power_loss_takes_what_was_not_synced(world: World, disks: DiskControl) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        assert isinstance(processes, PowerControl)
        await fresh(world)
        assert (await world.ask("n1", "sync kept")).startswith("done")
        other = await world.ask("n2", "stored")
        lost = 0
        # By chance a power loss may keep a part of the data, or all of it.
        for _ in range(20):
            assert (await world.ask("n1", "store dropped")).startswith("done")
            lost = await processes.power_off("n1")
            assert (await processes.state("n1")).state == "gone"
            await processes.start("n1")
            await world.serving("n1")
            stored = await world.ask("n1", "stored")
            assert stored.split()[0] == "kept"
            if lost:
                break
        assert lost > 0
        assert await world.ask("n2", "stored") == other
        # A kill keeps all data.
        assert (await world.ask("n1", "store more")).startswith("done")
        stored = await world.ask("n1", "stored")
        await processes.kill("n1")
        await processes.start("n1")
        await world.serving("n1")
        assert await world.ask("n1", "stored") == stored

    world.run(body())


def test_the_power_is_lost_in_the_middle_of_a_sync(world: World, disks: DiskControl) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        assert isinstance(processes, PowerControl)
        await fresh(world)
        assert (await world.ask("n1", "sync kept")).startswith("done")
        off = asyncio.create_task(processes.power_off("n1"))
        answer = "done"
        while answer.startswith("done"):
            try:
                answer = await world.ask("n1", f"sync {MORE_THAN_A_BLOCK}")
            except OSError:
                answer = ""
        assert not answer, "a client that waits for the sync gets no answer"
        await off
        await processes.start("n1")
        await world.serving("n1")
        assert (await world.ask("n1", "stored")).startswith("kept")

    world.run(body())


def test_a_sync_that_fails_loses_its_data_and_the_next_one_succeeds(
    world: World, disks: DiskControl
) -> None:
    async def body() -> None:
        lost = False
        # By chance all of it may be left.
        for _ in range(20):
            await fresh(world)
            assert (await world.ask("n1", "sync kept")).startswith("done")
            await disks.trouble("n1", DiskTrouble(loses_sync=True))
            assert await world.ask("n1", f"sync {MORE_THAN_A_BLOCK}") == "EIO"
            assert (await world.ask("n1", "sync later")).startswith("done")
            stored = await world.ask("n1", "stored")
            assert stored.startswith("kept")
            assert stored.rstrip().endswith("later")
            lost = MORE_THAN_A_BLOCK not in stored
            if lost:
                break
        assert lost

    world.run(body())


@pytest.mark.parametrize(
    ("trouble", "error"),
    [
        (DiskTrouble(full=True), "ENOSPC"),
        (DiskTrouble(broken=True), "EIO"),
        (DiskTrouble(read_only=True), "EROFS"),
    ],
    ids=["full", "broken", "read-only"],
)
def test_a_disk_that_refuses(
    world: World, disks: DiskControl, trouble: DiskTrouble, error: str
) -> None:
    async def body() -> None:
        await fresh(world)
        assert (await world.ask("n1", "sync kept")).startswith("done")
        before = (await disks.counts("n1")).refused
        await disks.trouble("n1", trouble)
        answer = [await world.ask("n1", f"sync {MORE_THAN_A_BLOCK}") for _ in range(2)]
        assert answer[-1] == error
        assert (await disks.counts("n1")).refused > before
        assert (await world.ask("n2", "sync x")).startswith("done")
        await disks.trouble("n1", SOUND)
        await world.cluster.processes.start("n1")
        await world.serving("n1")
        after = (await disks.counts("n1")).refused
        assert (await world.ask("n1", f"sync {MORE_THAN_A_BLOCK}")).startswith("done")
        assert (await world.ask("n1", "stored")).startswith("kept")
        assert (await disks.counts("n1")).refused == after

    world.run(body())


def test_a_disk_that_is_slow(world: World, disks: DiskControl) -> None:
    async def body() -> None:
        await fresh(world)
        before = (await disks.counts("n1")).slowed
        await disks.trouble("n1", DiskTrouble(slow_ns=150 * MILLISECOND))
        word, took = (await world.ask("n1", "sync x")).split()
        assert word == "done"
        assert int(took) >= 150
        assert (await disks.counts("n1")).slowed > before
        await disks.trouble("n1", SOUND)
        after = (await disks.counts("n1")).slowed
        assert (await world.ask("n1", "sync x")).startswith("done")
        assert (await disks.counts("n1")).slowed == after

    world.run(body())


def test_a_disk_of_a_low_rate(world: World, disks: DiskControl) -> None:
    async def sync_is_quick() -> bool:
        done = await world.ask("n1", f"sync {'x' * 20_000}", 30)
        return int(done.removeprefix("done ")) < 200

    async def body() -> None:
        await fresh(world)
        before = (await disks.counts("n1")).limited
        await disks.trouble("n1", DiskTrouble(bytes_per_s=100_000))
        # The blocks of the file and of the journal are at least the 20,000 bytes themselves.
        assert not await sync_is_quick()
        assert (await disks.counts("n1")).limited > before
        await disks.trouble("n1", SOUND)
        after = (await disks.counts("n1")).limited
        await until(sync_is_quick)
        assert (await disks.counts("n1")).limited == after

    world.run(body())


@pytest.mark.parametrize("how", ["flip", "misdirect", "truncate", "torn"])
def test_damage_while_the_server_is_down(world: World, disks: DiskControl, how: str) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        await fresh(world)
        assert (await world.ask("n1", "sync " + "precious " * 40)).startswith("done")
        sound = await world.ask("n1", "digest")
        await processes.kill("n1")
        where = await disks.damage("n1", how)
        assert where is not None
        assert "log" in where
        # A power loss undoes neither the damage nor the repair.
        assert isinstance(processes, PowerControl)
        await processes.power_off("n1")
        await processes.start("n1")
        await world.serving("n1")
        assert await world.ask("n1", "digest") != sound
        await processes.kill("n1")
        await disks.repair("n1")
        await processes.power_off("n1")
        await processes.start("n1")
        await world.serving("n1")
        assert await world.ask("n1", "digest") == sound

    world.run(body())


def test_a_disk_returns_to_a_recorded_state(world: World, disks: DiskControl) -> None:
    async def body() -> None:
        assert isinstance(disks, RecordsFiles)
        await fresh(world)
        await disks.record("n1")
        ends = {}
        for word in ("one", "two"):
            await world.ask("n1", f"sync {word}")
            log = await disks.save_log("n1", "load")
            ends[len(log.operations)] = await world.ask("n1", "stored")
        assert CrashState(1) in await disks.crash_states("n1", "load", 0, 2)
        assert await disks.fates("n1", "load", CrashState(1, "unsynced")) == {0: "lost"}
        for end, stored in ends.items():
            await world.cluster.processes.kill("n1")
            await disks.return_to("n1", "load", CrashState(end, "unsynced"))
            await world.cluster.processes.start("n1")
            await world.serving("n1")
            assert await world.ask("n1", "stored") == stored

    world.run(body())


def test_a_large_archive_travels_in_parts(world: World, disks: DiskControl) -> None:
    async def body() -> None:
        assert isinstance(disks, RecordsFiles)
        await world.cluster.processes.kill("n1")
        before, member = await disks.archive("n1"), tarfile.TarInfo("large")
        member.size = len(data := random.Random(1).randbytes(2 << 20))
        with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w:gz") as tar:
            tar.addfile(member, io.BytesIO(data))
        with pytest.raises(EnvironmentFailure, match="archive of the data is damaged"):
            await disks.record("n1", packed.getvalue()[:999])
        await disks.record("n1", packed.getvalue())
        with tarfile.open(fileobj=io.BytesIO(await disks.archive("n1"))) as tar:
            assert (file := tar.extractfile("large"))
            assert file.read() == data
        await disks.record("n1", before)

    world.run(body())
