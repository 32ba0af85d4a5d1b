"""The states that a run reached. Guided search keeps the runs that reach rare states.

A state has no names, times or numbers, only comparisons such as "has a higher term". So the number
of states is small, and clusters of all sizes reach the same ones.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress

from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.suites.campaign import Coverage, State
from harness.traces.node import NodeView
from harness.traces.reader import TraceDamage, merged
from harness.traces.replay import Replay
from harness.traces.shapes import Fields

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
    nodes = record.plan.nodes if record.plan else ()
    cluster = Replay({name: NodeView(name) for name in nodes}, record.origin_ns)
    cluster.watch(reached := _States())
    # The checks report a trace that cannot be read. Here its readable part is enough.
    with suppress(TraceDamage, OSError):
        for line in merged(record.traces, record.machine_clocks, skip=["file"]):
            cluster.line(line)
    if not reached.times:
        for state, at_ns in _seen_from_outside(record):
            reached.reach(at_ns, *state)
    seconds = len(nodes) * record.duration_ns / SECOND
    work = LINES_FOR_A_CALL * len(record.history.operations) + round(LINES_FOR_A_SECOND * seconds)
    return Coverage(dict(reached.times), max(1, cluster.lines + work))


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


class _States:
    """Observes the traces, and notes when each state was reached, in milliseconds."""

    def __init__(self) -> None:
        self.times: dict[State, list[int]] = defaultdict(list)
        self._booted: dict[str, NodeView] = {}
        self._heard: dict[str, str] = {}
        """The kind of the last message that each node received."""
        self._change = ""
        """What the current line does to its node. Empty for an everyday change."""

    def reach(self, t: int, *state: str | int) -> None:
        times = self.times[state]
        if len(times) < MOST_TIMES:
            times.append(t // MILLISECOND)

    def on_message(self, t: int, node: NodeView, message: Fields) -> None:
        """Counts the order of two kinds of messages, and how the message fits its receiver."""
        if "from" not in message:
            return
        kind = message["kind"]
        if "term" in message:  # Clients' requests arrive in any order.
            self.reach(t, "order", node.role, self._heard[node.name], kind)
            self._heard[node.name] = kind
        term = _compare(message.get("term", node.term), node.term)
        index = message.get("index", message.get("last"))
        if kind == "append":
            index = message["prev"] + message["entries"]
        place = () if index is None else (_compare(index, node.log.last), index <= node.commit)
        piece = (message["offset"] > 0, message["done"]) if kind == "snapshot" else ()
        self.reach(t, "message", node.role, kind, term, *place, *piece)

    def on_boot(self, _t: int, node: NodeView, _line: Fields) -> None:
        self._booted[node.name], self._heard[node.name], self._change = node, "", "boot"

    def on_role(self, _t: int, _node: NodeView, line: Fields) -> None:
        self._change = line["role"]

    def on_durable(self, _t: int, node: NodeView, line: Fields) -> None:
        self._change = "entries replaced" if line["log"] and line["from"] <= node.log.last else ""

    def on_snapshot(self, _t: int, node: NodeView, line: Fields) -> None:
        self._change = "snapshot installed" if line["index"] > node.log.last else ""

    def on_config(self, _t: int, node: NodeView, line: Fields) -> None:
        undone = line["index"] < _config(node)[0]
        self._change = "members restored" if undone else f"members changed at a {node.role}"

    def _changed(self, t: int, node: NodeView, _line: Fields) -> None:
        """Counts how a node that has changed compares with the others."""
        if not (event := self._change):
            return
        nodes = self._booted.values()
        for other in nodes:
            if other is not node:
                order = map(_compare, (node.term, *node.end), (other.term, *other.end))
                self.reach(t, "logs", event, other.role == "leader", *order)
        histories = min(3, len({it.end[0] for it in nodes}))
        self.reach(t, "cluster", event, histories, node.log.last > node.commit)
        if configs := min(2, len({(at, len(names)) for at, names in map(_config, nodes)}) - 1):
            index, voters = _config(node)
            self.reach(t, "members", event, configs, index <= node.commit, node.name in voters)

    after_boot = after_role = after_durable = after_snapshot = after_config = _changed


def _config(node: NodeView) -> tuple[int, tuple[str, ...]]:
    return node.configs[-1] if node.configs else (0, (node.name,))


def _compare(one: int, other: int) -> int:
    return (one > other) - (one < other)
