"""Separates values from the keys and versions that some clients store in the same field.

With ``jepsen.independent``, the field contains ``[key value]`` instead of the value. In Jepsen's
etcd tests, the value itself is replaced by ``[version value]``. Other clients answer with a map
that contains the value, like ``{:value 3, :version 7}``. The file does not say which of these forms
it uses, but its calls show it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeGuard

from harness.core.values import Record, Value
from harness.histories.entry import Entry
from harness.histories.guesses.transaction_steps import is_transaction, plain_step
from harness.histories.guesses.versions import value_place, versions_in_map

_TAKING = frozenset({"write", "put", "set", "add", "append", "insert", "enqueue", "cas"})
"""Functions that need an argument.

The value of a call of another function, such as ``read``, may have only a key: ``[key nil]``.
"""
_KEYLESS = {(f, "whole") for f in _TAKING}
_VALUE = (":value", "value")


@dataclass(frozen=True, slots=True)
class Nesting:
    """What the value field of the events in a history contains.

    The first three forms can be combined, as in ``[key [version {:value 3}]]``.

    Attributes:
        keyed: there is a key before the value: ``[key value]``.
        versioned: there is a version before the value: ``[version value]``.
        wrapped: a result is a map that contains the value under ``:value``.
        transactions: values are lists of micro-operations, ``[:r key nil]`` or ``[:w key value]``.
        answered: reads return pairs of a value and a version, although calls have only the value.
            This is the place of the value: 0 or 1. Otherwise None.
    """

    keyed: bool = False
    versioned: bool = False
    wrapped: bool = False
    transactions: bool = False
    answered: int | None = None

    def argument(self, f: str, value: Value, answer: Value) -> tuple[Value, Value]:
        """The key and the argument of a call.

        If the call has no value, the key is taken from ``answer``, the value of its completion.
        """
        key: Value = None
        if self.keyed:
            if _has_key(value, f):
                key, value = value[0], _behind_key(value)
            elif value is None:
                key = answer[0] if _is_pair(answer) else None
            elif f not in _TAKING:
                key, value = value, None
        if self.wrapped and f == "cas" and isinstance(value, tuple):
            return key, tuple(map(_unwrapped, value))  # The client compares what it has read.
        return key, self._inner(value)

    def result(self, key: Value, value: Value) -> Value:
        """The result of a call on ``key``.

        ``value`` is the value of the completion, which may contain the key.
        """
        value = self._without_key(key, value)
        if self.answered is not None and _is_pair(value):
            return value[self.answered]
        return self._inner(value)

    def versions(self, key: Value, value: Value, *, called: bool = False) -> tuple[Value, Value]:
        """The version beside a value, and the version that a call requires.

        ``value`` is the value of a call on ``key`` if ``called``, otherwise that of its completion.
        """
        if not self.versioned and not self.wrapped and self.answered is None:
            return None, None
        value = self._without_key(key, value)
        if self.answered is not None:
            return (None if called or not _is_pair(value) else value[1 - self.answered]), None
        if self.versioned and _is_pair(value):
            return value[0], None
        return versions_in_map(value) if isinstance(value, Record) else (None, None)

    def _without_key(self, key: Value, value: Value) -> Value:
        return value[1] if self.keyed and _is_pair(value) and value[0] == key else value

    def _inner(self, value: Value) -> Value:
        if self.transactions and isinstance(value, tuple):
            return tuple(plain_step(step) for step in value)
        if self.versioned and _is_pair(value):
            value = value[1]
        if self.wrapped and isinstance(value, Record):
            return _unwrapped(value)
        return value


def find_nesting(
    calls: Sequence[Entry],
    answers: Sequence[Value],
    reads: Sequence[Value] = (),
    keyed: bool | None = None,
    *,
    filled: bool = False,
) -> tuple[Nesting, list[str]]:
    """Finds out what the value field of the events contains, and warns about assumptions.

    Args:
        calls: the calls.
        answers: the values of successful completions.
        reads: those of reads.
        keyed: whether values are ``[key value]``. False means plain values of any kind. None means
            that this is decided by looking at the calls.
        filled: whether the calls of reads contain the results, because the client filled them in
            later.
    """
    if keyed is False:
        return Nesting(), []
    warnings: list[str] = []
    arguments = [(call.f, call.value) for call in calls]
    shapes = {(f, _shape(f, value)) for f, value in arguments}
    if keyed is None:
        keyed = all(call.key is None for call in calls) and _are_keyed(shapes, warnings, filled)
    if keyed:
        keyless = {f for f, shape in shapes if shape == "nothing" or (f, shape) in _KEYLESS}
        if keyless:
            warnings.append(
                f"values are [key value], but some of {', '.join(sorted(keyless))} have no key: "
                "these are judged as one more object"
            )
        arguments = [(f, _behind_key(value)) for f, value in arguments if _has_key(value, f)]
        answers = [value[1] if _is_pair(value) else value for value in answers]
        reads = [value[1] if _is_pair(value) else value for value in reads]
        shapes = {(f, _shape(f, value)) for f, value in arguments}
    held = {shape for f, shape in shapes if f != "cas"} - {"nothing"}
    asked = {shape for f, shape in shapes if f not in _TAKING} - {"nothing"}
    versioned = held == {"version"} or (held == {"version", "pair"} and asked == {"version"})
    answered = None if versioned else value_place(arguments, reads)
    if versioned or answered is not None:
        order = "value version" if answered == 0 else "version value"
        warnings.append(f"values are taken as [{order}]")
    wrapped = any(_unwrapped(value) != value for value in answers) and all(
        not isinstance(value, Record)
        or len(value.items) == 1
        or versions_in_map(value) != (None, None)
        for _, value in arguments
    )
    if wrapped:
        warnings.append("answers are maps: only their :value and version are judged")
    return Nesting(keyed, versioned, wrapped, "steps" in held, answered), warnings


def _are_keyed(shapes: set[tuple[str, str]], warnings: list[str], filled: bool) -> bool:
    """Whether values are ``[key value]``.

    Calls of functions without an argument show this. Their value is ``[key nil]`` if values have
    keys, otherwise it is nil.
    """
    asking = {shape for f, shape in shapes if f not in _TAKING}
    giving = {shape for f, shape in shapes if f in _TAKING}
    if "key" in asking:
        return True
    if filled and "whole" in asking:
        return False  # a set of pairs, say
    if asking & {"nothing", "steps", "version"} or not giving <= {"key", "pair"}:
        return False
    if asking == {"whole"}:
        return bool(giving)
    if asking:
        warnings.append(
            "values are taken as [key value], because reads have pairs (if not: --format …:plain)"
        )
    return bool(asking) or ("cas", "pair") in shapes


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
    match value:
        case (None, inner) if f != "cas" or _is_pair(inner):
            return "version"
        case (_, None | (None, _)) if f != "cas":
            return "key"
        case (_, _, _) if f == "cas":
            return "pair"
        case (_, inner) if f != "cas" or _is_pair(inner):
            return "pair"
        case _:
            return "whole"


def _has_key(value: Value, f: str) -> TypeGuard[tuple[Value, ...]]:
    """Whether a value has a key, as in ``[key value]``.

    The value of a cas with a key is ``[key [old new]]`` or ``[key old new]``.
    """
    if f == "cas" and isinstance(value, tuple) and len(value) == 3:
        return True
    return _is_pair(value) and (f != "cas" or _is_pair(value[1]))


def _behind_key(value: tuple[Value, ...]) -> Value:
    return value[1] if len(value) == 2 else value[1:]


def _is_pair(value: Value) -> TypeGuard[tuple[Value, Value]]:
    return isinstance(value, tuple) and len(value) == 2


def _unwrapped(value: Value) -> Value:
    if not isinstance(value, Record):
        return value
    return next((item for name, item in value.items if name in _VALUE), value)


def first_unsupported(events: Sequence[Entry]) -> tuple[Entry, str] | None:
    """The first event that no model can judge, and a description of it for the error message.

    None if there is no such event.
    """
    calls = [event for event in events if event.type == "invoke"]
    functions = {call.f for call in calls}
    if "transfer" not in functions and all(_whole_map(call.value) is None for call in calls):
        answers = [event for event in events if event.type == "ok" and event.f in ("read", "get")]
        maps = [(event, held) for event in answers if (held := _whole_map(event.value)) is not None]
        # If all reads return the same map, it may be the initial value of one object.
        if maps and (len(functions) > 1 or len({held for _, held in maps}) > 1):
            return maps[0][0], (
                "reads of several objects at once. If the map is the "
                "answer for one key, record only its value"
            )
    return None


def _whole_map(value: Value) -> Record | None:
    """The map in a value, if its fields are the values of several objects. Otherwise None.

    The result is None for a map with the field ``:value``, because it describes a single object.
    """
    held = value[1] if _is_pair(value) else value
    return held if isinstance(held, Record) and _unwrapped(held) is held else None
