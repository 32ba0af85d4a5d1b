"""All lines of a file, each as a template and the tokens of its holes."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, count, islice, pairwise

import numpy as np

from harness.columns.arrays import Numbers, numbers, offsets, ranked
from harness.columns.codes import Codes, is_integer
from harness.core.values import EXACT, Value
from harness.histories.fast import Unusual, require
from harness.histories.fast.holes import (
    FLOAT,
    INTEGER,
    LIST,
    STEPS,
    TEXT,
    Cut,
    Cutter,
    Growing,
    Spans,
)
from harness.histories.fast.syntaxes import Syntax, quoted
from harness.histories.fast.templates import (
    Hole,
    Opaque,
    Pattern,
    Template,
    filled,
    holes_of,
    template_of,
)

_ATOMS = rb"[^][{}\n;]*+"
_STEP = re.compile(rb'\[(?::(?:r|w|append) |"(?:r|w|append)",)%s(?:\[%s\])?\]' % (_ATOMS, _ATOMS))
_TRANSACTION = rb"(\[%s(?>(?:%%s)%s)*+\])" % (_STEP.pattern, _STEP.pattern)
_TRANSACTIONS = {True: _TRANSACTION % rb", ?", False: _TRANSACTION % rb"[, ]*+"}
"""For JSON and for EDN, what looks like a transaction in a skeleton."""
_BATCH = 1 << 20
"""The number of items for which objects are made at once."""
_KEPT_BYTES = 1 << 24
_SKELETON_BYTES, _SHARE_OF_SKELETONS = 500_000, 50
"""It saves no time if the different skeletons have more bytes than the first number, plus the
file's size divided by the second."""


@dataclass(frozen=True, slots=True)
class Pieces:
    """Lines or steps.

    Attributes:
        skeletons, skeleton: the different skeletons, and the place of each piece's among them.
        first: where the tokens of each piece begin.
    """

    skeletons: Sequence[bytes]
    skeleton: Numbers
    first: Numbers
    tokens: Numbers


class _Collector:
    """Collects :class:`Pieces`."""

    def __init__(self) -> None:
        self.known: dict[bytes, int] = defaultdict(count().__next__)
        self.skeleton, self.tokens = Growing(), Growing()

    def done(self) -> Pieces:
        skeleton = self.skeleton.done()
        sizes = numbers(len(holes_of(it)) for it in self.known)
        first = offsets(sizes[skeleton])[:-1]
        return Pieces([*self.known], skeleton.astype(np.int32), first, self.tokens.done())


