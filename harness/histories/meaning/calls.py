"""The operations of a file while their meaning is decided, and their way into a table."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, fields
from typing import Any, Literal, TypeAlias

from harness.columns.arrays import (
    Flags,
    Numbers,
    distinct_of,
    first_of_each,
    grouped,
    order_of_groups,
    ranked,
    sorted_places,
)
from harness.columns.codes import ABSENT, NIL
from harness.columns.lazy import np
from harness.columns.steps import Steps
from harness.columns.table import NO_POSITION, Label, Table
from harness.core.errors import FormatError
from harness.core.operations import History, Outcome
from harness.core.units import FOREVER
from harness.histories.meanings import Meanings
from harness.histories.reading import Assumption, Doubt
from harness.histories.syntax.records import Records
from harness.histories.syntax.tree import Tree

OK, FAIL, INFO, UNSTATED = range(4)
"""The outcomes. The last one is that of an answer whose other fields have to show it."""
OUTCOME_OF = (Outcome.OK, Outcome.FAIL, Outcome.INFO)
NO_ROW = -1

Again: TypeAlias = Callable[[Mapping[str, str]], History]
"""Reads the records with further meanings."""


@dataclass(kw_only=True)
class Calls:
    """One row for each operation, in the order of the file. Values are codes of the tree.

    Attributes:
        row, end_row: the records of the call and of its completion, which may be :data:`NO_ROW`.
        index, outcome, start, end, position: plain numbers.
        end_key: the key in the completion.
        beside: a value in the answer that is not its result, unless that is only a status.
        sent_version, version, condition: the versions in the call and in the answer, and the one
            that the call requires.
        token: a fencing token in a field of its own.
        requests, answers: the fields without a role in the calls and in the answers.
        are_records: whether each operation is one record.
        has_versions_in_answers: whether a record has its version within its answer.
        left_out: the numbers of the lines without an operation.
    """

    records: Records
    meanings: Meanings
    again: Again
    is_home_made: bool
    row: Numbers
    end_row: Numbers
    index: Numbers
    process: Numbers
    f: Numbers
    outcome: Numbers
    start: Numbers
    end: Numbers
    key: Numbers
    end_key: Numbers
    argument: Numbers
    result: Numbers
    beside: Numbers
    error: Numbers
    node: Numbers
    position: Numbers
    sent_version: Numbers
    version: Numbers
    condition: Numbers
    token: Numbers
    requests: dict[str, Numbers] = field(default_factory=dict)
    answers: dict[str, Numbers] = field(default_factory=dict)
    are_records: bool = False
    has_versions_in_answers: bool = False
    timed: bool = True
    completions_only: bool = False
    left_out: list[int] = field(default_factory=list)
    assumptions: list[Assumption] = field(default_factory=list)

    def __len__(self) -> int:
        return len(self.row)

    @property
    def tree(self) -> Tree:
        """The values."""
        return self.records.tree

    def functions(self) -> list[str]:
        """The functions that are called."""
        return [*map(str, self.tree.distinct(self.f))]

    def of(self, wanted: Callable[[str], object]) -> Flags:
        """Which operations have a function that is ``wanted``."""
        return self.tree.where(self.f, wanted)

    def code(self, word: str) -> int:
        """The code of a text."""
        return self.tree.codes.code(word)

    def in_completions(self, codes: Numbers) -> Numbers:
        """The values that a column of the records has in the completions."""
        return np.where(self.end_row == NO_ROW, NIL, codes[self.end_row])

    def keep(self, wanted: Flags | Numbers) -> None:
        """Leaves out the other operations."""
        for name in (one.name for one in fields(self)):
            if isinstance(column := getattr(self, name), np.ndarray):
                setattr(self, name, column[wanted])
        self.requests = {name: codes[wanted] for name, codes in self.requests.items()}
        self.answers = {name: codes[wanted] for name, codes in self.answers.items()}

    def successions(self) -> tuple[Numbers, Numbers]:
        """Each operation that is not the last of its process, and the next one of that process."""
        order = order_of_groups(*ranked(self.process))
        same = np.flatnonzero(np.diff(self.process[order]) == 0)
        return order[same], order[same + 1]

    def refusal(self, place: int | np.integer[Any], words: str) -> FormatError:
        """The exception for an error in a call."""
        return self.records.error(self.row[place], words)

    def assume(self, id: str, text: str = "") -> None:
        """Adds an assumption that has no other reading."""
        self.assumptions.append(Assumption(id, text))

    def ask(self, after: Literal["pass", "violation"], question: Question) -> None:
        """Adds an assumption about which the user is asked if it decides this verdict."""
        again = self.again

        def other(_: History) -> Iterator[Doubt]:
            return question.doubts(again)

        readings = {"stricter_reading" if after == "pass" else "other_reading": other}
        self.assumptions.append(Assumption("question", "", **readings))

    def table(self, steps: Steps | None = None) -> Table:
        """The operations in order of call. ``steps`` replace the values of the transactions."""
        tree = self.tree
        groups, count = grouped(self.f, self.outcome, self.error, self.node)
        first = first_of_each(groups, count)
        common: list[Any] = [
            tree.values(column[first]) for column in (self.f, self.error, self.node)
        ]
        outcomes = [OUTCOME_OF[outcome] for outcome in self.outcome[first].tolist()]
        argument, result = self.argument, self.result
        if steps is not None:
            argument, result = (np.where(steps.count > 0, NIL, one) for one in (argument, result))
        is_pair = (self.f == self.code("cas")) & (tree.sizes(argument) == 2)
        expected = np.full(len(self), ABSENT)
        if is_pair.any():
            expected[is_pair] = tree.frozen(tree.item(argument[is_pair], 0))
            argument = np.where(is_pair, tree.item(argument, 1), argument)
        table = Table(
            codes=tree.codes,
            labels=[*map(Label, common[0], outcomes, *common[1:])],
            label=groups,
            index=self.index,
            process=self.process,
            start=self.start,
            end=np.where(self.outcome == INFO, FOREVER, self.end),
            key=tree.frozen(self.key),
            expected=expected,
            written=tree.frozen(argument),
            result=tree.frozen(result),
            position=self.position,
            steps=steps,
        )
        is_sorted = (self.start[1:] >= self.start[:-1]).all()
        return table if is_sorted else table.in_order(sorted_places(self.start))


@dataclass(frozen=True)
class Question:
    """An assumption that ``--map`` can confirm or correct (see :class:`Doubt`).

    The other reading is the file with the meanings ``tried``, so the advice gives what was tried.
    """

    assumption: str
    advice: str
    tried: Mapping[str, str]
    confirmed_by: Mapping[str, str]
    unlikely: bool = False

    def doubts(self, again: Again) -> Iterator[Doubt]:
        """The doubt, unless the file cannot be read with these meanings."""
        with suppress(FormatError):
            other = again(self.tried)
            yield Doubt(
                self.assumption, self.advice, other, self.unlikely, confirmed_by=self.confirmed_by
            )


def no_positions(count: int) -> Numbers:
    """The column ``position`` of a file without positions."""
    return np.broadcast_to(NO_POSITION, count)


def combinations(*columns: Numbers) -> Iterator[tuple[int, ...]]:
    """The different rows of some columns."""
    first = first_of_each(*grouped(*columns))
    return zip(*(column[first].tolist() for column in columns), strict=True)


def is_among(codes: Numbers, known: Numbers) -> Flags:
    """Which codes are among some others."""
    return np.isin(codes, distinct_of(known)[0])
