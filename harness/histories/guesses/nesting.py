"""Separates values from the keys and versions that some clients store in the same field.

With ``jepsen.independent``, the field contains ``[key value]`` instead of the value. In Jepsen's
etcd tests, the value itself is replaced by ``[version value]``. Other clients answer with a map
that contains the value, like ``{:value 3, :version 7}``. The file does not say which of these forms
it uses, but its calls show it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import TypeAlias, TypeGuard

from harness.core.operations import PLAIN_READS
from harness.core.transactions import INIT, TXN
from harness.core.values import Record, Value
from harness.histories.assemble import EventError
from harness.histories.entry import Entry
from harness.histories.field_names import version_fields
from harness.histories.guesses.outcomes import WITHOUT_ARGUMENT
from harness.histories.guesses.versions import is_pair, value_place
from harness.histories.reading import Assumption, Reading
from harness.histories.syntax.transaction_steps import is_transaction, plain_step

_TAKING = frozenset({"write", "put", "set", "add", "append", "insert", "enqueue", "cas"})
"""Functions that need an argument.

The value of a call of another function, such as ``read``, may have only a key: ``[key nil]``.
"""
_KEYLESS = {(f, "whole") for f in _TAKING}
_VALUE = (":value", "value")
_of_keys = partial(Assumption, "keyed", depends_only_on_forms=True)

_Pairs: TypeAlias = Sequence[tuple[Entry, Entry]]
_Arguments: TypeAlias = Sequence[tuple[str, Value]]
_Shapes: TypeAlias = set[tuple[str, str]]
"""Functions, each with the :func:`_shape` of one of its arguments."""


def nested_values(reading: Reading) -> Iterator[Assumption]:
    """Takes the values apart, from the outside to the inside: ``[key [version {:value 3}]]``."""
    pairs, keyed = reading.pairs, reading.keyed
    # Two balances look like a value with its version.
    bank = any(call.f == "transfer" and isinstance(call.value, Record) for call, _ in pairs)
    if keyed is False or (keyed is None and bank):
        return
    typical, shapes = pairs, _shapes(pairs)
    if keyed is None and _are_keyed(pairs, shapes):
        keyed = True
        if (asking := _asking(shapes)) - {"whole"} and "key" not in asking:
            words = "values are taken as [key value], because reads have pairs"
            yield _of_keys(f"{words} (if not: --format …:plain)")
    if keyed:
        if keyless := {f for f, shape in shapes if shape == "nothing" or (f, shape) in _KEYLESS}:
            words = f"values are [key value], but some of {', '.join(sorted(keyless))} have no key"
            yield _of_keys(f"{words}: these are judged as one more object")
        typical = [it for it in pairs if _has_key(it[0].value, it[0].f)]
        _take_keys(pairs)
        shapes = _shapes(typical)
    yield from _inner_values(pairs, [(call.f, call.value) for call, _ in typical], shapes)


def _take_keys(pairs: _Pairs) -> None:
    """Splits ``[key value]``. If a call has no value, its completion may have the key."""
    for call, end in pairs:
        key, value = None, call.value
        if _has_key(value, call.f):
            key, call.value = value[0], value[1] if len(value) == 2 else value[1:]
        elif value is None:
            key = end.value[0] if is_pair(end.value) else None
        elif call.f not in _TAKING:
            key, call.value = value, None
        if is_pair(end.value) and end.value[0] == key:
            end.value = end.value[1]
        call.key = key if call.key is None else call.key


def _inner_values(pairs: _Pairs, arguments: _Arguments, shapes: _Shapes) -> Iterator[Assumption]:
    """Takes apart what is behind the keys: steps, a pair with a version, or a map."""
    held = {shape for f, shape in shapes if f != "cas"} - {"nothing"}
    if "steps" in held:
        _take_steps(pairs)
        return
    asked = _asking(shapes) - {"nothing"}
    versioned = held == {"version"} or (held == {"version", "pair"} and asked == {"version"})
    answers = [end for _, end in pairs if end.type == "ok"]
    reads = [it.value for it in answers if it.f in PLAIN_READS]
    wrapped = _are_wrapped(arguments, answers)
    if (place := 1 if versioned else value_place(arguments, reads)) is not None:
        _take_versions(chain(*pairs) if versioned else (end for _, end in pairs), place)
        order = "version value" if place else "value version"
        yield Assumption("versioned", f"values are taken as [{order}]")
    if wrapped:
        _unwrap(pairs)
        yield Assumption("wrapped", "answers are maps: only their :value and version are judged")


def _take_steps(pairs: _Pairs) -> None:
    for event in chain(*pairs):
        # A completion keeps its function, because the answer to a write is no result.
        if event.type == "invoke" and event.f != INIT:
            event.f = TXN
        if isinstance(event.value, tuple):
            event.value = tuple(map(plain_step, event.value))


def _take_versions(events: Iterable[Entry], place: int) -> None:
    """Splits pairs of a value and a version. ``place`` is that of the value."""
    for it in events:
        if is_pair(it.value):
            it.version = it.value[1 - place] if it.version is None else it.version
            it.value = it.value[place]


def _are_wrapped(arguments: _Arguments, answers: Sequence[Entry]) -> bool:
    """Whether answers are maps with a ``:value``, and no call writes a whole document."""
    maps = (dict(value.items) for _, value in arguments if isinstance(value, Record))
    wrapped = any(_unwrapped(it.value) is not it.value for it in answers)
    return wrapped and all(len(it) == 1 or version_fields(it) != (None, None) for it in maps)


def _unwrap(pairs: _Pairs) -> None:
    for call, end in pairs:
        if call.f == "cas" and isinstance(call.value, tuple):
            call.value = tuple(map(_unwrapped, call.value))  # The client compares what it has read.
        for it in (call, end):
            if isinstance(it.value, Record):
                version, condition = version_fields(dict(it.value.items))
                it.version = version if it.version is None else it.version
                it.value = _unwrapped(it.value)
                if it is call and end.condition is None:
                    end.condition = condition


def _are_keyed(pairs: _Pairs, shapes: _Shapes) -> bool:
    """Whether values are ``[key value]``.

    Calls of functions without an argument show this. Their value is ``[key nil]`` if values have
    keys, otherwise it is nil.
    """
    if any(call.key is not None for call, _ in pairs):
        return False
    asking, giving = _asking(shapes), {shape for f, shape in shapes if f in _TAKING}
    if "key" in asking:
        return True
    if asking & {"nothing", "steps", "version"} or not giving <= {"key", "pair"}:
        return False
    reads = ((call, end) for call, end in pairs if call.f in WITHOUT_ARGUMENT and end.type == "ok")
    if "whole" in asking and {call.value == end.value for call, end in reads} == {True}:
        return False  # The client has filled in the results, such as sets of pairs.
    return bool(giving) if asking == {"whole"} else bool(asking) or ("cas", "pair") in shapes


def _shapes(pairs: _Pairs) -> _Shapes:
    return {(call.f, _shape(call.f, call.value)) for call, _ in pairs}


def _asking(shapes: _Shapes) -> set[str]:
    return {shape for f, shape in shapes if f not in _TAKING}


def _shape(f: str, value: Value) -> str:
    """The form of a call's value, as a word.

    The words are ``nothing`` for nil, ``steps`` for a transaction, ``version`` for ``[nil value]``,
    ``key`` for ``[key nil]``, ``pair`` for any other pair, such as ``[key value]``, and ``whole``
    for everything else.
    """
    if not isinstance(value, tuple):
        return "nothing" if value is None else "whole"
    if is_transaction(value):
        return "steps"
    if not _has_key(value, f):
        return "whole"
    match value:
        case (None, _):
            return "version"
        case (_, None | (None, _)) if f != "cas":
            return "key"
    return "pair"


def _has_key(value: Value, f: str) -> TypeGuard[tuple[Value, ...]]:
    """Whether a value has a key, as in ``[key value]``.

    The value of a cas with a key is ``[key [old new]]`` or ``[key old new]``.
    """
    if f == "cas" and isinstance(value, tuple) and len(value) == 3:
        return True
    return is_pair(value) and (f != "cas" or is_pair(value[1]))


def _unwrapped(value: Value) -> Value:
    if not isinstance(value, Record):
        return value
    return next((item for name, item in value.items if name in _VALUE), value)


def refuse_whole_maps(reading: Reading) -> None:
    """Raises EventError if reads return maps of several objects, which no call has written."""
    reads = (it for it in reading.events if it.type == "ok" and it.f in PLAIN_READS)
    maps = [it for it in reads if _whole_map(it.value)]
    calls = [call for call, _ in reading.pairs]
    if not maps or any(it.f == "transfer" or _whole_map(it.value) for it in calls):
        return
    # If all reads return the same map, it may be the initial value of one object.
    if len({it.f for it in calls}) > 1 or len({_whole_map(it.value) for it in maps}) > 1:
        advice = "If the map is the answer for one key, record only its value"
        raise EventError(maps[0], f"no model judges reads of several objects at once. {advice}")


def _whole_map(value: Value) -> Record | None:
    """The map in a value, if its fields are the values of several objects. Otherwise None.

    The result is None for a map with the field ``:value``, because it describes a single object.
    """
    held = value[1] if is_pair(value) else value
    return held if isinstance(held, Record) and _unwrapped(held) is held else None
