"""Firewall rules in the nodes' network namespaces. They select packets by their sender.

The rules are written with nftables or iptables. Both can drop packets, reject them, and put them
into a queue. Every change replaces all rules of a node in one transaction. The packet counters are
stored outside these rules, so a change does not reset them. IPv6 has its own rules, which exist
only if a sender has an IPv6 address.

The rules of a node stay when its server ends, and disappear with the node's network namespace. So
they have to be removed only from the user's containers and machines. There they also have a lease:
the kernel stops to apply them unless the agent writes them again.

nft uses the table ``quorum_cut``, with a set of senders whose elements time out. iptables uses the
chain ``QUORUM``, with the match ``time``. Neighbour discovery always passes, as ARP does.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Union

from harness.agent import linux, tools
from harness.agent.tools import Command, ToolFailed

CUT, SHAPE = "cut", "shape"
"""The two purposes of rules: to cut links, and to put packets into the queue for shaping.

Packets pass the rules for shaping first. So if a link is cut while a packet waits in the queue, the
packet is dropped afterwards.
"""
ANSWERS = "answers"
"""The verdict that puts the TCP packets *to* a sender into the queue."""
QUEUE = 7411
"""The number of the first sender's packet queue in each node. The other senders follow it."""

LEASE_S = 5
"""How long rules with a lease apply at most after they were written."""
SURE_LEASE_S = LEASE_S - 1
"""How long they apply at least. iptables knows only whole seconds, and includes the last one."""

NEIGHBOUR_DISCOVERY = (135, 136)
"""The ICMPv6 types that do for IPv6 what ARP does for IPv4. They always pass, as ARP does.

Otherwise a cut in one direction would also stop the other direction.
"""


@dataclass(frozen=True)
class Guard:
    """How rules must fit the nodes, above all to be safe on the user's machines.

    Attributes:
        lease: whether the rules expire after :data:`LEASE_S`.
        spared: TCP ports to which and from which all packets pass, such as that of SSH.
        forwards: whether the rules also apply to packets for the machine's containers.
        translates: whether the nodes translate addresses (:mod:`.localhost`).
    """

    lease: bool = False
    spared: tuple[int, ...] = ()
    forwards: bool = False
    translates: bool = False


UNGUARDED = Guard()


