"""Gives clients a place in the networks of a cluster's containers.

A container without a server joins these networks, and clients use its network namespace. There they
resolve the names of the containers, as an application in a container would.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import TypeAlias

from harness.core.errors import EnvironmentFailure
from harness.runtime.client_network import ClientNetwork
from harness.runtime.docker.engine import ContainerStatus
from harness.runtime.port_forwarder import bind, forward, stop_server
from harness.runtime.transport import Agent

Ports: TypeAlias = Mapping[int, tuple[str, int]]
"""A port that the user has published on the host → the name of a container, and its port."""


async def open_channel(agent: Agent, init: int) -> socket.socket:
    """Lets the agent prepare the network of the process ``init`` for clients.

    Returns the connection over which the agent serves requests for sockets. The agent connects to
    an abstract Unix socket. Every user could do that, so the agent proves itself with a token.

    Raises:
        EnvironmentFailure: the agent cannot do this.
    """
    name, token = f"quorum-harness-{secrets.token_hex(8)}", secrets.token_hex(16)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listening:
        listening.bind(f"\0{name}")
        listening.listen()
        listening.setblocking(False)
        await agent.request("clients", channel=name, token=token, init=init)
        # The agent has connected and sent the token before it answered.
        while True:
            try:
                channel, _ = listening.accept()
            except BlockingIOError:
                raise EnvironmentFailure("the agent did not connect") from None
            channel.setblocking(False)
            try:
                if channel.recv(len(token)) == token.encode():
                    channel.setblocking(True)
                    return channel
            except OSError:
                pass
            channel.close()


def names_of(
    containers: Iterable[ContainerStatus], networks: Iterable[str]
) -> dict[str, list[str]]:
    """The names that containers have in these networks, with their addresses."""
    names: defaultdict[str, list[str]] = defaultdict(list)
    for container in containers:
        for network in networks:
            addresses = [it for it, _ in container.addresses_in(network)]
            for name in container.names.get(network, ()) if addresses else ():
                names[name] += addresses
                names[f"{name}.{network}"] += addresses
    return names


async def forward_ports(
    network: ClientNetwork,
    ports: Ports,
    address_of: Callable[[str], str],
    stack: AsyncExitStack,
) -> None:
    """Lets clients reach published ports at ``localhost``, until ``stack`` is closed."""

    async def connect(name: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection(address_of(name), port)

    for number, to in ports.items():
        try:
            bound = bind(network.new_socket(), number)
        except OSError:
            continue  # Some engines do not allow ports below 1024.
        stack.push_async_callback(stop_server, await forward(bound, partial(connect, *to)))
