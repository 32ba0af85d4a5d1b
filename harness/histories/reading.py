"""The state of a file while it is read, and the record of what is assumed about it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeAlias

from harness.core.errors import FormatError
from harness.core.operations import History, Operation
from harness.core.values import Value
from harness.histories.entry import Answer, Entry, Stray
from harness.histories.jsonl import Header
from harness.histories.meanings import Meanings
from harness.histories.source import Text

CUT_OFF = "cut-off"
UNREAD_FIELDS = "unread-fields"
_NAMED = 20
"""A warning names at most this number of fields."""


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
    """

    assumption: str
    advice: str
    otherwise: History | None
    unlikely: bool = False
    model: str | None = None
    settled_by: tuple[str, ...] = ()


class Doubted(NamedTuple):
    """A history with a verdict, its text, and a function that reads a changed text."""

    history: History
    text: Text
    read: Callable[[str], History]

    def having(self, operations: Sequence[Operation]) -> History:
        """The history with other operations."""
        return replace(self.history, operations=operations)


OtherReading: TypeAlias = Callable[[Doubted], Iterable[Doubt]]


class Assumption(NamedTuple):
    """Something that a verdict relies on, although the file does not state it.

    Attributes:
        id: the name by which code and tests recognise it.
        text: the warning. Empty if the assumption matters only if it decides the verdict.
        other_reading: what the file may mean if the assumption is wrong. It is called only after a
            violation, because it may read the file again.
        depends_only_on_forms: whether a sample with one operation of each form leads to the same
            assumption as the whole file. Then the fast reader can read the file.
        stricter_reading: like ``other_reading``, but it is called only after a pass.
        fields: the names of the fields that it is about.
    """

    id: str
    text: str = ""
    other_reading: OtherReading | None = None
    depends_only_on_forms: bool = False
    stricter_reading: OtherReading | None = None
    fields: tuple[str, ...] = ()


@dataclass(slots=True)
class IgnoredAnswers:
    """The fields of answers that are not judged.

    Attributes:
        fields: the values of each one, by the index of the operation.
        of_calls: those to which the calls give other values, as to a counter of events.
        mapped: those whose meaning the user has given. They cause no doubt.
    """

    fields: dict[str, dict[int, Value]] = field(default_factory=dict)
    of_calls: set[str] = field(default_factory=set)
    mapped: set[str] = field(default_factory=set)

    def add(self, index: int | None, fields: Iterable[tuple[str, Value]]) -> None:
        """Keeps the names and values of one operation's fields."""
        for name, value in fields:
            if value is not None:
                self.fields.setdefault(name, {})[index or 0] = value


def ignored_fields(names: Iterable[str]) -> list[Assumption]:
    """The warning about the fields that are not judged. Empty if there are none."""
    names = sorted({*names})
    more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
    words = f"these fields are not judged: {', '.join(names[:_NAMED])}{more}"
    warning = Assumption(UNREAD_FIELDS, words, depends_only_on_forms=True, fields=tuple(names))
    return [warning] if names else []


@dataclass(frozen=True, slots=True)
class Recorded:
    """A history with its format. ``header`` has default values for formats without a header.

    ``assumptions`` lists what the harness had to guess about the file. ``history.warnings``
    describes these guesses, and ``doubts()`` returns other ways to read the file.
    """

    format: str
    header: Header
    history: History
    doubts: Callable[[], Iterable[Doubt]] = field(default=tuple, repr=False, compare=False)
    assumptions: tuple[Assumption, ...] = field(default=(), repr=False, compare=False)

    def doubts_of_pass(self) -> Iterator[Doubt]:
        """The other readings that may have a violation although this one has none."""
        file = Doubted(self.history, Text("", ""), lambda _: self.history)
        for assumption in self.assumptions:
            if assumption.stricter_reading is not None:
                yield from assumption.stricter_reading(file)

    def assuming(self, *more: Assumption) -> Recorded:
        """A copy with further assumptions and their warnings."""
        warnings = (*self.history.warnings, *(it.text for it in more if it.text))
        history = replace(self.history, warnings=warnings)
        return replace(self, history=history, assumptions=(*self.assumptions, *more))


def _only_once(_: Mapping[str, str]) -> History:
    raise FormatError("this history has no text that could be read again")


@dataclass(slots=True)
class Reading:
    """A file on its way to a history. Its syntax gives the events, and the guesses change them.

    Attributes:
        text: what the offsets of the events refer to.
        keyed: whether values are ``[key value]``. None if the user has not said it.
        meanings: what the user has said about fields and words.
        again: reads the file with further meanings.
        functions: those of the model, once it is known.
        answers: the completions that state no outcome.
        records: the same, but empty unless the file has one record for each operation.
        numbered: whether the order of lines with equal times is reliable.
        pairs: each call with its completion.
        processes: the number of each process.
        strays: the records that are neither events nor operations.
        left_out: the offsets of the lines that have no operation.
        ignored: the names of the fields that are not judged.
    """

    format: str
    text: Text = field(default=Text("", ""))
    history: History = field(default_factory=lambda: History(()))
    keyed: bool | None = None
    meanings: Meanings = field(default_factory=Meanings)
    again: Callable[[Mapping[str, str]], History] = _only_once
    functions: Set[str] | None = None
    events: list[Entry] = field(default_factory=list)
    answers: Sequence[Answer] = ()
    records: Sequence[Answer] = ()
    numbered: bool = True
    pairs: Sequence[tuple[Entry, Entry]] = ()
    processes: Mapping[int | str, int] = field(default_factory=dict)
    assumptions: list[Assumption] = field(default_factory=list)
    strays: list[Stray] = field(default_factory=list)
    left_out: list[int] = field(default_factory=list)
    ignored: list[str] = field(default_factory=list)
    ignored_answers: IgnoredAnswers = field(default_factory=IgnoredAnswers)

    @property
    def hand_made(self) -> bool:
        """Whether people's own scripts write this format."""
        return self.format in ("json", "csv")

    def change(self, **fields: Any) -> None:
        """Replaces fields of the history."""
        self.history = replace(self.history, **fields)

    def assume(self, id: str, text: str) -> None:
        """Adds an assumption about the syntax."""
        self.assumptions.append(Assumption(id, text))

    def cut_off(self, at: int) -> None:
        """Assumes that the events before an offset are the whole history."""
        words = f"the file is cut off in line {self.text.line(at)}: the events before it were read"
        self.assume(CUT_OFF, words)

    def assumes(self, id: str) -> bool:
        """Whether the assumption with this id was made."""
        return any(it.id == id for it in self.assumptions)
