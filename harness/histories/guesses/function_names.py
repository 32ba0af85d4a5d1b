"""Translates other tools' names of functions, such as ``set`` and ``incr``, to those of the models.

Redis and memcached write with ``set``. Yugabyte's tests call a compare-and-set ``update``.
Maelstrom adds to a set with ``broadcast``.

``setnx`` is a ``cas`` from nil, and ``decr`` is an ``add`` of the negative number.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence, Set
from dataclasses import replace
from functools import lru_cache

from harness.core.history.columns import Columns, of_form, samples
from harness.core.operations import MISMATCH, PLAIN_READS, History, Operation, Outcome
from harness.core.values import Value
from harness.histories.guesses.fences import tokens
from harness.histories.guesses.outcomes import WITHOUT_RESULT
from harness.histories.guesses.versions import is_pair
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import is_refusal

_SYNONYMS = (
    ("write", "put", "set"),
    ("read", "get", "smembers"),
    ("cas", "compareandset", "compareandswap", "update"),
    ("increment", "inc", "incr", "incrby"),
    ("add", "broadcast", "sadd"),
    ("delete", "del"),
    ("acquire", "lock"),
    ("release", "unlock"),
    ("enqueue", "push", "lpush", "rpush"),
    ("dequeue", "pop", "lpop", "rpop"),
    ("generate", "generateid", "newid", "nextid"),
)
"""Names with the same meaning. The first one is the usual name."""
_SUBTRACTS = frozenset({"decrement", "dec", "decr", "decrby"})
"""Names of functions that subtract a number. They count as additions of the opposite number."""
_USUAL = {name: names[0] for names in _SYNONYMS for name in names}
_KNOWN = frozenset({"write", "put", "read", "get", "add", "increment", "inc"})
"""Names that the models have."""
_REPLACE = frozenset({"update", "upsert", "create"})
"""Names of functions that can mean a write."""
_OF_SETS = frozenset({"add", "read"})
"""The functions of the model of a set. Some clients add an element with ``write``."""
_OF_QUEUES = frozenset({"enqueue", "dequeue"})
"""The functions of the models of queues. Python's queues call them ``put`` and ``get``."""


@lru_cache(maxsize=1000)
def usual_name(f: str) -> str:
    """The most usual name of a function, such as ``write`` for ``put``."""
    return _USUAL.get(_plain(f), f)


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
    reading.change(operations=_all_renamed(history.operations, names))
    yield Assumption("synonyms", words)
    if "create" in names:
        yield Assumption("create", "it is not judged whether a key existed before its create")
    if "acquire" in names.values():
        yield from tokens(reading)


def _all_renamed(operations: Sequence[Operation], names: dict[str, str]) -> Sequence[Operation]:
    subtracting = {*filter(_subtracts, names)}
    amounts = (it.call.value for it in of_form(operations, lambda it: it.call.f in subtracting))
    signed = all(isinstance(it, int) and it < 0 for it in amounts)

    def renamed(it: Operation) -> Operation:
        return _renamed(it, names[it.call.f], signed=signed) if it.call.f in names else it

    if isinstance(operations, Columns) and operations.objects is None and not subtracting:
        # Usually only the names change.
        columns = Columns(operations.rows.renamed(names))
        if samples(columns) == [*map(renamed, samples(operations))]:
            return columns
    return [*map(renamed, operations)]


def _name(f: str, history: History, known: Set[str] | None) -> str:
    """The name that a model has for a function. The same name if there is no other."""
    values = (it.call.value for it in samples(history.operations) if it.call.f == f)
    if _subtracts(f) and (known is None or ("add" in known and f not in known)):
        return "add" if {*map(type, values)} <= {int, type(None)} else f
    if _plain(f) == "setnx" and (known is None or "cas" in known):
        return "cas"
    usual = "write" if _replaces(f, history) else _USUAL.get(_plain(f))
    if usual is None or f in (_KNOWN if known is None else known):
        return f
    if usual == "cas" and not all(map(is_pair, values)):
        return f
    if known is None:
        return f if _plain(f) == "set" and not _sets_what_reads_return(history) else usual
    return _in_model(usual, known) or f


def _in_model(usual: str, known: Set[str]) -> str | None:
    """The function of a model that stands for one with this usual name."""
    if known == _OF_QUEUES and usual in ("write", "read"):
        return "enqueue" if usual == "write" else "dequeue"
    if known == _OF_SETS and usual == "write":
        return "add"
    return next((name for name, it in _USUAL.items() if it == usual and name in known), None)


def _plain(f: str) -> str:
    return re.sub(r"[-_!?]", "", f).lower()


def _subtracts(f: str) -> bool:
    return _plain(f) in _SUBTRACTS


def _replaces(f: str, history: History) -> bool:
    """Whether a function replaces the value. Reads return its argument, or it has a version."""
    if _plain(f) not in _REPLACE:
        return False
    functions = history.called()
    calls = [item for item in history.operations if _plain(item.call.f) in _REPLACE]
    if any(_is_list(item.call.value) for item in calls):
        return False
    if any(item.call.f == f and item.index in history.versions for item in calls):
        return True
    if _plain(f) == "update" and any(_USUAL.get(_plain(name)) == "delete" for name in functions):
        return False  # An update of a deleted object may succeed without an effect, as in SQL.
    values = {item.call.value for item in calls} - {None}
    return any(it.call.f in PLAIN_READS and it.result in values for it in history.operations)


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


def _renamed(operation: Operation, f: str, *, signed: bool) -> Operation:
    """``signed`` means that the arguments of subtractions are negative already."""
    call, outcome = replace(operation.call, f=f), operation.outcome
    if _subtracts(operation.call.f):
        number = 1 if call.value is None else call.value
        assert isinstance(number, int)
        call = replace(call, value=number if signed else -number)
    elif _plain(operation.call.f) == "setnx":
        call = replace(call, value=(None, call.value))
    result, error = operation.result, operation.error
    if is_refusal(f, outcome.value, result, error):
        outcome, error = Outcome.FAIL, MISMATCH
    if f in WITHOUT_RESULT or result is True:
        result = None
    return replace(operation, call=call, outcome=outcome, result=result, error=error)
