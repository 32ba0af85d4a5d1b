"""Records what the files of a simulated run lack: messages, cuts, crashes and damage to disks.

The tap wraps methods of one cluster, so other runs pay nothing for it. It does not change the run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from harness.core.results.explanation import Event
from harness.runtime.sim.cluster import SimCluster


@dataclass(slots=True)
class Message:
    """A message to one node. It has no arrival if it was lost, and several if it was duplicated."""

    kind: str
    source: str
    target: str
    sent_ns: int
    arrivals_ns: list[int] = field(default_factory=list)


class Tap:
    """Watches a cluster from now on. Times count from now."""

    def __init__(self, cluster: SimCluster) -> None:
        self.messages: list[Message] = []
        self.events: list[Event] = []
        self._queue = cluster.loop.queue
        self._origin_ns = self._queue.now_ns
        self._sent: dict[tuple[str, str, int], tuple[Message, object]] = {}
        """Keeps each message alive, so that no other object gets its id."""
        _before(cluster.network, "send", self._send)
        _before(cluster.network, "cut", self._cut)
        _before(cluster.network, "disconnect", self._crash)
        for node, host in cluster.hosts.items():
            _before(host, "arrive", partial(self._arrive, node))
            _before(host.disk, "damage", partial(self._damage, node))

    def _now(self) -> int:
        return self._queue.now_ns - self._origin_ns

    def _send(self, source: str, targets: Iterable[str], content: object, *_: object) -> None:
        for target in targets:
            message = Message(type(content).__name__, source, target, self._now())
            self.messages.append(message)
            self._sent[source, target, id(content)] = message, content

    def _arrive(self, target: str, source: str, content: object) -> None:
        if known := self._sent.get((source, target, id(content))):
            known[0].arrivals_ns.append(self._now())

    def _cut(self, owner: str, drops: Mapping[str, frozenset[str]], **_: object) -> None:
        links = [(source, target) for target, sources in drops.items() for source in sources]
        if not links:
            return
        ends = sorted({node for link in links for node in link})
        common = [node for node in ends if all(node in link for link in links)]
        words = f"links between {' '.join(ends)} were cut"
        if len(common) == 1:
            words = f"links of {common[0]} were cut"
        fault = owner.partition(".")[0]  # The parts of a fault have ids such as U1.2.
        nodes = tuple(common or ends)
        self.events.append(Event(self._now(), "cut", f"{words} ({fault})", nodes, fault))

    def _crash(self, node: str) -> None:
        self.events.append(Event(self._now(), "crash", f"the server of {node} ended", (node,)))

    def _damage(self, node: str, how: str) -> None:
        words = f"a file of {node} was damaged ({how})"
        self.events.append(Event(self._now(), "damage", words, (node,)))


def _before(owner: object, name: str, watch: Callable[..., None]) -> None:
    """Makes a method of one object call ``watch`` first, with the same arguments."""
    method = getattr(owner, name)

    def watched(*arguments: Any, **named: Any) -> Any:
        watch(*arguments, **named)
        return method(*arguments, **named)

    setattr(owner, name, watched)
