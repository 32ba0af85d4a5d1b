"""Cuts numbers, texts and long lists of numbers out of some lines, and leaves *holes*.

A hole is one control character that shows its kind. Its content is one number, called its *token*.
Nothing here decides a meaning. Whatever is not cut out stays for the general parser, which also
confirms that each hole is a whole value.
"""

from __future__ import annotations

import re
from array import array
from itertools import count
from typing import NamedTuple, TypeAlias

import msgspec
import numpy as np
from numpy.typing import NDArray

from harness.columns.arrays import Flags, Numbers, spread
from harness.columns.codes import Codes
from harness.histories.fast import require
from harness.histories.fast.syntaxes import Syntax
from harness.histories.syntax.edn import as_set

Bytes: TypeAlias = NDArray[np.uint8]

_GAP, INTEGER, FLOAT, TEXT, LIST, STEPS = range(6)
"""The kinds of holes. The token is the integer, the bits of the float, the code of the text, or the
number of the list or transaction. A gap is removed."""
HOLE = re.compile(rb"[\x01-\x05]")
SHORT = 3
"""A list of at most this length keeps a hole for each item, because it may be ``[key value]``."""

_ESCAPES = ((b"\\\\", b"\x06"), (b'\\"', b"\x07"))
_WORD = 8
_MARGIN = bytes(3 * _WORD)
"""Gaps around the text, so that whole words can be read before and after each byte."""
_KINDS = ("invoke", "ok", "fail", "info", "nemesis", "r", "w", "append")
_FREQUENT = ("read", "write", "cas", "get", "put", "add", "txn", "n1", "n2", "n3", "n4", "n5")
_NAMES = [int.from_bytes(f'{it}"'.encode(), "little") for it in (*_KINDS, *_FREQUENT)]
"""These texts stay in the skeletons of JSON. Some tell the kinds of lines and steps, and the others
only save time."""
_SLOTS = next(size for size in count(1) if len({it % size for it in _NAMES}) == len(_NAMES))
_NAME_IN_SLOT = np.zeros(_SLOTS, np.uint64)
_NAME_IN_SLOT[[it % _SLOTS for it in _NAMES]] = _NAMES
_UNCHANGED = bytes(range(256))
"""With a table, ``translate`` deletes faster than without one."""
_FIRST = np.array([256**it - 1 for it in range(_WORD + 1)], "u8")
"""For each length up to a word, the bits of a word's first bytes."""
_MOST_DIGITS, _MOST_BEFORE_POINT = 19, 15
_DIGITS = np.array([0x0F0F0F0F0F0F0F0F >> 8 * it << 8 * it for it in range(_WORD, -1, -1)], "u8")
"""For each length up to a word, the bits with the values of a word's last digits."""


def _table(members: bytes) -> Flags:
    return np.isin(np.arange(256), [*members])


_BEFORE_NUMBER = {False: _table(b"\0\n\t ,[({"), True: _table(b"\0\n\t ,[({:")}
_AFTER_NUMBER, _OPENING, _CLOSING = _table(b"\r\n\t ,])}"), _table(b"[({"), _table(b"])}")


def hiding_escapes(text: bytes) -> bytes:
    """The text with control characters for escaped quotes and backslashes, so that quotes pair."""
    require(np.frombuffer(text, np.uint8).min() >= ord("\t"), "a control character")
    for escape, hidden in _ESCAPES if b"\\" in text else ():
        text = text.replace(escape, hidden)
    return text


def with_escapes(text: bytes) -> bytes:
    """The inverse of :func:`hiding_escapes`."""
    for escape, hidden in _ESCAPES:
        text = text.replace(hidden, escape) if hidden in text else text
    return text


class Growing:
    """An array of whole numbers that grows without a second copy in memory."""

    def __init__(self) -> None:
        self._items = array("q")

    def __len__(self) -> int:
        return len(self._items)

    def add(self, items: Numbers) -> None:
        """Appends numbers."""
        self._items.frombytes(np.ascontiguousarray(items, np.int64).view(np.uint8).data)

    def done(self) -> Numbers:
        """All numbers. The array is empty afterwards."""
        items, self._items = self._items, array("q")
        return np.frombuffer(items, np.int64)


class Cut(NamedTuple):
    """Lines with holes, and the token of each hole."""

    skeleton: bytes
    tokens: Numbers


