"""What each node was at a time: its role, and whether a fault kept it from the others."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import NamedTuple

from harness.analysis.dead_servers import deaths
from harness.analysis.reachability import connected
from harness.core.faults import Effect, FaultRecord
from harness.core.run import RoleSpan, RunRecord
from harness.core.walks import AWAY, LEADER, Scene

DOWN = "down"
PAUSED = "paused"
CUT_OFF = "cut off"
_START = attrgetter("start")


class State(NamedTuple):
    """The state of a node. ``role`` decides its colour."""

    role: str
    words: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.words} ({self.detail})" if self.detail else self.words


def with_deaths(record: RunRecord) -> RunRecord:
    """The record in which a server that has exited has the role ``down``."""
    roles = [*record.roles]
    for node, start_ns, end_ns in deaths(record):
        own = [span for span in roles if span.node == node]
        roles = [span for span in roles if span.node != node]
        roles += [replace(one, end=min(one.end, start_ns)) for one in own if one.start < start_ns]
        roles.append(RoleSpan(node, DOWN, 0, start_ns, end_ns))
        roles += [replace(one, start=max(one.start, end_ns)) for one in own if one.end > end_ns]
    return replace(record, roles=tuple(roles))


def absences_by(record: RunRecord, fault: FaultRecord) -> Iterator[RoleSpan]:
    """Yields a span for each node that a fault kept down, paused or cut off from a majority.

    The ``role`` of a span is :data:`DOWN`, :data:`PAUSED` or :data:`CUT_OFF`.
    """
    if not (record.plan and (fault.had_any_effect or fault.is_unchecked)):
        return
    voters = fault.voters(record.plan.nodes)
    for span in fault.spans(Effect.DOWN, Effect.PAUSED, Effect.CUT):
        nodes = [*span.nodes]
        state = DOWN if span.kind is Effect.DOWN else PAUSED
        if span.kind is Effect.CUT:
            cut = {*span.links}
            state = CUT_OFF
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
    found = []
    last = dict[str, tuple[str, int]]()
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

    def after(self, scene: Scene, node: str) -> State:
        """The state of a node at the end of a step."""
        return self.at(node, scene.ended_ns, scene.roles.get(node, ""), scene.began_ns)

    def at(self, node: str, at_ns: int, noted: str = "", since_ns: int | None = None) -> State:
        """The state of a node at a time.

        ``noted`` is the role that the walk has noted. What a node has reported is more exact.
        A term that may have ended is shown only if the node has reported it after ``since_ns``.
        """
        sure = self.role(node, at_ns)
        absence = self.absence(node, at_ns)
        role = sure.role if sure else noted
        term = f"term {sure.term}" if sure and sure.term else ""
        seen = _span_at(self._roles[node], at_ns)
        if not sure and seen and seen.term and since_ns is not None and seen.start >= since_ns:
            term = f"last in term {seen.term}"
        if DOWN in (role, absence):
            return State(AWAY, DOWN)
        if absence or noted == AWAY:
            belief = ", ".join(filter(None, (LEADER if role == LEADER else "", term)))
            return State(AWAY, absence or AWAY, belief)
        return State(role, role or "unknown", term)

    def absence(self, node: str, at_ns: int) -> str:
        """Why a node was away. Empty if no fault is known to have kept it away."""
        states = (DOWN, PAUSED, CUT_OFF)
        return next((state for state in states if _span_at(self._absences[node, state], at_ns)), "")


def _span_at(spans: Sequence[RoleSpan], at_ns: int) -> RoleSpan | None:
    place = bisect_right(spans, at_ns, key=_START)
    return spans[place - 1] if place and at_ns < spans[place - 1].end else None
