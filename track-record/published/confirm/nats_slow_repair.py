"""Shows that a former leader of a NATS stream needs seconds to drop each uncommitted entry.

The leader gets writes while its followers are down. It is then killed, and the others return and
continue. Later it replaces the follower. Two of three servers run, but take no write meanwhile.

It needs nats-server and nats-py, and ports 14221-14223 and 16221-16223 of the loopback address.
The argument is the number of uncommitted writes. Compare 0 with 20.
"""

import asyncio
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from tempfile import TemporaryDirectory
from typing import Any

import nats
import nats.errors

NODES = 1, 2, 3
LIMIT_S = 600


def start(stack: ExitStack, folder: str, node: int) -> "subprocess.Popen[bytes]":
    routes = {other: f"nats://127.0.0.1:{16220 + other}" for other in NODES}
    command = ["nats-server", "--jetstream", "--name", str(node), "--store_dir", f"{folder}/{node}"]
    command += ["--addr", "127.0.0.1", "--port", str(14220 + node), "--cluster_name", "test"]
    command += ["--cluster", routes[node], "--routes", ",".join(routes.values())]
    server = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
    stack.callback(server.kill)
    return server


async def connect(node: int) -> Any:
    async def ignore(_: Exception) -> None:
        """The server may not listen yet."""

    return await nats.connect(f"nats://127.0.0.1:{14220 + node}", error_cb=ignore)


async def insist(node: int, request: Callable[[Any], Awaitable[Any]]) -> Any:
    """Repeats a request to JetStream until it succeeds."""
    until = time.monotonic() + LIMIT_S
    async with await connect(node) as connection:
        while time.monotonic() < until:
            with suppress(nats.errors.Error):
                return await request(connection.jetstream(timeout=2))
            await asyncio.sleep(0.2)
    raise TimeoutError


async def write(node: int) -> None:
    await insist(node, lambda stream: stream.publish("test"))


async def leader(node: int) -> int:
    await write(node)
    return int((await insist(node, lambda stream: stream.stream_info("test"))).cluster.leader)


async def seconds_without_a_write(stack: ExitStack, folder: str, uncommitted: int) -> float:
    servers = {node: start(stack, folder, node) for node in NODES}

    def kill(node: int) -> None:
        servers[node].kill()
        servers[node].wait()

    await insist(1, lambda stream: stream.add_stream(name="test", num_replicas=3))
    old = await leader(1)
    others = [node for node in NODES if node != old]
    await asyncio.sleep(2)  # Both followers store the stream.
    async with await connect(old) as connection:
        for node in others:
            kill(node)
        for _ in range(uncommitted):
            await connection.publish("test")
            await asyncio.sleep(0.02)  # Each write gets an entry of its own.
    kill(old)
    servers |= {node: start(stack, folder, node) for node in others}
    for _ in range(uncommitted + 20):
        await write(others[0])
    new = await leader(others[0])
    kill(next(node for node in others if node != new))
    start(stack, folder, old)
    began = time.monotonic()
    await write(new)
    return time.monotonic() - began


def main() -> None:
    uncommitted = int(sys.argv[1]) if sys.argv[1:] else 20
    subprocess.run(["nats-server", "--version"], check=True)
    with TemporaryDirectory() as folder, ExitStack() as stack:
        seconds = asyncio.run(seconds_without_a_write(stack, folder, uncommitted))
    print(f"After {uncommitted} uncommitted writes, the majority served after {seconds:.0f} s.")


if __name__ == "__main__":
    main()
