"""Delays, drops and changes packets on links between nodes.

A firewall rule in the receiving node puts the packets of a sender into a queue (NFQUEUE). A helper
process (:mod:`.delayer`) returns each packet when its delay is over, or drops it. The
rule has the option ``bypass``, so packets pass if the helper is dead.

The queue is in the receiving node, because in the sending node a waiting packet would count as
unsent data of its socket. TCP would then send less (TCP small queues), so a delay would also reduce
throughput.

To duplicate a packet, the helper sends a copy over the loopback device of the receiving node. The
firewall rule does not apply to this device.
"""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from harness.agent import linux
from harness.agent.helper import Helper
from harness.agent.machines import CLIENTS, Behaviour, Link, Machine, node_of
from harness.agent.network import nfqueue, rules
from harness.agent.network.ruleset import Rules, Senders, uses_ipv6
from harness.agent.network.sockets import ServerSockets
from harness.agent.tools import ToolFailed

Counts = dict[Link, Counter[str]]
"""Link → how many packets were ``delayed``, ``lost`` and so on.

:mod:`harness.agent.network.delayer` lists all of these counts.
"""
_IPV6 = Path("/proc/net/if_inet6")


def why_unavailable(guard: rules.Guard = rules.UNGUARDED) -> str | None:
    """The reason why packets cannot be queued here. None if they can.

    Tries it in a temporary network namespace.
    """
    try:
        rules.pick(rules.SHAPE, guard=guard)
        with linux.in_temporary_netns():
            nfqueue.Queue().close()
            _raw_socket(socket.AF_INET).close()
    except (ToolFailed, OSError) as error:
        return str(error)
    return None


def _raw_socket(family: int) -> socket.socket:
    """A socket that sends packets together with their IP headers."""
    return socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_RAW)


def _verdicts(link: Link, behaviour: Behaviour) -> str:
    """The rules that queue the packets of a link, and those in the opposite direction."""
    if link[0] == CLIENTS and behaviour.delay_ns:
        return f"queue {rules.ANSWERS}"
    if link[0] == CLIENTS and not behaviour.awkward:
        return rules.ANSWERS
    return f"queue {rules.ANSWERS}" if behaviour.answers else "queue"


