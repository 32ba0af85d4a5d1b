"""Netlink (RFC 3549; linux/netlink.h): encodes and decodes messages, and sends requests.

A message has a header of 16 bytes, a body whose format depends on the message type, and attributes.
An attribute has a length, a kind and a payload, and is padded to a multiple of four bytes. The
numbers in headers are in the host's byte order. Callers encode the body and the payloads.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterator
from dataclasses import dataclass

REQUEST = 1
ACK = 4
REPLACE = 0x100
EXCLUSIVE = 0x200
CREATE = 0x400
APPEND = 0x800
NESTED = 0x8000
"""Marks an attribute whose payload consists of attributes."""

_HEADER = struct.Struct("=IHHII")
_ATTRIBUTE = struct.Struct("=HH")
_ERROR, _DONE = 2, 3
_DUMP = 0x300
_KIND_MASK = 0x3FFF
_RECEIVE = 1 << 16


@dataclass
class Message:
    """One message. ``kind`` is its type. ``body`` is everything after the header."""

    kind: int
    flags: int
    sequence: int
    body: bytes


def _padding(length: int) -> bytes:
    return bytes(-length % 4)


def attribute(kind: int, payload: bytes) -> bytes:
    """Encodes one attribute, with its padding."""
    length = _ATTRIBUTE.size + len(payload)
    return _ATTRIBUTE.pack(length, kind) + payload + _padding(length)


def uint32(kind: int, value: int) -> bytes:
    """Encodes an attribute whose payload is a number in the host's byte order."""
    return attribute(kind, struct.pack("=I", value))


def nested(kind: int, *attributes: bytes) -> bytes:
    """Encodes an attribute whose payload is ``attributes``, which are already encoded."""
    return attribute(kind | NESTED, b"".join(attributes))


def attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Decodes attributes to (kind, payload). Stops at the first one that is malformed.

    The kind is returned without the flags for nesting and byte order.
    """
    start, end, size = 0, len(data), _ATTRIBUTE.size
    while start + size <= end:
        length, kind = _ATTRIBUTE.unpack_from(data, start)
        if not size <= length <= end - start:
            return
        yield kind & _KIND_MASK, data[start + size : start + length]
        start += length + -length % 4


def encode(message: Message) -> bytes:
    """Encodes one message. The sender's port is set to 0, because the kernel fills it in."""
    length = _HEADER.size + len(message.body)
    header = _HEADER.pack(length, message.kind, message.flags, message.sequence, 0)
    return header + message.body + _padding(length)


def decode(data: bytes) -> Iterator[Message]:
    """Decodes the messages of one datagram. Stops at the first one that is malformed."""
    start, end, size = 0, len(data), _HEADER.size
    while start + size <= end:
        length, kind, flags, sequence, _ = _HEADER.unpack_from(data, start)
        if not size <= length <= end - start:
            return
        yield Message(kind, flags, sequence, data[start + size : start + length])
        start += length + -length % 4


class Netlink:
    """A netlink socket. It belongs to the network namespace in which it is created."""

    def __init__(self, protocol: int) -> None:
        self.socket = socket.socket(
            socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol
        )
        self.socket.bind((0, 0))
        self._sequence = 0

    def request(self, action: str, kind: int, flags: int, body: bytes) -> None:
        """Sends a request and waits until the kernel acknowledges it.

        Raises:
            OSError: the kernel refused. The message begins with ``action``.
        """
        list(self._exchange(f"{action}: ", kind, flags | ACK, body))

    def get(self, kind: int, body: bytes) -> bytes:
        """Requests one object, and returns the body of its message.

        Raises:
            OSError: the kernel refused.
        """
        (answer,) = self._exchange("", kind, ACK, body)
        return answer

    def dump(self, kind: int, body: bytes) -> Iterator[bytes]:
        """Requests a list, and yields the body of each of its messages.

        Raises:
            OSError: the kernel refused.
        """
        return self._exchange("", kind, _DUMP, body)

    def _exchange(self, prefix: str, kind: int, flags: int, body: bytes) -> Iterator[bytes]:
        """Sends a request, and yields the bodies that arrive before its result."""
        self._sequence += 1
        self.socket.send(encode(Message(kind, flags | REQUEST, self._sequence, body)))
        while True:
            for message in decode(self.socket.recv(_RECEIVE)):
                if message.kind in (_ERROR, _DONE) and message.sequence == self._sequence:
                    (number,) = struct.unpack_from("=i", message.body)
                    if number:
                        raise OSError(-number, prefix + os.strerror(-number))
                    return
                yield message.body

    def close(self) -> None:
        """Closes the socket. Idempotent."""
        self.socket.close()
