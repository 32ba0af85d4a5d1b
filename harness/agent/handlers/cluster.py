"""The requests that build a cluster, or add nodes to it."""

from __future__ import annotations

import os
import platform
from pathlib import Path

from harness.agent import PROTOCOL, abilities
from harness.agent.clock import containers
from harness.agent.disk import temporary
from harness.agent.enclosures import open_container
from harness.agent.handlers.state import NO_HOME, AgentState, Answer
from harness.agent.machines import Machine
from harness.agent.network import host_names, localhost
from harness.agent.network.bridge import MAX_NODES, address
from harness.agent.network.meetings import Meetings
from harness.agent.network.sockets import ServerSockets
from harness.agent.tools import Refused


class ClusterHandlers(AgentState):
    """Creates and registers the nodes."""

    def _do_hello(self, probe: bool = False, shaper: str = "auto") -> Answer:
        """Returns ``protocol``, ``python`` and ``network`` (``own`` or ``host``).

        With ``probe``, ``lacks`` says for each tool why it does not work here, or null if it works.
        """
        answer: Answer = {
            "protocol": PROTOCOL,
            "python": platform.python_version(),
            "network": "own" if self._bridge is not None else "host",
        }
        return answer | {"lacks": abilities.why_unavailable(shaper)} if probe else answer

    def _do_build(
        self,
        nodes: list[tuple[str, str]],
        subnet: int = 0,
        ports: dict[str, list[int]] | None = None,
    ) -> Answer:
        """Creates the ``nodes``, [[node, home], …], in 10.77.``subnet``.0/24.

        This is possible once, in a netns cluster. Returns their ``addresses``, and the clients'
        address ``hub``. After ``firewall``, the ``ports`` of each node lead to it from every
        127.0.0.1 of the cluster.
        """
        if self._bridge is None:
            raise Refused("nodes can only be built by an agent that was started with 'cluster'")
        if self._machines or len(nodes) > MAX_NODES:
            raise Refused(f"nodes can be built only once, and at most {MAX_NODES}")
        for number, (node, home) in enumerate(nodes, start=1):
            netns = self._bridge.add_node(number, subnet)
            self._add(Machine(node, address(number, subnet), netns, Path(home)))
        addresses = {node: machine.address for node, machine in self._machines.items()}
        self._localhost = {self._machine(node): own for node, own in (ports or {}).items()}
        # The links have no IPv6, so a shared localhost must not mean ::1.
        host_names.show_names(addresses | ({"localhost": localhost.LOOPBACK} if ports else {}))
        host_names.show_own_name()
        return {"addresses": addresses, "hub": self._bridge.join(subnet)}

    def _do_link_homes(self, folder: str) -> None:
        """Gives the folder with the homes of a netns cluster a short path."""
        if self._bridge is None:
            raise Refused("only an agent that was started with 'cluster' has its own files")
        temporary.link_homes(folder)

    def _do_watch_set_up(self) -> None:
        """Begins to collect the ``set_up_signs``. No server may have started yet."""
        # With a shared localhost, each packet seems to come from its receiver.
        watched = () if self._localhost else self._machines.values()
        self._meetings = Meetings(watched, self._probes.port)

    def _do_set_up_signs(self) -> Answer:
        """Returns the fields of :class:`~harness.core.cluster.set_up_signs.SetUpSigns`."""
        groups = self._meetings.groups() if self._meetings else []
        ports = (ServerSockets(machine).ports for machine in self._machines.values())
        return {
            "groups": groups,
            "all_listen": bool(groups) and all(ports),
            "old_files": [path for paths in self._old_files.values() for path in paths[:1]],
            "report_paths": sorted(self._report_paths),
        }

    def _do_register(
        self, node: str, init: int, address: str, home: str, container: str = ""
    ) -> None:
        """Adds a container that the harness started. ``container`` is its ID.

        The process ``init`` keeps the container alive.
        """
        if node in self._machines:
            raise Refused(f"{node} is already registered")
        netns, enclosure = open_container(init, container)
        self._add(Machine(node, address, netns, Path(home), init, enclosure=enclosure))

    def _do_borrow(
        self, node: str, server: int, address: str, besides: list[str], container: str = ""
    ) -> None:
        """Registers an external container.

        The harness requests this after each start of the container. A restarted container has a new
        network namespace without the agent's rules, and perhaps another address. The agent applies
        the current faults there before it answers the request.
        """
        netns, enclosure = open_container(server, container)
        self._add(
            Machine(
                node,
                address,
                netns,
                NO_HOME,
                external=True,
                besides=tuple(besides),
                enclosure=enclosure,
            )
        )
        self._tracer(node).find = containers.processes_of(server)

    def _add(self, machine: Machine) -> None:
        """Adds a node, or replaces one that has got a new network namespace."""
        before = self._machines.get(machine.node)
        if before is not None:
            self._probes.close(machine.node)
        self._machines[machine.node] = machine
        self._probes.open(machine)
        if before is not None:
            if self._links is not None:
                self._links.reattach(machine)
            os.close(before.netns)
