"""Finds the periods in which a server had exited, or exited at each start.

A run records only the starts that faults make. So a server counts as dead from an exit to its next
exit, or to the end of the run, unless it has answered in between. A long silence counts only if
the node reports its role, because a follower need not answer any calls.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.columns.selections import of_form
from harness.core import findings
from harness.core.effects import Effect
from harness.core.operations import Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import thaw
from harness.core.verdict import CRASHES, Anomaly

NOTICED_NS = SECOND
"""An exit that was noticed this soon after a restart counts from the restart on."""
SHORT_NS = 5 * SECOND
"""A server that exits again within this time has not really started."""


class Death(NamedTuple):
    """A period in which a server did not run, or only until its next exit."""

    node: str
    start_ns: int
    end_ns: int


def exit_times(record: RunRecord) -> dict[str, list[int]]:
    """For each node, when the harness noticed the exits that it had not asked for."""
    times: dict[str, list[int]] = {}
    for result in record.results:
        if result.checker != CRASHES:
            continue
        listed: Any = thaw(result.figures.get("exits", ()))
        for ended in listed:
            times.setdefault(ended["node"], []).append(ended["at_ns"])
    return {node: sorted(node_times) for node, node_times in times.items()}


def deaths(record: RunRecord) -> list[Death]:
    """The periods of all nodes. Those of one node are in order, and do not overlap."""
    found: list[Death] = []
    for node, exits in exit_times(record).items():
        for death in _after_exits(record, node, exits):
            if found and found[-1].node == node and death.start_ns <= found[-1].end_ns:
                death = death._replace(start_ns=found.pop().start_ns)
            found.append(death)
    return found


def dead_since(record: RunRecord, anomaly: Anomaly) -> int | None:
    """Since when a server that does not start again has been dead. None for other violations."""
    if anomaly.kind != findings.DOES_NOT_START_AGAIN or anomaly.at_ns is None:
        return None
    starts = [
        death.start_ns
        for death in deaths(record)
        if death.node in anomaly.nodes and death.start_ns <= anomaly.at_ns <= death.end_ns
    ]
    return min(starts, default=None)


def _after_exits(record: RunRecord, node: str, exits: list[int]) -> Iterator[Death]:
    """Yields a period for each exit after which a node gave no sign of life until the next one.

    If the node reports no role, its silence proves little. It must then exit again soon, or after
    its last exit be reported as a server that does not start.
    """
    signs = signs_of_life(record, node)
    stops = (span for fault in record.faults for span in fault.spans(Effect.DOWN, node=node))
    restarts = [span.end_ns for span in stops if span.end_ns]

    def is_silent(since_ns: int, until_ns: int) -> bool:
        return bisect_right(signs, since_ns) == bisect_right(signs, until_ns)

    reports_role = any(span.node == node and span.role != "down" for span in record.roles)
    stays_dead = any(
        anomaly.kind == findings.DOES_NOT_START_AGAIN and node in anomaly.nodes
        for result in record.results
        for anomaly in result.anomalies
    )
    ends = [*exits[1:], max(record.duration_ns, exits[-1]) + 1]
    for exit_ns, end_ns in zip(exits, ends, strict=True):
        is_proven = stays_dead if exit_ns == exits[-1] else end_ns - exit_ns <= SHORT_NS
        if (reports_role or is_proven) and is_silent(exit_ns, end_ns):
            recent_restarts = (at_ns for at_ns in restarts if 0 <= exit_ns - at_ns <= NOTICED_NS)
            failed_restarts = (at_ns for at_ns in recent_restarts if is_silent(at_ns, exit_ns))
            yield Death(node, max(failed_restarts, default=exit_ns), end_ns)


def signs_of_life(record: RunRecord, node: str) -> list[int]:
    """When the node has reported a role, or has got a call that it answered."""
    answered = of_form(
        record.history.operations,
        lambda call: call.outcome is Outcome.OK and not call.call.function.local,
    )
    calls = [call.start for call in answered if call.node == node]
    roles = [span.start for span in record.roles if span.node == node and span.role != "down"]
    return sorted(calls + roles)
