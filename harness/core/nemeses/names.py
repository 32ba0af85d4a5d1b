"""The names of the built-in nemeses, and their groups.

A nemesis has an *id*, which is its name in version 0.1. Ids never change, because seeds, stored
runs, folders and JSON depend on them. Users can type either, and read the name. A plug-in keeps its
name even if a built-in nemesis has the same one.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from harness.core.plugins import PLUGGED, declared

NAMES = {
    "answers": "lost-responses",
    "backlog": "uncommitted-tail",
    "bounce": "follower-restart",
    "comeback": "re-election",
    "deposed": "stale-messages",
    "handover": "failed-transfer",
    "laggard": "lagging-follower",
    "late": "delayed-packets",
    "rate": "bandwidth",
    "rivals": "concurrent-reconfig",
    "stalemate": "failed-elections",
    "steady": "split-vote",
    "survivors": "minimal-quorum",
    "unaware": "stale-leader",
}
"""The names that differ from their ids."""

GROUPS = {
    "Searches of clusters": "walk",
    "Processes and clocks": "kill pause restart calls clock resources",
    "Network": "partition slow rate loss duplicate reorder corrupt late answers awkward-clients",
    "Durability": "power crash disk unsynced unreplicated",
    "Operators' actions": "membership transfer snapshot upgrade action",
}
"""The sections of ``harness list nemeses``."""

SPECIALISED = {
    "Elections": "churn unaware deposed comeback survivors stalemate steady handover",
    "Replication": "laggard bounce backlog rivals idle shuffle",
}
"""These faults overlap with ``walk``, so only full lists have them."""

BUILT_IN = " ".join((GROUPS | SPECIALISED).values()).split()
"""The ids, beginning with the most common faults."""


_VALUE = re.compile(r":([^:@=]*=[^:@]*)")
_PORT_LIST = re.compile(r"(?<=:port=)[0-9+-]+(?:,[0-9][0-9+-]*)+(?=[:@,]|$)")
FOR_RUN = "for=run"
"""The value of a delay that lasts for the whole load."""


class FaultName(NamedTuple):
    """The parts of ``kill:leader:for=5s@db``. Each of the ``values`` is a text like ``for=5s``."""

    family: str
    variant: str | None = None
    aim: str = ""
    values: tuple[str, ...] = ()

    def __str__(self) -> str:
        variant = () if self.variant is None else (self.variant,)
        return ":".join((self.family, *variant, *self.values)) + (self.aim and f"@{self.aim}")


def parse_fault(fault: str) -> FaultName:
    """Splits a fault as the user names it. An ``@`` without an aim stays in the name.

    Values can also follow the aim.
    """
    rest = _VALUE.sub("", fault)
    name, _, aim = rest.partition("@")
    family, colon, variant = (name if aim else rest).partition(":")
    return FaultName(family, variant if colon else None, aim, tuple(_VALUE.findall(fault)))


def is_lasting(fault: str) -> bool:
    """Whether a fault lasts for the whole load."""
    return FOR_RUN in _VALUE.findall(fault)


def with_joined_ports(faults: str) -> str:
    """``port=2379+2380`` for ``port=2379,2380``, so that commas only separate faults."""
    return _PORT_LIST.sub(lambda ports: ports[0].replace(",", "+"), faults)


def fault_name(fault: str) -> str:
    """``stale-leader:leader`` for ``unaware:leader``."""
    family = parse_fault(fault).family
    name = NAMES.get(family)
    is_free = name and name not in PLUGGED["nemeses"] and name not in declared("nemeses")
    return f"{name}{fault.removeprefix(family)}" if is_free else fault


def fault_id(fault: str) -> str:
    """``unaware:leader`` for ``stale-leader:leader``. Load the plug-ins first.

    Values come before the aim in the result.
    """
    parts = parse_fault(with_joined_ports(fault))
    family = parts.family
    ids = (old for old, name in NAMES.items() if name == family == fault_name(old))
    return str(parts._replace(family=next(ids, family)))
