"""The helper process that delays, drops, changes and holds packets, and counts them.

The agent sends requests as JSON. There are these kinds:

- An object maps the addresses of all senders to their names.
- A list with one object for each receiving node sets the behaviour of all links. The object maps a
  sender's name to the non-default fields of a :class:`Behaviour`.
- A list of three items releases packets that a link holds: the index of the receiving node, the
  name of the sender, and the number of packets. Null as the number means all packets.
- A number is the index of a node whose new sockets come with the request.
- A list that begins with the name of a method of :class:`Calls` calls it, and gets its result.
- The list ``["gates", orders]`` has an object for each receiving node. It maps a sender's name to
  the arguments of :meth:`Gate.obey`. In the answer, it maps to the number of waiting messages.
- The list ``["queues", names…]`` has all senders, in the order of their queues.
- Null changes nothing. It only asks for the counts.

Each other answer is a list with one object for each receiving node. The object maps a sender's
name to counts: how many packets were ``delayed``, ``lost``, ``duplicated``, ``reordered``,
``corrupted``, ``limited`` by the rate, ``held`` and ``released``. ``waited_ns`` is the total time
for which the released packets were held. The clients have the counts of their own faults.
``seen`` counts all packets, and ``carried`` the bytes that have passed a rate limit. But if a link
has only an idle gate, the kernel accepts its packets, and they are not counted.

A sender ``NODE:PORTS`` has the node's packets from and to these ports. They get its behaviour
first, and then that of the node. It also counts the packets that were ``dropped``, and ``probes``.
"""

from __future__ import annotations

import math
import random
import socket
import struct
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from harness.agent.helper import Action, Timers, serve
from harness.agent.machines import CLIENTS, Behaviour, node_of, ports_of
from harness.agent.network.answers import Answers
from harness.agent.network.awkward import Awkward
from harness.agent.network.calls import Calls
from harness.agent.network.gates import Gate
from harness.agent.network.nfqueue import Packet, addresses, packets, passing, verdict
from harness.agent.network.packet_corruption import ip_header, with_checksum, with_flipped_bit
from harness.agent.network.probe_format import UNUSED_PORT, probed_port
from harness.agent.network.rules import QUEUE
from harness.agent.network.segments import segment_of

_RECEIVE = 1 << 17
"""The size of the receive buffer, in bytes. Every message of the kernel about a packet fits."""
_BATCH = 128
BUFFER_NS = 500_000_000
"""How long a packet may wait at most until a link with a rate limit sends it.

A packet that would have to wait longer is dropped, because the link's buffer is full.
"""


@dataclass(frozen=True)
class Fate:
    """What happens to one packet.

    Attributes:
        delay_ns: how long it is delayed. None: it is dropped.
        copy_delay_ns: how long its duplicate is delayed. None: there is no duplicate.
        corrupt: whether one of its bits is flipped.
    """

    delay_ns: int | None = 0
    copy_delay_ns: int | None = None
    corrupt: bool = False

    def then(self, later: Fate) -> Fate:
        """The fate of a packet that gets this one first, and then another."""
        if self.delay_ns is None or later.delay_ns is None:
            return LOST
        copy_ns = None if self.copy_delay_ns is None else self.copy_delay_ns + later.delay_ns
        if later.copy_delay_ns is not None:
            copy_ns = self.delay_ns + later.copy_delay_ns
        return Fate(self.delay_ns + later.delay_ns, copy_ns, self.corrupt or later.corrupt)


PASSES = Fate()
LOST = Fate(None)
_ONLY_GATED = Behaviour(gated=True)


