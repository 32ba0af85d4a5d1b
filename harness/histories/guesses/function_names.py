"""Translates other tools' names of functions, such as ``set`` and ``incr``, to those of the models.

Redis and memcached write with ``set``. Yugabyte's tests call a compare-and-set ``update``.
Maelstrom adds to a set with ``broadcast``.

``setnx`` is a ``cas`` from nil, and ``decr`` is an ``add`` of the negative number.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Set
from dataclasses import replace

from harness.columns.arrays import Flags, numbers
from harness.columns.codes import FALSE, NIL, TRUE, as_integers, of_integers
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import samples
from harness.columns.table import Label, Table
from harness.core.operations import MISMATCH, PLAIN_READS, History, Outcome
from harness.core.values import Value
from harness.histories.guesses.fences import tokens
from harness.histories.names import USUAL, WITHOUT_RESULT, is_pair, plain_function, usual_name
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import is_refusal

_SUBTRACTS = frozenset({"decrement", "dec", "decr", "decrby"})
"""Names of functions that subtract a number. They count as additions of the opposite number."""
_KNOWN = frozenset({"write", "put", "read", "get", "add", "increment", "inc"})
"""Names that the models have."""
_OF_SETS = frozenset({"add", "read"})
"""The functions of the model of a set. Some clients add an element with ``write``."""
_OF_QUEUES = frozenset({"enqueue", "dequeue"})
"""The functions of the models of queues. Python's queues call them ``put`` and ``get``."""


def known_functions(reading: Reading) -> Iterator[Assumption]:
    """Renames functions that the model does not have, if their meaning is clear."""
    history, known = reading.history, reading.functions
    names = {f: name for f in history.called() if (name := _name(f, history, known)) != f}
    if not names:
        return
    words = ", ".join(
        f"{old} counts as {new}{' of the negative number' if _subtracts(old) else ''}"
        for old, new in names.items()
    )
    reading.change_table(_renamed(reading.table(), names))
    yield Assumption("synonyms", words)
    if "acquire" in names.values():
        yield from tokens(reading)


def _renamed(table: Table, names: Mapping[str, str]) -> Table:
    """The operations as if their functions had had these names in the file."""

    def of(wanted: Callable[[str, str], object]) -> Flags:
        return Rows(table).labelled(
            lambda label: label.f in names and wanted(label.f, names[label.f])
        )

    def renamed(label: Label, answer: Value) -> Label:
        if label.f not in names:
            return label
        label = label._replace(f=names[label.f])
        is_refused = is_refusal(label.f, label.outcome.value, answer, label.error)
        return label._replace(outcome=Outcome.FAIL, error=MISMATCH) if is_refused else label

    labels = [renamed(label, answer) for answer in (None, False) for label in table.labels]
    places = {label: place for place, label in enumerate(dict.fromkeys(labels))}
    label = numbers(map(places.__getitem__, labels))[
        table.label + len(table.labels) * (table.result == FALSE)
    ]
    expected, written = table.expected.copy(), table.written.copy()
    subtracts = of(lambda old, _: _subtracts(old))
    amounts = np.where(written[subtracts] == NIL, 1, as_integers(written[subtracts]))
    written[subtracts] = of_integers(amounts if (amounts < 0).all() else -amounts)
    creates = of(lambda old, _: plain_function(old) == "setnx")
    expected[creates] = NIL
    swaps = of(lambda _, new: new == "cas") & ~creates
    expected[swaps], written[swaps] = table.codes.lists(written[swaps])[1].reshape(-1, 2).T
    has_none = of(lambda _, new: new in WITHOUT_RESULT) | (
        of(lambda *_: True) & (table.result == TRUE)
    )
    result = np.where(has_none, NIL, table.result)
    return replace(
        table, labels=[*places], label=label, expected=expected, written=written, result=result
    )


def _name(f: str, history: History, known: Set[str] | None) -> str:
    """The name that a model has for a function. The same name if there is no other."""
    values = (it.call.value for it in samples(history.operations) if it.call.f == f)
    if _subtracts(f) and (known is None or ("add" in known and f not in known)):
        return "add" if {*map(type, values)} <= {int, type(None)} else f
    if plain_function(f) == "setnx" and (known is None or "cas" in known):
        return "cas"
    usual = USUAL.get(plain_function(f))
    if usual is None or f in (_KNOWN if known is None else known):
        return f
    if usual == "cas" and not all(map(is_pair, values)):
        return f
    if known is None:
        return f if plain_function(f) == "set" and not _sets_what_reads_return(history) else usual
    return _in_model(usual, known) or f


def _in_model(usual: str, known: Set[str]) -> str | None:
    """The function of a model that stands for one with this usual name."""
    if known == _OF_QUEUES and usual in ("write", "read"):
        return "enqueue" if usual == "write" else "dequeue"
    if known == _OF_SETS and usual == "write":
        return "add"
    return next((name for name, it in USUAL.items() if it == usual and name in known), None)


def _subtracts(f: str) -> bool:
    return plain_function(f) in _SUBTRACTS


def _sets_what_reads_return(history: History) -> bool:
    """Whether ``set`` replaces the value that reads return.

    It may also be another function, such as adding an element to a set, or setting a bit.
    """
    operations = samples(history.operations)
    reads = [item.result for item in operations if item.call.f in PLAIN_READS]
    values = (item.call.value for item in operations if item.call.f == "set")
    counts = any(usual_name(f) == "increment" or _subtracts(f) for f in history.called())
    return (counts or bool(reads)) and (any(map(_is_list, values)) or not any(map(_is_list, reads)))


def _is_list(value: Value) -> bool:
    return isinstance(value, tuple)
