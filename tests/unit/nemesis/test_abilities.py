"""Tests which majorities must serve, against models of stores that rightly refuse some."""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.checklist import LEARNT
from harness.core.walks import Tally
from harness.nemesis.walk.abilities import Abilities
from harness.nemesis.walk.learnt import Learnt
from tests.support.marks import every


class Consensus:
    """Elects with ``to_elect`` votes, and writes with ``to_write``."""

    def __init__(self, weights, to_elect, to_write):
        self.weights, self.to_elect, self.to_write, self.leader = weights, to_elect, to_write, "0"

    def votes(self, nodes):
        return sum(self.weights[int(node)] for node in nodes)

    def elects(self, nodes):
        if self.leader not in nodes and self.votes(nodes) >= self.to_elect:
            self.leader = nodes[0]
        return self.leader in nodes

    def writes(self, nodes):
        return self.elects(nodes) and self.votes(nodes) >= self.to_write


class WithWitness:
    """The last node votes, but has no data."""

    def __init__(self, size):
        self.witness = str(size - 1)
        self.leader, self.have_data = "0", {*map(str, range(size - 1))}

    def elects(self, nodes):
        if self.leader not in nodes:
            self.leader = min(self.have_data & {*nodes}, default=self.leader)
        return self.leader in nodes

    def writes(self, nodes):
        if has_leader := self.elects(nodes):
            self.have_data = {*nodes} - {self.witness}
        return has_leader


class WithStandbys(WithWitness):
    """Promotes only the standbys that the primary has recorded for its last write."""

    def __init__(self, size):
        super().__init__(size + 1)

    def elects(self, nodes):
        led = self.leader
        has_leader = super().elects(nodes)
        if self.leader != led:
            self.have_data = {self.leader}
        return has_leader


def walk(store, size, hops, earlier=None):
    """Returns the abilities, and checks that the store meets each demand on the way."""
    nodes = [*map(str, range(size))]
    majorities = [*combinations(nodes, size // 2 + 1)]
    abilities = Abilities(nodes, Learnt(earlier or {}, {}), Tally())
    for choice, ends_at_election in hops:
        present, led = majorities[choice % len(majorities)], store.leader
        tests, is_owed = abilities.tests_in(present), abilities.can_serve(present)
        abilities.note_new_links()
        if ends_at_election:
            has_served = store.elects(present)
            abilities.new_leaders = {store.leader} - {led}
        else:
            has_served = store.writes(present)
            abilities.note_tests(tests, has_served=has_served)
            if has_served:
                abilities.note_write(present)
        assert has_served or not is_owed
    return abilities


@st.composite
def stores(draw):
    size = draw(st.integers(3, 6))
    weights = draw(st.lists(st.integers(0, 3), min_size=size, max_size=size).filter(any))
    to_elect, half = draw(st.integers(1, size)), sum(weights) // 2 + 1
    flexible = Consensus([1] * size, to_elect, size + 1 - to_elect)
    kinds = [Consensus(weights, half, half), flexible, WithStandbys(size)]
    return draw(st.sampled_from([*kinds, WithWitness(size)])), size


def random_hops(rng):
    return [(rng.randrange(60), rng.random() < 0.2) for _ in range(300)]


@given(stores(), st.randoms(use_true_random=True))
def test_no_store_is_asked_for_a_write_that_it_may_refuse(store_and_size, rng):
    walk(*store_and_size, random_hops(rng))


@pytest.mark.parametrize("size", every(3, [3, 4, 5]))
@given(st.randoms(use_true_random=True))
def test_each_majority_of_a_plain_store_must_serve_also_in_later_walks(size, rng):
    store = Consensus([1] * size, size // 2 + 1, size // 2 + 1)
    hops = [hop for _ in range(4) for hop in random_hops(rng)]
    counts = {LEARNT + name: count for name, count in walk(store, size, hops).learnt.own.items()}
    later = walk(store, size, [], counts)
    assert all(map(later.can_serve, combinations(later.nodes, size // 2 + 1)))
    assert not later.can_serve(later.nodes[: size // 2])
    assert not walk(store, size + 1, [], counts).has_passed_circle
