"""What a user's client knows about its node, and how it gets into the cluster's network."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from typing import NamedTuple, TypeVar
from weakref import WeakKeyDictionary

from harness.core.cluster import Cluster, client_loop
from harness.core.cluster.localhost import localhost_of
from harness.core.cluster.nodes import SHARED
from harness.core.cluster.services import called_nodes, entry_nodes, service_names, services_of
from harness.core.errors import UsageError, unknown
from harness.core.operations import OR_PEER

T = TypeVar("T")

private_nodes: WeakKeyDictionary[Node, None] = WeakKeyDictionary()
"""The nodes that gave a client addresses which are valid only in the cluster's network."""


class Address(NamedTuple):
    """A host and a port. As text it is ``host:port``."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Node:
    """The node that a client talks to."""

    def __init__(self, name: str, cluster: Cluster, isolation: str = "", mark: str = "") -> None:
        self.name = name
        """The name of the node, such as ``n1``."""
        self.isolation = isolation
        """The value of ``--isolation``, such as ``read-committed``, or an empty string."""
        self.loop = client_loop(cluster)
        """The event loop in the cluster's network. None if clients use the host's network.

        :meta private:
        """
        self.answering = name
        """The node that answers the client's calls, as it is recorded in the history.

        :meta private:
        """
        self.mark = mark
        """The digits in all keys of the run, for other things that a built-in client creates.

        :meta private:
        """
        self._cluster = cluster
        self._localhost = localhost_of(cluster)
        self.ports = self._localhost.ports.get(name, ())
        """The node's ports in ``--localhost``. Clients reach them at 127.0.0.1."""
        self._hosts: set[str] = set()
        """The hosts that :meth:`address` has returned."""
        self._hidden: frozenset[str] | None = getattr(cluster, "hidden", None)
        """The nodes that this host does not reach at their addresses. None if they are local."""
        if self._hidden or self.ports:
            private_nodes[self] = None

    def address(self, port: int) -> Address:
        """The address at which clients and other programs on this computer reach a port.

        While no server listens on the port, connections are refused. With ``--localhost``, a listed
        port of any node stands for the corresponding port of this node.
        """
        found = Address(*self._cluster.address(self.name, port))
        self._hosts.add(found.host)
        return found

    def peer(self, name: str) -> Node:
        """Another node of the cluster, or the first node of a service.

        Raises:
            UsageError: there is no such node.
        """
        known = {service.name: service.nodes[0] for service in services_of(self._cluster)}
        known |= {node: node for node in all_nodes(self._cluster)}
        if name not in known:
            raise unknown("node", name, known)
        if known[name] != self.name and known[name] in entry_nodes(services_of(self._cluster)):
            self.answering = self.name + OR_PEER
        return Node(known[name], self._cluster, self.isolation, self.mark)

    def named_by(self, host: str) -> str:
        """The node that answers at a host name or address, as it is recorded in the history.

        :meta private:
        """
        addresses = self._cluster.addresses
        found = (node for node, address in addresses.items() if host in (node, address))
        return next(found, self.name + OR_PEER)

    @property
    def shared(self) -> str:
        """The folder that the servers know as ``{shared}``, for example for a key."""
        return str(self._cluster.home(self.name).absolute().with_name(SHARED))

    @property
    def data(self) -> str:
        """The folder for the files of an embedded library."""
        raise UsageError("node.data exists only inside a node. Pass the class as --embedded.")

    @property
    def host(self) -> str:
        """The node's address in the cluster's network, by which the other nodes know it."""
        return self._members()[0]

    @property
    def cluster_url(self) -> str:
        """The ``host`` of each node, separated by commas, starting with this node."""
        self.answering = self.name + OR_PEER
        return ",".join(self._members())

    def seeds(self, port: int) -> list[Address]:
        """The addresses of all nodes in the cluster's network, starting with this node."""
        self.answering = self.name + OR_PEER
        hosts, own_port = self._members(), self._localhost.own_port
        if self.ports:
            return [Address(host, own_port(self.named_by(host), port)) for host in hosts]
        return [Address(host, port) for host in hosts]

    def _members(self) -> list[str]:
        if self._hidden:
            raise UsageError(
                f"This host cannot reach {', '.join(sorted(self._hidden))}, so clients can only "
                "use node.address(PORT). Or run the harness in the nodes' network."
            )
        if self._cluster.runtime == "netns":
            if self.loop is None:
                raise UsageError(
                    "Clients are in this host's network, so they can only use node.address(PORT)."
                )
            private_nodes[self] = None
        addresses = dict(self._cluster.addresses)
        for service in services_of(self._cluster):
            if self.name in service.nodes:
                nodes = called_nodes(self._cluster) if service.serves_clients else service.nodes
                addresses = {node: addresses[node] for node in nodes if node in addresses}
        return [addresses.pop(self.name), *addresses.values()]

    def note_connection(self, host: object, port: object = None) -> None:
        """Records that the client connects to a host, for example after a redirect.

        :meta private:
        """
        addresses = self._cluster.addresses
        if owner := self._localhost.node_at(host, port):
            host = addresses[owner]
        if host != addresses[self.name] and host in addresses.values():
            self.answering = self.name + OR_PEER

    def hides(self, host: object, port: object = None) -> bool:
        """Whether a host is the address of a node that the host's network cannot reach.

        :meta private:
        """
        if self._localhost.node_at(host, port):
            # After the cluster has ended, the address means this host again.
            return self.loop is not None and not self.loop.is_closed()
        addresses = self._cluster.addresses
        if self._hidden is not None:
            return any(host == addresses[it] for it in self._hidden)
        forwarded = self._hosts and self._hosts.isdisjoint((host, addresses[self.name]))
        return bool(forwarded or self in private_nodes) and host in addresses.values()


