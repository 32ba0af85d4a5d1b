"""The simulated network between nodes.

Servers use connections that behave as TCP does. The harness's probes are datagrams.

Each directed pair of nodes has one connection, which carries messages in one direction and in
order. A cut drops packets where they arrive, as a firewall at the receiving node does, so it also
drops messages that were sent before the cut.

While a link is cut in either direction, nothing is acknowledged. The sender retransmits after
:data:`RETRANSMIT_NS`, then after twice that time, and so on. After :data:`CONNECTION_TIMEOUT_NS`
without an acknowledgement, the sender closes the connection, and the messages that were under way
are lost. It then tries to connect again until the peer answers.

TCP hides packet loss from the servers. To test more, a link can also lose, duplicate, reorder or
corrupt whole *messages*. Real systems see the same effects if they send a message again over a new
connection.

A link that holds messages does not break the connection, however long they wait. Real TCP
connections also survive the few seconds that faults last.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from harness.core.cluster import CLIENTS, Link, LinkBehaviour, LinkCounts
from harness.core.cluster.network import GateOrder
from harness.core.units import MILLISECOND
from harness.runtime.client_delays import ClientDelays
from harness.runtime.controls import LinkFaults, check_nodes
from harness.runtime.sim.channel import UNORDERED, Channel, Endpoint, Held, LateMessage, PendingCut
from harness.runtime.sim.loop import SimLoop
from harness.runtime.sim.random_stream import random_stream

LATENCY_NS = 150_000
"""The minimum delay of a message."""
SPREAD_NS = 100_000
"""The average of a random additional delay.

It is exponentially distributed, so a few messages are much later than the others.
"""
CONNECTION_TIMEOUT_NS = 400 * MILLISECOND
RETRANSMIT_NS = 200 * MILLISECOND
"""The time until the first retransmission. This is Linux's minimum."""
DIAL_TIMEOUT_NS = 250 * MILLISECOND
"""How long an attempt to connect lasts if the peer does not answer."""
REDIAL_NS = 100 * MILLISECOND
"""The pause between attempts to connect."""
BUFFER_NS = 500 * MILLISECOND
"""The size of the sender's buffer on a link with a rate limit.

It is measured as the time that the link takes to send a full buffer.
"""
HEAVY_LOSS, MOST_REPEATS = 0.5, 5
"""With more loss, a message arrives after this many repeats, so that it ends with its fault."""
PROBE_BYTES = 64


