"""Reads EDN, the notation of Clojure's data.

The reader knows every element of https://github.com/edn-format/edn, and also Clojure's regular
expressions and ratios. It drops tags and keeps their values, so ``#jepsen.history.Op{…}`` is the
map.

In the values of operations, some EDN types are represented by other types:

========================== ==============================================================
keyword                    a text that begins with its colon
character                  a text that begins with its backslash
ratio, regular expression  the text in the file
set                        a list of its elements. Equal sets give equal lists
========================== ==============================================================
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import islice
from operator import itemgetter
from typing import Any, TypeAlias

from harness.core.errors import FormatError
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP
from harness.core.values import Record, Value, freeze, show, thaw
from harness.histories.source import Text

Form: TypeAlias = "Value | dict[Value, Value]"
"""A value, or the map of an event at the top level."""


_TOKEN = re.compile(
    "|".join(
        (
            r"""[^\s,\[\](){}";#\\][^\s,\[\](){}";]*+""",  # a keyword, a number or a symbol
            r"#?\{|[\[(\])}]",
            r'#?"(?:[^"\\]|\\.)*+(?:"|\\?\Z)',  # a string or a regular expression, perhaps cut off
            r";[^\n]*+",
            r"""\\(?:\S[^\s,\[\](){}";]*+)?""",  # a character
            r"#_|#<[^>\n]*+>",  # #<…>: what old Clojure prints for objects without a notation
            r"""#(?:[^\s,\[\](){}";_<][^\s,\[\](){}";]*+)?""",  # a tag, ##Inf, #'a-variable
        )
    ),
    re.DOTALL,
)
"""A token. Blanks and commas separate tokens."""
_PLAIN = r"""(?:[^\s,\[\](){}";#\\]++|"[^"\\]*+")"""
# Repeated groups are atomic, because Python 3.11.2 otherwise keeps a part of a failed repetition.
_VECTOR = rf"(?:{_PLAIN}|\[(?>[\s,]|{_PLAIN})*+\])"
_VALUE = rf"(?:{_PLAIN}|\[(?>[\s,]|{_VECTOR})*+\])"
_PAIR = re.compile(rf"(:[\w?-]++)[\s,]++({_VALUE})")
_USUAL = re.compile(
    rf"[\s,]*+(?:#[a-z][\w.]*+)?\{{((?>:[\w?-]++[\s,]++{_VALUE}[\s,]*+)++)\}}", re.IGNORECASE
)
"""Matches an event in the usual form, which can be read faster than others.

The usual form is a map whose keys are keywords. Its values are atoms, vectors, or vectors of
vectors.
"""
_WHOLE = re.compile(r"(?:[\s,]+|;[^\n]*)*+([\[(])(?:[\s,]+|;[^\n]*)*+(?=[\[({#\])]|\Z)")
"""Matches the opening bracket around all events, if there is one.

It does not match the bracket of a vector that begins with a plain value, because such a vector is a
single event.
"""
_CLOSES = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_WORDS: dict[str, Value] = {"nil": None, "true": True, "false": False}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_NUMBER = re.compile(r"[+-]?\d")
_INTEGER = re.compile(r"([+-]?\d+)N?")
_HEX = re.compile(r"[+-]?0x[0-9a-fA-F]+")
_FLOAT = re.compile(r"([+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?)M?")
_NATURALS = re.compile(r"\[(?>[0-9]{1,18}+(?: |(?=\])))*+\]")
_RATIO = re.compile(r"[+-]?\d+/\d+")


class _Mark(str):
    """A token that is not a value: a bracket, ``#_``, a comment or a tag."""

    __slots__ = ()


_NOTHING, _DISCARD = _Mark("a comment, or a tag"), _Mark("#_")
_MARKS: dict[str, Value] = {token: _Mark(token) for token in (*_CLOSES, *_CLOSES.values())}
_MARKS["#_"] = _DISCARD


