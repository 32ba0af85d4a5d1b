"""Tests the answers of the clients' name server."""

from __future__ import annotations

import socket
import struct

from hypothesis import given
from hypothesis import strategies as st

from harness.agent.network.dns import answer

NAMES = {"db.net": ["10.0.0.1", "fd00::1"], "old": ["10.0.0.2"]}


def ask(name, kind):
    """Returns the answer's code, its number of records, and the bytes of these."""
    labels = b"".join(bytes([len(it)]) + it.encode() for it in name.split("."))
    query = struct.pack(">6H", 77, 0x100, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, kind, 1)
    found = answer(query, NAMES)
    assert found[:2] == query[:2] and found[12 : len(query)] == query[12:]
    return found[3] & 15, found[7], found[len(query) + 12 :]


def test_answers():
    assert ask("DB.net", 1) == (0, 1, socket.inet_aton("10.0.0.1"))
    assert ask("db.net", 28) == (0, 1, socket.inet_pton(socket.AF_INET6, "fd00::1"))
    assert ask("old", 28) == (0, 0, b""), "the name exists, so the resolver also tries IPv4"
    assert ask("db", 1) == (3, 0, b"")


@given(st.binary(max_size=60))
def test_any_datagram_gets_an_answer_with_its_id_or_none(data):
    assert answer(data, NAMES)[:2] in (b"", data[:2])
