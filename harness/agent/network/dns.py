"""Answers DNS queries for addresses (RFC 1035, RFC 3596) from a table of names."""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence
from ipaddress import ip_address

_HEADER = struct.Struct(">HHHHHH")
_QUESTION = struct.Struct(">HH")
_RECORD = struct.Struct(">HHHIH")
_IP_VERSIONS = {1: 4, 28: 6}
"""The types of the queries A and AAAA → the version of IP for which they ask."""
_FINAL_ANSWER, _NO_SUCH_NAME = 0x8580, 3
_NAME_IN_QUESTION = 0xC000 | _HEADER.size
_INTERNET = 1
_MAX_RECORDS = 8
"""An answer with this number of records fits into a datagram of 512 bytes."""


def answer(query: bytes, names: Mapping[str, Sequence[str]]) -> bytes:
    """The answer to a query. It is empty if the query is malformed.

    ``names`` maps names in lower case to their addresses. Answers must not be cached, because a
    container can get another address when it restarts.
    """
    labels, at = [], _HEADER.size
    while at < len(query) and query[at]:
        labels.append(query[at + 1 : at + 1 + query[at]].decode(errors="replace").lower())
        at += 1 + query[at]
    end = at + 1 + _QUESTION.size
    if end > len(query):
        return b""
    kind, _ = _QUESTION.unpack_from(query, at + 1)
    known = names.get(".".join(labels))
    addresses = [it for it in map(ip_address, known or ()) if it.version == _IP_VERSIONS.get(kind)]
    records = [
        _RECORD.pack(_NAME_IN_QUESTION, kind, _INTERNET, 0, len(it.packed)) + it.packed
        for it in addresses[:_MAX_RECORDS]
    ]
    flags = _FINAL_ANSWER | (_NO_SUCH_NAME if known is None else 0)
    header = _HEADER.pack(_HEADER.unpack_from(query)[0], flags, 1, len(records), 0, 0)
    return header + query[_HEADER.size : end] + b"".join(records)
