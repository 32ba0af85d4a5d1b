"""What a run and a suite say about a walk's majorities, although it is no violation.

The walks of a suite share what a system has shown that it can do. A walk without this knowledge
takes each node of a healed cluster away at its start and its end.

Before the system is blamed for not serving, the firewall replaces the held messages, and clients in
a new process try a write.

A connected majority must take a write. During a change of the members, the nodes must be a majority
of the old members and of the new ones. The verdict names the nodes, the time, the node that claimed
to lead, and whether a heal helped.
"""

from __future__ import annotations

from harness.core.units import SECOND, show_ms
from harness.core.walks import Tally

SLOW_ELECTION_NS = SECOND // 2
"""A time-out for faster elections would be too short for a busy machine."""
SLOW_FAILOVER_NS = 5 * SECOND
DOMINANT_SHARE = 0.25


def broken_method(name: str, error: str) -> str:
    """A clause about an operator's method that has never worked."""
    return f"{name}() has never worked, so check the client and the set-up ({error})"


def slow_elections(tally: Tally) -> str:
    """A clause about what a shorter time-out would gain. Empty if it would gain little."""
    share = tally.elections_ns / max(1, tally.duration_ns)
    each_ns = tally.elections_ns // max(1, tally.elections)
    if tally.failover_ns > SLOW_FAILOVER_NS:
        return (
            f"the cluster needed up to {show_ms(tally.failover_ns)} to serve without a node. With "
            f"time-outs that cut this to 1 s, such steps would be up to "
            f"{tally.failover_ns / SECOND:.0f} times as fast"
        )
    if share < DOMINANT_SHARE or each_ns < SLOW_ELECTION_NS:
        return ""
    return (
        f"elections took {100 * share:.0f} % of the time, {show_ms(each_ns)} each. Half the "
        f"servers' election time-out could give up to {1 / (1 - share / 2):.1f} times as many hops"
    )
