"""Finds the fields of events and operations in objects that call them differently.

For example, ``clientId``, ``client_id`` and ``worker`` are the process, and ``startedAt`` is the
start of an operation.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from harness.core.values import Value, freeze
from harness.histories.statuses import Status, status_of

_UNIT = re.compile(r"[num]?s|sec|(nano|milli)?seconds|nanos|micros|millis")
_MOMENT = frozenset(["time", "at", "ts", "timestamp", "t"])
_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+")

_PROCESS = (
    "process client worker thread session connection conn goroutine caller proc pid tid user p"
)
_FUNCTION = "f op operation func function fn method command cmd action"
_VALUE = "value val v argument arg args input request params arg1 delta amount by data body payload"
_RESULT = (
    "result output response returned return returnvalue ret reply answer out readvalue got "
    "gotvalue returnedvalue resultvalue outputvalue observed observedvalue actual"
)
_COMMON = {
    "key": "key k",
    "error": "error err exception reason errormessage errormsg errmsg errortype errorcode",
    "node": "node server host replica endpoint",
}
_EVENT = _COMMON | {
    "process": _PROCESS,
    "type": "type event phase stage kind",
    "f": _FUNCTION,
    "value": _VALUE,
    "result": _RESULT,
    "time": "time timestamp ts at",
    "index": "index",
}
_OPERATION = {
    "process": _PROCESS,
    "start": "start start@ begin begin@ started started@ began began@ invoke invoke@ invoked "
    "invoked@ called@ call@ request@ sent@ call",
    "end": "end end@ ended ended@ finish finish@ finished finished@ complete complete@ completed "
    "completed@ returned@ return@ response@ received@ stop stop@ done@ return",
    "f": f"{_FUNCTION} call optype opname kind type",
    "expected": "old oldvalue expected expectedvalue prevvalue from",
    "new": "new newvalue desired to arg2",
    "value": _VALUE,
    "result": _RESULT,
    "status": "status outcome type",
    "code": "statuscode httpstatus httpcode code",
    "exit": "exitcode exitstatus returncode rc errno",
    "ok": "ok success succeeded acked ack acknowledged committed acquired granted",
    "changed": "applied swapped rowsaffected affectedrows rowcount matchedcount modifiedcount",
    "timedout": "timedout timeout failed",
    "unknown": "unknown",
    "exists": "exists found",
} | _COMMON
"""The names of each field, the most usual one first.

