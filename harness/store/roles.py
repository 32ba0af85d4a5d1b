"""Finds the role of each node over time, from the nodes' traces or else from status samples."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain
from operator import attrgetter
from pathlib import Path

from harness.core.cluster.machine_clocks import MachineClock
from harness.core.faults import Effect, FaultRecord
from harness.core.protocols import NodeStatus
from harness.core.run import RoleSpan
from harness.traces.node import role_after
from harness.traces.reader import TraceLine, read_around

DOWN = "down"
_UNKNOWN = ""
"""The role from a restart to the next sample. This time has no span."""
LEADER = "leader"
EVENTS = ("boot", "role")
"""The events that change a role. Reading only these makes loading a run fast."""


@dataclass(slots=True)
class _Change:
    """A node gets a new role at time ``at``. The role of a killed node is ``down``."""

    at: int
    role: str
    term: int
    sure: bool = True


def roles_from_traces(
    traces: Mapping[str, Path],
    origin_ns: int,
    end_ns: int,
    faults: Sequence[FaultRecord],
    clocks: Mapping[str, MachineClock],
) -> tuple[RoleSpan, ...]:
    """The roles of every node that has a trace, by node and time.

    A trace is read up to its first damaged line. ``clocks`` are those of other machines.
    """
    spans: list[RoleSpan] = []
    for node, path in traces.items():
        lines: list[TraceLine] = []
        with suppress(OSError):
            lines.extend(read_around(path, EVENTS))
        if node in clocks:
            lines = [replace(line, t=clocks[node].to_harness(line.t)) for line in lines]
        changes = list(_changes(lines, origin_ns, kills(node, faults)))
        spans += _spans(node, changes, end_ns)
    return tuple(spans)


def roles_from_samples(
    samples: Iterable[tuple[int, Sequence[NodeStatus]]],
    nodes: Sequence[str],
    end_ns: int,
    faults: Sequence[FaultRecord],
) -> tuple[RoleSpan, ...]:
    """The roles of the nodes, from status samples.

    Between two samples with the same role and term, the node surely had that role. If the next
    sample differs, or there is none, the time after the sample is not ``sure``. This is also the
    case if a system has no terms, and another node became leader between the two samples of a
    leader. The first leader may have been replaced and elected again.
    """
    changes: dict[str, list[_Change]] = {node: [] for node in nodes}
    times: list[int] = []
    leaders: list[set[str]] = []
    for at_ns, statuses in samples:
        times.append(at_ns)
        leaders.append({status.node for status in statuses if status.role == LEADER})
        for status in statuses:
            if status.node in changes:
                changes[status.node].append(_Change(at_ns, status.role, status.term))
    # Each shard has a leader from the start. It is unknown which of them an operation has used.
    terms = (change.term for sampled in changes.values() for change in sampled)
    first_fault_ns = min((fault.began_ns or end_ns for fault in faults), default=end_ns)
    before_faults = leaders[: bisect_left(times, first_fault_ns)]
    with_several_leaders = sum(len(named) > 1 for named in before_faults)
    has_shards = 2 * with_several_leaders > len(before_faults) and not any(terms)
    if has_shards:
        for change in chain(*changes.values()):
            change.role = "shard leader" if change.role == LEADER else change.role
    spans: list[RoleSpan] = []
    for node, sampled in changes.items():
        known = _with_kills(sampled, kills(node, faults), end_ns)
        for change, following in zip(known, [*known[1:], None], strict=False):
            change.sure = _is_sure(change, following, times, leaders)
        spans += _spans(node, known, end_ns)
    return tuple(spans)


def _with_kills(
    sampled: Sequence[_Change], killed: Sequence[tuple[int, int | None]], end_ns: int
) -> list[_Change]:
    """Adds the kills and restarts of a node to its sampled roles, in order of time."""
    restarts = [_Change(ended, _UNKNOWN, 0) for _, ended in killed if ended]
    # A status that arrives while the server is down was sent before the kill.
    known = [
        change
        for change in (*restarts, *sampled)
        if not any(since <= change.at < (until or end_ns) for since, until in killed)
    ]
    known += [_Change(began, DOWN, 0) for began, _ in killed]
    known.sort(key=attrgetter("at"))
    return known


def _is_sure(
    change: _Change, following: _Change | None, times: Sequence[int], leaders: Sequence[set[str]]
) -> bool:
    """Whether a node surely kept its role until the ``following`` change.

    ``times`` and ``leaders`` have an item for each sample.
    """
    if following is None or (change.role, change.term) != (following.role, following.term):
        return change.role == DOWN
    if change.role != LEADER or change.term > 0:
        return True
    first = bisect_left(times, change.at)
    last = bisect_left(times, following.at)
    leaders_between: set[str] = set().union(*leaders[first + 1 : last])
    return leaders_between <= leaders[first]


def kills(node: str, faults: Iterable[FaultRecord]) -> list[tuple[int, int | None]]:
    """The times at which ``node`` was killed, each with the time at which its restart began.

    The second time is None if the harness did not restart the node.
    """
    spans = (span for fault in faults for span in fault.spans(Effect.DOWN, node=node))
    return [(span.start_ns, span.end_ns) for span in sorted(spans, key=attrgetter("start_ns"))]


def _changes(
    lines: Iterable[TraceLine], origin_ns: int, killed: Sequence[tuple[int, int | None]]
) -> Iterator[_Change]:
    """The changes of a node's role, from its trace.

    The role is ``down`` while the node is not running. This time begins with the last line that the
    node wrote to its trace, or when the harness killed the node, if that was later. It ends when
    the node starts again. A node that was killed and not restarted is down until the end.
    """
    last_line_ns: int | None = None
    booted_ns = 0

    def died(until: float) -> int | None:
        """When the process that booted last ended. None unless it was killed by ``until``."""
        killed_ns = next((began for began, _ in killed if booted_ns <= began <= until), None)
        return None if killed_ns is None or last_line_ns is None else max(killed_ns, last_line_ns)

    for line in lines:
        at = line.t - origin_ns
        if line.e == "boot":
            if last_line_ns is not None:
                yield _Change(died(at) or last_line_ns, DOWN, 0)
            booted_ns = at
        if line.e in EVENTS:
            yield _Change(at, *role_after(line.fields))
        last_line_ns = at
    died_ns = died(math.inf)
    if died_ns is not None:
        yield _Change(died_ns, DOWN, 0)


def _spans(node: str, changes: Sequence[_Change], end_ns: int) -> list[RoleSpan]:
    """Converts changes of a role to periods. Each period lasts until the next change.

    Neighbouring periods with the same role become one.
    """
    spans: list[RoleSpan] = []
    ends = [*(change.at for change in changes[1:]), end_ns]
    for change, following in zip(changes, ends, strict=False):
        start = change.at
        end = min(following, end_ns)
        if end <= start or change.role == _UNKNOWN:
            continue
        span = RoleSpan(node, change.role, change.term, start, end, change.sure)
        has_same_role = bool(spans) and replace(spans[-1], start=start, end=end) == span
        if has_same_role and spans[-1].end == start:
            spans[-1] = replace(span, start=spans[-1].start)
        else:
            spans.append(span)
    return spans
