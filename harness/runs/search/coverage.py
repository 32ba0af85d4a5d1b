"""The states that a run reached. Guided search keeps the runs that reach rare states.

A state has no names, times or numbers, only comparisons such as "has a higher term". So the number
of states is small, and clusters of all sizes reach the same ones.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from harness.checker.invariants.checks import FAST_JSON
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.store.load import find_traces, load_meta
from harness.suites.campaign import Coverage, State
from harness.traces.reader import TraceDamage, TraceLine, merged

LINES_FOR_A_CALL = 6
"""A call of a client costs as much processor time as this number of lines of a trace."""
LINES_FOR_A_SECOND = 300
"""Apart from its trace, a second of one node costs as much as this number of lines."""
MOST_TIMES = 16
"""Only the first times at which a run reached a state are kept."""


def coverage(record: RunRecord) -> Coverage:
    """When a run reached each state, and how much work the run was.

    The work is estimated from the recorded data, because a measured time would make the search
    differ from machine to machine.
    """
    cluster = _Cluster(load_meta(record.folder).origin_monotonic_ns or 0)
    # The checks report a trace that cannot be read. Here its readable part is enough.
    with suppress(TraceDamage, OSError, LookupError, TypeError, ValueError):
        cluster.read(merged(find_traces(record.folder), FAST_JSON, record.machine_clocks))
    if not cluster.lines:
        for state, at_ns in _seen_from_outside(record):
            cluster.now_ms = at_ns // MILLISECOND
            cluster.reach(*state)
    seconds = len(record.plan.nodes if record.plan else ()) * record.duration_ns / SECOND
    work = LINES_FOR_A_CALL * len(record.history.operations) + round(LINES_FOR_A_SECOND * seconds)
    return Coverage(dict(cluster.states), max(1, cluster.lines + work))


def _seen_from_outside(record: RunRecord) -> Iterator[tuple[State, int]]:
    """The states of a system without traces: overlapping faults, and roles during faults."""
    for fault in record.faults:
        if fault.began_ns is None or not fault.took_effect.holds:
            continue
        yield ("faults", fault.kind, len(fault.hit)), fault.began_ns
        for other in record.faults:
            if other is not fault and other.in_force(fault.began_ns):
                yield ("faults", fault.kind, other.kind), fault.began_ns
        for span in record.roles:
            if fault.in_force(span.start):
                yield ("roles", fault.kind, span.role, span.node in fault.hit), span.start


@dataclass(slots=True)
class _Node:
    """What the trace has shown about a node so far."""

    role: str = "follower"
    term: int = 0
    last: int = 0
    last_term: int = 0
    commit: int = 0
    snapshot: int = 0
    config: int = 0
    voters: int = 0
    votes: bool = True
    heard: str = ""
    """The kind of the last message that the node received."""


class _Cluster:
    """Follows the traces of all nodes, and counts the states."""

    def __init__(self, origin_ns: int) -> None:
        self.states: dict[State, list[int]] = defaultdict(list)
        self.lines = self.now_ms = 0
        self._origin_ns = origin_ns
        self._nodes: dict[str, _Node] = {}

    def reach(self, *state: str | int) -> None:
        times = self.states[state]
        if len(times) < MOST_TIMES:
            times.append(self.now_ms)

    def read(self, lines: Iterable[TraceLine]) -> None:
        for line in (it for it in lines if it.e != "file"):
            self.lines += 1
            self.now_ms = (line.t - self._origin_ns) // MILLISECOND
            node, fields = self._nodes.get(line.node), line.fields
            if line.e == "boot":
                node = self._nodes[line.node] = _started(line.node, fields)
                self._changed(node, "boot")
            elif node is None:
                continue
            elif line.e == "message":
                if "from" in fields:
                    self._received(node, fields)
            elif line.e == "commit":
                node.commit = fields["index"]
            elif event := _update(node, line):
                self._changed(node, event)

    def _received(self, node: _Node, message: Mapping[str, Any]) -> None:
        """Counts the order of two kinds of messages, and how the message fits its receiver."""
        kind = message["kind"]
        if "term" in message:  # Clients' requests arrive in any order.
            self.reach("order", node.role, node.heard, kind)
            node.heard = kind
        term = _compare(message.get("term", node.term), node.term)
        index = message.get("index", message.get("last"))
        if kind == "append":
            index = message["prev"] + message["entries"]
        place = () if index is None else (_compare(index, node.last), index <= node.commit)
        piece = (message["offset"] > 0, message["done"]) if kind == "snapshot" else ()
        self.reach("message", node.role, kind, term, *place, *piece)

    def _changed(self, node: _Node, event: str) -> None:
        """Counts how a node that has changed compares with the others."""
        nodes = self._nodes.values()
        for other in nodes:
            if other is not node:
                terms = _compare(node.term, other.term), _compare(node.last_term, other.last_term)
                entries = _compare(node.last, other.last)
                self.reach("logs", event, other.role == "leader", *terms, entries)
        histories = min(3, len({it.last_term for it in nodes}))
        self.reach("cluster", event, histories, node.last > node.commit)
        if configs := min(2, len({(it.config, it.voters) for it in nodes}) - 1):
            settled = node.config <= node.commit
            self.reach("members", event, configs, settled, node.votes)


def _started(name: str, boot: Mapping[str, Any]) -> _Node:
    snapshot, last_term = boot["snapshot"]
    last, last_term = boot["log"][-1][1:] if boot["log"] else (snapshot, last_term)
    config, voters = boot.get("config", (0, [name]))
    log = last, last_term, snapshot, snapshot
    return _Node("follower", boot["term"], *log, config, len(voters), name in voters)


def _update(node: _Node, line: TraceLine) -> str:
    """Applies an event to its node. Returns a name for the change, unless it is an everyday one."""
    fields = line.fields
    if line.e == "role":
        node.role, node.term = str(fields["role"]), fields["term"]
        return node.role
    if line.e == "durable" and fields["log"]:
        replaced = fields["from"] <= node.last
        node.last, node.last_term = fields["log"][-1][1:]
        return "entries replaced" if replaced else ""
    if line.e == "snapshot":
        node.snapshot = fields["index"]
        if node.snapshot > node.last:
            node.last, node.last_term = node.snapshot, fields["term"]
            return "snapshot installed"
    if line.e == "config":
        undone = fields["index"] < node.config
        node.config, node.voters = fields["index"], len(fields["voters"])
        node.votes = line.node in fields["voters"]
        return "members restored" if undone else f"members changed at a {node.role}"
    return ""


def _compare(one: int, other: int) -> int:
    return (one > other) - (one < other)
