"""Lets the user's clients live in the cluster's network.

Drivers ask a cluster for its members, and connect to the addresses and names that they get. So
clients must reach all of these, and must not reach other computers that have the same addresses.

The network has one event loop in a thread. Clients run on this loop, or in threads and processes
that it starts. The rest of the harness stays in the host's network.

If a client uses ``seeds`` or ``cluster_url``, or connects to another node, the harness cannot know
which node answered. The report then says ``n1 or a peer``. Unless the harness runs as root, clients
cannot use ``sudo``.
"""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field

from harness.agent import linux
from harness.agent.network.socket_requests import request_socket
from harness.core.cluster import Provision
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import HasDrivers
from harness.core.util.tasks import shielded
from harness.runtime import client_names, socket_redirect
from harness.runtime.transport import HARNESS, Agent

_SUPERVISOR = (
    "import socket, sys; sys.path.insert(0, sys.argv[1]); "
    "from harness.runtime.socket_redirect import supervise; supervise(socket.socket(fileno=0))"
)
_GET_NETNS = 0x894C
"""SIOCGSKNS: the ioctl that opens the network namespace of a socket."""
_END_S = 2.0
_SUPERVISOR_END_S = 0.5
"""How long to wait for a supervisor's end. It stays longer if a library keeps a thread."""

_supervisors: dict[socket.socket, Collection[str]] = {}
"""The connections to the supervisors that still run, each with the addresses of its cluster."""
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_supervisors.clear)


def is_wanted(request: Provision) -> bool:
    """Whether the clients of a run should live in the cluster's network."""
    return isinstance(request.target, HasDrivers) and request.target.in_cluster_network


def addresses_of_clients() -> set[str]:
    """The addresses that clients of this process may still use, even if their cluster has ended."""
    return {it for addresses in _supervisors.copy().values() for it in addresses}


@dataclass(frozen=True, slots=True)
class ClientNetwork:
    """The network of the clients. Everything that ``loop`` or ``spare`` runs or starts is in it.

    ``spare`` has a thread without clients, so it also works when a driver blocks the loop.
    """

    agent: Agent
    channel: socket.socket
    loop: asyncio.AbstractEventLoop
    spare: Executor
    names: dict[str, Sequence[str]] = field(default_factory=dict)

    def new_socket(self) -> socket.socket:
        """A TCP socket in this network. May be called from any thread."""
        return _new_socket(self.channel)

    async def add_names(self, names: Mapping[str, Sequence[str]]) -> None:
        """Lets clients resolve these names and reach their addresses. Replaces older addresses."""
        self.names.update((name.lower(), addresses) for name, addresses in names.items())
        await self.agent.request("names", names=self.names)


@asynccontextmanager
async def entered(
    agent: Agent,
    channel: socket.socket,
    names: Mapping[str, Sequence[str]],
    say: Callable[[str], None],
) -> AsyncIterator[ClientNetwork | None]:
    """Runs the clients' event loop while the block runs.

    The agent creates sockets for the requests on ``channel``. ``names`` are the names that clients
    can resolve, with their addresses. If this host cannot move a thread into another network,
    ``say`` receives the reason, and the block gets None.
    """
    started: Future[asyncio.AbstractEventLoop] = Future()
    started.set_running_or_notify_cancel()
    stop: Future[None] = Future()
    spare = ThreadPoolExecutor(1, "spare in the clients' network")
    control, supervisor = _start_supervisor()

    async def serve() -> None:
        started.set_result(asyncio.get_running_loop())
        await asyncio.wrap_future(stop)

    def run() -> None:
        try:
            _enter(channel, control, [it for some in names.values() for it in some])
        except OSError as error:
            started.set_exception(error)
        else:
            spare.submit(lambda: None)  # This starts its thread, which inherits the network.
            asyncio.run(serve())

    def join() -> None:
        thread.join(_END_S)
        spare.shutdown()
        supervisor.join(_SUPERVISOR_END_S)

    thread = threading.Thread(target=run, name="clients' network", daemon=True)
    thread.start()
    try:
        try:
            network = ClientNetwork(agent, channel, await asyncio.wrap_future(started), spare)
        except OSError as error:
            say(f"clients reach the nodes only at node.address(): {error.strerror}")
            network = None
        with ExitStack() as stack:
            if network is not None:
                await network.add_names(names)
                with network.new_socket() as inside:
                    stack.enter_context(client_names.resolving(inside, network.names))
            yield network
    finally:
        if not stop.done():
            stop.set_result(None)
        # A client that hangs must not keep the run from ending.
        await shielded(asyncio.to_thread(join))


def _new_socket(channel: socket.socket) -> socket.socket:
    return socket.socket(fileno=request_socket(channel, socket.AF_INET, socket.SOCK_STREAM))


def _enter(channel: socket.socket, control: socket.socket, addresses: Collection[str]) -> None:
    """Moves the calling thread into the clients' network.

    Raises:
        OSError: this host does not support it.
    """
    try:
        listener = socket_redirect.install_filter()
    except OSError as error:
        control.shutdown(socket.SHUT_WR)
        try:
            _enter_as_root(channel)
        except OSError:
            raise error from None
        return
    socket.send_fds(control, [b"."], [listener])
    os.close(listener)
    socket.send_fds(control, [b"."], [channel.fileno()])
    _supervisors[control] = addresses
    for earlier in _supervisors.copy().keys() - {control}:
        with suppress(OSError):  # it has just ended
            socket.send_fds(earlier, [b"."], [channel.fileno()])


def _enter_as_root(channel: socket.socket) -> None:
    import fcntl  # Windows lacks it

    with _new_socket(channel) as inside:
        netns = fcntl.ioctl(inside, _GET_NETNS)
    try:
        linux.setns(netns, linux.CLONE_NEWNET)
    finally:
        os.close(netns)


def _start_supervisor() -> tuple[socket.socket, threading.Thread]:
    """Starts a supervisor for :mod:`harness.runtime.socket_redirect`.

    Returns its connection, and a thread that ends with it.

    Raises:
        EnvironmentFailure: it cannot be started.
    """
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with theirs:
        try:
            process = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _SUPERVISOR, HARNESS],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
        except OSError as error:
            ours.close()
            raise EnvironmentFailure(f"cannot start a helper for the clients: {error}") from error

    def reap() -> None:
        process.wait()
        _supervisors.pop(ours, None)
        ours.close()

    reaper = threading.Thread(target=reap, name="supervisor", daemon=True)
    reaper.start()
    return ours, reaper
