"""Tests that kill, stop and pause affect only the server. Its node continues to exist."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress

import pytest

from harness.core.cluster import ServerSpec
from harness.core.errors import EnvironmentFailure
from tests.conformance.conftest import SERVER, World, until
from tests.conformance.echo_server import PORT


@pytest.mark.differs
def test_a_kill_ends_the_server_and_keeps_the_node(world: World) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        before = await processes.state("n1")
        assert before.state == "running"
        counted = int(await world.ask("n1", "count"))
        await processes.kill("n1")
        gone = await processes.state("n1")
        assert (gone.state, gone.pid) == ("gone", None)
        with pytest.raises(OSError):
            await world.ask("n1", "echo", 1.0)
        assert await world.read("n1", "farewell") is None
        # The node still exists.
        assert await world.open(("n2", "n1"), ("n1", "n2"))

        await processes.start("n1")
        await world.serving("n1")
        after = await processes.state("n1")
        assert (after.state, after.starts) == ("running", before.starts + 1)
        assert int(await world.ask("n1", "count")) == counted + 1

    world.run(body())


def test_start_and_kill_are_idempotent(world: World) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        before = await processes.state("n1")
        await processes.start("n1")
        assert await processes.state("n1") == before
        await processes.kill("n1")
        await processes.kill("n1")
        await processes.pause("n1")
        await processes.resume("n1")
        assert (await processes.state("n1")).state == "gone"
        await asyncio.gather(processes.start("n1"), processes.start("n1"))
        assert (await processes.state("n1")).starts == before.starts + 1

    world.run(body())


@pytest.mark.kernel
def test_a_stop_asks_first(world: World) -> None:
    async def ends_when_asked() -> bool:
        await world.heal()
        assert await world.ask("n2", "forget") == "done"
        # The server ends when asked. Its child ignores the signal and is killed after the timeout.
        began = time.monotonic()
        await world.cluster.processes.stop("n2", 0.3)
        assert time.monotonic() - began >= 0.3
        assert (await world.cluster.processes.state("n2")).state == "gone"
        return await world.read("n2", "farewell") == "asked to end"

    world.run(until(ends_when_asked))  # On a busy machine, the kill may come before the farewell.


@pytest.mark.differs
@pytest.mark.kernel
def test_a_paused_server_accepts_connections_but_does_not_answer(world: World) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        reader, writer = await world.cluster.dial("n3", PORT, 2.0)
        await processes.pause("n3")
        assert (await processes.state("n3")).state == "stopped"
        # The kernel still accepts connections, but the server does not answer.
        second, other = await world.cluster.dial("n3", PORT, 2.0)
        for writing in (writer, other):
            writing.write(b"echo late\n")
        for reading in (reader, second):
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.2):
                    await reading.read(1)
        await processes.resume("n3")
        assert (await processes.state("n3")).state == "running"
        assert [await it.readline() for it in (reader, second)] == [b"late\n", b"late\n"]
        for writing in (writer, other):
            writing.close()
            with suppress(OSError):
                await writing.wait_closed()

    world.run(body())


def test_the_log_holds_every_start(world: World) -> None:
    async def body() -> None:
        before = (await world.log("n1")).count("listening")
        assert before >= 1
        await world.cluster.processes.kill("n1")
        await world.cluster.processes.start("n1")
        await world.serving("n1")
        assert (await world.log("n1")).count("listening") == before + 1

    world.run(body())


@pytest.mark.kernel
def test_a_server_that_ends_at_once_is_gone(world: World) -> None:
    async def gone() -> bool:
        return (await world.cluster.processes.state("n1")).state == "gone"

    async def body() -> None:
        processes = world.cluster.processes
        python = world.cluster.place("n1").python
        await processes.kill("n1")
        try:
            broken = "print('no disk'); raise SystemExit(3)"
            await processes.launch("n1", ServerSpec((python, "-c", broken)))
            await until(gone)
            assert "no disk" in (world.cluster.home("n1") / "log.txt").read_text()
        finally:
            await processes.launch("n1", ServerSpec((python, "-c", SERVER)))

    world.run(body())


@pytest.mark.kernel
def test_the_environment_reaches_the_server(world: World) -> None:
    async def body() -> None:
        processes = world.cluster.processes
        python = world.cluster.place("n2").python
        await processes.kill("n2")
        try:
            show = "import os; print('found', os.environ['QUORUM_WORD'], flush=True)"
            await processes.launch("n2", ServerSpec((python, "-c", show), {"QUORUM_WORD": "a b"}))

            async def written() -> bool:
                return "found a b" in await world.log("n2")

            await until(written)
        finally:
            await processes.kill("n2")
            await processes.launch("n2", ServerSpec((python, "-c", SERVER)))

    world.run(body())


def test_a_node_that_was_never_launched_cannot_start(world: World) -> None:
    async def body() -> None:
        with pytest.raises((EnvironmentFailure, KeyError)):
            await world.cluster.processes.start("n9")

    world.run(body())