class IncomingLinks:
    """Decides what happens to packets on the links to one node. Holds and counts them.

    It does no input or output. ``uniform`` returns numbers in [0, 1) and is the only source of
    randomness.
    """

    def __init__(self, uniform: Callable[[], float] = random.random) -> None:
        self._uniform = uniform
        self._behaviours: Mapping[str, Behaviour] = {}
        self._parts: dict[str, dict[str, list[range]]] = {}
        """Node → each sender ``NODE:PORTS`` that has a behaviour → its ports."""
        self._idle_from_ns: dict[str, int] = {}
        """Sender → when a link with a rate limit has sent everything in its buffer."""
        self._held: defaultdict[str, deque[tuple[int, Action]]] = defaultdict(deque)
        """Sender → its held packets: since when each is held, and the action that forwards it."""
        self.counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self.senders: Mapping[str, str] = {}
        """Address → the name of the sender that has it."""

    def set_behaviours(self, behaviours: Mapping[str, Behaviour], now_ns: int) -> None:
        """Sets how the packets of each sender are treated.

        Packets that are already delayed keep their delay. If the new behaviour of a link is not to
        hold packets, those that it has held so far are forwarded.
        """
        self._behaviours = behaviours
        self._parts = {}
        for source in behaviours:
            if ports := ports_of(source):
                self._parts.setdefault(node_of(source), {})[source] = ports
        for source in self._held:
            if source not in behaviours or not behaviours[source].holds:
                self.release(source, None, now_ns)

    def deliver(self, source: str, forward: Action, now_ns: int) -> None:
        """Forwards a packet whose delay is over, or holds it if the link holds packets."""
        behaviour = self._behaviours.get(source)
        if behaviour is None or not behaviour.holds:
            forward()
            return
        self._held[source].append((now_ns, forward))
        self.counts[source]["held"] += 1

    def release(self, source: str, packets: int | None, now_ns: int) -> None:
        """Forwards held packets of the sender ``source``, the oldest first.

        ``packets`` is the number of packets to forward. None means all.
        """
        held = self._held[source]
        for _ in range(len(held) if packets is None else min(packets, len(held))):
            since_ns, forward = held.popleft()
            forward()
            self.counts[source].update(released=1, waited_ns=now_ns - since_ns)

    def parts_of(self, source: str, packet: Packet) -> list[str]:
        """The senders ``NODE:PORTS`` whose behaviour applies to a packet. Counts probes."""
        if source not in self._parts:
            return []
        at, protocol, _ = ip_header(packet)
        if protocol not in (socket.IPPROTO_TCP, socket.IPPROTO_UDP) or len(packet.payload) < at + 8:
            return []
        probed = probed_port(packet.payload[at + 8 :]) if protocol == socket.IPPROTO_UDP else None
        ports = {probed} if probed else {*struct.unpack_from("!HH", packet.payload, at)}
        parts = [
            part
            for part, spans in self._parts[source].items()
            if any(port in span for port in ports for span in spans)
        ]
        for part in parts if probed else ():
            self.counts[part]["probes"] += 1
        return parts

    def decide(self, source: str, size: int, now_ns: int) -> Fate:
        """Decides what happens to a packet of ``size`` bytes, and counts it."""
        behaviour = self._behaviours.get(source)
        if behaviour is None:
            return PASSES
        uniform, counts = self._uniform, self.counts[source]
        counts["seen"] += 1
        if behaviour.cuts:
            counts["dropped"] += 1
            return LOST
        if behaviour.loss and uniform() < behaviour.loss:
            counts["lost"] += 1
            return LOST
        jitter_ns = (2 * uniform() - 1) * behaviour.jitter_ns if behaviour.jitter_ns else 0
        counts["limited"] += behaviour.bytes_per_s > 0
        sending_ns = self._sending_ns(source, behaviour.bytes_per_s, size, now_ns)
        if sending_ns is None:
            return LOST
        corrupt = behaviour.corrupt > 0 and uniform() < behaviour.corrupt
        duplicate = behaviour.duplicate > 0 and uniform() < behaviour.duplicate
        reorder = behaviour.reorder > 0 and uniform() < behaviour.reorder
        counts["delayed"] += behaviour.delay_ns > 0 or behaviour.jitter_ns > 0
        counts["corrupted"] += corrupt
        counts["duplicated"] += duplicate
        counts["reordered"] += reorder
        delay_ns = max(0, behaviour.delay_ns + int(jitter_ns)) + sending_ns
        copy_delay_ns = delay_ns + self._late_ns(behaviour) if duplicate else None
        delay_ns += self._late_ns(behaviour) if reorder else 0
        return Fate(delay_ns, copy_delay_ns, corrupt)

    def client_delay_ns(self) -> int:
        """Draws the delay of a packet from or to a client."""
        behaviour = self._behaviours.get(CLIENTS)
        if behaviour is None or not behaviour.delay_ns:
            return 0
        return max(0, behaviour.delay_ns + int((2 * self._uniform() - 1) * behaviour.jitter_ns))

    def _sending_ns(self, source: str, bytes_per_s: int, size: int, now_ns: int) -> int | None:
        """The time until a link has sent a new packet at its rate limit. 0 if there is no limit.

        None if the link's buffer is full, so that the packet is dropped.
        """
        if not bytes_per_s:
            return 0
        begin = max(now_ns, self._idle_from_ns.get(source, 0))
        if begin - now_ns > BUFFER_NS:
            return None
        self._idle_from_ns[source] = begin + size * 1_000_000_000 // bytes_per_s
        return self._idle_from_ns[source] - now_ns

    def _late_ns(self, behaviour: Behaviour) -> int:
        """A random extra delay: exponentially distributed with the mean ``late_ns``."""
        return int(-math.log(1 - self._uniform()) * behaviour.late_ns)


