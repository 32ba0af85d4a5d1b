"""Firewall rules in the nodes' network namespaces. They select packets by their sender.

The rules are written with nftables or iptables. Both can drop packets, reject them, and put them
into a queue. Every change replaces all rules of a node in one transaction. The packet counters are
stored outside these rules, so a change does not reset them. IPv6 has its own rules, which exist
only if a sender has an IPv6 address.

The rules of a node stay when its server ends, and disappear with the node's network namespace. So
they have to be removed only from containers that the harness did not start.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import product
from typing import TypeAlias

from harness.agent import linux, tools
from harness.agent.machines import Link, Machine
from harness.agent.tools import Command, ToolFailed

CUT, SHAPE = "cut", "shape"
"""The two purposes of rules: to cut links, and to put packets into the queue for shaping.

Packets pass the rules for shaping first. So if a link is cut while a packet waits in the queue, the
packet is dropped afterwards.
"""
Senders: TypeAlias = Mapping[str, Sequence[str]]
"""The name of each possible sender → all its addresses."""
QUEUE = 7411
"""The number of the packet queue. It is the same in every node's network namespace."""

_NEIGHBOUR_DISCOVERY = (135, 136)
"""The ICMPv6 types that do for IPv6 what ARP does for IPv4. They always pass, as ARP does.

Otherwise a cut in one direction would also stop the other direction.
"""


class Nft:
    """Writes nftables rules, in one table for each purpose. See :data:`Tool` for the methods."""

    name = "nft"
    load_command: Sequence[str] = ("nft", "-f", "-")
    _actions: Mapping[str, Sequence[str]] = {
        "drop": ("counter name c{} drop",),
        "reject": (
            "{tcp} counter name c{} reject with tcp reset",
            "counter name c{} drop",
        ),
        "count": ("counter name c{}",),
        "queue": (f'iifname != "lo" queue num {QUEUE} bypass',),
    }

    def __init__(self, version: int = 4) -> None:
        self.version = version
        self._family = "ip" if version == 4 else "ip6"

    def for_ipv6(self) -> Nft:
        """Returns the same tool for IPv6."""
        return Nft(6)

    def build(self, purpose: str, senders: int) -> str:
        """Returns the text that creates the table.

        The table's rules apply before ordinary filter rules (priority 0).
        """
        counters = "".join(f"  counter c{index} {{ }}\n" for index in range(senders))
        priority = -150 if purpose == SHAPE else -10
        chain = f"  chain input {{ type filter hook input priority {priority}; }}\n"
        return f"table {self._family} quorum_{purpose} {{\n{counters}{chain}}}\n"

    def replace(self, purpose: str, verdicts: Iterable[tuple[int, str, str]]) -> str:
        """Returns the text that replaces the rules. ``nft`` applies it as one transaction."""
        chain = f"{self._family} quorum_{purpose} input"
        tcp = "ip protocol tcp" if self.version == 4 else "meta l4proto tcp"
        rules = [f"icmpv6 type {it} accept" for it in _NEIGHBOUR_DISCOVERY if self.version == 6]
        rules += [
            f"{self._family} saddr {{ {address} }} {action.format(index, tcp=tcp)}"
            for index, address, verdict in verdicts
            for action in self._actions[verdict]
        ]
        return f"flush chain {chain}\n" + "".join(f"add rule {chain} {it}\n" for it in rules)

    def remove(self, purpose: str, senders: int) -> str:  # noqa: ARG002
        """Returns the text that deletes the table with everything in it."""
        return f"delete table {self._family} quorum_{purpose}\n"

    def list_command(self, purpose: str) -> Sequence[str]:
        """Returns the command that prints the table's counters as JSON."""
        return ("nft", "-j", "list", "counters", "table", self._family, f"quorum_{purpose}")

    def parse_counts(self, printed: str) -> list[tuple[int, int]]:
        """Parses the printed counters. Returns (index of the sender, number of packets) pairs.

        The name of a counter contains the sender's index.
        """
        counters = [it["counter"] for it in json.loads(printed)["nftables"] if "counter" in it]
        return [(int(it["name"].removeprefix("c")), it["packets"]) for it in counters]