class Spans(NamedTuple):
    """Parts of a text, in order. Each end is the place after its part."""

    starts: Numbers
    ends: Numbers

    def where(self, wanted: Flags | Numbers) -> Spans:
        """Some of the parts."""
        return Spans(self.starts[wanted], self.ends[wanted])

    def mask(self, length: int) -> Flags:
        """Which places of a text with this length are in a part."""
        bounds = np.empty(2 * len(self.starts) + 2, np.int64)
        bounds[0], bounds[1:-1:2], bounds[2:-1:2], bounds[-1] = 0, self.starts, self.ends, length
        is_inside = np.zeros(len(bounds) - 1, np.bool_)
        is_inside[1::2] = True
        return np.repeat(is_inside, bounds[1:] - bounds[:-1])

    def places(self) -> Numbers:
        """The places in all parts. This is faster than a mask if the parts are a small share."""
        sizes = self.ends - self.starts
        found = np.repeat(self.ends - np.cumsum(sizes), sizes)
        found += np.arange(len(found))
        return found


class _Holes(NamedTuple):
    """Holes of one kind: where they are in the text, and their tokens."""

    kind: int
    places: Numbers
    tokens: Numbers


class Cutter:
    """Cuts the chunks of one file.

    Attributes:
        lengths, items: the length of each long list, and the codes of all their items.
    """

    def __init__(self, syntax: Syntax, codes: Codes) -> None:
        self._syntax, self._codes = syntax, codes
        self.lengths, self.items = Growing(), Growing()

    def cut(self, lines: bytes) -> Cut:
        """Cuts whole lines."""
        buffer = bytearray().join((_MARGIN, hiding_escapes(lines), _MARGIN))
        text = np.frombuffer(buffer, np.uint8)
        found = [self._texts(text)] if b'"' in lines else []
        found += self._numbers(text, has_sets=b"#" in lines)
        for holes in found:
            text[holes.places] = holes.kind
        tokens = np.concatenate([it.tokens for it in found])
        if sum(len(it.tokens) > 0 for it in found) > 1:
            tokens = tokens[np.argsort(np.concatenate([it.places for it in found]), kind="stable")]
        return Cut(with_escapes(bytes(buffer).translate(_UNCHANGED, bytes([_GAP]))), tokens)

    def _texts(self, text: Bytes) -> _Holes:
        """Replaces the texts in quotes by gaps."""
        quotes = np.flatnonzero(text == ord('"'))
        require(len(quotes) % 2 == 0, "a quote without a partner")
        spans = Spans(quotes[::2], quotes[1::2] + 1)
        if self._syntax.is_json:
            spans = spans.where(np.flatnonzero(text.take(spans.ends) != ord(":")))
            spans = spans.where(np.flatnonzero(~_is_name(text, spans)))
        inside = spans.places()
        joined = text.take(inside).tobytes().decode()
        text[inside] = _GAP
        require("\n" not in joined, "a text of several lines")
        texts = joined[1:-1].split('""') if joined else []
        if "\\" in joined or not joined.isprintable():
            texts = [*map(self._unescaped, texts)]
        return _Holes(TEXT, spans.starts, self._codes.encode_texts(texts))

    def _unescaped(self, content: str) -> str:
        if "\\" not in content and content.isprintable():
            return content
        return self._syntax.text(with_escapes(f'"{content}"'.encode()).decode())

    def _numbers(self, text: Bytes, *, has_sets: bool) -> list[_Holes]:
        """Replaces integers, floats and long lists by gaps."""
        is_digit = text - np.uint8(ord("0")) < 10
        edges = np.flatnonzero(is_digit[1:] != is_digit[:-1])
        digits = Spans(edges[::2] + 1, edges[1::2] + 1)
        sizes = digits.ends - digits.starts
        integers = _integers(text, digits.ends, sizes)
        spans, before, after = digits, text.take(edges[::2]), text.take(digits.ends)
        has_zero = text.take(digits.starts) == ord("0")
        is_whole = (sizes <= _MOST_DIGITS) & (integers >= 0)
        if (is_negative := before == ord("-")).any():
            spans = Spans(digits.starts - is_negative, digits.ends)
            before = text.take(spans.starts - 1)
            is_whole &= ~(has_zero & is_negative)
            integers[is_negative] *= -1
        begins = _BEFORE_NUMBER[self._syntax.is_json].take(before) & ~(has_zero & (sizes > 1))
        ends = _AFTER_NUMBER.take(after)
        is_whole &= begins & ends
        found = []
        if not is_whole.all():
            points = np.flatnonzero((begins & (after == ord(".")))[:-1])
            is_float = (digits.starts[points + 1] == digits.ends[points] + 1) & ends[points + 1]
            points = points[is_float & (sizes[points] <= _MOST_BEFORE_POINT)]
            found.append(_floats(text, Spans(spans.starts[points], spans.ends[points + 1])))
            is_left = ~is_whole
            is_left[points] = is_left[points + 1] = False
            is_digit[digits.where(is_left).places()] = False
            whole = np.flatnonzero(is_whole)
            spans, integers = spans.where(whole), integers[whole]
            before, after = before[whole], after[whole]
        text *= ~is_digit
        firsts, lengths = self._runs(spans, before, after, 2 if has_sets else SHORT + 1)
        if has_sets:
            is_set = (before[firsts] == ord("{")) & (text[spans.starts[firsts] - 2] == ord("#"))
            _sort_sets(integers, firsts[is_set], lengths[is_set])
        lists = Spans(firsts, firsts + lengths).where(lengths > SHORT)
        return [*found, *self._lists(text, spans, integers, lists)]

    def _runs(
        self, spans: Spans, before: Bytes, after: Bytes, least: int
    ) -> tuple[Numbers, Numbers]:
        """The first integer and the length of each list of ``least`` or more integers."""
        gaps, has_comma = spans.starts[1:] - spans.ends[:-1], after[:-1] == ord(",")
        has_blank = before[1:] == ord(" ")
        is_separator = has_comma if self._syntax.is_json else has_comma | has_blank
        joins = ((gaps == 1) & is_separator) | ((gaps == 2) & has_comma & has_blank)
        for _ in range(least - 2):
            joins = joins[:-1] & joins[1:]
        edges = np.flatnonzero(np.diff(joins, prepend=False, append=False))
        firsts, lasts = edges[::2], edges[1::2] + least - 2
        is_list = _OPENING.take(before[firsts]) & _CLOSING.take(after[lasts])
        return firsts[is_list], (lasts - firsts + 1)[is_list]

    def _lists(self, text: Bytes, spans: Spans, integers: Numbers, lists: Spans) -> list[_Holes]:
        """The holes of long lists and of the other integers. ``lists`` divides ``integers``."""
        if not len(lists.starts):
            return [_Holes(INTEGER, spans.starts, integers)]
        listed = Spans(spans.starts[lists.starts], spans.ends[lists.ends - 1])
        text *= ~listed.mask(len(text))
        is_item = lists.mask(len(integers))
        holes = _Holes(LIST, listed.starts, len(self.lengths) + np.arange(len(lists.starts)))
        self.lengths.add(lists.ends - lists.starts)
        self.items.add(self._codes.encode_integers(integers[is_item]))
        return [holes, _Holes(INTEGER, spans.starts[~is_item], integers[~is_item])]