class _Values(dict[str, Value]):
    """A cache of the value of each token. It saves time, because histories repeat the same tokens.

    Raises:
        ValueError: the token is not EDN.
    """

    def __missing__(self, token: str) -> Value:
        if token[0] == "[":
            self[token] = vector = self._vector(token)
            return vector
        value = int(token) if token.isdecimal() and len(token) < 19 else _meaning(token)
        if len(token) < 4 or not token.isdecimal():
            self[token] = value
        return value

    def _vector(self, text: str) -> Value:
        if _NATURALS.fullmatch(text):
            return tuple(map(int, text[1:-1].split()))
        around: list[list[Value]] = [[]]
        for token in _TOKEN.findall(text):
            if token == "[":
                around.append([])
            elif token == "]":
                items = tuple(around.pop())
                around[-1].append(items)
            else:
                around[-1].append(self[token])
        return around[0][0]


class _CutOff(Exception):
    """Raised if the text ends in the middle of a value."""


class Forms:
    """Reads the forms (values) at the top level of a text, each with its offset.

    If the whole text is one ``[…]`` or ``(…)`` that contains maps or vectors, the outer brackets
    are ignored, and each element is a form. If the text is cut off, all complete forms are read,
    and ``cut`` is the offset of the incomplete one.

    The forms can be iterated only once. The iteration raises a :class:`FormatError` if the text is
    not EDN.
    """

    def __init__(self, text: Text, start: int = 0) -> None:
        self.cut: int | None = None
        self._text = text
        self._at = self._next = 0
        """The offsets where the last form began and ended."""
        self._values = _Values(_MARKS)
        whole = _WHOLE.match(text.content, start)
        self._end = _CLOSES[whole[1]] if whole else None
        self._next = whole.end() if whole else start
        self._tokens = _TOKEN.finditer(text.content, self._next)

    def __iter__(self) -> Iterator[tuple[int, Form]]:
        try:
            while True:
                yield from self._usual()
                self._tokens = _TOKEN.finditer(self._text.content, self._next)
                form = next(self._forms(self._end, 0), _NOTHING)
                if form is _NOTHING:
                    break
                yield self._at, form
        except _CutOff:
            if self.cut is None:
                self.cut = len(self._text.content)
        for found in self._tokens:
            if self._values[found[0]] is not _NOTHING:
                raise self._text.error(found.start(), f"expected the end, found {found[0][:40]}")

    def _usual(self) -> Iterator[tuple[int, Form]]:
        """The events up to the first one that does not match :data:`_USUAL`.

        This is several times as fast as :meth:`_forms`.
        """
        values, content = self._values, self._text.content
        while event := _USUAL.match(content, self._next):
            found = _PAIR.findall(event[1])
            try:
                form = {values[name]: values[value] for name, value in found}
            except ValueError:
                return
            if len(form) < len(found):
                return
            yield event.start(1) - 1, form
            self._next = event.end()

    def _forms(self, closing: str | None, depth: int) -> Iterator[Form]:
        """The forms up to the ``closing`` bracket, or up to the end of the text."""
        values, discarded = self._values, 0
        for found in self._tokens:
            form: Form
            try:
                form = values[found[0]]
                if form.__class__ is _Mark:
                    if form is _NOTHING:
                        continue
                    if form is _DISCARD:
                        discarded += 1
                        continue
                    if form == closing:
                        self._next = found.end()
                        return
                    if form not in _CLOSES:
                        raise ValueError(f"expected {closing or 'a value'}, found {form}")
                    form = self._nested(found, depth + 1)
                else:
                    self._next = found.end()
            except ValueError as error:
                rest = self._text.content[found.start() :].rstrip()
                if depth and rest == found[0].rstrip() and "\n" not in rest:
                    break
                raise self._text.error(found.start(), str(error)) from None
            if discarded:
                discarded -= 1
                continue
            if not depth:
                self._at = found.start()
            yield form
        if closing is not None:
            raise _CutOff

    def _nested(self, opened: re.Match[str], depth: int) -> Form:
        """The collection that begins with an opening bracket."""
        if depth > MAX_DEPTH:
            raise self._text.error(opened.start(), TOO_DEEP)
        items: list[Any] = []
        try:
            items.extend(self._forms(_CLOSES[opened[0]], depth))
        except _CutOff:
            # If whole events follow inside this bracket, its closing bracket was lost in the middle
            # of the text. Then the text is damaged, not cut off.
            if any(isinstance(item, Record) and item.get(":type") for item in items):
                words = f"this {opened[0]} is never closed"
                raise self._text.error(opened.start(), words) from None
            self.cut = opened.start()
            raise
        match opened[0]:
            case "{":
                return pairs(items) if depth == 1 else record(pairs(items))
            case "#{":
                return as_set(items)
            case _:
                return tuple(items)


