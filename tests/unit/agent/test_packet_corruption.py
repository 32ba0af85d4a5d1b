"""Tests the corruption of packets.

If the kernel has left a checksum incomplete, it must be completed correctly. A flipped bit must
make the checksum wrong.
"""

from __future__ import annotations

import random
import socket
import struct

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.network.nfqueue import Packet
from harness.agent.network.packet_corruption import (
    ones_complement_sum,
    with_checksum,
    with_flipped_bit,
)

IP_HEADER = struct.Struct(">BBHHHBBH4s4s")


def packet(protocol: int, payload: bytes, checksum: int, *, partial: bool) -> Packet:
    """A TCP (6) or UDP (17) packet as the kernel passes it to the queue."""
    if protocol == 6:
        segment = struct.pack(">HHIIBBHHH", 1, 2, 3, 4, 0x50, 0x18, 99, checksum, 0) + payload
    else:
        segment = struct.pack(">HHHH", 1, 2, 8 + len(payload), checksum) + payload
    header = IP_HEADER.pack(
        0x45, 0, 20 + len(segment), 7, 0, 64, protocol, 0, b"\x0a\0\0\1", b"\x0a\0\0\2"
    )
    return Packet(1, 2, "10.0.0.1", header + segment, partial)


def simple_sum(data: bytes) -> int:
    """The sum of RFC 1071, computed word by word."""
    total = 0
    for at in range(0, len(data), 2):
        total += int.from_bytes(data[at : at + 2].ljust(2, b"\0"), "big")
        total = (total & 0xFFFF) + (total >> 16)
    return total


def is_valid(data: bytes) -> bool:
    """Whether a receiver would accept the packet's checksum."""
    pseudo_header = data[12:20] + struct.pack(">BBH", 0, data[9], len(data) - 20)
    return simple_sum(pseudo_header + data[20:]) == 0xFFFF


@given(st.binary(max_size=99))
def test_the_sum_equals_the_sum_word_by_word(data: bytes) -> None:
    assert ones_complement_sum(data) % 0xFFFF == simple_sum(data) % 0xFFFF


protocols = pytest.mark.parametrize("protocol", [6, 17])


@protocols
@given(payload=st.binary(max_size=99), checksum=st.integers(0, 0xFFFF), seed=st.integers(0, 99))
def test_a_copy_is_valid_and_a_flipped_bit_is_not(
    protocol: int, payload: bytes, checksum: int, seed: int
) -> None:
    original = packet(protocol, payload, checksum, partial=True)
    copy = with_checksum(original)
    assert is_valid(copy)
    assert len(copy) == len(original.payload)
    wrong = with_flipped_bit(original, random.Random(seed).random)
    assert not is_valid(wrong)
    changed = int.from_bytes(copy, "big") ^ int.from_bytes(wrong, "big")
    assert changed.bit_count() == 1
    assert wrong[:20] == copy[:20]


@protocols
@given(payload=st.binary(max_size=99), seed=st.integers(0, 99))
def test_the_same_holds_for_ipv6(protocol: int, payload: bytes, seed: int) -> None:
    segment = packet(protocol, payload, 7, partial=True).payload[20:]
    header = struct.pack(">IHBB", 6 << 28, len(segment), protocol, 64) + bytes(range(32))
    original = Packet(1, socket.AF_INET6, "", header + segment, True)
    pseudo_header = header[8:] + struct.pack(">I3xB", len(segment), protocol)
    copy, wrong = with_checksum(original), with_flipped_bit(original, random.Random(seed).random)
    assert copy[:40] == wrong[:40] == header
    assert simple_sum(pseudo_header + copy[40:]) == 0xFFFF != simple_sum(pseudo_header + wrong[40:])


@protocols
def test_a_complete_checksum_is_not_changed(protocol: int) -> None:
    complete = packet(protocol, b"abc", 0x1234, partial=False)
    assert with_checksum(complete) == complete.payload


def test_a_packet_of_an_unknown_protocol_is_not_changed() -> None:
    data = bytearray(packet(17, b"abc", 0, partial=True).payload)
    data[9] = 132
    assert with_checksum(Packet(1, 2, "", bytes(data), True)) == bytes(data)
