"""NFQUEUE: a queue in the kernel, where each packet waits until this program accepts or drops it.

The program receives the packets and sends its verdicts as netlink messages. Their format is defined
in linux/netfilter/nfnetlink_queue.h.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from itertools import product

from harness.agent.netlink import REQUEST, Message, Netlink, attribute, attributes, decode, encode
from harness.agent.network.rules import QUEUE

_NETLINK_NETFILTER = 12
_SUBSYSTEM_QUEUE = 3 << 8
_PACKET, _VERDICT, _CONFIG = 0, 1, 2
_CFG_COMMAND, _CFG_PARAMS, _CFG_MAX_LENGTH, _CFG_MASK, _CFG_FLAGS = 1, 2, 3, 4, 5
_BIND, _COPY_PACKET = 1, 2
_FAIL_OPEN, _GSO = 1, 4
_PACKET_HEADER, _VERDICT_HEADER, _PAYLOAD, _INFO = 1, 2, 10, 14
_CHECKSUM_NOT_READY = 1
_SOURCE: dict[int, tuple[int, int]] = {socket.AF_INET: (12, 4), socket.AF_INET6: (8, 16)}
"""Address family → the offset and the length of the sender's address in the IP header.

The receiver's address follows it, and is the last field of the header.
"""
_DROP, _ACCEPT = 0, 1
_COPIED_BYTES = 0xFFFF
"""How many bytes of each packet the kernel sends to the agent at most.

This is enough for a whole packet. The agent needs it to duplicate or corrupt the packet.
"""
_MAX_PACKETS = 65536
_BUFFER = 8 << 20
_SO_RCVBUFFORCE = 33
_SOL_NETLINK, _NETLINK_NO_ENOBUFS = 270, 5

_NFNETLINK_HEADER = struct.Struct(">BBH")
_DECISION = struct.Struct(">II")


@dataclass
class Packet:
    """A packet that waits for a verdict.

    Attributes:
        number: identifies the packet in its queue.
        family: the address family.
        source: the sender's address.
        payload: the whole packet, IP header included.
        partial_checksum: the TCP or UDP checksum is not complete yet. A network card would complete
            it, but a veth device does not.
        queue: the number of its queue.
    """

    number: int
    family: int
    source: str
    payload: bytes = b""
    partial_checksum: bool = False
    queue: int = QUEUE


def nfnetlink_header(family: int, queue: int) -> bytes:
    """The header with which the body of every nfnetlink message begins."""
    return _NFNETLINK_HEADER.pack(family, 0, queue)


def addresses(family: int, payload: bytes) -> tuple[str, str]:
    """The addresses of a packet's sender and receiver. They are empty if it has no IP header."""
    at, size = _SOURCE.get(family, (0, 0))
    if not size or len(payload) < at + 2 * size:
        return "", ""
    source, to = payload[at : at + size], payload[at + size : at + 2 * size]
    return socket.inet_ntop(family, source), socket.inet_ntop(family, to)


def packets(datagram: bytes) -> Iterator[Packet]:
    """Decodes the packets in a datagram from the kernel."""
    for message in decode(datagram):
        kind, body = message.kind, message.body
        if kind != _SUBSYSTEM_QUEUE | _PACKET or len(body) < _NFNETLINK_HEADER.size:
            continue
        found = dict(attributes(body[_NFNETLINK_HEADER.size :]))
        header, payload = found.get(_PACKET_HEADER, b""), found.get(_PAYLOAD, b"")
        if len(header) < 4:
            continue
        number = int.from_bytes(header[:4], "big")
        family, _, queue = _NFNETLINK_HEADER.unpack_from(body)
        source, _ = addresses(family, payload)
        info = int.from_bytes(found.get(_INFO, b""), "big")
        yield Packet(number, family, source, payload, bool(info & _CHECKSUM_NOT_READY), queue)


def verdict(packet: Packet, accept: bool, payload: bytes | None = None) -> bytes:
    """The message that accepts or drops a packet. ``payload`` replaces the packet's content.

    The kernel verifies the checksum of replaced content, and drops the packet if it is wrong.
    """
    decision = _DECISION.pack(_ACCEPT if accept else _DROP, packet.number)
    if payload is None:
        return _verdict_head(packet.family, packet.queue, 0) + decision
    content = attribute(_PAYLOAD, payload)
    return _verdict_head(packet.family, packet.queue, len(content)) + decision + content


@lru_cache
def _verdict_head(family: int, queue: int, further_bytes: int) -> bytes:
    """The bytes of a verdict before its decision. Nearly all packets need the same ones."""
    head = nfnetlink_header(family, queue)
    body = head + attribute(_VERDICT_HEADER, bytes(_DECISION.size)) + bytes(further_bytes)
    message = encode(Message(_SUBSYSTEM_QUEUE | _VERDICT, REQUEST, 0, body))
    return message[: -_DECISION.size - further_bytes]


def passing(queue: int, *, on: bool) -> bytes:
    """The messages after which the kernel accepts the new packets of a queue itself, or stops that.

    The queue then has no room, and accepts what does not fit. In this order, no packet is dropped.
    """
    settings = [_flag(_FAIL_OPEN, on=on), _length(0 if on else _MAX_PACKETS)]
    head = nfnetlink_header(socket.AF_UNSPEC, queue)
    return b"".join(
        encode(Message(_SUBSYSTEM_QUEUE | _CONFIG, REQUEST, 0, head + setting))
        for setting in (settings if on else reversed(settings))
    )


def _flag(flag: int, *, on: bool) -> bytes:
    mask, value = struct.pack(">I", flag), struct.pack(">I", flag if on else 0)
    return attribute(_CFG_MASK, mask) + attribute(_CFG_FLAGS, value)


def _length(packets: int) -> bytes:
    return attribute(_CFG_MAX_LENGTH, struct.pack(">I", packets))


class Queue(Netlink):
    """The packet queues of some senders. They belong to the namespace in which they are created.

    If a queue or the socket is full, the kernel drops further packets, so that none escapes a
    fault. A queue exists until the last file descriptor of the socket is closed. After that,
    packets pass if the firewall rule that sends them to the queue has the option ``bypass``.
    """

    def __init__(self, senders: int = 1) -> None:
        """Creates a queue for each sender. All their packets arrive at one socket.

        Raises:
            OSError: the kernel does not support NFQUEUE, or another program uses such a queue.
        """
        super().__init__(_NETLINK_NETFILTER)
        settings = (
            attribute(_CFG_COMMAND, struct.pack(">BBH", _BIND, 0, 0)),
            attribute(_CFG_PARAMS, struct.pack(">IB", _COPIED_BYTES, _COPY_PACKET)),
            _length(_MAX_PACKETS),
            _flag(_GSO, on=True),
        )
        try:
            for queue, setting in product(range(QUEUE, QUEUE + senders), settings):
                self._configure(queue, setting)
        except OSError:
            self.close()
            raise
        # A burst of packets must not overflow the socket's buffer. Only root can exceed the
        # system's limit for the buffer size.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER)
        with suppress(PermissionError):
            self.socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER)
        self.socket.setsockopt(_SOL_NETLINK, _NETLINK_NO_ENOBUFS, 1)

    def _configure(self, queue: int, encoded_attributes: bytes) -> None:
        body = nfnetlink_header(socket.AF_UNSPEC, queue) + encoded_attributes
        self.request("binding a packet queue", _SUBSYSTEM_QUEUE | _CONFIG, 0, body)
