"""The requests that cut, shape and observe the links between nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from harness.agent import machines
from harness.agent.handlers.state import AgentState, Answer
from harness.agent.machines import CLIENTS, Behaviour, Link
from harness.agent.network import localhost, rules
from harness.agent.network.links import OBSERVERS, Links
from harness.agent.network.sockets import ServerSockets
from harness.agent.tools import Refused, ToolFailed

RENEW_S = 1.0


class LinkHandlers(AgentState):
    """Controls the firewall, the shaper and the probes."""

    def _do_firewall(
        self,
        how: str,
        clients: str = "",
        observers: Sequence[str] = (),
        lease: bool = False,
        shaper: str = "auto",
    ) -> Answer:
        """Prepares the firewall once.

        Returns ``why`` the agent chose its tool. ``how`` is ``auto``, ``nft`` or ``iptables``.
        ``clients`` are addresses, separated by commas. Nodes without a majority cannot receive from
        the ``observers``. With ``lease``, all rules expire unless the agent renews them.
        ``shaper`` is ``auto``, ``nfqueue`` or ``tc``.
        """
        if self._links is not None:
            raise Refused("the firewall exists already")
        others = {CLIENTS: clients.split(",") if clients else [], OBSERVERS: observers}
        nodes = list(self._machines.values())
        guard = replace(self._guard(lease=lease), translates=bool(self._localhost))
        self._links = Links(nodes, how, {**self._peers, **others}, guard, shaper)
        if self._localhost:
            localhost.share(self._links.tool, clients, self._localhost)
            for machine in nodes:  # A probe may have got a port that is reserved now.
                self._probes.close(machine.node)
                self._probes.open(machine)
        if lease:
            self._renewing = asyncio.create_task(self._renew(self._links))
        return {"why": self._links.why}

    def _guard(self, *, lease: bool) -> rules.Guard:
        return rules.Guard(lease)

    async def _renew(self, links: Links) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            # If this fails for too long, the requests for the counts report it.
            with suppress(ToolFailed, OSError):
                links.renew()

    def _do_starting(self) -> None:
        """Prepares the start of a container that the harness did not start.

        Until ``borrow``, this container has no rules. So while any link is cut, all nodes drop
        packets from the addresses of stopped nodes.
        """
        self._link_controls().update()

    def _do_cut(self, links: list[Link], rejected: Sequence[Link] = ()) -> None:
        """Drops all packets on these links and on no others.

        On ``rejected`` links, TCP senders get a reset.
        """
        controls = self._link_controls()
        verdicts = {self._link(*pair): "reject" for pair in rejected}
        controls.cut(verdicts | {self._link(*pair): "drop" for pair in links})

    def _do_dropped(self) -> Answer:
        """Returns the packets dropped since ``firewall``: ``links`` [[from, to, packets], …].

        Fails if the lease of the current cut has expired, or another program has removed its rules.
        """
        counts = self._link_controls().dropped()
        return {
            "links": [
                [*link, count] for link, count in sorted(counts.items()) if link[0] != OBSERVERS
            ]
        }

    async def _do_traffic(self, seconds: float) -> Answer:
        """Counts the packets between nodes for this time.

        Returns ``links`` [[from, to, packets], …]. Send no ``cut`` or ``dropped`` meanwhile.
        """
        counts = await self._link_controls().traffic(seconds)
        return {"links": [[*link, count] for link, count in sorted(counts.items())]}

    async def _do_connections(self, listen_s: float) -> Answer:
        """Returns ``nodes``: the sockets of each server, or null if they are unknown.

        ``listen_s`` is how long to wait for datagrams.
        """
        return {"nodes": await self._link_controls().connections(listen_s)}

    def _do_prepare_shaping(self) -> Answer:
        """Does the slow part of the first ``shape``. If tc shapes the links, returns ``why``."""
        return {"why": self._link_controls().prepare_shaper()}

    def _do_shape(self, links: list[tuple[str, str, dict[str, Any]]]) -> None:
        """Gives the ``links``, [[from, to, behaviour], …], a behaviour.

        All other links become normal. :class:`~harness.agent.machines.Behaviour` has the fields.
        """
        controls = self._link_controls()
        controls.shape({self._link(source, to): Behaviour(**how) for source, to, how in links})

    def _do_let_go(self, link: Link, packets: int | None) -> None:
        """Forwards the oldest packets that wait because of ``holds``."""
        self._link_controls().queueing.release(self._link(*link), packets)

    def _do_gates(self, links: list[tuple[str, str, list[object]]]) -> Answer:
        """Gives ``gated`` links an order. Returns ``links`` [[from, to, waiting messages], …]."""
        orders = {self._link(source, to): order for source, to, order in links}
        waiting = self._link_controls().queueing.set_gates(orders)
        return {"links": [[*link, count] for link, count in waiting.items()]}

    def _do_trap(self, services: dict[str, str], traps: dict[str, object]) -> Answer:
        """Sets the traps for calls. Returns the calls that were ``seen`` and ``caught``."""
        return self._link_controls().queueing.calls("obey", services, traps)

    def _do_last_calls(self, node: str) -> Answer:
        """Returns a node's latest ``calls``: [[name, data in hexadecimal], …]."""
        return self._link_controls().queueing.calls("last_calls", node)

    def _do_shaped(self) -> Answer:
        """Returns the counts since ``firewall``: ``links`` [[from, to, counts], …]."""
        counts = self._link_controls().shaper.counts()
        return {"links": [[*link, count] for link, count in counts.items()]}

    def _do_send_probes(self, links: list[tuple[str, str, int]]) -> None:
        """Sends a datagram with the number over each link, with IPv4 and IPv6."""
        for source, to, number in links:
            self._probes.send(self._link(source, to), number)

    async def _do_await_probes(self, links: list[tuple[str, str, int]], timeout_s: float) -> Answer:
        """Returns the ``links`` over which these datagrams have arrived."""
        probes = [(self._link(source, to), number) for source, to, number in links]
        return {"links": await self._probes.arrived(probes, timeout_s)}

    async def _do_round_trip(self, link: Link, timeout_s: float) -> Answer:
        """Returns the round-trip time ``ns`` of a datagram, or null if there is no reply."""
        return {"ns": await self._probes.round_trip(self._link(*link), timeout_s)}

    def _do_served(self) -> Answer:
        """Returns the TCP ports on which the nodes listen: ``ports`` {node: [port, …]}."""
        ports = {node: machines.listening_ports(it) for node, it in self._machines.items()}
        return {"ports": ports}

    def _do_listening(self, node: str) -> Answer:
        """Returns the ``addresses`` [[host, port], …] on which the node's server listens."""
        sockets = ServerSockets(self._machine(node), only_listening=True)
        return {"addresses": sorted(sockets.listening)}

    def _do_bound(self) -> Answer:
        """Returns where the servers take TCP or UDP: ``nodes`` {node: [[host, port], …]}."""
        found = {node: ServerSockets(machine) for node, machine in self._machines.items()}
        return {
            "nodes": {node: sorted(own.listening | own.receiving) for node, own in found.items()}
        }
