"""Asks the kernel which addresses a translated TCP connection has on its link."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from contextlib import closing

from harness.agent import linux
from harness.agent.netlink import Netlink, attribute, attributes, nested
from harness.agent.network.sockets import Socket

_Address = tuple[str, int]

# Constants of linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
_NETFILTER, _GET = 12, 0x101
_ORIGINAL, _REPLY = 1, 2
_HOSTS, _SOURCE, _DESTINATION = 1, 1, 2
_PORTS, _PROTOCOL, _SOURCE_PORT, _DESTINATION_PORT = 2, 1, 2, 3
_HEADER = bytes([socket.AF_INET, 0, 0, 0])


def as_on_links(netns: int, sockets: Iterable[Socket]) -> list[Socket]:
    """The sockets of a node, with the addresses that their packets have outside it.

    Raises:
        OSError: the kernel does not tell.
    """
    with linux.in_netns(netns), closing(Netlink(_NETFILTER)) as netlink:
        return [_on_link(netlink, end) if end.local[0] == "127.0.0.1" else end for end in sockets]


def _on_link(netlink: Netlink, end: Socket) -> Socket:
    try:
        # The kernel finds a connection by either of its two directions.
        answer = netlink.get(_GET, _HEADER + _encode(end.local, end.remote))
    except FileNotFoundError:
        return end
    found = dict(attributes(answer[len(_HEADER) :]))
    original, reply = _decode(found[_ORIGINAL]), _decode(found[_REPLY])
    remote, local = reply if original == (end.local, end.remote) else original
    return end._replace(local=local, remote=remote)


def _encode(source: _Address, destination: _Address) -> bytes:
    hosts = nested(
        _HOSTS,
        attribute(_SOURCE, socket.inet_aton(source[0])),
        attribute(_DESTINATION, socket.inet_aton(destination[0])),
    )
    ports = nested(
        _PORTS,
        attribute(_PROTOCOL, bytes([socket.IPPROTO_TCP])),
        attribute(_SOURCE_PORT, source[1].to_bytes(2, "big")),
        attribute(_DESTINATION_PORT, destination[1].to_bytes(2, "big")),
    )
    return nested(_ORIGINAL, hosts, ports)


def _decode(direction: bytes) -> tuple[_Address, _Address]:
    parts = dict(attributes(direction))
    hosts, ports = dict(attributes(parts[_HOSTS])), dict(attributes(parts[_PORTS]))
    return (
        (socket.inet_ntoa(hosts[_SOURCE]), int.from_bytes(ports[_SOURCE_PORT], "big")),
        (socket.inet_ntoa(hosts[_DESTINATION]), int.from_bytes(ports[_DESTINATION_PORT], "big")),
    )
