"""Converts the transactions of other tools to the steps of :mod:`harness.core.transactions`.

Elle, elle-cli and adya write a transaction as a list of micro-operations, such as
``[[:r :x nil] [:append :y 3]]``. In JSON their names have no colon.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TypeGuard

from harness.core.transactions import APPEND, DELETE, INIT, INSERT, READ, SELECT, TXN, WRITE, Step
from harness.core.values import Record, Value, show
from harness.histories.entry import Entry
from harness.histories.times import EventError

NO_PROCESS = "\0"
"""The process of an event that has none in the file. :func:`with_own_processes` replaces it."""

_KINDS = {"read": READ, "write": WRITE} | {
    kind: kind for kind in (READ, WRITE, APPEND, INSERT, DELETE, SELECT)
}
_KINDS |= {f":{name}": kind for name, kind in _KINDS.items()}
"""The name of a micro-operation in a file → the kind of its step."""
_OF_LOGS = frozenset({"send", ":send", "poll", ":poll"})
"""The micro-operations of Jepsen's Kafka workload. They are recognised only to be refused."""
_WHOLE_NUMBER = re.compile(r"0|-?[1-9][0-9]{0,30}")


def is_transaction(value: Value) -> TypeGuard[tuple[Value, ...]]:
    """Whether a value is a list of micro-operations, such as ``[[:r :x nil] [:append :y 3]]``."""
    return isinstance(value, tuple) and bool(value) and all(map(_is_step, value))


def _is_step(item: Value) -> bool:
    match item:
        case (str(name), _, _) if name in _KINDS or name.startswith(":"):
            return True
        case (str(name), _) if _KINDS.get(name) in (DELETE, READ, SELECT):
            return True
        case (str(name), *_):
            return name in _OF_LOGS
        case _:
            return False


def plain_step(item: Value) -> Value:
    """A micro-operation with the usual name of its kind. Any other value stays as it is."""
    match item:
        case (str(name), key, value):
            return _KINDS.get(name, name), key, value
        case (str(name), key) if _KINDS.get(name) in (READ, DELETE):
            return _KINDS[name], key, None
        case _:
            return item


class Omissions:
    """Fills in the function and the process that Elle allows the events of a file to omit."""

    def __init__(self) -> None:
        self._seen = False
        """Whether a transaction has omitted a field. Its completion may then have no steps."""

    def filled(
        self, process: int | str | None, f: str | None, value: Value
    ) -> tuple[int | str | None, str | None]:
        """The process and the function of an event that lacks one of them.

        They stay as they are if the event does not belong to a transaction.
        """
        self._seen = self._seen or is_transaction(value) or (value == () and f in (None, TXN))
        if self._seen or (f == INIT and isinstance(value, Record)):
            return NO_PROCESS if process is None else process, f or TXN
        return process, f


def has_only_completions(events: Sequence[Entry]) -> bool:
    """Whether these are transactions without their calls, which Elle allows."""
    called = any(it.type == "invoke" and it.process != "nemesis" for it in events)
    return not called and any(is_transaction(it.value) for it in events)


def with_calls(completions: Sequence[Entry]) -> Iterator[Entry]:
    """Puts a call directly before each completion. The call gets the index of the completion.

    Raises:
        EventError: a transaction that may have committed has no steps.
    """
    functions = {INIT} | {it.f for it in completions if is_transaction(it.value)}
    indexes = [it.index for it in completions if it.index is not None and it.index >= 0]
    if len({*indexes}) < len(completions):
        indexes = [*range(len(completions))]
    unused = max(indexes) + 1
    for place, (event, index) in enumerate(zip(completions, indexes, strict=True)):
        if event.f not in functions or event.process == "nemesis":
            continue
        if isinstance(event.value, tuple | Record):
            yield replace(event, type="invoke", index=index, time=2 * place)
            yield event.numbered(unused + place, 2 * place + 1)
        elif event.type != "fail":
            raise EventError(place, "this transaction has neither steps nor a call. Add its steps")


