"""Operations that are kept as columns, and ways to select some of them.

A Python object for each of a million operations costs a second and 300 MB. So code that runs for
every history does not iterate over the operations. It uses the functions of this module, which are
fast for :class:`Columns` and give the same result for any other sequence.

Operations have the same *form* if they have the same function, outcome, error and node, and keys,
arguments and results of the same types. For lists of up to three items, the type of each item
counts, and for longer ones that of the first and which types occur. Empty texts, texts of numbers,
true and false are types of their own. Final reads have other forms than the operations of the load,
and answers with a position have other forms than those without one. Transactions whose steps are
columns have the same form if they have the same kinds of steps, answers and keys.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from operator import attrgetter
from typing import Literal, TypeGuard, overload

from harness.columns.rows import Field, Rows
from harness.columns.table import table_of
from harness.core.faults import FaultRecord
from harness.core.history.steps import changed_keys
from harness.core.operations import Compact, Operation, written
from harness.core.units import FOREVER
from harness.core.util.gc_control import gc_disabled
from harness.core.values import Value

_FIELDS: Mapping[Field, Callable[[Operation], Value]] = {
    "index": attrgetter("index"),
    "key": attrgetter("call.key"),
    "written": written,
    "result": attrgetter("result"),
}
_FIRST_CHUNK = 64
SHORT = 10_000
"""A file with at most this number of operations is read as a tuple or a list, not as columns."""


class Columns(Compact):
    """A sequence of operations whose Python objects are made only when they are needed.

    ``objects`` has the objects of the whole table, if it was made from them.
    """

    __slots__ = ("_forms", "_made", "objects", "rows")

    def __init__(self, rows: Rows, objects: Sequence[Operation] | None = None) -> None:
        self.rows = rows
        self.objects = objects
        self._made: list[Operation] = []
        self._forms: tuple[Columns, list[int]] | None = None

    def __len__(self) -> int:
        return len(self.rows)

    @overload
    def __getitem__(self, place: int) -> Operation: ...
    @overload
    def __getitem__(self, place: slice) -> Sequence[Operation]: ...
    def __getitem__(self, place: int | slice) -> Operation | Sequence[Operation]:
        places = range(len(self.rows))[place]
        if isinstance(places, int):
            if places < len(self._made):
                return self._made[places]
            return self.make(self.rows[places : places + 1])[0]
        if places.step != 1:
            return [*self][place]
        return self.view(self.rows[places.start : places.start + len(places)])

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._made) if len(self._made) == len(self.rows) else self._in_chunks()

    def _in_chunks(self) -> Iterator[Operation]:
        """Makes the objects in growing chunks, because many loops end early."""
        done = 0
        count = len(self.rows)
        while done < count:
            last = min(count, max(2 * done, _FIRST_CHUNK))
            if (made := len(self._made)) < last:
                self._made[made:last] = self.make(self.rows[made:last])
            yield from self._made[done:last]
            done = last

    def __reversed__(self) -> Iterator[Operation]:
        return iter([*self][::-1])

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Sequence) and [*self] == [*other]

    def __hash__(self) -> int:
        return hash((*self,))

    def __add__(self, other: Sequence[Operation]) -> tuple[Operation, ...]:
        return (*self, *other)

    def __radd__(self, other: Sequence[Operation]) -> tuple[Operation, ...]:
        return (*other, *self)

    def __reduce__(self) -> tuple[type, tuple[list[Operation]]]:
        return tuple, ([*self],)

    def __repr__(self) -> str:
        return repr((*self,))

    def make(self, rows: Rows) -> list[Operation]:
        """The Python objects of some rows of the same table."""
        if self.objects is not None:
            return [*map(self.objects.__getitem__, rows.places.tolist())]
        with gc_disabled():
            return rows.operations()

    def view(self, rows: Rows) -> Columns:
        """Other rows of the same table."""
        return Columns(rows, self.objects)

    def forms(self) -> tuple[Columns, Sequence[int]]:
        """The first operation of each form, and the number of operations of each form."""
        if self._forms is None:
            first, counts = self.rows.samples()
            self._forms = self.view(first), counts
        return self._forms

    def until_ns(self) -> int:
        """The time of the last event."""
        times = (self.rows.highest("start"), self.rows.highest("end"))
        return max((it for it in times if it is not None), default=0)


class _Tuple(tuple[Operation, ...]):
    """A tuple that keeps its columns, so that a check does not have to make them again."""

    columns: Columns

    def __reduce__(self) -> tuple[type, tuple[list[Operation]]]:
        return tuple, ([*self],)


class _List(list[Operation]):
    """The same for a list."""

    columns: Columns

    def __reduce__(self) -> tuple[type, tuple[list[Operation]]]:
        return list, ([*self],)


def of_file(rows: Rows, kind: type) -> Sequence[Operation]:
    """All operations of a file. ``kind`` is the type for a short one: ``tuple`` or ``list``."""
    if len(rows) > SHORT:
        return Columns(rows)
    return keeping(Columns(rows, Columns(rows).make(rows)), kind)


def keeping(columns: Columns, kind: type) -> Sequence[Operation]:
    """All operations of a table as a ``tuple`` or a ``list`` that keeps these columns."""
    objects = columns.objects or ()
    operations = _List(objects) if kind is list else _Tuple(objects)
    operations.columns = columns
    return operations


def known_columns(operations: Sequence[Operation]) -> Columns | None:
    """The columns of operations that were read from a file. None if they have to be made."""
    if isinstance(operations, Columns):
        return operations
    known: Columns | None = getattr(operations, "columns", None)
    # A list may have been changed.
    if known is not None and (isinstance(operations, tuple) or known.objects == operations):
        return known
    return None


def as_columns(operations: Sequence[Operation]) -> Columns:
    """The operations as columns. See :func:`table_of` for the errors."""
    known = known_columns(operations)
    return Columns(Rows(table_of(operations)), operations) if known is None else known


def as_objects(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Makes all objects at once, so that equal values are one object. The caller keeps them."""
    return operations.make(operations.rows) if isinstance(operations, Columns) else operations


