"""The two kinds of files that Porcupine defines beside its operations."""

from __future__ import annotations

from harness.columns.arrays import Numbers, place_in
from harness.columns.codes import FALSE, NIL, TRUE, of_integers
from harness.columns.lazy import np
from harness.histories.meaning.calls import NO_ROW, Calls
from harness.histories.syntax.records import Records
from harness.histories.syntax.tree import first_given

_FUNCTIONS = frozenset({"get", "put", "append"})


def is_key_value_store(records: Records) -> bool:
    """Whether all events are those of Porcupine's test of a key-value store."""
    if not len(records) or not {"f", "key"} <= records.columns.keys():
        return False
    functions = {str(f).removeprefix(":") for f in records.tree.distinct(records.columns["f"])}
    return functions <= _FUNCTIONS and bool((records.columns["key"] != NIL).all())


def require_key_value_store(calls: Calls) -> None:
    """Raises FormatError unless each operation is one of this test."""
    for place in np.flatnonzero((calls.key == NIL) | ~calls.of(_FUNCTIONS.__contains__))[:1]:
        raise calls.refusal(place, "expected a get, put or append with its :key")


def has_events(records: Records) -> bool:
    """Whether the records are each a ``porcupine.Event``, as Go's ``json.Marshal`` prints it."""
    columns = records.columns
    return {"Kind", "Id", "Value"} <= columns.keys() and bool(
        np.isin(columns["Kind"], (FALSE, TRUE)).all()
    )


def joined_events(events: Records) -> Records:
    """Makes a ``porcupine.Operation`` of each call and the return with its ``Id``.

    The events have no times, so their places in the file stand for them.
    """
    columns = {**events.columns}
    is_return, ids = columns.pop("Kind") == TRUE, events.tree.frozen(columns.pop("Id"))
    calls, returns = np.flatnonzero(~is_return), np.flatnonzero(is_return)
    owners = place_in(ids[calls], ids[returns])
    for row in returns[owners < 0][:1]:
        raise events.error(
            row, f"this return has no call with the Id {events.tree.value(ids[row])}"
        )
    ends = np.full(len(calls), NO_ROW)
    ends[owners] = returns

    def answered(codes: Numbers) -> Numbers:
        return np.where(ends == NO_ROW, NIL, codes[ends])

    values = columns.pop("Value")
    joined = events.some(calls)
    joined.columns = {
        name: first_given(codes[calls], answered(codes)) for name, codes in columns.items()
    }
    joined.columns |= {
        "Input": values[calls],
        "Output": answered(values),
        "Call": of_integers(calls),
        "Return": answered(of_integers(np.arange(len(events)))),
    }
    return joined
