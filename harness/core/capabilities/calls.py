"""Calls between nodes as fault points: what the network offers, and what a fault records."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol, runtime_checkable

from harness.core.cluster import Link
from harness.core.operations import Call
from harness.core.values import Record, Value

CALLS = "calls"
"""The capability of a runtime whose network is a :class:`TrapsCalls`."""
HITS = "hit_calls"
"""A figure of a fault: its :class:`Hit` tuples."""
KILLS = AFTER, BEFORE = "kill-after", "kill-before"
"""The actions of a :class:`Step` that kill the caller."""

_SHORTEST_TELLING_TEXT = 2
_LEAST_TELLING_NUMBER = 10_000


@dataclass(slots=True)
class Trap:
    """Catches one call on one of the links, and holds it until the trap is removed.

    Attributes:
        calls: for each call, whether to catch the answer instead of the request.
        resets: whether the receiver now gets a reset in the place of what was caught.
    """

    links: Sequence[Link]
    calls: Mapping[str, bool]
    resets: bool = False


class Seen(NamedTuple):
    """Equal calls. ``previous`` is the call that clearly led to them, if any."""

    caller: str
    callee: str
    call: str
    previous: str
    only_reads: bool
    times: int


class Catch(NamedTuple):
    """A call in a trap.

    Attributes:
        lock_ms: the expiry of a lock that the caller has just asked for, or 0.
        recent: the latest segments of the call, in hexadecimal. It may
            contain secrets, so it is never stored.
    """

    node: str
    call: str
    is_answer: bool
    lock_ms: int
    recent: Sequence[str]


class Step(NamedTuple):
    """An action at a call. ``service`` is empty if all nodes are alike.

    The steps of one ``round`` hit one node together. It is -1 for a call that was not caught.
    """

    service: str
    call: str
    action: str
    hold_ms: int = 0
    round: int = -1

    @property
    def point(self) -> str:
        return f"{self.call} ({self.action})"


class Hit(NamedTuple):
    """What a fault did at one call.

    Attributes:
        kind: the same for all hits with one action in one service.
        values: the clients' keys and arguments in the call, or in the statement that it commits.
    """

    node: str
    at_ns: int
    step: Step
    words: str
    kind: str
    values: tuple[str, ...]


@runtime_checkable
class TrapsCalls(Protocol):
    """A network that sees the calls between nodes."""

    async def follow_calls(self, nodes: Sequence[str]) -> None:
        """Begins to read. Statements that were prepared earlier have no names."""

    async def last_calls(self, node: str) -> list[Catch]:
        """What a killed node has sent and received last, the latest first."""

    async def trap(
        self, services: Mapping[str, str], traps: Mapping[str, Trap]
    ) -> tuple[list[Seen], dict[str, Catch]]:
        """Replaces all traps. Returns the calls since the last time, and each trap's catch.

        ``services`` has the name of each node's service, for the names of calls.
        """


def telling_values(call: Call) -> Iterator[str]:
    """Yields the texts and numbers in a call's arguments, and then those in its key.

    Short texts and small numbers are left out, because they could occur anywhere by chance.
    """
    pending: list[Value] = [call.key, call.value]
    while pending:
        match pending.pop():
            case Record() as record:
                pending += [value for _, value in record.items]
            case tuple() as values:
                pending += values
            case str() as text if len(text) >= _SHORTEST_TELLING_TEXT:
                yield text
            case int() as number if number >= _LEAST_TELLING_NUMBER:
                yield str(number)
