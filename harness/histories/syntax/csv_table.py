"""Reads tables: CSV with commas, semicolons, tabs or bars. The first row names the fields."""

from __future__ import annotations

import ast
import csv
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from io import StringIO
from itertools import chain, compress, islice, product, repeat
from typing import Any, NamedTuple

import msgspec

from harness.columns.arrays import Numbers, numbered, numbers, offsets
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.core.util.depth import TOO_DEEP, not_too_deep
from harness.core.values import freeze, thaw
from harness.histories.meanings import Meanings, option
from harness.histories.names import EVENT, OPERATION, roles_of
from harness.histories.reading import Assumption
from harness.histories.source import LONGEST_RECORD, Source
from harness.histories.syntax.records import MOST_FIELDS, TOO_MANY_FIELDS, Records
from harness.histories.syntax.tree import Tree

JOINED = Assumption("joined-tables")
"""The names of the columns occur again, because several files were joined."""

_SEPARATORS = ",;\t|"
_TITLE_ROWS = 20
"""The header is searched in the first rows, because some programs write a title above it."""
_CELLS = 50_000
"""The number of cells that are converted at once."""
_RULE = "-+:= "
"""The characters of the lines that separate the rows in tables of Markdown and SQL."""
_ROUNDED = re.compile(r"-?\d(?:[.,]\d{1,5})?E\+\d\d")
"""How spreadsheets show numbers with 12 or more digits. They save what they show."""
_HEX = re.compile(r"\d+e\d{3,}")
"""Matches hexadecimal ids that look like huge numbers."""
_OF_NUMBERS = b"-.0123456789"
_WORDS: dict[str, bool | None] = {
    **dict.fromkeys(("", "nil", "null", "None", "NULL", "NaN", "nan")),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
}


class Header(NamedTuple):
    """The row with the names of the columns. ``place`` is the number of rows above it."""

    separator: str
    place: int
    names: Sequence[str]


def header_of(head: str, meanings: Meanings) -> Header | None:
    """The first row with the fields of events or of operations. One of them may be missing."""
    csv.field_size_limit(max(csv.field_size_limit(), LONGEST_RECORD))
    for least, separator in product((3, 2), _SEPARATORS):
        rows = csv.reader(StringIO(head, newline=""), delimiter=separator, skipinitialspace=True)
        with suppress(csv.Error):
            for place, row in enumerate(islice(rows, _TITLE_ROWS)):
                names = [name.strip() for name in row]
                event = roles_of(names[:MOST_FIELDS], EVENT, meanings) & {"process", "type", "f"}
                whole = roles_of(names[:MOST_FIELDS], OPERATION, meanings) & {"f", "start", "end"}
                if max(len(event), len(whole)) >= least:
                    return Header(separator, place, names)
    return None


def read_csv(source: Source, records: Records, meanings: Meanings) -> None:
    """Reads a table of events or operations.

    Raises:
        FormatError: the table has no header with the necessary fields, or a row is damaged.
    """
    header = header_of(source.text.content.decode(errors="replace"), meanings)
    if header is None:
        needed = "process, type and f, or f, start and end"
        words = f"expected a table whose first row names the columns {needed}"
        advice = f"For other names, pass {option({'COLUMN': 'start'})} and so on"
        raise source.text.error(0, f"{words}. {advice}")
    if len(header.names) > MOST_FIELDS:
        raise source.text.error(0, TOO_MANY_FIELDS)
    _Table(source, records, header, meanings).read()


