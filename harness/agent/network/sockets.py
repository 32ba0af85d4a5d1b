"""Finds the sockets of a node's server, which show how it reaches other nodes (sock_diag(7))."""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from collections.abc import Collection, Iterator
from contextlib import ExitStack, suppress
from typing import NamedTuple

from harness.agent import linux, machines
from harness.agent.machines import LISTEN, Machine, socket_inodes
from harness.agent.netlink import attributes

# Constants of linux/inet_diag.h, net/tcp_states.h and linux/if_ether.h.
_INFO, _ESTABLISHED, _ALL_STATES = 2, 1, 0xFFF
_IPV4, _IPV6 = 0x0800, 0x86DD
_TCP_INFO = struct.Struct("=52xII60xQQ")
_HEADERS_BYTES = 64
_DOCKER_DNS = "127.0.0.11"


class Socket(NamedTuple):
    """A socket. ``inode`` is 0 if its process has closed it.

    Attributes:
        data_ms, ack_ms: the time since TCP has last received data, and an acknowledgement.
        sent, received: the bytes that have arrived at the other end, and at this one.
    """

    local: tuple[str, int]
    remote: tuple[str, int]
    state: int
    inode: int
    data_ms: int
    ack_ms: int
    sent: int
    received: int


class ServerSockets:
    """The sockets of a server at one moment, and those of the local proxies that it calls.

    Attributes:
        listening: the addresses at which they accept connections.
        listeners: the inode of each listening socket in the node's network → its port.
        receivers: the inodes of the unconnected UDP sockets in this network.
        receiving: the addresses at which they accept datagrams from any sender.
        ports, udp_ports: the ports on which they accept connections, and datagrams.
        tcp: their other TCP sockets.
        closed: the connections that any process of the node has closed in the last minute.
    """

    def __init__(self, machine: Machine, *, only_listening: bool = False) -> None:
        """Raises OSError if the kernel does not list sockets."""
        # On a shared machine, only the connections show which proxies belong to the server.
        states = 1 << LISTEN if only_listening and not machine.shared else _ALL_STATES
        pids = [it.pid for it in machines.server_processes(machine)] if machine.shared else []
        with ExitStack() as stack:
            netns = machine.netns
            # A container on a host has a network of its own. The server may have ended.
            with suppress(IndexError, OSError):
                netns = linux.open_netns(pids[0])
                stack.callback(os.close, netns)
            with linux.in_netns(netns):
                tcp = list(_listed(socket.IPPROTO_TCP, states))
                udp = [] if only_listening else list(_listed(socket.IPPROTO_UDP, states))
        if machine.shared:
            own = socket_inodes(pids)
            own |= _of_local_proxies(own, tcp)
        else:
            own = {it.inode for it in tcp + udp if it.inode and it.local[0] != _DOCKER_DNS}
            own -= socket_inodes([os.getpid()] if own else [])
        self.listening = {it.local for it in tcp if it.inode in own and it.state == LISTEN}
        self.listeners = {it.inode: it.local[1] for it in tcp if it.state == LISTEN}
        self.receivers = {it.inode for it in udp if not it.remote[1]}
        self.ports = {port for _, port in self.listening}
        self.receiving = {it.local for it in udp if it.inode in own and not it.remote[1]}
        self.udp_ports = {it.local[1] for it in udp if it.inode in own}
        self.tcp = [it for it in tcp if it.inode in own and it.state != LISTEN]
        self.closed = [it for it in tcp if not it.inode]

    def established(self) -> list[Socket]:
        """The open connections, those with the latest traffic first."""
        return sorted((it for it in self.tcp if it.state == _ESTABLISHED), key=lambda it: it.ack_ms)


def _listed(protocol: int, states: int) -> Iterator[Socket]:
    for family, body in machines.dump_sockets(protocol, states, 1 << (_INFO - 1)):
        port, remote_port, address, remote = struct.unpack_from("!HH16s16s", body, 4)
        info = dict(attributes(body[72:])).get(_INFO, b"").ljust(_TCP_INFO.size, b"\0")
        yield Socket(
            (_address(family, address), port),
            (_address(family, remote), remote_port),
            body[1],
            struct.unpack_from("=I", body, 68)[0],
            *_TCP_INFO.unpack_from(info),
        )


def _address(family: int, packed: bytes) -> str:
    size = 4 if family == socket.AF_INET else 16
    return socket.inet_ntop(family, packed[:size]).removeprefix("::ffff:")


def _of_local_proxies(own: set[int], tcp: Collection[Socket]) -> set[int]:
    """The sockets of the other local processes to which one of the ``own`` is connected."""
    called = {
        it.remote[1]
        for it in tcp
        if it.inode in own and (it.remote[0] == it.local[0] or it.remote[0].startswith("127."))
    }
    listeners = {it.inode for it in tcp if it.state == LISTEN and it.local[1] in called} - own
    if not listeners:
        return set()
    by_process = (socket_inodes([it.pid]) for it in machines.find_processes())
    return {it for inodes in by_process if inodes & listeners for it in inodes}


async def datagram_senders(
    machine: Machine, ports: Collection[int], seconds: float
) -> set[tuple[str, int]]:
    """The sender's address and the port of datagrams for these ports, even if a cut drops them.

    A UDP socket does not know its peers, so this reads the headers of packets for some time.
    """
    found, loop = set(), asyncio.get_running_loop()

    def read(tap: socket.socket) -> None:
        with suppress(OSError, IndexError):
            packet = tap.recv(_HEADERS_BYTES)
            if packet[0] >> 4 == 4:
                protocol, udp = packet[9], packet[4 * (packet[0] & 15) :]
                sender = _address(socket.AF_INET, packet[12:])
            else:
                protocol, udp, sender = (
                    packet[6],
                    packet[40:],
                    _address(socket.AF_INET6, packet[8:]),
                )
            if (
                protocol == socket.IPPROTO_UDP
                and (port := int.from_bytes(udp[2:4], "big")) in ports
            ):
                found.add((sender, port))

    with ExitStack() as stack:
        for version in (_IPV4, _IPV6):
            with linux.in_netns(machine.netns):
                tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(version))
            stack.enter_context(tap).setblocking(False)
            loop.add_reader(tap, read, tap)
            stack.callback(loop.remove_reader, tap)
        await asyncio.sleep(seconds)
    return found
