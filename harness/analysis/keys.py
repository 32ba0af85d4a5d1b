"""What each key has served according to a history, and so what it must serve after the faults.

A correct system may refuse a key that has outgrown a limit, and a client may fail for a key without
data. So a key owes a call only if it has data, and if some key has served this call at its size.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from harness.columns.selections import distinct, having, keys_changed_by, of_form
from harness.core.history.steps import READING, steps_of
from harness.core.operations import CRITICAL, Call, Operation, Outcome, is_answer
from harness.core.transactions import APPEND, READ, TXN, WRITE
from harness.core.values import Value

ADDING = frozenset({"add", "append", "enqueue", APPEND})
REPLACING = frozenset({"write", "put", "cas", "increment", WRITE})
"""The changes that enlarge the data of their key, and those that do not."""
TAKING = "dequeue"


@dataclass(slots=True)
class Key:
    """The calls of one key. A size is a number of elements, or 1 for a number.

    Attributes:
        size: the size that the acknowledged changes have given it.
        is_unsure: whether an unanswered change came after these.
        is_plain: whether all its changes only add or replace data.
        read_size: its largest size in a read that was answered. -1 if there was none.
        written_size: the same for a write.
        written_ns: when its last acknowledged write began. -1 if there was none.
        failures: the number of writes that have failed since.
        write: a write that works for each value, with the largest value so far.
    """

    size: int = 0
    is_unsure: bool = False
    is_plain: bool = True
    read_size: int = -1
    written_size: int = -1
    written_ns: int = -1
    failures: int = 0
    write: Call | None = None
    is_in_transaction: bool = field(default=False, kw_only=True)

    def new_write(self, number: int) -> Call:
        """A write with a value that the key has not had, because a system may refuse repeats."""
        assert self.write and isinstance(self.write.value, int)
        f, key, value = self.write.f, self.write.key, self.write.value + 1 + number
        return (
            Call(TXN, None, ((f, key, value),)) if self.is_in_transaction else Call(f, key, value)
        )


class Keys:
    """The keys of a history. ``has_large_values`` means that counts do not tell their sizes."""

    def __init__(self, operations: Sequence[Operation], *, has_large_values: bool) -> None:
        self._keys = defaultdict[Value, Key](Key)
        self._has_large_values = has_large_values
        for done in operations:
            for f, name, value in steps_of(done.call) or [_as_step(done.call)]:
                self._add(self._keys[name], Call(f, name, value), done)
        self._most_read = max((key.read_size for key in self._keys.values()), default=-1)
        self._most_written = max((key.written_size for key in self._keys.values()), default=-1)

    def __getitem__(self, name: Value) -> Key:
        return self._keys[name]

    def _add(self, key: Key, step: Call, done: Operation) -> None:
        """Updates a key with one step of the operation ``done``."""
        is_in_transaction = done.call.f == TXN
        is_ok = done.outcome is Outcome.OK
        if is_in_transaction:
            is_read = step.f in READING
        else:
            is_read = step.function.reads or step.f == TAKING
        if is_read:
            key.read_size = max(key.read_size, key.size if is_ok else -1)
            if step.f == TAKING and done.result is not None:
                key.size -= 1
            return
        if step.f not in ADDING | REPLACING or step.value is None:
            key.is_plain &= done.outcome is Outcome.FAIL
            return
        if isinstance(step.value, int):
            is_larger = key.write is None or step.value > key.write.value  # type: ignore[operator]
            if is_larger:
                key.write = step
            key.is_in_transaction = is_in_transaction
        if is_ok:
            key.written_size = max(key.written_size, key.size)
            key.written_ns = done.start
            key.size = key.size + 1 if step.f in ADDING else 1
            key.is_unsure = False
            key.failures = 0
        elif not is_answer(done.outcome, done.error):
            key.is_unsure |= done.outcome is Outcome.INFO and step.f in ADDING
            key.failures += 1

    def owes_read(self, name: Value) -> bool:
        """Whether neither its size nor a lack of data can explain that a read fails."""
        key = self._keys[name]
        readable_size = key.read_size if self._has_large_values else self._most_read
        is_replaced = self._has_large_values and bool(key.write and key.write.f in REPLACING)
        has_readable_data = key.size > 0 and _possible_size(key) <= readable_size
        return key.is_plain and not is_replaced and has_readable_data

    def to_write(self, healed_ns: int) -> list[Value]:
        """The keys that have not shown since a time that they take writes, failed ones first."""
        if self._has_large_values:
            return []
        names = []
        for name, key in self._keys.items():
            owes_write = key.write and key.is_plain and _possible_size(key) <= self._most_written
            if owes_write and (key.failures or key.written_ns < healed_ns):
                names.append(name)
        return sorted(names, key=lambda name: (not self[name].failures, self[name].written_ns < 0))


def _possible_size(key: Key) -> int:
    """The size of a key, with one more element if an unanswered change may have added it."""
    return key.size + 1 if key.is_unsure else key.size


def _as_step(call: Call) -> tuple[str, Value, Value]:
    return call.f, call.key, call.value


def final_reads(operations: Sequence[Operation]) -> dict[Value, list[Operation]]:
    """The final reads of each key with acknowledged changes. Other keys have nothing to lose."""
    done = of_form(operations, _is_acknowledged_change)
    plain = of_form(done, lambda change: change.call.f != TXN)
    changed = {change.call.key for change in distinct(plain, "key")}
    finals = of_form(operations, lambda operation: operation.final)
    reads = defaultdict[Value, list[Operation]](list)
    for read in having(finals, "key", changed):
        reads[read.call.key].append(read)
    changed_in_transactions = keys_changed_by(of_form(done, _is_transaction))
    for name, read in _in_transactions(finals, changed_in_transactions):
        reads[name].append(read)
    return reads


def _is_acknowledged_change(operation: Operation) -> bool:
    return operation.call.function.changes and operation.outcome is Outcome.OK


def _is_transaction(operation: Operation) -> bool:
    return operation.call.f == TXN


def _in_transactions(
    finals: Sequence[Operation], changed: set[Value]
) -> Iterator[tuple[Value, Operation]]:
    for read in of_form(finals, _is_transaction):
        steps = steps_of(read.call)
        yield from ((name, read) for f, name, _ in steps if f == READ and name in changed)


def unread(reads: dict[Value, list[Operation]]) -> dict[Value, list[Operation]]:
    """The :func:`final_reads` of the keys that no node has returned, not even with wrong data."""
    return {
        name: tries
        for name, tries in reads.items()
        if not any(is_answer(read.outcome, read.error) for read in tries)
        if not any((read.error or "").startswith(CRITICAL) for read in tries)
    }


def keys_of(call: Call) -> list[Value]:
    """The key of a call, or those of a transaction."""
    return [name for _, name, _ in steps_of(call)] or [call.key]
