"""Finds all tokens in a piece of EDN at once, and gives each value its code."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from functools import reduce
from itertools import chain, repeat
from typing import Any, NamedTuple

from harness.columns.arrays import Flags, Numbers, members, numbered
from harness.columns.lazy import np
from harness.core.values import Value
from harness.histories.source import Text
from harness.histories.syntax.tree import Tree

MARKS = b"[{(\x01]})\x02"
"""The tokens that are no values. 0x01 stands for ``#{``, and 0x02 for ``#_``."""
FIRST_CLOSING = MARKS.index(b"]")
DISCARD, SKIPPED, VALUE = range(len(MARKS) - 1, len(MARKS) + 2)
"""Further kinds of tokens. Comments and tags are skipped."""

_STRING = rb'"(?:[^"\\]++|\\.)*+(?:"|\\?\Z)'
_CHARACTER = rb'\\(?:\S[^\s,\[\](){}";\\]*+)?'
_QUOTED = re.compile(
    rb"(%s|;[^\r\n]*+|%s|#(?:%s|<[^>\n]*+(?:>|\Z)))" % (_STRING, _CHARACTER, _STRING), re.DOTALL
)
"""Matches the tokens that blanks and brackets do not end: strings, comments, characters, regular
expressions, and ``#<…>``, which old Clojure prints for objects without a notation."""
_BLANK, _SINGLE, _ATOM = range(3)
_CLASSES = bytes(
    _BLANK if byte in b" \t\r\n\f\0," else _SINGLE if byte in MARKS + b'"' else _ATOM
    for byte in range(256)
)
_KINDS = bytes(MARKS.index(byte) if byte in MARKS else VALUE for byte in range(256))
_WORD = 8
"""A token of up to this number of bytes is compared as one number."""
_EXACT_DIGITS = 19
_WORDS: dict[str, Value] = {"nil": None, "true": True, "false": False}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_NUMBER = re.compile(r"[+-]?\d")
_INTEGER = re.compile(r"([+-]?\d+)N?")
_HEX = re.compile(r"[+-]?0x[0-9a-fA-F]+")
_FLOAT = re.compile(r"([+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?)M?")
_RATIO = re.compile(r"[+-]?\d+/\d+")
_MOST_DIGITS = 1000


class Tokens(NamedTuple):
    """The offset of each token, its kind, and its code if it is a value."""

    starts: Numbers
    kinds: Any
    codes: Numbers


def hidden(content: bytes) -> bytes:
    """The text without the quotes and brackets in strings, comments and characters."""
    if b";" in content or b"\\" in content or (b"<" in content and b"#<" in content):
        return _QUOTED.sub(lambda found: bytes(len(found[0])), content)
    return content


def tokens_of(text: Text, tree: Tree) -> Tokens:
    """Raises FormatError if a token is not EDN."""
    text.decoded()
    has_quoted = any(mark in text.content for mark in b'";\\<')
    parts = _QUOTED.split(text.content) if has_quoted else [text.content]
    quoted = parts[1::2]
    parts[1::2] = map(bytes.ljust, repeat(b'"'), map(len, quoted))
    plain = b"".join(parts) + bytes(_WORD)
    if b"#" in plain:
        plain = plain.replace(b"#_", b"\x02 ").replace(b"#{", b"\x01 ")
    classes = np.frombuffer(plain.translate(_CLASSES), np.uint8)
    is_atom = classes == _ATOM
    begins = classes != _BLANK
    begins[1:] &= ~(is_atom[1:] & is_atom[:-1])
    starts = np.flatnonzero(begins)
    view = np.frombuffer(plain, np.uint8)
    first = view.take(starts)
    kinds = np.frombuffer(bytearray(first).translate(_KINDS), np.uint8)
    found = Tokens(starts, kinds, np.empty_like(starts))
    atoms = np.flatnonzero(is_atom.take(starts))
    begin = starts.take(atoms)
    sizes = np.flatnonzero(is_atom[:-1] > is_atom[1:]) + 1 - begin

    is_natural = (first.take(atoms) - np.uint8(ord("0")) < 10) & (sizes <= _EXACT_DIGITS)
    some = np.flatnonzero(is_natural)
    naturals, is_natural[some] = _naturals(view, begin.take(some), sizes.take(some))
    found.codes[atoms.take(some)] = tree.integers(naturals)

    some = np.flatnonzero(~is_natural & (sizes <= _WORD))
    words = np.ndarray(len(view) - _WORD + 1, "<u8", view, strides=(1,))[begin.take(some)]
    masks = np.array([256**size - 1 for size in range(_WORD + 1)], np.uint64)
    words &= masks.take(sizes.take(some))
    ordered = np.sort(words)
    distinct = np.append(ordered[:1], ordered[1:][ordered[1:] != ordered[:-1]])
    names = distinct.astype("<u8").view(f"S{_WORD}").tolist()
    _set_values(found, atoms.take(some), names, np.searchsorted(distinct, words), text, tree)

    some = np.flatnonzero(~is_natural & (sizes > _WORD))
    ends = (begin[some] + sizes[some]).tolist()
    long = [plain[start:end] for start, end in zip(begin[some].tolist(), ends, strict=True)]
    others = np.append(atoms[some], np.flatnonzero(first == ord('"')))
    _set_values(found, others, *numbered(chain(long, quoted)), text, tree)
    return found


def _naturals(text: Any, starts: Numbers, sizes: Numbers) -> tuple[Numbers, Flags]:
    """The numbers in some tokens, and which of them have only digits and fit into 63 bits."""
    found = np.zeros(len(starts), np.int64)
    is_right = np.ones(len(starts), np.bool_)
    for size, rows in enumerate(members(sizes, _EXACT_DIGITS + 1)):
        if len(rows):
            digits = np.ndarray(len(text) - size + 1, f"V{size}", text, strides=(1,))[starts[rows]]
            places = digits.view(np.uint8).reshape(-1, size).T - np.uint8(ord("0"))
            found[rows] = reduce(lambda sums, digit: sums * 10 + digit, places, np.int64(0))
            is_right[rows[np.flatnonzero(places.T > 9) // size]] = False
    return found, is_right & (found >= 0)


def _set_values(
    found: Tokens, places: Numbers, names: Sequence[bytes], ranks: Numbers, text: Text, tree: Tree
) -> None:
    """Gives some tokens their codes. ``ranks`` has the place of each among the ``names``."""
    values = []
    try:
        for name in names:
            values.append(_meaning(name.decode()))
    except ValueError as error:
        raise text.error(int(found.starts[places[ranks == len(values)][0]]), str(error)) from None
    is_skipped = np.array([value is _NO_VALUE for value in values], np.bool_)
    codes = tree.encode([None if value is _NO_VALUE else value for value in values])
    found.codes[places] = codes.take(ranks)
    if is_skipped.any():
        found.kinds[places[is_skipped[ranks]]] = SKIPPED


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
