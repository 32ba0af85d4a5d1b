"""HTTP requests to a node of a real or a simulated cluster.

If a request fails, the exception says whether the request can have reached the server. This decides
whether the history records a failure or an unknown outcome.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable
from functools import cache
from typing import NoReturn, TypeAlias, cast

import msgspec

from harness.core.cluster import Cluster
from harness.core.simulation import Exchanges
from harness.core.util.record import record
from harness.target.adapters.closing import Closing


class NotSent(Exception):
    """There was no connection, so the server never got the request."""


class Broken(Exception):
    """The connection ended after the request was sent, at least in part. The outcome is unknown."""


@record
class Response:
    """The status code and the JSON body of an answer."""

    status: int
    body: dict[str, object]


Requests: TypeAlias = "HttpClient | SimulatedHttp"
"""A client for HTTP requests to one node, real or simulated."""


def connect(cluster: Cluster, node: str, port: int) -> Requests:
    """A client for a node. It connects when it is first used."""
    if is_simulated(type(cluster)):
        return SimulatedHttp(cast(Exchanges, cluster), node)
    return HttpClient(cluster, node, port)


@cache
def is_simulated(kind: type[Cluster]) -> bool:
    """Whether clusters of this class deliver requests without sockets.

    The result is cached, because every client needs it and ``issubclass`` is slow for a
    ``Protocol``.
    """
    return issubclass(kind, Exchanges)


class SimulatedHttp(Closing):
    """Sends requests to a node of a simulated cluster."""

    def __init__(self, cluster: Exchanges, node: str) -> None:
        self._cluster = cluster
        self._node = node

    async def request(
        self, method: str, path: str, body: object | None, timeout_s: float
    ) -> Response:
        """Sends a request and returns the answer."""
        data = b"" if body is None else msgspec.json.encode(body)
        try:
            status, answer = await self._cluster.exchange(self._node, method, path, data, timeout_s)
        except ConnectionRefusedError as error:
            raise NotSent(str(error)) from error
        except ConnectionResetError as error:
            raise Broken(str(error)) from error
        return Response(status, dict(answer))

    async def close(self) -> None:
        """Does nothing, because no connection stays open."""


async def query(
    http: Requests, method: str, path: str, body: object | None, timeout_s: float
) -> Response | None:
    """Sends a read-only request. Returns the answer, or None if there is none.

    Closes the connection afterwards.
    """
    try:
        async with http:
            return await http.request(method, path, body, timeout_s)
    except (NotSent, Broken, TimeoutError):
        return None


class HttpClient(Closing):
    """An HTTP client for one node. Its connection stays open between requests.

    It connects at the first request, and again when the connection has broken. A request raises
    NotSent if there is no connection in time, Broken if the connection ends or the answer is not
    valid, and TimeoutError if there is no answer in time.
    """

    def __init__(self, cluster: Cluster, node: str, port: int) -> None:
        self._cluster = cluster
        self._node = node
        self._port = port
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def request(
        self, method: str, path: str, body: object | None, timeout_s: float
    ) -> Response:
        """Sends a request and returns the answer."""
        loop = asyncio.get_running_loop()
        until = loop.time() + timeout_s
        reader, writer = await self._connected(timeout_s)
        answered = False
        try:
            async with asyncio.timeout_at(until):
                writer.write(self._encoded(method, path, body))
                response = await _response(reader)
            answered = True
            return response
        except TimeoutError:
            raise
        except (OSError, EOFError, ValueError, msgspec.DecodeError) as error:
            raise Broken(str(error) or type(error).__name__) from error
        finally:
            if not answered:  # otherwise a late answer would be taken for that of the next request
                await self.close()

    async def stream(
        self, method: str, path: str, body: object, timeout_s: float, take: Callable[[object], None]
    ) -> NoReturn:
        """Sends a request with an endless answer, and passes each line of JSON to ``take``.

        The request stays open for :meth:`send_more`.
        """
        reader, writer = await self._connected(timeout_s)
        try:
            keep_alive(writer.get_extra_info("socket"))
            # On a connection that it may use again, Go answers only after the request has ended.
            head = f"{method} {path} HTTP/1.1\r\nHost: {self._node}\r\nConnection: close\r\n"
            writer.write(f"{head}Transfer-Encoding: chunked\r\n\r\n".encode())
            self.send_more(body)
            status, _ = await _head(reader)
            rest = b""
            while status == 200 and (chunk := await _chunk(reader)):
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    take(json.loads(line))
        except EOFError as error:
            raise Broken("connection closed") from error
        except (OSError, ValueError) as error:
            raise Broken(str(error) or type(error).__name__) from error
        finally:
            await self.close()
        raise Broken(f"the answer ended, with status {status}")

    def send_more(self, body: object) -> None:
        """Adds a line of JSON to the request of :meth:`stream`, if that is still open."""
        if self._streams is not None:
            line = f"{json.dumps(body)}\n"
            self._streams[1].write(f"{len(line):x}\r\n{line}\r\n".encode())

    def _encoded(self, method: str, path: str, body: object | None) -> bytes:
        data = b"" if body is None else msgspec.json.encode(body)
        head = f"{method} {path} HTTP/1.1\r\nHost: {self._node}\r\nContent-Length: {len(data)}\r\n"
        return head.encode() + b"\r\n" + data

    async def _connected(
        self, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if self._streams is not None and self._streams[0].at_eof():
            await self.close()
        if self._streams is None:
            try:
                async with asyncio.timeout(timeout_s):
                    self._streams = await self._cluster.dial(self._node, self._port, timeout_s)
            except (OSError, TimeoutError) as error:
                raise NotSent(_words(error)) from error
        return self._streams

    async def close(self) -> None:
        """Closes the connection. Idempotent."""
        if self._streams is not None:
            writer = self._streams[1]
            self._streams = None
            writer.transport.abort()


def keep_alive(connection: socket.socket | None) -> None:
    """Lets a client that only receives notice within seconds that the server is gone."""
    if connection is not None and connection.family != socket.AF_UNIX:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        idle = "TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE"  # macOS
        for option in (getattr(socket, idle), socket.TCP_KEEPINTVL):
            connection.setsockopt(socket.IPPROTO_TCP, option, 1)


async def _head(reader: asyncio.StreamReader) -> tuple[int, dict[str, str]]:
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    first, *lines = head.split("\r\n")
    fields = {
        name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)
    }
    return int(first.split(" ")[1]), fields


async def _response(reader: asyncio.StreamReader) -> Response:
    status, fields = await _head(reader)
    body = bytearray()
    if fields.get("transfer-encoding", "").lower() == "chunked":
        while chunk := await _chunk(reader):
            body += chunk
    else:
        body += await reader.readexactly(int(fields["content-length"]))
    data = msgspec.json.decode(body)
    if not isinstance(data, dict):
        raise ValueError("an answer that is no JSON object")
    return Response(status, data)


async def _chunk(reader: asyncio.StreamReader) -> bytes:
    """Reads the next chunk of a body.

    Each chunk is preceded by its length in hexadecimal. The length 0 ends the body.
    """
    length = int((await reader.readuntil(b"\r\n")).split(b";")[0], 16)
    chunk = await reader.readexactly(length)
    # Trailers can follow the last chunk. They end with an empty line.
    while (await reader.readuntil(b"\r\n")) != b"\r\n":
        if length:
            raise ValueError("a chunk that is longer than it says")
    return chunk


def _words(error: OSError | TimeoutError) -> str:
    match error:
        case TimeoutError():
            return "no connection in time"
        case ConnectionRefusedError():
            return "connection refused"
        case OSError(strerror=str(text)):
            return text
        case _:
            return type(error).__name__
