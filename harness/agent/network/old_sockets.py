"""Removes the connections that the kernel keeps for a minute after their process has ended.

They block a port for a server without ``SO_REUSEADDR``. That is a real defect after a kill, but a
machine has no such connections after a power loss.
"""

from __future__ import annotations

import os
import re
import socket
import struct
from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import LISTEN, Machine, dump_sockets
from harness.agent.netlink import REQUEST, Message, Netlink, encode

# Constants of linux/netlink.h and linux/sock_diag.h.
_SOCK_DIAG, _DESTROY = 4, 21
_CONNECTIONS = 0xFFF & ~(1 << LISTEN)
"""Open ones are included, because the last thread of a killed server may close them late."""
_IDENTITY = slice(4, 52)
_TIMER, _TIME_WAIT_TIMER = 2, 3
_CLOSES_ORPHANS = (6, 11)
"""Before this version of Linux, a destroyed socket without a process may stay for ever."""
_BATCH = 500
_MOST_WAITING = Path("/proc/sys/net/ipv4/tcp_max_tw_buckets")


def prepare(machines: Iterable[Machine]) -> None:
    """If this kernel cannot remove closed connections, the nodes never keep them."""
    own = [machine for machine in machines if not machine.external]
    with suppress(OSError):  # In a container, the setting may be read-only.
        for machine in own if own and not _can_remove(own[0]) else ():
            with linux.in_netns(machine.netns):
                _MOST_WAITING.write_text("0")


def remove(machine: Machine) -> None:
    """Removes the connections of a node. An external container gets a new network anyway."""
    if machine.external:
        return
    with suppress(OSError), linux.in_netns(machine.netns), closing(Netlink(_SOCK_DIAG)) as netlink:
        is_all_safe = _kernel_version() >= _CLOSES_ORPHANS
        requests = [
            _request(family, body[_IDENTITY])
            for family, body in dump_sockets(socket.IPPROTO_TCP, _CONNECTIONS)
            if is_all_safe or body[_TIMER] == _TIME_WAIT_TIMER
        ]
        for start in range(0, len(requests), _BATCH):  # The kernel acts before send returns.
            netlink.socket.send(b"".join(requests[start : start + _BATCH]))


def _kernel_version() -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))


def _request(family: int, identity: bytes) -> bytes:
    body = struct.pack("=BBxxI", family, socket.IPPROTO_TCP, _CONNECTIONS) + identity
    return encode(Message(_DESTROY, REQUEST, 0, body))


def _can_remove(machine: Machine) -> bool:
    """Tries it with one connection, because it depends on the kernel's version and options."""
    with linux.in_netns(machine.netns), socket.socket() as successor:
        with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as client:
            client.connect(address := server.getsockname())
            server.accept()[0].close()
        remove(machine)
        with suppress(OSError):
            successor.bind(address)
            return True
    return False
