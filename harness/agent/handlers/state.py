"""What the agent knows about its cluster."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent import machines, memory
from harness.agent.clock.clocks import NodeTracer
from harness.agent.disk import disks
from harness.agent.machines import CLIENTS, Link, Machine
from harness.agent.network.bridge import Bridge
from harness.agent.network.client_network import ClientNetwork
from harness.agent.network.links import Links
from harness.agent.network.meetings import Meetings
from harness.agent.network.probes import Probes
from harness.agent.servers import forks, limits, processes
from harness.agent.servers.report_paths import lost_paths_of
from harness.agent.servers.serving import Serving
from harness.agent.tools import Refused

Answer = dict[str, Any]

NO_HOME = Path(os.devnull)
"""The home of nodes whose files belong to the user. No file can be in it."""


class AgentState:
    """The nodes and the controls that all handlers share."""

    def __init__(
        self,
        bridge: Bridge | None = None,
        channel: socket.socket | None = None,
        budget: memory.Budget | None = None,
    ) -> None:
        """Creates the agent, which changes nothing on the host before the first request.

        Args:
            bridge: the bridge of a netns cluster, whose nodes the agent builds. None if the nodes
                are containers.
            channel: the unix socket over which the agent passes TCP sockets.
            budget: the memory of the run, if it was measured before the agent mounted something.
        """
        self._bridge = bridge
        self._channel = channel
        self._machines: dict[str, Machine] = {}
        self._forked: dict[str, forks.Fork] = {}
        self._fork_servers: dict[str, forks.ForkServer] = {}
        self._first: dict[str, subprocess.Popen[bytes]] = {}
        """The first process of each server that the agent has started."""
        self._serving: dict[str, Serving] = {}
        self._probes = Probes()
        self._links: Links | None = None
        self._clients: ClientNetwork | None = None
        self._disks: disks.Disks | None = None
        self._limits: limits.Limits | None = None
        self._tracers: dict[str, NodeTracer] = {}
        self._peers: dict[str, Sequence[str]] = {}
        """The nodes of other agents → their addresses."""
        self._localhost: dict[Machine, list[int]] = {}
        """The ports of 127.0.0.1 that lead to each node."""
        self._renewing: asyncio.Task[None] | None = None
        self._started = time.time()
        self._meetings: Meetings | None = None
        self._old_files: dict[str, list[str]] = {}
        self._report_paths: set[str] = set()
        self._budget = budget or memory.Budget.of_this_machine()

    def _machine(self, node: str) -> Machine:
        try:
            return self._machines[node]
        except KeyError:
            raise Refused(f"no such node: {node!r}") from None

    def _link(self, source: str, to: str) -> Link:
        for node in {machines.node_of(source), to} - {CLIENTS, *self._peers}:
            self._machine(node)
        return source, to

    def _server(self, node: str) -> processes.Find:
        return partial(machines.server_processes, self._machine(node))

    def _tracer(self, node: str) -> NodeTracer:
        self._machine(node)
        new = NodeTracer(lambda: machines.server_processes(self._machine(node)))
        return self._tracers.setdefault(node, new)

    def _link_controls(self) -> Links:
        if self._links is None:
            raise Refused("there is no firewall yet: send the request 'firewall' first")
        return self._links

    def _ask_disk(self, node: str, method: str, **arguments: Any) -> Any:
        if self._disks is None:
            raise Refused("there are no disks yet: send the request 'disks' first")
        return self._disks.ask(self._machine(node).node, method, **arguments)

    def _note_report_paths(self, node: str) -> None:
        if self._meetings:
            self._report_paths.update(lost_paths_of(self._machine(node)))
