"""The values of a file as codes, so that all its lists and maps can be taken apart at once.

A scalar has its code of :mod:`harness.columns.codes`. Each list, set, map, float and large integer
is a *node*, whose code has the tag that no scalar has. So equal nodes have different codes, until
:meth:`Tree.frozen` replaces them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import reduce
from itertools import chain, count
from operator import iadd
from types import NoneType
from typing import Any

import msgspec

from harness.columns.arrays import (
    Flags,
    Growing,
    Numbers,
    distinct_of,
    first_of_each,
    grouped,
    inverse,
    mapped,
    members,
    numbers,
    offsets,
    ranges,
    sorted_places,
    spread,
)
from harness.columns.codes import LIMIT, NIL, Codes, as_integers, is_integer, of_integers
from harness.columns.lazy import np
from harness.core.values import Record, Value, freeze, show

SCALAR, LIST, SET, MAP, FLOAT, LARGE = range(6)
"""The kinds of values. The items of a map are its names and values in turn."""
_NODE = 3
_TYPES = (int, str, bool, float, list, tuple, dict)
_LISTS_OF = {int: list[int], str: list[str]}
_SHORT = 3
_BATCH = 1 << 19
"""The number of items for which Python objects are made at once."""


class Tree:
    """The values of one history. ``sets`` has the sets among those that were frozen."""

    def __init__(self) -> None:
        self.codes = Codes()
        self.sets: list[Value] = []
        # Node 0 stands for all scalars. A number has its 64 bits in place of its first item.
        self._kind = Growing("b", [0])
        self._first = Growing("q", [0])
        self._size = Growing("q", [0])
        self._items = Growing("q", [0])

    def next_codes(self, count: int) -> Numbers:
        """The codes that the next nodes will get."""
        return of_integers(len(self._kind) + np.arange(count)) | _NODE

    def add(self, kinds: int | Numbers, sizes: Numbers, items: Numbers) -> Numbers:
        """Adds lists, sets or maps. Returns their codes."""
        first = len(self._items) + offsets(sizes)[:-1]
        self._items.add(items)
        return self._add_nodes(kinds, first, sizes)

    def _add_nodes(self, kinds: int | Numbers, first: Numbers, sizes: int | Numbers) -> Numbers:
        codes = self.next_codes(len(first))
        self._kind.add(np.broadcast_to(kinds, len(first)))
        self._first.add(first)
        self._size.add(np.broadcast_to(sizes, len(first)))
        return codes

    def pairs(self, first: Numbers, second: Numbers) -> Numbers:
        """Adds lists of two items."""
        return self.add(LIST, np.full(len(first), 2), np.stack((first, second), axis=1).ravel())

    def encode(self, values: Sequence[Any]) -> Numbers:
        """The codes of decoded JSON."""
        if not values:
            return numbers(())
        if (kind := type(values[0])) in _LISTS_OF:
            with suppress(msgspec.ValidationError):  # This is the fastest test of all types.
                return self._encode_all(kind, msgspec.convert(values, _LISTS_OF[kind]))
        types = np.fromiter(map(type, values), object, len(values))
        # An array of objects holds their addresses, which NumPy can compare.
        addresses = np.frombuffer(types.tobytes(), np.intp)
        if (addresses == id(kind)).all():
            return self._encode_all(kind, values)
        objects = np.fromiter(values, object, len(values))
        found = np.full(len(values), NIL)
        for kind in _TYPES:
            if len(places := np.flatnonzero(addresses == id(kind))):
                found[places] = self._encode_all(kind, objects[places].tolist())
        return found

    def _encode_all(self, kind: type, values: Sequence[Any]) -> Numbers:
        if kind is str:
            return self.codes.encode_texts(values)
        if kind is int:
            return self._encode_integers(values)
        if kind is float:
            return self._add_nodes(FLOAT, np.array(values, np.float64).view(np.int64), 0)
        if kind is list or kind is tuple:
            sizes, items = numbers(map(len, values), len(values)), reduce(iadd, values, list[Any]())
            # In lists like `[key value]`, each place has mostly one type, which is faster.
            step = int(sizes[0]) if 0 < sizes[0] <= _SHORT and (sizes == sizes[0]).all() else 1
            places = [self.encode(items[place::step]) for place in range(step)]
            return self.add(LIST, sizes, np.stack(places, axis=1).ravel())
        if kind is dict:
            names = self.encode([*chain.from_iterable(values)])
            held = self.encode([*chain.from_iterable(map(dict.values, values))])
            sizes = 2 * numbers(map(len, values), len(values))
            return self.add(MAP, sizes, np.stack((names, held), axis=1).ravel())
        return np.full(len(values), NIL) if kind is NoneType else self.codes.encode(values)

    def _encode_integers(self, values: Sequence[int]) -> Numbers:
        try:
            return self.integers(numbers(values, len(values)))
        except OverflowError:
            return self.codes.encode(values)

    def integers(self, integers: Numbers) -> Numbers:
        """The codes of integers."""
        found = of_integers(integers)
        if len(large := np.flatnonzero((integers >= LIMIT) | (integers <= -LIMIT))):
            found[large] = self._add_nodes(LARGE, integers[large], 0)
        return found

    def kinds(self, codes: Numbers) -> Numbers:
        """The kind of each value."""
        return self._kind[_nodes(codes)]

    def sizes(self, codes: Numbers) -> Numbers:
        """The length of each list. It is -1 for all other values."""
        nodes = _nodes(codes)
        return np.where(self._kind[nodes] == LIST, self._size[nodes], -1)

    def bits(self, codes: Numbers) -> Numbers:
        """Each integer of up to 64 bits, and the bits of each float."""
        found, places = as_integers(codes), np.flatnonzero(~is_integer(codes))
        found[places] = self._first[_nodes(codes[places])]
        return found

    def item(self, codes: Numbers, place: int) -> Numbers:
        """One item of each list. It is nil if there is none."""
        nodes = _nodes(codes)
        is_long = (self._kind[nodes] == LIST) & (self._size[nodes] > place)
        return np.where(is_long, self._items[(self._first[nodes] + place) * is_long], NIL)

    def items(self, codes: Numbers) -> tuple[Numbers, Numbers]:
        """The number of items in each value, and all these items."""
        nodes = _nodes(codes)
        sizes = self._size[nodes]
        return sizes, self._items[ranges(self._first[nodes], sizes)]

    def fields(self, codes: Numbers) -> Iterator[tuple[str, Numbers, Numbers]]:
        """Takes the maps among some values apart (see :meth:`by_name`)."""
        maps = np.flatnonzero(self.kinds(codes) == MAP)
        sizes, items = self.items(codes[maps])
        return self.by_name(np.repeat(maps, sizes // 2), items[::2], items[1::2])

    def by_name(
        self, owners: Numbers, names: Numbers, values: Numbers
    ) -> Iterator[tuple[str, Numbers, Numbers]]:
        """Each name without the colon of a keyword, with its owners and its values."""
        known: dict[str, int] = defaultdict(count().__next__)
        ranks = self.each(names, lambda name: known[_as_name(name).removeprefix(":")])
        for name, own in zip(known, members(ranks, len(known)), strict=True):
            yield name, owners.take(own), values.take(own)

    def frozen(self, codes: Numbers) -> Numbers:
        """The codes of :attr:`codes`, which are equal for equal values."""
        places = np.flatnonzero(_are_nodes(codes))
        if not len(places):
            return codes
        found = codes.copy()
        batch_of = np.cumsum(self._size[_nodes(codes[places])] + 16) // _BATCH
        for batch in np.split(places, np.flatnonzero(np.diff(batch_of)) + 1):
            some = codes[batch]
            encode: Callable[[Sequence[Value]], Numbers] = self.codes.encode_collections
            if (highest := self.kinds(some).max()) >= FLOAT:
                encode = self.codes.encode
            elif highest < MAP and is_integer(self.items(some)[1]).all():
                encode = self.codes.encode_integer_lists
            found[batch] = encode(self.values(some))
        return found

    def values(self, codes: Numbers) -> list[Value]:
        """The Python objects. Equal scalars share one, because the reads of a set repeat them."""
        kinds = self.kinds(codes)
        found = np.empty(len(codes), object)
        for kind in np.flatnonzero(np.bincount(kinds)).tolist():
            places = np.flatnonzero(kinds == kind)
            if kind == SCALAR:
                distinct, ranks = distinct_of(codes[places])
                found[places] = np.fromiter(self.codes.decode(distinct), object)[ranks]
            else:
                found[places] = np.fromiter(self._node_values(kind, codes[places]), object)
        return found.tolist()

    def _node_values(self, kind: int, codes: Numbers) -> Sequence[Value]:
        if kind == LARGE:
            return self.bits(codes).tolist()  # type: ignore[no-any-return]
        if kind == FLOAT:
            return [*map(freeze, self.bits(codes).view(np.float64).tolist())]
        sizes, items = self.items(codes)
        if kind == LIST and (sizes == 2).all():  # Polls repeat the pairs of other polls.
            groups, different = grouped(items[::2], items[1::2])
            firsts = 2 * first_of_each(groups, different)
            pairs = zip(self.values(items[firsts]), self.values(items[firsts + 1]), strict=True)
            return np.fromiter(pairs, object)[groups].tolist()  # type: ignore[no-any-return]
        flat: Iterable[Any]
        if kind == MAP:
            sizes, names = sizes // 2, self.changed(items[::2], _as_name)
            order = self._order(sizes, names, str)
            flat = zip(self.values(names[order]), self.values(items[1::2][order]), strict=True)
        else:
            flat = self.values(items[self._order(sizes, items, repr)] if kind == SET else items)
        bounds = offsets(sizes).tolist()
        lists: list[Any] = [*map(tuple(flat).__getitem__, map(slice, bounds, bounds[1:]))]
        if kind == SET:
            self.sets += lists
        return [*map(Record, lists)] if kind == MAP else lists

    def _order(self, sizes: Numbers, items: Numbers, text: Callable[[Value], str]) -> Numbers:
        """Sorts the items of each collection by a text, so that their order does not count."""
        distinct, ranks = distinct_of(self.frozen(items))
        texts = [*map(text, self.codes.decode(distinct))]
        places = inverse(numbers(sorted(range(len(texts)), key=texts.__getitem__)))
        return sorted_places(spread(sizes)[0] * len(texts) + places[ranks])

    def value(self, code: int | np.integer[Any]) -> Value:
        """The Python object of one code."""
        if code & _NODE != _NODE:
            return self.codes.value(int(code))
        return self.values(np.array([code]))[0]

    def distinct(self, codes: Numbers) -> list[Value]:
        """The different values."""
        return self.codes.decode(distinct_of(self.frozen(codes))[0])

    def each(self, codes: Numbers, number: Callable[[Any], int]) -> Numbers:
        """A number for each value. The function is called once for each different value."""
        decode = self.codes.decode
        return mapped(self.frozen(codes), lambda some: numbers(map(number, decode(some))))

    def where(self, codes: Numbers, wanted: Callable[[Any], object]) -> Flags:
        """Which values are ``wanted``."""
        return self.each(codes, lambda value: bool(wanted(value))).astype(np.bool_)

    def changed(self, codes: Numbers, change: Callable[[Any], Value]) -> Numbers:
        """The frozen codes of the changed values."""
        return self.each(codes, lambda value: self.codes.code(change(value)))

    def are_texts(self, codes: Numbers) -> Flags:
        """Which values are texts."""
        others = np.where(_are_nodes(codes) | is_integer(codes), NIL, codes)
        return self.where(others, str.__instancecheck__)


def first_given(*columns: Numbers) -> Numbers:
    """In each row, the first value that is not nil."""
    found = columns[0]
    for column in columns[1:]:
        found = np.where(found == NIL, column, found)
    return found


def column_of(length: int, rows: Numbers, values: Numbers) -> Numbers:
    """A column that is nil except in some rows."""
    found = np.full(length, NIL)
    found[rows] = values
    return found


def _nodes(codes: Numbers) -> Numbers:
    nodes = as_integers(codes)
    nodes *= _are_nodes(codes)
    return nodes


def _are_nodes(codes: Numbers) -> Flags:
    found: Flags = codes.astype(np.uint8) & _NODE == _NODE
    return found


def _as_name(name: Value) -> str:
    return name if isinstance(name, str) else show(name)
