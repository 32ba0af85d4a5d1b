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
from typing import NamedTuple

from harness.columns.arrays import Flags, Numbers, spread
from harness.columns.lazy import np
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP
from harness.histories.source import Source, Text
from harness.histories.syntax.brackets import CLOSING, OPENING, batches
from harness.histories.syntax.edn_tokens import (
    DISCARD,
    FIRST_CLOSING,
    MARKS,
    SKIPPED,
    Tokens,
    hidden,
    tokens_of,
)
from harness.histories.syntax.records import MOST_FIELDS, TOO_MANY_FIELDS, Records
from harness.histories.syntax.tree import LIST, MAP, SET, Tree, column_of

_BLANK = rb"(?:[\s,]++|;[^\r\n]*+)*+"
_BLANKS = re.compile(_BLANK)
_WHOLE = re.compile(rb"%s([\[(])(?=%s(?:[\[({#\])]|\Z))" % (_BLANK, _BLANK))
"""Matches the bracket around all events. A vector that begins with a plain value is one event."""
_EVENT = re.compile(rb"(?::type|\[\s*\d+)\s+:(?:invoke|ok|fail|info)\b")
"""Matches once in each event."""

_KIND_OF = (LIST, MAP, LIST, SET)
_CLOSED_BY = tuple(map(MARKS.index, b"]})}"))
"""For each opening bracket in :data:`MARKS`, its kind of value and its closing bracket."""
_VECTOR_FIELDS = (":process", ":type", ":f", ":value", ":error")
"""The items of an event that is a vector, as in old histories of Knossos."""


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
    if whole := _WHOLE.match(source.text.content):
        source.take(whole.end())
    for text, starts, _ in batches(source, hidden):
        forms = forms_of(text, records.tree)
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


def _after_blanks(text: Text) -> Text:
    blanks = _BLANKS.match(text.content)
    return text.after(blanks.end() if blanks else 0)


def _shown(content: bytes) -> str:
    return content[:40].partition(b"\n")[0].decode(errors="replace")


def forms_of(text: Text, tree: Tree) -> Forms:
    """Reads a text that consists of whole collections, and adds the inner ones to the tree.

    Raises:
        FormatError: it is not EDN.
    """
    starts, kinds, codes = tokens = tokens_of(text, tree)

    def require(is_right: Flags, places: Numbers, words: str) -> None:
        if not is_right.all():
            raise text.error(int(places[~is_right].min()), words)

    opens, closes = kinds < FIRST_CLOSING, (kinds >= FIRST_CLOSING) & (kinds < DISCARD)
    depth = np.cumsum(opens.view(np.int8) - closes.view(np.int8), dtype="i4")
    require(depth <= MAX_DEPTH, starts, TOO_DEEP)
    require(np.append(depth[:-1] >= 0, depth[-1:] == 0), starts, "a bracket has no partner")
    levels = depth - opens
    brackets = np.flatnonzero(opens | closes)
    opening, closing = brackets[_by_level(levels[brackets])].reshape(-1, 2).T
    fits = np.array(_CLOSED_BY)[kinds[opening]] == kinds[closing]
    require(fits, starts[closing], "this bracket closes one of another kind")
    is_kept = _not_discarded(text, tokens, depth)
    require(opens | closes | (levels > 0) | ~is_kept, starts, "expected the map of an event")

    # In this order, the items of each collection are together, and follow those of the last.
    elements = np.flatnonzero(is_kept & ~closes)
    elements = elements.take(_by_level(levels.take(elements)))
    parents = opening[is_kept[opening]]
    order = levels.take(elements) * np.int64(len(codes)) + elements
    first = np.searchsorted(order, (levels[parents] + 1) * np.int64(len(codes)) + parents)
    sizes = np.diff(first, append=len(elements))
    collections = np.array(_KIND_OF)[kinds[parents]]
    is_even = (collections != MAP) | (sizes % 2 == 0)
    require(is_even, starts[parents], "a map needs a value for each key: one is missing")
    top = int(np.count_nonzero(levels[parents] == 0))
    inner = top + sizes[:top].sum()
    codes[parents[top:]] = tree.next_codes(len(parents) - top)
    tree.add(collections[top:], sizes[top:], codes.take(elements[inner:]))
    outermost = opening[levels[opening] == 0]
    return Forms(
        is_kept[outermost], collections[:top], sizes[:top], codes.take(elements[top:inner])
    )


def _by_level(levels: Numbers) -> Numbers:
    return np.argsort(levels.astype(np.uint8), kind="stable")


def _not_discarded(text: Text, tokens: Tokens, depth: Numbers) -> Flags:
    """Which tokens are neither comments nor tags, nor a ``#_`` or a part of the form after it."""
    is_kept: Flags = tokens.kinds != SKIPPED
    for place in np.flatnonzero(tokens.kinds == DISCARD)[::-1].tolist():
        last = place + 1
        while last < len(depth) and (not is_kept[last] or depth[last] > depth[place]):
            last += 1
        if last == len(depth) or depth[last] < depth[place]:
            raise text.error(int(tokens.starts[place]), "expected a value after #_")
        is_kept[place : last + 1] = False
    return is_kept
