"""Cuts short pieces around a violation out of a long history of a register.

If only a few reads are wrong, the other operations have a legal order that respects real time, and
so every level. Only a *window* of this order has to be arranged again, together with the reads. If
the window satisfies a level, so does the whole history.

An *excerpt* has some operations, and all writes of the values that they read. If the excerpt
violates a level, so does the whole history.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from typing import TypeAlias, cast

from harness.checker.levels.store import SEES
from harness.checker.model import Kind, Model
from harness.checker.objects import judge_all
from harness.checker.search.limits import Budget
from harness.columns.selections import between, having, of_form
from harness.core.operations import PLAIN_READS, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.units import FOREVER
from harness.core.values import Value

LONG = 15_000
"""For a shorter history, the pieces save no time."""
NEAR = 200
"""The reads among this many operations from the culprit on may be wrong.

The window has about twice as many operations before and after them.
"""
_PER_SECOND = 500_000
"""If the search for the legal order is slower than this, the history is too hard for a window."""
_ROUNDS = 12
"""An excerpt follows a chain of compare-and-sets back by at most this many steps."""

Window: TypeAlias = tuple[Sequence[Operation], Model]
"""Operations in order of call, and the model with the state before them."""


def window(
    operations: Sequence[Operation], culprit: Operation, model: Model, limits: Limits
) -> Window | None:
    """The window around a culprit. None if the history has other violations, or needs no window."""
    is_register = model.builtin in ("register", "kv")
    if len(operations) <= LONG or not is_register or not _changes_nothing(culprit):
        return None
    later = between(operations, "start", low=culprit.start)[:NEAR]
    reads = [it for it in later if _changes_nothing(it) and it.end is not None]
    others = having(operations, "index", [it.index for it in reads], not_=True)
    budget = Budget(limits.at_most(max(1, len(others) / _PER_SECOND)))
    (found,) = judge_all(History(others), model, budget, "auto")
    if found.witness is None or found.doubtful or not reads:
        return None
    # The indexes in the order rise almost steadily. _within checks whether the place is right.
    place = bisect_left(found.witness, culprit.index)
    places = range(max(place - 2 * NEAR, 0), min(place + 3 * NEAR, len(found.witness)))
    indexes = [found.witness[it] for it in places]
    by_index = {it.index: it for it in having(others, "index", indexes)}
    order = [by_index[it] for it in indexes]
    ends = places.start == 0, places.stop == len(found.witness)
    return _within(order, *ends, reads, found.assumed or model)


def excerpt(operations: Sequence[Operation], culprit: Operation, model: Model) -> Window | None:
    """The excerpt with the operations before a culprit. None if it would not be short."""
    if len(operations) <= LONG or model.builtin != "register":
        return None
    new = [*between(operations, "start", high=culprit.start)[-NEAR:]]
    if candidates := model.initial_states:  # The excerpt may not show them.
        model = replace(model, initial_states=lambda _: candidates(operations))
    writes = of_form(operations, lambda it: not _changes_nothing(it))
    found: dict[int, Operation] = {}
    needed: set[Value] = set()
    for _ in range(_ROUNDS):
        # A refused compare-and-set may depend on any write.
        new = [it for it in new if it.outcome is not Outcome.FAIL]
        found.update((it.index, it) for it in new)
        shapes = (action and model.shape(action) for action in map(model.action, new))
        values = {cast("Value", it.at) for it in shapes if it and it.kind in SEES} - needed
        if not values:
            return sorted(found.values(), key=lambda it: (it.start, it.index)), model
        needed |= values
        sources = having(writes, "written", values)
        if len(sources) > 4 * NEAR:
            break
        new = [*sources]
    return None


def _within(
    order: list[Operation], is_first: bool, is_last: bool, reads: list[Operation], model: Model
) -> Window | None:
    """The window in a part of a legal order. The flags say whether the part has the order's ends.

    A write before the window determines its initial state. A write after it makes its final state
    irrelevant. The first write returns before the reads begin, and the second one begins after they
    have returned. The order respects real time, so no level moves a read beyond these writes.
    """
    shapes = (action and model.shape(action) for action in map(model.action, order))
    writes = {at: it.to for at, it in enumerate(shapes) if it and it.kind is Kind.WRITE}
    began, ended = reads[0].start, max(it.end or 0 for it in reads)
    before = [at for at in writes if (order[at].end or FOREVER) < began]
    after = [at for at in writes if order[at].start > ended]
    if not (before or is_first) or not (after or is_last):
        return None
    first, last = -1 if is_first else before[0], len(order) if is_last else after[-1]
    inside = sorted([*order[first + 1 : last], *reads], key=lambda it: (it.start, it.index))
    return inside, replace(model, init=writes.get(first, model.init), initial_states=None)


def _changes_nothing(operation: Operation) -> bool:
    return operation.call.f in PLAIN_READS or operation.outcome is Outcome.FAIL
