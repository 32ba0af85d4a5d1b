"""Delays, loses or resets the answers that a node sends to clients over TCP.

An answer is a segment with data from a port on which the server listens. Handshakes,
acknowledgements and HTTP's interim answers pass, so requests still arrive. TCP would repair the
loss of a single segment. So a hit applies to all further data of its connection.
"""

from __future__ import annotations

import socket
import struct
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from harness.agent.helper import Timers
from harness.agent.machines import Behaviour
from harness.agent.network.interim import unfinished_http
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.packet_corruption import ip_header
from harness.agent.network.segments import SYN, as_reset

_TCP = struct.Struct(">HH8xBB6x")
"""A TCP header without options: both ports, the length and the flags."""
_COUNTERS = {"late": "delayed", "lost": "lost", "reset": "reset"}


@dataclass
class _Hit:
    """A connection that was hit, with its waiting segments."""

    how: str
    waiting: list[Packet] = field(default_factory=list)


class Answers:
    """Decides about the packets from one node to clients. ``send`` takes the verdicts."""

    def __init__(
        self, send: Callable[[bytes], None], timers: Timers, uniform: Callable[[], float]
    ) -> None:
        self._send, self._timers, self._uniform = send, timers, uniform
        self._behaviour = Behaviour()
        self._hits: dict[bytes, _Hit] = {}
        self._interim: dict[bytes, bytes] = {}
        """The interim answers whose end is in a later segment, by connection."""

    def obey(self, behaviour: Behaviour) -> None:
        """Sets the fault. At its end, late answers arrive and lost ones become resets.

        Without these resets, a client without a time-out would wait for ever.
        """
        if behaviour.answers != self._behaviour.answers:
            for connection in tuple(self._hits):
                self._release(connection)
            self._interim.clear()
        self._behaviour = behaviour

    def handle(self, packet: Packet, now_ns: int, counts: Counter[str]) -> None:
        """Forwards, holds or replaces a packet. Adds each new hit to ``counts``."""
        connection, wanted = self._connection(packet), self._behaviour
        if connection and connection not in self._hits and self._uniform() < wanted.answer_share:
            self._hits[connection] = _Hit(wanted.answers)
            counts[_COUNTERS[wanted.answers]] += 1
            if wanted.answers == "late":
                self._timers.add(now_ns + wanted.late_ns, lambda: self._release(connection))
        hit = self._hits.get(connection)
        if hit is None:
            self._send(verdict(packet, True))
        elif hit.how == "reset":
            self._send(verdict(packet, True, as_reset(packet)))
        else:
            hit.waiting.append(packet)

    def _connection(self, packet: Packet) -> bytes:
        """The addresses and ports of an answer. Empty for all other packets."""
        at, protocol, addresses = ip_header(packet)
        segment = packet.payload[at:]
        if protocol != socket.IPPROTO_TCP or len(segment) < _TCP.size:
            return b""
        port, _, length, flags = _TCP.unpack_from(segment)
        connection = addresses + segment[:4]
        if flags & SYN:  # A new connection has the ports of an earlier one.
            self._release(connection)
        data = segment[4 * (length >> 4) :]
        if not data or port not in self._behaviour.ports:
            return b""
        if connection in self._hits:
            return connection
        unfinished = unfinished_http(self._interim.pop(connection, b"") + data)
        if unfinished:
            self._interim[connection] = unfinished
        return connection if unfinished is None else b""

    def _release(self, connection: bytes) -> None:
        if hit := self._hits.pop(connection, None):
            for packet in hit.waiting:
                self._send(verdict(packet, True, None if hit.how == "late" else as_reset(packet)))
