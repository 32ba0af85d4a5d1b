"""The order between the values of a register in which every value was written once.

A *version* is the write of a value and its reads. In a legal order they are adjacent, and the write
comes first. So if two operations must keep their order, their versions must too. A compare-and-set
puts its version directly after the one that it replaced.

Each of these constraints is an edge between two versions. The level is satisfied if the edges have
no cycle, because any topological order of the versions then gives a legal order of the operations.
(For linearizability see Gibbons & Korach 1997.)

The graph explains violations, but does not decide them. Refused compare-and-sets belong to no
version, and the graph ignores reads from the future.
"""

from __future__ import annotations

from typing import NamedTuple

from harness.checker.levels.cycles import short_cycle
from harness.checker.levels.precedences import SESSION, precedences, precedes
from harness.checker.levels.store import SEES, SETS, Store
from harness.checker.model import Kind

INITIAL = -1
"""The version of the initial value."""

REPLACED, REPLACED_TWICE, AT_FIRST, UNWRITTEN = (
    "replaced",
    "replaced twice",
    "at first",
    "unwritten",
)


class Because(NamedTuple):
    """The reason why one version comes before another: two operations and how they are related.

    The operations are given by their place. ``why`` is the scope of a rule in
    :mod:`harness.checker.levels.precedences`, or a constant of this module, such as
    :data:`REPLACED`.
    """

    first: int
    then: int
    why: str


class VersionGraph(NamedTuple):
    """The versions of a register, and the edges between them.

    The number of a version is the place of its write, :data:`INITIAL` for the initial value, or
    a lower number for a value that was never written.

    Attributes:
        places: the places of the operations of each version.
        after: for each version, the versions that must come after it, each with the reason.
    """

    places: dict[int, list[int]]
    after: dict[int, dict[int, Because]]


def version_graph(store: Store, level: str) -> VersionGraph | None:  # noqa: C901
    """A graph of the order that a level requires between the versions of one register.

    Returns:
        None if a value was written twice, or if there are operations besides reads, writes and
            compare-and-set.
    """
    kinds, at, to, (initial,) = store.kinds, store.at, store.to, store.initial
    if not store.has_only_registers:
        return None
    seen = {state for state, kind in zip(at, kinds, strict=True) if kind in SEES}
    writers: dict[int, int] = {}
    for place in range(len(store)):
        if kinds[place] in SETS and to[place] in seen:
            if to[place] in writers or to[place] == initial:
                return None
            writers[to[place]] = place

    def version(state: int) -> int:
        return INITIAL if state == initial else writers.get(state, INITIAL - 1 - state)

    places = [*range(store.answered)]
    included = set(places)
    for place in places:  # grows: an unanswered write took effect if its value was observed
        source = version(at[place]) if kinds[place] in SEES else INITIAL
        if source >= 0 and source not in included:
            included.add(source)
            places.append(source)

    graph = VersionGraph({INITIAL: []}, {INITIAL: {}})
    versions: dict[int, int] = {}
    successor: dict[int, int] = {}

    def operations_of(node: int) -> list[int]:
        graph.after.setdefault(node, {})
        return graph.places.setdefault(node, [])

    def add(one: int, other: int, first: int, then: int, why: str) -> None:
        if other not in graph.after[one]:
            graph.after[one][other] = Because(first, then, why)

    for place in sorted(places):
        if kinds[place] == Kind.READ_OTHER:
            continue
        versions[place] = place if kinds[place] in SETS else version(at[place])
        operations_of(versions[place]).append(place)
        if kinds[place] not in SEES:
            continue
        source = version(at[place])
        operations_of(source)
        if source < INITIAL:
            add(source, source, place, place, UNWRITTEN)
        if kinds[place] == Kind.CAS:
            add(source, place, place, place, REPLACED)
            rival = successor.setdefault(source, place)
            if rival != place:
                add(rival, place, rival, place, REPLACED_TWICE)
                add(place, rival, rival, place, REPLACED_TWICE)

    # Node → the chain of versions that directly follow each other, and its place in this chain.
    chains: dict[int, tuple[list[int], int]] = {}
    for head in graph.after:
        if head < 0 or kinds[head] == Kind.WRITE:
            chain = [head]
            while chain[-1] in successor:
                chain.append(successor[chain[-1]])
            chains.update((node, (chain, rank)) for rank, node in enumerate(chain))
    for head in graph.after:  # a version without a chain is already part of a cycle
        if chains.setdefault(head, ([head], 0))[1] == 0 and head > INITIAL:
            add(INITIAL, head, head, head, AT_FIRST)
            add(chains[INITIAL][0][-1], head, head, head, AT_FIRST)
    for place in places:
        if kinds[place] == Kind.READ_OTHER:
            # A refused cas cannot be between two operations of the version that it expected.
            node = version(at[place])
            same = graph.places.get(node, ())
            if any(precedes(store, level, it, place) for it in same):
                for later in same:
                    if precedes(store, level, place, later):
                        add(node, node, place, later, SESSION)
    for first, then, scope in precedences(store, level, sorted(versions)):
        one, other = versions[first], versions[then]
        if one == other:
            if then == other:
                add(one, one, first, then, scope)
            continue
        (before, rank), (after, other_rank) = chains[one], chains[other]
        if before is not after or rank > other_rank:
            add(one, other, first, then, scope)
        if before is not after:
            add(before[-1], after[0], first, then, scope)
    return graph


def shortest_cycle(graph: VersionGraph) -> list[Because]:
    """The edges of the shortest cycle that was found. Empty if there is none."""
    after = graph.after
    loops = ([one] for one in after if one in after[one])
    twos = ([other, one] for one in after for other in after[one] if one in after[other])
    best = next(loops, None) or next(twos, None) or short_cycle(after)
    return [after[one][other] for one, other in zip(best, [*best[1:], *best[:1]], strict=True)]
