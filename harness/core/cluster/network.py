"""Cuts, delays and other faults of the links between nodes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple, Protocol, runtime_checkable

Link = tuple[str, str]
"""A directed link: (from node, to node)."""

PORTS = "ports"
"""The capability of a runtime to shape and probe the links of :func:`at_port`."""
CLIENT_DELAY = "client-delay"
"""The capability of a runtime to delay a link from :data:`CLIENTS`."""
UNUSED_PORT = 1
"""A node refuses connections to this port, so they probe a link from :data:`CLIENTS`."""


def at_port(link: Link, port: int | str) -> Link:
    """The part of a link that carries the packets from and to a port. It has its own counts.

    Packets pass this part first, and then the whole link. Several ports are written as in
    ``2379+2380`` or ``7000-7005``.
    """
    return f"{link[0]}:{port}", link[1]


def node_of(end: str) -> str:
    """The node at an end of a link, which may be one of :func:`at_port`."""
    return end.partition(":")[0]


@dataclass(frozen=True, slots=True)
class LinkBehaviour:
    """How a directed link treats packets. Delays are in nanoseconds, probabilities from 0 to 1.

    Attributes:
        delay_ns, jitter_ns: on a link from :data:`CLIENTS`, they apply in both directions, and need
            the capability :data:`CLIENT_DELAY`.
        loss: the probability that a packet is lost. TCP connections send lost packets again.
        drop, duplicate, reorder, corrupt: the probabilities that this happens to a whole message.
            The connection does not repair it. Runtimes that see packets instead of messages apply
            these probabilities to packets.
        late_ns: the mean additional delay of duplicated and reordered messages.
        bytes_per_s: the rate limit. 0 means no limit.
        holds: whether the link holds all messages back. They are delivered in order when this ends,
            or earlier by :meth:`HoldsPackets.let_go`.
        answers, answer_share: what happens to this share of the answers on a link from
            :data:`CLIENTS`: ``late`` (by ``late_ns``), ``lost`` or ``reset``. This needs the
            capability ``answers``.
        calls: whether :class:`~harness.core.capabilities.calls.TrapsCalls` sees the link.
        awkward, awkward_share: what this share of the connections on a link from :data:`CLIENTS`
            does for ``turn_ns``: ``stop-reading``, ``slow-requests`` or ``disconnect``. It needs
            the capability ``answers``.
        cuts: whether the link drops all packets. Only a link of :func:`at_port` can do this.
        gated: whether the link has a gate of :class:`HasGates`, which is open at first.
    """

    delay_ns: int = 0
    jitter_ns: int = 0
    loss: float = 0.0
    drop: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    late_ns: int = 0
    bytes_per_s: int = 0
    holds: bool = False
    answers: str = ""
    answer_share: float = 0.0
    calls: bool = False
    awkward: str = ""
    awkward_share: float = 0.0
    turn_ns: int = 0
    cuts: bool = False
    gated: bool = False


@dataclass(frozen=True, slots=True)
class LinkCounts:
    """The number of packets on a directed link that :meth:`NetworkControl.shape` has affected.

    The counts begin at the start of the cluster. ``delayed`` packets had a delay or jitter, and
    ``limited`` packets waited because of the rate limit. ``held`` packets arrived while the link
    held all packets back. ``released`` is the number of held packets that were delivered later, and
    ``waited_ns`` is the sum of their waiting times. A link from :data:`CLIENTS` counts the answers
    that were ``delayed``, ``lost`` or ``reset``, and the hits of ``awkward`` in ``stalled`` to
    ``disconnected``. Its ``requests`` are the clients' packets that had a delay, without probes.

    ``seen`` counts all packets that arrived while the link had a behaviour, and ``carried`` the
    bytes that passed its rate limit. A link of :func:`at_port` also counts the packets that it has
    ``dropped``, and those of ``seen`` that were ``probes``.
    """

    delayed: int = 0
    lost: int = 0
    duplicated: int = 0
    reordered: int = 0
    corrupted: int = 0
    limited: int = 0
    held: int = 0
    released: int = 0
    waited_ns: int = 0
    reset: int = 0
    stalled: int = 0
    split: int = 0
    batched: int = 0
    disconnected: int = 0
    seen: int = 0
    carried: int = 0
    dropped: int = 0
    probes: int = 0
    requests: int = 0


class NetworkControl(Protocol):
    """Cuts links between nodes, and changes how links treat packets.

    Each fault passes its id as ``owner``, and the requests of all owners apply together. If an
    owner calls :meth:`cut` again, the new cut replaces the owner's previous cut, and an empty one
    removes it. The same applies to :meth:`shape`. Links from clients are cut only if a request
    names :data:`CLIENTS`.
    """

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        """Drops packets in one or both directions.

        Args:
            drops: for each receiving node, the nodes (or :data:`CLIENTS`) whose packets are
                dropped.
            reject: whether the sender of a dropped TCP packet gets a reset. It gets none if another
                owner cuts the same link without ``reject``.
        """

    async def dropped(self) -> Mapping[Link, int]:
        """The number of packets that cuts have dropped since the start, by directed link."""

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Changes how directed links treat packets.

        If several owners change the same link, all their changes apply together.
        """

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        """The number of packets that :meth:`shape` has affected so far, by directed link."""

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        """Sends a packet over each directed link. Returns whether it arrived.

        The packet is a datagram that the harness receives, not the node's server. It needs no
        answer, so the result is correct even if only the opposite direction is cut.
        """

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        """The round-trip time of a datagram in nanoseconds, or None if it did not come back."""


