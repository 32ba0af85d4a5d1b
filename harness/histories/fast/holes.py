"""Cuts numbers, texts and long lists of numbers out of some lines, and leaves *holes*.

A hole is one control character that shows its kind. Its content is one number, called its *token*.
Nothing here decides a meaning. Whatever is not cut out stays for the general parser, which also
confirms that each hole is a whole value.
"""

from __future__ import annotations

import re
from array import array
from typing import NamedTuple, TypeAlias

import msgspec
import numpy as np
from numpy.typing import NDArray

from harness.columns.arrays import Flags, Numbers, numbers, spread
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
_NAMES = ("invoke", "ok", "fail", "info", "nemesis", "r", "w", "append", "read", "write", "txn")
"""These texts stay in the skeletons of JSON, because they tell the kinds of lines and steps."""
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
        self._items.frombytes(items.astype(np.int64, copy=False).tobytes())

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
        return np.repeat(is_inside, np.diff(bounds))

    def cut(self, text: Bytes, kind: int) -> None:
        """Replaces each part by a hole and gaps."""
        if len(self.starts):
            text *= ~self.mask(len(text))
            text[self.starts] = kind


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
        contents = {TEXT: self._texts(text)} if b'"' in lines else {}
        contents |= self._numbers(text, has_sets=b"#" in lines and not self._syntax.is_json)
        skeleton = bytes(buffer).translate(None, bytes([_GAP]))
        contents = {kind: found for kind, found in contents.items() if len(found)}
        if len(contents) == 1:
            [tokens] = contents.values()
        else:
            kinds = np.frombuffer(skeleton.translate(None, bytes(range(STEPS, 256))), np.uint8)
            tokens = np.empty(len(kinds), np.int64)
            for kind, found in contents.items():
                tokens[np.flatnonzero(kinds == kind)] = found
        return Cut(with_escapes(skeleton), tokens)

    def _texts(self, text: Bytes) -> Numbers:
        """Cuts the texts in quotes, and returns their codes."""
        quotes = np.flatnonzero(text == ord('"'))
        require(len(quotes) % 2 == 0, "a quote without a partner")
        spans = Spans(quotes[::2], quotes[1::2] + 1)
        if self._syntax.is_json:
            spans = spans.where(np.flatnonzero(text.take(spans.ends) != ord(":")))
            spans = spans.where(np.flatnonzero(~_is_name(_words(text)[spans.starts + 1])))
        inside = spans.mask(len(text))
        joined = text[inside].tobytes().decode()
        text *= ~inside
        text[spans.starts] = TEXT
        require("\n" not in joined, "a text of several lines")
        texts = joined[1:-1].split('""') if joined else []
        if "\\" in joined or not joined.isprintable():
            texts = [*map(self._unescaped, texts)]
        return self._codes.encode_texts(texts)

    def _unescaped(self, content: str) -> str:
        if "\\" not in content and content.isprintable():
            return content
        return self._syntax.text(with_escapes(f'"{content}"'.encode()).decode())

    def _numbers(self, text: Bytes, *, has_sets: bool) -> dict[int, Numbers]:
        """Cuts integers, floats and long lists, and returns the tokens of each kind."""
        is_digit = text - np.uint8(ord("0")) < 10
        edges = np.flatnonzero(is_digit[1:] != is_digit[:-1])
        edges += 1
        digits = Spans(edges[::2], edges[1::2])
        sizes = digits.ends - digits.starts
        is_negative = text.take(digits.starts - 1) == ord("-")
        spans = Spans(digits.starts - is_negative, digits.ends)
        before, after = text.take(spans.starts - 1), text.take(spans.ends)
        has_zero = text.take(digits.starts) == ord("0")
        begins = _BEFORE_NUMBER[self._syntax.is_json].take(before) & ~(has_zero & (sizes > 1))
        ends = _AFTER_NUMBER.take(after)
        integers = _integers(text, digits.ends, sizes)
        is_whole = begins & ends & (sizes <= _MOST_DIGITS) & (integers >= 0)
        if is_negative.any():
            is_whole &= ~(has_zero & is_negative)
            integers[is_negative] *= -1
        points = np.flatnonzero((begins & (after == ord(".")))[:-1])
        is_float = (digits.starts[points + 1] == digits.ends[points] + 1) & ends[points + 1]
        points = points[is_float & (sizes[points] <= _MOST_BEFORE_POINT)]
        found = {FLOAT: _floats(text, Spans(spans.starts[points], spans.ends[points + 1]))}
        if not is_whole.all():
            whole = np.flatnonzero(is_whole)
            spans, integers = spans.where(whole), integers[whole]
            before, after = before[whole], after[whole]
        firsts, lengths = self._runs(spans, before, after)
        if has_sets:
            is_set = text.take(spans.starts[firsts] - 2) == ord("#")
            is_set &= before[firsts] == ord("{")
            _sort_sets(integers, firsts[is_set], lengths[is_set])
        is_long = lengths > SHORT
        if is_long.any():
            firsts, lengths = firsts[is_long], lengths[is_long]
            Spans(spans.starts[firsts], spans.ends[firsts + lengths - 1]).cut(text, LIST)
            is_item = Spans(firsts, firsts + lengths).mask(len(integers))
            found[LIST] = len(self.lengths) + np.arange(len(lengths))
            self.lengths.add(lengths)
            self.items.add(self._codes.encode_integers(integers[is_item]))
            spans, integers = spans.where(~is_item), integers[~is_item]
        spans.cut(text, INTEGER)
        return found | {INTEGER: integers}

    def _runs(self, spans: Spans, before: Bytes, after: Bytes) -> tuple[Numbers, Numbers]:
        """The first integer and the length of each list of several integers and nothing else."""
        gaps, has_comma = spans.starts[1:] - spans.ends[:-1], after[:-1] == ord(",")
        has_blank = before[1:] == ord(" ")
        is_separator = has_comma if self._syntax.is_json else has_comma | has_blank
        joins = ((gaps == 1) & is_separator) | ((gaps == 2) & has_comma & has_blank)
        edges = np.flatnonzero(np.diff(joins, prepend=False, append=False))
        firsts, lasts = edges[::2], edges[1::2]
        is_list = _OPENING.take(before[firsts]) & _CLOSING.take(after[lasts])
        return firsts[is_list], (lasts - firsts + 1)[is_list]


