"""Tests the port forwarder. A local server takes the place of a node."""

from __future__ import annotations

import asyncio
import gc
import socket
from typing import Any, cast

import pytest

from harness.runtime.port_forwarder import PortForwarder
from harness.runtime.transport import Agent


class FakeAgent:
    """An agent that reports that port 80 is open on the node ``a``."""

    async def request(self, op: str) -> Any:
        return {"ports": {"a": [80]}}


def test_an_answer_arrives_after_the_client_has_closed_its_side() -> None:
    async def go() -> None:
        received = asyncio.Event()

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            assert await reader.read() == b"question"
            received.set()
            # The event loop keeps only weak references to tasks, and nothing else refers to this
            # one.
            gc.collect()
            await asyncio.sleep(0)
            writer.write(b"answer")
            writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        forwarder = PortForwarder(cast(Agent, FakeAgent()))
        async with forwarder.running(lambda *_: asyncio.open_connection("127.0.0.1", port)):
            host, number = forwarder.address("a", 80)
            await forwarder.update()
            reader, writer = await asyncio.open_connection(host, number)
            writer.write(b"question")
            writer.write_eof()
            await received.wait()
            gc.collect()
            assert await asyncio.wait_for(reader.read(), 5) == b"answer"
            writer.close()
        server.close()

    asyncio.run(go())


@pytest.mark.parametrize("turns", range(5))
def test_a_connection_that_arrives_while_the_port_closes_is_ended(turns):
    class Stopping:
        ports: tuple[int, ...] = (80,)

        async def request(self, op):
            return {"ports": {"a": self.ports}}

    async def refuse(*_):
        raise ConnectionRefusedError

    async def go():
        agent = Stopping()
        forwarder = PortForwarder(cast(Agent, agent))
        async with forwarder.running(refuse):
            address = forwarder.address("a", 80)
            await forwarder.update()
            with socket.create_connection(address) as client:
                client.setblocking(False)
                for _ in range(turns):
                    await asyncio.sleep(0)
                agent.ports = ()
                await forwarder.update()
                with pytest.raises(ConnectionResetError):
                    await asyncio.wait_for(asyncio.get_running_loop().sock_recv(client, 1), 10)

    asyncio.run(go())