def as_set(members: Iterable[Value]) -> tuple[Value, ...]:
    """The list that stands for a set."""
    return tuple(sorted(members, key=repr))


def read_value(words: str) -> Value:
    """Reads a text that has exactly one value, such as a part of a log line.

    Raises:
        ValueError: the text has no value or several, or is not EDN.
    """
    forms = Forms(Text(f"{{:value {words}\n}}", ""))
    with suppress(FormatError):
        match [form for _, form in forms]:
            case [{":value": value, **others}] if not others:
                return value
    raise ValueError(f"expected one value, found {words[:40]!r}")


def sets_in(text: Text) -> Iterator[Form]:
    """The values that are written as sets. The text around them need not be EDN."""
    for found in re.finditer(r"#\{", text.content):
        with suppress(FormatError):
            yield from (form for _, form in islice(Forms(text, found.start()), 1))


def _meaning(token: str) -> Value:
    """Converts a token that is not a bracket to its value.

    Raises:
        ValueError: the token is not EDN, or cut off.
    """
    match token[0]:
        case '"' if len(token) > 1 and token[-1] == '"':
            return _ESCAPE.sub(_unescape, token[1:-1]) if "\\" in token else token[1:-1]
        case '"':
            raise ValueError('this " is never closed')
        case _ if token in ("#", "##", ":", "\\"):
            raise ValueError(f"expected a value, found {token!r}")
        case ";":
            return _NOTHING
        case "#":
            return token if token[1] in "\"<#'" else _NOTHING
        case "\\" | ":":
            return token
        case _ if _NUMBER.match(token):
            return _number(token)
        case _:
            return _WORDS.get(token, token)


def pairs(items: Sequence[Value]) -> dict[Value, Value]:
    """Makes a map from a list of alternating keys and values.

    Raises:
        ValueError: a value is missing, or a key is repeated.
    """
    turns = iter(items)
    found = dict(zip(turns, turns, strict=False))
    if len(found) * 2 == len(items):
        return found
    if len(items) % 2:
        raise ValueError("a map needs a value for each key: one is missing")
    names = items[::2]
    repeated = next(name for name in names if names.count(name) > 1)
    raise ValueError(f"the key {json.dumps(thaw(repeated))} is in this map twice")


def _unescape(match: re.Match[str]) -> str:
    code = match[1]
    if len(code) == 5:
        return chr(int(code[1:], 16))
    return _ESCAPES.get(code, code)


def _number(token: str) -> Value:
    """Converts a token to a number.

    Ratios, and decimals with more digits than a float has, stay texts.
    """
    if len(token) > 1000:
        raise ValueError("this number has more than 1,000 digits")
    if match := _INTEGER.fullmatch(token):
        return int(match[1])
    if match := _FLOAT.fullmatch(token):
        number = float(match[1])
        exact = token[-1] != "M" or Decimal(repr(number)) == Decimal(match[1])
        return freeze(number) if exact else match[1]
    if _HEX.fullmatch(token):
        return int(token, 16)
    if _RATIO.fullmatch(token):
        return token
    raise ValueError(f"expected a number, found {token[:40]!r}")


def record(pairs: dict[Value, Value]) -> Record:
    """Converts a map to the type that maps have in operations. Keywords keep their colon."""
    named = ((name if isinstance(name, str) else show(name), pairs[name]) for name in pairs)
    return Record(tuple(sorted(named, key=itemgetter(0))))
