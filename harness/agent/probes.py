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
from harness.agent.machines import Link, Machine, ipv6_addresses

_IP_FREEBIND = 15
_TRIES = 3
"""How many datagrams a one-way probe sends over a link at most.

One is not enough, because it could be lost in a full buffer.
"""


class Probes:
    """Sends test datagrams between nodes.

    Each node has a UDP socket for IPv4, and one for each of its IPv6 networks. A datagram is sent
    over every network that both nodes are in. The link is open if one of them arrives.
    """

    def __init__(self) -> None:
        self._sockets: dict[str, dict[IPv6Network | None, socket.socket]] = {}
        """Node → network → socket. None stands for the IPv4 network of all nodes."""
        self._expected: dict[tuple[str, int], asyncio.Future[int]] = {}
        """(receiving node, datagram's number) → the time of its arrival."""
        self._numbers = itertools.count(1)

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
            created.bind((host, 0))
            opened[network] = created
            asyncio.get_running_loop().add_reader(created, self._receive, machine.node, created)

    def close(self, node: str) -> None:
        """Closes the node's sockets."""
        for closed in self._sockets.pop(node).values():
            asyncio.get_running_loop().remove_reader(closed)
            closed.close()

    async def one_way(self, links: Sequence[Link], timeout_s: float) -> list[Link]:
        """Sends datagrams over links. Returns the links on which a datagram arrived in time.

        There are no replies, so a cut in the opposite direction does not matter.
        """
        arrivals = {link: self._expect(link[1]) for link in links}
        try:
            for _ in range(_TRIES):
                missing = [link for link in links if not arrivals[link][1].done()]
                if not missing:
                    break
                for link in missing:
                    self._send(link, b"there", arrivals[link][0])
                await asyncio.wait(
                    [arrivals[link][1] for link in missing], timeout=timeout_s / _TRIES
                )
            return [link for link in links if arrivals[link][1].done()]
        finally:
            for (_, to), (number, _) in arrivals.items():
                self._expected.pop((to, number), None)

    async def round_trip(self, link: Link, timeout_s: float) -> int | None:
        """The round-trip time of one datagram in nanoseconds. None if it did not return in time."""
        number, reply = self._expect(link[0])
        try:
            sent = time.monotonic_ns()
            self._send(link, b"echo", number)
            with suppress(TimeoutError):
                return await asyncio.wait_for(reply, timeout_s) - sent
            return None
        finally:
            self._expected.pop((link[0], number), None)

    def _expect(self, node: str) -> tuple[int, asyncio.Future[int]]:
        number = next(self._numbers)
        arrival: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._expected[node, number] = arrival
        return number, arrival

    def _send(self, link: Link, kind: bytes, number: int) -> None:
        source, to = self._sockets[link[0]], self._sockets[link[1]]
        for network in source.keys() & to.keys():
            # An error here (a firewall that rejects, a full buffer) counts as a lost packet.
            with suppress(OSError):
                source[network].sendto(b"%s %d" % (kind, number), to[network].getsockname())

    def _receive(self, node: str, receiver: socket.socket) -> None:
        with suppress(OSError):
            while True:
                data, sender = receiver.recvfrom(64)
                now = time.monotonic_ns()
                kind, _, number = data.partition(b" ")
                if kind == b"echo":
                    receiver.sendto(b"there " + number, sender)
                    continue
                arrival = self._expected.get((node, int(number)))
                if arrival is not None and not arrival.done():
                    arrival.set_result(now)