A name is in lower case and without blanks. An ``@`` at the end stands for a word that means a time,
as in ``start_time`` and ``startedAt``. If several fields have a name, the first one gets it.
"""

_VERSIONS = (
    *("modrevision", "modifyindex", "mzxid", "version", "revision", "etag", "resourceversion"),
    *("position", "ver", "rev"),
)
"""Names of fields with a version, without capitals and punctuation. The first one is used."""
_CONDITIONS = (
    *("expectedversion", "expectedrevision", "expectedetag", "ifmatch", "ifversion", "oldversion"),
    *("prevversion", "prevrevision", "previndex", "ifmodrevision"),
)
"""Names of fields with the version that a call requires."""
_ABSENT = ("ifnonematch", "ifabsent", "ifnotexists", "nx")
"""Names of fields with ``*`` or true if the object must not exist, which is version 0."""
_UNIMPORTANT = re.compile(
    r"(latency|duration|elapsed|took|time|timestamp|ts|level|logger|of|endprocess)@?"
)
_CLOCK = _MOMENT | {"stamp", "when", "now", "date", "clock", "wall", "mono", "monotonic", "event"}
"""Words in the names of fields with the time of an event."""
_FOUND, _NOT_FOUND = ("value", "some"), ("nil", "null", "none")
"""The tags of answers that have a value, or say that there is none."""
_EXPIRY = r"ttl\w*|expires?(?:[-_]?(?:at|in|after))?|expiry|expiration|exptime|ex|px"
"""Matches the name of a field that says when a value expires."""
_EXPIRES = re.compile(rf'(?:"(?:{_EXPIRY})"\s*:|:(?:{_EXPIRY})\s)\s*"?[0.]*[1-9]', re.IGNORECASE)
"""Matches such a field with a positive number or a date, in JSON or EDN."""


class Fields:
    """The fields of an object by their usual names."""

    def __init__(self, data: Mapping[str, Any]) -> None:
        self._data, self._names = data, operation_fields([*data])
        self._numbering: tuple[tuple[str, Value], ...] = ()
        if type(number := self.get("f")) is int and dict in map(type, data.values()):
            # If a request names the function, a field like `op` only numbers the records.
            name = self._names["f"]
            rest = Fields({other: value for other, value in data.items() if other != name})
            if isinstance(rest.within("f").get("f"), str):
                self._data, self._names = rest._data, rest._names
                self._numbering = ((name, number),)

    def __contains__(self, field: str) -> bool:
        return field in self._names

    def get(self, field: str, default: Any = None) -> Any:
        """The value of a field, or the default if there is no such field."""
        return self._data[self._names[field]] if field in self._names else default

    def within(self, field: str) -> Fields:
        """The fields of the object in a field. They are empty if there is no such object."""
        inner = self.get(field)
        return Fields(inner if isinstance(inner, dict) else {})

    def answer(self, *, of_read: bool) -> Fields:
        """The fields within the result. It may be a tagged union, as Rust and TypeScript write it.

        The tag is a field, as in ``{"type": "nil"}``, or wraps the rest, as in ``{"ok": {…}}``.
        """
        inner = self.within("result")
        if len(inner._data) == 1 and isinstance(content := inner.get("ok"), dict):
            is_plain = not content or "value" in Fields(content)
            return Fields({"ok": True, **content}) if is_plain else inner
        tag = inner.get("f")
        if not isinstance(tag, str) or "status" in inner:
            return inner
        status = "ok" if tag.lower() in _FOUND else tag
        if tag.lower() in _NOT_FOUND:
            status = "ok" if of_read else "unknown"  # Redis refuses a conditional write with nil.
        # The tag may only repeat the function. And an unknown field may have the value.
        if status_of(status) in (None, Status.OTHER) or (
            status_of(status) is Status.SUCCESS and inner.others() and "value" not in inner
        ):
            return inner
        return Fields({**inner._data, "status": status})

    def versions(self) -> tuple[Any, Any]:
        """The version in these fields, and the version that the operation requires."""
        return version_fields(self._data)

    def request(self) -> Fields:
        """The fields that describe the call. They may be in an object of their own."""
        return next((it for it in map(self.within, ("value", "f")) if "f" in it), self)

    def others(self) -> tuple[tuple[str, Value], ...]:
        """The fields without a usual name, with their values."""
        return self._numbering + other_fields(self._data, event=False)


def other_fields(data: Mapping[str, Any], *, event: bool) -> tuple[tuple[str, Value], ...]:
    """The fields of an event or an operation that have no usual name, with their values."""
    names = _other_names(tuple(data), event)
    return names and tuple((name, freeze(data[name])) for name in names)


@lru_cache(maxsize=1000)
def _other_names(names: tuple[str, ...], event: bool) -> tuple[Any, ...]:
    known = {*_fields(names, event=event).values(), *version_names(names)}
    return tuple(name for name in names if name not in known)


def is_unimportant(name: str) -> bool:
    """Whether the name of a field shows that it says nothing about the data."""
    return _UNIMPORTANT.fullmatch(plain_name(name)) is not None


def names_time(name: str) -> bool:
    """Whether a name consists of words for a time and its unit, like ``t_ns`` and ``wallClock``."""
    words = [word.lower() for word in _WORD.findall(name)]
    return bool(words) and all(word in _CLOCK or _UNIT.fullmatch(word) for word in words)


def event_fields(names: Sequence[str]) -> Mapping[str, str]:
    """The usual name of each field of an event → its name in the file."""
    return _fields(tuple(names), event=True)


@lru_cache(maxsize=1000)
def unusual_fields(names: tuple[str, ...]) -> Mapping[str, str]:
    """Like :func:`event_fields`, but without the fields that have their usual names."""
    return {usual: name for usual, name in event_fields(names).items() if usual != name}


def operation_fields(names: Sequence[str]) -> Mapping[str, str]:
    """The usual name of each field of an operation → its name in the file."""
    return _fields(tuple(names), event=False)


@lru_cache(maxsize=1000)
def _fields(names: tuple[str, ...], *, event: bool) -> Mapping[str, str]:
    left: dict[str, str] = {}
    for name in names:
        left.setdefault(plain_name(name), name)
    found: dict[str, str] = {}
    for field, aliases in (_EVENT if event else _OPERATION).items():
        alias = next((alias for alias in aliases.split() if alias in left), None)
        if alias is not None:
            found[field] = left.pop(alias)
    return found


def plain_name(name: str) -> str:
    """The form of a name in :data:`_OPERATION`: ``client`` for ``Client ID`` and ``clientId``."""
    words = [word.lower() for word in _WORD.findall(name)]
    words = [word for word in words if not _UNIT.fullmatch(word)] or words
    if len(words) > 1:
        words = [word for word in words if word != "id"]
    moment = len(words) > 1 and not _MOMENT.isdisjoint(words)
    kept = [word for word in words if not (moment and word in _MOMENT)]
    return "".join(kept) + "@" * moment


@lru_cache(maxsize=1000)
def version_names(names: tuple[object, ...]) -> tuple[str | None, ...]:
    """The names of the first fields in :data:`_VERSIONS`, :data:`_CONDITIONS` and :data:`_ABSENT`.

    None if there is none.
    """
    plain = {re.sub(r"[\W_]", "", name).lower(): name for name in names if isinstance(name, str)}
    groups = (_VERSIONS, _CONDITIONS, _ABSENT)
    return tuple(next((plain[name] for name in it if name in plain), None) for it in groups)


def version_fields(event: Mapping[Any, Any]) -> tuple[Any, Any]:
    """The version in the fields of an event or of a map, and the version that it requires."""
    version, condition, absent = names = version_names(tuple(event))
    if names == (None, None, None):  # This condition only saves time.
        return None, None
    required = None if condition is None else event[condition]
    if absent is not None and event[absent] in ("*", True):
        required = 0
    return None if version is None else event[version], required


def may_expire(names: Iterable[str], content: str) -> bool:
    """Whether one of these fields, or a field in a text, may say when a value expires."""
    named = any(re.fullmatch(_EXPIRY, it.lower()) for it in names)
    # Looking for the beginnings of the names is much faster than the regular expression.
    lower = content.lower()
    likely = any(mark + it in lower for mark in '":' for it in ("ttl", "ex", "px"))
    return named or (likely and bool(_EXPIRES.search(content)))
