"""A TCP proxy in a node, for Docker engines in a virtual machine.

With such an engine, a node can only be reached through ports that Docker publishes. The node
publishes one port, :data:`PORT`, and this program listens on it as the container's first process.
It uses only the standard library.

A client connects to the published port and sends the port that it wants to reach in the node, as
two bytes (big-endian). The proxy answers with one byte: :data:`CONNECTED`, :data:`REFUSED` or
:data:`FAILED`. It sends no errno, because the numbers differ between operating systems.

Then the proxy relays data in both directions. If one side closes or resets its connection, the
proxy does the same on the other side. So a client notices a dead server just as it would without
the proxy.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import signal
import socket
import struct
import sys

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
"""A connection, as its reader and its writer."""
PORT = 61_001
"""The port on which the proxy listens.

It is above the range from which Linux chooses ports for outgoing connections.
"""
CONNECTED, REFUSED, FAILED = b"\0", b"\1", b"\2"
_PORT_NUMBER = struct.Struct(">H")
_UNUSED_PORT = 1
_CHUNK = 1 << 16
_TIMEOUT_S = 60.0


async def dial(host: str, proxy_port: int, port: int) -> Streams:
    """Connects a client to a port of a node, through the proxy at ``host:proxy_port``.

    Raises:
        OSError: the node refused the connection, or the proxy cannot be reached.
    """
    reader, writer = await asyncio.open_connection(host, proxy_port)
    try:
        writer.write(_PORT_NUMBER.pack(port))
        answer = await reader.readexactly(1)
        if answer == REFUSED:
            raise ConnectionRefusedError(errno.ECONNREFUSED, f"port {port} of the node refuses")
        if answer != CONNECTED:
            raise OSError(errno.EHOSTUNREACH, f"port {port} of the node cannot be reached")
    except asyncio.IncompleteReadError:
        writer.close()
        raise ConnectionResetError(errno.ECONNRESET, "the node's proxy closed") from None
    except BaseException:
        writer.close()
        raise
    return reader, writer


async def await_open(host: str, proxy_port: int, limit_s: float) -> None:
    """Waits until the proxy answers.

    A connection alone proves nothing, because Docker accepts connections to a published port before
    a program in the container listens.

    Raises:
        TimeoutError: the proxy did not answer in time.
    """
    async with asyncio.timeout(limit_s):
        while True:
            try:
                _, writer = await dial(host, proxy_port, _UNUSED_PORT)
            except ConnectionRefusedError:
                return
            except OSError:
                await asyncio.sleep(0.01)
            else:
                writer.close()
                return


async def serve(address: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Serves one client connection in the node.

    ``address`` is the node's IP address, at which the proxy connects to the server.
    """
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            (port,) = _PORT_NUMBER.unpack(await reader.readexactly(_PORT_NUMBER.size))
            try:
                server = await asyncio.open_connection(address, port)
            except OSError as error:
                refused = isinstance(error, ConnectionRefusedError)
                writer.write(REFUSED if refused else FAILED)
                return
        writer.write(CONNECTED)
        await relay((reader, writer), server)
    except (OSError, TimeoutError, asyncio.IncompleteReadError):
        # The client has disconnected, or never sent a port.
        pass
    finally:
        writer.close()


async def main(address: str) -> None:
    """Runs the proxy in a node until standard input ends."""
    # Orphaned processes of the node's server become children of this process, because it is the
    # container's init. Ignoring SIGCHLD lets the kernel remove them when they end.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    await asyncio.start_server(functools.partial(serve, address), "0.0.0.0", PORT)
    stdin = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stdin), sys.stdin)
    while await stdin.read(_CHUNK):
        pass


async def relay(one: Streams, other: Streams) -> None:
    """Relays data between two connections in both directions, then closes both.

    If one side closes or resets its connection, the other connection is closed or reset, too.
    """
    try:
        await asyncio.gather(_relay(one[0], other[1]), _relay(other[0], one[1]))
    finally:
        one[1].close()
        other[1].close()


async def _relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while data := await reader.read(_CHUNK):
            writer.write(data)
            await writer.drain()
        writer.write_eof()
    except OSError:
        # A reset must be relayed as a reset. An ordinary end would mean that all data has arrived.
        reset(writer)


def reset(writer: asyncio.StreamWriter) -> None:
    """Closes a connection with a reset instead of an ordinary end."""
    if connection := writer.get_extra_info("socket"):  # a tunnel has no socket
        reset_at_close(connection)
    writer.transport.abort()


def reset_at_close(connection: socket.socket) -> None:
    """Makes the kernel send a reset when the socket is closed."""
    with contextlib.suppress(OSError):  # the other direction may have closed it already
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