class Nft:
    """Writes nftables rules, in one table for each purpose. See :data:`Tool` for the methods."""

    name = "nft"
    load_command: Sequence[str] = ("nft", "-f", "-")
    _actions: Mapping[str, Sequence[str]] = {
        "drop": ("counter name c{} drop",),
        "reject": (
            "tcp flags & rst == rst accept",
            "{tcp} counter name c{} reject with tcp reset",
            "counter name c{} drop",
        ),
        "count": ("counter name c{}",),
        "queue": ('iifname != "lo" queue num {queue} bypass',),
    }

    def __init__(self, version: int = 4, guard: Guard = UNGUARDED) -> None:
        self.version, self.guard = version, guard
        self._family = "ip" if version == 4 else "ip6"

    def for_ipv6(self) -> Nft:
        """Returns the same tool for IPv6."""
        return Nft(6, self.guard)

    def build(self, purpose: str, senders: int) -> str:
        """Returns the text that creates the table.

        The table's rules apply before ordinary filter rules (priority 0).
        """
        counters = "".join(f"  counter c{index} {{ }}\n" for index in range(senders))
        priority = -150 if purpose == SHAPE else -10
        if purpose == SHAPE and self.guard.translates:
            priority = -300  # This is the table raw of iptables. See Iptables._tables_of.
        chains = "".join(
            f"  chain {it} {{ type filter hook {it} priority {priority}; }}\n"
            for it in _hooks(self.guard, purpose)
        )
        if self.guard.lease:
            chains += f"  set leased {{ type ipv{self.version}_addr; flags timeout; }}\n"
        return f"table {self._family} quorum_{purpose} {{\n{counters}{chains}}}\n"

    def replace(self, purpose: str, verdicts: Sequence[tuple[int, str, str]]) -> str:
        """Returns the text that replaces the rules. ``nft`` applies it as one transaction."""
        family, table = self._family, f"{self._family} quorum_{purpose}"
        tcp = "ip protocol tcp" if self.version == 4 else "meta l4proto tcp"
        rules = [f"icmpv6 type {it} accept" for it in NEIGHBOUR_DISCOVERY if self.version == 6]
        rules += [f"tcp {end}port {it} accept" for it in self.guard.spared for end in "sd"]
        lease = f"{family} daddr @leased " if self.guard.lease else ""
        rules += [
            f"{lease}{family} daddr {{ {address} }} {tcp} queue num {QUEUE + index} bypass"
            for index, address, verdict in verdicts
            if verdict == ANSWERS
        ]
        outgoing = [*rules]  # The duplicates that a node sends to itself must not be queued again.
        lines = []
        if self.guard.lease:
            rules.append(f"{family} saddr != @leased accept")
            leased = sorted({it for _, addresses, _ in verdicts for it in addresses.split(",")})
            lines = [f"flush set {table} leased"]
            lines += [f"add element {table} leased {{ {it} timeout {LEASE_S}s }}" for it in leased]
        rules += [
            f"{family} saddr {{ {address} }} {action.format(index, tcp=tcp, queue=QUEUE + index)}"
            for index, address, verdict in verdicts
            if verdict != ANSWERS
            for action in self._actions[verdict]
        ]
        for chain in _hooks(self.guard, purpose):
            lines.append(f"flush chain {table} {chain}")
            is_outgoing = purpose == SHAPE and chain in ("output", "postrouting")
            chosen = outgoing if is_outgoing else rules
            lines += [f"add rule {table} {chain} {it}" for it in chosen if verdicts]
        return "".join(f"{it}\n" for it in lines)

    def find_command(self) -> Sequence[str]:
        """Returns the command that prints the names of all tables."""
        return ("nft", "list", "tables", self._family)

    def remove(self, printed: str, purposes: Sequence[str] = (CUT, SHAPE)) -> str:
        """Returns the text that deletes the agent's tables with everything in them."""
        tables = (f"table {self._family} quorum_{it}" for it in purposes)
        return "".join(f"delete {it}\n" for it in tables if it in printed.splitlines())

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
        "reject": (
            "-p tcp --tcp-flags RST RST -j RETURN",
            "-j QUORUM-{}",
            "-p tcp -j REJECT --reject-with tcp-reset",
            "-j DROP",
        ),
        "count": ("-j QUORUM-{}",),
        "queue": ("! -i lo ! -o lo -j NFQUEUE --queue-num {queue} --queue-bypass",),
        ANSWERS: ("-p tcp -j NFQUEUE --queue-num {queue} --queue-bypass",),
    }
    _tables: Mapping[str, str] = {CUT: "filter", SHAPE: "mangle"}

    def __init__(self, command: str, guard: Guard = UNGUARDED) -> None:
        self.name, self.guard = command, guard
        self.load_command: Sequence[str] = (f"{command}-restore", "-w", "--noflush")
        self.version = 6 if command.startswith("ip6") else 4

    def for_ipv6(self) -> Iptables:
        """Returns the same tool for IPv6."""
        return Iptables(self.name.replace("iptables", "ip6tables"), self.guard)

    def _tables_of(self, purpose: str) -> Mapping[str, Sequence[str]]:
        """The tables that have the rules, each with its hooks."""
        hooks = _hooks(self.guard, purpose)
        if purpose == SHAPE and self.guard.translates:
            # Packets must wait before connection tracking sees them. Otherwise each of the first
            # datagrams would begin a connection, and NAT would give their sender another port.
            incoming, outgoing = hooks
            return {"raw": [incoming], "mangle": [outgoing]}
        return {self._tables[purpose]: hooks}

    def build(self, purpose: str, senders: int) -> str:
        """Returns the text that creates the chains.

        The table's existing rules stay. They apply after the rules in the new chains.
        """
        chains = "".join(f":QUORUM-{index} - [0:0]\n" for index in range(senders))
        rules = "".join(f"-A QUORUM-{index}\n" for index in range(senders))
        text = ""
        for table, hooks in self._tables_of(purpose).items():
            jumps = "".join(f"-I {hook.upper()} 1 -j QUORUM\n" for hook in hooks)
            text += f"*{table}\n:QUORUM - [0:0]\n{chains}{rules}{jumps}COMMIT\n"
        return text

    def replace(self, purpose: str, verdicts: Sequence[tuple[int, str, str]]) -> str:
        """Returns the text that replaces the rules.

        The chains that count packets are not replaced, so they keep their counters.
        """
        passing = NEIGHBOUR_DISCOVERY if self.version == 6 else ()
        rules = [f"-A QUORUM -p ipv6-icmp --icmpv6-type {it} -j RETURN\n" for it in passing]
        spared = [f"--{end}port {it}" for it in self.guard.spared for end in "sd"]
        rules += [f"-A QUORUM -p tcp {it} -j RETURN\n" for it in spared]
        lease = ""
        if self.guard.lease:
            # With a start time, the rules also expire if the clock is set back.
            times = (time.gmtime(time.time() + it) for it in (-LEASE_S, SURE_LEASE_S))
            start, stop = (time.strftime("%Y-%m-%dT%H:%M:%S", it) for it in times)
            lease = f"-m time --datestart {start} --datestop {stop} "
        rules += [
            f"-A QUORUM -{'d' if verdict == ANSWERS else 's'} {address} "
            f"{lease}{action.format(index, queue=QUEUE + index)}\n"
            for index, address, verdict in verdicts
            for action in self._actions[verdict]
        ]
        body = "".join(rules) if verdicts else ""
        tables = self._tables_of(purpose)
        return "".join(f"*{table}\n:QUORUM - [0:0]\n{body}COMMIT\n" for table in tables)

    def find_command(self) -> Sequence[str]:
        """Returns the command that prints all tables. It creates none."""
        return (f"{self.name}-save",)

    def remove(self, printed: str, purposes: Sequence[str] = (CUT, SHAPE)) -> str:
        """Returns the text that deletes the agent's chains and the jumps to them."""
        text = ""
        for name in (f"*{table}" for purpose in purposes for table in self._tables_of(purpose)):
            table = printed.partition(f"{name}\n")[2].partition("\nCOMMIT")[0]
            chains = re.findall(r"^:(QUORUM(?:-\d+)?) ", table, re.MULTILINE)
            jumps = re.findall(r"^-A (\w+ -j QUORUM)$", table, re.MULTILINE)
            lines = [f":{it} - [0:0]" for it in chains] + [f"-D {it}" for it in jumps]
            lines = [name, *lines, *(f"-X {it}" for it in chains), "COMMIT"]
            text += "".join(f"{it}\n" for it in lines if chains)
        return text

    def list_command(self, purpose: str) -> Sequence[str]:
        """Returns the command that prints the table's rules with their packet and byte counts."""
        return (f"{self.name}-save", "-c", "-t", self._tables[purpose])

    def parse_counts(self, printed: str) -> list[tuple[int, int]]:
        """Parses the printed rules. Returns (index of the sender, number of packets) pairs.

        The name of a sender's chain contains the sender's index.
        """
        found = re.findall(r"^\[(\d+):\d+\] -A QUORUM-(\d+)", printed, re.MULTILINE)
        return [(int(index), int(packets)) for packets, index in found]


