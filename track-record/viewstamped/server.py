"""Runs one replica. Peers and clients send one JSON object per line over TCP."""

import argparse
import asyncio
import json
import logging
import os
import socket
import tomllib
from collections.abc import AsyncIterator, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from disk import Folder
from machine import Json, error, is_valid
from replica import TICK_S, Replica

PEER_PORT = 7000
CLIENT_PORT = 8000
CONNECT_S = 1
RECONNECT_S = 0.05
REQUEST_S = 1
DEAD_CONNECTION_MS = 2000
MAX_LINE_BYTES = 1 << 28
MAX_QUEUED_BYTES = 1 << 22


@contextmanager
def exit_on_error() -> Iterator[None]:
    """Ends the process at once, because its memory may no longer match its disk."""
    try:
        yield
    except OSError as cause:
        logging.error("Exiting after a disk error: %s", cause)
        os._exit(1)
    except Exception:
        logging.exception("Exiting after an internal error.")
        os._exit(2)


def encode(message: Json) -> bytes:
    return json.dumps(message).encode() + b"\n"


async def messages(reader: asyncio.StreamReader) -> AsyncIterator[Json]:
    """Yields messages until the connection ends or a line is not a JSON object."""
    with suppress(OSError, ValueError):
        while isinstance(message := json.loads(await reader.readline()), dict):
            yield message


def detect_dead_peer(writer: asyncio.StreamWriter) -> None:
    """Limits TCP's retransmissions, whose back-off would delay recovery after a partition."""
    connection = writer.get_extra_info("socket")
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, DEAD_CONNECTION_MS)


class Link:
    """The connection to a peer. It may drop a message, but never repeats one."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.writer: asyncio.StreamWriter | None = None

    def send(self, message: Json) -> None:
        if self.writer is None or self.writer.is_closing():
            return
        if self.writer.transport.get_write_buffer_size() < MAX_QUEUED_BYTES:
            self.writer.write(encode(message))

    async def keep_connected(self) -> None:
        while True:
            with suppress(OSError):
                async with asyncio.timeout(CONNECT_S):
                    reader, self.writer = await asyncio.open_connection(self.host, PEER_PORT)
                with closing(self.writer):
                    detect_dead_peer(self.writer)
                    await reader.read()
            await asyncio.sleep(RECONNECT_S)


class Server:
    def __init__(self, options: argparse.Namespace) -> None:
        self.hosts: list[str] = options.hosts
        self.links = [Link(host) for host in self.hosts]
        self.waiting: dict[str, asyncio.Future[Json]] = {}
        with exit_on_error():
            self.replica = Replica(
                options.index,
                len(self.hosts),
                Folder(options.data),
                lambda node, message: self.links[node].send(message),
                self._respond,
                options.checkpoint_every,
                options.defect,
            )

    async def run(self) -> None:
        host = self.hosts[self.replica.node]
        await asyncio.start_server(self._serve_peer, host, PEER_PORT, limit=MAX_LINE_BYTES)
        await asyncio.start_server(self._serve_client, host, CLIENT_PORT, limit=MAX_LINE_BYTES)
        links = [self.links[peer].keep_connected() for peer in self.replica.peers]
        await asyncio.gather(self._tick(), *links)

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(TICK_S)
            with exit_on_error():
                self.replica.tick()

    async def _serve_peer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            detect_dead_peer(writer)
            async for message in messages(reader):
                if not message.keys() >= {"type", "from", "view"}:
                    return
                with exit_on_error():
                    self.replica.receive(message)

    async def _serve_client(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with closing(writer), suppress(OSError):
            async for request in messages(reader):
                writer.write(encode(await self._answer(request)))
                await writer.drain()

    async def _answer(self, request: Json) -> Json:
        replica = self.replica
        if request.get("f") == "status":
            leader = self.hosts[replica.primary] if replica.is_normal else None
            return {"value": {"leader": leader, "view": replica.log.view, "commit": replica.commit}}
        if not is_valid(request):
            return error("The request is invalid. See client.py for the format.", definite=True)
        ticket = os.urandom(12).hex()
        answer = self.waiting[ticket] = asyncio.get_running_loop().create_future()
        with exit_on_error():
            replica.submit(ticket, request)
        await asyncio.wait([answer], timeout=REQUEST_S)
        del self.waiting[ticket]
        replica.tickets.discard(ticket)
        return answer.result() if answer.done() else error("The request timed out.", definite=False)

    def _respond(self, ticket: str, answer: Json) -> None:
        self.waiting[ticket].set_result(answer)


def defect_names() -> list[str]:
    catalogue = tomllib.loads(Path(__file__).with_name("defects.toml").read_text())
    return [defect["name"] for defect in catalogue["defect"]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--hosts", required=True, help="The addresses of all nodes, separated by commas.")
    add("--index", type=int, required=True, help="This node's position in --hosts, from 0.")
    add("--data", type=Path, required=True, help="The data folder.")
    add("--checkpoint-every", type=int, default=50, help="Updates between checkpoints (50).")
    add("--defect", default=os.environ.get("DEFECT", ""), help="The defect to enable ($DEFECT).")
    options = parser.parse_args()
    options.hosts = options.hosts.split(",")
    if len(options.hosts) not in (3, 5) or not 0 <= options.index < len(options.hosts):
        parser.error("Invalid cluster. Pass 3 or 5 hosts, and the index of one of them.")
    if options.checkpoint_every < 1:
        parser.error("--checkpoint-every is too low. Pass 1 or more.")
    if options.defect not in ("", *defect_names()):
        parser.error("Unknown defect. Pass a name from defects.toml.")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    logging.info("Starting %s a defect.", "with" if options.defect else "without")
    asyncio.run(Server(options).run())


if __name__ == "__main__":
    main()
