"""Reads histories from tables: CSV with commas, semicolons or tabs.

The first row has the names of the fields. Each other row is an event, or an operation with its
start and end, with the same fields as in JSON.
"""

from __future__ import annotations

import ast
import csv
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import islice, product
from typing import Any

from harness.core.util.depth import TOO_DEEP, not_too_deep
from harness.core.values import freeze, thaw
from harness.histories.field_names import event_fields, operation_fields
from harness.histories.meanings import NO_MEANINGS, Meanings, option
from harness.histories.reading import Reading
from harness.histories.source import Text
from harness.histories.syntax.json_history import read_objects

_SEPARATORS = ",;\t|"
_TITLE_ROWS = 20
"""The header is searched in the first rows, because some programs write a title above it."""
_EVENT = frozenset({"process", "type", "f"})
_OPERATION = frozenset({"f", "start", "end"})
"""The necessary columns of a table of events, and of a table of operations."""
_DECIMAL_COMMA = re.compile(r"-?\d+,\d+")
_RULE = "-+:= "
"""The characters of the lines that separate the rows in tables of Markdown and SQL."""
_ROUNDED = re.compile(r"-?\d(?:[.,]\d{1,5})?E\+\d\d")
"""How spreadsheets show numbers with 12 or more digits. They save what they show."""
_HEX = re.compile(r"\d+e\d{3,}")
"""Matches hexadecimal ids that look like huge numbers."""
_NOTHING = frozenset({"", "nil", "null", "None", "NULL", "NaN", "nan"})


def read_csv(reading: Reading) -> None:
    """Reads a table of events or operations.

    Raises:
        FormatError: the table has no header with the necessary fields, or a row is damaged. The
            message has path, line and column.
    """
    text = reading.text
    separator, place, names = _header(text, reading.meanings) or ("", 0, ())
    usual = _as_mapped(names, reading.meanings)
    if "type" not in event_fields(usual) and not {"start", "end"} <= operation_fields(usual).keys():
        needed = "process, type and f, or f, start and end"
        given = f", found {', '.join(names):.100}" if names else ""
        words = f"expected a table whose first row names the columns {needed}{given}"
        raise text.error(0, f"{words}. For other names, pass {option('COLUMN', 'start')} and so on")
    if place:
        reading.assume("title", f"rows above the names of the columns were left out: {place}")
    if text.content[-1] != "\n":
        reading.assume("open-row", "the last line has no line end: it may be cut off")
    read_objects(reading, _objects(text, separator, place, names, usual))


def is_table(text: Text) -> bool:
    """Whether a text is a table with fields of events or operations. One of them may be missing."""
    return _header(text) is not None


def column_names(text: Text) -> Sequence[str]:
    """The names of the columns. Empty if the text is no table."""
    found = _header(text)
    return found[2] if found else ()


def is_joined(text: Text) -> bool:
    """Whether a table has the names of its columns again, because several files were joined."""
    return column_names(text) in _cells(text)


def uncut(text: Text) -> Iterator[str]:
    """Other contents that a table may have had if its last cell is cut off.

    This is possible if the line end is missing, and the cell is the beginning of another cell with
    the same meaning. The contents are the table with the longer cell, and without its last row.
    """
    rows = [] if text.content[-1] in '\n"|' else _cells(text)
    if not rows:
        return
    cell, column = rows[-1][-1], len(rows[-1]) - 1
    fields = operation_fields(column_names(text))
    values = {fields.get(field) for field in ("value", "new", "result")}
    related = [at for at, name in enumerate(column_names(text)) if name in values]
    columns = related if column in related else [column]
    others = (row[at] for row in reversed(rows) for at in columns if at < len(row))
    if longer := next((it for it in others if it != cell and it.startswith(cell)), None):
        yield f"{text.content}{longer.removeprefix(cell)}\n"
        yield text.content.rpartition("\n")[0] + "\n"


def _cells(text: Text) -> list[list[str]]:
    """The cells of each row below the names of the columns."""
    separator, place, _ = _header(text) or (",", 0, ())
    return [[cell.strip() for cell in row] for _, row in _rows(text, separator)][place + 1 :]


def _as_mapped(names: Sequence[str], meanings: Meanings) -> list[str]:
    return [meanings.fields.get(name, name) for name in names]


