"""Lets the nodes of a netns cluster and their clients share ports of 127.0.0.1.

The kernel translates the addresses twice (NAT). For a packet from n1 to port 8002 of n2:

    the socket in n1    127.0.0.1 → 127.0.0.1:8002
    the link                   n1 → n2:8002
    the socket in n2    127.0.0.1 → 127.0.0.1:8002

So faults see ordinary packets, and servers see peers on their own machine. The sender's port stays,
because servers that use UDP know their peers by it. Rules without connection tracking would be
simpler, but new kernels refuse them in user namespaces.

In the same way, the ports of :mod:`harness.runtime.port_forwarder` lead from clients to nodes.

Every rule and setting belongs to a network namespace that the agent has created.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from harness.agent import linux, tools
from harness.agent.machines import Machine
from harness.agent.netlink import REPLACE, Netlink, attribute, nested, uint32
from harness.agent.network.rules import Nft, Tool
from harness.agent.tools import Command, ToolFailed

LOOPBACK = "127.0.0.1"
_SEGMENT_BYTES = 1460
"""The data in a TCP segment that fits the links."""
_CLOSED_S = 61
"""How long a closed connection stays in the kernel's limited table. Its server waits for 60 s."""
_HOOKS = {"prerouting": "dnat", "output": "dnat", "input": "snat", "postrouting": "snat"}

# Constants of linux/rtnetlink.h.
_RTM_NEWROUTE, _LOCAL_TABLE, _KERNEL, _HOST_SCOPE, _LOCAL_ROUTE = 24, 255, 2, 254, 2
_DESTINATION, _DEVICE, _SOURCE, _METRICS, _ADVMSS = 1, 4, 7, 8, 8


class _Rule(NamedTuple):
    """Gives the packets for ``host`` and ``port`` a new destination or source, as ``hook`` does."""

    hook: str
    host: str
    port: int
    new_address: str


def share(tool: Tool, hub: str, ports: Mapping[Machine, Sequence[int]]) -> None:
    """Makes each port of 127.0.0.1 lead to its node. ``hub`` is the address of the clients.

    Raises:
        ToolFailed, OSError: the kernel refused.
    """
    owners = {port: machine.address for machine, own in ports.items() for port in own}
    namespaces = {hub: None, **{machine.address: machine.netns for machine in ports}}
    try:
        tools.run_all(
            _command(tool, [*_rules(address, owners)], ("tcp", "udp"), netns)
            for address, netns in namespaces.items()
        )
    except ToolFailed as error:
        raise ToolFailed(f"--localhost needs a kernel with NAT ({error})") from None
    for netns in namespaces.values():
        with linux.in_netns(netns):
            _set("ipv4/conf/all/route_localnet", "1")
            _set("ipv4/ip_local_reserved_ports", ",".join(map(str, owners)))
            _translate_late_segments()
            _limit_segments()
    _spare_the_bridge()


def forward(tool: Tool, hub: str, ports: Mapping[int, tuple[str, int]]) -> None:
    """Makes TCP ports of the clients' 127.0.0.1 lead to an address and a port of a node.

    Raises:
        ToolFailed, OSError: the kernel refused.
    """
    _set("ipv4/conf/all/route_localnet", "1")
    _spare_the_bridge()
    rules = []
    for number, (host, port) in ports.items():
        rules.append(_Rule("output", LOOPBACK, number, f"{host}:{port}"))
        rules.append(_Rule("postrouting", host, port, hub))
    tools.run(_command(tool, rules, ("tcp",)))
    _translate_late_segments()
    _set("netfilter/nf_conntrack_tcp_timeout_time_wait", str(_CLOSED_S))


def _translate_late_segments() -> None:
    """Faults deliver segments late. The setting exists only after the first rule."""
    _set("netfilter/nf_conntrack_tcp_be_liberal", "1")


def _spare_the_bridge() -> None:
    """The bridge need not track the connections between nodes."""
    with suppress(FileNotFoundError):
        _set("bridge/bridge-nf-call-iptables", "0")


def _command(
    tool: Tool, rules: Sequence[_Rule], protocols: Sequence[str], netns: int | None = None
) -> Command:
    write = _for_nft if isinstance(tool, Nft) else _for_iptables
    return Command(tool.load_command, write(rules, protocols), netns)


def _rules(own: str, owners: Mapping[int, str]) -> Iterator[_Rule]:
    for port, owner in owners.items():
        if owner == own:
            yield _Rule("prerouting", own, port, LOOPBACK)
            yield _Rule("input", LOOPBACK, port, LOOPBACK)
            # The same for packets that the node sends to its own address, such as duplicates.
            yield _Rule("output", own, port, LOOPBACK)
            yield _Rule("postrouting", LOOPBACK, port, LOOPBACK)
        else:
            yield _Rule("output", LOOPBACK, port, owner)
            yield _Rule("postrouting", owner, port, own)


def _for_nft(rules: Sequence[_Rule], protocols: Sequence[str]) -> str:
    table = "ip quorum_localhost"
    lines = [f"add table {table}"]
    for hook, action in _HOOKS.items():
        priority = -100 if action == "dnat" else 100
        lines.append(f"add chain {table} {hook} {{ type nat hook {hook} priority {priority}; }}")
    lines += [
        f"add rule {table} {hook} ip daddr {host} {protocol} dport {port} {_HOOKS[hook]} to {new}"
        for hook, host, port, new in rules
        for protocol in protocols
    ]
    return "\n".join([*lines, ""])


def _for_iptables(rules: Sequence[_Rule], protocols: Sequence[str]) -> str:
    targets = {"dnat": "DNAT --to-destination", "snat": "SNAT --to-source"}
    lines = [
        f"-A {hook.upper()} -d {host} -p {protocol} --dport {port} -j {targets[_HOOKS[hook]]} {new}"
        for hook, host, port, new in rules
        for protocol in protocols
    ]
    return "\n".join(["*nat", *lines, "COMMIT", ""])


def _set(name: str, value: str) -> None:
    Path("/proc/sys/net", name).write_text(value)


def _limit_segments() -> None:
    """Otherwise TCP would choose the size of its segments for the loopback device."""
    packed = socket.inet_aton(LOOPBACK)
    header = (socket.AF_INET, 32, _LOCAL_TABLE, _KERNEL, _HOST_SCOPE, _LOCAL_ROUTE)
    body = (
        struct.pack("=BBxxBBBB4x", *header)
        + attribute(_DESTINATION, packed)
        + attribute(_SOURCE, packed)
        + uint32(_DEVICE, socket.if_nametoindex("lo"))
        + nested(_METRICS, uint32(_ADVMSS, _SEGMENT_BYTES))
    )
    with closing(Netlink(socket.NETLINK_ROUTE)) as netlink:
        netlink.request("changing the loopback route", _RTM_NEWROUTE, REPLACE, body)
