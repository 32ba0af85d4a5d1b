"""Holds the messages of a link, and later delivers or loses them, for any protocol.

A *message* is a UDP datagram, or a TCP segment with new data. Handshakes and bare acknowledgements
always pass. So a link works again at once, because neither TCP nor a server waits to try again.

A gate does only what a real network can do. The bytes of a connection keep their order, and they
are lost only together with their connection.
"""

from __future__ import annotations

import socket
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.agent.helper import Action
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.packet_corruption import ip_header
from harness.agent.network.segments import FIN, RST, SYN, Segment, as_reset, segment_of

_OWN_RESET = 0x7168
"""The window that marks the resets of gates. TCP ignores the window of a reset.

They pass the opposite gate, which may be on another machine, even if it holds their connection.
"""


class _Held(NamedTuple):
    """A packet that waits. ``segment`` is None for a datagram."""

    packet: Packet
    segment: Segment | None
    forward: Action

    @property
    def is_message(self) -> bool:
        return self.segment is None or bool(self.segment.data)


@dataclass
class _Connection:
    """A connection with held data.

    Attributes:
        last: its last held segment with data.
        newest: its newest segment. Only this has the number that a reset for the sender needs.
    """

    last: Segment
    newest: Segment
    is_overtaken: bool = False

    def has(self, segment: Segment) -> bool:
        """Whether a segment only repeats data that is held."""
        end, held_end = (one.number + len(one.data) for one in (segment, self.last))
        return (held_end - end) % 2**32 < 2**31 and not segment.flags & FIN


@dataclass
class Gate:
    """The gate of one directed link.

    ``send`` takes the verdicts, and ``inject`` sends a new packet of an address family.
    """

    send: Callable[[bytes], None]
    inject: Callable[[int, bytes], None]
    is_open: bool = True
    _held: deque[_Held] = field(default_factory=deque)
    _overtaken: list[_Held] = field(default_factory=list)
    _connections: dict[bytes, _Connection] = field(default_factory=dict)

    @property
    def waiting(self) -> int:
        """The number of held messages, without those that were overtaken."""
        return sum(held.is_message for held in self._held)

    @property
    def is_idle(self) -> bool:
        """Whether it forwards all packets until its next order."""
        return self.is_open and not self._connections

    def arrive(self, packet: Packet, forward: Action) -> None:
        """Forwards or holds a packet."""
        if self.is_idle:
            forward()
        elif segment := segment_of(packet):
            self._arrive_segment(segment, forward)
        elif self.is_open or ip_header(packet)[1] != socket.IPPROTO_UDP:
            forward()
        else:
            self._held.append(_Held(packet, None, forward))

    def _arrive_segment(self, segment: Segment, forward: Action) -> None:
        if segment.flags & RST and segment.window == _OWN_RESET:
            forward()
            return
        held, connection = _Held(segment.packet, segment, forward), None
        if segment.flags & SYN:  # A new connection may have the ports of an earlier one.
            self._connections.pop(segment.ends, None)
        elif (connection := self._connections.get(segment.ends)) and not segment.flags & RST:
            connection.newest = segment
            if connection.is_overtaken:  # The sender got more data, so it has ignored the reset.
                self._reset_sender(segment)
        if connection is None and segment.data and not self.is_open:
            self._connections[segment.ends] = _Connection(segment, segment)
            self._held.append(held)
        elif connection is None or not (segment.data or segment.flags & (FIN | RST)):
            forward()
        elif segment.data and connection.has(segment):
            self.send(verdict(segment.packet, accept=False))
        else:
            connection.last = segment if segment.data else connection.last
            (self._overtaken if connection.is_overtaken else self._held).append(held)

    def obey(self, is_open: bool, delivers: int = 0, rest: str = "kept") -> None:
        """Follows a :class:`harness.core.cluster.network.GateOrder`."""
        if is_open:
            overtaken, self._overtaken = self._overtaken, []
            for held in overtaken:
                self._deliver(held)
        while self._held and (delivers or not self._held[0].is_message):
            delivers -= self._held[0].is_message
            self._deliver(self._held.popleft())
        if rest != "kept":
            self._break_connections(loses=rest == "lost")
        self.is_open = is_open
        while is_open and self._held:
            self._deliver(self._held.popleft())

    def _deliver(self, held: _Held) -> None:
        held.forward()
        connection = self._connections.get(held.segment.ends) if held.segment else None
        if connection and connection.last is held.segment:
            del self._connections[connection.last.ends]

    def _reset_sender(self, segment: Segment) -> None:
        """TCP accepts only a reset with exactly the next number (RFC 5961, section 3.2)."""
        self.inject(segment.packet.family, segment.reset_for_sender(_OWN_RESET))

    def _break_connections(self, *, loses: bool) -> None:
        """Resets the senders of all held data. Unless it is lost, the receivers get it later."""
        while self._held:
            held = self._held.popleft()
            if not loses:
                self._overtaken.append(held)
            elif held.segment:
                self.send(verdict(held.packet, accept=True, payload=as_reset(held.packet)))
            else:
                self.send(verdict(held.packet, accept=False))
        for ends, connection in tuple(self._connections.items()):
            if not connection.is_overtaken:
                self._reset_sender(connection.newest)
                connection.is_overtaken = True
                if loses:
                    del self._connections[ends]
