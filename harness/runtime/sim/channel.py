"""The state of a simulated link, and of the messages and cuts that wait on it."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Protocol

from harness.core.cluster import Link, LinkBehaviour
from harness.runtime.sim.random_stream import RandomStream

UNORDERED = 0
"""The sequence number of messages that are delivered regardless of order."""


class Endpoint(Protocol):
    """A node as the network sees it: its state, and the methods that receive messages."""

    def listening(self) -> bool:
        """Does a process accept connections? A paused one does, because its kernel does."""

    def leads(self) -> bool:
        """Does its server consider itself the leader?"""

    def arrive(self, peer: str, message: Any) -> None:
        """Receives a message."""

    def disconnected(self, peer: str) -> None:
        """Called when the connection *to* a peer was closed."""

    def arrive_corrupted(self, peer: str, data: bytes) -> bool:
        """Receives corrupted bytes. Returns True if they were accepted as a message."""


@dataclass(slots=True)
class Held:
    """A message that waits on a link. ``arrive`` delivers it. Corrupted bytes have no number."""

    since_ns: int
    arrive: Callable[[], None]
    epoch: int
    number: int = UNORDERED
    message: Any = None


@dataclass(slots=True)
class Channel:
    """A directed link and the connection on it.

    ``epoch`` increases with each connection, and messages of earlier connections are never
    delivered. ``sent`` and ``received`` count the messages of the current connection. A message
    that overtakes earlier ones waits in ``early``. A message that a cut dropped waits in
    ``unacked`` until it is sent again.
    """

    source: str
    target: str
    random: RandomStream
    cut: bool = False
    rejects: bool = False
    """Does the sender get a reset for each dropped packet?"""
    connected: bool = False
    dialling: bool = False
    epoch: int = 0
    last_ns: int = 0
    sent: int = 0
    received: int = 0
    unacked: list[tuple[int, Any]] = field(default_factory=list)
    early: dict[int, Any] = field(default_factory=dict)
    orphaned: bool = False
    """Does the connection lead to a server that has ended? Then every message is answered with a
    reset."""
    unacked_since_ns: int | None = None
    behaviour: LinkBehaviour | None = None
    holds: bool = False
    """Whether a fault makes the messages on this link wait."""
    dropped: int = 0
    counts: Counter[str] = field(default_factory=Counter)
    """What the link's faults did to messages, as numbers.

    The keys are the fields of :class:`~harness.core.cluster.LinkCounts`.
    """
    waiting: deque[Held] = field(default_factory=deque)
    """The messages that the link holds."""
    receivers: int = 0
    """How many servers at the end of this link have ended."""
    is_closed: bool = False
    """Whether the link's gate holds its messages."""
    overtaken: list[LateMessage] = field(default_factory=list)

    def end(self) -> None:
        """Ends the connection. Messages under way are lost."""
        self.epoch += 1
        self.sent = self.received = 0
        self.unacked.clear()
        self.early.clear()
        self.unacked_since_ns = None
        self.orphaned = False

    def take_waiting(self, endpoint: Endpoint, now_ns: int) -> list[LateMessage]:
        """Removes the held messages from the connection, so that later messages can pass.

        Copies, corrupted messages and messages behind a gap in the connection stay.
        """
        taken: list[LateMessage] = []
        waiting, self.waiting = self.waiting, deque()
        for held in waiting:
            current = held.epoch == self.epoch
            in_turn = held.number == self.received + 1 and not self.early
            if held.number == UNORDERED or (current and not in_turn):
                self.waiting.append(held)
                continue
            self.received += current
            self.counts.update(released=1, waited_ns=now_ns - held.since_ns)
            if not self.counts["duplicated"]:
                taken.append(LateMessage(self, endpoint, held.message))
            elif current and not self.orphaned:  # the receiver may already have a copy
                taken.append(LateMessage(self, endpoint, held.message, self.receivers))
        return taken


@dataclass(slots=True)
class LateMessage:
    """A message that was taken from its link. A call delivers it, and returns whether it arrived.

    All copies of a message reach the same server process, as with the fault ``duplicate``. A server
    need not recognise a copy of a message that it received before its restart.
    """

    channel: Channel
    endpoint: Endpoint
    message: Any
    receiver: int | None = None

    def __call__(self) -> bool:
        channel = self.channel
        same = self.receiver in (None, channel.receivers)
        if channel.cut or not same or not self.endpoint.listening():
            return False
        self.receiver = channel.receivers
        self.endpoint.arrive(channel.source, self.message)
        return True


@dataclass(slots=True)
class PendingCut:
    """A planned cut that isolates a leader after it has sent a number of messages.

    ``counts`` is the number of messages from leaders in ``nodes`` that have arrived over each link
    since the cut was planned. The first ``messages`` messages of a link arrive. The next one is
    dropped, and its sender is isolated.

    ``victim`` is an asyncio future. Its result is the isolated node.
    """

    owner: str
    nodes: frozenset[str]
    messages: int
    victim: Any
    counts: Counter[Link] = field(default_factory=Counter)
