"""Prepares the network namespace of the clients, and creates sockets in it for the harness.

In this namespace only the addresses of the cluster can be reached. All other IPv4 addresses belong
to the namespace itself, which refuses connections at once. So the address of every name server
leads to the agent, which knows only the names of the cluster.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import struct
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address

from harness.agent import linux
from harness.agent.netlink import APPEND, CREATE, Netlink, attribute, nested, uint32
from harness.agent.network import dns
from harness.agent.network.socket_requests import serve_sockets

# Constants of linux/rtnetlink.h, linux/fib_rules.h, linux/if_link.h, linux/ip.h and linux/in.h.
_RTM_SETLINK, _RTM_NEWROUTE, _RTM_NEWRULE = 19, 24, 32
_DESTINATION, _DEVICE, _PRIORITY, _SOURCE = 1, 4, 6, 7
_MAIN_TABLE, _LOCAL_TABLE = 254, 255
_USE_TABLE, _UNREACHABLE = 1, 7
_STATIC, _HOST_SCOPE, _LOCAL_ROUTE, _THROW_ROUTE = 4, 254, 2, 9
_IFLA_AF_SPEC, _IFLA_INET_CONF, _ARP_IGNORE = 26, 1, 19
_IP_PKTINFO = 8
_ROUTE = struct.Struct("=BBBBBBBBI")
"""The header of routes and of routing rules."""


class ClientNetwork:
    """The network namespace ``netns``, in which clients live. None is the agent's own namespace."""

    def __init__(self, netns: int | None, channel: socket.socket) -> None:
        """Closes the namespace, and starts to serve the requests for sockets on ``channel``.

        Raises:
            OSError: the kernel refused.
        """
        self._names: Mapping[str, Sequence[str]] = {}
        self._reachable: set[str] = set()
        with linux.in_netns(netns):
            self._netlink = Netlink(socket.NETLINK_ROUTE)
            self._dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            self._refuse_everything()
            # The thread stays in this namespace. It answers while the agent waits for a tool.
            threading.Thread(target=serve_sockets, args=(channel,), daemon=True).start()
        self._dns.setsockopt(socket.SOL_IP, _IP_PKTINFO, 1)
        self._dns.bind(("", 53))
        asyncio.get_running_loop().add_reader(self._dns, self._answer_query)

    def set_names(self, names: Mapping[str, Sequence[str]]) -> None:
        """Sets the names (in lower case) that clients resolve. Their addresses become reachable."""
        self._names = names
        for text in {it for addresses in names.values() for it in addresses} - self._reachable:
            address = ip_address(text)
            if address.version == 4:
                # The search for a route then continues in the main table.
                self._add_route(_THROW_ROUTE, 0, address.packed)
            else:
                self._add_rule(socket.AF_INET6, 100, _USE_TABLE, _MAIN_TABLE, address.packed)
            self._reachable.add(text)

    def _refuse_everything(self) -> None:
        # Other members of the network must not learn that this namespace has all addresses.
        setting = nested(_IFLA_INET_CONF, uint32(_ARP_IGNORE, 1))
        for index, _ in socket.if_nameindex():
            body = struct.pack("=4xi8x", index)
            body += nested(_IFLA_AF_SPEC, nested(socket.AF_INET, setting))
            self._netlink.request("restricting ARP", _RTM_SETLINK, 0, body)
        # Without any added rule, the kernel would treat the local and the main table as one.
        self._add_rule(socket.AF_INET, 100, _USE_TABLE, _MAIN_TABLE)
        device = uint32(_DEVICE, socket.if_nametoindex("lo"))
        source = attribute(_SOURCE, socket.inet_aton("127.0.0.1"))
        self._add_route(_LOCAL_ROUTE, _HOST_SCOPE, b"", device + source)
        try:
            self._add_rule(socket.AF_INET6, 200, _UNREACHABLE)
        except OSError as error:
            if error.errno not in (errno.EAFNOSUPPORT, errno.EOPNOTSUPP):  # there is no IPv6
                raise

    def _add_route(self, kind: int, scope: int, to: bytes, more: bytes = b"") -> None:
        """Adds a route to the local table, for the IPv4 address ``to`` or for all addresses."""
        body = _ROUTE.pack(socket.AF_INET, 8 * len(to), 0, 0, _LOCAL_TABLE, _STATIC, scope, kind, 0)
        body += attribute(_DESTINATION, to) if to else b""
        self._netlink.request("adding a route", _RTM_NEWROUTE, CREATE | APPEND, body + more)

    def _add_rule(
        self, family: int, priority: int, action: int, table: int = 0, to: bytes = b""
    ) -> None:
        """Adds a routing rule (ip-rule(8)) for the address ``to``, or for all addresses."""
        body = _ROUTE.pack(family, 8 * len(to), 0, 0, table, 0, 0, action, 0)
        body += uint32(_PRIORITY, priority)
        body += attribute(_DESTINATION, to) if to else b""
        self._netlink.request("adding a routing rule", _RTM_NEWRULE, CREATE, body)

    def _answer_query(self) -> None:
        with suppress(OSError):
            query, ((level, kind, info),), _, sender = self._dns.recvmsg(512, 64)
            if answer := dns.answer(query, self._names):
                # The answer must come from the address to which the query was sent.
                source = bytes(4) + info[8:12] + bytes(4)
                self._dns.sendmsg([answer], [(level, kind, source)], 0, sender)
