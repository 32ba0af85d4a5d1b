"""Changes the bytes of a packet: completes the checksum, or flips a bit.

The flipped bit is what tc-netem(8) calls ``corrupt``. The checksum is completed before the bit is
flipped, and not updated afterwards. So the receiver's kernel detects the error and drops the
packet.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable

from harness.agent.network.nfqueue import Packet

_TCP, _UDP = 6, 17
_CHECKSUM_OFFSET = {_TCP: 16, _UDP: 6}
_MODULUS = 0xFFFF


def ones_complement_sum(data: bytes) -> int:
    """The sum of the data's 16-bit words in ones' complement (RFC 1071), modulo 0xFFFF.

    Instead of adding the words, the function reads ``data`` as one large number and takes it modulo
    0xFFFF. The result is the same, because 2¹⁶ ≡ 1 modulo 0xFFFF.
    """
    return int.from_bytes(data + bytes(len(data) % 2), "big") % _MODULUS


def ip_header(packet: Packet) -> tuple[int, int, bytes]:
    """The length of the IP header, the protocol that follows it, and both addresses."""
    data = packet.payload
    if packet.family == socket.AF_INET6:
        return 40, data[6], data[8:40]
    return (data[0] & 0x0F) * 4, data[9], data[12:20]


def with_checksum(packet: Packet) -> bytes:
    """The packet's bytes with a complete checksum, as a network card would send them."""
    data = packet.payload
    header_end, protocol, addresses = ip_header(packet)
    at = header_end + _CHECKSUM_OFFSET.get(protocol, 0)
    if not packet.partial_checksum or at == header_end or len(data) < at + 2:
        return data
    segment = data[header_end:at] + bytes(2) + data[at + 2 :]
    pseudo_header = addresses + struct.pack(">HI", protocol, len(segment))
    total = ones_complement_sum(pseudo_header) + ones_complement_sum(segment)
    return data[:at] + struct.pack(">H", _MODULUS - total % _MODULUS) + data[at + 2 :]


def with_flipped_bit(packet: Packet, uniform: Callable[[], float]) -> bytes:
    """The packet's bytes with one random bit flipped after the IP header.

    ``uniform`` returns a random number in [0, 1).
    """
    data = bytearray(with_checksum(packet))
    header_end, _, _ = ip_header(packet)
    if len(data) > header_end:
        bit = int(uniform() * (len(data) - header_end) * 8)
        data[header_end + bit // 8] ^= 1 << bit % 8
    return bytes(data)
