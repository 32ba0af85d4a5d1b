"""Completes the steps of a search to a legal order."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from harness.checker.search.effects import NONE, QUERY, READ, WRITE, Effects
from harness.checker.search.moves import Trail
from harness.checker.search.windows import Numbered
from harness.columns.arrays import Flags, Numbers, sorted_places
from harness.columns.lazy import np


class Periods(NamedTuple):
    """The states in the legal orders of some objects. A state lasts until the next one begins.

    Attributes:
        begins: the position of the event just before which the state began.
        operations: the place of the operation that led to the state. ``NONE`` for an initial one.
    """

    begins: Numbers
    operations: Numbers
    states: Numbers


def periods_of(history: Numbered, trails: Mapping[int, Trail]) -> Periods:
    """The periods that the trails of some objects make."""
    effects, steps = history.effects, list[int]()
    for owner, trail in sorted(trails.items(), reverse=True):
        while trail is not None:
            trail, returning, operation, state = trail
            steps += (state, operation, returning)
        steps += (int(effects.initial[owner]), NONE, history.answered[owner])
    returns, operations, states = np.array(steps[::-1], np.int64).reshape(-1, 3).T
    is_initial = operations == NONE
    # An initial state begins after the last return of the object before.
    begins = np.append(NONE, history.ends)[returns + ~is_initial]
    return Periods(
        begins, np.where(is_initial, NONE, np.append(history.places, NONE)[operations]), states
    )


def legal_order(effects: Effects, periods: Periods, required: Flags) -> Numbers:
    """The places of the steps, and of the other ``required`` operations, in a legal order.

    An observer is put into a period within its interval that allows it. Any other operation without
    a step is put directly before a write during its interval, which absorbs it. Operations at the
    same place are sorted by their calls, which respects real time.
    """
    stepped = np.flatnonzero(periods.operations != NONE)
    is_open = required.copy()
    is_open[periods.operations[stepped]] = False
    observers = np.flatnonzero(is_open & (effects.kind <= QUERY))
    absorbed = np.flatnonzero(is_open & (effects.kind > QUERY))
    writes = stepped[effects.kind[periods.operations[stepped]] == WRITE]
    absorbing = writes[np.searchsorted(periods.begins[writes], effects.calls[absorbed])]
    places = np.concatenate((absorbed, periods.operations[stepped], observers))
    slots = (3 * absorbing, 3 * stepped + 1, 3 * _allowing(effects, periods, observers) + 2)
    length = effects.calls.max(initial=0) + 1
    return places[sorted_places(np.concatenate(slots) * length + effects.calls[places])]


def _allowing(effects: Effects, periods: Periods, observers: Numbers) -> Numbers:
    """For each observer, the first period from its call on that allows it."""
    found = np.searchsorted(periods.begins, effects.calls[observers]) - 1
    waiting = np.arange(len(observers))
    while len(waiting):
        places, states = observers[waiting], periods.states[found[waiting]]
        kinds = effects.kind[places]
        is_allowed = (states == effects.at[places]) == (kinds == READ)
        for at in np.flatnonzero(kinds == QUERY).tolist():
            is_allowed[at] = bool(effects.step(int(states[at]), int(effects.to[places[at]])))
        waiting = waiting[~is_allowed]
        found[waiting] += 1
    return found


def with_idle(starts: Numbers, idle_starts: Numbers) -> Numbers:
    """Merges operations that are legal at any place into a legal order, given the times of calls.

    Returns the new order, as places in ``starts`` followed by ``idle_starts``. Each operation takes
    effect as early as it can, so the result respects real time.
    """
    return sorted_places(np.append(np.maximum.accumulate(starts), idle_starts))
