"""What the user says that the fields and words of a file mean, as in ``--map account=key``.

The meaning shows whether a name is that of a field, an outcome or a function.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from harness.core.errors import UsageError
from harness.core.operations import BUILT_IN
from harness.core.values import Record
from harness.histories.statuses import Status, quoted, status_of

IGNORE = "ignore"
FIELDS = (
    "process",
    "type",
    "f",
    "key",
    "value",
    "result",
    "status",
    "error",
    "start",
    "end",
    "time",
    "index",
    "node",
    "expected",
    "new",
    "version",
    "expected_version",
    IGNORE,
)
OUTCOMES = {
    "ok": Status.SUCCESS,
    "fail": Status.REFUSED,
    "info": Status.ERROR,
    "missing": Status.MISSING,
}
TYPES = ("invoke", *OUTCOMES)
_ALL = (*FIELDS, *TYPES, *sorted(BUILT_IN))
_SEPARATOR = "|".join(f"(?<=={meaning})," for meaning in _ALL)
"""Matches a comma after a meaning. A name may contain commas, if it is an error message."""


@dataclass(frozen=True)
class Meanings:
    """The meanings of some names. ``given`` maps each name to its meaning.

    Raises:
        UsageError: a meaning is unknown.
    """

    given: Mapping[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for name, meaning in self.given.items():
            if meaning not in _ALL:
                raise UsageError(
                    f"--map {name}={meaning}: Unknown meaning. A field can be {', '.join(FIELDS)}. "
                    f"A word can be {', '.join(TYPES)}, or a function such as read or write."
                )

    @staticmethod
    def parse(options: Iterable[str]) -> Meanings:
        """Reads texts like ``account=key,saved=ok``.

        Raises:
            UsageError: a text has another form.
        """
        given = {}
        for pair in (pair for option in options for pair in re.split(_SEPARATOR, option)):
            name, _, meaning = pair.rpartition("=")
            if not name:
                raise UsageError(f"--map {pair}: Expected NAME=MEANING, such as account=key.")
            given[name] = meaning
        return Meanings(given)

    def __str__(self) -> str:
        return ",".join(f"{name}={meaning}" for name, meaning in self.given.items())

    def __bool__(self) -> bool:
        return bool(self.given)

    def __or__(self, more: Mapping[str, str]) -> Meanings:
        return Meanings({**self.given, **more})

    @cached_property
    def fields(self) -> Mapping[str, str]:
        """The meaning of each field."""
        pairs = self.given.items()
        return {name.removeprefix(":"): meaning for name, meaning in pairs if meaning in FIELDS}

    @cached_property
    def _words(self) -> Mapping[str, str]:
        pairs = self.given.items()
        return {as_word(name).lower(): meaning for name, meaning in pairs if meaning not in FIELDS}

    def type_of(self, data: object) -> str | None:
        """What a type, a status or an error means, as one of :data:`TYPES`. None if not given."""
        for part in parts_of(data) if self._words else ():
            # A question shows a long word or a secret only in part, and the answer repeats that.
            for word in (as_word(part), quoted(part).strip()):
                if (meaning := self._words.get(word.lower())) in TYPES:
                    return meaning
        return None

    def status_of(self, data: object) -> Status | None:
        """What a status or an error means, according to the user or else to its words."""
        return OUTCOMES.get(self.type_of(data) or "") or status_of(data)

    def is_outcome(self, data: object) -> bool:
        """Whether a value is a word for an outcome."""
        return isinstance(data, str) and self.status_of(data) not in (None, Status.OTHER)

    def function_of(self, data: object) -> str | None:
        """The function that a word stands for. None if it is not given."""
        meaning = self._words.get(as_word(data).lower()) if self._words else None
        return meaning if meaning in BUILT_IN else None


NO_MEANINGS = Meanings()


def option(given: Mapping[str, str]) -> str:
    """The option that gives names their meanings, as a user types it."""
    return f"--map {shlex.quote(str(Meanings(given)))}"


def as_word(data: object) -> str:
    """A word or a code as text, without the colon of a keyword."""
    return str(data).strip().removeprefix(":")


def parts_of(data: Any) -> Iterable[Any]:
    """An error, and the words within it if it is a list or a map. Its numbers may be anything."""
    if data is None:
        return
    if isinstance(data, Record):
        data = dict(data.items)
    if not isinstance(data, dict | list | tuple):
        yield data
        return
    for item in data.values() if isinstance(data, dict) else data:
        yield from (part for part in parts_of(item) if isinstance(part, str))
