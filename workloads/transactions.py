"""Transactions of several reads and writes, from which a checker infers the isolation level.

``rw-register`` reads each register before writing it, so it needs ``--txn-length 2`` or more.
"""

from __future__ import annotations

import random
from bisect import bisect
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, count

from harness.core.errors import UsageError
from harness.core.history.steps import read_of
from harness.core.isolation import STRICT_SERIALIZABLE
from harness.core.operations import Call, Completion
from harness.core.protocols import WorkloadOptions
from harness.core.transactions import APPEND, LIST_APPEND, READ, RW_REGISTER, TXN, WRITE, Step
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import is_reader, spread, streams

MOST_WRITES = 256
"""The most writes to one key. It limits the length of the lists that reads return."""

ORDINARY, RINGS = 120, 55
"""With short keys, these numbers of ordinary transactions and of rings take turns."""

RESTING = 6
"""The keys of a ring may be used again after this number of rings with new keys."""

_LAST_LINKS = (*[(READ, WRITE)] * 6, *[(WRITE, WRITE)] * 2, (WRITE, READ))
"""What the last and the first transaction of a ring do with their common key."""

OLD_KEYS = 100, 1000, 5000
"""With ``--dataset large``, the seed chooses one as the number of keys that are filled first."""
LONGEST, OLD_SHARE = 100, 0.05
"""The most steps of a transaction on these keys, and the share of such transactions in the load."""
OLD_VALUES = 10**9
"""Their values begin after this number, so that no predicate asks for one."""

FINAL_STEPS = 10
"""How many keys one final transaction reads."""

EVERYWHERE = 20
"""How many final transactions run at every node. The others run at one node, to save time."""


class Zipf:
    """Draws numbers from 0 to ``size`` - 1. The number n has the weight 1 / (n + 1) ** exponent."""

    def __init__(self, size: int, exponent: float) -> None:
        self._sums = [*accumulate((rank + 1.0) ** -exponent for rank in range(size))]

    def draw(self, rng: random.Random) -> int:
        """One number."""
        return bisect(self._sums, rng.random() * self._sums[-1], 0, len(self._sums) - 1)


