"""Follows the calls between nodes, and catches those at which a fault aims.

A call has a name such as ``api → db: COMMIT, after INSERT orders``. A *trap* catches the
first request or answer at one of its calls. It then holds all data in this direction of the
connection, because TCP would send a single segment again.
"""

from __future__ import annotations

import socket
import struct
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.agent.network.call_names import Reader, Request
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.packet_corruption import ip_header
from harness.agent.network.segments import as_reset

POSITIONS = 8
"""Calls in an unknown protocol count up to this number, and then from 1 again."""
IDLE_NS = 50_000_000
"""They also count from 1 after such a pause, and after a call to another service."""
NEXT_NS = 10_000_000
"""A request continues a call if it follows its answer so soon, with no other call between them."""
MOST_NAMES = 24
"""Further calls with one verb share a name, because their names probably contain values."""
MOST_CONNECTIONS = 10_000
KEPT_BYTES = 600
LOCKED_NS = 1_000_000_000
"""For this time after it has asked for a lock, a caller is taken to hold it."""

_TCP = struct.Struct(">HHI4xBB6x")
_SYN, _ACK = 0x02, 0x10
_TLS_DATA = b"\x17\x03"

End = tuple[str, int]
"""A node and a port."""
Send = Callable[[bytes], None]


@dataclass
class _Connection:
    """``call`` is the one that waits for its answer.

    ``pushed`` counts the server's segments since the last request, ``unanswered`` the opposite.
    """

    server: End
    reader: Reader = field(default_factory=Reader)
    recent: deque[bytes] = field(default_factory=lambda: deque(maxlen=4))
    numbers: dict[End, int] = field(default_factory=dict)
    held: dict[End, list[tuple[Packet, Send]]] = field(default_factory=dict)
    call: str = ""
    last_call: str = ""
    name: str = ""
    position: int = 0
    called_ns: int = 0
    pushed: int = 0
    unanswered: int = 0


@dataclass
class _Caller:
    """What a node has done last, on any connection."""

    recent: deque[tuple[str, bytes]] = field(default_factory=lambda: deque(maxlen=60))
    call: str = ""
    answered_ns: int = 0
    callee: str = ""
    lock_ms: int = 0
    locked_ns: int = 0


