"""What each reader makes of a file: one row for each record, and one column for each field."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from copy import copy

from harness.columns.arrays import Growing, Numbers
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.errors import FormatError
from harness.histories.reading import CUT_OFF, Assumption
from harness.histories.source import Text
from harness.histories.syntax.tree import Tree

MOST_FIELDS = 1000
"""The limit for the different names of fields in the records of a history."""
TOO_MANY_FIELDS = f"the records have more than {MOST_FIELDS:,} different fields, which is the limit"


class Records:
    """The records of one or more files. A field that a record lacks is nil.

    Attributes:
        paths, file: the files, and the place of each record's file among them.
        line, column: where each record begins.
        assumptions: what has been assumed about the files so far.
        left_out: the numbers of the lines that have no operation.
    """

    def __init__(self) -> None:
        self.tree = Tree()
        self.columns: dict[str, Numbers] = {}
        self.paths: list[str] = []
        self.file: Numbers = np.empty(0, np.int64)
        self.line = self.column = self.file
        self.assumptions: list[Assumption] = []
        self.left_out: list[int] = []
        self._added: dict[str, Growing] = defaultdict(lambda: Growing("q"))
        self._places = (Growing("i"), Growing("i"), Growing("i"))

    def __len__(self) -> int:
        return len(self.line)

    def add(
        self, path: str, columns: Mapping[str, Numbers], line: Numbers, column: Numbers
    ) -> None:
        """Adds some records. They become visible with :meth:`finish`."""
        if self.paths[-1:] != [path]:
            self.paths.append(path)
        if len(self._added.keys() | columns.keys()) > MOST_FIELDS:
            raise FormatError(f"{path}:{line[0]}:1: {TOO_MANY_FIELDS}")
        for name, codes in columns.items():
            self._filled(name).add(codes)
        file = np.full(len(line), len(self.paths) - 1)
        for places, more in zip(self._places, (file, line, column), strict=True):
            places.add(more)

    def _filled(self, name: str) -> Growing:
        """A column with nil for the last records, if these lack its field."""
        column = self._added[name]
        column.add(np.full(len(self._places[0]) - len(column), NIL))
        return column

    def add_at(self, text: Text, starts: Numbers, columns: Mapping[str, Numbers]) -> None:
        """Adds records that begin at some offsets of a text."""
        line_ends = np.flatnonzero(np.frombuffer(text.content, np.uint8) == ord("\n"))
        before = np.searchsorted(line_ends, starts)
        column = starts - np.append(-text.column, line_ends)[before]
        self.add(text.path, columns, text.line + before, column)

    def finish(self) -> None:
        """Joins the added records."""
        self.columns = {name: self._filled(name).whole() for name in self._added}
        self.file, self.line, self.column = (places.whole() for places in self._places)
        self._added = {}

    def some(self, rows: Numbers) -> Records:
        """A copy with only some of the records."""
        found = copy(self)
        found.columns = {name: codes[rows] for name, codes in self.columns.items()}
        found.file, found.line, found.column = self.file[rows], self.line[rows], self.column[rows]
        return found

    def error(self, row: int | np.integer, words: str) -> FormatError:
        """The exception for an error in a record."""
        path = self.paths[self.file[row]]
        return FormatError(f"{path}:{self.line[row]}:{self.column[row]}: {words}")

    def assume(self, id: str, text: str) -> None:
        """Adds an assumption about the syntax."""
        if (assumption := Assumption(id, text)) not in self.assumptions:
            self.assumptions.append(assumption)

    def cut_off(self, line: int) -> None:
        """Assumes that the records before a line are the whole history."""
        self.assume(CUT_OFF, f"the file is cut off in line {line}: the events before it were read")
