"""Reads EDN, the notation of Clojure's data, in which Jepsen, Knossos and Elle write histories.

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

import re
from collections.abc import Sequence
from decimal import Decimal
from itertools import compress, islice, repeat
from typing import NamedTuple

from harness.columns.arrays import Flags, Numbers, numbers, order_of_groups, spread
from harness.columns.codes import ABSENT, is_integer
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP
from harness.core.values import Value
from harness.histories.source import Source, Text
from harness.histories.syntax.brackets import CLOSING, OPENING, batches
from harness.histories.syntax.records import MOST_FIELDS, TOO_MANY_FIELDS, Records
from harness.histories.syntax.tree import LIST, MAP, SET, Tree, column_of

_STRING = rb'"(?:[^"\\]++|\\.)*+(?:"|\\?\Z)'
_ATOM = rb'[^\s,\[\](){}";\\]'
_QUOTED = re.compile(
    rb"(%s|;[^\r\n]*+|\\(?:\S%s*+)?|#(?:%s|<[^>\n]*+(?:>|\Z)|_))" % (_STRING, _ATOM, _STRING),
    re.DOTALL,
)
"""Matches the tokens that blanks and brackets do not end: strings, comments, characters, regular
expressions, ``#_``, and ``#<…>``, which old Clojure prints for objects without a notation."""
_TOKEN = re.compile(rb"%s|#?\{|[\[(\])}]|%s++" % (_QUOTED.pattern, _ATOM), re.DOTALL)
_BLANK = rb"(?:[\s,]++|;[^\r\n]*+)*+"
_BLANKS = re.compile(_BLANK)
_WHOLE = re.compile(rb"%s([\[(])(?=%s(?:[\[({#\])]|\Z))" % (_BLANK, _BLANK))
"""Matches the bracket around all events. A vector that begins with a plain value is one event."""
_EVENT = re.compile(rb"(?::type|\[\s*\d+)\s+:(?:invoke|ok|fail|info)\b")
"""Matches once in each event."""

_MARKS = (b"[", b"{", b"(", b"\x01", b"]", b"}", b")", b"#_", b'"', b";")
"""The tokens that are no values. 0x01 stands for ``#{``, and a quote for any quoted token."""
_OPENS_MAP, _OPENS_SET, _FIRST_CLOSING = 1, 3, 4
_DISCARD, _PLACEHOLDER, _SKIPPED, _VALUE = range(7, 11)
_KIND_OF = (LIST, MAP, LIST, SET)
_CLOSED_BY = (4, 5, 6, 5)
_VECTOR_FIELDS = (":process", ":type", ":f", ":value", ":error")
"""The items of an event that is a vector, as in old histories of Knossos."""
_KEPT_INTEGERS = 100_000
_KEPT_LENGTH = 32
"""The codes of smaller integers and of shorter tokens are kept, because they occur again."""

_WORDS: dict[str, Value] = {"nil": None, "true": True, "false": False}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_NUMBER = re.compile(r"[+-]?\d")
_INTEGER = re.compile(r"([+-]?\d+)N?")
_HEX = re.compile(r"[+-]?0x[0-9a-fA-F]+")
_FLOAT = re.compile(r"([+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?)M?")
_RATIO = re.compile(r"[+-]?\d+/\d+")
_MOST_DIGITS = 1000


class Forms(NamedTuple):
    """The collections at the top level of a text.

    Attributes:
        is_kept: for each of them, whether no ``#_`` discards it. The rest is about the kept ones.
        kinds, sizes, items: as in :meth:`Tree.add`.
    """

    is_kept: Flags
    kinds: Numbers
    sizes: Numbers
    items: Numbers


def read_edn(source: Source, records: Records) -> None:
    """Reads events, which are maps or vectors. They may be in one vector or list.

    Raises:
        FormatError: the file is damaged.
    """
    parser = Parser(records.tree)
    if whole := _WHOLE.match(source.text.content):
        source.take(whole.end())
    for text, starts, _ in batches(source, _hidden):
        forms = parser.forms(text)
        _add_events(records, text, starts[forms.is_kept], forms)
    rest = _after_blanks(source.text)
    if whole and rest.content[:1] == bytes([CLOSING[OPENING.index(whole[1])]]):
        while source.read_more():
            pass
        rest = _after_blanks(_after_blanks(source.text).after(1))
        if rest.content:
            raise rest.error(0, f"expected the end, found {_shown(rest.content)}")
    elif rest.content and rest.content[0] not in OPENING + b"#":
        raise rest.error(0, f"expected the map of an event, found {_shown(rest.content)}")
    elif len(_EVENT.findall(rest.content)) > 1:
        raise rest.error(0, "a bracket or a quote in this event is never closed")
    elif whole or rest.content:
        records.cut_off(rest.line)