def _header(text: Text, meanings: Meanings = NO_MEANINGS) -> tuple[str, int, Sequence[str]] | None:
    """The separator, the position of the row with the names of the columns, and the names.

    One necessary column may be missing, because the values may show the process or the function.
    """
    for least, separator in product((3, 2), _SEPARATORS):
        with suppress(csv.Error):
            for place, (_, row) in enumerate(islice(_rows(text, separator), _TITLE_ROWS)):
                names = [name.strip() for name in row]
                usual = _as_mapped(names, meanings)
                event = _EVENT & event_fields(usual).keys()
                operation = _OPERATION & operation_fields(usual).keys()
                if max(len(event), len(operation)) >= least:
                    return separator, place, names
    return None


def _rows(text: Text, separator: str) -> Iterator[tuple[int, list[str]]]:
    """The rows that are not empty, each with its offset in the text.

    In Markdown, a row of dashes follows the names of the columns. It counts as empty.
    """
    at = following = 0

    def lines() -> Iterator[str]:
        nonlocal following
        while following < len(text.content):
            start = following
            following = text.content.find("\n", start) + 1 or len(text.content)
            yield text.content[start:following]

    # A cell can have all elements of a large set.
    csv.field_size_limit(max(csv.field_size_limit(), len(text.content)))
    for row in csv.reader(lines(), delimiter=separator, skipinitialspace=True):
        if any(cell.strip(_RULE) for cell in row):
            yield at, row
        at = following


def _objects(
    text: Text, separator: str, header: int, names: Sequence[str], usual: Sequence[str]
) -> Iterator[tuple[int, Mapping[str, Any]]]:
    """``names`` are those of the columns in the file, and ``usual`` those after ``--map``."""
    operation, event = operation_fields(usual), event_fields(usual)
    times = {operation.get("start"), operation.get("end"), event.get("time")}
    readers = [_time if separator != "," and name in times else _value for name in usual]
    if "key" in event:
        readers[usual.index(event["key"])] = _key
    rows = _rows(text, separator)
    at = 0
    try:
        for place, (at, row) in enumerate(rows):
            if place <= header or [cell.strip() for cell in row] == names:
                continue
            if any(cell.strip() for cell in row[len(names) :]):
                words = f"expected {len(names)} columns, found {len(row)}"
                raise text.error(at, f"{words}. Put values with {separator!r} in quotes")
            if len(row) < len(names) and text.content.find("\n", at) < 0:
                raise text.error(at, f"this row is cut off: expected {len(names)} columns")
            cells = enumerate(zip(names, readers, row, strict=False), start=1)
            yield (
                at,
                {
                    name or f"column {number}": read(cell)
                    for number, (name, read, cell) in cells
                    if name or cell.strip()
                },
            )
    except csv.Error as error:
        raise text.error(at, f"damaged table: {error}") from None
    except RecursionError:
        raise text.error(at, TOO_DEEP) from None
    except _RoundedError as error:
        words = f"a spreadsheet rounded a number to {error}. Show its column without an exponent"
        raise text.error(at, f"{words}, and save the table again") from None


class _RoundedError(Exception):
    """Raised if a spreadsheet has removed digits of a number."""


@lru_cache(maxsize=10_000)
def _value(cell: str) -> Any:
    """The value in a cell: nothing, a number, JSON, a printed Python list, or text.

    Raises:
        _RoundedError: a spreadsheet has rounded the number.
    """
    cell = cell.strip()
    if cell in _NOTHING:
        return None
    if _ROUNDED.fullmatch(cell):
        raise _RoundedError(cell)
    if _HEX.fullmatch(cell):
        return cell
    with suppress(ValueError):
        return not_too_deep(json.loads(cell, parse_constant=str))
    if cell in ("True", "False", "TRUE", "FALSE"):
        return cell[0] == "T"
    if cell[0] in "[(":
        with suppress(ValueError, TypeError, SyntaxError):  # It may have a set, or bytes.
            return thaw(freeze(not_too_deep(ast.literal_eval(cell))))
    return cell


def _time(cell: str) -> Any:
    """Like :func:`_value`, but ``0,5`` is a number. As another value, it may be a list."""
    return _value(cell.replace(",", ".") if _DECIMAL_COMMA.fullmatch(cell.strip()) else cell)


def _key(cell: str) -> Any:
    """Like :func:`_value`, but ``1.1`` and ``1.10`` are different keys."""
    value = _value(cell)
    return cell.strip() if isinstance(value, float) and not value.is_integer() else value
