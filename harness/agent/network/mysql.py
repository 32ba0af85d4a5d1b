"""Splits the traffic of MySQL and MariaDB into commands, and matches the answers with them.

A packet has a length of three bytes and a sequence number. This is 0 in a command, and 1 in the
first packet of its answer. A client may send several commands before the first answer.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

QUERY, PREPARE, EXECUTE, BULK_EXECUTE = 3, 22, 23, 250
LAST_PREPARED = b"\xff" * 4
"""With this number, MariaDB's clients execute a statement before they know its number."""
MOST_WAITING = 1000

_QUIT, _PING, _LONG_DATA, _CLOSE = 1, 14, 24, 25
_TYPICAL = {QUERY, PREPARE, EXECUTE, BULK_EXECUTE, _QUIT, _PING, _CLOSE}
_UNANSWERED = {_QUIT, _LONG_DATA, _CLOSE}
_INTERIM = (b"\xfb", b"\xff\xff\xff")
"""The request for the file of LOAD DATA LOCAL, and MariaDB's report of progress."""
_HEADER = 4
_SIZES = {1: 1, 2: 2, 3: 4, 4: 4, 5: 8, 6: 0, 8: 8, 9: 4, 13: 2}
"""The sizes of the types of numbers, and of NULL. All other values begin with their length."""
_STATEMENT = re.compile(rb"\s*(?:[A-Za-z]{4,16}\s|/\*|-- |\()")


class Command(NamedTuple):
    """``body`` is the part in this segment, without the attributes of a query."""

    kind: int
    body: bytes


def split(data: bytes) -> tuple[list[Command], int]:
    """The commands of a segment, and how many bytes the last one lacks. Empty for other data."""
    commands = []
    at = 0
    while at + _HEADER < len(data):
        length = int.from_bytes(data[at : at + 3], "little")
        if not length or data[at + 3]:
            return [], 0
        kind = data[at + _HEADER]
        body = data[at + _HEADER + 1 : at + _HEADER + length]
        commands.append(Command(kind, _without_attributes(body) if kind == QUERY else body))
        at += _HEADER + length
    return commands, at - len(data)


def are_typical(commands: list[Command], missing: int) -> bool:
    """Whether these are unlikely to be messages of another protocol that begin with a length."""
    if missing:
        return any(kind in (QUERY, PREPARE) and _STATEMENT.match(body) for kind, body in commands)
    return any(command.kind in _TYPICAL for command in commands)


def _without_attributes(body: bytes) -> bytes:
    """Since MySQL 8.0.23, a query can begin with a number of attributes, a 1, and their data."""
    count, at = _number(body, 0)
    if body[at : at + 1] != b"\1" or count > len(body):
        return body
    if not count:
        return body[at + 1 :]
    nulls = body[at + 1 : at + 1 + (count + 7) // 8]
    at += len(nulls) + 2
    types = []
    for _ in range(count):
        types.append(int.from_bytes(body[at : at + 1], "little"))
        name_size, at = _number(body, at + 2)
        at += name_size
    is_null = int.from_bytes(nulls, "little")
    for place, kind in enumerate(types):
        if not is_null >> place & 1:
            size, at = (_SIZES[kind], at) if kind in _SIZES else _number(body, at)
            at += size
    return body[at:]


def _number(data: bytes, at: int) -> tuple[int, int]:
    """A number of variable length, and the position after it."""
    first = int.from_bytes(data[at : at + 1], "little")
    if size := {0xFC: 2, 0xFD: 3, 0xFE: 8}.get(first):
        return int.from_bytes(data[at + 1 : at + 1 + size], "little"), at + 1 + size
    return first, at + 1


class _Waiting(NamedTuple):
    is_call: bool
    on_prepared: Callable[[bytes], None] | None


class Pipeline:
    """The commands of a connection that wait for their answers."""

    def __init__(self) -> None:
        self._waiting: deque[_Waiting] = deque(maxlen=MOST_WAITING)
        self._has_heard = False
        """Whether the server has sent anything since the last command."""
        self._cut_header = b""
        self._missing = 0
        """The bytes of the server's last packet that have not arrived yet."""
        self._sequence = 1
        self._was_interim = False

    def expect(
        self, command: Command, on_prepared: Callable[[bytes], None] | None, *, is_call: bool
    ) -> None:
        """Notes a command. ``on_prepared`` gets the number that the server gives its statement."""
        if self._has_heard:  # This ends any confusion after segments that a trap has held.
            self._waiting.clear()
            self._cut_header = b""
            self._missing = 0
            self._sequence = 1
            self._has_heard = self._was_interim = False
        if command.kind not in _UNANSWERED:
            self._waiting.append(_Waiting(is_call, on_prepared))

    def answered(self, data: bytes) -> bool:
        """Reads a segment of the server. Returns whether the answer to the last call has begun."""
        data = self._cut_header + data
        at = self._missing
        while self._waiting and at + _HEADER < len(data):
            sequence = data[at + 3]
            start = data[at + _HEADER : at + _HEADER + 5]
            # In a long answer, the numbers begin again after 255.
            if self._was_interim or (sequence == 1 and self._sequence != 0):
                self._was_interim = start.startswith(_INTERIM)
                if not self._was_interim:
                    on_prepared = self._waiting.popleft().on_prepared
                    if on_prepared and start.startswith(b"\0"):
                        on_prepared(start[1:])
            self._sequence = sequence
            at += _HEADER + int.from_bytes(data[at : at + 3], "little")
        self._cut_header = data[at:] if self._waiting else b""
        self._missing = max(0, at - len(data))
        self._has_heard = True
        return not any(waiting.is_call for waiting in self._waiting)
