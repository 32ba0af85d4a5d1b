"""The picture of a sequence: a column for each position, and a row for what each client saw."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.core.history.sequences import Cell, Row
from harness.core.verdict import Anomaly
from harness.reports.textline import WIDTH
from harness.reports.words import columns, numeral, shorten, without_middle

MOST_COLUMNS = 12
LONGEST_CELL = 18
LONGEST_LABEL = 40


@dataclass(frozen=True, slots=True)
class Grid:
    """A table. Each row has a label, and a style and a text for each column."""

    head: tuple[str, ...]
    rows: tuple[tuple[str, tuple[tuple[str, str], ...]], ...]


def grid(anomaly: Anomaly | None, most: int = MOST_COLUMNS) -> Grid | None:
    """The ``most`` positions that are nearest to the violation. None if it has no sequence."""
    if anomaly is None or anomaly.sequence is None:
        return None
    view = anomaly.sequence
    shown = _positions([cell for row in view.rows for cell in row.cells], most)
    rows = []
    for row in view.rows:
        label = shorten(row.label, LONGEST_LABEL)
        if row.operation in anomaly.operations:
            label = f"{numeral(anomaly.operations.index(row.operation) + 1)} {label}"
        for cells in _ascending(row, shown):
            rows.append((label, tuple(_styled(cells.get(it)) for it in shown)))
            label = "… and then"
    head = ("…" if it is None else str(it) for it in shown)
    return Grid((shorten(view.unit, LONGEST_LABEL), *head), tuple(rows))


def lines(anomaly: Anomaly | None) -> list[str]:
    """The picture as text, with as many columns as fit on a line."""
    found: list[str] = []
    for most in range(MOST_COLUMNS, 0, -1):
        if table := grid(anomaly, most):
            rows = [(label, *(text for _, text in cells)) for label, cells in table.rows]
            found = ["", *map(str.rstrip, columns([table.head, *rows]))]
        if all(len(it) <= WIDTH for it in found):
            break
    return found


def _positions(cells: list[Cell], most: int) -> list[int | None]:
    """The position of each column. None stands for positions that are left out between two.

    It chooses the ``most`` positions that are nearest to a wrong cell, or else the last ones.
    """
    known = sorted({cell.position for cell in cells})
    wrong = {cell.position for cell in cells if cell.wrong}
    wrong_places = [place for place, position in enumerate(known) if position in wrong]
    centres = wrong_places[:most] or [len(known)]

    def distance(place: int) -> int:
        return min(abs(place - centre) for centre in centres)

    nearest = sorted(range(len(known)), key=distance)
    chosen = sorted(nearest[:most])
    shown: list[int | None] = []
    for place in chosen:
        if shown and place - 1 not in chosen:
            shown.append(None)
        shown.append(known[place])
    return shown


def _ascending(row: Row, shown: list[int | None]) -> Iterator[dict[int | None, Cell]]:
    """Splits a row wherever it goes back or repeats a position."""
    part: dict[int | None, Cell] = {}
    last = 0
    for cell in (it for it in row.cells if it.position in shown):
        if part and cell.position <= last:
            yield part
            part = {}
        part[cell.position] = cell
        last = cell.position
    yield part


def _styled(cell: Cell | None) -> tuple[str, str]:
    if cell is None:
        return "", ""
    text = without_middle(cell.text, LONGEST_CELL)
    if cell.wrong:
        return ("wrong", f"✕ {text}") if text else ("wrong absent", "✕ missing")
    return ("seen", text) if text else ("absent", "–")
