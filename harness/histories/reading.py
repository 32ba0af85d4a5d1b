"""A history with its format, and the record of what is assumed about it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeAlias

from harness.columns.rows import Rows
from harness.columns.selections import as_columns, of_file
from harness.columns.table import Table
from harness.core.operations import History, Operation, Outcome
from harness.histories.jsonl import Header

CUT_OFF = "cut-off"


def is_home_made(format: str) -> bool:
    """Whether people's own scripts write a format. All others have a definition."""
    return format.partition(":")[0] in ("json", "csv")


class Doubt(NamedTuple):
    """Another reading of a file. A verdict is certain only if every reading has it.

    Attributes:
        assumption: the end of the sentence "There is a violation only if", or of "The history
            passes only if".
        advice: what the user can do, as a sentence.
        otherwise: the history if the assumption is wrong. None if it is unknown.
        unlikely: whether the other reading counts only if it has the opposite verdict.
        model: the model for the other reading, if it needs another one.
        settled_by: the models with which a user rules out the other reading.
        confirmed_by: the meanings with which a user confirms the assumption. The advice lacks them,
            because a question has one option for all its doubts.
    """

    assumption: str
    advice: str
    otherwise: History | None
    unlikely: bool = False
    model: str | None = None
    settled_by: tuple[str, ...] = ()
    confirmed_by: Mapping[str, str] | None = None


OtherReading: TypeAlias = Callable[[History], Iterable[Doubt]]
"""Gets a history that has a verdict."""


class Assumption(NamedTuple):
    """Something that a verdict relies on, although the file does not state it.

    Attributes:
        id: the name by which code and tests recognise it.
        text: the warning. Empty if the assumption matters only if it decides the verdict.
        other_reading: what the file may mean if the assumption is wrong. It is called only after a
            violation.
        stricter_reading: like ``other_reading``, but it is called only after a pass.
    """

    id: str
    text: str = ""
    other_reading: OtherReading | None = None
    stricter_reading: OtherReading | None = None


@dataclass(frozen=True, slots=True)
class Recorded:
    """A history with its format. ``header`` has default values for formats without a header.

    ``assumptions`` lists what the harness had to guess about the file. ``history.warnings``
    describes these guesses, and ``doubts()`` returns other ways to read the file.
    """

    format: str
    header: Header
    history: History
    assumptions: tuple[Assumption, ...] = field(default=(), repr=False, compare=False)

    def __reduce__(self) -> tuple[type, tuple[str, Header, History]]:
        """The other readings need all records of the file, so a pickle leaves them out."""
        return Recorded, (self.format, self.header, self.history)

    def doubts(self) -> Iterator[Doubt]:
        """The other readings that may have no violation although this one has one."""
        for assumption in self.assumptions:
            if assumption.other_reading is not None:
                yield from assumption.other_reading(self.history)

    def doubts_of_pass(self) -> Iterator[Doubt]:
        """The other readings that may have a violation although this one has none."""
        for assumption in self.assumptions:
            if assumption.stricter_reading is not None:
                yield from assumption.stricter_reading(self.history)

    def assuming(self, *more: Assumption) -> Recorded:
        """A copy with further assumptions and their warnings."""
        warnings = (*self.history.warnings, *(it.text for it in more if it.text))
        history = replace(self.history, warnings=warnings)
        return replace(self, history=history, assumptions=(*self.assumptions, *more))


@dataclass(slots=True)
class Reading:
    """A history while guesses about its values change it.

    ``functions`` are those of the model, once it is known.
    """

    format: str
    history: History
    functions: Set[str] | None = None

    @property
    def is_home_made(self) -> bool:
        """Whether the format has no definition."""
        return is_home_made(self.format)

    def change(self, **fields: Any) -> None:
        """Replaces fields of the history."""
        self.history = replace(self.history, **fields)

    def table(self) -> Table:
        """The operations as columns."""
        rows = as_columns(self.history.operations).rows
        return rows.table if len(rows) == len(rows.table) else rows.table.in_order(rows.places)

    def change_table(self, table: Table) -> None:
        """Replaces the operations."""
        self.change(operations=of_file(Rows(table), list if self.format == "jsonl" else tuple))


def unanswered(operation: Operation) -> Operation:
    """The operation with an unknown outcome."""
    return replace(operation, outcome=Outcome.INFO, end=None, result=None)