def direct_address(node: Node, port: int) -> Address:
    """Like :meth:`Node.address`, but only for clients. It avoids the slow port forwarder."""
    found = node.address(port)  # The harness also learns from this which port should be open.
    port = node._localhost.own_port(node.name, port)
    return Address(node.host, port) if node.loop and node._cluster.runtime == "netns" else found


async def on_loop(loop: asyncio.AbstractEventLoop | None, act: Callable[[], Awaitable[T]]) -> T:
    """Awaits ``act()`` on another event loop. None means the current loop."""
    if loop is None or loop is asyncio.get_running_loop():
        return await act()

    async def work() -> T:
        task = asyncio.current_task()
        assert task is not None
        # Otherwise asyncio prints an exception that comes after the caller has stopped waiting.
        task.add_done_callback(lambda it: it.cancelled() or it.exception())
        return await act()

    if loop.is_closed():
        raise ConnectionRefusedError("the cluster has ended")
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work(), loop))


def all_nodes(cluster: Cluster) -> tuple[str, ...]:
    """The nodes of all services, even if ``cluster`` is the view of one."""
    return tuple(service_names(services_of(cluster))) or cluster.nodes


def node_of(answer: str, cluster: Cluster) -> str | None:
    """Finds the node that a client has named. None if it did not name exactly one node.

    The answer may contain the name of the node, a part of its name (``a`` means the container
    ``shop_a_1``), its address, or one of its ports in ``--localhost``.
    """
    if answer in (nodes := all_nodes(cluster)):
        return answer
    parts = answer.replace("/", " ").replace(":", " ").split()
    named = [it for it in nodes if it in parts or cluster.addresses.get(it) in parts]
    ports = localhost_of(cluster).ports
    named = named or [node for node in ports if {*parts} & {*map(str, ports[node])}]
    named = named or [it for it in nodes if {*parts} & {*re.split(r"[-_.]", it)}]
    return named[0] if len(named) == 1 else None
