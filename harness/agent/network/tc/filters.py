"""Attaches programs to devices, and reads the counters of queues (linux/pkt_cls.h).

These are requests of rtnetlink(7), because the command tc can neither redirect a copy of a packet
nor attach a program that has no file.
"""

from __future__ import annotations

import errno
import socket
import struct
from typing import NamedTuple

from harness.agent.netlink import CREATE, EXCLUSIVE, Netlink, attribute, attributes, nested, uint32
from harness.agent.network.tc.classifier import INSTRUCTION

INGRESS, EGRESS = 0xFFFFFFF2, 0xFFFFFFF3
HOOKS = 0xFFFF0000
"""The handle of the ``clsact`` or ``ingress`` of a device. They hold filters, but no packets."""

_HOOKS_PARENT = 0xFFFFFFF1
_OWN_HANDLE = 0x7411
"""Tells the agent's filters from the user's."""
_HEADER = struct.Struct("=4xiIII")
"""``tcmsg``: the device, the handle, the parent, and a filter's priority and protocol."""
_STATISTICS = struct.Struct("=QII12xI")
_NEW_QUEUE, _DELETE_QUEUE, _GET_QUEUE = 36, 37, 38
_NEW_FILTER, _DELETE_FILTER, _GET_FILTER = 44, 45, 46
_KIND, _OPTIONS, _STATS = 1, 2, 3
_BPF_ACTIONS, _BPF_LENGTH, _BPF_CODE, _BPF_DESCRIPTOR, _BPF_FLAGS = 1, 4, 5, 6, 8
_DIRECT_ACTION, _MIRRED_PARAMETERS, _REDIRECT = 1, 2, 1
_CONTINUE, _STOLEN = -1, 4
_ALL_PROTOCOLS = socket.htons(3)


class Slot(NamedTuple):
    """The place of a filter. Filters with a lower ``priority`` get a packet first."""

    device: int
    parent: int
    priority: int


class Queue(NamedTuple):
    """The kind of a queue, the bytes that it has sent, and its numbers of packets."""

    kind: str
    sent_bytes: int
    sent: int
    dropped: int
    waiting: int


def classifying(program: bytes) -> bytes:
    """The options of a filter that runs a classic program."""
    length = struct.pack("=H", len(program) // INSTRUCTION.size)
    return attribute(_BPF_LENGTH, length) + attribute(_BPF_CODE, program)


def redirecting(program: bytes, device: int, *, copies: bool) -> bytes:
    """The options of a filter that sends matching packets, or their copies, to a device."""
    parameters = struct.pack("=8xi8xiI", _CONTINUE if copies else _STOLEN, _REDIRECT, device)
    options = nested(_OPTIONS, attribute(_MIRRED_PARAMETERS, parameters))
    action = nested(1, attribute(_KIND, b"mirred\0"), options)
    return classifying(program) + nested(_BPF_ACTIONS, action)


def deciding(descriptor: int) -> bytes:
    """The options of a filter whose loaded program decides whether later filters apply."""
    return uint32(_BPF_DESCRIPTOR, descriptor) + uint32(_BPF_FLAGS, _DIRECT_ACTION)


def attach(netlink: Netlink, slot: Slot, options: bytes) -> None:
    """Adds a filter, or replaces it in one step."""
    body = _filter(slot) + nested(_OPTIONS, options)
    netlink.request("adding a filter (cls_bpf, act_mirred)", _NEW_FILTER, CREATE, body)


def detach(netlink: Netlink, slot: Slot) -> None:
    """Removes a filter of the agent."""
    netlink.request("removing a filter", _DELETE_FILTER, 0, _filter(slot))


def _filter(slot: Slot) -> bytes:
    info = slot.priority << 16 | _ALL_PROTOCOLS
    return _HEADER.pack(slot.device, _OWN_HANDLE, slot.parent, info) + attribute(_KIND, b"bpf\0")


def attached(netlink: Netlink, device: int, *, only_own: bool = True) -> set[Slot]:
    """The filters for the packets that a device receives and sends."""
    found = set()
    for parent in directions(netlink).get(device, ()):
        for body in netlink.dump(_GET_FILTER, _HEADER.pack(device, 0, parent, 0)):
            _, handle, _, info = _HEADER.unpack_from(body)
            if handle == _OWN_HANDLE or not only_own:
                found.add(Slot(device, parent, info >> 16))
    return found


def directions(netlink: Netlink) -> dict[int, tuple[int, ...]]:
    """Each device that can have filters now → their directions."""
    return {
        device: (INGRESS, EGRESS) if queue.kind == "clsact" else (INGRESS,)
        for (device, handle), queue in queues(netlink).items()
        if handle == HOOKS
    }


def add_hooks(netlink: Netlink, device: int) -> None:
    """Lets a device have filters in both directions."""
    netlink.request("adding clsact", _NEW_QUEUE, CREATE | EXCLUSIVE, _hooks(device))


def remove_hooks(netlink: Netlink, device: int) -> None:
    """Undoes :func:`add_hooks`."""
    netlink.request("removing clsact", _DELETE_QUEUE, 0, _hooks(device))


def _hooks(device: int) -> bytes:
    return _HEADER.pack(device, HOOKS, _HOOKS_PARENT, 0) + attribute(_KIND, b"clsact\0")


def queues(netlink: Netlink) -> dict[tuple[int, int], Queue]:
    """All queues by their device and their handle."""
    found = {}
    try:
        for body in netlink.dump(_GET_QUEUE, _HEADER.pack(0, 0, 0, 0)):
            device, handle, _, _ = _HEADER.unpack_from(body)
            fields = dict(attributes(body[_HEADER.size :]))
            kind = fields[_KIND].rstrip(b"\0").decode()
            found[device, handle] = Queue(kind, *_STATISTICS.unpack_from(fields[_STATS]))
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:  # A kernel without traffic control has no queues.
            raise
    return found
