"""Turns the values of a history into whole numbers, called codes.

A code is four times a number, plus a tag. An ordinary whole number is its own number, so it needs
no Python object. Any other value has its place in a list. Python takes true for 1, and so do the
checks: two values are equal if their codes are equal after :func:`compared`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence, Sized
from contextlib import suppress
from itertools import count, filterfalse
from typing import cast

from harness.columns.arrays import Flags, Numbers, numbers
from harness.columns.lazy import np
from harness.core.values import Value

_INTEGER, _BOOLEAN, _OTHER = range(3)
_TAG_BITS = 2
_TAG = (1 << _TAG_BITS) - 1

LIMIT = 2**60
"""Whole numbers below this size are their own numbers."""
NIL = _OTHER
"""The code of None."""
FALSE = _BOOLEAN
TRUE = 1 << _TAG_BITS | _BOOLEAN
ABSENT = 3
"""A code that no value has."""


def of_integers(integers: Numbers) -> Numbers:
    """The codes of whole numbers below :data:`LIMIT`."""
    return integers << _TAG_BITS


def is_integer(codes: Numbers) -> Flags:
    """Which codes are those of whole numbers below :data:`LIMIT`. True and false are none."""
    is_one: Flags = codes & _TAG == _INTEGER
    return is_one


def as_integers(codes: Numbers) -> Numbers:
    """The inverse of :func:`of_integers`."""
    return codes >> _TAG_BITS


def compared(codes: Numbers) -> Numbers:
    """The codes, with true as 1 and false as 0."""
    is_boolean: Flags = codes & _TAG == _BOOLEAN
    return codes - is_boolean


class Codes:
    """The values of one history. ``others`` has those that are no ordinary numbers."""

    __slots__ = ("_known", "_type_numbers", "_types", "others")

    def __init__(self) -> None:
        self.others: list[Value] = [None]
        self._known: dict[Value, int] = {None: NIL}
        self._types = numbers(())
        self._type_numbers: dict[object, int] = defaultdict(count().__next__)

    def code(self, value: Value) -> int:
        """The code of a value.

        Raises:
            TypeError: the value is not hashable.
        """
        if isinstance(value, float) and value.is_integer() and abs(value) < LIMIT:
            value = int(value)
        if isinstance(value, int) and -LIMIT < value < LIMIT:
            return value << _TAG_BITS | (_BOOLEAN if isinstance(value, bool) else _INTEGER)
        new = len(self.others) << _TAG_BITS | _OTHER
        code = self._known.setdefault(value, new)
        if code == new:
            self.others.append(value)
        return code

    def encode(self, values: Sequence[Value]) -> Numbers:
        """Like :meth:`code`, but faster for many values."""
        types = {*map(type, values)}
        if types <= {int, type(None)}:
            with suppress(OverflowError):
                found = numbers([LIMIT if it is None else it for it in values])  # type: ignore[misc]
                is_nil = found == LIMIT
                is_small = (found > -LIMIT) & (found < LIMIT)
                if is_small.sum() + values.count(None) == len(found):
                    return np.where(is_nil, NIL, of_integers(found))
        if bool in types or tuple in types:  # The one is equal to a number, the other slow to hash.
            return numbers(map(self.code, values), len(values))
        known = {value: self.code(value) for value in dict.fromkeys(values)}
        return numbers(map(known.__getitem__, values), len(values))

    def encode_texts(self, texts: Sequence[str]) -> Numbers:
        """Like :meth:`encode`, but faster for texts."""
        with suppress(KeyError):
            return numbers(map(self._known.__getitem__, texts), len(texts))
        unknown = filterfalse(self._known.__contains__, texts)
        first = len(self.others) << _TAG_BITS | _OTHER
        new = dict(zip(dict.fromkeys(unknown), count(first, 1 << _TAG_BITS)))
        self._known.update(new)
        self.others += new
        return numbers(map(self._known.__getitem__, texts), len(texts))

    def value(self, code: int) -> Value:
        """The inverse of :meth:`code`."""
        number = code >> _TAG_BITS
        tag = code & _TAG
        return number if tag == _INTEGER else self.others[number] if tag == _OTHER else bool(number)

    def decode(self, codes: Numbers) -> list[Value]:
        """The inverse of :meth:`encode`."""
        if is_integer(codes).all():
            integers: list[Value] = as_integers(codes).tolist()
            return integers
        if (codes & _TAG == _OTHER).all():
            return [*map(self.others.__getitem__, as_integers(codes).tolist())]
        return [*map(self.value, codes.tolist())]

    def lists(self, codes: Numbers) -> tuple[Numbers, Numbers]:
        """The length of each value, and the codes of all their items. Only a list has items."""
        lists = [it if isinstance(it, tuple) else () for it in self.decode(codes)]
        return numbers(map(len, lists)), self.encode([it for some in lists for it in some])

    def types(self, codes: Numbers) -> Numbers:
        """Numbers that are equal for values of the same type, as forms define it."""
        tags = codes & _TAG
        found: Numbers = np.where(tags == _INTEGER, 0, codes)  # These are below _FIRST_TYPE.
        others = np.flatnonzero(tags == _OTHER)
        places = as_integers(codes[others])
        types = self._known_types()
        new = np.flatnonzero(np.bincount(places[types[places] == _NO_TYPE]))
        kinds = map(_type_of, map(self.others.__getitem__, new.tolist()))
        types[new] = numbers(map(self._type_numbers.__getitem__, kinds))
        found[others] = _FIRST_TYPE + types[places]
        return found

    def encode_collections(self, collections: Sequence[Value]) -> Numbers:
        """Like :meth:`encode`, but faster for lists and maps, because it hashes each only once."""
        new = of_integers(len(self.others) + np.arange(len(collections))) | _OTHER
        found = numbers(map(self._known.setdefault, collections, new.tolist()), len(new))
        objects = np.fromiter(collections, object)
        objects[found != new] = None  # No code leads to the place of a repeated one.
        self.others += objects.tolist()
        return found

    def encode_integer_lists(self, lists: Sequence[Value]) -> Numbers:
        """Like :meth:`encode`, for lists of whole numbers. It knows their types at once."""
        found = self.encode_collections(lists)
        is_long = numbers(map(len, cast("Sequence[Sized]", lists))) > _SHORT_LIST
        example = (0,) * (_SHORT_LIST + 1)
        self._known_types()[as_integers(found[is_long])] = self._type_numbers[_type_of(example)]
        return found

    def _known_types(self) -> Numbers:
        """The number of the type of each of the ``others``, or ``_NO_TYPE``."""
        if len(self._types) < len(self.others):  # It grows in large steps, so copying is rare.
            self._types = np.append(self._types, np.full(len(self.others), _NO_TYPE))
        return self._types


_NO_TYPE, _FIRST_TYPE = -1, 8
_SHORT_LIST = 3
_ONLY_INTEGERS = frozenset({int})


def _type_of(value: Value) -> object:
    if value.__class__ is int:
        return int
    if isinstance(value, tuple):
        if (types := frozenset(map(type, value))) == _ONLY_INTEGERS:
            return tuple, min(len(value), _SHORT_LIST + 1)
        items: Iterable[Value] = value if len(value) <= _SHORT_LIST else value[:1]
        return *map(_type_of, items), types, len(value) <= _SHORT_LIST
    if isinstance(value, str):
        return str, not value, value.removeprefix("-").isdecimal()
    return value if isinstance(value, bool) else type(value)
