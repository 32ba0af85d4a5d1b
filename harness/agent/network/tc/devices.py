"""Creates the agent's devices in a node, and removes all that shaping with tc has added.

The devices are of the kind ``ifb``, which returns each packet to the place that it came from. The
removal reads what to do from the kernel, so another process can finish the work of a killed agent.
"""

from __future__ import annotations

import socket
import struct
from contextlib import closing, suppress
from typing import NamedTuple

from harness.agent import linux
from harness.agent.netlink import CREATE, EXCLUSIVE, Netlink, attribute, attributes, nested
from harness.agent.network.tc import filters

PACKETS, COPIES = "quorum-shape", "quorum-copy"
"""The agent's devices. The alias of the first lists the devices to which it has added hooks."""

# Constants of linux/rtnetlink.h, linux/if_link.h and linux/if.h.
_HEADER = struct.Struct("=4xiII")
_NEW_LINK, _DELETE_LINK, _GET_LINK, _GET_ADDRESS = 16, 17, 18, 22
_NAME, _MTU, _MASTER, _LINK_INFO, _ALIAS, _OF_FAMILY = 3, 4, 10, 18, 20, 26
_KIND, _ADDRESS_MODE, _NO_ADDRESS = 1, 8, b"\1"
_UP, _LOOPBACK = 1, 8


class Device(NamedTuple):
    """A network device. It ``is_port`` if it belongs to a bridge or a bond."""

    number: int
    name: str
    mtu: int
    alias: str
    is_loopback: bool
    is_port: bool


def connect(netns: int | None) -> closing[Netlink]:
    """A socket for requests about the devices in a network namespace."""
    with linux.in_netns(netns):
        return closing(Netlink(socket.NETLINK_ROUTE))


def listed(netlink: Netlink) -> dict[str, Device]:
    """All devices by their names."""
    found = {}
    for body in netlink.dump(_GET_LINK, _HEADER.pack(0, 0, 0)):
        number, flags, _ = _HEADER.unpack_from(body)
        fields = dict(attributes(body[_HEADER.size :]))
        name, alias = (
            fields.get(kind, b"").rstrip(b"\0").decode(errors="replace") for kind in (_NAME, _ALIAS)
        )
        (mtu,) = struct.unpack("=I", fields[_MTU])
        found[name] = Device(number, name, mtu, alias, bool(flags & _LOOPBACK), _MASTER in fields)
    return found


def entrances(netlink: Netlink) -> list[Device]:
    """The devices at which packets of other nodes can arrive. A packet passes only one of them."""
    addresses = netlink.dump(_GET_ADDRESS, bytes(8))
    with_address = {struct.unpack_from("=4xi", body)[0] for body in addresses}
    return [
        device
        for device in listed(netlink).values()
        if device.number in with_address and not (device.is_loopback or device.is_port)
    ]


def create(netlink: Netlink, name: str) -> int:
    """Creates a device without addresses, and returns its number."""
    body = _HEADER.pack(0, 0, 0) + attribute(_NAME, name.encode() + b"\0")
    body += nested(_LINK_INFO, attribute(_KIND, b"ifb\0"))
    netlink.request("creating an ifb device", _NEW_LINK, CREATE | EXCLUSIVE, body)
    number = listed(netlink)[name].number
    ipv6 = nested(_OF_FAMILY, nested(socket.AF_INET6, attribute(_ADDRESS_MODE, _NO_ADDRESS)))
    with suppress(OSError):  # The kernel may have no IPv6.
        netlink.request(f"changing {name}", _NEW_LINK, 0, _HEADER.pack(number, 0, 0) + ipv6)
    netlink.request(f"bringing {name} up", _NEW_LINK, 0, _HEADER.pack(number, _UP, _UP))
    return number


def delete(netlink: Netlink, number: int) -> None:
    """Deletes a device with its queues and filters."""
    netlink.request("deleting an ifb device", _DELETE_LINK, 0, _HEADER.pack(number, 0, 0))


def allow_filters(netlink: Netlink, number: int) -> tuple[int, ...]:
    """Adds hooks to a device unless it has some. Returns their directions."""
    if number not in filters.directions(netlink):
        own = listed(netlink)[PACKETS]
        alias = attribute(_ALIAS, " ".join(sorted({*own.alias.split(), str(number)})).encode())
        netlink.request("setting an alias", _NEW_LINK, 0, _HEADER.pack(own.number, 0, 0) + alias)
        filters.add_hooks(netlink, number)
    return filters.directions(netlink)[number]


def remove_all(netns: int | None, *, dry_run: bool = False) -> bool:
    """Removes the filters and devices of any agent. Returns whether there were some."""
    with connect(netns) as netlink:
        found, hooked = listed(netlink), filters.directions(netlink)
        slots = [slot for number in hooked for slot in filters.attached(netlink, number)]
        own = [found[name] for name in (COPIES, PACKETS) if name in found]
        if not dry_run:
            # The filters go first, because they would drop the packets for a missing device.
            for slot in sorted(slots, reverse=True):
                filters.detach(netlink, slot)
            for device in own:
                for number in map(int, device.alias.split()):
                    is_clsact = filters.EGRESS in hooked.get(number, ())
                    if is_clsact and not filters.attached(netlink, number, only_own=False):
                        filters.remove_hooks(netlink, number)
                delete(netlink, device.number)
    return bool(slots or own)