def answer(nodes: Sequence[IncomingLinks], request: Any) -> list[Mapping[str, Counter[str]]]:
    """Handles a request of the agent and returns all counts."""
    now_ns = time.monotonic_ns()
    if isinstance(request, dict):
        for links in nodes:
            links.senders = request
    elif request and isinstance(request[0], int):
        index, source, packets = request
        nodes[index].release(source, packets, now_ns)
    elif request:
        for links, fields in zip(nodes, request):
            behaviours = {source: Behaviour(**each) for source, each in fields.items()}
            links.set_behaviours(behaviours, now_ns)
    return [links.counts for links in nodes]


class _NodeQueue(IncomingLinks):
    """Receives the packets to one node from the kernel's queue, and forwards or drops them.

    ``queue`` is the file descriptor of that queue. ``raw4`` and ``raw6`` are those of raw
    sockets in the node, which send the duplicates for IPv4 and IPv6.
    """

    def __init__(self, queue: int, raw4: int, raw6: int, timers: Timers, calls: Calls) -> None:
        super().__init__()
        self._queue = socket.socket(fileno=queue)
        self._raw4, self._raw6 = socket.socket(fileno=raw4), socket.socket(fileno=raw6)
        for each in (self._queue, self._raw4, self._raw6):
            each.setblocking(False)
        self._timers, self._calls = timers, calls
        self._answers = Answers(self._send_verdict, timers, random.random)
        self._awkward = Awkward(self._send_verdict, self._send_copy, timers, random.random)
        self.gates: defaultdict[str, Gate] = defaultdict(
            partial(Gate, self._send_verdict, self._send_copy)
        )
        self.queues: Mapping[str, int] = {}
        """Sender → the number of its queue."""
        self._passing: set[str] = set()
        """The senders whose packets the kernel accepts itself."""

    def queue_again(self, sources: Iterable[str]) -> None:
        """Makes the kernel ask for a verdict on each further packet of these senders."""
        for source in self._passing.intersection(sources):
            self._queue.send(passing(self.queues[source], on=False))
            self._passing.remove(source)

    def _pass_idle_links(self) -> None:
        """Most packets of a walk only meet an open gate, so they need not wake this process."""
        for source in self.queues.keys() - self._passing - self._parts.keys():
            is_idle = source not in self.gates or self.gates[source].is_idle
            if is_idle and self._behaviours.get(source) == _ONLY_GATED:
                self.receive()  # Otherwise new packets would overtake those in the socket.
                self._queue.send(passing(self.queues[source], on=True))
                self._passing.add(source)

    def set_gates(self, orders: Mapping[str, Sequence[Any]]) -> dict[str, int]:
        """Gives the gates of some senders an order. Returns how many messages wait at each gate.

        The caller must first pass the gates that close to :meth:`queue_again`.
        """
        for source, order in orders.items():
            self.gates[source].obey(*order)
        if orders:
            self._pass_idle_links()
        return {source: gate.waiting for source, gate in self.gates.items()}

    def set_behaviours(self, behaviours: Mapping[str, Behaviour], now_ns: int) -> None:
        super().set_behaviours(behaviours, now_ns)
        self.queue_again(self._parts)
        self.queue_again(source for source in self.queues if behaviours.get(source) != _ONLY_GATED)
        for source in [*self.gates]:
            if not behaviours.get(source, Behaviour()).gated:
                self.gates.pop(source).obey(is_open=True)
        self._answers.obey(behaviours.get(CLIENTS, Behaviour()))
        self._awkward.obey(behaviours.get(CLIENTS, Behaviour()))
        self._pass_idle_links()

    def close(self) -> int:
        """Closes the sockets. Returns the descriptor that the queue had."""
        descriptor = self._queue.fileno()
        for each in (self._queue, self._raw4, self._raw6):
            each.close()
        return descriptor

    def receive(self) -> None:
        """Handles the packets that have arrived in the queue."""
        with suppress(BlockingIOError):
            for _ in range(_BATCH):
                data = self._queue.recv(_RECEIVE)
                now = time.monotonic_ns()
                for packet in packets(data):
                    self._handle(packet, now)

    def _handle(self, packet: Packet, now_ns: int) -> None:
        to = self.senders.get(addresses(packet.family, packet.payload)[1], "")
        source = self.senders.get(packet.source, "")
        if CLIENTS in (source, to):
            self._handle_client(packet, now_ns, is_answer=to == CLIENTS)
            return
        fate = self._fate([*self.parts_of(source, packet), source], len(packet.payload), now_ns)
        if fate.delay_ns is None:
            self._send_verdict(verdict(packet, accept=False))
            return
        is_read = source in self._behaviours and self._behaviours[source].calls
        if is_read and self._calls.holds(packet, source, to, self._send_verdict, now_ns):
            return
        changed = with_flipped_bit(packet, random.random) if fate.corrupt else None
        message = verdict(packet, accept=True, payload=changed)
        forward = partial(self._send_verdict, message)
        if gate := self.gates.get(source):
            forward = partial(gate.arrive, packet, forward)
        self._forward_later(source, forward, now_ns, fate.delay_ns)
        if fate.copy_delay_ns is not None and (gate is None or gate.is_open):
            copy = changed or with_checksum(packet)
            forward = partial(self._send_copy, packet.family, copy)
            self._forward_later(source, forward, now_ns, fate.copy_delay_ns)

    def _handle_client(self, packet: Packet, now_ns: int, *, is_answer: bool) -> None:
        """Delays a packet from or to a client. The other faults of clients get it afterwards."""
        counts, delay_ns = self.counts[CLIENTS], self.client_delay_ns()

        def forward() -> None:
            if is_answer:
                self._answers.handle(packet, now_ns + delay_ns, counts)
            elif not self._awkward.takes(packet, now_ns + delay_ns, counts):
                self._send_verdict(verdict(packet, accept=True))

        if delay_ns and not is_answer and (segment := segment_of(packet)):
            counts["requests"] += segment.port != UNUSED_PORT
        self._forward_later(CLIENTS, forward, now_ns, delay_ns)

    def _fate(self, senders: Sequence[str], size: int, now_ns: int) -> Fate:
        """Applies the behaviours of the senders in turn, until one drops the packet."""
        fate = PASSES
        for sender in filter(self._behaviours.__contains__, senders):
            own = self.decide(sender, size, now_ns)
            fate = own if fate is PASSES else fate.then(own)
            if fate.delay_ns is None:
                break
            if self._behaviours[sender].bytes_per_s:
                count = partial(self.counts[sender].update, carried=size)
                self._timers.add(now_ns + fate.delay_ns, count)
        return fate

    def _forward_later(self, source: str, forward: Action, now_ns: int, delay_ns: int) -> None:
        if delay_ns:
            due_ns = now_ns + delay_ns
            self._timers.add(due_ns, partial(self.deliver, source, forward, due_ns))
        else:
            self.deliver(source, forward, now_ns)

    def _send_verdict(self, message: bytes) -> None:
        # The kernel returns an error if the packet no longer exists.
        with suppress(OSError):
            self._queue.send(message)

    def _send_copy(self, family: int, copy: bytes) -> None:
        # The node sends the copy to itself. It arrives over the loopback device, whose packets the
        # firewall rule does not put into the queue.
        raw = self._raw6 if family == socket.AF_INET6 else self._raw4
        with suppress(OSError):
            raw.sendto(copy, (addresses(family, copy)[1], 0))


