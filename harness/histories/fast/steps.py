"""Turns the transactions that were cut out of the lines into :class:`Steps`."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from harness.columns.arrays import Numbers, grouped, members, numbers, offsets
from harness.columns.codes import NIL
from harness.columns.steps import FUNCTIONS, NO_LIST, READ, Steps
from harness.histories.fast import Unusual, require
from harness.histories.fast.holes import LIST, SHORT
from harness.histories.fast.lines import Lines
from harness.histories.fast.templates import Hole, Marked, Pattern, holes_in
from harness.histories.syntax.transaction_steps import plain_step

_MOST_KINDS = 63
_MOST_SKELETONS = 20_000


def _is_list(pattern: Pattern) -> bool:
    return isinstance(pattern, tuple) or (isinstance(pattern, Hole) and pattern.kind == LIST)


def _parsed(lines: Lines, skeleton: bytes) -> tuple[int, Pattern, Pattern]:
    """The function, the key and the value of a step."""
    marked = Marked(skeleton)
    pattern = marked.pattern(plain_step(lines.syntax.value(marked.text)))
    require(holes_in(pattern) == marked.holes, "an unusual step")
    match pattern:
        case (str(name), key, value) if name in FUNCTIONS and not _is_list(key):
            require(name == FUNCTIONS[READ] or not _is_list(value), "a write of a list")
            return FUNCTIONS.index(name), key, value
    raise Unusual("an unusual step")


def all_steps(lines: Lines) -> Steps:
    """The steps of all calls and completions. The rows are the tokens of the transactions."""
    pieces = lines.steps
    items = [lines.items if pieces.skeletons else numbers(())]  # Other lists need not be kept.
    used = len(items[0])
    require(len(pieces.skeletons) < _MOST_SKELETONS, "too many different steps")
    size = len(pieces.skeleton)
    f, key, offset = (np.zeros(size, np.int64) for _ in range(3))
    value, length = np.full(size, NIL), np.full(size, NO_LIST)
    groups = members(pieces.skeleton, len(pieces.skeletons))
    for skeleton, steps in zip(pieces.skeletons, groups, strict=True):
        first = pieces.first[steps]
        f[steps], named, given = _parsed(lines, skeleton)
        key[steps] = lines.encoded(named, pieces.tokens, first)
        if isinstance(given, tuple):
            offset[steps], length[steps] = used + len(given) * np.arange(len(steps)), len(given)
            columns = [lines.encoded(it, pieces.tokens, first) for it in given]
            items += [np.stack(columns, axis=1).ravel()] if columns else []
            used += len(given) * len(steps)
        elif isinstance(given, Hole) and given.kind == LIST:
            lists = pieces.tokens[first + given.slot]
            offset[steps] = lines.list_bounds[lists]
            length[steps] = lines.list_bounds[lists + 1] - offset[steps]
        else:
            value[steps] = lines.encoded(given, pieces.tokens, first)
    first, count = lines.step_bounds[:-1], np.diff(lines.step_bounds)
    joined = np.concatenate(items) if len(items) > 1 else items[0]
    return Steps(first, count, f, key, value, offset, length, joined)


def forms_of(steps: Steps, lines: Lines) -> Numbers:
    """Numbers that are equal for transactions with the same kinds of steps."""
    if not len(steps.first):
        return steps.first
    types = (lines.codes.types(it) for it in (steps.key, steps.value))
    kinds, count = grouped(steps.f, np.clip(steps.length, NO_LIST, 1), *types)
    require(count <= _MOST_KINDS, "too many kinds of steps")
    present = np.bitwise_or.reduceat(1 << kinds, steps.first)
    return grouped(present, np.minimum(steps.count, SHORT + 1))[0]


def of_operations(steps: Steps, asked: Numbers, answered: Numbers) -> Steps:
    """The steps of a table.

    Args:
        steps: see :func:`all_steps`.
        asked: the transaction in the call of each operation, or -1.
        answered: that in its completion if it has committed. Otherwise the same as ``asked``.
    """
    is_transaction = asked >= 0
    asked, answered = asked[is_transaction], answered[is_transaction]
    require((steps.count[asked] == steps.count[answered]).all(), "an answer with other steps")
    called, kept = steps.of_rows(asked)[0], steps.of_rows(answered)[0]
    fits = (steps.f[called] == steps.f[kept]) & (steps.key[called] == steps.key[kept])
    fits &= steps.value[called] == np.where(steps.f[called] == READ, NIL, steps.value[kept])
    require(fits.all() and (steps.length[called] == NO_LIST).all(), "an answer with other steps")
    count = np.zeros(len(is_transaction), np.int64)
    count[is_transaction] = steps.count[asked]
    columns = {it: getattr(steps, it)[kept] for it in ("f", "key", "value", "offset", "length")}
    return replace(steps, first=offsets(count)[:-1], count=count, **columns)
