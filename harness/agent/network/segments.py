"""Reads and changes TCP segments."""

from __future__ import annotations

import socket
import struct
from dataclasses import replace

from harness.agent.network.nfqueue import Packet
from harness.agent.network.packet_corruption import ip_header, ones_complement_sum, with_checksum

_TCP = struct.Struct(">HHIIBBH4x")
FIN, SYN, RST, _ACK = 0x01, 0x02, 0x04, 0x10


class Segment:
    """A TCP segment. ``ends`` has its addresses and ports."""

    def __init__(self, packet: Packet, at: int, addresses: bytes) -> None:
        self.packet, tcp = packet, packet.payload[at:]
        _, self.port, self.number, self.ack, length, self.flags, self.window = _TCP.unpack_from(tcp)
        self.head, self.data = tcp[: 4 * (length >> 4)], tcp[4 * (length >> 4) :]
        self.ends, self._at, self._addresses = addresses + tcp[:4], at, addresses

    def changed(self, size: int, flags: int, window: int, skipped: int = 0) -> bytes:
        """The packet with ``size`` bytes of its data, which follow the ``skipped`` ones."""
        head = bytearray(self.head)
        struct.pack_into(">I", head, 4, (self.number + skipped) % 2**32)
        struct.pack_into(">BH", head, 13, flags, window)
        return with_segment(self.packet, bytes(head) + self.data[skipped : skipped + size])

    def reset_for_sender(self, window: int = 0) -> bytes:
        size, head = len(self._addresses) // 2, self.head
        ip = self.packet.payload[: self._at]
        ip = ip.replace(self._addresses, self._addresses[size:] + self._addresses[:size])
        tcp = head[2:4] + head[:2] + head[8:12] + head[4:8]
        return as_reset(replace(self.packet, payload=ip + tcp), window)


def segment_of(packet: Packet) -> Segment | None:
    """The packet's TCP segment. None if it has another protocol."""
    at, protocol, addresses = ip_header(packet)
    is_tcp = protocol == socket.IPPROTO_TCP and len(packet.payload) >= at + _TCP.size
    return Segment(packet, at, addresses) if is_tcp else None


def as_reset(packet: Packet, window: int = 0) -> bytes:
    """A reset with the sequence number of a segment, which the receiver therefore accepts."""
    at, _, _ = ip_header(packet)
    tcp = packet.payload[at : at + 12] + struct.pack(">BBH4x", _TCP.size << 2, RST | _ACK, window)
    return with_segment(packet, tcp)


def with_segment(packet: Packet, tcp: bytes) -> bytes:
    """A packet with another TCP segment, and with the lengths and checksums that fit it."""
    at, _, _ = ip_header(packet)
    head = bytearray(packet.payload[:at])
    if packet.family == socket.AF_INET6:
        struct.pack_into(">H", head, 4, len(tcp))
    else:
        struct.pack_into(">H", head, 2, at + len(tcp))
        struct.pack_into(">H", head, 10, 0)
        struct.pack_into(">H", head, 10, -ones_complement_sum(bytes(head)) % 0xFFFF)
    return with_checksum(replace(packet, payload=bytes(head) + tcp, partial_checksum=True))
