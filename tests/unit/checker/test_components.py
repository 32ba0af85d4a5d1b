"""Compares the order and the components of nearly sorted graphs with those of networkx."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pytest

from harness.checker.transactions.components import ACYCLIC, sort_graph


@pytest.mark.parametrize("wrong_edges", [0, 1, 30])
@pytest.mark.parametrize("nodes", [12, 600])
def test_a_nearly_sorted_graph_has_the_components_of_networkx(nodes, wrong_edges):
    for seed in range(10):
        rng = np.random.default_rng(seed)
        earlier = rng.integers(0, nodes - 8, 3 * nodes)
        later = earlier + rng.integers(1, 9, len(earlier))
        wrong = slice(wrong_edges)
        earlier[wrong], later[wrong] = later[wrong].copy(), earlier[wrong].copy()
        times = 100 * (np.arange(nodes) + rng.integers(0, 10, nodes))
        order, component, breakers = sort_graph(times, earlier, later)

        graph = nx.DiGraph(zip(earlier.tolist(), later.tolist(), strict=True))
        cyclic = {frozenset(it) for it in nx.strongly_connected_components(graph) if len(it) > 1}
        numbers = {*component.tolist()} - {ACYCLIC}
        assert {frozenset(np.flatnonzero(component == it).tolist()) for it in numbers} == cyclic
        assert sorted(order.tolist()) == [*range(nodes)]
        on_cycle = (component[earlier] == component[later]) & (component[earlier] != ACYCLIC)
        places = np.argsort(order)
        assert (on_cycle | (places[earlier] < places[later])).all()
        graph.remove_nodes_from(breakers.tolist())
        assert nx.is_directed_acyclic_graph(graph)
