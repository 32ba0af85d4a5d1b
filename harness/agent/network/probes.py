"""Sends UDP datagrams to test whether packets currently get from one node to another."""

from __future__ import annotations

import asyncio
import itertools
import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv6Network

from harness.agent.linux import in_netns
from harness.agent.machines import Link, Machine, ipv6_addresses, node_of, ports_of
from harness.agent.network.probe_format import MAX_BYTES, PORT_END, PORT_MARK, probed_port

_IP_FREEBIND = 15
_REMEMBERED = 4096
"""How many arrivals are kept. A datagram may arrive before the request that waits for it."""


class Probes:
    """Sends test datagrams between nodes.

    Each node has a UDP socket for IPv4, and one for each of its IPv6 networks. A datagram is sent
    over every network that both nodes are in. The link is open if one of them arrives. Nodes of
    other agents get only IPv4.
    """

    def __init__(self, port: int = 0) -> None:
        """``port`` is the port of the sockets, if it is free."""
        self._port = port
        self.peers: dict[str, tuple[str, int]] = {}
        """The nodes of other agents → the address and the port of their socket."""
        self._sockets: dict[str, dict[IPv6Network | None, socket.socket]] = {}
        """Node → network → socket. None stands for the IPv4 network of all nodes."""
        self._arrivals: dict[tuple[str, int], asyncio.Future[int]] = {}
        """(receiving node, datagram's number) → the time of its arrival."""
        self._numbers = itertools.count(-1, -1)  # the harness uses the positive ones

    def open(self, machine: Machine) -> None:
        """Opens the node's sockets and starts to receive."""
        addresses: dict[IPv6Network | None, str] = {None: machine.address}
        for address in ipv6_addresses(machine):
            if not address.is_link_local:
                addresses[address.network] = str(address.ip)
        opened = self._sockets[machine.node] = {}
        for network, host in addresses.items():
            family = socket.AF_INET if network is None else socket.AF_INET6
            with in_netns(machine.netns):
                created = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            # The address may not be usable yet, or its container may just have ended.
            created.setsockopt(socket.SOL_IP, _IP_FREEBIND, 1)
            try:
                created.bind((host, self._port))
            except OSError:
                created.bind((host, 0))
            opened[network] = created
            asyncio.get_running_loop().add_reader(created, self._receive, machine.node, created)

    def close(self, node: str) -> None:
        """Closes the node's sockets."""
        for closed in self._sockets.pop(node).values():
            asyncio.get_running_loop().remove_reader(closed)
            closed.close()

    def port(self, node: str) -> int:
        """The port of the node's IPv4 socket."""
        return int(self._sockets[node][None].getsockname()[1])

    def send(self, link: Link, number: int, kind: bytes = b"there") -> None:
        """Sends a datagram with a number from a node of this agent."""
        source, to = node_of(link[0]), link[1]
        datagram = b"%s %d" % (kind, number)
        if ports := ports_of(link[0]):
            datagram = PORT_MARK + ports[0].start.to_bytes(2, "big") + datagram
        addresses: dict[IPv6Network | None, tuple[str, int]] = (
            {network: it.getsockname() for network, it in self._sockets[to].items()}
            if to in self._sockets
            else {None: self.peers[to]}
        )
        for network in self._sockets[source].keys() & addresses.keys():
            # An error here (a firewall that rejects, a full buffer) counts as a lost packet.
            with suppress(OSError):
                self._sockets[source][network].sendto(datagram, addresses[network])

    async def arrived(self, probes: Sequence[tuple[Link, int]], timeout_s: float) -> list[Link]:
        """Waits for datagrams with these numbers. Returns the links on which they have arrived.

        There are no replies, so a cut in the opposite direction does not matter.
        """
        arrivals = {link: self._arrival(link[1], number) for link, number in probes}
        if arrivals:
            await asyncio.wait(arrivals.values(), timeout=timeout_s)
        return [link for link, it in arrivals.items() if it.done()]

    async def round_trip(self, link: Link, timeout_s: float) -> int | None:
        """The round-trip time of one datagram in nanoseconds. None if it did not return in time."""
        number = next(self._numbers)
        reply, sent = self._arrival(node_of(link[0]), number), time.monotonic_ns()
        self.send(link, number, b"echo")
        await asyncio.wait([reply], timeout=timeout_s)
        return reply.result() - sent if reply.done() else None

    def _arrival(self, node: str, number: int) -> asyncio.Future[int]:
        if (node, number) not in self._arrivals:
            self._arrivals[node, number] = asyncio.get_running_loop().create_future()
            if len(self._arrivals) > _REMEMBERED:
                del self._arrivals[next(iter(self._arrivals))]
        return self._arrivals[node, number]

    def _receive(self, node: str, receiver: socket.socket) -> None:
        # On the user's machines, other programs may send anything to the port.
        with suppress(OSError, ValueError):
            data, sender = receiver.recvfrom(MAX_BYTES)
            now = time.monotonic_ns()
            port = data[:PORT_END] if probed_port(data) else b""
            kind, digits = data.removeprefix(port).split(b" ")
            number = int(digits)
            if kind == b"echo":
                receiver.sendto(port + b"there " + digits, sender)
            elif not (arrival := self._arrival(node, number)).done():
                arrival.set_result(now)
