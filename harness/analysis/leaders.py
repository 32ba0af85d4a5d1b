"""Finds the changes of the leader in the roles that the nodes have reported."""

from __future__ import annotations

from collections.abc import Iterable

from harness.core.run import RoleSpan
from harness.core.walks import FOLLOWER, LEADER


def new_leaders(roles: Iterable[RoleSpan]) -> list[RoleSpan]:
    """The first report of each leader that followed the first one, after the load began.

    With terms, a leader is new if its term is the highest so far. Without them, it must be another
    node than the last new leader. A former leader may not know that it was replaced, so it must
    also have been a follower meanwhile.
    """
    leaders: list[RoleSpan] = []
    claimants: set[str] = set()
    for span in sorted(roles, key=lambda span: span.start):
        if span.role == FOLLOWER:
            claimants.discard(span.node)
        if span.role != LEADER:
            continue
        if not leaders:
            is_new = True
        elif span.term or leaders[-1].term:
            is_new = span.term > leaders[-1].term
        else:
            is_new = span.node != leaders[-1].node and span.node not in claimants
        claimants.add(span.node)
        if is_new:
            leaders.append(span)
    return [span for span in leaders if span.start > max(0, leaders[0].start)]
