"""Describes how to reach an agent on another machine, and which nodes it controls."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

FIRST_LINE = "import sys;exec(open(0,'rb',0,closefd=False).readline())"
"""The program that ``python3 -I -S -c`` must run on the machine. The agent follows on its input."""


@dataclass(frozen=True, slots=True)
class Site:
    """One agent on another machine.

    A node can be in two sites, if one controls its server and the other one its links.

    Attributes:
        name: the machine, in messages.
        command: a command on this host whose standard input and output are those of
            :data:`FIRST_LINE` on the machine.
        nodes: node → its server, as the field ``service`` of the request ``adopt``
            (:mod:`harness.agent.guest`).
        addresses: node → the address at which the other nodes reach it. Default: the address at
            which SSH reached the machine.
        reached_at: node → the address at which this host reaches it. Default: the same.
        direct: whether the connection has no jump host, so that it comes from the clients' address.
        servers, links: whether this agent controls the nodes' servers, and their links.
    """

    name: str
    command: Sequence[str]
    nodes: Mapping[str, Mapping[str, object]]
    addresses: Mapping[str, str] = field(default_factory=dict)
    reached_at: Mapping[str, str] = field(default_factory=dict)
    direct: bool = False
    servers: bool = True
    links: bool = True