class Calls:
    """Gets the packets between all nodes. :class:`~.calls.TrapsCalls` controls it."""

    def __init__(self) -> None:
        self._services: Mapping[str, str] = {}
        self._connections: dict[frozenset[End], _Connection] = {}
        self._callers: defaultdict[str, _Caller] = defaultdict(_Caller)
        self._readable: set[End] = set()
        self._names: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        self._seen: Counter[tuple[str, str, str, str, bool]] = Counter()
        self._traps: Mapping[str, Any] = {}
        self._caught: dict[str, tuple[_Connection, End, dict[str, object]]] = {}

    def obey(self, services: Mapping[str, str], traps: Mapping[str, Any]) -> dict[str, object]:
        """Replaces the traps. Returns the calls since the last time, and what is caught."""
        for name in self._caught.keys() - traps.keys():
            connection, sender, _ = self._caught.pop(name)
            for packet, send in connection.held.pop(sender):
                send(verdict(packet, True))
        self._services, self._traps, seen, self._seen = services, traps, self._seen, Counter()
        for name, (connection, sender, _) in self._caught.items():
            while traps[name]["resets"] and connection.held[sender]:
                packet, send = connection.held[sender].pop(0)
                send(verdict(packet, True, as_reset(packet)))
        caught = {
            name: {**catch, "recent": [part.hex() for part in connection.recent]}
            for name, (connection, _, catch) in self._caught.items()
        }
        return {"seen": [[*call, count] for call, count in seen.items()], "caught": caught}

    def last_calls(self, node: str) -> dict[str, object]:
        """Forgets a node's latest segments, and returns each with its call, the last one first."""
        recent = self._callers.pop(node, _Caller()).recent
        return {"calls": [(call, data.hex()) for call, data in recent if call]}

    def holds(self, packet: Packet, source: str, to: str, send: Send, now_ns: int) -> bool:
        """Reads a packet. Returns True if ``send`` will get its verdict later."""
        at, protocol, _ = ip_header(packet)
        if protocol != socket.IPPROTO_TCP or len(packet.payload) < at + _TCP.size:
            return False
        port, to_port, number, length, flags = _TCP.unpack_from(packet.payload, at)
        sender, receiver = (source, port), (to, to_port)
        data, opens = packet.payload[at + 4 * (length >> 4) :], flags & (_SYN | _ACK) == _SYN
        if not (data or opens):
            return False
        connection = self._connection(sender, receiver, opens=opens)
        is_new = 0 < (number - connection.numbers.get(sender, number - 1)) % 2**32 < 2**31
        if data and is_new:
            connection.numbers[sender] = number
            if sender not in connection.held:
                if sender == connection.server and not connection.reader.answered(data):
                    return False
                self._read(connection, sender, receiver, data, now_ns)
            connection.recent.appendleft(data[:KEPT_BYTES])
        if sender in connection.held:
            connection.held[sender].append((packet, send))
        return sender in connection.held

    def _connection(self, sender: End, receiver: End, *, opens: bool) -> _Connection:
        connection = self._connections.pop(ends := frozenset((sender, receiver)), None)
        if opens or connection is None:  # Clients get high ports.
            connection = _Connection(receiver if opens or receiver[1] < sender[1] else sender)
        self._connections[ends] = connection
        if len(self._connections) > MOST_CONNECTIONS:
            del self._connections[next(iter(self._connections))]
        return connection

    def _read(
        self, connection: _Connection, sender: End, receiver: End, data: bytes, now_ns: int
    ) -> None:
        connection.pushed = connection.pushed + 1 if sender == connection.server else 0
        connection.unanswered = 0 if connection.pushed else connection.unanswered + 1
        in_a_row = connection.pushed + connection.unanswered
        is_stream = in_a_row > POSITIONS and connection.reader.may_stream
        is_answer = bool(connection.pushed) and not is_stream
        node, callee = (receiver[0], sender[0]) if is_answer else (sender[0], receiver[0])
        caller = self._callers[node]
        if is_answer:
            call, connection.call = connection.call, ""
            if call:
                caller.answered_ns = now_ns if call == caller.call else 0
        else:
            call = self._called(connection, node, callee, data, now_ns)
        caller.recent.appendleft((connection.last_call, data[:KEPT_BYTES]))
        for name, trap in self._traps.items():
            # The messages of a stream have no answers.
            is_due = call in trap["calls"] and (is_stream or trap["calls"][call] == is_answer)
            is_aimed = is_due and [node, callee] in trap["links"]
            if is_aimed and name not in self._caught and not connection.held:
                connection.held[sender] = []
                catch = {
                    "node": node,
                    "call": call,
                    "is_answer": is_answer,
                    "lock_ms": caller.lock_ms if now_ns - caller.locked_ns < LOCKED_NS else 0,
                }
                self._caught[name] = connection, sender, catch

    def _called(
        self, connection: _Connection, node: str, callee: str, data: bytes, now_ns: int
    ) -> str:
        """Counts the call that a segment begins, and returns its name. Empty if there is none."""
        caller, service = self._callers[node], self._services.get(callee, "")
        requests = None if connection.pushed else connection.reader.requests(data)
        if requests:
            self._readable.add(connection.server)
        is_readable = connection.server in self._readable and not data.startswith(_TLS_DATA)
        if requests is None and (connection.pushed or not is_readable):
            continues = now_ns - connection.called_ns < IDLE_NS and caller.callee == service
            connection.position = 1 + (connection.position % POSITIONS if continues else 0)
            requests = [Request("message", f"{connection.position} on port {connection.server[1]}")]
        if not requests:
            return ""
        if lock_ms := max(request.lock_ms for request in requests):
            caller.lock_ms, caller.locked_ns = lock_ms, now_ns
        link = f"{self._services[node]} → {service}: " if service else ""
        name = self._name(link, requests)
        commits = name in ("COMMIT", "EXEC") and connection.name
        call = link + (f"{name}, after {connection.name}" if commits else name)
        if not commits:  # In a pool, the last call may have been that of another thread.
            connection.recent.clear()
        only_reads = all(request.only_reads for request in requests)
        previous = caller.call if now_ns - caller.answered_ns < NEXT_NS else ""
        self._seen[node, callee, call, previous, only_reads] += 1
        connection.call = connection.last_call = call
        connection.name, connection.called_ns = name, now_ns
        caller.callee, caller.call, caller.answered_ns = service, call, 0
        return call

    def _name(self, link: str, requests: list[Request]) -> str:
        names = dict.fromkeys(f"{request.verb} {request.subject}".strip() for request in requests)
        name, known = " + ".join([*names][:3]), self._names[link, requests[0].verb]
        if len(known) < MOST_NAMES:
            known.add(name)
        return name if name in known else f"{requests[0].verb} *"
