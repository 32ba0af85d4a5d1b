"""How long the steps of a round wait.

Simulated rounds have fixed times that suit the reference Raft. On real nodes, the times follow
what the run has seen of the system.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection
from statistics import median

from harness.core.operations import Outcome
from harness.core.protocols import FaultContext
from harness.core.units import SECOND

ASK_S = 0.05
"""How long a round waits for the status of a node. A paused node uses up all this time."""
REAL_ASK_S = 0.3
"""The same on real nodes, where a client may have to connect first."""
ELECTION_S = 2.0
"""How long a round waits at least for an election."""
FAILOVERS = 2.5
LONGEST_S = 15.0
"""How long it waits at most. The engine allows twice this time for the last round."""
REAL_LATENCY_MS = 12
"""The lowest latency of real links in a round, because changing them takes milliseconds."""
SLOWEST_WORK_S = 0.05


def is_paced(context: FaultContext) -> bool:
    """Whether a round waits for what it observes of the load.

    Simulated links change in no time, so a round can aim at single messages. That finds more bugs.
    """
    return context.seen.sets_pace and not context.seen.repeats_exactly


def ask_s(context: FaultContext) -> float:
    """The time limit for a status or an operator's request."""
    return REAL_ASK_S if is_paced(context) else ASK_S


def patience_s(context: FaultContext, simulated_s: float = ELECTION_S) -> float:
    """How long to wait for an election or a restart: on real nodes, a few failovers.

    If no other fault has measured a failover, the rounds' own elections count.
    """
    seen, limit_s = context.seen, simulated_s
    if is_paced(context):
        usual_s = median(seen.failovers_s or [seen.election_s or LONGEST_S])
        limit_s = min(LONGEST_S, max(ELECTION_S, FAILOVERS * usual_s * seen.fails_over))
    return min(limit_s, context.left_s())


def work_s(context: FaultContext) -> float:
    """How long a node needs for a message: half the time of the first calls, before any fault."""
    first = [it for it in context.seen.operations[:50] if it.outcome is Outcome.OK]
    times = [(it.end - it.start) / SECOND for it in first if it.end is not None]
    return min(SLOWEST_WORK_S, median(times or [0]) / 2)


def writes_again(context: FaultContext, nodes: Collection[str]) -> Callable[[], Awaitable[bool]]:
    """Returns a test of whether one of the nodes has acknowledged a write that began after now.

    The test asks for calls at growing intervals, because all clients may wait at other nodes.
    """
    seen = context.seen
    since_ns = due_ns = seen.now()

    async def test() -> bool:
        nonlocal due_ns
        if any(seen.acknowledged(nodes, since_ns)):
            return True
        if (now_ns := seen.now()) >= due_ns:
            due_ns = now_ns + max(SECOND // 10, (now_ns - since_ns) // 3)
            for node in nodes:
                context.burst(node, 1)
        return False

    return test
