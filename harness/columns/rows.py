"""Some rows of a table, and the selections that :mod:`harness.columns.selections` offers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, TypeAlias

from harness.columns.arrays import (
    Flags,
    Numbers,
    distinct_of,
    first_of_each,
    in_order_of_appearance,
    numbers,
    order_of_groups,
    place_in,
    ranked,
)
from harness.columns.codes import compared
from harness.columns.lazy import np
from harness.columns.steps import READ
from harness.columns.table import Label, Table
from harness.core.operations import Operation
from harness.core.units import FOREVER
from harness.core.values import Value

Field: TypeAlias = Literal["index", "key", "written", "result"]


class Rows:
    """The operations at some ``places`` of a table, in order of call.

    Each column is computed anew when it is asked for. Equal values have equal codes in it.
    """

    __slots__ = ("places", "table")

    def __init__(self, table: Table, places: Numbers | None = None) -> None:
        self.table = table
        self.places = np.arange(len(table)) if places is None else places

    def __len__(self) -> int:
        return len(self.places)

    def __getitem__(self, wanted: slice | Flags | Numbers) -> Rows:
        return Rows(self.table, self.places[wanted])

    def column(
        self, name: Field | Literal["process", "start", "end", "expected", "position", "label"]
    ) -> Numbers:
        """A column of :class:`Table`."""
        found: Numbers = getattr(self.table, name)[self.places]
        return compared(found) if name in ("key", "expected", "written", "result") else found

    def labelled(self, wanted: Callable[[Label], object]) -> Flags:
        """Which rows have a label that is ``wanted``."""
        return np.array([bool(wanted(it)) for it in self.table.labels], bool)[self.column("label")]

    @property
    def has_transactions(self) -> bool:
        """Whether the arguments and results of transactions are steps, which have no codes."""
        return self.table.steps is not None

    def operations(self) -> list[Operation]:
        """The Python objects."""
        return self.table.operations(self.places)

    def samples(self) -> tuple[Rows, list[int]]:
        """The first row of each form, and the number of rows of each form."""
        forms, first = in_order_of_appearance(self.table.forms[0][self.places])
        return self[first], np.bincount(forms).tolist()

    def like(self, samples: Rows, wanted: Sequence[bool]) -> Rows:
        """The rows with the forms of those ``samples`` that are ``wanted``."""
        forms, count = self.table.forms
        chosen = np.zeros(count, bool)
        chosen[forms[samples.places]] = wanted
        return self[chosen[forms[self.places]]]

    def between(self, time: Literal["start", "end"], low: int, high: int) -> Rows:
        """The rows that began or ended from ``low`` to ``high``, both included."""
        times = self.column(time)
        return self[(low <= times) & (times <= min(high, FOREVER - 1))]

    def called_within(self, periods: Sequence[tuple[int, int]]) -> Rows:
        """The rows that began in one of some periods, which do not include their ends."""
        starts = self.column("start")
        wanted = np.zeros(len(self), bool)
        for first, last in np.searchsorted(starts, np.reshape(periods, (-1, 2))).tolist():
            wanted[first:last] = True
        return self[wanted]

    def highest(self, time: Literal["start", "end"]) -> int | None:
        """The latest start or end. None if there is none."""
        times = self.column(time)
        times = times[times != FOREVER]
        return int(times.max()) if len(times) else None

    def having(self, field: Field, values: Sequence[Value], *, not_: bool) -> Rows:
        """The rows with one of some values in a field. With ``not_``, all other rows."""
        if field == "index":
            wanted = numbers(it for it in values if isinstance(it, int))
        else:
            wanted = compared(self.table.codes.encode(values))
        return self[np.isin(self.column(field), wanted, invert=not_)]

    def by_key(self) -> dict[Value, Rows]:
        """The rows of each key, in the order of the keys' first calls."""
        keys, first = in_order_of_appearance(self.column("key"))
        places = self.places[order_of_groups(keys, len(first))]
        bounds = [0, *np.cumsum(np.bincount(keys)).tolist()]
        names = self.table.codes.decode(self.table.key[self.places[first]])
        return {
            name: Rows(self.table, places[bounds[at] : bounds[at + 1]])
            for at, name in enumerate(names)
        }

    def changed_keys(self) -> list[Value]:
        """The keys that the steps of transactions change, each once."""
        steps = self.table.steps
        assert steps is not None
        own, _ = steps.of_rows(self.places)
        return self.table.codes.decode(distinct_of(steps.key[own[steps.f[own] != READ]])[0])

    def distinct(self, field: Field) -> Rows:
        """The first row with each value in a field."""
        return self[np.sort(first_of_each(*ranked(self.column(field))))]

    def unwritten(self, changes: Rows) -> Rows:
        """The rows whose result none of the ``changes`` writes."""
        return self[np.isin(self.column("result"), changes.column("written"), invert=True)]

    def unread(self, reads: Rows, *, listed: bool) -> Rows:
        """The rows whose value none of the ``reads`` returned, alone or ``listed`` with others."""
        seen = reads.column("result")
        if listed:
            codes = self.table.codes
            lists = (it for it in codes.decode(distinct_of(seen)[0]) if isinstance(it, tuple))
            seen = compared(codes.encode([*set[Value]().union(*lists)]))
        return self[np.isin(self.column("written"), seen, invert=True)]

    def unmatched(self, changes: Rows) -> Rows:
        """The rows that repeat a result, or ended before a change began to write it."""
        results = self.column("result")
        ends = self.column("end")
        began = np.append(changes.column("start"), FOREVER)
        too_early = (began[place_in(changes.column("written"), results)] > ends) | (ends == FOREVER)
        return self[too_early | (place_in(results, results) < np.arange(len(self)))]

    def counts(self, field: Field) -> dict[Value, int]:
        """How many rows have each value in a field."""
        found, counts = np.unique(self.column(field), return_counts=True)
        values = found.tolist() if field == "index" else self.table.codes.decode(found)
        return dict(zip(values, counts.tolist(), strict=True))