Tool = Union[Nft, Iptables]
"""A firewall tool. It writes rules as text, but does not run commands.

- ``name``: the name of the tool.
- ``version``: the version of IP for which it writes rules. ``for_ipv6()`` is the tool for IPv6.
- ``load_command``: the command that applies the text from the next three methods.
- ``build(purpose, senders)``: creates empty tables or chains, and a counter for each sender.
- ``replace(purpose, verdicts)``: replaces all rules. Each rule is a tuple (index of the sender,
  addresses of the sender, verdict). Several addresses are separated by commas. The verdict is
  ``drop``, ``reject`` (TCP packets get a reset, others are dropped), ``count``, ``queue`` or
  :data:`ANSWERS`. ``reject`` lets resets pass, because the answers of the other side's rule arrive
  on the same link.
- ``remove(printed)``: removes all that ``build`` has created, given what ``find_command()`` prints.
- ``list_command(purpose)``: the command that prints the counters.
- ``parse_counts(printed)``: reads (index of the sender, packets) from the output of that command.
"""


def _hooks(guard: Guard, purpose: str) -> list[str]:
    if guard.translates:
        # Queued packets need the destination that they have on the link. A duplicate has its
        # sender's address only until it passes the loopback device, so a cut must drop it before.
        return ["prerouting", "postrouting"] if purpose == SHAPE else ["input", "output"]
    return ["input", *["forward"] * guard.forwards, *["output"] * (purpose == SHAPE)]


