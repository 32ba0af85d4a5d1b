"""Encodes the messages between nodes.

A frame is ``length (4) | CRC-32 of the payload (4) | payload``, big-endian. A payload is a byte for
the type of the message, and its fields in order. A number has 8 bytes, and a flag has one. A text
or a byte string is preceded by its length, and a list of log entries by the number of entries.

The first frame of a connection is a :class:`Hello` with the sender's name. A connection carries
messages in one direction only.
"""

from __future__ import annotations

import struct
import zlib
from dataclasses import dataclass, fields
from typing import Any, TypeAlias, get_args

from harness.target.events import PeerMessage
from harness.target.raft.messages import Entry

MAX_FRAME = 64 << 20
"""The maximum length of a payload in bytes. A longer one is an error."""

_HEAD = struct.Struct(">II")
_NUMBER = struct.Struct(">Q")
_LENGTH = struct.Struct(">I")
_ENTRY = struct.Struct(">QQBI")


class CodecError(ValueError):
    """The data is not a valid frame or message. The connection cannot be used any more."""


@dataclass(frozen=True, slots=True)
class Hello:
    """The first message on a connection: sender, receiver, and the version of this format."""

    version: int
    sender: str
    receiver: str


WireMessage: TypeAlias = Hello | PeerMessage

_TYPES: tuple[type[WireMessage], ...] = get_args(WireMessage)
"""The position of a type is its code in a frame. Another order needs a new :data:`VERSION`."""
_CODES = {kind: code for code, kind in enumerate(_TYPES)}
_LAYOUTS = {kind: tuple((field.name, str(field.type)) for field in fields(kind)) for kind in _TYPES}
VERSION = 2


def frame(message: WireMessage) -> bytes:
    """The message as a frame."""
    kind = type(message)
    parts = [bytes([_CODES[kind]])]
    for name, layout in _LAYOUTS[kind]:
        value = getattr(message, name)
        match layout:
            case "int":
                parts.append(_NUMBER.pack(value))
            case "bool":
                parts.append(b"\x01" if value else b"\x00")
            case "bytes" | "str":
                data = value if layout == "bytes" else value.encode()
                parts += (_LENGTH.pack(len(data)), data)
            case _:
                parts.append(_LENGTH.pack(len(value)))
                for entry in value:
                    size = len(entry.data)
                    parts.append(_ENTRY.pack(entry.index, entry.term, entry.kind, size))
                    parts.append(entry.data)
    payload = b"".join(parts)
    return _HEAD.pack(len(payload), zlib.crc32(payload)) + payload


def parse(payload: bytes) -> WireMessage:
    """The message in a payload.

    Raises:
        CodecError: the payload is not a message.
    """
    try:
        kind = _TYPES[payload[0]]
        values: list[Any] = []
        at = 1
        for _, layout in _LAYOUTS[kind]:
            match layout:
                case "int":
                    values.append(_NUMBER.unpack_from(payload, at)[0])
                    at += 8
                case "bool":
                    values.append(payload[at] != 0)
                    at += 1
                case "bytes" | "str":
                    (size,) = _LENGTH.unpack_from(payload, at)
                    data = payload[at + 4 : at + 4 + size]
                    at += 4 + size
                    values.append(data if layout == "bytes" else data.decode())
                case _:
                    (count,) = _LENGTH.unpack_from(payload, at)
                    at += 4
                    entries = []
                    for _ in range(count):
                        index, term, entry_kind, size = _ENTRY.unpack_from(payload, at)
                        at += _ENTRY.size
                        entries.append(Entry(index, term, entry_kind, payload[at : at + size]))
                        at += size
                    values.append(tuple(entries))
    except (IndexError, struct.error, UnicodeDecodeError) as error:
        raise CodecError(f"no message: {error}") from error
    if at != len(payload):
        raise CodecError(f"{kind.__name__}: {len(payload)} bytes, {at} expected")
    message: WireMessage = kind(*values)
    return message


def decode(data: bytes) -> PeerMessage:
    """The message in a single frame.

    Raises:
        CodecError: the frame is damaged, or its message is a :class:`Hello`, which only begins a
            connection.
    """
    payloads = Unframer().feed(data)
    message = parse(payloads[0]) if len(payloads) == 1 else None
    if message is None or isinstance(message, Hello):
        raise CodecError("not a frame with a message")
    return message


class Unframer:
    """Splits a stream of bytes into the payloads of its frames."""

    def __init__(self) -> None:
        self._buffer = b""

    def feed(self, data: bytes) -> list[bytes]:
        """Adds bytes. Returns the payloads that are complete now.

        Raises:
            CodecError: a frame is damaged.
        """
        buffer = self._buffer + data if self._buffer else data
        payloads = []
        at = 0
        while len(buffer) - at >= _HEAD.size:
            length, crc = _HEAD.unpack_from(buffer, at)
            if length > MAX_FRAME:
                raise CodecError(f"a frame of {length} bytes")
            start = at + _HEAD.size
            if len(buffer) - start < length:
                break
            payload = buffer[start : start + length]
            if zlib.crc32(payload) != crc:
                raise CodecError("a frame's checksum is wrong")
            payloads.append(payload)
            at = start + length
        self._buffer = buffer[at:]
        return payloads
