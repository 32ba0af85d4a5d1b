"""Makes some clients look awkward to a server, by changing their TCP segments.

The bytes of a connection never change, because the server always gets a beginning of what the
client has sent. TCP itself does the rest:

- A client that stops reading is one whose segments announce an empty receive window.
- A slow request is a segment that is cut short. The client sends the rest again after about 0.2 s.
- Segments that arrive in reverse order become readable at once, like pipelined requests.
- A client that has got a reset also answers the server with a reset.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from harness.agent.helper import Timers
from harness.agent.machines import Behaviour
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.segments import FIN, RST, SYN, Segment, segment_of

GRACE = 8
"""A new connection has fewer healthy segments than this, so that a stream has time to begin."""
BATCH_NS = 100_000_000
"""How long a request waits for further ones. TCP would send it again after 0.2 s."""
SIP_NS, SIP_BYTES = 200_000_000, 32_000
"""A slow reader takes about this number of bytes in each such period."""
REDRAW_NS = 500_000_000
"""The longest turn while all connections are healthy, so that few clients also get a hit."""


@dataclass
class _Connection:
    """A connection during one turn. ``how`` is empty if it is healthy, and ``left`` at its end.

    Attributes:
        grace: how many more segments pass unchanged.
        last: the newest segment whose window was closed.
        read_from: the acknowledgement at which a slow reader last began to read.
    """

    how: str
    grace: int = 0
    waiting: list[Segment] = field(default_factory=list)
    last: Segment | None = None
    read_from: int | None = None


@dataclass
class Awkward:
    """Decides about the packets from clients to one node.

    ``send`` takes the verdicts, and ``inject`` sends a new packet of an address family.
    """

    send: Callable[[bytes], None]
    inject: Callable[[int, bytes], None]
    timers: Timers
    uniform: Callable[[], float]

    def __post_init__(self) -> None:
        self._behaviour = Behaviour()
        self._connections: dict[bytes, _Connection] = {}

    def obey(self, behaviour: Behaviour) -> None:
        """Sets the fault. At its end, all connections are healthy again."""
        if behaviour.awkward != self._behaviour.awkward:
            for ends, connection in tuple(self._connections.items()):
                self._end_turn(ends, connection)
        self._behaviour = behaviour

    def takes(self, packet: Packet, now_ns: int, counts: Counter[str]) -> bool:
        """Returns True if it gives the verdict for this packet. Adds each hit to ``counts``."""
        if not (self._behaviour.awkward and (segment := segment_of(packet))):
            return False
        if segment.flags & RST or segment.port not in self._behaviour.ports:
            return False
        if segment.flags & SYN:
            self._begin_turn(segment.ends, now_ns).grace = int(self.uniform() * GRACE)
            return False
        connection = self._connections.get(segment.ends) or self._begin_turn(segment.ends, now_ns)
        connection.grace -= 1
        if not connection.how or connection.grace >= 0:
            return False
        if connection.how == "stop-reading":
            return self._close_window(connection, segment, counts)
        if connection.how == "left":  # The client ignores a reset that data has overtaken.
            self.inject(packet.family, segment.reset_for_sender())
            self.send(verdict(packet, False))
        elif len(segment.data) < 2:
            return False
        elif connection.how == "disconnect":
            self._disconnect(segment)
            connection.how = "left"
            counts["disconnected"] += 1
        elif connection.waiting or self.uniform() < 0.5:
            if not connection.waiting:
                self.timers.add(now_ns + BATCH_NS, lambda: self._deliver(connection, counts))
            connection.waiting.append(segment)
        else:
            self._send_beginning(segment, self._inside(segment))
            counts["split"] += 1
        return True

    def _begin_turn(self, ends: bytes, now_ns: int) -> _Connection:
        wanted = self._behaviour
        how = wanted.awkward if self.uniform() < wanted.awkward_share else ""
        connection = self._connections[ends] = _Connection(how)
        has_hit = any(other.how for other in self._connections.values())
        turn_ns = wanted.turn_ns if has_hit else min(wanted.turn_ns, REDRAW_NS)
        self.timers.add(now_ns + turn_ns, lambda: self._end_turn(ends, connection))
        if how == "stop-reading":  # It reads slowly in the last third of its turn.
            for delay_ns in range(turn_ns * 2 // 3, turn_ns, SIP_NS):
                self.timers.add(now_ns + delay_ns, lambda: self._open_window(ends, connection))
        return connection

    def _end_turn(self, ends: bytes, connection: _Connection) -> None:
        self._open_window(ends, connection)
        if self._connections.get(ends) is connection:
            del self._connections[ends]

    def _close_window(
        self, connection: _Connection, segment: Segment, counts: Counter[str]
    ) -> bool:
        last, read_from = connection.last, connection.read_from
        counts["stalled"] += last is None
        # A keep-alive has an old sequence number, so the server would ignore its window.
        if last is None or (segment.number - last.number - len(last.data)) % 2**32 < 2**31:
            connection.last = segment
        if read_from is not None and (segment.ack - read_from) % 2**32 < SIP_BYTES:
            return False
        self.send(verdict(segment.packet, True, segment.changed(2**16, segment.flags, 0)))
        return True

    def _open_window(self, ends: bytes, connection: _Connection) -> None:
        """Announces the true window, because the server may ask for it only after many seconds."""
        if (last := connection.last) and self._connections.get(ends) is connection:
            connection.read_from = last.ack
            update = last.changed(0, last.flags & ~FIN, last.window, len(last.data))
            self.inject(last.packet.family, update)

    def _deliver(self, connection: _Connection, counts: Counter[str]) -> None:
        counts["batched"] += len({segment.number for segment in connection.waiting}) > 1
        while connection.waiting:
            self.send(verdict(connection.waiting.pop().packet, True))

    def _disconnect(self, segment: Segment) -> None:
        # The client comes first, because it must not read the answer to half a request.
        self.inject(segment.packet.family, segment.reset_for_sender())
        size = self._inside(segment) if self.uniform() < 2 / 3 else len(segment.data)
        self._send_beginning(segment, size, FIN if self.uniform() < 2 / 3 else 0)

    def _inside(self, segment: Segment) -> int:
        """A place within the data. It is often near the end, because values follow headers."""
        return max(1, len(segment.data) - int(len(segment.data) ** self.uniform()))

    def _send_beginning(self, segment: Segment, size: int, fin: int = 0) -> None:
        beginning = segment.changed(size, segment.flags & ~FIN | fin, segment.window)
        self.send(verdict(segment.packet, True, beginning))
