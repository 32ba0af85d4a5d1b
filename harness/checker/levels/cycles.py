"""Finds a short cycle in a directed graph."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Mapping

STARTS = 20
"""The search for a short cycle starts from at most this many nodes."""


def short_cycle(after: Mapping[int, Collection[int]]) -> list[int]:
    """The nodes of a short cycle, in its order. Empty if there is none.

    ``after`` maps every node to the nodes to which it has an edge.
    """
    waiting = dict.fromkeys(after, 0)
    for following in after.values():
        for node in following:
            waiting[node] += 1
    ready = [node for node, before in waiting.items() if not before]
    for node in ready:  # grows
        for other in after[node]:
            waiting[other] -= 1
            if not waiting[other]:
                ready.append(other)
    # Each node that is left follows another one that is left, so going back leads to a cycle.
    before = {other: node for node, them in after.items() if waiting[node] for other in them}
    if not before:
        return []
    seen: dict[int, None] = {}
    node = next(iter(before))
    while node not in seen:
        seen[node] = None
        node = before[node]
    starts = [*seen][[*seen].index(node) :][:STARTS]
    return min((_way_back(start, after) for start in starts), key=len)


def _way_back(start: int, after: Mapping[int, Collection[int]]) -> list[int]:
    """The shortest cycle through a node that is on a cycle."""
    came = {start: start}
    queue = deque([start])
    while start not in after[queue[0]]:
        node = queue.popleft()
        for other in after[node]:
            if other not in came:
                came[other] = node
                queue.append(other)
    path = [queue[0]]
    while path[-1] != start:
        path.append(came[path[-1]])
    return path[::-1]