def _add_events(records: Records, text: Text, starts: Numbers, forms: Forms) -> None:
    tree = records.tree
    is_map = forms.kinds == MAP
    if len(short := starts[~is_map & (forms.sizes < 3)]):
        found = _shown(text.content[short[0] :])
        raise text.error(int(short[0]), f"expected the map of an event, found {found}")
    if is_map.all():
        owners = np.repeat(np.arange(len(starts)), forms.sizes // 2)
        names, values = forms.items[::2], forms.items[1::2]
    else:
        owners, places = spread(forms.sizes)
        further = (f"item {place + 1}" for place in range(len(_VECTOR_FIELDS), places.max() + 1))
        names = tree.encode([*_VECTOR_FIELDS, *further])[places]
        names = np.where(is_map[owners], np.roll(forms.items, 1), names)
        is_value = ~is_map[owners] | (places % 2 == 1)
        owners, names, values = owners[is_value], names[is_value], forms.items[is_value]
    columns: dict[str, Numbers] = {}
    for name, rows, codes in tree.by_name(owners, names, values):
        if len(twice := rows[1:][rows[1:] == rows[:-1]]):
            raise text.error(int(starts[twice[0]]), f'the key ":{name}" is in this map twice')
        if len(columns) == MOST_FIELDS:
            raise text.error(int(starts[rows[0]]), TOO_MANY_FIELDS)
        columns.setdefault(name, column_of(len(starts), rows, codes))[rows] = codes
    records.add_at(text, starts, columns)


def _hidden(content: bytes) -> bytes:
    if b";" in content or b"\\" in content or (b"<" in content and b"#<" in content):
        return _QUOTED.sub(lambda found: bytes(len(found[0])), content)
    return content


def _after_blanks(text: Text) -> Text:
    blanks = _BLANKS.match(text.content)
    return text.after(blanks.end() if blanks else 0)


def _shown(content: bytes) -> str:
    return content[:40].partition(b"\n")[0].decode(errors="replace")


def _mark_code(mark: int) -> int:
    """A code that no value has."""
    return -4 * mark - 1


class Parser:
    """Turns texts into nodes of a tree. It handles all tokens of a text at once."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._known = {token: _mark_code(mark) for mark, token in enumerate(_MARKS)}

    def forms(self, text: Text) -> Forms:
        """Reads a text that consists of whole collections.

        Raises:
            FormatError: it is not EDN.
        """
        text.decoded()
        codes = self._tokens(text)
        marks = np.where((codes < 0) & ~is_integer(codes), -(codes + 1) >> 2, _VALUE)
        opens, closes = marks < _FIRST_CLOSING, (marks >= _FIRST_CLOSING) & (marks < _DISCARD)
        depth = np.cumsum(opens.view(np.int8) - closes.view(np.int8), dtype=np.int64)
        _require(text, (depth >= 0) & (depth <= MAX_DEPTH), TOO_DEEP)
        levels = depth - opens
        self._match_brackets(text, marks, levels, np.flatnonzero(opens | closes))
        is_kept = _not_discarded(text, marks, depth)
        _require(text, opens | closes | (levels > 0) | ~is_kept, "expected the map of an event")

        # In this order, the items of each collection are together, and follow those of the last.
        elements = np.flatnonzero(is_kept & ~closes)
        elements = elements[order_of_groups(levels[elements], MAX_DEPTH + 1)]
        parents = elements[opens[elements]]
        order = levels[elements] * len(codes) + elements
        first = np.searchsorted(order, (levels[parents] + 1) * len(codes) + parents)
        sizes = np.diff(first, append=len(elements))
        kinds = np.array(_KIND_OF)[marks[parents]]
        if len(odd := parents[(kinds == MAP) & (sizes % 2 == 1)]):
            raise _error(text, odd.min(), "a map needs a value for each key: one is missing")
        top = int(np.count_nonzero(levels[parents] == 0))
        inner = top + sizes[:top].sum()
        codes[parents[top:]] = self._tree.next_codes(len(parents) - top)
        self._tree.add(kinds[top:], sizes[top:], codes[elements[inner:]])
        items = codes[elements[top:inner]]
        return Forms(is_kept[opens & (levels == 0)], kinds[:top], sizes[:top], items)

    @staticmethod
    def _match_brackets(text: Text, marks: Numbers, levels: Numbers, places: Numbers) -> None:
        if len(places) % 2 or (levels[places[-1:]] != 0).any():
            raise text.error(0, "a bracket is never closed")
        places = places[order_of_groups(levels[places], MAX_DEPTH + 1)]
        opening, closing = places[::2], places[1::2]
        wanted = np.array(_CLOSED_BY)[marks[opening]]
        if len(wrong := np.flatnonzero(wanted != marks[closing])):
            first = wrong[closing[wrong].argmin()]
            expected, found = _MARKS[wanted[first]], _MARKS[marks[closing[first]]]
            raise _error(
                text, closing[first], f"expected {expected.decode()}, found {found.decode()}"
            )

    def _tokens(self, text: Text) -> Numbers:
        parts = _QUOTED.split(text.content)
        plain = b' " '.join(parts[::2]).replace(b",", b" ").replace(b"#{", b" \x01 ")
        for bracket in (b"[", b"]", b"{", b"}", b"(", b")"):
            plain = plain.replace(bracket, b" %s " % bracket)
        try:
            codes = self._codes(plain.split())
            if b'"' in parts[1::2]:
                raise ValueError
            codes[codes == _mark_code(_PLACEHOLDER)] = self._codes(parts[1::2])
        except ValueError:
            for found in _TOKEN.finditer(text.content):
                try:
                    _meaning(found[0].decode())
                except ValueError as error:
                    raise text.error(found.start(), str(error)) from None
            raise text.error(0, "expected EDN") from None
        return codes

    def _codes(self, tokens: Sequence[bytes]) -> Numbers:
        """Raises ValueError if a token is not EDN."""
        found = numbers(map(self._known.get, tokens, repeat(ABSENT)), len(tokens))
        places = np.flatnonzero(found == ABSENT)
        new = [*map(tokens.__getitem__, places.tolist())]
        is_natural = np.frombuffer(bytes(map(bytes.isdigit, new)), np.bool_)
        naturals = [*compress(new, is_natural.tolist())]
        found[places[is_natural]] = codes = self._tree.encode([*map(int, naturals)])
        is_small = is_integer(codes) & (codes < 4 * _KEPT_INTEGERS)
        small = compress(naturals, is_small.tolist())
        self._known.update(zip(small, codes[is_small].tolist(), strict=True))
        others = [*compress(new, (~is_natural).tolist())]
        meanings = {token: _meaning(token.decode()) for token in dict.fromkeys(others)}
        values = {token: value for token, value in meanings.items() if value is not _NO_VALUE}
        known = dict(zip(values, self._tree.encode([*values.values()]).tolist(), strict=True))
        skipped = repeat(_mark_code(_SKIPPED))
        found[places[~is_natural]] = numbers(map(known.get, others, skipped), len(others))
        self._known.update(item for item in known.items() if len(item[0]) < _KEPT_LENGTH)
        return found


def _not_discarded(text: Text, marks: Numbers, depth: Numbers) -> Flags:
    """Which tokens are neither comments nor tags, nor a ``#_`` or a part of the form after it."""
    is_kept: Flags = marks != _SKIPPED
    for place in np.flatnonzero(marks == _DISCARD)[::-1].tolist():
        last = place + 1
        while last < len(marks) and (not is_kept[last] or depth[last] > depth[place]):
            last += 1
        if last == len(marks) or depth[last] < depth[place]:
            raise _error(text, place, "expected a value after #_")
        is_kept[place : last + 1] = False
    return is_kept


def _require(text: Text, is_right: Flags, words: str) -> None:
    if not is_right.all():
        raise _error(text, is_right.argmin(), words)


def _error(text: Text, token: int | np.integer, words: str) -> FormatError:
    found = next(islice(_TOKEN.finditer(text.content), int(token), None), None)
    return text.error(found.start() if found else 0, words)


_NO_VALUE = object()


def _meaning(token: str) -> object:
    """The value of a token that is no bracket. Comments and tags have none.

    Raises:
        ValueError: the token is not EDN.
    """
    match token[0]:
        case '"' if len(token) > 1 and token[-1] == '"':
            return _ESCAPE.sub(_unescape, token[1:-1]) if "\\" in token else token[1:-1]
        case '"':
            raise ValueError('this " is never closed')
        case _ if token in ("#", "##", ":", "\\"):
            raise ValueError(f"expected a value, found {token!r}")
        case ";":
            return _NO_VALUE
        case "#":
            return token if token[1] in "\"<#'" else _NO_VALUE
        case _ if _NUMBER.match(token):
            return _number(token)
        case _:
            return _WORDS.get(token, token)


def _unescape(match: re.Match[str]) -> str:
    code = match[1]
    return chr(int(code[1:], 16)) if len(code) == 5 else _ESCAPES.get(code, code)


def _number(token: str) -> Value:
    """Ratios, and decimals with more digits than a float has, stay texts."""
    if len(token) > _MOST_DIGITS:
        raise ValueError(f"this number has more than {_MOST_DIGITS:,} digits")
    if match := _INTEGER.fullmatch(token):
        return int(match[1])
    if match := _FLOAT.fullmatch(token):
        number = float(match[1])
        exact = token[-1] != "M" or Decimal(repr(number)) == Decimal(match[1])
        return number if exact else match[1]
    if _HEX.fullmatch(token):
        return int(token, 16)
    if _RATIO.fullmatch(token):
        return token
    raise ValueError(f"expected a number, found {token[:40]!r}")
