"""Computes the effects of the operations on registers and counters from columns, for all keys.

The model is asked about one operation of each form (:mod:`harness.columns.selections`). The
others of this form have the same kind, and take their states from their own values. Most models
of registers need only be asked once for each function, outcome and error.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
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
    Flags,
    Numbers,
    grouped,
    in_order_of_appearance,
    numbers,
    order_of_groups,
)
from harness.columns.codes import ABSENT, LIMIT, as_integers, is_integer
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import Columns
from harness.core.operations import Call, Operation, Outcome
from harness.core.units import FOREVER
from harness.core.values import Value

IGNORED = -1
"""The kind of an operation that no legal order has."""


class Actions(NamedTuple):
    """What some rows do: their kinds or :data:`IGNORED`, and the codes of their states.

    The ``to`` of a counter's addition is its amount.
    """

    rows: Rows
    kind: Numbers
    at: Numbers
    to: Numbers
    initial: int

    def part(self, wanted: Flags) -> Actions:
        """The same for some of the rows."""
        rows, kind, at, to, initial = self
        return Actions(rows[wanted], kind[wanted], at[wanted], to[wanted], initial)

    def idle(self) -> Rows:
        """The rows that are legal in every state, and change nothing."""
        return self.rows[self.kind == Kind.IDLE]


class Posed(NamedTuple):
    """The effects of some rows. Their objects are the keys, in the order of their first calls.

    Attributes:
        rows: the row of each operation in ``effects``.
    """

    effects: Effects
    rows: Rows


def kinds_of(columns: Columns, model: Model) -> Numbers | None:
    """The kind of each operation, or :data:`IGNORED`. None if the model cannot read one."""
    # The monitors of these families decline results of other types.
    if model.builtin in ("list", "set") and (known := _label_shapes(columns.rows, model)):
        return numbers(it.kind for it in known)[columns.rows.column("label")]
    shapes = _shapes(columns, model)
    return None if shapes is None else _by_form(columns, [it.kind for it in shapes])


def actions_of(columns: Columns, model: Model) -> Actions | None:
    """What the operations do. None unless they are those of registers or counters."""
    rows, family = columns.rows, model.builtin
    if family in ("register", "mutex") and (actions := _by_label(rows, model)):
        return actions
    shapes = _shapes(columns, model) if family in ("register", "kv", "mutex", "counter") else None
    if shapes is None or (family != "counter" and any(it.kind == UPDATE for it in shapes)):
        return None
    at, to = _states(columns, shapes)
    kind = _by_form(columns, [it.kind for it in shapes])
    return Actions(rows, kind, at, to, _code(rows, model.init))


def pose(actions: Actions, model: Model) -> Posed | None:
    """The effects of the operations. None if a counter has other values than small integers."""
    owner, first = in_order_of_appearance(actions.rows.column("key"))
    places = np.flatnonzero(actions.kind > Kind.IDLE)
    places = places[order_of_groups(owner[places], len(first))]
    rows, owner = actions.rows[places], owner[places]
    kind, at, to = actions.kind[places], actions.at[places], actions.to[places]
    calls, ends = positions(rows.column("start"), rows.column("end"), owner)
    ends[rows.column("end") == FOREVER] = NEVER
    initial = np.full(len(first), actions.initial)
    effects = Effects(owner, calls, ends, kind, at, to, initial, _add)
    found = _of_counters(effects) if model.builtin == "counter" else _of_registers(effects)
    if found is None:
        return None
    is_kept = (found.kind > QUERY) | (ends != NEVER)
    return Posed(found, rows) if is_kept.all() else Posed(found[is_kept], rows[is_kept])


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
    if not _has_usual_ends(rows, rows.labelled(lambda it: it.outcome is Outcome.INFO)):
        return None
    try:
        return [_shape(it, model) for it in samples]
    except (ValueError, TypeError):
        return None


def _has_usual_ends(rows: Rows, is_unknown: Flags) -> bool:
    """Whether exactly the rows with a known outcome have an end, and none precedes its start."""
    ends = rows.column("end")
    return not np.count_nonzero((is_unknown != (ends == FOREVER)) | (ends < rows.column("start")))


def _label_shapes(rows: Rows, model: Model) -> Sequence[_LabelShape]:
    """The shape of each label. Empty if the model must be asked about each form."""
    known = _known_labels(model)
    shapes = [shape for it in rows.table.labels if (shape := known[it[:3]])]
    if rows.has_transactions or len(shapes) < len(rows.table.labels):
        return ()
    is_unknown = np.array([it.is_unknown for it in shapes], bool)[rows.column("label")]
    return shapes if _has_usual_ends(rows, is_unknown) else ()


def _by_label(rows: Rows, model: Model) -> Actions | None:
    """The actions, if the model treats all values alike. This is faster than finding the forms."""
    if not (shapes := _label_shapes(rows, model)):
        return None
    label = rows.column("label")
    kinds, _, is_pair, ats, tos = zip(*shapes, strict=True)
    if model.builtin == "mutex":
        at, to = (_codes(rows, states)[label] for states in (ats, tos))
    else:
        expected = rows.column("expected")
        lacks_pair = expected == ABSENT
        if np.count_nonzero(np.array(is_pair)[label] & lacks_pair):
            return None
        at, to = np.where(lacks_pair, rows.column("result"), expected), _written(rows)
    return Actions(rows, np.array(kinds)[label], at, to, _code(rows, model.init))


class _LabelShape(NamedTuple):
    """A :class:`_Shape` for all operations with one function, outcome and error."""

    kind: int
    is_unknown: bool
    is_pair: bool
    at: State
    to: State


class _KnownLabels(dict[tuple[str, Outcome, str | None], _LabelShape | None]):
    """The shapes of one model. None if it lacks the function, or treats a result of nil apart."""

    def __init__(self, model: Model) -> None:
        self._model = model

    def __missing__(self, label: tuple[str, Outcome, str | None]) -> _LabelShape | None:
        f, outcome, error = label
        if f not in self._model.functions:
            return None
        is_unknown = outcome is Outcome.INFO
        call = Call(f, None, (0, 1) if f == "cas" else ())
        examples = (
            Operation(0, 0, call, outcome, 0, None if is_unknown else 0, result, error)
            for result in ((), None)
        )
        (kind, at, to), of_nil = (_shape(it, self._model) for it in examples)
        is_pair = f == "cas" and kind != IGNORED
        shape = _LabelShape(kind, is_unknown, is_pair, at, to) if of_nil.kind == kind else None
        if len(self) < _MOST_LABELS:
            self[label] = shape
        return shape


_MOST_LABELS = 1_000
_known_labels = lru_cache(maxsize=16)(_KnownLabels)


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
    return numbers(_code(rows, it) for it in states)


def _code(rows: Rows, state: State) -> int:
    value = int(state) if isinstance(state, bool) else cast("Value", state)
    return ABSENT if state is UNSEEN else rows.table.codes.code(value)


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