def _words(text: Bytes) -> NDArray[np.uint64]:
    """The eight bytes from each place on, as one number."""
    return np.ndarray(len(text) - _WORD + 1, "<u8", text, strides=(1,))


def _is_name(text: Bytes, spans: Spans) -> Flags:
    """Which texts in quotes are :data:`_NAMES`."""
    words = _words(text)[spans.starts + 1] & _FIRST.take(spans.ends - spans.starts - 1, mode="clip")
    is_name: Flags = _NAME_IN_SLOT.take((words % _SLOTS).view(np.int64)) == words
    return is_name


def _integers(text: Bytes, ends: Numbers, sizes: Numbers, done: int = 0) -> Numbers:
    """The numbers with ``sizes`` digits before ``ends``. Those from 2⁶³ on become negative.

    Each multiplication joins neighbours: digits to pairs, pairs to fours, and fours to eights.
    """
    word = _words(text)[ends - _WORD] & _DIGITS.take(sizes, mode="clip")
    word = (word * (10 << 8 | 1) >> 8) & 0x00FF00FF00FF00FF
    word = (word * (100 << 16 | 1) >> 16) & 0x0000FFFF0000FFFF
    found: Numbers = (word * (10_000 << 32 | 1) >> 32).view(np.int64)
    longer = np.flatnonzero(sizes > _WORD)
    if len(longer) and (done := done + _WORD) < _MOST_DIGITS:
        higher = _integers(text, ends[longer] - _WORD, sizes[longer] - _WORD, done)
        found[longer] += higher * 10**_WORD
    return found


def _floats(text: Bytes, spans: Spans) -> _Holes:
    """Replaces floats by gaps."""
    listed = text.take(Spans(spans.starts, spans.ends + 1).places())
    listed[np.cumsum(spans.ends + 1 - spans.starts) - 1] = ord(",")
    text[spans.places()] = _GAP
    floats = msgspec.json.decode(b"[%s]" % listed[:-1].tobytes())
    return _Holes(FLOAT, spans.starts, np.array(floats, np.float64).view(np.int64))


def _sort_sets(integers: Numbers, firsts: Numbers, lengths: Numbers) -> None:
    """Gives the members of each set the order that the general parser gives them."""
    owners, places = spread(lengths)
    members = firsts[owners] + places
    distinct, ranks = np.unique(integers[members], return_inverse=True)
    ordered = np.array(as_set(distinct.tolist()), np.int64)
    keys = owners * len(ordered) + np.argsort(ordered)[ranks]
    keys.sort()
    integers[members] = ordered[keys - owners * len(ordered)]
