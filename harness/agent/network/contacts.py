"""Describes to which nodes the servers of this agent talk, for the request ``connections``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.agent.machines import Machine
from harness.agent.network.conntrack import as_on_links
from harness.agent.network.rules import Guard
from harness.agent.network.sockets import ServerSockets, datagram_senders

MAX_CONNECTIONS = 1000
"""A server of the user may have far more clients than fit into an answer."""


async def describe(
    machine: Machine, nodes: Mapping[str, str], guard: Guard, listen_s: float
) -> dict[str, Any] | None:
    """The connections of one server. None if the kernel hides them.

    ``nodes`` maps addresses to their nodes.

    The result has the listening ``ports``, the ``peers`` that the server talks to, the [node, port]
    that closed connections have ``called``, the ``open`` connections, and the server's ports that
    other nodes have ``used``.
    """
    try:
        found, senders = ServerSockets(machine), set()
        if guard.translates:
            found.tcp = as_on_links(machine.netns, found.tcp)
            found.closed = as_on_links(machine.netns, found.closed[:MAX_CONNECTIONS])
        if listen_s and found.udp_ports:
            senders = await datagram_senders(machine, found.udp_ports, listen_s)
    except OSError:
        return None
    others = {address: node for address, node in nodes.items() if node != machine.node}
    peer = {
        it: others[it.remote[0]]
        for it in found.tcp + found.closed
        if it.remote[0] in others and {it.remote[1], it.local[1]}.isdisjoint(guard.spared)
    }
    own = {it for it in peer if it.inode or it.local[1] in found.ports}
    heard = {(others[address], port) for address, port in senders if address in others}
    accepted = {end.local[1] for end in peer} & found.ports
    return {
        "used": sorted(accepted | {port for _, port in heard}),
        "ports": sorted(found.ports),
        "peers": sorted({peer[it] for it in own} | {node for node, _ in heard}),
        "called": sorted({(peer[it], it.remote[1]) for it in peer.keys() - own}),
        "open": [
            {
                "local": "{}:{}".format(*it.local),
                "remote": "{}:{}".format(*it.remote),
                "peer": peer.get(it),
                "accepted": it.local[1] in found.ports,
                "data_ms": it.data_ms,
                "ack_ms": it.ack_ms,
                "sent": it.sent,
                "received": it.received,
            }
            for it in found.established()[:MAX_CONNECTIONS]
        ],
    }
