"""Decides a consistency level for sets or lists that only grow, if every element was added once.

A read comes after the additions of all elements that it returned, and before those of all others.
So the results of the reads form a chain in which each contains the one before it. The elements of a
list are added in the order in which they were read. Together with the precedences of the level,
these constraints are the edges of a graph. If the graph has no cycle, any topological order of it
is a legal order.

A node between two successive results keeps the number of edges linear.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from harness.checker.levels.cycles import short_cycle
from harness.checker.levels.precedences import precedences
from harness.checker.levels.store import Store
from harness.checker.model import Action, Model, common_length
from harness.core.values import Value

Elements: TypeAlias = tuple[Value, ...] | frozenset[Value]
"""The result of a read: a tuple for a list, a frozenset for a set."""


class Growing(NamedTuple):
    """The history of one set or list.

    Attributes:
        adds: the place of each element's addition.
        reads: the places of the reads with each result.
        there: the elements that are there at first.
    """

    adds: dict[Value, int]
    reads: dict[Elements, list[int]]
    there: Elements


def as_growing(store: Store) -> list[Growing] | None:
    """The history of each object. None unless each one only grows, by elements added once."""
    places: list[list[int]] = [[] for _ in store.problems]
    for place, number in enumerate(store.objects):
        places[number].append(place)
    found = []
    for problem, own in zip(store.problems, places, strict=True):
        if (growing := _as_growing(store, problem.table.model, own)) is None:
            return None
        found.append(growing)
    return found


def _as_growing(store: Store, model: Model, places: Sequence[int]) -> Growing | None:
    is_list = "append" in model.functions
    there = model.init
    if not isinstance(there, tuple | frozenset) or is_list is not (there == ()):
        return None
    if is_list and model.initial_states is not None:
        return None
    adds: dict[Value, int] = {}
    reads: dict[Elements, list[int]] = {}
    twice: set[Value] = set()
    for place in places:
        match store.action(place):
            case Action(f="add" | "append", value=value):
                if adds.setdefault(value, place) != place:
                    twice.add(value)
            case Action(f="read", result=None | tuple() as result):
                items = result or ()
                reads.setdefault(items if is_list else frozenset(items), []).append(place)
            case _:
                return None
    if model.initial_states is not None and reads:
        # A legal order stays legal if elements that are in every read were there from the start.
        there = frozenset.intersection(*map(frozenset, reads))
    return Growing(adds, reads, there) if twice.issubset(there) else None


def contradiction(store: Store, objects: Sequence[Growing], level: str) -> Sequence[int]:
    """A few operations for which no legal order satisfies a level. Empty if there is one."""
    after: list[list[int]] = [[] for _ in range(len(store))]
    for adds, reads, there in objects:
        known = {*adds, *there}
        for elements, readers in reads.items():
            if len({*elements}) < len(elements) or not known.issuperset(elements):
                return readers[:1]
        if places := _read_order(after, adds, reads, there):
            return places
    for one, other, _ in precedences(store, level, range(len(store))):
        after[one].append(other)
    return [node for node in short_cycle(dict(enumerate(after))) if node < len(store)]


def _read_order(
    after: list[list[int]],
    adds: dict[Value, int],
    reads: dict[Elements, list[int]],
    there: Elements,
) -> list[int]:
    """Adds the edges that the results of the reads require. ``after`` has the edges of each node.

    Returns:
        A few operations that contradict each other at every level. Empty if there are none.
    """

    def node(*before: int) -> int:
        after.append([])
        for one in before:
            after[one].append(len(after) - 1)
        return len(after) - 1

    held, readers, last = there, list[int](), node()
    for items in sorted(reads, key=len):
        new, gone = _difference(held, items)
        if gone:
            differ = (adds[value] for value in (*gone[:1], *new[:1]) if value in adds)
            return [*reads[items][:1], *readers[:1], *differ]
        added = [adds[value] for value in new]
        after[last] += added
        if isinstance(items, tuple):
            for one, other in pairwise(added):
                after[one].append(other)
        began = node(*(added or [last]))
        held, readers = items, reads[items]
        after[began] += readers
        last = node(began, *readers)
    after[last] += sorted(adds[value] for value in adds.keys() - {*held})
    return []


def _difference(held: Elements, items: Elements) -> tuple[Sequence[Value], Sequence[Value]]:
    """The elements that only the larger result has, and those that only the smaller one has.

    For lists, these are the elements after the first difference.
    """
    if isinstance(items, frozenset):
        return sorted(items.difference(held), key=repr), sorted(frozenset(held) - items, key=repr)
    old = tuple(held)
    same = len(old) if items[: len(old)] == old else common_length(old, items)
    return items[same:], old[same:]