class Iptables:
    """Writes iptables rules, in one chain for each purpose. See :data:`Tool` for the methods.

    In addition, each sender has a chain whose only rule counts the sender's packets.
    """

    _actions: Mapping[str, Sequence[str]] = {
        "drop": ("-j QUORUM-{}", "-j DROP"),
        "reject": ("-j QUORUM-{}", "-p tcp -j REJECT --reject-with tcp-reset", "-j DROP"),
        "count": ("-j QUORUM-{}",),
        "queue": (f"! -i lo -j NFQUEUE --queue-num {QUEUE} --queue-bypass",),
    }
    _tables: Mapping[str, str] = {CUT: "filter", SHAPE: "mangle"}

    def __init__(self, command: str) -> None:
        self.name = command
        self.load_command: Sequence[str] = (f"{command}-restore", "-w", "--noflush")
        self.version = 6 if command.startswith("ip6") else 4

    def for_ipv6(self) -> Iptables:
        """Returns the same tool for IPv6."""
        return Iptables(self.name.replace("iptables", "ip6tables"))

    def build(self, purpose: str, senders: int) -> str:
        """Returns the text that creates the chains.

        The table's existing rules stay. They apply after the rules in the new chains.
        """
        chains = "".join(f":QUORUM-{index} - [0:0]\n" for index in range(senders))
        rules = "".join(f"-A QUORUM-{index}\n" for index in range(senders))
        body = f":QUORUM - [0:0]\n{chains}{rules}-I INPUT 1 -j QUORUM\n"
        return f"*{self._tables[purpose]}\n{body}COMMIT\n"

    def replace(self, purpose: str, verdicts: Iterable[tuple[int, str, str]]) -> str:
        """Returns the text that replaces the rules.

        The chains that count packets are not replaced, so they keep their counters.
        """
        passing = _NEIGHBOUR_DISCOVERY if self.version == 6 else ()
        rules = [f"-A QUORUM -p ipv6-icmp --icmpv6-type {it} -j RETURN\n" for it in passing]
        rules += [
            f"-A QUORUM -s {address} {action.format(index)}\n"
            for index, address, verdict in verdicts
            for action in self._actions[verdict]
        ]
        return f"*{self._tables[purpose]}\n:QUORUM - [0:0]\n{''.join(rules)}COMMIT\n"

    def remove(self, purpose: str, senders: int) -> str:
        """Returns input for ``iptables-restore`` that deletes the chains and the jump to them."""
        chains = ["QUORUM", *(f"QUORUM-{index}" for index in range(senders))]
        empty = "".join(f":{chain} - [0:0]\n" for chain in chains)
        delete = "".join(f"-X {chain}\n" for chain in chains)
        return f"*{self._tables[purpose]}\n{empty}-D INPUT -j QUORUM\n{delete}COMMIT\n"

    def list_command(self, purpose: str) -> Sequence[str]:
        """Returns the command that prints the table's rules with their packet and byte counts."""
        return (f"{self.name}-save", "-c", "-t", self._tables[purpose])

    def parse_counts(self, printed: str) -> list[tuple[int, int]]:
        """Parses the printed rules. Returns (index of the sender, number of packets) pairs.

        The name of a sender's chain contains the sender's index.
        """
        found = re.findall(r"^\[(\d+):\d+\] -A QUORUM-(\d+)", printed, re.MULTILINE)
        return [(int(index), int(packets)) for packets, index in found]


Tool: TypeAlias = Nft | Iptables
"""A firewall tool. It writes rules as text, but does not run commands.

- ``name``: the name of the tool.
- ``version``: the version of IP for which it writes rules. ``for_ipv6()`` is the tool for IPv6.
- ``load_command``: the command that applies the text from the next three methods.
- ``build(purpose, senders)``: creates empty tables or chains, and a counter for each sender.
- ``replace(purpose, verdicts)``: replaces all rules. Each rule is a tuple (index of the sender,
  addresses of the sender, verdict). Several addresses are separated by commas. The verdict is
  ``drop``, ``reject`` (TCP packets get a reset, others are dropped), ``count`` or ``queue``.
- ``remove(purpose, senders)``: removes what ``build`` has created.
- ``list_command(purpose)``: the command that prints the counters.
- ``parse_counts(printed)``: reads (index of the sender, packets) from the output of that command.
"""

TOOLS: Sequence[Tool] = (Nft(), *map(Iptables, ("iptables-legacy", "iptables-nft", "iptables")))