@dataclass(frozen=True)
class Lines:
    """The lines of a file.

    Attributes:
        templates: one for each skeleton of a line.
        items, list_bounds: the codes in all long lists. List n has those from bound n to bound n+1.
        steps, step_bounds: the same for the steps of all transactions.
    """

    syntax: Syntax
    codes: Codes
    templates: Sequence[Template]
    lines: Pieces
    items: Numbers
    list_bounds: Numbers
    steps: Pieces
    step_bounds: Numbers

    def template(self, line: int) -> Template:
        """The template of a line."""
        return self.templates[int(self.lines.skeleton[line])]

    def encoded(self, pattern: Pattern, tokens: Numbers, first: Numbers) -> Numbers:
        """The codes of a value in some pieces, whose tokens begin at ``first``."""
        if isinstance(pattern, tuple):
            return tuples(self.codes, [self.encoded(it, tokens, first) for it in pattern], first)
        if not isinstance(pattern, Hole):
            if isinstance(pattern, Opaque) or (isinstance(pattern, float) and abs(pattern) > EXACT):
                raise Unusual("a value that has no code")
            return np.broadcast_to(self.codes.code(pattern), len(first))
        found = tokens[first + pattern.slot]
        if pattern.kind == INTEGER:
            return self.codes.encode_integers(found)
        if pattern.kind == FLOAT:
            return self.codes.encode(found.view(np.float64).tolist())
        require(pattern.kind != STEPS, "a transaction within a value")
        if pattern.kind != LIST:
            return found
        encode = self.codes.encode_integer_lists if self._has_integer_items else self.codes.encode
        return encode([*self._lists(found)])

    @cached_property
    def _has_integer_items(self) -> bool:
        return bool(is_integer(self.items).all())

    def _lists(self, wanted: Numbers) -> Iterator[Value]:
        """Some long lists. Equal items share objects, because the reads of a set repeat them."""
        firsts, lasts = self.list_bounds[wanted], self.list_bounds[wanted + 1]
        batches = np.flatnonzero(np.diff(np.cumsum(lasts - firsts) // _BATCH)) + 1
        for starts, ends in zip(np.split(firsts, batches), np.split(lasts, batches), strict=True):
            ranks, size = ranked(items := self.items[Spans(starts, ends).places()])
            distinct = np.empty(size, np.int64)
            distinct[ranks] = items
            objects = np.array(self.codes.decode(distinct), object)[ranks]
            for first, last in pairwise(offsets(ends - starts).tolist()):
                yield tuple(objects[first:last].tolist())

    def text(self, line: int, longest: int | None = None) -> str:
        """A line that means the same as the one in the file. ``longest`` shortens its lists."""
        return self._text(self.lines, line, longest)

    def _text(self, pieces: Pieces, place: int, longest: int | None) -> str:
        skeleton = pieces.skeletons[int(pieces.skeleton[place])]
        holes = holes_of(skeleton)
        tokens = pieces.tokens[pieces.first[place] :][: len(holes)].tolist()
        both = zip(holes, tokens, strict=True)
        return filled(skeleton, [self._content(it.kind, token, longest) for it, token in both])

    def _content(self, kind: int, token: int, longest: int | None) -> str:
        if kind == FLOAT:
            return repr(np.int64(token).view(np.float64).item())
        if kind == TEXT:
            return quoted(str(self.codes.value(token)))
        if kind == LIST:
            items = self.items[self.list_bounds[token] : self.list_bounds[token + 1]][:longest]
            return ("," if self.syntax.is_json else " ").join(map(str, self.codes.decode(items)))
        if kind == STEPS:
            steps = range(*self.step_bounds[token : token + 2])
            return f"[{','.join(self._text(self.steps, it, None) for it in steps)}]"
        return str(token)


def tuples(codes: Codes, columns: Sequence[Numbers], rows: Numbers) -> Numbers:
    """For each of some rows, the code of the list with its item of each column."""
    if not columns:
        return np.broadcast_to(codes.code(()), len(rows))
    items = [codes.decode(it) for it in columns]
    # Lists that differ only in true and 1 would get the same code.
    require(bool not in map(type, chain(*items)), "a list with true or false")
    return codes.encode([*zip(*items, strict=True)])


class _Scanner:
    """Collects the lines of a file."""

    def __init__(self, syntax: Syntax) -> None:
        self._syntax, self._codes = syntax, Codes()
        self._cutter = Cutter(syntax, self._codes)
        self._lines, self._steps, self._step_counts = _Collector(), _Collector(), Growing()
        self._transaction = re.compile(_TRANSACTIONS[syntax.is_json])
        self._templates: list[Template] = []
        self._allowance = _SKELETON_BYTES

    def add(self, chunk: bytes) -> None:
        cut = self._cutter.cut(chunk)
        if b"[" in cut.skeleton and b"[[" in cut.skeleton:  # One byte is found much faster.
            cut = self._without_transactions(cut)
        known, skeletons = self._lines.known, cut.skeleton.split(b"\n")[:-1]
        self._lines.skeleton.add(numbers(map(known.__getitem__, skeletons), len(skeletons)))
        self._lines.tokens.add(cut.tokens)
        new = [*islice(reversed(known), len(known) - len(self._templates))][::-1]
        self._allowance += len(chunk) // _SHARE_OF_SKELETONS - sum(map(len, new))
        require(self._allowance > 0, "too many different lines")
        self._templates += [template_of(it, self._syntax) for it in new]

    def _without_transactions(self, cut: Cut) -> Cut:
        """Makes one hole of each transaction, because their steps combine in too many ways."""
        parts = self._transaction.split(cut.skeleton)
        transactions = parts[1::2]
        known = self._steps.known
        steps = {
            it: [known[step] for step in _STEP.findall(it)] for it in dict.fromkeys(transactions)
        }
        listed = [*map(steps.__getitem__, transactions)]
        holes = np.flatnonzero(np.frombuffer(cut.skeleton, np.uint8) <= STEPS)
        bounds = np.searchsorted(holes, offsets(numbers(map(len, parts))))
        sizes = np.diff(bounds)
        is_inside = np.repeat(np.arange(len(parts)) % 2 == 1, sizes)
        new = len(self._step_counts) + np.arange(len(transactions))
        self._steps.skeleton.add(numbers(chain.from_iterable(listed)))
        self._steps.tokens.add(cut.tokens[is_inside])
        self._step_counts.add(numbers(map(len, listed)))
        tokens = np.insert(cut.tokens[~is_inside], np.cumsum(sizes[::2])[:-1], new)
        return Cut(bytes([STEPS]).join(parts[::2]), tokens)

    def done(self) -> Lines:
        return Lines(
            syntax=self._syntax,
            codes=self._codes,
            templates=self._templates,
            lines=self._lines.done(),
            items=self._cutter.items.done(),
            list_bounds=offsets(self._cutter.lengths.done()),
            steps=self._steps.done(),
            step_bounds=offsets(self._step_counts.done()),
        )


def scan(chunks: Iterable[bytes], syntax: Syntax) -> Lines:
    """Reads chunks of whole lines."""
    # Once glibc has freed such a block, it keeps the memory of one chunk's arrays for the next.
    np.empty(_KEPT_BYTES, np.uint8)
    scanner = _Scanner(syntax)
    for chunk in chunks:
        scanner.add(chunk)
    return scanner.done()
