"""Divides the operations into forms, and writes the sample.

Operations have the same *form* if nothing differs on which their meaning can depend: the skeletons
of their lines, their errors and nodes, the types of their values, and which of these are equal.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from harness.columns.arrays import Numbers, grouped, members
from harness.columns.codes import as_integers, compared, is_integer
from harness.core.operations import FIRST_FINAL
from harness.histories.fast import require
from harness.histories.fast.events import NO_LINE, Pairs
from harness.histories.fast.holes import INTEGER, LIST, SHORT, STEPS, TEXT
from harness.histories.fast.lines import Lines
from harness.histories.fast.templates import (
    Hole,
    Kind,
    Opaque,
    Pattern,
    Template,
    holes_in,
    parts_of,
)

_DEEPEST = 2
"""Values are taken apart to this depth, as in ``[key [old new]]``."""
_KEPT = 16
"""The number of items that the sample keeps of a long list."""
_LARGE_SAMPLE = 5_000
"""A sample saves little if it has more operations than this, and more than a tenth of all."""


class _Leaf(NamedTuple):
    """A part of a key or a value that is not taken apart. ``path`` leads to it in its event."""

    path: tuple[str | int, ...]
    pattern: Pattern
    codes: Numbers


@dataclass(frozen=True, slots=True)
class Group:
    """Operations whose calls have one skeleton, and whose completions too.

    Attributes:
        rows: their places in :class:`Pairs`.
        call, end: the templates.
        forms: for each form, the places of its operations in ``rows``. The first is in the sample.
        leaves: the codes of everything that can become a key, an argument or a result.
        asked, answered: the tokens of the transactions in the calls and the completions, if any.
        longest: the number of items that the sample has of a list.
        has_map: whether the answers have a part that is no leaf.
    """

    rows: Numbers
    call: Template
    end: Template | None
    forms: Sequence[Numbers]
    leaves: Sequence[Numbers]
    asked: Numbers | None
    answered: Numbers | None
    longest: int | None
    has_map: bool


def _parts(
    pattern: Pattern, path: tuple[str | int, ...]
) -> Iterator[tuple[tuple[str | int, ...], Pattern]]:
    if isinstance(pattern, tuple) and len(pattern) <= SHORT and len(path) <= _DEEPEST:
        for place, part in enumerate(pattern):
            yield from _parts(part, (*path, place))
    elif pattern is not None:
        yield path, pattern


class _Side:
    """The calls of a group, or its completions. ``marks`` are columns that tell forms apart."""

    def __init__(self, lines: Lines, places: Numbers, of_transactions: Numbers) -> None:
        self.template = template = lines.template(int(places[0]))
        self.leaves: list[_Leaf] = []
        self.transactions: Numbers | None = None
        self.has_map = False
        tokens, first = lines.lines.tokens, lines.lines.first[places]
        exact = [*template.exact]
        self.marks: list[Numbers] = []
        for name in lines.syntax.data:
            for path, part in _parts(template.fields.get(name), (name,)):
                if isinstance(part, Hole) and part.kind == STEPS:
                    require(self.transactions is None, "two transactions in one event")
                    self.transactions = tokens[first + part.slot]
                    self.marks.append(of_transactions[self.transactions])
                elif any(isinstance(it, Opaque) for it in parts_of(part)):
                    self.has_map = True
                    exact += holes_in(part)
                else:
                    self.leaves.append(
                        leaf := _Leaf(path, part, lines.encoded(part, tokens, first))
                    )
                    if any(it.kind not in (INTEGER, LIST) for it in holes_in(part)):
                        self.marks.append(lines.codes.types(leaf.codes))
        self.marks += [tokens[first + it.slot] for it in exact]


def _equalities(leaves: Sequence[_Leaf]) -> Iterator[Numbers]:
    """For each leaf, the place of the first one that is equal to it."""
    columns = [compared(it.codes) for it in leaves]
    for place, column in enumerate(columns[1:], start=1):
        first = np.full(len(column), place)
        for other in reversed(range(place)):
            first[columns[other] == column] = other
        yield first


def _reasons(call: _Side, end: _Side) -> Iterator[Numbers]:
    """The texts in an answer that do not repeat the call. They may be errors."""
    called = {it.path: it.codes for it in call.leaves}
    for path, pattern, codes in end.leaves:
        if isinstance(pattern, Hole) and pattern.kind == TEXT:
            yield np.where(codes == called.get(path, 0), 0, codes)


def special_processes(process: Numbers) -> Numbers:
    """The codes of names and of numbers that the general reader may replace. 0 for the others."""
    number = as_integers(process)
    return np.where(is_integer(process) & (number >= 0) & (number < FIRST_FINAL), 0, process)


def _group(lines: Lines, pairs: Pairs, rows: Numbers, of_transactions: Numbers) -> Group:
    call, end = _Side(lines, pairs.call[rows], of_transactions), None
    require(not call.has_map, "a call with a map")
    leaves, marks = [*call.leaves], [*call.marks, special_processes(pairs.process[rows])]
    holes = [*call.template.holes]
    if pairs.end[rows[0]] != NO_LINE:
        end = _Side(lines, pairs.end[rows], of_transactions)
        leaves += end.leaves
        marks += end.marks
        marks += _reasons(call, end) if end.template.kind is not Kind.OK else ()
        holes += end.template.holes
    varying = [it for it in (*marks, *_equalities(leaves)) if (it != it[0]).any()]
    # Two lists could become equal if they were shortened.
    has_one_list = sum(it.kind == LIST for it in holes) == 1
    is_leaf = any(isinstance(it.pattern, Hole) and it.pattern.kind == LIST for it in leaves)
    return Group(
        rows=rows,
        call=call.template,
        end=end.template if end else None,
        forms=members(*grouped(*varying)) if varying else [np.arange(len(rows))],
        leaves=[it.codes for it in leaves],
        asked=call.transactions,
        answered=end.transactions if end else None,
        longest=_KEPT if has_one_list and is_leaf else None,
        has_map=end is not None and end.has_map,
    )


def groups_of(lines: Lines, pairs: Pairs, of_transactions: Numbers) -> list[Group]:
    """Groups all operations. ``of_transactions`` has the form of each transaction."""
    skeleton, count = lines.lines.skeleton, len(lines.templates)
    ends = np.where(pairs.end == NO_LINE, count, skeleton[pairs.end])
    both, size = grouped(skeleton[pairs.call].astype(np.int64) * (count + 1) + ends)
    most = max(_LARGE_SAMPLE, len(both) // 10)
    require(size <= most, "too many forms")
    groups = [_group(lines, pairs, rows, of_transactions) for rows in members(both, size)]
    require(sum(len(it.forms) for it in groups) <= most, "too many forms")
    return groups


def sample_of(lines: Lines, pairs: Pairs, groups: Sequence[Group]) -> bytes:
    """The first operation of each form, and all lines of the nemesis, in the order of the file."""
    others = np.flatnonzero((pairs.kinds == Kind.NEMESIS) | (pairs.kinds == Kind.COMMENT))
    chosen: dict[int, int | None] = dict.fromkeys(others.tolist())
    for group in groups:
        rows = group.rows[[it[0] for it in group.forms]]
        chosen |= dict.fromkeys(pairs.call[rows].tolist() + pairs.end[rows].tolist(), group.longest)
    chosen.pop(NO_LINE, None)
    return "".join(f"{lines.text(it, chosen[it])}\n" for it in sorted(chosen)).encode()