class _Table:
    def __init__(
        self, source: Source, records: Records, header: Header, meanings: Meanings
    ) -> None:
        self._source = source
        self._records = records
        self._header = header
        self._keys = {name for name in header.names if "key" in roles_of([name], EVENT, meanings)}
        self._has_line_end = True
        lines = chain.from_iterable(self._pieces())
        self._reader = csv.reader(lines, delimiter=header.separator, skipinitialspace=True)

    def _pieces(self) -> Iterator[StringIO]:
        for text in self._source.lines():
            self._has_line_end = text.content[-1:] in b"\r\n"
            yield StringIO(text.decoded(), newline="")

    def read(self) -> None:
        try:
            *title, _ = islice(self._reader, self._header.place + 1)
            if count := sum(not _is_blank(row) for row in title):
                words = f"rows above the names of the columns were left out: {count}"
                self._records.assume("title", words)
            first = self._reader.line_num + 1
            while rows := [*islice(self._reader, _CELLS // len(self._header.names))]:
                self._add(rows, self._lines(rows, first))
                first = self._reader.line_num + 1
        except csv.Error as error:
            raise self._error(self._reader.line_num, f"damaged table: {error}") from None
        if not self._has_line_end:
            self._records.assume("open-row", "the last line has no line end: it may be cut off")

    def _error(self, line: int, words: str) -> FormatError:
        return FormatError(f"{self._source.text.path}:{line}:1: {words}")

    def _lines(self, rows: list[list[str]], first: int) -> Numbers:
        """The line in which each row begins."""
        if self._reader.line_num + 1 - first == len(rows):
            return first + np.arange(len(rows))
        return first + offsets(numbers("".join(row).count("\n") + 1 for row in rows))[:-1]

    def _add(self, rows: list[list[str]], lines: Numbers) -> None:
        names = self._header.names
        is_filled = bytes(map(any, rows))
        rows, lines = [*compress(rows, is_filled)], lines[np.frombuffer(is_filled, np.bool_)]
        for place in np.flatnonzero(numbers(map(len, rows)) != len(names)).tolist():
            rows[place] = self._fitted(rows[place], lines[place])
        cells = [*chain.from_iterable(rows)]
        is_kept = self._with_data(rows, cells)
        if not is_kept.all():
            cells = [*chain.from_iterable(compress(rows, is_kept.tolist()))]
            lines = lines[is_kept]
        columns = {}
        for place, name in enumerate(names):
            own, convert = cells[place :: len(names)], _key if name in self._keys else _value
            try:
                codes = _encoded(self._records.tree, own, convert)
            except _CellError as error:
                raise self._error(lines[own.index(error.args[0])], error.args[1]) from None
            columns[f"column {place + 1}" if not name or name in columns else name] = codes
        self._records.add(self._source.text.path, columns, lines, np.ones(len(lines), np.int64))

    def _fitted(self, row: list[str], line: int) -> list[str]:
        """A row with one cell for each column."""
        width = len(self._header.names)
        if not _is_blank(row[width:]):
            words = f"expected {width} columns, found {len(row)}"
            raise self._error(
                line, f"{words}. Put values with {self._header.separator!r} in quotes"
            )
        is_last = not self._has_line_end and line == self._reader.line_num
        if len(row) < width and is_last and not _is_blank(row):
            raise self._error(line, f"this row is cut off: expected {width} columns")
        return row[:width] + [""] * (width - len(row))

    def _with_data(self, rows: list[list[str]], cells: list[str]) -> Any:
        """Which rows are neither blank nor repeat the header."""
        names = self._header.names
        named = next(place for place, name in enumerate(names) if name)
        bare = map(str.strip, cells[named :: len(names)], repeat(_RULE))
        suspects = bytes(map({"", names[named].strip(_RULE)}.__contains__, bare))
        is_kept = ~np.frombuffer(suspects, np.bool_)
        for place in np.flatnonzero(~is_kept).tolist():
            if [cell.strip() for cell in rows[place]] != names:
                is_kept[place] = not _is_blank(rows[place])
            elif JOINED not in self._records.assumptions:
                self._records.assumptions.append(JOINED)
        return is_kept


def _is_blank(row: Sequence[str]) -> bool:
    return not "".join(row).strip(_RULE)


class _CellError(Exception):
    """Raised with a cell and what is wrong with it."""


def _encoded(tree: Tree, cells: list[str], convert: Callable[[str], Any]) -> Numbers:
    listed = ",".join(cells).encode()
    if convert is _value and len(listed.translate(None, _OF_NUMBERS)) == len(cells) - 1:
        with suppress(msgspec.DecodeError):  # One call gives the same values as `_value` does.
            # Matches do not overlap, so the first pass fills only every other empty cell.
            listed = (b",%s," % listed).replace(b",,", b",null,").replace(b",,", b",null,")
            return tree.encode(msgspec.json.decode(b"[%s]" % listed[1:-1]))
    distinct, ranks = numbered(cells)
    return tree.encode([*map(convert, distinct)]).take(ranks)


def _value(given: str) -> Any:
    """The value in a cell: nothing, a number, JSON, a printed Python list, or text."""
    cell = given.strip()
    if cell in _WORDS:
        return _WORDS[cell]
    if cell[0] not in '-0123456789"[{(' or _HEX.fullmatch(cell):
        return cell
    if _ROUNDED.fullmatch(cell):
        words = f"a spreadsheet rounded a number to {cell}. Show its column without an exponent"
        raise _CellError(given, f"{words}, and save the table again")
    try:
        return _literal(cell)
    except RecursionError:
        raise _CellError(given, TOO_DEEP) from None


def _literal(cell: str) -> Any:
    try:
        data = msgspec.json.decode(cell)
    except msgspec.DecodeError:
        if cell[0] in "[(":
            with suppress(ValueError, TypeError, SyntaxError):  # It may have a set, or bytes.
                return thaw(freeze(not_too_deep(ast.literal_eval(cell))))
        return cell
    return not_too_deep(data) if cell.count("[") + cell.count("{") > 100 else data


def _key(cell: str) -> Any:
    """Like :func:`_value`, but ``1.1`` and ``1.10`` are different keys."""
    value = _value(cell)
    return cell.strip() if isinstance(value, float) and not value.is_integer() else value
