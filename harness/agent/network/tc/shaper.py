"""Shapes the links to all nodes of an agent with tc, and finds out whether this works."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from harness.agent import linux
from harness.agent.machines import Behaviour, Link, Machine
from harness.agent.network import rules
from harness.agent.network.queueing import Counts
from harness.agent.network.ruleset import Senders
from harness.agent.network.tc import classifier, devices, filters, lanes
from harness.agent.network.tc.lease import new_lease
from harness.agent.network.tc.node import ShapedNode
from harness.agent.network.tc.queues import Queues
from harness.agent.tools import Refused, ToolFailed

NEEDS_NFQUEUE = "this needs NFQUEUE, because tc cannot hold, read or change packets"
_IMPOSSIBLE = ("corrupt", "holds", "answers", "calls", "awkward", "gated")
"""Fields of a behaviour. netem can flip bits, but after the network card has checked the checksum.

The server would then get wrong data over TCP, and be blamed for it.
"""


def why_unavailable(guard: rules.Guard = rules.UNGUARDED) -> str | None:
    """The reason why tc does not work here. None if it works, perhaps without delays."""
    try:
        with _trial() as queues, devices.connect(None) as netlink:
            slot = filters.Slot(queues.device, filters.INGRESS, 1)
            filters.add_hooks(netlink, slot.device)
            filters.attach(netlink, slot, queues.redirection(classifier.program({}, {})))
            if guard.lease:
                with new_lease() as options:
                    filters.attach(netlink, slot, options)
    except ToolFailed as error:
        return str(error)
    except OSError as error:
        return f"tc: {error.strerror}"
    return None


def why_no_netem() -> str | None:
    """The reason why a working tc cannot delay packets. None if it can."""
    with _trial() as queues:
        try:
            queues.route(lanes.routes({"sender": Behaviour(delay_ns=1000)}), {"sender": ()})
        except ToolFailed:
            return "tc cannot delay packets, because the kernel lacks the module sch_netem"
    return None


@contextmanager
def _trial() -> Iterator[Queues]:
    """A device that gets no packets, if possible in a temporary network namespace."""
    name = f"quorum-{os.urandom(3).hex()}"
    with linux.in_temporary_netns(), devices.connect(None) as netlink:
        try:
            yield Queues(None, name)
        finally:
            if device := devices.listed(netlink).get(name):
                devices.delete(netlink, device.number)


class TcShaper:
    """The counterpart of :class:`harness.agent.network.queueing.Shaper`, with the same counts."""

    def __init__(self, nodes: Sequence[Machine], senders: Senders, guard: rules.Guard) -> None:
        self._guard, self._senders = guard, senders
        self._nodes = {machine.node: ShapedNode(machine.netns, guard) for machine in nodes}
        self._links: Mapping[Link, Behaviour] = {}

    def shape(self, links: Mapping[Link, Behaviour]) -> None:
        """Sets the behaviour of these links, and removes it from all others."""
        if any(getattr(behaviour, name) for behaviour in links.values() for name in _IMPOSSIBLE):
            raise Refused(NEEDS_NFQUEUE)
        self._links = dict(links)
        for name, node in self._nodes.items():
            own = {source: behaviour for (source, to), behaviour in links.items() if to == name}
            node.shape(own, self._senders)

    def counts(self) -> Counts:
        """How many packets of each link were delayed, lost and so on until now.

        Raises:
            ToolFailed: the links have not behaved as they should.
        """
        counts: Counts = {}
        for to, node in self._nodes.items():
            for (source, name), count in node.counts().items():
                counts.setdefault((source, to), Counter())[name] = count
        return counts

    def reattach(self, machine: Machine) -> None:
        """Notes the new network namespace of a node. Call :meth:`move` afterwards."""
        new = ShapedNode(machine.netns, self._guard)
        self._nodes.setdefault(machine.node, new).move(machine.netns)

    def forget(self, node: str) -> None:
        """Shapes no more packets to a node."""
        del self._nodes[node]

    def move(self, senders: Senders) -> None:
        """Applies the current behaviours to new addresses."""
        self._senders = senders
        self.shape(self._links)

    def renew(self) -> None:
        """Renews the lease of the filters."""
        for node in self._nodes.values():
            node.renew()

    def remove(self) -> None:
        """Removes everything. This is only necessary in containers that continue to run."""
        for node in self._nodes.values():
            node.remove()
