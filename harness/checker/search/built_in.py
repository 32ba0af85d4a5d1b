"""Computes the effects of the operations on registers and counters from columns, for all keys.

The model is asked about one operation of each form (:mod:`harness.core.history.columns`). The
others of this form have the same kind, and take their states from their own values.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple, cast

from harness.checker.model import UNSEEN, Kind, Model, State
from harness.checker.search.effects import (
    CAS,
    NEVER,
    NONE,
    QUERY,
    READ,
    READ_OTHER,
    UPDATE,
    WRITE,
    Effects,
)
from harness.checker.search.timeline import positions
from harness.columns.arrays import (
    Numbers,
    grouped,
    in_order_of_appearance,
    numbers,
    order_of_groups,
)
from harness.columns.codes import ABSENT, LIMIT, as_integers, compared, is_integer
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.core.history.columns import FOREVER, Columns
from harness.core.operations import Operation, Outcome
from harness.core.values import Value

IGNORED = -1
"""The kind of an operation that no legal order has."""


class Posed(NamedTuple):
    """The effects of some rows. Their objects are the keys, in the order of their first calls.

    Attributes:
        rows: the row of each operation in ``effects``.
        idle: the rows that are legal in every state, and change nothing.
    """

    effects: Effects
    rows: Rows
    idle: Rows


def kinds_of(columns: Columns, model: Model) -> Numbers | None:
    """The kind of each operation, or :data:`IGNORED`. None if the model cannot read one."""
    shapes = _shapes(columns, model)
    return None if shapes is None else _by_form(columns, [it.kind for it in shapes])


def pose(columns: Columns, model: Model) -> Posed | None:
    """The effects of the operations. None unless they are those of registers or counters."""
    family = model.builtin
    shapes = _shapes(columns, model) if family in ("register", "kv", "mutex", "counter") else None
    if shapes is None or (family != "counter" and any(it.kind == UPDATE for it in shapes)):
        return None
    kind = _by_form(columns, [it.kind for it in shapes])
    owner, first = in_order_of_appearance(columns.rows.column("key"))
    places = np.flatnonzero(kind > Kind.IDLE)
    places = places[order_of_groups(owner[places], len(first))]
    rows, idle = columns.rows[places], columns.rows[kind == Kind.IDLE]
    kind, owner = kind[places], owner[places]
    at, to = (it[places] for it in _states(columns, shapes))
    calls, ends = positions(rows.column("start"), rows.column("end"), owner)
    ends[rows.column("end") == FOREVER] = NEVER
    initial = np.repeat(_codes(rows, [model.init]), len(first))
    effects = Effects(owner, calls, ends, kind, at, to, initial, _add)
    found = _of_counters(effects) if family == "counter" else _of_registers(effects)
    if found is None:
        return None
    is_kept = (found.kind > QUERY) | (ends != NEVER)
    return Posed(found, rows, idle) if is_kept.all() else Posed(found[is_kept], rows[is_kept], idle)


class _Shape(NamedTuple):
    """Like ``Shape``. The ``to`` of a counter's addition is its amount."""

    kind: int
    at: State = None
    to: State = None


def _shapes(columns: Columns, model: Model) -> list[_Shape] | None:
    """The shape of the first operation of each form. None if the model cannot read an operation."""
    rows, (samples, _) = columns.rows, columns.forms()
    if rows.has_transactions or any(it.call.f not in model.functions for it in samples):
        return None
    is_unknown, ends = rows.labelled(lambda it: it.outcome is Outcome.INFO), rows.column("end")
    if (is_unknown != (ends == FOREVER)).any() or (ends < rows.column("start")).any():
        return None
    try:
        return [_shape(it, model) for it in samples]
    except (ValueError, TypeError):
        return None


def _shape(sample: Operation, model: Model) -> _Shape:
    action = model.action(sample)
    shape = None if action is None else model.shape(action)
    if action is None or shape is None:
        return _Shape(IGNORED)
    if shape.kind == UPDATE:
        return _Shape(UPDATE, to=model.traffic(action).delta)
    if shape.kind == READ and sample.call.f == "cas":  # Others of this form may change the value.
        return _Shape(CAS, shape.at, shape.at)
    if shape.kind <= QUERY and sample.end is None:
        return _Shape(IGNORED)
    return _Shape(*shape)


def _by_form(columns: Columns, values: Sequence[int]) -> Numbers:
    """For each operation, the one of some values that belongs to its form."""
    forms, count = columns.rows.table.forms
    table = np.zeros(count, np.int64)
    table[forms[columns.forms()[0].rows.places]] = values
    return table[forms[columns.rows.places]]


def _states(columns: Columns, shapes: Sequence[_Shape]) -> Iterator[Numbers]:
    """The codes of ``at``, and those of ``to``.

    They are the values of the operations, unless the model replaces them, such as "" by nil. It
    then does so for the whole form.
    """
    rows, (samples, _) = columns.rows, columns.forms()
    for given, states in (
        (_observed, [it.at for it in shapes]),
        (_written, [it.to for it in shapes]),
    ):
        codes = _codes(rows, states)
        replaced = _by_form(columns, np.where(codes == given(samples.rows), ABSENT, codes).tolist())
        yield np.where(replaced == ABSENT, given(rows), replaced)


def _observed(rows: Rows) -> Numbers:
    expected = rows.column("expected")
    return np.where(expected == ABSENT, rows.column("result"), expected)


def _written(rows: Rows) -> Numbers:
    return rows.column("written")


def _codes(rows: Rows, states: Sequence[State]) -> Numbers:
    code = rows.table.codes.code
    return compared(numbers(ABSENT if it is UNSEEN else code(cast("Value", it)) for it in states))


def _add(state: int, amount: int) -> tuple[int]:
    return (state + amount,)


def _of_counters(effects: Effects) -> Effects | None:
    """Replaces the codes by sums and amounts. None if one of them is no small whole number."""
    is_read = effects.kind == READ
    codes = np.append(np.where(is_read, effects.at, effects.to), effects.initial)
    if not is_integer(codes).all() or np.abs(codes).sum(dtype=float) > LIMIT:
        return None
    values = as_integers(codes)
    amounts = values[: len(effects)][~is_read]
    if (amounts <= 0).all():  # A counter that only falls is turned over.
        values, amounts = -values, -amounts
    own, initial = np.split(values, [len(effects)])
    rises = bool((amounts >= 0).all())
    return replace(
        effects, at=own * is_read, to=own * ~is_read, initial=initial, commutes=True, rises=rises
    )


def _of_registers(effects: Effects) -> Effects:
    """Numbers the observed values of each key. All other values become one state."""
    count, kind = len(effects), effects.kind
    kind[(kind == CAS) & (effects.at == effects.to)] = READ
    observers, changes = np.flatnonzero(kind != WRITE), np.flatnonzero(kind > QUERY)
    objects = np.arange(len(effects.initial))
    states, unseen = grouped(
        np.concatenate((effects.owner[observers], effects.owner[changes], objects)),
        np.concatenate((effects.at[observers], effects.to[changes], effects.initial)),
    )
    observed, written, initial = np.split(states, np.cumsum([len(observers), len(changes)]))
    merged = np.full(unseen, unseen)
    merged[observed] = observed
    at, to = np.full(count, NONE), np.full(count, NONE)
    at[observers], to[changes] = observed, merged[written]
    mute = None if (kind == READ_OTHER).any() else unseen
    return replace(effects, at=at, to=to, initial=initial, mute=mute)
