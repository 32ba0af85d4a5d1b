"""Tests which packets count as answers, and the resets that replace them."""

from __future__ import annotations

import socket
import struct
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.helper import Timers
from harness.agent.machines import Behaviour
from harness.agent.network.answers import Answers
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.segments import as_reset

PORT, SYN_ACK = 80, 0x12


def segment(data: bytes, ends: bytes = bytes(8), port: int = PORT, flags: int = 0x10) -> Packet:
    tcp = struct.pack(">HHIIBB18x", port, 5000, 7, 9, 8 << 4, flags) + data
    if len(ends) == 8:
        head = struct.pack(">BxH4xBBH", 0x45, 20 + len(tcp), 64, 6, 1)
        return Packet(1, socket.AF_INET, "", head + ends + tcp)
    return Packet(
        1, socket.AF_INET6, "", struct.pack(">B3xHBB", 0x60, len(tcp), 6, 64) + ends + tcp
    )


def is_intact(data: bytes) -> bool:
    total: int = sum(word for (word,) in struct.iter_unpack(">H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return total == 0xFFFF


@given(st.binary(), st.binary(min_size=8, max_size=8) | st.binary(min_size=32, max_size=32))
def test_a_reset_has_valid_lengths_and_checksums(data: bytes, ends: bytes) -> None:
    reset = as_reset(segment(data, ends))
    head, tcp = reset[:-20], reset[-20:]
    assert struct.unpack_from(">HHIIBB", tcp) == (PORT, 5000, 7, 9, 5 << 4, 0x14)
    assert is_intact(ends + struct.pack(">HH", 6, 20) + tcp)
    if len(ends) == 8:
        assert (len(head), head[3], is_intact(head)) == (20, 40, True)
    else:
        assert (len(head), head[4:6]) == (40, b"\0\x14")


@pytest.mark.parametrize("other", [segment(b""), segment(b"x", port=22)])
def test_acknowledgements_and_other_services_pass(other: Packet) -> None:
    sent, counts = list[bytes](), Counter[str]()
    answers = Answers(sent.append, Timers(), float)
    answers.obey(Behaviour(answers="lost", answer_share=1, ports=[PORT]))
    for packet in (segment(b"x"), other, segment(b"y")):
        answers.handle(packet, 0, counts)
    assert (sent, counts) == ([verdict(other, True)], {"lost": 1})


def test_a_new_connection_with_the_same_ports_is_not_hit() -> None:
    sent: list[bytes] = []
    answers = Answers(sent.append, Timers(), iter([0.0, 0.9]).__next__)
    answers.obey(Behaviour(answers="reset", answer_share=0.5, ports=[PORT]))
    answer = segment(b"x")
    for packet in (answer, answer, segment(b"", flags=SYN_ACK), answer):
        answers.handle(packet, 0, Counter())
    assert sent == [verdict(answer, True, as_reset(answer))] * 2 + [verdict(answer, True)] * 2


def test_the_final_answer_is_lost_and_not_an_interim_one() -> None:
    sent, counts = list[bytes](), Counter[str]()
    answers = Answers(sent.append, Timers(), float)
    answers.obey(Behaviour(answers="lost", answer_share=1, ports=[PORT]))
    for data in (b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 103 Hints\r\n", b"Link: x\r\n\r\n"):
        answers.handle(segment(data), 0, counts)
    assert (len(sent), counts) == (3, {})
    answers.handle(segment(b"HTTP/1.1 200 OK\r\n\r\n"), 0, counts)
    assert (len(sent), counts) == (3, {"lost": 1})
