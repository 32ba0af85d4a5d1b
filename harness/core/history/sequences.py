"""A part of a sequence, such as a log, and what each client saw of it. Reports draw it."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Cell:
    """What a client saw at an offset or a revision.

    ``text`` is empty if the client saw nothing there. ``wrong`` marks the violation.
    """

    position: int
    text: str = ""
    wrong: bool = False


@dataclass(frozen=True, slots=True)
class Row:
    """What one client saw, in the order in which it saw it.

    ``operation`` is the event index of the call, if the row shows only one.
    """

    label: str
    cells: tuple[Cell, ...]
    operation: int | None = None


@dataclass(frozen=True, slots=True)
class SequenceView:
    """Rows with a common axis. ``unit`` names the axis, such as ``offset in k3``."""

    unit: str
    rows: tuple[Row, ...]