class SimNetwork:
    """The simulated network of a cluster.

    Implements :class:`~harness.core.cluster.NetworkControl`,
    :class:`~harness.core.cluster.HoldsPackets` and
    :class:`~harness.core.cluster.CutsBetweenMessages`.
    """

    def __init__(self, loop: SimLoop, nodes: Sequence[str], seed: int) -> None:
        self._queue = loop.queue
        self._nodes = frozenset(nodes)
        self._endpoints: dict[str, Endpoint] = {}
        self.channels = {
            (source, target): Channel(
                source, target, random_stream(loop.queue, seed, f"sim/link/{source}/{target}")
            )
            for source in nodes
            for target in nodes
            if source != target
        }
        self._faults = LinkFaults(nodes)
        self._has_cuts = False
        self._latency_ns, self._spread_ns = LATENCY_NS, SPREAD_NS
        self._pending_cuts: list[PendingCut] = []
        self.client_cuts: dict[str, bool] = {}
        """Nodes that clients cannot reach, and whether the clients get a reset."""
        self.dropped_requests: Counter[str] = Counter()
        """The number of requests that did not reach each node."""
        self.client_delays = ClientDelays(seed)

    def attach(self, node: str, endpoint: Endpoint) -> None:
        """Registers a node."""
        self._endpoints[node] = endpoint

    # -- connections ----------------------------------------------------------------------------

    def connect(self, source: str) -> None:
        """Connects a newly started server to all other nodes."""
        for channel in self.channels.values():
            if channel.source == source:
                self._dial(channel)

    def disconnect(self, node: str) -> None:
        """Resets the connections of a server that has ended.

        Its peers notice this after a reset, or after a time-out if no reset can reach them.
        """
        for channel in self.channels.values():
            if channel.source == node:
                channel.connected = channel.dialling = False
                channel.end()
            channel.receivers += channel.target == node
            if channel.target == node and channel.connected:
                channel.orphaned = True
                if channel.cut or self.channels[node, channel.source].cut:
                    self._start_timers(channel)
                else:
                    self._later(LATENCY_NS, self._break, channel, channel.epoch)

    def _later(self, delay_ns: int, call: Callable[..., None], *arguments: Any) -> None:
        self._queue.at(self._queue.now_ns + delay_ns, call, *arguments)

    def _dial(self, channel: Channel) -> None:
        if channel.connected or channel.dialling:
            return
        channel.dialling = True
        channel.epoch += 1
        self._later(2 * LATENCY_NS, self._dialled, channel, channel.epoch)

    def _dialled(self, channel: Channel, epoch: int) -> None:
        if epoch != channel.epoch:
            return
        channel.dialling = False
        back = self.channels[channel.target, channel.source]
        if channel.cut or back.cut:
            closed = channel if channel.cut else back
            closed.dropped += 1
            self._redial_later(channel, REDIAL_NS + (0 if closed.rejects else DIAL_TIMEOUT_NS))
        elif not self._endpoints[channel.target].listening():
            self._redial_later(channel, REDIAL_NS)
        else:
            channel.connected = True
            channel.last_ns = self._queue.now_ns

    def _redial_later(self, channel: Channel, delay_ns: int) -> None:
        channel.dialling = True
        self._later(delay_ns, self._redial, channel, channel.epoch)

    def _redial(self, channel: Channel, epoch: int) -> None:
        if epoch == channel.epoch:
            channel.dialling = False
            self._dial(channel)

    def _break(self, channel: Channel, epoch: int) -> None:
        """Tells the sender that its connection is closed."""
        if epoch != channel.epoch or not channel.connected:
            return
        channel.connected = False
        channel.end()
        self._endpoints[channel.source].disconnected(channel.target)
        self._redial_later(channel, REDIAL_NS // 10)

    def _start_timers(self, channel: Channel) -> None:
        """Starts the timers for retransmission and for closing the connection, unless they are
        running."""
        if channel.unacked_since_ns is None:
            channel.unacked_since_ns = now_ns = self._queue.now_ns
            self._later(CONNECTION_TIMEOUT_NS, self._give_up, channel, channel.epoch, now_ns)
            self._later(RETRANSMIT_NS, self._retry, channel, channel.epoch, RETRANSMIT_NS)

    def _give_up(self, channel: Channel, epoch: int, since_ns: int) -> None:
        if epoch == channel.epoch and channel.unacked_since_ns == since_ns:
            self._break(channel, epoch)

    def _retry(self, channel: Channel, epoch: int, pause_ns: int) -> None:
        """Retransmits unacknowledged messages if they can arrive now, otherwise retries later."""
        if epoch != channel.epoch or channel.unacked_since_ns is None:
            return
        if channel.cut and channel.rejects:
            self._reset(channel)
            return
        if channel.cut:
            channel.dropped += 1
        elif self.channels[channel.target, channel.source].cut:
            self.channels[channel.target, channel.source].dropped += 1
        elif self._endpoints[channel.target].listening():
            channel.unacked_since_ns = None
            unacked, channel.unacked = channel.unacked, []
            for number, message in unacked:
                due_ns = (
                    self._queue.now_ns
                    + self._latency_ns
                    + channel.random.exponential(self._spread_ns)
                )
                due_ns = self._delayed(channel, due_ns, 0)
                self._queue.at(due_ns, self._arrive, channel, epoch, number, message)
            return
        self._later(2 * pause_ns, self._retry, channel, epoch, 2 * pause_ns)

    # -- messages -------------------------------------------------------------------------------

    def send(
        self, source: str, targets: Iterable[str], message: Any, encode: Callable[[Any], bytes]
    ) -> None:
        """Sends a message to each target that is connected."""
        leaves_ns = self._queue.now_ns + self._latency_ns
        for target in targets:
            channel = self.channels[source, target]
            if not channel.connected:
                continue
            if self._has_cuts and not self._pass_cut(channel):
                continue
            due_ns = leaves_ns + channel.random.exponential(self._spread_ns)
            if channel.behaviour is not None:
                due_ns = self._apply_behaviour(channel, channel.behaviour, message, encode, due_ns)
                if due_ns == 0:
                    continue
            # A stream keeps its order.
            if due_ns <= channel.last_ns:
                due_ns = channel.last_ns + 1
            channel.last_ns = due_ns
            channel.sent = number = channel.sent + 1
            self._queue.at(due_ns, self._arrive, channel, channel.epoch, number, message)

    def _pass_cut(self, channel: Channel) -> bool:
        """Applies the effects of cuts to a new message. Returns False if the message is not sent.

        A cut in the opposite direction has an effect too, because it drops the acknowledgement.
        """
        if channel.cut:
            if channel.rejects:
                self._reset(channel)
                return False
            self._start_timers(channel)
        else:
            back = self.channels[channel.target, channel.source]
            if back.cut:
                # The message arrives, but its acknowledgement does not, so the sender's timers
                # start.
                back.dropped += 1
                if back.rejects:
                    self._later(2 * LATENCY_NS, self._break, channel, channel.epoch)
                else:
                    self._start_timers(channel)
        return True

    def _reset(self, channel: Channel) -> None:
        """Drops a packet and answers it with a reset."""
        channel.dropped += 1
        self._later(LATENCY_NS, self._break, channel, channel.epoch)

    def _apply_behaviour(
        self,
        channel: Channel,
        behaviour: LinkBehaviour,
        message: Any,
        encode: Callable[[Any], bytes],
        due_ns: int,
    ) -> int:
        """Applies the link's faults to a message.

        Returns the time at which the caller must deliver the message. 0 means that the caller must
        not deliver it. Then the message is lost, or this method has scheduled that it arrives
        corrupted or out of order.
        """
        random = channel.random
        size = len(encode(message)) if behaviour.bytes_per_s else 0
        due_ns = self._delayed(channel, due_ns, size)
        if due_ns == 0:
            return 0
        if behaviour.drop and random.random() < behaviour.drop:
            channel.counts["lost"] += 1
            return 0
        if behaviour.corrupt and random.random() < behaviour.corrupt:
            self._corrupt(channel, message, encode, due_ns)
            return 0
        if behaviour.duplicate and random.random() < behaviour.duplicate:
            channel.counts["duplicated"] += 1
            late_ns = due_ns + random.exponential(behaviour.late_ns)
            self._queue.at(late_ns, self._arrive, channel, channel.epoch, UNORDERED, message)
        if behaviour.reorder and random.random() < behaviour.reorder:
            channel.counts["reordered"] += 1
            late_ns = due_ns + random.exponential(behaviour.late_ns)
            self._queue.at(late_ns, self._arrive, channel, channel.epoch, UNORDERED, message)
            return 0
        return due_ns

    def _delayed(self, channel: Channel, due_ns: int, size: int) -> int:
        """The time at which a message of ``size`` bytes arrives.

        It includes the link's delay, its rate limit and retransmissions after packet loss. 0 means
        that the message is not sent, because the sender's buffer is full.
        """
        behaviour, random = channel.behaviour, channel.random
        if behaviour is None:
            return due_ns
        channel.counts["seen"] += 1
        if behaviour.delay_ns or behaviour.jitter_ns:
            channel.counts["delayed"] += 1
            due_ns += max(0, behaviour.delay_ns + random.symmetric(behaviour.jitter_ns))
        if behaviour.bytes_per_s and size:
            channel.counts["limited"] += 1
            begin_ns = max(due_ns, channel.last_ns)
            if begin_ns - due_ns > BUFFER_NS:
                return 0
            due_ns = begin_ns + _sending_ns(size, behaviour)
            channel.counts["carried"] += size
        repeats = 0
        while behaviour.loss and random.random() < behaviour.loss:
            # The packet is sent again, and later ones wait for it.
            channel.counts["lost"] += 1
            due_ns, repeats = due_ns + RETRANSMIT_NS, repeats + 1
            if behaviour.loss > HEAVY_LOSS and repeats == MOST_REPEATS:
                break
            channel.counts["seen"] += 1
        return due_ns

    def _corrupt(
        self, channel: Channel, message: Any, encode: Callable[[Any], bytes], due_ns: int
    ) -> None:
        """Flips a few bits of a message. If the receiver notices, the connection ends."""
        data = bytearray(encode(message))
        random = channel.random
        for _ in range(1 + random.randbelow(4)):
            data[random.randbelow(len(data))] ^= 1 << random.randbelow(8)
        channel.counts["corrupted"] += 1
        self._queue.at(due_ns, self._arrive_corrupted, channel, channel.epoch, bytes(data))

    def _arrive_corrupted(self, channel: Channel, epoch: int, data: bytes) -> None:
        if channel.holds:
            self._hold(channel, partial(self._arrive_corrupted, channel, epoch, data), epoch)
            return
        if epoch != channel.epoch:
            return
        if channel.cut:
            channel.dropped += 1  # the retransmission is not corrupted
            self._start_timers(channel)
            return
        if not self._endpoints[channel.target].arrive_corrupted(channel.source, data):
            self._later(LATENCY_NS, self._break, channel, epoch)

    def _hold(self, channel: Channel, arrive: Callable[[], None], *message: Any) -> None:
        channel.waiting.append(Held(self._queue.now_ns, arrive, *message))
        channel.counts["held"] += 1

    def _let_go(self, channel: Channel, messages: int) -> None:
        """Delivers messages that the link holds, the oldest first. ``messages`` is their number."""
        holds, channel.holds = channel.holds, False
        for _ in range(min(messages, len(channel.waiting))):
            held = channel.waiting.popleft()
            channel.counts.update(released=1, waited_ns=self._queue.now_ns - held.since_ns)
            held.arrive()
        channel.holds = holds

    def _arrive(self, channel: Channel, epoch: int, number: int, message: Any) -> None:
        if channel.holds:
            arrive = partial(self._arrive, channel, epoch, number, message)
            self._hold(channel, arrive, epoch, number, message)
            return
        if epoch != channel.epoch:
            return
        if self._pending_cuts and not channel.cut:
            self._check_pending_cuts(channel)
        if channel.cut:
            if channel.rejects:
                self._reset(channel)
                return
            channel.dropped += 1
            channel.unacked.append((number, message))
            self._start_timers(channel)
        elif channel.orphaned:
            self._later(LATENCY_NS, self._break, channel, epoch)
        elif number == UNORDERED:
            self._endpoints[channel.target].arrive(channel.source, message)
        elif number == channel.received + 1:
            endpoint, early = self._endpoints[channel.target], channel.early
            channel.received = number
            endpoint.arrive(channel.source, message)
            while early and epoch == channel.epoch and channel.received + 1 in early:
                channel.received += 1
                endpoint.arrive(channel.source, early.pop(channel.received))
        else:
            # A message waits for the ones that were sent before it.
            channel.early[number] = message

    def _check_pending_cuts(self, channel: Channel) -> None:
        """Applies planned cuts when a leader's message is about to arrive.

        Each planned cut either counts the message, or isolates the leader before the message
        arrives.
        """
        source, link = channel.source, (channel.source, channel.target)
        if not self._endpoints[source].leads():
            return
        for pending in [pending for pending in self._pending_cuts if source in pending.nodes]:
            pending.counts[link] += 1
            if pending.counts[link] <= pending.messages:
                continue
            self._pending_cuts.remove(pending)
            others = self._nodes - {source}
            drops = {source: others} | dict.fromkeys(others, frozenset((source,)))
            self._set_cut(pending.owner, drops)
            pending.victim.set_result(source)

    # -- NetworkControl -------------------------------------------------------------------------

    async def cut_after(
        self, owner: str, nodes: Collection[str], messages: int, timeout_s: float
    ) -> str | None:
        """Isolates the leader after it has sent a number of messages.

        Implements :class:`~harness.core.cluster.CutsBetweenMessages`.

        Returns:
            The isolated node, or None if no leader was isolated within ``timeout_s``.

        Raises:
            ValueError: one of the names is not a node of this cluster.
        """
        check_nodes(nodes, self._nodes)
        victim = asyncio.get_running_loop().create_future()
        pending = PendingCut(owner, frozenset(nodes), messages, victim)
        self._pending_cuts.append(pending)
        try:
            await asyncio.wait((victim,), timeout=timeout_s)
        finally:
            if pending in self._pending_cuts:
                self._pending_cuts.remove(pending)
        return victim.result() if victim.done() else None

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        """Cuts links. Replaces the earlier cuts of the fault ``owner``.

        Raises:
            ValueError: one of the names is not a node of this cluster. Then nothing is changed.
        """
        self._set_cut(owner, drops, reject=reject)

    def _set_cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        silent, rejected = self._faults.cut(owner, drops, reject=reject)
        self._has_cuts = bool(silent or rejected)
        for link, channel in self.channels.items():
            channel.cut = link in silent or link in rejected
            channel.rejects = link not in silent
        self.client_cuts = {
            node: (source, node) in rejected
            for source, node in silent | rejected
            if source == CLIENTS
        }

    async def dropped(self) -> Mapping[Link, int]:
        requests = {(CLIENTS, node): count for node, count in self.dropped_requests.items()}
        return {link: channel.dropped for link, channel in self.channels.items()} | requests

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Changes how links treat messages. Replaces the earlier changes of the fault ``owner``.

        Raises:
            ValueError: one of the names is not a node of this cluster. Then nothing is changed.
        """
        behaviours = self._faults.shape(owner, links)
        self.client_delays.obey(behaviours)
        for link, channel in self.channels.items():
            channel.behaviour = behaviours.get(link)
            channel.is_closed &= channel.behaviour is not None and channel.behaviour.gated
            self._update_hold(channel)

    def _update_hold(self, channel: Channel) -> None:
        channel.holds = channel.is_closed or bool(channel.behaviour and channel.behaviour.holds)
        if not channel.holds:
            self._let_go(channel, len(channel.waiting))

    async def set_gates(self, orders: Mapping[Link, GateOrder]) -> Mapping[Link, int]:
        """Implements :class:`~harness.core.cluster.network.HasGates`."""
        for link, order in orders.items():
            channel = self.channels[link]
            while order.is_open and channel.overtaken:
                channel.overtaken.pop(0)()
            self._let_go(channel, order.delivers)
            if order.rest != "kept":
                self._break_held(channel, loses=order.rest == "lost")
            channel.is_closed = not order.is_open
            self._update_hold(channel)
        return {link: len(channel.waiting) for link, channel in self.channels.items()}

    def _break_held(self, channel: Channel, *, loses: bool) -> None:
        """Resets a connection that has held messages. Only its own receiver can still get them."""
        current = [held for held in channel.waiting if held.epoch == channel.epoch]
        channel.waiting.clear()
        if not (loses or channel.orphaned):
            endpoint = self._endpoints[channel.target]
            channel.overtaken += [
                LateMessage(channel, endpoint, held.message, channel.receivers)
                for held in current
                if held.number != UNORDERED
            ]
        if current:
            self._break(channel, channel.epoch)

    async def let_go(self, link: Link, packets: int | None = None) -> None:
        """Delivers messages that a link holds, the oldest first.

        ``packets`` is the number of messages to deliver. None means all.
        """
        channel = self.channels[link]
        self._let_go(channel, len(channel.waiting) if packets is None else packets)

    def take_held(self, link: Link) -> Sequence[LateMessage]:
        """Implements :class:`~harness.core.cluster.TakesHeldMessages`."""
        return self.channels[link].take_waiting(self._endpoints[link[1]], self._queue.now_ns)

    def set_latency(self, constant_ns: int | None) -> None:
        """Gives all links the same latency without jitter. None restores the usual latency."""
        usual = LATENCY_NS, SPREAD_NS
        self._latency_ns, self._spread_ns = usual if constant_ns is None else (constant_ns, 0)

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        counts = {link: LinkCounts(**it.counts) for link, it in self.channels.items()}
        return counts | self.client_delays.counts()

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        passed: dict[Link, bool] = {}
        longest_ns = 0
        for link in links:
            trip_ns = self._datagram(self.channels[link])
            passed[link] = trip_ns is not None and trip_ns <= timeout_s * 1e9
            longest_ns = max(longest_ns, trip_ns or 0)
        await asyncio.sleep(timeout_s if not all(passed.values()) else longest_ns / 1e9)
        return passed

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        there = self._datagram(self.channels[link])
        back = None if there is None else self._datagram(self.channels[link[::-1]])
        if there is None or back is None or there + back > timeout_s * 1e9:
            await asyncio.sleep(timeout_s)
            return None
        await asyncio.sleep((there + back) / 1e9)
        return there + back

    def _datagram(self, channel: Channel) -> int | None:
        """Sends one datagram. Returns its travel time, or None if it is lost."""
        if channel.cut:
            channel.dropped += 1
            return None
        if channel.holds:
            return None
        trip_ns = self._latency_ns + channel.random.exponential(self._spread_ns)
        behaviour = channel.behaviour
        if behaviour is None:
            return trip_ns
        channel.counts["seen"] += 1
        random = channel.random
        if random.random() < 1 - (1 - behaviour.loss) * (1 - behaviour.drop):
            channel.counts["lost"] += 1
            return None
        if behaviour.corrupt and random.random() < behaviour.corrupt:
            channel.counts["corrupted"] += 1
            return None
        if behaviour.delay_ns or behaviour.jitter_ns:
            channel.counts["delayed"] += 1
            trip_ns += max(0, behaviour.delay_ns + random.symmetric(behaviour.jitter_ns))
        if behaviour.bytes_per_s:
            channel.counts["limited"] += 1
            behind_ns = max(0, channel.last_ns - self._queue.now_ns)
            trip_ns += behind_ns + _sending_ns(PROBE_BYTES, behaviour)
        if behaviour.duplicate and random.random() < behaviour.duplicate:
            channel.counts["duplicated"] += 1
        if behaviour.reorder and random.random() < behaviour.reorder:
            channel.counts["reordered"] += 1
            trip_ns += random.exponential(behaviour.late_ns)
        return trip_ns


def _sending_ns(size: int, behaviour: LinkBehaviour) -> int:
    return size * 1_000_000_000 // behaviour.bytes_per_s