@runtime_checkable
class CountsTraffic(Protocol):
    """A :class:`NetworkControl` that can find out which nodes talk to each other."""

    async def traffic(self, seconds: float) -> Mapping[Link, int]:
        """Counts the packets on each directed link for some time. Cuts wait until then."""


@runtime_checkable
class SeesConnections(Protocol):
    """A :class:`NetworkControl` that sees the servers' sockets, and so notices NAT and proxies."""

    async def listening(self, node: str) -> list[tuple[str, int]]:
        """The addresses and TCP ports on which a node's server listens."""

    async def is_direct(self, links: Collection[Link], limit_s: float = 0) -> bool:
        """Whether the servers at both ends of one of the links talk to other nodes directly.

        Waits up to ``limit_s`` for evidence. The evidence of earlier calls counts, too.
        """

    async def detour(self, links: Collection[Link], within_s: float) -> str | None:
        """How data has bypassed one of these cut links in the last ``within_s``, or None."""


@runtime_checkable
class SeesPorts(Protocol):
    """A :class:`NetworkControl` that can find out at which ports the nodes talk to each other."""

    async def used_ports(self, nodes: Collection[str], listen_s: float) -> list[int]:
        """The ports of these nodes' servers that have connections from other nodes.

        Ports that get datagrams from other nodes within ``listen_s`` count too.
        """


@runtime_checkable
class HoldsPackets(Protocol):
    """A :class:`NetworkControl` that can hold packets back and deliver them later."""

    async def let_go(self, link: Link, packets: int | None = None) -> None:
        """Delivers the first ``packets`` packets that a link holds, in order. None means all."""


class GateOrder(NamedTuple):
    """What the gate of a link does now.

    Attributes:
        is_open: whether it then lets all messages pass, beginning with those that it has kept.
        delivers: how many of the waiting messages it delivers first.
        rest: what becomes of the other waiting messages. Unless they are ``kept``, their sender's
            connection is reset. Those that are ``overtaken`` arrive with the next order to open.
    """

    is_open: bool
    delivers: int = 0
    rest: Literal["kept", "lost", "overtaken"] = "kept"


@runtime_checkable
class HasGates(Protocol):
    """A :class:`NetworkControl` that controls single messages."""

    async def set_gates(self, orders: Mapping[Link, GateOrder]) -> Mapping[Link, int]:
        """Gives ``gated`` links an order. Returns how many messages then wait on each link."""


@runtime_checkable
class TakesHeldMessages(Protocol):
    """A :class:`NetworkControl` that can lose held messages, or let later ones overtake them.

    Real systems see this if messages of an old connection arrive after those of a new one.
    """

    def take_held(self, link: Link) -> Sequence[Callable[[], bool]]:
        """Removes the messages that a link holds. Returns a function for each, the oldest first.

        The function delivers the message, and returns whether it arrived. A further call delivers a
        copy. Without a call, the message is lost.
        """


@runtime_checkable
class CutsBetweenMessages(Protocol):
    """A :class:`NetworkControl` that can isolate a node exactly between two of its messages."""

    async def cut_after(
        self, owner: str, nodes: Collection[str], messages: int, timeout_s: float
    ) -> str | None:
        """Isolates the leader after it has sent a number of messages.

        Waits until one of ``nodes`` is the leader and one other node has received ``messages``
        messages from it. Messages that were already on their way at the time of the call are
        included. The next message is not delivered, and the leader is isolated in both directions.

        Returns:
            The isolated node, or None if this did not happen in time. Then nothing was cut.
        """
