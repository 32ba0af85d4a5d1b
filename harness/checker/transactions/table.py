"""The transactions of a history as columns. A transaction is identified by its place."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate, chain
from typing import NamedTuple

from harness.checker.transactions.joins import changes, first_in_groups, spread_in_chunks
from harness.checker.transactions.steps import checked, list_of, model_of, rows_of, steps_of
from harness.columns.arrays import Flags, Numbers, numbers, sorted_places, spread
from harness.columns.codes import NIL, Codes, compared
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import Columns, samples
from harness.columns.steps import APPEND, NO_LIST, READ, WRITE, Steps
from harness.core import transactions
from harness.core.operations import FIRST_FINAL, Operation, Outcome
from harness.core.transactions import DELETE, INIT, LIST_APPEND, SELECT, TXN, Step
from harness.core.units import FOREVER
from harness.core.values import Value


class Calls(NamedTuple):
    """One row for each transaction.

    Attributes:
        process, start, end: numbers that compare as those of the history do. The end is
            ``FOREVER`` if the outcome is unknown.
        acknowledged: whether the client was told that the transaction committed.
        is_init: whether the call gives the initial registers. Such a call is not acknowledged.
    """

    event: Numbers
    process: Numbers
    start: Numbers
    end: Numbers
    acknowledged: Flags
    aborted: Flags
    is_init: Flags
    is_final: Flags


class Answers(NamedTuple):
    """The lists that reads returned. A read has the first ``length`` elements of a stored list.

    Each key has a stored list with its own number, which is its longest answer. A further list is
    stored for each read that is no prefix of it.

    Attributes:
        stored, length: for each step. The length is ``NO_LIST`` for a write.
        source, first: for each stored list, the step that returned it and its first element.
        of, place, value: for each element, its stored list, its place there, and its code.
    """

    stored: Numbers
    length: Numbers
    source: Numbers
    first: Numbers
    of: Numbers
    place: Numbers
    value: Numbers


@dataclass(frozen=True)
class Transactions:
    """The calls, and one row for each write and each answered read.

    The steps are sorted by key, and those of a key are in the order of the history. The rows that a
    query returned count as reads, and a delete writes nil.

    Attributes:
        key_codes: the code of each key. Keys are numbered from 0.
        owner: the transaction of each step.
        position: the order of the steps in the history.
        value: the code of what is written, or of the answer of a register.
        lists: the answers, if the keys are lists.
    """

    operations: Sequence[Operation]
    model: str
    calls: Calls
    codes: Codes
    key_codes: Numbers
    owner: Numbers
    position: Numbers
    is_write: Flags
    key: Numbers
    value: Numbers
    lists: Answers | None

    def __len__(self) -> int:
        return len(self.operations)

    @cached_property
    def key_names(self) -> Sequence[Value]:
        """The keys as the history has them."""
        return self.codes.decode(self.key_codes)

    @cached_property
    def key_numbers(self) -> Mapping[Value, int]:
        """The inverse of :attr:`key_names`."""
        return {name: number for number, name in enumerate(self.key_names)}


def transactions_of(operations: Sequence[Operation], model: str | None = None) -> Transactions:
    """The table of a history. ``model`` is needed only if no transaction writes.

    Raises:
        UsageError: an operation is not a transaction, or there are both lists and registers.
    """
    forms = [*checked(samples(operations))]
    model = model_of(forms, model)
    if not isinstance(operations, Columns):
        return of_checked(forms, model)
    steps = operations.rows.table.steps
    if steps is None or not all(_fits_columns(it, model) for it in samples(operations)):
        return of_checked([*checked(operations)], model)
    rows = operations.rows
    return _sorted(operations, model, _calls_of(rows), rows.table.codes, steps, rows.places)


def of_checked(operations: Sequence[Operation], model: str) -> Transactions:
    """The table of Python objects whose form is checked."""
    is_init = np.array([it.call.f == INIT for it in operations], bool)
    times = _comparable([it.start for it in operations] + [it.end or 0 for it in operations])
    has_end = np.array([it.end is not None for it in operations], bool)
    calls = Calls(
        event=numbers([it.index for it in operations]),
        process=_comparable([it.process for it in operations]),
        start=times[: len(operations)],
        end=np.where(has_end, times[len(operations) :], FOREVER),
        acknowledged=np.array([it.outcome is Outcome.OK for it in operations], bool) & ~is_init,
        aborted=np.array([it.outcome is Outcome.FAIL for it in operations], bool),
        is_init=is_init,
        is_final=np.array([it.final for it in operations], bool),
    )
    each = [*map(steps_of, operations)]
    if model == transactions.CLOSED_PREDICATE:
        each = [*map(_as_reads_and_writes, each)]
    codes = Codes()
    steps = _encoded(each, codes, lists=model == LIST_APPEND)
    return _sorted(operations, model, calls, codes, steps, np.arange(len(operations)))


def answers_of(key: Numbers, offset: Numbers, length: Numbers, items: Numbers) -> Answers:
    """Stores the lists of some steps that are sorted by key. Each list is a part of ``items``."""
    firsts = changes(key).nonzero()[0]
    is_longest = length == np.maximum.reduceat(length, firsts)[key]
    longest = first_in_groups(key, len(firsts), is_longest.nonzero()[0])
    common = common_lengths(items, offset, offset[longest][key], length)
    others = (common < length).nonzero()[0]
    stored, source = key.copy(), np.concatenate((longest, others))
    stored[others] = np.arange(len(longest), len(source))
    sizes = np.maximum(length[source], 0)
    of, place = spread(sizes)
    value = items[offset[source][of] + place]
    return Answers(stored, length, source, sizes.cumsum() - sizes, of, place, value)


def common_lengths(items: Numbers, one: Numbers, other: Numbers, limit: Numbers) -> Numbers:
    """How many items are equal from two offsets onwards, up to a limit."""
    common = limit.copy()
    for rows, places in spread_in_chunks(np.maximum(limit, 0) * (one != other)):
        differs = items[one[rows] + places] != items[other[rows] + places]
        np.minimum.at(common, rows[differs], places[differs])
    return common


def _comparable(values: Sequence[int]) -> Numbers:
    """The numbers, or their ranks if some need more than 64 bits."""
    try:
        return numbers(values)
    except OverflowError:
        return np.unique(np.array(values, object), return_inverse=True)[1]


def _fits_columns(operation: Operation, model: str) -> bool:
    """Whether the steps of this form need no conversion."""
    if operation.call.f != TXN or operation.call.key is not None:
        return False
    answers = (it for name, _, it in steps_of(operation) if name == transactions.READ)
    is_list = {isinstance(it, tuple) for it in answers if it is not None}
    return model != transactions.CLOSED_PREDICATE and is_list <= {model == LIST_APPEND}


def _calls_of(rows: Rows) -> Calls:
    return Calls(
        event=rows.column("index"),
        process=rows.column("process"),
        start=rows.column("start"),
        end=rows.column("end"),
        acknowledged=rows.labelled(lambda it: it.outcome is Outcome.OK),
        aborted=rows.labelled(lambda it: it.outcome is Outcome.FAIL),
        is_init=np.zeros(len(rows), bool),
        is_final=rows.column("process") >= FIRST_FINAL,
    )


def _as_reads_and_writes(steps: Sequence[Step]) -> tuple[Step, ...]:
    plain: list[Step] = []
    for name, key, value in steps:
        if name == SELECT:
            plain += [(transactions.READ, *row) for row in rows_of(value)]
        else:
            plain.append((name, key, None if name == DELETE else value))
    return tuple(plain)


def _encoded(each: Sequence[Sequence[Step]], codes: Codes, *, lists: bool) -> Steps:
    """The steps of each transaction as columns."""
    steps = [*chain.from_iterable(each)]
    is_read = np.array([it[0] == transactions.READ for it in steps], bool)
    keys, values = [it[1] for it in steps], [it[2] for it in steps]
    offset, length = np.zeros(len(steps), np.int64), np.full(len(steps), NO_LIST)
    items: list[Value] = []
    if lists:
        reads = is_read.nonzero()[0].tolist()
        answers = [list_of(values[it]) for it in reads]
        offset[is_read], items = _shared([keys[it] for it in reads], answers)
        length[is_read] = [*map(len, answers)]
        for read in reads:
            values[read] = None
    sizes = [*map(len, each)]
    return Steps(
        first=numbers(accumulate(sizes, initial=0))[:-1],
        count=numbers(sizes),
        f=np.where(is_read, READ, APPEND if lists else WRITE),
        key=codes.encode(keys),
        value=codes.encode(values),
        offset=offset,
        length=length,
        items=codes.encode(items),
    )


def _shared(
    keys: Sequence[Value], answers: Sequence[tuple[Value, ...]]
) -> tuple[list[int], list[Value]]:
    """The offset of each answer, and the items. Most answers need no items of their own."""
    longest: dict[Value, tuple[Value, ...]] = {}
    for key, answer in zip(keys, answers, strict=True):
        if len(answer) >= len(longest.get(key, ())):
            longest[key] = answer
    items = [*chain.from_iterable(longest.values())]
    starts = dict(zip(longest, accumulate(map(len, longest.values()), initial=0), strict=False))
    offsets = []
    for key, answer in zip(keys, answers, strict=True):
        if longest[key][: len(answer)] == answer:
            offsets.append(starts[key])
        else:
            offsets.append(len(items))
            items += answer
    return offsets, items


def _sorted(
    operations: Sequence[Operation],
    model: str,
    calls: Calls,
    codes: Codes,
    steps: Steps,
    rows: Numbers,
) -> Transactions:
    places, owner = steps.of_rows(rows)
    is_write = steps.f[places] != READ
    kept = (is_write | calls.acknowledged[owner]).nonzero()[0]
    key_code = compared(steps.key[places])
    position = kept[sorted_places(key_code[kept])]
    places, is_write = places[position], is_write[position]
    is_new = changes(key_code[position])
    key, value = is_new.cumsum() - 1, compared(steps.value[places])
    lists = None
    if model == LIST_APPEND:
        length = np.where(is_write, NO_LIST, np.maximum(steps.length[places], 0))
        lists = answers_of(key, steps.offset[places], length, compared(steps.items))
        value = np.where(is_write, value, NIL)
    return Transactions(
        operations=operations,
        model=model,
        calls=calls,
        codes=codes,
        key_codes=steps.key[places[is_new]],
        owner=owner[position],
        position=position,
        is_write=is_write,
        key=key,
        value=value,
        lists=lists,
    )
