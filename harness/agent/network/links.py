"""Keeps the faults of links in force while nodes restart and their addresses change.

A container that the harness did not start gets a new network namespace with each start, without any
rule and perhaps with other addresses. It runs for a moment before the agent hears of it. So while a
link is cut, all nodes drop the packets from every address that a stopped node had.
"""

from __future__ import annotations

import asyncio
import socket
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import product

from harness.agent import machines
from harness.agent.machines import CLIENTS, Behaviour, Link, Machine
from harness.agent.network import contacts, queueing, rules
from harness.agent.network.ruleset import Rules, Senders, uses_ipv6
from harness.agent.network.tc import devices
from harness.agent.network.tc import shaper as tc
from harness.agent.tools import ToolFailed

OBSERVERS = "the observers"
"""The name that stands for all services that watch the nodes, such as Redis Sentinels."""


def in_minority(nodes: Sequence[str], cuts: Collection[Link]) -> list[str]:
    """The nodes that receive from no majority. If half of them remain, the first node loses."""
    found = []
    for to in nodes:
        heard = [it for it in nodes if (it, to) not in cuts]
        if 2 * len(heard) < len(nodes) + (nodes[0] in heard):
            found.append(to)
    return found


class Links:
    """The firewall, and what shapes the links."""

    def __init__(
        self, nodes: Sequence[Machine], how: str, others: Senders, guard: rules.Guard, shaper: str
    ) -> None:
        """Prepares the firewall ``how``. The ``shaper`` is prepared when it is needed.

        ``others`` has the addresses of clients, of observers, and of the nodes of other agents.
        Observers stay with the majority in a partition.

        Raises:
            ToolFailed: this firewall does not work here.
        """
        self._machines = {it.node: it for it in nodes}
        self._addresses: dict[str, Sequence[str]] = {
            **{it.node: addresses_of(it) for it in nodes},
            **others,
        }
        """Each sender → its addresses. Those of a stopped node are the ones that it may get."""
        self._senders = dict(self._addresses)
        self._guard = guard
        self._cuts: Mapping[Link, str] = {}
        self._passed: Counter[Link] = Counter()
        """The packets that the firewall has counted without dropping them."""
        ipv6 = uses_ipv6(self._senders)
        tool, reasons = rules.pick(rules.CUT, how, ipv6=ipv6, guard=guard)
        if guard.lease:  # a killed agent may have left its rules
            rules.remove_all([it.netns for it in nodes], [tool, tool.for_ipv6()][: 1 + ipv6])
            for machine in nodes:
                devices.remove_all(machine.netns)
        self.tool = tool
        self.firewall = Rules(tool, rules.CUT, nodes, self._senders)
        self.queueing = queueing.Shaper(nodes, self._senders, guard)
        self.shaper: queueing.Shaper | tc.TcShaper = self.queueing
        self._wanted_shaper = shaper
        self.why = f"{tool.name} in each node" + (", for IPv4 and IPv6" if ipv6 else "")
        self.why += f" ({reasons})" if reasons else ""

    def cut(self, verdicts: Mapping[Link, str]) -> None:
        """Drops or rejects the packets of these links, and of no others."""
        self._cuts = verdicts
        self.update()

    def dropped(self) -> Counter[Link]:
        """The number of packets that cuts have dropped or rejected on each link."""
        counts = self.firewall.counts()
        self.firewall.check_lease()
        counts.subtract(self._passed)
        return counts

    async def traffic(self, seconds: float) -> Counter[Link]:
        """Counts the packets on the links between nodes for some time. Cut links have none."""
        nodes = self._addresses.keys() - {CLIENTS, OBSERVERS}
        links = {it for it in product(nodes, self._machines) if it[0] != it[1]} - {*self._cuts}
        before = self.firewall.counts()
        self.update(counted=links)
        try:
            await asyncio.sleep(seconds)
        finally:
            self.update()
        new = self.firewall.counts() - before
        passed = Counter({link: new[link] for link in links})
        self._passed += passed
        return passed

    async def connections(self, listen_s: float) -> dict[str, object]:
        """Node → the connections of its server."""
        senders = self._addresses.keys() - {CLIENTS, OBSERVERS}
        nodes = {address: it for it in sorted(senders) for address in self._addresses[it]}
        own = dict(self._machines)
        asked = (contacts.describe(it, nodes, self._guard, listen_s) for it in own.values())
        return dict(zip(own, await asyncio.gather(*asked)))

    def prepare_shaper(self) -> str:
        """Chooses what shapes the links. If it has just chosen tc, returns a line that says why.

        Raises:
            ToolFailed, OSError: the wanted shaper does not work here.
        """
        if self.shaper is not self.queueing:
            return ""
        reason = "as asked" if self._wanted_shaper == "tc" else self._try_queueing()
        if reason is None:
            return ""
        if failure := tc.why_unavailable(self._guard):
            raise ToolFailed(failure if self._wanted_shaper == "tc" else f"{reason}; {failure}")
        self.shaper = tc.TcShaper([*self._machines.values()], self._senders, self._guard)
        return f"tc in each node ({reason})"

    def _try_queueing(self) -> str | None:
        """Prepares NFQUEUE, or returns why tc has to replace it."""
        try:
            self.queueing.prepare()
        except (ToolFailed, OSError):
            if self._wanted_shaper != "auto" or not queueing.why_unavailable(self._guard):
                raise
            self.queueing.remove()
            return "NFQUEUE does not work here"
        return None

    def shape(self, links: Mapping[Link, Behaviour]) -> None:
        """Sets the behaviour of these links, and removes it from all others."""
        if self._current_senders(self._stopped()) != self._senders:
            self.update()
        if links:
            self.prepare_shaper()
        self.shaper.shape(links)

    def move(self, others: Senders) -> None:
        """Applies the current faults to new addresses of the nodes of other agents."""
        self._addresses.update(others)
        self.update()

    def renew(self) -> None:
        """Renews the lease of all rules."""
        self.firewall.renew()
        self.shaper.renew()

    def reattach(self, machine: Machine) -> None:
        """Applies the current faults to a container that was restarted."""
        self.firewall.reattach(machine)
        self.shaper.reattach(machine)
        self._machines[machine.node] = machine
        # A stopped node has lost its addresses to this one, and may get those that this one had.
        old, new = self._addresses[machine.node], addresses_of(machine)
        for node in self._stopped():
            self._addresses[node] = [*{*self._addresses[node], *old} - {*new}]
        self._senders = {}
        self.update()

    def forget(self, node: str) -> None:
        """Turns a node into one of another agent."""
        self.firewall.forget(node)
        self.shaper.forget(node)
        del self._machines[node]

    def update(self, counted: Collection[Link] = ()) -> None:
        """Writes the rules for the current addresses and states of the nodes."""
        stopped = self._stopped()
        before, self._senders = self._senders, self._current_senders(stopped)
        unknown = {(it, to): "drop" for it in stopped for to in self._machines if self._cuts}
        self.firewall.senders = self._senders
        unseen = {(OBSERVERS, it): "drop" for it in in_minority(list(self._machines), self._cuts)}
        self.firewall.set({**dict.fromkeys(counted, "count"), **unknown, **unseen, **self._cuts})
        if self._senders != before:
            self.shaper.move(self._senders)

    def _stopped(self) -> list[str]:
        """The external containers that have ended since the agent last heard of them."""
        external = (it for it in self._machines.values() if it.external)
        return [it.node for it in external if not machines.server_processes(it)]

    def _current_senders(self, stopped: Sequence[str]) -> dict[str, Sequence[str]]:
        # A node gets its link-local IPv6 address only a moment after its start.
        running = {n: addresses_of(it) for n, it in self._machines.items() if n not in stopped}
        self._addresses |= running
        taken = {it for addresses in running.values() for it in addresses}
        free = sorted({it for node in stopped for it in self._addresses[node]} - taken)
        return self._addresses | dict.fromkeys(stopped, free)


def addresses_of(machine: Machine) -> list[str]:
    """All current addresses of a node."""
    ipv6 = (socket.inet_ntop(socket.AF_INET6, it.packed) for it in machines.ipv6_addresses(machine))
    return [machine.address, *machine.besides, *ipv6]