def _words(text: Bytes) -> NDArray[np.uint64]:
    """The eight bytes from each place on, as one number."""
    return np.ndarray(len(text) - _WORD + 1, "<u8", text, strides=(1,))


def _is_name(words: NDArray[np.uint64]) -> Flags:
    found = np.zeros(len(words), np.bool_)
    for name in _NAMES:
        closed = f'{name}"'.encode()
        found |= words & (256 ** len(closed) - 1) == int.from_bytes(closed, "little")
    return found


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


def _floats(text: Bytes, spans: Spans) -> Numbers:
    """Cuts floats, and returns their bits."""
    if not len(spans.starts):
        return numbers(())
    listed = text[Spans(spans.starts, spans.ends + 1).mask(len(text))]
    listed[np.cumsum(spans.ends + 1 - spans.starts) - 1] = ord(",")
    spans.cut(text, FLOAT)
    floats = msgspec.json.decode(b"[%s]" % listed[:-1].tobytes())
    return np.array(floats, np.float64).view(np.int64)


def _sort_sets(integers: Numbers, firsts: Numbers, lengths: Numbers) -> None:
    """Gives the members of each set the order that the general parser gives them."""
    owners, places = spread(lengths)
    members = firsts[owners] + places
    distinct, ranks = np.unique(integers[members], return_inverse=True)
    ordered = np.array(as_set(distinct.tolist()), np.int64)
    keys = owners * len(ordered) + np.argsort(ordered)[ranks]
    keys.sort()
    integers[members] = ordered[keys - owners * len(ordered)]