def pick(purpose: str, wanted: str = "auto", *, ipv6: bool = False) -> tuple[Tool, str]:
    """Finds the first tool that works here, by trying each in a temporary network namespace.

    Args:
        purpose: :data:`CUT` or :data:`SHAPE`.
        wanted: ``nft``, ``iptables`` or ``auto`` (any).
        ipv6: whether the tool must also work for IPv6.

    Returns:
        The tool, and the reasons why the tools that were tried before it do not work.

    Raises:
        ToolFailed: no tool works. The message contains the reasons, without repetitions.
    """
    reasons: dict[str, None] = {}
    for tool in TOOLS:
        if wanted in ("auto", tool.name.partition("-")[0]):
            try:
                _try(tool, purpose)
                if ipv6:
                    _try(tool.for_ipv6(), purpose)
            except (ToolFailed, OSError) as error:
                reasons[str(error)] = None
            else:
                return tool, "; ".join(reasons)
    raise ToolFailed("; ".join(reasons) or f"no such firewall: {wanted!r} (auto, nft, iptables)")


def _try(tool: Tool, purpose: str) -> None:
    address = "192.0.2.1" if tool.version == 4 else "2001:db8::1"
    sender = (0, address, "queue" if purpose == SHAPE else "reject")
    with linux.in_temporary_netns():
        tools.run(Command(tool.load_command, tool.build(purpose, 1)))
        tools.run(Command(tool.load_command, tool.replace(purpose, [sender])))
        tools.run(Command(tool.list_command(purpose)))


def uses_ipv6(senders: Senders) -> bool:
    """Whether a sender has an IPv6 address."""
    return any(_of_version(6, addresses) for addresses in senders.values())


def _of_version(version: int, addresses: Sequence[str]) -> str:
    """The addresses of one version of IP, separated by commas."""
    return ",".join(it for it in addresses if (":" in it) == (version == 6))


class Rules:
    """The firewall rules of all nodes for one purpose (:data:`CUT` or :data:`SHAPE`)."""

    def __init__(
        self, tool: Tool, purpose: str, nodes: Iterable[Machine], senders: Senders
    ) -> None:
        """Creates the tables or chains in each node, without any rule yet.

        Raises:
            ToolFailed: the tool failed.
        """
        self._tools, self._purpose = [tool], purpose
        self._machines, self.senders = {it.node: it for it in nodes}, senders
        """``senders`` may get new addresses, but the senders and their order stay the same."""
        self._earlier_counts: Counter[Link] = Counter()
        """The counts from network namespaces that no longer exist."""
        self._build([tool], self._machines.values())

    def set(self, verdicts: Mapping[Link, str]) -> None:
        """Applies a verdict to the packets of each given link. Packets on all other links pass."""
        if len(self._tools) == 1 and uses_ipv6(self.senders):
            added = self._tools[0].for_ipv6()
            self._build([added], self._machines.values())
            self._tools.append(added)
        commands = []
        for tool, machine in product(self._tools, self._machines.values()):
            chosen = [
                (index, addresses, verdicts[sender, machine.node])
                for index, sender in enumerate(self.senders)
                if (sender, machine.node) in verdicts
                and (addresses := _of_version(tool.version, self.senders[sender]))
            ]
            text = tool.replace(self._purpose, chosen)
            commands.append(Command(tool.load_command, text, machine.netns))
        tools.run_all(commands)

    def counts(self) -> Counter[Link]:
        """The packets that were dropped, rejected or counted on each link so far."""
        senders, tables = list(self.senders), list(product(self._tools, self._machines.values()))
        printed = tools.run_all(
            Command(tool.list_command(self._purpose), netns=it.netns) for tool, it in tables
        )
        counts = Counter(self._earlier_counts)
        for (tool, machine), text in zip(tables, printed, strict=True):
            for index, packets in tool.parse_counts(text):
                counts[senders[index], machine.node] += packets
        return counts

    def reattach(self, machine: Machine) -> None:
        """Creates the tables or chains in a restarted container, which has a new namespace.

        They are empty until the next call of :meth:`set`.
        """
        for link, packets in self.counts().items():
            if link[1] == machine.node:
                self._earlier_counts[link] = packets
        self._machines[machine.node] = machine
        self._build(self._tools, [machine])

    def remove(self) -> None:
        """Removes the rules. This is only necessary in containers that continue to run."""
        tools.run_all(
            Command(tool.load_command, tool.remove(self._purpose, len(self.senders)), it.netns)
            for tool, it in product(self._tools, self._machines.values())
        )

    def _build(self, chosen: Iterable[Tool], machines: Iterable[Machine]) -> None:
        tools.run_all(
            Command(tool.load_command, tool.build(self._purpose, len(self.senders)), it.netns)
            for tool, it in product(chosen, machines)
        )
