"""Finds the copies of acknowledged writes in the traces of Raft nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from harness.core.copies import TRACES, Copies, Copy, WriteCopies
from harness.core.history.steps import only_reads
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.traces.node import NodeView, quorums
from harness.traces.reader import TraceDamage, merged
from harness.traces.replay import Replay
from harness.traces.shapes import Fields

_SKIPPED = "message", "parts", "file", "apply", "vote"


class _Ack(NamedTuple):
    at_ns: int
    term: int
    majority: int


class _Entries:
    """Follows each log entry, which is an index and a term, over the disks of all nodes."""

    def __init__(self, nodes: tuple[str, ...]) -> None:
        self.copies: dict[tuple[int, int], list[Copy]] = defaultdict(list)
        self.acks: dict[int, list[_Ack]] = defaultdict(list)
        self._terms: dict[str, dict[int, int]] = {node: {} for node in nodes}
        self._last = dict.fromkeys(nodes, 0)
        self._snapshot = dict.fromkeys(nodes, 0)
        self._committed: dict[int, int] = {}
        """The terms of the entries for which snapshots stand."""

    def on_ack(self, t: int, node: NodeView, line: Fields) -> None:
        voters = min(map(len, quorums(node, line["index"], self._terms)))
        self.acks[line["index"]].append(_Ack(t, line["term"], voters // 2 + 1))
        self._committed[line["index"]] = line["term"]

    def on_commit(self, _t: int, node: NodeView, line: Fields) -> None:
        for index in range(node.commit + 1, min(line["index"], node.log.last) + 1):
            # A follower's disk can still have older entries than those that it commits.
            if node.role == "leader" and (term := node.log.term(index)):
                self._committed[index] = term

    def after_durable(self, t: int, node: NodeView, line: Fields) -> None:
        self._compare(t, node, line["from"], "a truncation")

    def after_snapshot(self, t: int, node: NodeView, _line: Fields) -> None:
        self._compare(t, node, self._snapshot[node.name] + 1, "a snapshot")

    def after_boot(self, t: int, node: NodeView, _line: Fields) -> None:
        first = min(self._snapshot[node.name], node.log.snapshot) + 1
        self._compare(t, node, first, "the loss of the disk" if node.emptied == t else "a restart")

    def _compare(self, t: int, node: NodeView, first: int, reason: str) -> None:
        """Notes how a node's log has changed from an index on."""
        name, log, terms = node.name, node.log, self._terms[node.name]
        for index in range(first, max(log.last, self._last[name]) + 1):
            old = terms.get(index, 0)
            new = self._committed.get(index, old) if index <= log.snapshot else log.term(index) or 0
            if new == old:
                continue
            terms[index] = new
            if old:
                self.copies[index, old] = [
                    replace(copy, removed_ns=t, removed_by=reason)
                    if copy.node == name and copy.removed_ns is None
                    else copy
                    for copy in self.copies[index, old]
                ]
            if new:
                self.copies[index, new].append(Copy(name, t, t))
        self._last[name], self._snapshot[name] = log.last, log.snapshot

    def writes(self, operations: Iterable[Operation]) -> Iterable[WriteCopies]:
        """The operations whose answers name an entry that was acknowledged during the call."""
        for operation in operations:
            index = operation.position or 0
            for at_ns, term, majority in self.acks.get(index, ()):
                if operation.start <= at_ns <= (operation.end or 0):
                    yield WriteCopies(operation, at_ns, majority, tuple(self.copies[index, term]))
                    break


def copies_in_traces(record: RunRecord) -> Copies | None:
    """The copies according to a run's traces. None if it has no traces."""
    if not (record.traces and record.plan):
        return None
    nodes = record.plan.nodes
    if missing := [node for node in nodes if node not in record.traces]:
        return Copies(TRACES, nodes, {}, unseen=f"{missing[0]} has no trace")
    if record.uncertainty_ns:
        return Copies(TRACES, nodes, {}, unseen="the nodes' machines have different clocks")
    entries = _Entries(nodes)
    replay = Replay({node: NodeView(node) for node in nodes}, record.origin_ns)
    replay.watch(entries)
    try:
        for line in merged(record.traces, record.machine_clocks, skip=_SKIPPED):
            replay.line(line)
    except (TraceDamage, OSError):
        return Copies(TRACES, nodes, {}, unseen="a trace is damaged")
    acknowledged = [
        operation
        for operation in record.history.operations
        if operation.outcome is Outcome.OK and not only_reads(operation.call)
    ]
    writes = sorted(entries.writes(acknowledged), key=lambda write: write.acknowledged_ns)
    if acknowledged and not writes:
        return Copies(TRACES, nodes, {}, unseen="the answers name no entries of the traces")
    by_index = {write.operation.index: write for write in writes}
    return Copies(TRACES, nodes, by_index, len(acknowledged) - len(writes))
