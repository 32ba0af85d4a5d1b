"""All operations of a history as columns, and the conversions from and to Python objects."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, NamedTuple

from harness.columns.arrays import Numbers, grouped, numbers
from harness.columns.codes import ABSENT, Codes
from harness.columns.lazy import np
from harness.columns.steps import NO_LIST, Steps
from harness.core.operations import FIRST_FINAL, Call, Operation, Outcome
from harness.core.units import FOREVER
from harness.core.values import Value

NO_POSITION = -FOREVER


class Label(NamedTuple):
    """What many operations have in common."""

    f: str
    outcome: Outcome
    error: str | None
    node: str | None


@dataclass(frozen=True)
class Table:
    """One row for each operation, in order of call. The columns are the fields of ``Operation``.

    Attributes:
        labels, label: the different labels, and the place of each operation's label among them.
        end: ``FOREVER`` if the outcome is unknown.
        key, result: codes.
        expected, written: the codes of the argument. A ``cas`` with a pair has both. Any other
            operation has its whole argument in ``written``, and ``ABSENT`` in ``expected``.
        position: :data:`NO_POSITION` if the answer has none.
        steps: the steps of transactions, whose ``written`` and ``result`` are then nil. None if
            transactions are stored like any other operation.
    """

    codes: Codes
    labels: Sequence[Label]
    label: Numbers
    index: Numbers
    process: Numbers
    start: Numbers
    end: Numbers
    key: Numbers
    expected: Numbers
    written: Numbers
    result: Numbers
    position: Numbers
    steps: Steps | None = None

    def __len__(self) -> int:
        return len(self.label)

    @cached_property
    def forms(self) -> tuple[Numbers, int]:
        """The number of each row's form (:mod:`harness.columns.selections`), and their count."""
        marks = 2 * (self.process >= FIRST_FINAL) + (self.position != NO_POSITION)
        values = (self.key, self.expected, self.written, self.result)
        form, count = grouped(self.label, marks, *map(self.codes.types, values))
        if self.steps is None:
            return form, count
        steps, owners = self.steps.of_rows(np.arange(len(self)))
        types = (self.codes.types(it[steps]) for it in (self.steps.key, self.steps.value))
        length = np.clip(self.steps.length[steps], NO_LIST, 1)
        kinds, count = grouped(self.steps.f[steps], length, *types)
        for kind in range(count):
            has_kind = np.bincount(owners[kinds == kind], minlength=len(self)).clip(0, 1)
            form, _ = grouped(form, has_kind)
        return grouped(form)

    def in_order(self, rows: Numbers) -> Table:
        """The table with its rows in another order."""
        columns: dict[str, Any] = {
            name: it[rows] for name, it in vars(self).items() if isinstance(it, np.ndarray)
        }
        steps = self.steps and replace(
            self.steps, first=self.steps.first[rows], count=self.steps.count[rows]
        )
        return replace(self, **columns, steps=steps)

    def operations(self, rows: Numbers) -> list[Operation]:
        """The Python objects of some rows."""
        labels = [self.labels[it] for it in self.label[rows].tolist()]
        keys, values, results = (
            self.codes.decode(it[rows]) for it in (self.key, self.written, self.result)
        )
        expected = self.expected[rows]
        pairs = np.flatnonzero(expected != ABSENT)
        for place, old in zip(pairs.tolist(), self.codes.decode(expected[pairs]), strict=True):
            values[place] = (old, values[place])
        if self.steps is not None:
            for place, steps in enumerate(zip(*self.steps.tuples(rows, self.codes), strict=True)):
                if steps[0]:
                    values[place] = steps[0]
                    results[place] = steps[1] if labels[place].outcome is Outcome.OK else None
        return [
            *map(
                Operation,
                self.index[rows].tolist(),
                self.process[rows].tolist(),
                map(Call, [it.f for it in labels], keys, values),
                [it.outcome for it in labels],
                self.start[rows].tolist(),
                [None if it == FOREVER else it for it in self.end[rows].tolist()],
                results,
                [it.error for it in labels],
                [it.node for it in labels],
                [None if it == NO_POSITION else it for it in self.position[rows].tolist()],
            )
        ]


def table_of(operations: Sequence[Operation]) -> Table:
    """The table of some Python objects.

    Raises:
        TypeError: a value is not hashable.
        OverflowError: a time or a number of an operation needs more than 64 bits.
    """
    codes = Codes()
    calls = [it.call for it in operations]
    known: dict[tuple[str, Outcome, str | None, str | None], int] = {}
    common = [(it.call.f, it.outcome, it.error, it.node) for it in operations]
    label = numbers([known.setdefault(it, len(known)) for it in common])
    labels = [Label(*it) for it in known]
    written: list[Value] = [it.value for it in calls]
    expected = np.full(len(calls), ABSENT)
    is_cas = np.array([it.f == "cas" for it in labels], bool)
    pairs = {
        place: value
        for place in np.flatnonzero(is_cas[label]).tolist()
        if isinstance(value := written[place], tuple) and len(value) == 2
    }
    expected[numbers(pairs)] = codes.encode([old for old, _ in pairs.values()])
    for place, (_, new) in pairs.items():
        written[place] = new
    positions = [it.position for it in operations]
    return Table(
        codes=codes,
        labels=labels,
        label=label,
        index=numbers([it.index for it in operations]),
        process=numbers([it.process for it in operations]),
        start=numbers([it.start for it in operations]),
        end=numbers([FOREVER if it.end is None else it.end for it in operations]),
        key=codes.encode([it.key for it in calls]),
        expected=expected,
        written=codes.encode(written),
        result=codes.encode([it.result for it in operations]),
        position=numbers([NO_POSITION if it is None else it for it in positions]),
    )
