"""Tests that partitions of each shape cut the right links, for two to nine nodes."""

from __future__ import annotations

import random
from itertools import combinations
from typing import Literal

from hypothesis import given
from hypothesis import strategies as st

from harness.nemesis.network.partition import Partition, PartitionFault
from harness.nemesis.network.shapes import ONE_WAY, RANDOM, SHAPES, Cut, random_cut, random_links
from harness.nemesis.selectors import majority

SIZES = st.integers(2, 9)
SEEDS = st.integers(0, 2**32)
Way = Literal["both", "out", "in"]
WAYS: tuple[Way, ...] = ("out", "in")


def names(count: int) -> tuple[str, ...]:
    return tuple(f"n{number}" for number in range(1, count + 1))


@st.composite
def cuts(draw: st.DrawFn) -> tuple[str, tuple[str, ...], str, str, Cut]:
    """Draws a partition of any shape except the random one: (shape, nodes, way, leader, cut).

    ``way`` is the direction in which packets are dropped: ``out``, ``in`` or ``both``.
    """
    nodes = names(draw(SIZES))
    shape = draw(
        st.sampled_from([name for name in Partition().possible(len(nodes)) if name != RANDOM])
    )
    way: Way = draw(st.sampled_from(WAYS)) if shape.startswith(ONE_WAY) else "both"
    order = tuple(draw(st.permutations(nodes)))
    leader = draw(st.sampled_from(nodes))
    return (
        shape,
        nodes,
        way,
        leader,
        PartitionFault(shape=shape, order=order, way=way).resolve(nodes, leader),
    )


def received_by(cut: Cut, nodes: tuple[str, ...], node: str) -> frozenset[str]:
    """Returns the nodes whose packets reach ``node``, including ``node`` itself."""
    return frozenset(
        other for other in nodes if other == node or other not in cut.drops.get(node, frozenset())
    )


@given(cuts())
def test_two_way_cuts_are_symmetric_and_one_way_cuts_are_not(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    shape, _, _, _, cut = case
    assert cut.links
    for source, end in cut.links:
        assert source != end
        assert ((end, source) in cut.links) is (not shape.startswith(ONE_WAY))


@given(cuts())
def test_drops_fronts_and_links_are_consistent(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    _, nodes, _, _, cut = case
    by_drops = {(source, end) for end, missed in cut.drops.items() for source in missed}
    assert by_drops == cut.links
    assert all(cut.fronts)
    assert sum(map(len, cut.fronts)) == len(cut.links)
    assert cut.drops.keys() <= set(nodes)


@given(cuts())
def test_the_leader_has_a_cut_link(case: tuple[str, tuple[str, ...], str, str, Cut]) -> None:
    """If no link of the leader was cut, the partition would not affect the leader."""
    _, _, _, leader, cut = case
    assert any(leader in link for link in cut.links)


@given(cuts())
def test_sizes_of_the_sides(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    shape, nodes, _, leader, cut = case
    count, plain = len(nodes), shape.removeprefix(ONE_WAY)
    if plain == "majority-ring":
        assert sorted(cut.groups[0]) == sorted(nodes)
        return
    first, second = cut.groups
    assert first and second
    assert not set(first) & set(second)
    bridges = set(nodes) - set(first) - set(second)
    match plain:
        case "halves":
            assert len(second) - len(first) in (0, 1)
        case "one":
            assert len(first) == 1
        case "leader":
            assert first == (leader,)
        case "leader-minority":
            assert leader in first
            assert len(first) == count - majority(count) or len(first) * 2 < count
            assert len(second) >= majority(count)
        case "leader-majority":
            assert leader in first
            assert len(first) == majority(count)
        case "bridge":
            assert len(bridges) == 1
            assert leader in first
            assert abs(len(first) - len(second)) <= 1
            (bridge,) = bridges
            assert not any(bridge in link for link in cut.links)
        case _:
            raise AssertionError(f"unknown shape {shape}")
    assert plain == "bridge" or not bridges


@given(cuts())
def test_two_sides_are_cut_completely(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    shape, nodes, way, _, cut = case
    if shape.endswith("majority-ring"):
        return
    first, second = map(frozenset, cut.groups)
    bridges = frozenset(nodes) - first - second
    for node in nodes:
        if node in bridges:
            expected = frozenset(nodes)
        elif node in first:
            expected = first | bridges | (second if way == "out" else frozenset())
        else:
            expected = second | bridges | (first if way == "in" else frozenset())
        assert received_by(cut, nodes, node) == expected


@given(cuts())
def test_in_a_ring_every_node_receives_from_another_majority(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    shape, nodes, _, _, cut = case
    if not shape.endswith("majority-ring"):
        return
    received = [received_by(cut, nodes, node) for node in nodes]
    assert all(majority(len(nodes)) <= len(some) < len(nodes) for some in received)
    assert all(one != two for one, two in combinations(received, 2))


@given(SIZES, SEEDS)
def test_random_links_include_every_node(count: int, seed: int) -> None:
    nodes = names(count)
    links = random_links(random.Random(seed), nodes)
    assert len(set(links)) == len(links)
    assert all(source in nodes and end in nodes and source != end for source, end in links)
    assert {node for link in links for node in link} == set(nodes)
    assert random_cut(nodes, links).links == set(links)


@given(cuts())
def test_words_name_all_nodes_and_the_leader(
    case: tuple[str, tuple[str, ...], str, str, Cut],
) -> None:
    _, nodes, _, leader, cut = case
    words = cut.words(leader)
    assert words.endswith(f"leader was {leader})")
    assert all(node in words for node in nodes)
    assert "leader" not in cut.words(None)


def test_every_shape_is_a_variant() -> None:
    nemesis = Partition()
    assert set(nemesis.variants) >= set(SHAPES)
    assert {*nemesis.possible(9), "all"} == set(SHAPES)
    assert nemesis.possible(1) == []
    assert "majority-ring" not in nemesis.possible(3)
    assert "one-way-majority-ring" in nemesis.possible(3)
    assert {name for name, shape in SHAPES.items() if shape.every_second} == {
        f"{way}{name}"
        for way in ("", ONE_WAY)
        for name in ("leader", "leader-minority", "leader-majority")
    }
