"""An event of another tool's history file."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple

from harness.core.operations import Outcome
from harness.core.values import Value
from harness.histories.field_names import Fields

TYPES = ("invoke", *(it.value for it in Outcome))
"""The types of events."""


@dataclass(slots=True)
class Entry:
    """An event of a file, whatever the file's syntax.

    The guesses change entries in place, because copies would slow down long files.

    Attributes:
        at: the offset in the text where the event begins. Errors name its line and column.
        process: a number, or a name (a keyword without its colon).
        type: ``invoke``, ``ok``, ``fail`` or ``info``.
        f: the name of the function, without a colon.
        value: the argument or the result. A keyword is a text that begins with its colon, so that
            ``:a`` is not ``"a"``.
        key: the key of the object that the event is about, if the file has a separate field for it.
        time: the time as it is in the file, or None. The guesses make a whole number of it.
        index: the number that the file gives to the event. None if it gives none.
        error: the reason of a failure in any form, such as a word or a list with a word in it.
        node: the node that the client talked to.
        version: the version, revision or etag of the object, if the file has a separate field for
            it.
        condition: the version that a call requires, if the name of its field says so, as in
            ``if_match``.
        others: the names and values of the fields whose meaning is unknown. A value may be None.
    """

    at: int
    process: int | str
    type: str
    f: str
    value: Value = None
    key: Value = None
    time: Any = None
    index: int | None = None
    error: Any = None
    node: str | None = None
    version: Value = None
    condition: Value = None
    others: tuple[tuple[str, Value], ...] = ()
    # Only the project's own format has these two. They let all formats share the assembly.
    of: None = None
    position: None = None


class Answer(NamedTuple):
    """A call whose completion states no outcome, with the fields that may show it."""

    call: Entry
    completion: Entry
    fields: Fields


class Stray(NamedTuple):
    """A record that cannot be read as an event or an operation.

    Attributes:
        has_data: whether it has a key or a value.
        error: the message if it is not a marker.
    """

    at: int
    process: int | str | None
    type: str | None
    f: str | None
    has_data: bool
    error: str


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


@lru_cache(maxsize=10_000)
def name_of(data: object) -> str | None:
    """Converts the name of a function or type to its usual form.

    ``write``, ``:write``, ``Write`` and ``WRITE`` are the same name.
    """
    if not isinstance(data, str):
        return None
    name = data.strip().removeprefix(":")
    return (name.lower() if name.isupper() or name.istitle() else name) or None
