"""Decides a consistency level for a set or a list that only grows, if every element was added once.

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
from typing import TypeAlias

from harness.checker.levels.cycles import short_cycle
from harness.checker.levels.precedences import precedences
from harness.checker.model import Action, common_length
from harness.checker.search.problem import Problem
from harness.core.values import Value

Elements: TypeAlias = tuple[Value, ...] | frozenset[Value]
"""The result of a read: a tuple for a list, a frozenset for a set."""


def contradiction(problem: Problem, level: str) -> Sequence[int] | None:
    """A few operations for which no legal order satisfies a level.

    Returns:
        Positions in ``problem.operations``. Empty if the history has a legal order that satisfies
        the level. None if this cannot be decided here.
    """
    model = problem.table.model
    is_list = "append" in model.functions
    there = model.init
    if not isinstance(there, tuple | frozenset) or is_list is not (there == ()):
        return None
    if is_list and model.initial_states is not None:
        return None
    adds: dict[Value, int] = {}
    reads: dict[Elements, list[int]] = {}
    twice: set[Value] = set()
    for place, cls in enumerate(problem.classes):
        match problem.table.actions[cls]:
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
    if not twice.issubset(there):
        return None
    known = {*adds, *there}
    for elements, readers in reads.items():
        if len({*elements}) < len(elements) or not known.issuperset(elements):
            return readers[:1]
    after: list[list[int]] = [[] for _ in problem.classes]
    return _read_order(after, adds, reads, there) or _cycle(after, problem, level)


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


def _cycle(after: list[list[int]], problem: Problem, level: str) -> list[int]:
    """Adds the precedences of a level. Returns the operations of a short cycle if there is one."""
    count = len(problem.classes)
    for one, other, _ in precedences(problem, level, range(count)):
        after[one].append(other)
    return [node for node in short_cycle(dict(enumerate(after))) if node < count]