class Shaper:
    """Applies a :class:`Behaviour` to the packets of some links. All other packets pass unchanged.

    One helper process serves all nodes. The helper and the firewall rules are created when a link
    gets a behaviour for the first time. They stay until the agent and the nodes end.
    """

    def __init__(self, nodes: Sequence[Machine], senders: Senders, guard: rules.Guard) -> None:
        self._guard = guard
        self._machines = {machine.node: machine for machine in nodes}
        self._senders = senders
        self._rules: Rules | None = None
        self._helper: Helper | None = None
        self._links: Mapping[Link, Behaviour] = {}
        self._written: Mapping[Link, str] | None = None
        """The current firewall rules, or None if they must be written again."""
        self._counts: Counts = {}
        """The counts of the current helper, as of its last answer."""
        self._earlier_counts: Counts = {}
        """The counts of all helpers before it."""

    def prepare(self) -> Rules:
        """Creates the empty rules and the helper. On a busy machine, this takes seconds."""
        if self._rules is None:
            tool, _ = rules.pick(rules.SHAPE, ipv6=uses_ipv6(self._senders), guard=self._guard)
            self._rules = Rules(tool, rules.SHAPE, self._machines.values(), self._senders)
            self._ask(None)
        return self._rules

    def shape(self, links: Mapping[Link, Behaviour]) -> None:
        """Sets the behaviour of these links, and removes it from all others."""
        if not links and self._rules is None:
            return
        queueing = self.prepare()
        self._links = dict(links)
        wanted: dict[str, dict[str, object]] = {node: {} for node in self._machines}
        for (source, to), behaviour in links.items():
            fields = {name: value for name, value in asdict(behaviour).items() if value}
            if source == CLIENTS:
                with suppress(OSError):  # Without ports, the fault reports that it hit nothing.
                    fields["ports"] = sorted(ServerSockets(self._machines[to]).ports)
            wanted[to][source] = fields
        names = {address: node for node, own in self._senders.items() for address in own}
        # The helper must know the behaviours before the rules send packets to it.
        try:
            self._ask(names)
        except ToolFailed:
            # The helper had died. This starts another one.
            self._ask(names)
        self._ask(["queues", *self._senders])
        self._ask(list(wanted.values()))
        # The helper tells the ports apart, so the rules queue all packets of their links.
        verdicts = {(node_of(source), to): "queue" for source, to in links}
        verdicts |= {link: _verdicts(link, links[link]) for link in verdicts.keys() & links.keys()}
        if verdicts != self._written:
            self._written = None
            queueing.set(verdicts)
            self._written = verdicts

    def release(self, link: Link, packets: int | None) -> None:
        """Forwards packets that a link holds, the oldest first.

        ``packets`` is the number of packets to forward. None means all.

        Raises:
            ToolFailed: the helper has died.
        """
        if self._helper is not None:
            index = list(self._machines).index(link[1])
            self._ask([index, link[0], packets])

    def set_gates(self, orders: Mapping[Link, Sequence[object]]) -> dict[Link, int]:
        """Gives gates an order. Returns how many messages wait at each gate afterwards.

        Raises:
            ToolFailed: messages may have passed a closed gate.
        """
        if self._helper is None or self._rules is None:
            raise ToolFailed("the helper that holds messages does not run")
        self._rules.check_lease()
        wanted: dict[str, dict[str, object]] = {node: {} for node in self._machines}
        for (source, to), order in orders.items():
            wanted[to][source] = order
        answers = zip(self._machines, self._helper.ask(["gates", [*wanted.values()]]))
        return {(source, to): waiting[source] for to, waiting in answers for source in waiting}

    def calls(self, method: str, *arguments: object) -> dict[str, Any]:
        """Calls a method of :class:`harness.agent.network.calls.Calls`."""
        if self._helper is None:
            raise ToolFailed("the helper that reads calls does not run")
        return dict(self._helper.ask([method, *arguments]))

    def counts(self) -> Counts:
        """How many packets of each link were delayed, lost and so on until now.

        Links that were never shaped may be missing.

        Raises:
            ToolFailed: the helper has died, so the links do not behave as they should.
        """
        if self._rules is not None:
            self._rules.check_lease()
        try:
            if self._helper is not None:
                self._ask(None)
        except ToolFailed:
            if self._links:
                raise
        now, before, none = self._counts, self._earlier_counts, Counter[str]()
        return {link: now.get(link, none) + before.get(link, none) for link in {*now, *before}}

    def _ask(self, request: object, sockets: Sequence[int] = ()) -> None:
        """Sends a request to the helper and stores the counts from its answer."""
        if self._helper is None:
            self._helper = self._start()
        try:
            answer = self._helper.ask(request, sockets)
        except ToolFailed:
            self._end()
            raise
        self._counts = {
            (source, node): Counter(counts)
            for node, sources in zip(self._machines, answer)
            for source, counts in sources.items()
        }

    def _end(self) -> None:
        """Ends the helper and keeps its counts."""
        if self._helper is not None:
            self._helper.close()
            self._helper = None
        for link, counts in self._counts.items():
            self._earlier_counts[link] = self._earlier_counts.get(link, Counter()) + counts
        self._counts = {}

    def reattach(self, machine: Machine) -> None:
        """Shapes packets again after a container was restarted with a new network namespace.

        Creates the firewall rules in that namespace. The helper gets a queue there, and keeps the
        packets that it holds for other nodes. If that fails, the next request starts a new one.
        """
        if self._helper is not None:
            self.counts()
            try:
                with _sockets([machine], len(self._senders)) as sockets:
                    self._ask([*self._machines].index(machine.node), sockets)
            except (OSError, ValueError):  # The namespace is the same, or the node is new.
                self._end()
        self._machines[machine.node], self._written = machine, None
        if self._rules is not None:
            self._rules.reattach(machine)

    def forget(self, node: str) -> None:
        """Shapes no more packets to a node. The next request starts a helper without its queue."""
        self._end()
        del self._machines[node]
        self._links = {link: it for link, it in self._links.items() if link[1] != node}
        if self._rules is not None:
            self._rules.forget(node)

    def move(self, senders: Senders) -> None:
        """Updates the helper and the firewall rules after addresses have changed."""
        if len(senders) != len(self._senders):  # The next helper has a queue for each of them.
            self._end()
        self._senders, self._written = senders, None
        if self._rules is not None:
            self._rules.senders = senders
            self.shape(self._links)

    def renew(self) -> None:
        """Renews the lease of the firewall rules."""
        if self._rules is not None:
            self._rules.renew()

    def remove(self) -> None:
        """Removes the firewall rules. This is only necessary in containers that continue to run."""
        if self._rules is not None:
            self._written = None
            self._rules.remove()

    def _start(self) -> Helper:
        """Starts a helper that has a packet queue and raw sockets in every node."""
        with _sockets(self._machines.values(), len(self._senders)) as sockets:
            return Helper("network.delayer", "delays packets", sockets)


@contextmanager
def _sockets(machines: Iterable[Machine], senders: int) -> Iterator[list[int]]:
    # A kernel without IPv6 has no sockets for it, and no packets that need one.
    families = socket.AF_INET, socket.AF_INET6 if _IPV6.exists() else socket.AF_INET
    with ExitStack() as stack:
        sockets: list[int] = []
        for machine in machines:
            with linux.in_netns(machine.netns):
                queue = nfqueue.Queue(senders)
                raws = [stack.enter_context(_raw_socket(family)) for family in families]
            stack.callback(queue.close)
            sockets += [queue.socket.fileno(), *(raw.fileno() for raw in raws)]
        yield sockets
