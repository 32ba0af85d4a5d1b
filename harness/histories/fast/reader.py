"""Reads a file into a table, and makes the assumptions that depend on the order of all events."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import BinaryIO, NamedTuple

import numpy as np

from harness.columns.arrays import Numbers
from harness.columns.rows import Rows
from harness.columns.table import NO_POSITION, Table
from harness.core.errors import FormatError
from harness.core.history.columns import FOREVER, of_file
from harness.core.operations import History
from harness.core.util.gc_control import gc_disabled
from harness.histories.entry import process_of
from harness.histories.fast import Unusual
from harness.histories.fast.chunks import Chunks
from harness.histories.fast.conditions import require_plain_fields, require_plain_meaning
from harness.histories.fast.events import NO_LINE, Pairs, counter, indexes, pair
from harness.histories.fast.forms import groups_of, sample_of
from harness.histories.fast.lines import Lines, scan
from harness.histories.fast.rules import Meanings
from harness.histories.fast.steps import all_steps, forms_of
from harness.histories.fast.syntaxes import JSON, OWN, NotOneEvent, Syntax
from harness.histories.fast.templates import Kind
from harness.histories.fast.times import Order, may_be_recorded_twice, times_of
from harness.histories.processes import CALLS_AGAIN, calls_again
from harness.histories.reading import UNREAD_FIELDS, Assumption, Recorded
from harness.histories.times import GO_BACK, TIES

_OF_ORDER = (CALLS_AGAIN, TIES, GO_BACK["times"].id)
"""The assumptions that depend on the order of all events. They are made here."""


class Plain(NamedTuple):
    """A history that was read fast. ``repeats``: whether lines may be recorded twice."""

    recorded: Recorded
    sample: bytes
    repeats: bool


def read_plain(
    file: BinaryIO, syntax: Syntax, interpret: Callable[[bytes], Recorded]
) -> Plain | None:
    """Reads events from the current position of a file. None if the general reader has to.

    ``interpret`` is the general reader. It gets the sample.
    """
    try:
        with gc_disabled():
            return read_or_refuse(Chunks(file, syntax), syntax, interpret)
    except (Unusual, FormatError, ValueError, RecursionError):
        return None


def read_or_refuse(chunks: Chunks, syntax: Syntax, interpret: Callable[[bytes], Recorded]) -> Plain:
    """Like :func:`read_plain`, but raises :class:`Unusual` or the error of a parser."""
    lines = _scanned(chunks, syntax)
    require_plain_fields(lines)
    pairs, steps = pair(lines), all_steps(lines)
    index, position = indexes(lines, pairs), _positions(lines, pairs)
    times = times_of(lines, pairs)
    groups = groups_of(lines, pairs, forms_of(steps, lines))
    sample = interpret(text := chunks.around(sample_of(lines, pairs, groups)))
    assumed = [it for it in sample.assumptions if it.id not in _OF_ORDER]
    require_plain_meaning(lines, sample.history, assumed, times)
    events = [it for it in lines.templates if it.kind <= Kind.NEMESIS]
    lacks_index = syntax is JSON and any(it.fields.get("index") is None for it in events)
    codes = lines.codes
    del lines, events  # The tokens need as much memory as the table.
    meanings = Meanings(codes, steps, pairs.process)
    meanings.learn(groups, sample.history.operations)
    del groups
    table = meanings.table(index, times.separated, position)
    if syntax is not OWN:
        from harness.histories.guesses.ties import TIED

        assumed += _calls_again(table, pairs, syntax)
        assumed += [TIED] if times.order is Order.TIED else []
    if times.order is Order.UNSORTED:
        assumed.append(GO_BACK["times"])
        table = table.in_order(np.argsort(table.start, kind="stable"))
    assumed.sort(key=lambda it: it.id == UNREAD_FIELDS)  # The general reader names them last.
    operations = of_file(Rows(table), list if syntax is OWN else tuple)
    history = History(operations, timed=times.order is not Order.UNTIMED)
    if lacks_index and times.order is Order.TIED:
        end = np.where(table.end == FOREVER, FOREVER, times.given.end)
        untied = replace(table, start=times.given.start, end=end)
        history = replace(history, untied=History(of_file(Rows(untied), tuple)))
    has_ties = lacks_index and times.order in (Order.TIED, Order.UNSORTED)
    repeats = has_ties and may_be_recorded_twice(pairs, times.given, chunks)
    return Plain(Recorded(sample.format, sample.header, history).assuming(*assumed), text, repeats)


def _scanned(chunks: Chunks, syntax: Syntax) -> Lines:
    with suppress(NotOneEvent):
        return scan(chunks, syntax)
    chunks.reflow = True
    return scan(chunks, syntax)


def _positions(lines: Lines, pairs: Pairs) -> Numbers:
    if lines.syntax is not OWN:
        return np.broadcast_to(NO_POSITION, len(pairs.end))
    given = counter(lines, "position", pairs.end, NO_POSITION)
    return np.where(pairs.end == NO_LINE, NO_POSITION, given)


def _calls_again(table: Table, pairs: Pairs, syntax: Syntax) -> Iterator[Assumption]:
    """The assumption about calls after an unknown outcome. The table has the order of the file."""
    earlier, later = pairs.successions()
    again = np.flatnonzero(table.end[earlier] == FOREVER)
    if len(again):
        first = again[later[again].argmin()]
        before, call = table.operations(np.array([earlier[first], later[first]]))
        name = table.codes.value(int(pairs.process[later[first]]))
        name = process_of(name) if syntax is JSON else str(name).removeprefix(":")
        yield calls_again(name, call.index, before.call.f, before.index, len(again))
