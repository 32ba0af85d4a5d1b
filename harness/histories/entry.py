"""An event of another tool's history file, before it is interpreted."""

from __future__ import annotations

from functools import lru_cache

from harness.core.record import record
from harness.core.values import Value


@record
class Entry:
    """An event as it is in the file, whatever the file's syntax.

    :func:`harness.histories.assemble.assemble` converts entries to operations.

    Attributes:
        at: the offset in the text where the event begins. Errors name its line and column.
        process: a number, or a name (a keyword without its colon).
        type: ``invoke``, ``ok``, ``fail`` or ``info``.
        f: the name of the function, without a colon.
        value: the argument or the result. A keyword is a text that begins with its colon, so that
            ``:a`` is not ``"a"``.
        key: the key of the object that the event is about, if the file has a separate field for it.
        time: nanoseconds since an arbitrary instant. None if the file has no time.
        index: the number that the file gives to the event. None if it gives none.
        error: the reason of a failure in any form, such as a word or a list with a word in it.
        node: the node that the client talked to.
        version: the version, revision or etag of the object, if the file has a separate field for
            it.
        condition: the version that a call requires, if the name of its field says so, as in
            ``if_match``.
        others: the names and values of the fields whose meaning is unknown.
    """

    at: int
    process: int | str
    type: str
    f: str
    value: Value = None
    key: Value = None
    time: int | None = None
    index: int | None = None
    error: Value = None
    node: str | None = None
    version: Value = None
    condition: Value = None
    others: tuple[tuple[str, Value], ...] = ()

    def numbered(self, index: int | None, time: int | None) -> Entry:
        """A copy of the event with another index and time.

        This is faster than ``dataclasses.replace``.
        """
        at, process, type, f, value = self.at, self.process, self.type, self.f, self.value
        rest = self.error, self.node, self.version, self.condition, self.others
        return Entry(at, process, type, f, value, self.key, time, index, *rest)

    def with_value(self, value: Value) -> Entry:
        """A copy of the event with another value. This is faster than ``dataclasses.replace``."""
        rest = self.error, self.node, self.version, self.condition, self.others
        at, process, type, f = self.at, self.process, self.type, self.f
        return Entry(at, process, type, f, value, self.key, self.time, self.index, *rest)


@lru_cache(maxsize=10_000)
def process_of(data: object) -> int | str | None:
    """Converts the process of an event to a number or a name. None if it is neither.

    A number may be written as a text or with a decimal point.
    """
    match data:
        case int():
            return data
        case float() if data.is_integer():
            return int(data)
        case str() if data.isdecimal() and len(data) < 19:
            return int(data)
        case str():
            return data.removeprefix(":") or None
        case _:
            return None
