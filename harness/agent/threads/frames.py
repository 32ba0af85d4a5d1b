"""Reads where functions begin from the unwind table ``.eh_frame`` of a program for x86-64.

The table has a record (FDE) for each function. It refers to a common record (CIE), which says how
the function's address is encoded.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator

_LAYOUTS = {0: "Q", 2: "H", 3: "I", 4: "Q", 10: "h", 11: "i", 12: "q"}
"""The low four bits of an encoding → its format in :mod:`struct`."""
_ABSOLUTE, _FROM_ITSELF = 0, 0x10
"""The high bits of an encoding."""
_EXTENDED = 0xFFFFFFFF
"""In place of a record's length, which then follows with 64 bits."""
_COMMON = re.compile(rb"[\x01\x03]z([A-Z]*)\0(?:[\x80-\xff]*[\0-\x7f]){4}")
"""A version, the letters of the optional fields, and four numbers that precede these fields."""


def frame_starts(table: bytes, address: int) -> Iterator[int]:
    """The addresses of the functions. ``address`` is that of the table.

    Leaves out functions with an unknown encoding, because a wrong breakpoint would damage code.
    """
    encodings: dict[int, int | None] = {}
    record = 0
    while record + 8 <= len(table):
        (length,) = struct.unpack_from("<I", table, record)
        at = record + 4
        if length == _EXTENDED:
            (length,) = struct.unpack_from("<Q", table, at)
            at += 8
        distance = int.from_bytes(table[at : at + 4], "little")
        if not distance:
            encodings[record] = _encoding(table[at + 4 : at + length])
        elif length and (encoding := encodings.get(at - distance)) is not None:
            start, size = struct.unpack_from(f"<2{_LAYOUTS[encoding & 0xF]}", table, at + 4)
            if size:
                yield start + address + at + 4 if encoding & _FROM_ITSELF else start
        record = at + length


def _encoding(common: bytes) -> int | None:
    """The encoding of addresses that a common record gives. None if it is unknown."""
    if common[1:2] == b"\0":  # It has no optional fields.
        return _ABSOLUTE
    if not (head := _COMMON.match(common)):
        return None
    at = head.end()
    for letter in head[1].decode():
        if letter == "S":  # It marks the frame of a signal, and has no field.
            continue
        if letter not in "RPL" or at >= len(common):
            return None
        encoding = common[at]
        layout = _LAYOUTS.get(encoding & 0xF)
        at += 1
        if letter == "R":
            return encoding if layout and encoding & 0xF0 in (_ABSOLUTE, _FROM_ITSELF) else None
        if letter == "P":  # The address of the language's exception handler follows.
            if layout is None:
                return None
            at += struct.calcsize(layout)
    return _ABSOLUTE
