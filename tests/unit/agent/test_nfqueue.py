"""Tests decoding the kernel's messages about queued packets, and encoding verdicts."""

from __future__ import annotations

import socket
import struct

from hypothesis import given
from hypothesis import strategies as st

from harness.agent.netlink import Message, attribute, decode, encode
from harness.agent.network.nfqueue import Packet, nfnetlink_header, packets, verdict

PACKET_MESSAGE = 3 << 8
addresses = st.binary(min_size=4, max_size=4).map(socket.inet_ntoa)


def payload_from(source: str) -> bytes:
    return bytes(12) + socket.inet_aton(source) + bytes(4)


def packet_message(number: int, source: str, flags: int = 0) -> bytes:
    """Returns the kernel's message about a queued packet.

    The message also contains a packet mark (attribute 3), which the decoder must ignore.
    """
    body = (
        nfnetlink_header(socket.AF_INET, 9)
        + attribute(1, struct.pack(">IHB", number, 0x0800, 1))
        + attribute(3, struct.pack(">I", 1))
        + attribute(14, struct.pack(">I", flags))
        + attribute(10, payload_from(source))
    )
    return encode(Message(PACKET_MESSAGE, 0, 0, body))


@given(st.lists(st.tuples(st.integers(0, 0xFFFFFFFF), addresses), max_size=5))
def test_decodes_every_packet_of_a_datagram(items: list[tuple[int, str]]) -> None:
    datagram = b"".join(packet_message(number, source) for number, source in items)
    assert list(packets(datagram)) == [
        Packet(number, socket.AF_INET, source, payload_from(source), queue=9)
        for number, source in items
    ]


def test_a_checksum_that_is_not_complete() -> None:
    for flags, partial in ((0, False), (1, True), (2, False), (3, True)):
        [packet] = packets(packet_message(1, "10.0.0.1", flags))
        assert packet.partial_checksum == partial


def test_other_messages_are_ignored_and_short_packets_have_no_source() -> None:
    error = encode(Message(2, 0, 1, struct.pack("=i", -2) + bytes(16)))
    header = attribute(1, struct.pack(">IHB", 4, 0x0800, 1))
    body = nfnetlink_header(2, 9)
    without_number = encode(Message(PACKET_MESSAGE, 0, 0, body + attribute(10, bytes(20))))
    short = encode(Message(PACKET_MESSAGE, 0, 0, body + header + attribute(10, bytes(19))))
    assert list(packets(error + without_number + short)) == [Packet(4, 2, "", bytes(19), queue=9)]


@given(st.binary(max_size=100))
def test_random_bytes_raise_no_error(data: bytes) -> None:
    body = nfnetlink_header(2, 9)[:2] + data
    for packet in packets(encode(Message(PACKET_MESSAGE, 0, 0, body))):
        assert 0 <= packet.number <= 0xFFFFFFFF


def test_a_verdict_in_the_kernels_format() -> None:
    for accept in (True, False):
        [message] = decode(verdict(Packet(258, socket.AF_INET, "", queue=7412), accept))
        assert message.kind == 0x301
        assert message.body == (
            bytes([socket.AF_INET, 0])
            + struct.pack(">H", 7412)
            + struct.pack("=HH", 12, 2)
            + struct.pack(">II", accept, 258)
        )


def test_a_verdict_can_replace_the_packets_content() -> None:
    [message] = decode(verdict(Packet(1, socket.AF_INET, ""), True, b"other"))
    assert message.body.endswith(struct.pack("=HH", 9, 10) + b"other" + bytes(3))