def _compares(operations: Sequence[Operation], field: Field = "result") -> TypeGuard[Columns]:
    """Whether the values in a field have codes. The steps of transactions have none."""
    return isinstance(operations, Columns) and (
        field in ("index", "key") or not operations.rows.has_transactions
    )


def samples(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Operations in order of call, among them the first one of each form."""
    return operations.forms()[0] if isinstance(operations, Columns) else operations


def of_form(
    operations: Sequence[Operation], wanted: Callable[[Operation], bool]
) -> Sequence[Operation]:
    """The operations that are ``wanted``. This must depend only on their forms."""
    if not isinstance(operations, Columns):
        return [it for it in operations if wanted(it)]
    first, _ = operations.forms()
    chosen = [bool(wanted(it)) for it in first]
    if all(chosen):
        return operations
    if not any(chosen):
        return operations[:0]
    return operations.view(operations.rows.like(first.rows, chosen))


def between(
    operations: Sequence[Operation],
    time: Literal["start", "end"],
    low: int = -FOREVER,
    high: int = FOREVER,
) -> Sequence[Operation]:
    """The operations that began or ended from ``low`` to ``high``, both included."""
    if isinstance(operations, Columns):
        return operations.view(operations.rows.between(time, low, high))
    return [it for it in operations if (at := getattr(it, time)) is not None and low <= at <= high]


def called_within(
    operations: Sequence[Operation], spans: Iterable[tuple[int, int | None]]
) -> Sequence[Operation]:
    """The operations that began in one of some periods. The end of a period is not part of it."""
    periods = [(since, FOREVER if until is None else until) for since, until in spans]
    if isinstance(operations, Columns):
        return operations.view(operations.rows.called_within(periods))
    periods.sort()
    starts = [since for since, _ in periods]
    latest_ends = [-FOREVER, *accumulate((until for _, until in periods), max)]
    return [it for it in operations if it.start < latest_ends[bisect_right(starts, it.start)]]


def called_during(
    operations: Sequence[Operation], faults: Iterable[FaultRecord]
) -> Sequence[Operation]:
    """The operations that were called while one of the faults was in force."""
    spans = [(it.began_ns, it.ended_ns) for it in faults if it.began_ns is not None]
    return called_within(operations, spans)


def called_in_each(
    operations: Sequence[Operation], spans: Iterable[tuple[int, int | None]]
) -> Iterator[Sequence[Operation]]:
    """Like :func:`called_within` for each period alone. It stays fast with many periods."""
    if isinstance(operations, Columns):
        yield from (called_within(operations, [span]) for span in spans)
        return
    ordered = sorted(operations, key=lambda call: call.start)
    starts = [call.start for call in ordered]
    for since, until in spans:
        yield ordered[
            bisect_left(starts, since) : None if until is None else bisect_left(starts, until)
        ]


def having(
    operations: Sequence[Operation], field: Field, values: Collection[Value], *, not_: bool = False
) -> Sequence[Operation]:
    """The operations with one of some values in a field. With ``not_``, all other operations."""
    if _compares(operations, field):
        return operations.view(operations.rows.having(field, [*values], not_=not_))
    wanted = {*values}
    value = _FIELDS[field]
    return [it for it in operations if (value(it) in wanted) != not_]


def by_key(operations: Sequence[Operation]) -> Mapping[Value, Sequence[Operation]]:
    """The operations of each key, in the order of the keys' first calls."""
    if isinstance(operations, Columns):
        return {key: operations.view(rows) for key, rows in operations.rows.by_key().items()}
    keys: dict[Value, list[Operation]] = {}
    for operation in operations:
        keys.setdefault(operation.call.key, []).append(operation)
    return keys


def keys_changed_by(transactions: Sequence[Operation]) -> set[Value]:
    """The keys that the steps of some transactions change."""
    if isinstance(transactions, Columns) and transactions.rows.has_transactions:
        return {*transactions.rows.changed_keys()}
    return {key for it in transactions for key in changed_keys(it.call)}


def distinct(operations: Sequence[Operation], field: Field) -> Sequence[Operation]:
    """The first operation with each value in a field."""
    if _compares(operations, field):
        return operations.view(operations.rows.distinct(field))
    first: dict[Value, Operation] = {}
    for it in operations:
        first.setdefault(_FIELDS[field](it), it)
    return [*first.values()]


def unwritten(reads: Sequence[Operation], changes: Sequence[Operation]) -> Sequence[Operation]:
    """The reads whose result none of the changes writes. Both must be of the same history."""
    if _compares(reads) and _compares(changes):
        return reads.view(reads.rows.unwritten(changes.rows))
    return having(reads, "result", {*map(written, changes)}, not_=True)


def unread(changes: Sequence[Operation], reads: Sequence[Operation]) -> Sequence[Operation]:
    """The changes whose value none of the reads returned. Both must be of the same history."""
    if _compares(reads) and _compares(changes):
        return changes.view(changes.rows.unread(reads.rows, listed=False))
    return having(changes, "written", {it.result for it in reads}, not_=True)


def unlisted(changes: Sequence[Operation], reads: Sequence[Operation]) -> Sequence[Operation]:
    """Like :func:`unread`, for reads that return lists of values."""
    if _compares(reads) and _compares(changes):
        return changes.view(changes.rows.unread(reads.rows, listed=True))
    lists = (it.result for it in reads if isinstance(it.result, tuple))
    return having(changes, "written", set[Value]().union(*lists), not_=True)


def unmatched(reads: Sequence[Operation], changes: Sequence[Operation]) -> Sequence[Operation]:
    """The reads that repeat a result, or that ended before a change began to write their result.

    Both must be of the same history.
    """
    if _compares(reads) and _compares(changes):
        return reads.view(reads.rows.unmatched(changes.rows))
    first = {written(it): it.start for it in reversed(changes)}
    return [
        it
        for it in reads
        if first.pop(it.result, FOREVER) > (-FOREVER if it.end is None else it.end)
    ]


def counts(operations: Sequence[Operation], field: Field) -> Mapping[Value, int]:
    """How many operations have each value in a field. The order is arbitrary."""
    if _compares(operations, field):
        return operations.rows.counts(field)
    return Counter(map(_FIELDS[field], operations))


def latest(operations: Sequence[Operation], time: Literal["start", "end"]) -> Sequence[Operation]:
    """The first of the operations that began or ended last. Empty if there is none."""
    if isinstance(operations, Columns):
        last = operations.rows.highest(time)
    else:
        last = max((at for it in operations if (at := getattr(it, time)) is not None), default=None)
    return operations[:0] if last is None else between(operations, time, low=last)[:1]
