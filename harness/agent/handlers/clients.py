"""The requests that let clients reach the nodes."""

from __future__ import annotations

import socket
from contextlib import ExitStack

from harness.agent.enclosures import open_container
from harness.agent.handlers.state import AgentState
from harness.agent.network import localhost
from harness.agent.network.client_network import ClientNetwork
from harness.agent.tools import Refused


class ClientHandlers(AgentState):
    """Provides the clients' network and its sockets."""

    def _do_sockets(self, count: int) -> None:
        """Sends unconnected TCP sockets of the clients' network.

        They go over the agent's unix socket, before the answer.
        """
        if self._channel is None:
            raise Refused("the agent was started without a channel to pass sockets over")
        with ExitStack() as stack:
            created = [stack.enter_context(socket.socket()).fileno() for _ in range(count)]
            socket.send_fds(self._channel, [b" "], created)

    def _do_clients(self, channel: int | str, token: str = "", init: int | None = None) -> None:
        """Prepares the clients' network namespace.

        Without ``init`` it is that of the bridge. The agent sends ``token`` over a named channel,
        and then answers requests for sockets on it.
        """
        if self._clients is not None or (init is None and self._bridge is None):
            raise Refused("the clients' network can be prepared once, and never on the host")
        if isinstance(channel, int):
            requests = socket.socket(fileno=channel)
        else:
            requests = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            requests.connect(f"\0{channel}")
            requests.send(token.encode())
        self._clients = ClientNetwork(None if init is None else open_container(init)[0], requests)

    def _do_forward(self, hub: str, ports: list[tuple[int, str, int]]) -> None:
        """Lets ``ports`` [[number, node, port], …] of the clients' 127.0.0.1 lead to nodes.

        ``hub`` is the clients' address. Only with ``cluster``.
        """
        if self._bridge is None:
            raise Refused("only an agent that was started with 'cluster' has its own network")
        ends = {number: (self._machine(node).address, port) for number, node, port in ports}
        localhost.forward(self._link_controls().tool, hub, ends)

    def _do_names(self, names: dict[str, list[str]]) -> None:
        """Sets the names that clients resolve. Only these addresses can be reached."""
        if self._clients is None:
            raise Refused("there is no network for clients yet: send the request 'clients' first")
        self._clients.set_names(names)
