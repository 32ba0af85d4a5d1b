"""Finds the log lines that only say that a fault has made another node unreachable.

The recorded faults tell which peers a node could not reach at each moment. A line is explained if
it names only such peers, by their addresses or names, and if its message is about absences:

- It has the operating system's text for a failed connection. It then need not name the peer.
- It is a warning or an error, and often comes while its peer is unreachable.
- It is frequent, and nearly always comes at such times.

So a vote for a node stays, even if this node was just cut off. Fatal lines stay, except
the stacks of failed connections.
"""

from __future__ import annotations

import errno
import os
import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from itertools import accumulate, pairwise, product

from harness.analysis.dead_servers import deaths, signs_of_life
from harness.analysis.log_entries import Level, LogEntry
from harness.core.effects import Effect, EffectSpan
from harness.core.run import RunRecord
from harness.core.units import FOREVER, SECOND

LATE_NS = 5 * SECOND
"""For this long after a peer's return, a server may still report its absence."""
OF_COMPLAINTS, OF_OTHERS = 1 / 3, 0.9
"""A message is about absences if this share of its lines names only unreachable peers."""
FREQUENT = 3
TOGETHER_NS = SECOND // 100

_ERRORS = (
    errno.ECONNREFUSED,
    errno.ECONNRESET,
    errno.ECONNABORTED,
    errno.EHOSTUNREACH,
    errno.ENETUNREACH,
    errno.ETIMEDOUT,
    errno.EPIPE,
)
_FAILED_CONNECTION = re.compile(
    "|".join(f"{re.escape(os.strerror(code))}|{errno.errorcode[code]}" for code in _ERRORS),
    re.IGNORECASE,
)
"""The texts of the C library, which the runtimes of other languages have copied."""


class _Peer(Enum):
    """What the faults say about the peers of a line."""

    UNREACHABLE = auto()
    JUST_BACK = auto()
    REACHABLE = auto()


class _Periods:
    """Periods that may overlap."""

    def __init__(self, periods: Sequence[tuple[int, int]]) -> None:
        ordered = sorted(periods)
        self._starts = [start for start, _ in ordered]
        self._ends = [*accumulate((end for _, end in ordered), max)]

    def end_before(self, at_ns: int) -> int:
        """The latest end of those that have begun by a time."""
        count = bisect_right(self._starts, at_ns)
        return self._ends[count - 1] if count else -FOREVER


class _Absences:
    """When the faults of a run have kept a node from reaching another one."""

    def __init__(self, record: RunRecord) -> None:
        self.nodes = record.plan.nodes if record.plan else ()
        away = defaultdict[tuple[str, str], list[tuple[int, int]]](list)
        starting = defaultdict[str, list[tuple[int, int]]](list)
        for span in _spans(record):
            period = span.start_ns, FOREVER if span.end_ns is None else span.end_ns
            for one, other in (*span.links, *product(span.nodes, self.nodes)):
                away[one, other].append(period)
                away[other, one].append(period)
            if span.kind is Effect.DOWN:
                for node in span.nodes:
                    starting[node].append(period)
        self._away = {link: _Periods(periods) for link, periods in away.items()}
        self._starting = {
            node: _until_alive(record, node, downs) for node, downs in starting.items()
        }
        self._names = {name: node for node in self.nodes for name in _names_of(record, node)}
        names = "|".join(map(re.escape, sorted(self._names, key=len, reverse=True)))
        self._name = re.compile(rf"(?<![^\W_])(?:{names})(?![^\W_])")

    def peers_in(self, node: str, line: str) -> set[str]:
        """The other nodes that a line of a node names."""
        return {self._names[name] for name in self._name.findall(line) if name} - {node}

    def state(self, node: str, peer: str, at_ns: int) -> _Peer:
        """Whether a node could reach a peer."""
        if (periods := self._away.get((node, peer))) is None:
            return _Peer.REACHABLE
        back_ns = periods.end_before(at_ns)
        if at_ns <= back_ns:
            return _Peer.UNREACHABLE
        if starting := self._starting.get(peer):
            back_ns = max(back_ns, starting.end_before(at_ns))
        return _Peer.JUST_BACK if at_ns <= back_ns + LATE_NS else _Peer.REACHABLE


