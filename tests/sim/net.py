"""A simulated network whose endpoints record what they receive."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

from harness.core.cluster import LinkBehaviour
from harness.core.units import MILLISECOND
from harness.runtime.sim.loop import SimLoop
from harness.runtime.sim.network import SimNetwork

MS = MILLISECOND
NODES = ("n1", "n2", "n3")


@dataclass
class FakeEndpoint:
    """A fake node on the simulated network, which records the messages that it receives.

    Times are in nanoseconds since the network was ready.
    """

    loop: SimLoop
    origin_ns: int
    up: bool = True
    accepts_corrupted: bool = False
    leading: bool = False
    received: list[tuple[int, str, Any]] = field(default_factory=list)
    disconnects: list[tuple[int, str]] = field(default_factory=list)
    corrupted_data: list[tuple[str, bytes]] = field(default_factory=list)

    def listening(self) -> bool:
        return self.up

    def leads(self) -> bool:
        return self.leading

    def arrive(self, peer: str, message: Any) -> None:
        self.received.append((self.loop.queue.now_ns - self.origin_ns, peer, message))

    def disconnected(self, peer: str) -> None:
        self.disconnects.append((self.loop.queue.now_ns - self.origin_ns, peer))

    def arrive_corrupted(self, peer: str, data: bytes) -> bool:
        self.corrupted_data.append((peer, data))
        return self.accepts_corrupted

    def messages(self, peer: str) -> list[Any]:
        """The messages from a peer, in order."""
        return [message for _, sender, message in self.received if sender == peer]

    def times(self, peer: str) -> list[int]:
        """The arrival times of messages from a peer."""
        return [at for at, sender, _ in self.received if sender == peer]


def encode(message: Any) -> bytes:
    return str(message).encode()


class Net:
    """A simulated network of three nodes, which are connected unless ``connected`` is False."""

    def __init__(self, seed: int = 0, *, connected: bool = True) -> None:
        self.loop = SimLoop()
        self.network = SimNetwork(self.loop, NODES, seed)
        self.endpoints = {node: FakeEndpoint(self.loop, self.loop.queue.now_ns) for node in NODES}
        for node, endpoint in self.endpoints.items():
            self.network.attach(node, endpoint)
        if connected:
            for node in NODES:
                self.network.connect(node)
            self.pass_ms(5)
        for endpoint in self.endpoints.values():
            endpoint.origin_ns = self.loop.queue.now_ns

    def __enter__(self) -> Net:
        return self

    def __exit__(self, *_: object) -> None:
        self.loop.close()

    def pass_ms(self, milliseconds: float) -> None:
        """Lets simulated time pass."""
        self.loop.run_until_complete(asyncio.sleep(milliseconds / 1000))

    def send(self, source: str, target: str, *messages: Any) -> None:
        """Sends all messages at the same time."""
        for message in messages:
            self.network.send(source, (target,), message, encode)

    def cut(self, owner: str = "a", **drops: str) -> None:
        """Cuts directed links.

        For example, ``n2="n1 n3"`` drops what n1 and n3 send to n2.
        """
        wish = {node: frozenset(sources.split()) for node, sources in drops.items()}
        self.loop.run_until_complete(self.network.cut(owner, wish))

    def shape(self, owner: str = "a", **links: LinkBehaviour) -> None:
        """Changes the behaviour of directed links.

        For example, ``n1_n2=LinkBehaviour(…)`` changes the link from n1 to n2.
        """
        wish = {(name[:2], name[3:]): behaviour for name, behaviour in links.items()}
        self.loop.run_until_complete(self.network.shape(owner, wish))

    def dropped(self) -> dict[tuple[str, str], int]:
        """Returns the number of dropped packets for each link that has dropped any."""
        counts = self.loop.run_until_complete(self.network.dropped())
        return {link: count for link, count in counts.items() if count}