def _tools(guard: Guard) -> list[Tool]:
    """All tools, the preferred one first.

    On a machine with SSH, that variant of iptables comes first which the machine itself uses.
    """
    variants = ("iptables-legacy", "iptables-nft", "iptables")
    return [Nft(4, guard), *(Iptables(it, guard) for it in variants[:: -1 if guard.spared else 1])]


def remove_all(
    namespaces: Iterable[int | None],
    used: Sequence[Tool] = (),
    *,
    dry_run: bool = False,
    purposes: Sequence[str] = (CUT, SHAPE),
) -> bool:
    """Removes the rules of any agent from network namespaces. Returns whether there were some.

    ``used`` are the tools that may have written them. The default is all tools that work.

    Raises:
        ToolFailed: rules could not be removed.
    """
    chosen = used or [it for tool in _tools(UNGUARDED) for it in (tool, tool.for_ipv6())]
    found = False
    for netns in namespaces:
        removals: list[Command] = []
        listings = tools.try_all(Command(it.find_command(), netns=netns) for it in chosen)
        for tool, printed in zip(chosen, listings):
            if not isinstance(printed, str):
                if used:
                    raise printed
            elif text := tool.remove(printed, purposes):
                removals.append(Command(tool.load_command, text, netns))
        found = found or bool(removals)
        if removals and not dry_run:
            results = tools.try_all(removals)
            # The command iptables is another name of one variant, so one removal may come too late.
            failed = [it for it in results if isinstance(it, ToolFailed)]
            if failed and remove_all([netns], used, dry_run=True, purposes=purposes):
                raise failed[0]
    return found


def pick(
    purpose: str, wanted: str = "auto", *, ipv6: bool = False, guard: Guard = UNGUARDED
) -> tuple[Tool, str]:
    """Finds the first tool that works here, by trying each in a temporary network namespace.

    Args:
        purpose: :data:`CUT` or :data:`SHAPE`.
        wanted: ``nft``, ``iptables`` or ``auto`` (any).
        ipv6: whether the tool must also work for IPv6.
        guard: what the tool's rules must be able to do.

    Returns:
        The tool, and the reasons why the tools that were tried before it do not work.

    Raises:
        ToolFailed: no tool works. The message contains the reasons, without repetitions.
    """
    reasons: dict[str, None] = {}
    for tool in _tools(guard):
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
    with linux.in_temporary_netns() as is_temporary:
        tools.run(Command(tool.load_command, tool.build(purpose, 1)))
        try:
            tools.run(Command(tool.load_command, tool.replace(purpose, [sender])))
            tools.run(Command(tool.list_command(purpose)))
        finally:
            if not is_temporary:
                printed = tools.run(Command(tool.find_command()))
                tools.run(Command(tool.load_command, tool.remove(printed, [purpose])))
