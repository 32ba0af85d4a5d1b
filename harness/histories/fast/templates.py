"""What the holes of a skeleton are. The general parser reads it with a marker in each hole."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import TypeAlias

from harness.core.values import Record, Value
from harness.histories.fast import require
from harness.histories.fast.holes import FLOAT, HOLE, INTEGER, LIST, TEXT
from harness.histories.fast.syntaxes import Syntax

_MARK = "731592648"
"""The first digits of all markers."""
_SPELLINGS = {FLOAT: "{}.5", TEXT: '"{}"'}
_OTHER_SET = re.compile(r"#\{(?!(?:\x01(?:(?:,| |, )\x01)*|\x04)?\})")
"""Matches the beginning of a set whose members were not sorted when they were cut out."""
_UNSORTED = f":unsorted{_MARK}"
_LABELS = ("f", "error", "node")


@dataclass(frozen=True, slots=True)
class Hole:
    """A hole, with its place among those of its skeleton."""

    kind: int
    slot: int


@dataclass(frozen=True, slots=True)
class Opaque:
    """A value that cannot be put together from its holes, such as a map."""

    parts: tuple[Pattern, ...] = ()


Pattern: TypeAlias = "Value | Hole | Opaque | tuple[Pattern, ...]"
"""A value with holes."""


class Kind(IntEnum):
    """The kinds of lines. The first four are events of clients."""

    INVOKE, OK, FAIL, INFO, NEMESIS, COMMENT, BLANK = range(7)


_TYPES: Mapping[Pattern, Kind] = {
    colon + it.name.lower(): it for it in Kind if it < Kind.NEMESIS for colon in ("", ":")
}


@dataclass(frozen=True, slots=True)
class Template:
    """The lines with one skeleton.

    Attributes:
        holes: all holes, in order.
        fields: the pattern of each field.
        exact: the holes whose content is a part of an operation's form, such as those in an error.
    """

    skeleton: bytes
    holes: Sequence[Hole]
    kind: Kind
    fields: Mapping[str, Pattern] = field(default_factory=dict)
    exact: Sequence[Hole] = ()


def holes_of(skeleton: bytes) -> list[Hole]:
    """The holes of a skeleton."""
    return [Hole(ord(kind), slot) for slot, kind in enumerate(HOLE.findall(skeleton))]


def filled(skeleton: bytes, contents: Iterable[str]) -> str:
    """A skeleton with a text in each hole."""
    first, *parts = (it.decode() for it in HOLE.split(skeleton))
    return first + "".join(content + part for content, part in zip(contents, parts, strict=True))


def parts_of(pattern: Pattern) -> Iterator[Pattern]:
    """A pattern and everything within it."""
    yield pattern
    inner = pattern.parts if isinstance(pattern, Opaque) else pattern
    for part in inner if isinstance(inner, tuple) else ():
        yield from parts_of(part)


def holes_in(pattern: Pattern) -> list[Hole]:
    """The holes within a pattern."""
    return [it for it in parts_of(pattern) if isinstance(it, Hole)]


class Marked:
    """A skeleton with markers. ``text`` is for the general parser."""

    def __init__(self, skeleton: bytes) -> None:
        self.holes = holes_of(skeleton)
        # They have the same length and ascend, so the parser keeps their order in a set.
        markers = [f"{_MARK}{it.slot:06}" for it in self.holes]
        require(len(markers) < 10**6, "a line with too many values")
        self._holes = dict(zip(markers, self.holes, strict=True))
        if b"#{" in skeleton:
            skeleton = _OTHER_SET.sub(f"#{{{_UNSORTED} ", skeleton.decode()).encode()
        spelled = (_SPELLINGS.get(it.kind, "{}").format(at) for at, it in self._holes.items())
        self.text = filled(skeleton, spelled)

    def pattern(self, value: Value) -> Pattern:
        """A parsed value, with holes in place of its markers."""
        if isinstance(value, Record):
            return Opaque(tuple(map(self.pattern, value.items)))
        if isinstance(value, tuple):
            parts = tuple(map(self.pattern, value))
            match parts:
                case [Hole(kind) as only] if kind == LIST:
                    return only
            return Opaque(parts) if _UNSORTED in value else parts
        if _MARK not in (word := str(value)):
            return value
        hole = self._holes.get(word.removesuffix(".5"))
        is_whole = hole and (hole.kind == TEXT) == isinstance(value, str)
        return hole if is_whole else Opaque()


def template_of(skeleton: bytes, syntax: Syntax) -> Template:
    """Lets the general parser read the skeleton of a line."""
    if not skeleton.strip(b" \t\r"):
        return Template(skeleton, (), Kind.BLANK)
    marked = Marked(skeleton)
    event = syntax.event(marked.text)
    if event is None:
        return Template(skeleton, marked.holes, Kind.COMMENT)
    require(not any(_MARK in name for name in event), "a name with a hole")
    fields = {name: marked.pattern(value) for name, value in event.items()}
    if fields.get("process") in ("nemesis", ":nemesis"):
        return Template(skeleton, marked.holes, Kind.NEMESIS, fields)
    require(fields.get("type") in _TYPES, "an unusual type")
    found = {hole for pattern in fields.values() for hole in holes_in(pattern)}
    # These are in free text or in a comment. Only integers and texts keep their spelling.
    loose = [it for it in marked.holes if it not in found]
    require(all(it.kind in (INTEGER, TEXT) for it in loose), "a value in free text")
    require(not loose or b"#{" not in skeleton, "a set in free text")
    labels = holes_in(tuple(fields.get(name) for name in _LABELS))
    return Template(skeleton, marked.holes, _TYPES[fields["type"]], fields, [*labels, *loose])
