"""Sorts a graph whose nodes are nearly in order, and finds its strongly connected components.

Each cycle has an edge that leads backward in the given order. So only the stretches that such edges
span need a search in Python. A few rounds on columns make these stretches short.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from harness.checker.transactions.joins import as_lists
from harness.columns.arrays import Numbers, inverse
from harness.columns.lazy import np

ACYCLIC = -1
"""The component of a node that is on no cycle."""
ROUNDS = 60
"""The most rounds that move nodes. A round moves a node by one below the time of another."""
_EDGES_PER_ROUND = 200
"""A round costs as much as the search of this number of edges, even in a small graph."""


class Sorted(NamedTuple):
    """The result of :func:`sort_graph`.

    Attributes:
        order: the nodes in an order that respects all edges outside of cycles.
        component: the strongly connected component of each node.
        breakers: nodes on cycles, in ascending order. Each cycle has at least one of them.
    """

    order: Numbers
    component: Numbers
    breakers: Numbers


def sort_graph(times: Numbers, earlier: Numbers, later: Numbers) -> Sorted:
    """Nodes keep the order of their ``times``, unless an edge puts them before an earlier one."""
    order = _lowered(times, earlier, later).argsort(kind="stable")
    places, count = inverse(order), len(order)
    tail, head = places[earlier], places[later]
    backward = (tail > head).nonzero()[0]
    component = np.full(count, ACYCLIC)
    if len(backward):
        opened = np.bincount(head[backward], minlength=count + 1)
        closed = np.bincount(tail[backward] + 1, minlength=count + 1)
        is_spanned = (opened - closed).cumsum()[:count] > 0
        nodes, number = order[is_spanned], is_spanned.cumsum() - 1
        inside = (is_spanned[tail] & is_spanned[head]).nonzero()[0]
        finished, component[nodes] = _search(
            as_lists(number[head[inside]], len(nodes), number[tail[inside]])
        )
        order[is_spanned] = nodes[finished]
    tails, heads = earlier[backward], later[backward]
    closes = (component[tails] == component[heads]) & (component[tails] != ACYCLIC)
    return Sorted(order, component, np.bincount(tails[closes]).nonzero()[0])


def _lowered(times: Numbers, earlier: Numbers, later: Numbers) -> Numbers:
    """Moves the tail of each backward edge before its head, as long as such edges become fewer."""
    times, edges, most = times.copy(), np.arange(len(earlier)), len(earlier) + 1
    for _ in range(min(ROUNDS, len(earlier) // _EDGES_PER_ROUND)):
        edges = edges[times[earlier[edges]] >= times[later[edges]]]
        if not 0 < len(edges) <= most:
            break
        most = len(edges)
        np.minimum.at(times, earlier[edges], times[later[edges]] - 1)
        has_moved = np.zeros(len(times), bool)
        has_moved[earlier[edges]] = True
        edges = has_moved[later].nonzero()[0]
    return times


def _search(before: Sequence[Sequence[int]]) -> tuple[list[int], list[int]]:
    """The nodes with their predecessors first, and the component of each.

    This is Tarjan's algorithm without recursion.
    """
    unseen, closed = -1, len(before)
    low, component = [unseen] * closed, [ACYCLIC] * closed
    finished: list[int] = []
    for root in range(closed):
        if low[root] != unseen:
            continue
        low[root], stack, path = 0, [root], [(root, 0, iter(before[root]))]
        while path:
            node, depth, others = path[-1]
            for other in others:
                reached = low[other]
                if reached == unseen:
                    low[other] = len(stack)
                    path.append((other, len(stack), iter(before[other])))
                    stack.append(other)
                    break
                low[node] = min(low[node], reached)
            else:
                path.pop()
                if low[node] < depth:
                    low[path[-1][0]] = min(low[path[-1][0]], low[node])
                    continue
                number = node if len(stack) > depth + 1 else ACYCLIC
                while len(stack) > depth:
                    member = stack.pop()
                    low[member], component[member] = closed, number
                    finished.append(member)
    return finished, component
