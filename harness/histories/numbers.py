"""Whether ``5`` and ``"5"`` are the same value (see :mod:`harness.histories.text_numbers`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.columns import steps
from harness.columns.arrays import Numbers, distinct_of
from harness.columns.codes import ABSENT, NIL, Codes, is_integer
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.table import Table
from harness.core.history.steps import READING, as_steps
from harness.core.operations import ANSWERED, History, Operation
from harness.core.transactions import READ, SELECT
from harness.core.values import Value
from harness.histories.reading import Assumption, Reading, Recorded
from harness.histories.text_numbers import Notation, converted, notation

EQUAL = Assumption(
    "text-numbers",
    'numbers were written and read in different types (5 and "5"): they count as equal',
)
_DIFFERENT = Assumption(
    "exact-numbers",
    'numbers were written and read in different types (5 and "5"): in this format they differ. '
    "If they should not, record them in one type",
)
_NEED_NUMBERS = frozenset({"increment", "inc", "acquire"})


def cells(reading: Reading) -> Iterator[Assumption]:
    """A cell of a table does not show whether 5 is a text."""
    if reading.format == "csv" and "append" not in reading.history.called():
        yield from _only_numbers(reading)


def different_keys(reading: Reading) -> Iterator[Assumption]:
    """As keys, a number and its text always stay different."""
    table = reading.table()
    is_number = is_integer(table.key)
    if is_number.any() and not is_number.all():
        keys = {*table.codes.decode(distinct_of(table.key)[0])}
        for key in sorted(it for it in keys if isinstance(it, int) and str(it) in keys)[:1]:
            yield Assumption("text-keys", f'the keys {key} and "{key}" count as different objects')


def equal_numbers(reading: Reading) -> Iterator[Assumption]:
    """Gives the results the notation of the arguments, if all results differ from it.

    They stay if values are appended to a text, because the text ``"12"`` can be two elements.
    Counters and fencing tokens are always numbers.
    """
    called = reading.history.called()
    if not _NEED_NUMBERS.isdisjoint(called):
        yield from _only_numbers(reading)
        return
    table = reading.table()
    codes, rows = table.codes, Rows(table)
    results = np.where(rows.labelled(lambda label: label.f in ANSWERED), table.result, NIL)
    wanted = _wanted(_distinct(codes, table.written), _distinct(codes, results))
    if wanted is None or ("append" in called and str in map(type, _distinct(codes, results))):
        return
    if not reading.is_home_made and reading.format != "jsonl":
        yield _DIFFERENT
    else:
        is_cas = rows.labelled(lambda label: label.f == "cas")
        equal = replace(
            table,
            expected=_converted(codes, table.expected, wanted),
            written=np.where(is_cas, _converted(codes, table.written, wanted), table.written),
            result=np.where(results == NIL, table.result, _converted(codes, results, wanted)),
        )
        reading.change_table(equal)
        yield EQUAL


def with_equal_numbers(recorded: Recorded) -> History:
    """The history of a run after :func:`equal_numbers`, with its warning."""
    reading = Reading("jsonl", recorded.history)
    assumed = [*equal_numbers(reading)]
    return replace(recorded, history=reading.history).assuming(*assumed).history


def equal_steps(reading: Reading) -> Iterator[Assumption]:
    """Does the work of :func:`equal_numbers` for the steps of transactions."""
    operations = reading.history.operations
    wanted = _wanted(*_values_of_steps(reading.table(), operations))
    if wanted is None:
        return

    def step(item: Value) -> Value:
        match item:
            case ("rp", predicate, tuple(rows)):
                return SELECT, predicate, tuple(map(step, rows))
            case (*start, value):
                return *start, converted(value, wanted)
        return item

    equal = [
        replace(it, result=tuple(map(step, it.result))) if isinstance(it.result, tuple) else it
        for it in operations
    ]
    reading.change(operations=equal)
    yield EQUAL


def _values_of_steps(
    table: Table, operations: Iterable[Operation]
) -> tuple[Iterable[Value], Iterable[Value]]:
    """What transactions have written, and what they have read."""
    if (known := table.steps) is None:
        every = (step for operation in operations for step in as_steps(operation.call.value))
        return (value for f, _, value in every if f not in READING), _answers(operations)
    is_read = known.f == steps.READ
    read = np.append(known.value[is_read], known.items)
    return _distinct(table.codes, known.value[~is_read]), _distinct(table.codes, read)


def _distinct(codes: Codes, column: Numbers) -> Iterator[Value]:
    """The different values of a column, with one whole number in place of all of them."""
    is_number = is_integer(column)
    if is_number.any():
        yield 0
    yield from codes.decode(distinct_of(column[~is_number & (column != ABSENT)])[0])


def _converted(codes: Codes, column: Numbers, wanted: Notation) -> Numbers:
    distinct, ranks = distinct_of(np.where(column == ABSENT, NIL, column))
    changed = codes.encode([converted(value, wanted) for value in codes.decode(distinct)])
    return np.where(column == ABSENT, ABSENT, changed[ranks])


def _wanted(arguments: Iterable[Value], results: Iterable[Value]) -> Notation | None:
    """The notation of all arguments, if all results have the other one."""
    given, read = _notations(arguments), _notations(results)
    if (wanted := next(given, None)) is None or (found := next(read, None)) in (None, wanted):
        return None
    return None if found in given or wanted in read else wanted


def _only_numbers(reading: Reading) -> Iterator[Assumption]:
    """Replaces all texts of numbers by the numbers."""
    table = reading.table()
    columns = (table.expected, table.written, table.result)
    if "text" in _notations(_distinct(table.codes, np.concatenate(columns))):
        expected, written, result = (_converted(table.codes, one, "number") for one in columns)
        reading.change_table(replace(table, expected=expected, written=written, result=result))
        yield EQUAL


def _answers(transactions: Iterable[Operation]) -> Iterator[Value]:
    """The lists and the values of registers that transactions have read."""
    for f, _, answer in (step for it in transactions for step in as_steps(it.result)):
        if f == READ:
            yield answer
        elif f == SELECT and isinstance(answer, tuple):
            yield from (row[1:] for row in answer if isinstance(row, tuple))


def _notations(values: Iterable[Value]) -> Iterator[Notation]:
    """The notations of the numbers in the values."""
    for value in values:
        if value.__class__ is not tuple:
            if (found := notation(value)) is not None:
                yield found
        elif {*map(type, value)} == {int}:
            yield "number"
        else:
            yield from _notations(value)