def with_own_processes(events: list[Entry], warnings: list[str]) -> list[Entry]:
    """Gives each transaction without a process a new one.

    Raises:
        EventError: such transactions overlap, so their completions cannot be told apart.
    """
    places = [place for place, event in enumerate(events) if event.process == NO_PROCESS]
    if not places:
        return events
    first = max((it.process for it in events if isinstance(it.process, int)), default=-1) + 1
    numbered = [*events]
    for count, place in enumerate(places):
        if (events[place].type == "invoke") == bool(count % 2):
            words = "without processes, each call must be followed by its completion"
            raise EventError(place, f"{words}. Add the field `process`")
        numbered[place] = replace(events[place], process=first + count // 2)
    warnings.append("transactions have no process: each counts as the only one of its client")
    return numbered


def with_plain_steps(events: list[Entry], warnings: list[str]) -> list[Entry]:
    """The events with the steps that the checkers read, if this is a history of transactions.

    Raises:
        EventError: a step is unknown or incomplete.
    """
    calls = [event for event in events if event.type == "invoke"]
    if not any(is_transaction(call.value) for call in calls):
        return events
    used = {it.f for it in calls if it.value is not None}
    used |= {it.f for it in events if it.f not in used and is_transaction(it.value)}
    if others := sorted({it.f for it in calls} - used):
        warnings.append(f"these functions have no steps and are not judged: {', '.join(others)}")
    keys = _KeysByName(calls)
    plain = []
    for place, event in enumerate(events):
        if event.f not in used:
            continue
        value, judged = event.value, event.type in ("invoke", "ok")
        try:
            if event.f == INIT and isinstance(value, Record):
                value = tuple((WRITE, *row) for row in _rows(value, keys))
            elif judged and isinstance(value, tuple):
                value = tuple([_step(item, keys) for item in value])
            elif event.type == "invoke" and value is not None:
                raise ValueError(f"expected the steps of a transaction, found {show(value):.40}")
        except ValueError as error:
            raise EventError(place, str(error)) from None
        plain.append(event.with_value(value))
    return plain


class _KeysByName(dict[str, Value]):
    """The key that a name in a map stands for.

    The names in a :class:`Record` are texts, although the steps may have numbers as keys.
    """

    def __init__(self, calls: Sequence[Entry]) -> None:
        self._calls = calls

    def __missing__(self, name: str) -> Value:
        # Most histories have no maps, so the steps are searched only when a name is needed.
        calls, self._calls = self._calls, ()
        for call in calls:
            for item in call.value if isinstance(call.value, tuple) else ():
                match item:
                    case (str(kind), key, *_) if _KINDS.get(kind) != SELECT:
                        self[key if isinstance(key, str) else show(key)] = key
        return self.setdefault(name, int(name) if _WHOLE_NUMBER.fullmatch(name) else name)


def _step(item: Value, keys: Mapping[str, Value]) -> Step:
    """Converts a micro-operation.

    Raises:
        ValueError: it is unknown or incomplete.
    """
    match item:
        case (str(name), *_) if name not in _KINDS:
            raise ValueError(
                f"no model judges transactions with {name.removeprefix(':'):.40}. "
                "The known steps are r, w, append, insert, delete and rp"
            )
        case (str(name), key, value) if (kind := _KINDS[name]) != DELETE:
            if kind == SELECT:
                return kind, _predicate(key), None if value is None else _rows(value, keys)
            return kind, key, value
        case (str(name), key) if _KINDS[name] in (READ, SELECT):
            return _step((name, key, None), keys)
        case (str(name), key, *_) if _KINDS[name] == DELETE:
            return DELETE, key, None
        case _:
            raise ValueError(f"expected a step with name, key and value, found {show(item):.40}")


def _predicate(given: Value) -> Value:
    name, *arguments = given if isinstance(given, tuple) and given else (given,)
    match "true" if name is True else str(name).removeprefix(":"), arguments:
        case "true", []:
            return ("true",)
        case "=", [value]:
            return "=", value
        case "mod", [int(modulus), int(rest)] if modulus:
            return "mod", modulus, rest
        case _:
            known = "true, [= value] or [mod modulus remainder]"
            raise ValueError(f"expected the predicate {known}, found {show(given):.40}")


def _rows(given: Value, keys: Mapping[str, Value]) -> tuple[tuple[Value, ...], ...]:
    """The pairs of key and value in a map or a list, sorted by key."""
    if isinstance(given, Record):
        given = tuple((keys[name], value) for name, value in given.items)
    listed = given if isinstance(given, tuple) else (given,)
    rows = [row for row in listed if isinstance(row, tuple) and len(row) == 2]
    if len(rows) < len(listed):
        raise ValueError(f"expected a map of keys and values, found {show(given):.40}")
    return tuple(sorted(rows, key=_key_order))


def _key_order(row: tuple[Value, ...]) -> tuple[bool, float, str]:
    key = row[0]
    return (False, key, "") if isinstance(key, int | float) else (True, 0, str(key))