def _set_gates(
    nodes: Sequence[_NodeQueue], orders: Sequence[Mapping[str, Sequence[Any]]]
) -> list[dict[str, int]]:
    # The answer to a released message must not pass a gate that the same request closes.
    for node, own in zip(nodes, orders):
        node.queue_again(source for source, (is_open, *_) in own.items() if not is_open)
    return [node.set_gates(own) for node, own in zip(nodes, orders)]


def main(descriptors: Sequence[int]) -> None:
    """Runs the helper process until the agent closes the connection.

    ``descriptors`` are inherited file descriptors: the socket to the agent, then for each node its
    packet queue and its two raw sockets.
    """
    agent, *others = descriptors
    timers, calls, passed = Timers(), Calls(), list[int]()
    triples = zip(others[::3], others[1::3], others[2::3])
    nodes = [_NodeQueue(*sockets, timers, calls) for sockets in triples]
    receive = {queue: node.receive for queue, node in zip(others[::3], nodes)}

    def handle(request: Any) -> object:
        if isinstance(request, list) and request[:1] == ["gates"]:
            return _set_gates(nodes, request[1])
        if isinstance(request, list) and request[:1] == ["queues"]:
            for node in nodes:
                node.queues = {name: number for number, name in enumerate(request[1:], QUEUE)}
            request = None
        if isinstance(request, list) and request and isinstance(request[0], str):
            return getattr(calls, request[0])(*request[1:])
        if isinstance(request, int):
            old, (queue, raw4, raw6) = nodes[request], passed[-3:]
            new = nodes[request] = _NodeQueue(queue, raw4, raw6, timers, calls)
            new.set_gates({source: [gate.is_open] for source, gate in old.gates.items()})
            del receive[old.close()]
            new.counts, receive[queue], request = old.counts, new.receive, None
        return answer(nodes, request)

    serve(agent, handle, receive, timers, passed.extend)
