"""What each node was at a time: its role, and whether a fault kept it from the others."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

from harness.analysis.reachability import connected
from harness.core.faults import Effect, FaultRecord
from harness.core.run import RoleSpan, RunRecord
from harness.core.walks import LEADER

DOWN, PAUSED, CUT_OFF = "down", "paused", "cut off"
_START = attrgetter("start")


def absences_by(record: RunRecord, fault: FaultRecord) -> Iterator[RoleSpan]:
    """When a fault kept nodes down, paused or cut off from a majority. This is the ``role``."""
    if not (record.plan and (fault.had_any_effect or fault.is_unchecked)):
        return
    voters = fault.voters(record.plan.nodes)
    for span in fault.spans(Effect.DOWN, Effect.PAUSED, Effect.CUT):
        nodes, state = [*span.nodes], DOWN if span.kind is Effect.DOWN else PAUSED
        if span.kind is Effect.CUT:
            cut, state = {*span.links}, CUT_OFF
            nodes = [
                node for node in voters if 2 * len(connected(cut, voters, node)) <= len(voters)
            ]
        for node in nodes:
            yield RoleSpan(node, state, 0, span.start_ns, span.end_ns or record.duration_ns)


def absences(record: RunRecord, *states: str) -> list[RoleSpan]:
    """The absences of these kinds in a run. Overlapping ones of one node and kind are joined."""
    spans = (span for fault in record.ordinary_faults for span in absences_by(record, fault))
    joined: list[RoleSpan] = []
    for span in sorted(spans, key=attrgetter("node", "role", "start")):
        last = joined[-1] if joined else None
        if last and (last.node, last.role) == (span.node, span.role) and span.start <= last.end:
            joined[-1] = replace(last, end=max(last.end, span.end))
        elif span.role in states:
            joined.append(span)
    return joined


def new_leaders(record: RunRecord) -> list[RoleSpan]:
    """The spans with which nodes began to lead, in order of time."""
    found, last = [], dict[str, tuple[str, int]]()
    for span in sorted(record.roles, key=_START):
        if span.role == LEADER and last.get(span.node) != (LEADER, span.term):
            found.append(span)
        last[span.node] = span.role, span.term
    return found


class NodeStates:
    """Looks up the states of nodes. A long walk needs thousands of them."""

    def __init__(self, record: RunRecord) -> None:
        self._roles = defaultdict[str, list[RoleSpan]](list)
        self._absences = defaultdict[tuple[str, str], list[RoleSpan]](list)
        for span in sorted(record.roles, key=_START):
            self._roles[span.node].append(span)
        for span in absences(record, DOWN, PAUSED, CUT_OFF):
            self._absences[span.node, span.role].append(span)

    def role(self, node: str, at_ns: int) -> RoleSpan | None:
        """The role that a node has reported. None if it is not certain."""
        span = _span_at(self._roles[node], at_ns)
        return span if span and span.sure else None

    def absence(self, node: str, at_ns: int) -> str:
        """Why a node was away. Empty if no fault is known to have kept it away."""
        states = (DOWN, PAUSED, CUT_OFF)
        return next((state for state in states if _span_at(self._absences[node, state], at_ns)), "")


def _span_at(spans: Sequence[RoleSpan], at_ns: int) -> RoleSpan | None:
    place = bisect_right(spans, at_ns, key=_START)
    return spans[place - 1] if place and at_ns < spans[place - 1].end else None
