"""Builds the network of a netns cluster.

The agent's network namespace has a bridge. Each node has a network namespace of its own, which a
pair of veth devices connects to the bridge. Everything is created by rtnetlink(7) requests, so no
external program is needed.
"""

from __future__ import annotations

import socket
import struct
from contextlib import closing
from pathlib import Path

from harness.agent import linux
from harness.agent.netlink import CREATE, EXCLUSIVE, Netlink, attribute, nested, uint32

BRIDGE = "br0"
DEVICE = "eth0"
PREFIX = 24
MAX_NODES = 200

# Constants of linux/rtnetlink.h, linux/if_link.h, linux/veth.h, linux/if_addr.h and linux/if.h.
_RTM_NEWLINK, _RTM_NEWADDR = 16, 20
_IFLA_IFNAME, _IFLA_MASTER, _IFLA_LINKINFO, _IFLA_NET_NS_FD = 3, 10, 18, 28
_IFLA_INFO_KIND, _IFLA_INFO_DATA, _VETH_INFO_PEER = 1, 2, 1
_IFA_ADDRESS, _IFA_LOCAL, _IFA_BROADCAST = 1, 2, 4
_IFF_UP = 1


def address(number: int, subnet: int = 0) -> str:
    """The IP address of the node with this number. Numbers start at 1."""
    return f"10.77.{subnet}.{10 + number}"


class Bridge:
    """A bridge in the current network namespace. It connects the nodes and their clients."""

    def __init__(self) -> None:
        """Creates the bridge.

        Raises:
            OSError: the kernel refused.
        """
        _disable_ipv6()
        self._netlink = Netlink(socket.NETLINK_ROUTE)
        bring_up(self._netlink, "lo")
        info = nested(_IFLA_LINKINFO, attribute(_IFLA_INFO_KIND, b"bridge\0"))
        body = _link_header(0) + _name(BRIDGE) + info
        self._netlink.request("creating a bridge", _RTM_NEWLINK, CREATE | EXCLUSIVE, body)
        bring_up(self._netlink, BRIDGE)

    def join(self, subnet: int) -> str:
        """Gives the bridge its own address in the nodes' subnet, and returns it."""
        own = f"10.77.{subnet}.1"
        _set_address(self._netlink, BRIDGE, own)
        return own

    def add_node(self, number: int, subnet: int = 0) -> int:
        """Creates a network namespace whose ``eth0`` is connected to the bridge.

        Returns:
            A file descriptor. The namespace exists as long as this descriptor is open.

        Raises:
            OSError: the kernel refused.
        """
        netns = linux.new_netns()
        port = f"port{number}"
        peer = _link_header(0) + _name(DEVICE) + uint32(_IFLA_NET_NS_FD, netns)
        info = nested(
            _IFLA_LINKINFO,
            attribute(_IFLA_INFO_KIND, b"veth\0"),
            attribute(_IFLA_INFO_DATA, attribute(_VETH_INFO_PEER, peer)),
        )
        with linux.in_netns(netns):
            _disable_ipv6()
        master = uint32(_IFLA_MASTER, socket.if_nametoindex(BRIDGE))
        body = _link_header(0) + _name(port) + master + info
        self._netlink.request("creating veth devices", _RTM_NEWLINK, CREATE | EXCLUSIVE, body)
        bring_up(self._netlink, port)
        with linux.in_netns(netns), closing(Netlink(socket.NETLINK_ROUTE)) as node:
            bring_up(node, "lo")
            _set_address(node, DEVICE, address(number, subnet))
            bring_up(node, DEVICE)
        return netns


def _disable_ipv6() -> None:
    """Disables IPv6 on devices that are created in this network namespace from now on."""
    # Nodes know only each other's IPv4 addresses, so they need no rules for IPv6.
    sysctl = Path("/proc/sys/net/ipv6/conf/default/disable_ipv6")
    if sysctl.exists():
        sysctl.write_text("1")


def _link_header(index: int, flags: int = 0, change: int = 0) -> bytes:
    """The ``ifinfomsg`` with which messages about network devices begin."""
    return struct.pack("=BxHiII", socket.AF_UNSPEC, 0, index, flags, change)


def _name(name: str) -> bytes:
    return attribute(_IFLA_IFNAME, name.encode() + b"\0")


def bring_up(netlink: Netlink, device: str) -> None:
    """Turns a network device on."""
    header = _link_header(socket.if_nametoindex(device), _IFF_UP, _IFF_UP)
    netlink.request(f"bringing {device} up", _RTM_NEWLINK, 0, header)


def _set_address(netlink: Netlink, device: str, ip: str) -> None:
    packed = socket.inet_aton(ip)
    body = (
        struct.pack("=BBBBI", socket.AF_INET, PREFIX, 0, 0, socket.if_nametoindex(device))
        + attribute(_IFA_LOCAL, packed)
        + attribute(_IFA_ADDRESS, packed)
        + attribute(_IFA_BROADCAST, packed[:3] + b"\xff")
    )
    netlink.request(f"setting the address of {device}", _RTM_NEWADDR, CREATE | EXCLUSIVE, body)
