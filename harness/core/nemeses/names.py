"""The names of the built-in nemeses, and their groups."""

from __future__ import annotations

import re
from typing import NamedTuple

GROUPS = {
    "Searches of clusters": "walk",
    "Processes and clocks": "kill pause restart calls clock resources",
    "Network": "partition slow bandwidth loss duplicate reorder corrupt delayed-packets "
    "lost-responses awkward-clients",
    "Durability": "power crash disk unsynced unreplicated",
    "Operators' actions": "membership transfer snapshot upgrade action",
}
"""The sections of ``harness list nemeses``."""

SPECIALISED = {
    "Elections": "churn stale-leader stale-messages re-election minimal-quorum failed-elections "
    "split-vote failed-transfer",
    "Replication": "lagging-follower follower-restart uncommitted-tail concurrent-reconfig idle "
    "shuffle",
}
"""These faults overlap with ``walk``, so only full lists have them."""

BUILT_IN = " ".join((GROUPS | SPECIALISED).values()).split()
"""The names, beginning with the most common faults."""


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
    without_values = _VALUE.sub("", fault)
    name, _, aim = without_values.partition("@")
    if not aim:
        name = without_values
    family, colon, variant = name.partition(":")
    values = tuple(_VALUE.findall(fault))
    return FaultName(family, variant if colon else None, aim, values)


def is_lasting(fault: str) -> bool:
    """Whether a fault lasts for the whole load."""
    return FOR_RUN in _VALUE.findall(fault)


def with_joined_ports(faults: str) -> str:
    """``port=2379+2380`` for ``port=2379,2380``, so that commas only separate faults."""
    return _PORT_LIST.sub(lambda ports: ports[0].replace(",", "+"), faults)


def normal_fault(fault: str) -> str:
    """The one spelling of a fault from the user or from a file. Values come before the aim."""
    return str(parse_fault(with_joined_ports(fault)))
