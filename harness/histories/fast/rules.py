"""Learns from the sample what each form means, and applies this to all of its operations."""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter

import numpy as np

from harness.columns.arrays import Numbers, numbers
from harness.columns.codes import ABSENT, NIL, Codes, as_integers
from harness.columns.steps import Steps
from harness.columns.table import Label, Table
from harness.core.history.columns import FOREVER
from harness.core.operations import Operation, Outcome
from harness.core.transactions import TXN
from harness.core.values import Value
from harness.histories.fast import Unusual, require
from harness.histories.fast.forms import Group, special_processes
from harness.histories.fast.lines import tuples
from harness.histories.fast.steps import of_operations
from harness.histories.fast.times import Span

_NO_TRANSACTION = -1


class Meanings:
    """The columns of a table that depend on the sample.

    Args:
        codes: those of the file.
        steps: those of all transactions in the file.
        process: the code of each operation's process.
    """

    def __init__(self, codes: Codes, steps: Steps, process: Numbers) -> None:
        self._codes, self._steps, self._given = codes, steps, process
        self._numbers: dict[int, int] = {}
        self._labels: dict[Label, int] = {}
        size = len(process)
        self._label, self._process = np.empty(size, np.int64), as_integers(process)
        self._key, self._written, self._result = (np.full(size, NIL) for _ in range(3))
        self._expected = np.full(size, ABSENT)
        self._asked = np.full(size if len(steps.first) else 0, _NO_TRANSACTION)
        self._answered = self._asked.copy()

    def learn(self, groups: Sequence[Group], sample: Sequence[Operation]) -> None:
        """Fills the columns. ``sample`` is what the general reader has made of the sample."""
        forms = [(group, places) for group in groups for places in group.forms]
        require(len(forms) == len(sample), "an operation that the sample leaves out")
        forms.sort(key=lambda it: int(it[0].rows[it[1][0]]))
        operations = sorted(sample, key=attrgetter("index"))
        for (group, places), made in zip(forms, operations, strict=True):
            self._apply(group, places, made)
        # A name gets the next free number, which depends on all ordinary numbers.
        renumbered = any(self._codes.value(code) != it for code, it in self._numbers.items())
        require(not renumbered or special_processes(self._given).all(), "names and numbers")
        require(len({*self._numbers.values()}) == len(self._numbers), "two names of one process")

    def table(self, index: Numbers, times: Span, position: Numbers) -> Table:
        """The operations in the order of the file."""
        is_unknown = np.array([it.outcome is Outcome.INFO for it in self._labels])[self._label]
        has_steps = (self._asked != _NO_TRANSACTION).any()
        return Table(
            codes=self._codes,
            labels=[*self._labels],
            label=self._label,
            index=index,
            process=self._process,
            start=times.start,
            end=np.where(is_unknown, FOREVER, times.end),
            key=self._key,
            expected=self._expected,
            written=self._written,
            result=self._result,
            position=position,
            steps=of_operations(self._steps, self._asked, self._answered) if has_steps else None,
        )

    def _apply(self, group: Group, places: Numbers, made: Operation) -> None:
        rows, call = group.rows[places], made.call
        label = Label(call.f, made.outcome, made.error, made.node)
        self._label[rows] = self._labels.setdefault(label, len(self._labels))
        if code := int(special_processes(self._given[rows[:1]])[0]):
            self._process[rows] = self._numbers[code] = made.process
        require(self._process[rows[0]] == made.process, "a process with another number")
        require(not group.has_map or made.result is None, "a result from a map")
        leaves = _Leaves(self._codes, group, places)
        self._key[rows] = leaves.column(call.key)
        if group.asked is not None:
            self._take_steps(group, places, made)
            return
        require(group.answered is None, "steps only in an answer")
        self._result[rows] = leaves.column(made.result)
        if call.f == "cas" and isinstance(call.value, tuple) and len(call.value) == 2:
            self._expected[rows], self._written[rows] = map(leaves.column, call.value)
        else:
            self._written[rows] = leaves.column(call.value)

    def _take_steps(self, group: Group, places: Numbers, made: Operation) -> None:
        committed = made.outcome is Outcome.OK
        asked, answered = group.asked, group.answered if committed else group.asked
        if asked is None or answered is None or made.call.f != TXN:
            raise Unusual("steps that are no whole transaction")
        rows = group.rows[places]
        self._asked[rows], self._answered[rows] = asked[places], answered[places]
        [steps], [answers] = self._steps.tuples(answered[places[:1]], self._codes)
        fits = made.call.value == steps and made.result == (answers if committed else None)
        require(fits, "steps that the sample changes")


class _Leaves:
    """The leaves of the operations with one form."""

    def __init__(self, codes: Codes, group: Group, places: Numbers) -> None:
        self._codes, self._group, self._places = codes, group, places
        values = codes.decode(numbers(it[places[0]] for it in group.leaves))
        self._sampled = [it[: group.longest] if isinstance(it, tuple) else it for it in values]

    def column(self, value: Value) -> Numbers:
        """The codes of what all operations have in place of a value of the sample.

        If several leaves have this value, they are equal in all operations of the form.
        """
        if value is None:
            return np.broadcast_to(NIL, len(self._places))
        for leaf, sampled in zip(self._group.leaves, self._sampled, strict=True):
            if type(sampled) is type(value) and sampled == value:
                return leaf[self._places]
        if not isinstance(value, tuple):
            raise Unusual("a value that the sample converts")
        return tuples(self._codes, [self.column(it) for it in value], self._places)
