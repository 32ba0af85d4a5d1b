"""Watches the connections that users' clients make.

They show whether a request can have been sent, and whether another node may have answered it.
"""

from __future__ import annotations

import contextvars
import logging
import sys
from contextlib import suppress
from socket import IPPROTO_TCP, socket
from threading import Lock
from typing import Any
from weakref import WeakKeyDictionary

from harness.core.util.sockets import network_of
from harness.target.adapters.custom.client_node import Node, private_nodes
from harness.target.adapters.custom.shared_core import OF_PROCESS, STARTS

_TCP_INFO = 11
"""The option of Linux whose first byte is the state of a connection."""
_CLOSED_STATES = (7, 8)
"""CLOSE, for example after a reset, and CLOSE_WAIT."""

_connections: contextvars.ContextVar[list[Any] | None] = contextvars.ContextVar(
    "connecting", default=None
)
"""The addresses to which the current call has tried to connect."""
_called: contextvars.ContextVar[Node | None] = contextvars.ContextVar("called", default=None)
"""The node that the current call belongs to."""
_sockets: WeakKeyDictionary[socket, str] = WeakKeyDictionary()
"""The sockets of all clients, and the address of each."""
_watching = Lock()


def begin_call(node: Node) -> list[Any]:
    """Starts to watch a call in this context. The returned list gets each address that it tries."""
    tried: list[Any] = []
    _connections.set(tried)
    _called.set(node)
    return tried


def _note_connection(made: socket, address: Any, host_network: bytes) -> None:
    """Records a connection attempt."""
    addresses = _connections.get()
    if addresses is not None:
        addresses.append(repr(address))
    _note_destination(made, address, host_network)
    if addresses is not None:
        with suppress(TypeError):  # a socket of the C class has no weak references
            _sockets[made] = repr(address)


def _note_destination(made: socket, address: Any, host_network: bytes) -> None:
    """Records which node may answer. Refuses a node's own address in the host's network.

    Outside the cluster's network, another computer may have the same address as a node.
    """
    called = _called.get()
    if isinstance(address, tuple):
        nodes = [called] if called else [it() for it in private_nodes.keyrefs()]
        node = next((it for it in nodes if it is not None and it.hides(*address[:2])), None)
        # An old kernel does not tell the network of a socket.
        if node is not None and (node.loop is None or network_of(made) == host_network != b""):
            advice = "create the connection and its threads in the client's __init__"
            raise ConnectionRefusedError(
                f"only nodes can reach {address[0]} from this thread: use node.address(PORT), "
                + (f"or {advice}" if node.loop else "and raise harness.Failed after a redirect")
            )
        if called is not None:
            called.note_connection(*address[:2])


def open_connections() -> set[str]:
    """The addresses to which clients have sockets that can still carry a request."""
    made = (it() for it in _sockets.keyrefs())
    return {_sockets[it] for it in made if it is not None and not _has_ended(it)}


def _has_ended(connection: socket) -> bool:
    """Whether either side has closed a connection. An idle client does not notice a dead server."""
    if connection.fileno() < 0:
        return True
    if sys.platform == "linux":
        with suppress(OSError):  # It is no TCP socket.
            return connection.getsockopt(IPPROTO_TCP, _TCP_INFO, 1)[0] in _CLOSED_STATES
    return False


def watch_libraries(host_network: bytes = b"") -> None:
    """Starts to record the connections that calls make, and hides the warnings of libraries.

    The connections are recorded by a hook for Python's audit event ``socket.connect``. The hook
    stays until the process ends, so only the first call counts. A process in the cluster's network
    must pass ``host_network``. The hook also keeps new programs off the shared core.

    Libraries warn of each connection that a fault breaks. These warnings are not printed, unless
    the user has configured ``logging``.
    """
    if not _watching.acquire(blocking=False):
        return
    with socket() as made:  # only the harness's own threads can find it out
        host_network = host_network or network_of(made)

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "socket.connect":
            _note_connection(arguments[0], arguments[1], host_network)
        elif event == "socket.sendto":
            _note_destination(arguments[0], arguments[1], host_network)
        elif event in STARTS:
            OF_PROCESS.move_thread(None)

    sys.addaudithook(audit)
    if logging.lastResort is not None:
        logging.lastResort.addFilter(lambda record: record.name == "asyncio")
