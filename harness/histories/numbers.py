"""Whether ``5`` and ``"5"`` are the same value (see :mod:`harness.histories.text_numbers`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.core.history.columns import distinct, samples
from harness.core.history.steps import READING, as_steps
from harness.core.operations import ANSWERED, Call, History, Operation
from harness.core.transactions import READ, SELECT
from harness.core.values import Value
from harness.histories.reading import Assumption, Reading, Recorded
from harness.histories.text_numbers import Notation, converted, notation, with_notation

EQUAL = Assumption(
    "text-numbers",
    'numbers were written and read in different types (5 and "5"): they count as equal',
)
_NEED_NUMBERS = frozenset({"increment", "inc", "acquire"})


def cells(reading: Reading) -> Iterator[Assumption]:
    """A cell of a table does not show whether 5 is a text."""
    if reading.format == "csv" and "append" not in reading.history.called():
        yield from _only_numbers(reading)


def different_keys(reading: Reading) -> Iterator[Assumption]:
    """As keys, a number and its text always stay different."""
    operations = reading.history.operations
    if len({type(it.call.key) for it in samples(operations)}) > 1:
        keys = {it.call.key for it in distinct(operations, "key")}
        for key in sorted(it for it in keys if isinstance(it, int) and str(it) in keys)[:1]:
            yield Assumption("text-keys", f'the keys {key} and "{key}" count as different objects')


def equal_numbers(reading: Reading) -> Iterator[Assumption]:
    """Gives the results the notation of the arguments, if all results differ from it.

    They stay if values are appended to a text, because the text ``"12"`` can be two elements.
    Counters and fencing tokens are always numbers.
    """
    operations, called = reading.history.operations, reading.history.called()
    if not _NEED_NUMBERS.isdisjoint(called):
        yield from _only_numbers(reading)
        return
    forms = samples(operations)
    results = [it.result for it in forms if it.call.f in ANSWERED]
    wanted = _wanted((_argument(it.call) for it in forms), results)
    if wanted is None or ("append" in called and str in map(type, results)):
        return
    equal = [with_notation(it, wanted) for it in operations]
    pairs = zip(operations, equal, strict=True)
    if _are_enough(reading, (old.result for old, new in pairs if old.result != new.result)):
        reading.change(operations=equal)
        yield EQUAL


def with_equal_numbers(recorded: Recorded) -> History:
    """The history of a run after :func:`equal_numbers`, with its warning."""
    reading = Reading("jsonl", history=recorded.history)
    assumed = [*equal_numbers(reading)]
    return replace(recorded, history=reading.history).assuming(*assumed).history


def equal_steps(reading: Reading) -> Iterator[Assumption]:
    """Does the work of :func:`equal_numbers` for the steps of transactions."""
    forms = samples(operations := reading.history.operations)
    changes = (it for call in forms for f, _, it in as_steps(call.call.value) if f not in READING)
    wanted = _wanted(changes, _answers(forms))
    if wanted is None or not _are_enough(reading, _answers(operations)):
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


def _wanted(arguments: Iterable[Value], results: Iterable[Value]) -> Notation | None:
    """The notation of all arguments, if all results have the other one."""
    given, read = _notations(arguments), _notations(results)
    wanted, found = next(given, None), next(read, None)
    if wanted is None or found is None or found == wanted:
        return None
    return None if found in given or wanted in read else wanted


def _are_enough(reading: Reading, results: Iterable[Value]) -> bool:
    """Whether these results show that the system converts all numbers.

    Clients in Clojure convert values on purpose, so there a single number does not show it.
    """
    different = {*filter(notation, results)}
    elements = {it for one in different if isinstance(one, tuple) for it in filter(notation, one)}
    least = 1 if reading.hand_made or reading.format == "jsonl" else 2
    return max(len(different), len(elements)) >= least


def _only_numbers(reading: Reading) -> Iterator[Assumption]:
    """Replaces all texts of numbers by the numbers."""

    def changed(it: Operation) -> Operation:
        call = replace(it.call, value=converted(it.call.value, "number"))
        return replace(it, call=call, result=converted(it.result, "number"))

    operations = reading.history.operations
    if "text" in _notations((it.call.value, it.result) for it in samples(operations)):
        reading.change(operations=[*map(changed, operations)])
        yield EQUAL


def _answers(transactions: Iterable[Operation]) -> Iterator[Value]:
    """The lists and the values of registers that transactions have read."""
    for f, _, answer in (step for it in transactions for step in as_steps(it.result)):
        if f == READ:
            yield answer
        elif f == SELECT and isinstance(answer, tuple):
            yield from (row[1:] for row in answer if isinstance(row, tuple))


def _argument(call: Call) -> Value:
    """The value that a call writes. A compare-and-set may expect a value as it was read."""
    return call.value[1:] if call.f == "cas" and isinstance(call.value, tuple) else call.value


def _notations(values: Iterable[Value]) -> Iterator[Notation]:
    """The notation of each number in the values."""
    for value in values:
        if value.__class__ is tuple:
            yield from _notations(value)
        elif (found := notation(value)) is not None:
            yield found