def _spans(record: RunRecord) -> Iterator[EffectSpan]:
    """Yields the effects that make nodes unreachable.

    A server that has died counts as down too, because the steps report its exits anyway.
    """
    for fault in record.faults:
        yield from fault.spans(Effect.DOWN, Effect.PAUSED, Effect.INTERRUPTED, Effect.CUT)
    for death in deaths(record):
        yield EffectSpan(Effect.DOWN, (death.node,), (), death.start_ns, death.end_ns)


def _names_of(record: RunRecord, node: str) -> list[str]:
    """The texts by which a log names a node: its name, and its address if that is not shared."""
    address = record.addresses.get(node, "")
    is_unique = address and [*record.addresses.values()].count(address) == 1
    return [node, address] if is_unique else [node]


def _until_alive(record: RunRecord, node: str, downs: Sequence[tuple[int, int]]) -> _Periods:
    """Extends the periods in which a server was down until its next sign of life.

    A server may need long after its restart, until it accepts connections.
    """
    signs = signs_of_life(record, node)

    def alive_ns(restart_ns: int) -> int:
        place = bisect_right(signs, restart_ns)
        return signs[place] if place < len(signs) else restart_ns

    return _Periods([(start_ns, alive_ns(end_ns)) for start_ns, end_ns in downs])


def unexplained(
    record: RunRecord, logs: Mapping[str, Sequence[LogEntry]]
) -> list[tuple[str, LogEntry]]:
    """The entries that no fault explains, each after its node. They must have times."""
    absences = _Absences(record)
    messages = defaultdict[bytes, list[tuple[str, LogEntry]]](list)
    for node, entries in logs.items():
        for entry in entries:
            # Before the load, the nodes wait for each other's first start.
            is_survived = entry.level < Level.FATAL or (entry.stack and _has_failed(entry))
            if is_survived and 0 <= (entry.time or 0) <= record.duration_ns:
                messages[entry.shape].append((node, entry))
    hidden = {line for message in messages.values() for line in _explained(absences, message)}
    hidden |= {(node, head.place) for node in logs for head in _heads(node, logs[node], hidden)}
    return [
        (node, entry)
        for node, entries in logs.items()
        for entry in entries
        if (node, entry.place) not in hidden
    ]


def _has_failed(entry: LogEntry) -> bool:
    return _FAILED_CONNECTION.search(entry.head) is not None


def _heads(node: str, entries: Sequence[LogEntry], hidden: set[tuple[str, int]]) -> list[LogEntry]:
    """The lines that only announce an explained exception. They arrive together with it."""
    heads = []
    for above, entry in pairwise(entries):
        if entry.stack and (node, entry.place) in hidden:
            is_together = (entry.time or 0) - (above.time or 0) <= TOGETHER_NS
            if is_together and above.level < Level.FATAL:
                heads.append(above)
    return heads


def _explained(
    absences: _Absences, message: Sequence[tuple[str, LogEntry]]
) -> Iterator[tuple[str, int]]:
    """The node and the place of each explained line of one message."""
    _, first = message[0]
    has_failed = _has_failed(first)
    states = [_state_of(absences, node, entry, has_failed=has_failed) for node, entry in message]
    share = states.count(_Peer.UNREACHABLE) / len(states)
    if first.level >= Level.WARNING:
        is_about_absence = share >= OF_COMPLAINTS
    else:
        is_about_absence = share >= OF_OTHERS and len(states) >= FREQUENT
    if has_failed or is_about_absence:
        for (node, entry), state in zip(message, states, strict=True):
            if state is not _Peer.REACHABLE:
                yield node, entry.place


def _state_of(absences: _Absences, node: str, entry: LogEntry, *, has_failed: bool) -> _Peer:
    """The state of the most reachable peer that a line names.

    A failed connection that names no peer gets the state of the least reachable one.
    """

    def states(peers: set[str]) -> list[_Peer]:
        return [absences.state(node, peer, entry.time or 0) for peer in peers]

    def reachability(state: _Peer) -> int:
        return state.value

    if named := absences.peers_in(node, entry.head):
        return max(states(named), key=reachability)
    others = {*absences.nodes} - {node}
    if has_failed and others:
        return min(states(others), key=reachability)
    return _Peer.REACHABLE