class Transactional:
    """Base class of workloads of transactions. A subclass defines the reads and the writes.

    Half of the threads are readers, and many of their transactions only read. Replicas can answer
    such transactions, and a long fork is visible only to them. At the end of the run, all keys
    that a transaction tried to write are read.
    """

    checkers: tuple[str, ...] = (STRICT_SERIALIZABLE, *TRACE_CHECKS)
    functions = frozenset({TXN})
    model: str | None
    fills = True

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        self._options = options
        self._streams = streams(rng, options.concurrency)
        self._written: set[int] = set()
        self._old: list[_Key] = []
        self._old_names = count(-2, -2)  # The SQL client puts rows of its own between them.
        self._unfilled = rng.choice(OLD_KEYS) if options.is_large else 0

    def read(self, rng: random.Random) -> Step:
        """A step that reads."""
        raise NotImplementedError

    def write(self, rng: random.Random, before: Sequence[Step]) -> Sequence[Step]:
        """A step that writes, after the steps ``before``. A read may precede or replace it."""
        raise NotImplementedError

    def next(self, thread: int) -> Call | None:
        """The next transaction of a thread. There always is one."""
        rng, options = self._streams[thread], self._options
        if self._old and rng.random() < OLD_SHARE:
            return Call(TXN, None, (*self._visit(rng),))
        length, reads = rng.randint(1, options.txn_length), options.txn_reads
        only_reads = rng.random() < reads and is_reader(thread, len(options.nodes))
        # With this share in the other transactions, the share among all steps is ``reads``.
        share = 1.0 if only_reads else reads / (2 - reads)
        steps: list[Step] = []
        while len(steps) < length:
            steps += [self.read(rng)] if rng.random() < share else self.write(rng, steps)
        return Call(TXN, None, tuple(steps))

    def filling_call(self) -> Call | None:
        """A long transaction that creates old keys. None if all have had one."""
        keys = [self._old_key() for _ in range(min(LONGEST, self._unfilled))]
        self._unfilled -= len(keys)
        self._old += keys
        return Call(TXN, None, (*map(self._write_old, keys),)) if keys else None

    def _visit(self, rng: random.Random) -> Iterator[Step]:
        """Reads or changes neighbouring old keys. Their fixed order avoids most deadlocks."""
        writes = rng.random() >= self._options.txn_reads
        reads = not writes or self.model != LIST_APPEND
        first, length = rng.randrange(len(self._old)), round(LONGEST ** rng.random())
        for place in range(len(self._old))[first : first + max(1, length // (reads + writes))]:
            if self._old[place].last == self._old[place].life:
                self._old[place] = self._old_key()
            if reads:
                yield READ, self._old[place].name, None
            if writes:
                yield self._write_old(self._old[place])

    def _old_key(self) -> _Key:
        return _Key(next(self._old_names), OLD_VALUES + MOST_WRITES // 2, OLD_VALUES)

    def _write_old(self, key: _Key) -> Step:
        return self._change(APPEND if self.model == LIST_APPEND else WRITE, key)

    def _change(self, function: str, key: _Key) -> Step:
        key.last += 1
        self._written.add(key.name)
        return function, key.name, key.last

    def ended(self, call: Call, completion: Completion) -> None:
        """Gets the result of a call. Does nothing here, because only some subclasses need it."""

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Reads each written key from one node, and the newest keys from every node."""
        keys = sorted(self._written)
        calls = [read_of(keys[at : at + FINAL_STEPS]) for at in range(0, len(keys), FINAL_STEPS)]
        return spread(self._options.nodes, calls[:-EVERYWHERE], calls[-EVERYWHERE:])

    def _has_room(self, before: Sequence[Step]) -> bool:
        """Whether a read and a write fit into a transaction after the steps ``before``."""
        return len(before) + 2 <= self._options.txn_length


@dataclass(slots=True)
class _Key:
    """A key in use. It gets the values 1, 2, … ``life``, and ``last`` is the last one so far."""

    name: int
    life: int
    last: int = 0


class _Rotating(Transactional):
    """Transactions over a fixed number of keys. A new key replaces one that had all its writes.

    Most keys get few writes, because some databases fail only when they create a row. Others get
    many writes, so that transactions also meet on rows with many versions.
    """

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._rng, self._made = rng, 0
        self._lives = Zipf(MOST_WRITES, 1.0)
        self._places = Zipf(options.txn_keys, options.txn_contention)
        self._keys = [self._new_key() for _ in range(options.txn_keys)]
        self._has_rings = (
            options.short_keys and options.txn_length > 1 and 0 < options.txn_reads < 1
        )
        self._planned: list[Sequence[Step]] = []
        self._resting: deque[list[_Key]] = deque(maxlen=RESTING)
        self._turn = 0

    def next(self, thread: int) -> Call | None:
        """The next transaction of a thread. Those of a ring go to the threads that ask next."""
        if self._has_rings and not self._planned:
            self._turn = (self._turn + 1) % (ORDINARY + RINGS)
            self._planned = [*self._ring(self._rng)] if self._turn >= ORDINARY else []
        return Call(TXN, None, (*self._planned.pop(0),)) if self._planned else super().next(thread)

    def _ring(self, rng: random.Random) -> Iterator[Sequence[Step]]:
        """A few transactions on keys of their own, which form a cycle if they miss each other.

        Neighbours share a key. Mostly one reads it and the next one writes it. The keys are new, or
        those of a ring that has ended. Single writes add further versions. On busy keys, a database
        that overlooks one conflict mostly aborts the transaction for another one.
        """
        if len(self._resting) == RESTING and rng.random() < 0.6:
            keys = self._resting.popleft()
        else:
            keys = [self._new_key() for _ in range(rng.choice((2, 2, 2, 3)))]
            self._resting.append(keys)
        links = [*[(READ, WRITE)] * (len(keys) - 1), rng.choice(_LAST_LINKS)]
        for at, key in enumerate(keys):
            steps: list[Step] = []
            for f, it in rng.sample([(links[at][0], key), (links[at - 1][1], keys[at - 1])], 2):
                steps += [(READ, it.name, None)] if f == READ else self._write(it, steps)
            yield steps[: self._options.txn_length]
        yield from (self._write(it, ()) for it in keys if rng.random() < 0.75)
        if rng.random() < 0.2:
            yield [(READ, it.name, None) for it in keys[: self._options.txn_length]]

    def write(self, rng: random.Random, before: Sequence[Step]) -> Sequence[Step]:
        return self._write(self._writable_key(rng), before)

    def _write(self, key: _Key, before: Sequence[Step]) -> Sequence[Step]:
        raise NotImplementedError

    def read(self, rng: random.Random) -> Step:
        return READ, self._keys[self._places.draw(rng)].name, None

    def _new_key(self) -> _Key:
        self._made += 1
        return _Key(self._made, self._lives.draw(self._rng) + 1)

    def _writable_key(self, rng: random.Random) -> _Key:
        # A key is replaced only now, so that reads can still see its last write.
        place = self._places.draw(rng)
        if self._keys[place].last == self._keys[place].life:
            self._keys[place] = self._new_key()
        return self._keys[place]


class ListAppend(_Rotating):
    """Transactions append elements to lists and read the lists.

    No element is appended twice to a list. So each read shows which transactions it saw, and in
    which order they wrote.
    """

    name = LIST_APPEND
    model: str | None = LIST_APPEND

    def _write(self, key: _Key, before: Sequence[Step]) -> Sequence[Step]:  # noqa: ARG002
        return [self._change(APPEND, key)]


class RwRegister(_Rotating):
    """Transactions read and write registers.

    No value is written twice to a register, and a transaction reads a register before it writes it.
    So each write shows which version it replaced.
    """

    name = RW_REGISTER
    model: str | None = RW_REGISTER

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        if options.txn_length < 2:
            raise UsageError(
                f"Workload {self.name} reads a key before it writes it. "
                "Pass --txn-length 2 or more."
            )
        super().__init__(rng, options)

    def _write(self, key: _Key, before: Sequence[Step]) -> Sequence[Step]:
        read = READ, key.name, None
        if read in before:
            return [self._change(WRITE, key)]
        return [read, self._change(WRITE, key)] if self._has_room(before) else [read]
