"""What the reads of a history prove. Transactions are identified by their places in the history."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from harness.checker.search.limits import Budget
from harness.checker.transactions.flaws import FlawKind, Flaws
from harness.checker.transactions.joins import (
    Index,
    OnDemand,
    changes,
    last_flagged,
    lists_on_demand,
    matching,
    padded,
)
from harness.checker.transactions.levels import PROCESS, REALTIME, RW, WW
from harness.checker.transactions.table import Transactions
from harness.columns.arrays import Flags, Numbers, inverse, numbers, sorted_places
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.errors import UsageError
from harness.core.values import Value, show

INITIAL = -1
"""Stands for the writer of the initial state."""


class Edge(NamedTuple):
    """A dependency: ``before`` must come before ``after``.

    ``assumed`` means that it holds only for an order of writes that no read shows.
    """

    before: int
    after: int
    kind: str
    key: Value = None
    assumed: bool = False


class Edges(NamedTuple):
    """Dependencies of one kind as columns. ``key`` has numbers. An order of calls has no keys."""

    kind: str
    before: Numbers
    after: Numbers
    key: Numbers | None = None
    assumed: bool = False


class Reads(NamedTuple):
    """The reads of versions: the step, and the writer of the version."""

    step: Numbers
    writer: Numbers


class Chain(NamedTuple):
    """Successive versions of a key: the first and the last writer, and the readers of the last.

    With ``is_query``, it is instead one transaction whose query did not find this key.
    """

    key: int
    first: int
    last: int
    readers: Sequence[int] = ()
    is_query: bool = False


@dataclass(frozen=True, eq=False)
class Chains:
    """Chains as columns, sorted by key. ``chain_read`` has the chain of each of the ``readers``."""

    key: Numbers
    first: Numbers
    last: Numbers
    chain_read: Numbers
    readers: Numbers

    @cached_property
    def objects(self) -> OnDemand[Chain]:
        """The chains as Python objects, for the search."""
        key, first, last = self.key.item, self.first.item, self.last.item
        readers = lists_on_demand(self.chain_read, len(self.key), self.readers)
        return OnDemand(lambda chain: Chain(key(chain), first(chain), last(chain), readers[chain]))


class Facts:
    """The dependencies between the transactions of a history, and the flaws in their reads.

    A transaction with an unknown outcome has committed if one of its writes was read. Otherwise it
    is left out, because it may have aborted. A *run* is the steps of one transaction on one key.

    Attributes:
        committed: whether each transaction is known to have committed.
        run_start, last_write: for each step, the first step and the last write of its run.
        writer: the transaction of each step. ``INITIAL`` for an initial value, and for the step -1.
        repeated: the writes of values that their keys had got before.
        chains: for each key whose order of writes is partly unknown, the parts that are known.
        versions: the same with one chain for each version, because levels that allow lost updates
            also allow a write between two versions of a chain.
        gaps: for each key and query that did not find it, the versions that match and the query.
            It is unknown whether the query came before or after them.
        saw_unconfirmed: whether a read returned a write that was not acknowledged.
    """

    def __init__(self, transactions: Transactions, budget: Budget) -> None:
        none = numbers(())
        """Indexes the writes."""
        self.transactions, self.budget = transactions, budget
        calls, owner, key = transactions.calls, transactions.owner, transactions.key
        self.committed = calls.acknowledged.copy()
        self.writer = padded(np.where(calls.is_init[owner], INITIAL, owner), INITIAL)
        self.run_start = last_flagged(changes(key, owner))
        writes = transactions.is_write.nonzero()[0]
        last = np.full(len(owner), -1)
        np.maximum.at(last, self.run_start[writes], writes)
        self.last_write = last[self.run_start]
        # A client may repeat an aborted transaction, so the index prefers the other writes.
        is_aborted = calls.aborted[owner[writes]]
        effective = writes[~is_aborted]
        writes = np.concatenate((effective, writes[is_aborted][::-1]))
        self._writes, self._index = padded(writes), Index(key[writes], transactions.value[writes])
        first = self.write_of(key[effective], transactions.value[effective])
        self.repeated = effective[first != effective]
        self.edges: list[Edges] = []
        self.flaws: list[Flaws] = []
        self.reads = Reads(none, none)
        self.chains = self.versions = Chains(none, none, none, none, none)
        self.gaps: list[Sequence[Chain]] = []
        self.saw_unconfirmed = False

    def write_of(self, key: Numbers, value: Numbers) -> Numbers:
        """The step that wrote each value to its key, or -1."""
        return self._writes[self._index.find(key, value)]

    def previous(self, wanted: Flags) -> Numbers:
        """For each step, the last earlier step of its run that is ``wanted``, or -1."""
        found = np.concatenate(([-1], last_flagged(wanted)))[:-1]
        return np.where(found >= self.run_start, found, -1)

    def repeated_values(self) -> set[tuple[Value, Value]]:
        """The keys and values that were written twice."""
        table = self.transactions
        keys = (table.key_names[it] for it in table.key[self.repeated].tolist())
        return {*zip(keys, table.codes.decode(table.value[self.repeated]), strict=True)}

    def require_unique_writes(self) -> None:
        """Raises UsageError if a value was written twice."""
        if len(self.repeated):
            table = self.transactions
            step = self.repeated[table.position[self.repeated].argmin()]
            value, key = table.codes.value(int(table.value[step])), table.key_names[table.key[step]]
            raise UsageError(
                f"{show(value)} was written twice to {show(key)}, the second time in event "
                f"{table.calls.event[table.owner[step]]}. Isolation levels can be checked only if "
                "all writes of a key have different values"
            )

    def needed_for(self, edge: Edge) -> Iterable[int]:
        """Further transactions without which a dependency cannot be shown."""
        table, found = self.transactions, numbers(())
        if table.lists is not None and edge.kind == WW:
            longest = table.lists.source[[table.key_numbers[edge.key]]]
            found = table.owner[longest[~table.is_write[longest]]]
        elif table.lists is None and edge.kind == RW:
            own = (table.owner[self.reads.step] == edge.before).nonzero()[0]
            is_same_key = table.key[self.reads.step[own]] == table.key_numbers[edge.key]
            found = self.reads.writer[own[is_same_key]]
        return [it for it in found.tolist() if it != INITIAL]

    def saw(self, writers: Numbers) -> None:
        """Records that writes of these transactions were read."""
        calls, real = self.transactions.calls, writers[writers != INITIAL]
        unconfirmed = real[~calls.acknowledged[real]]
        self.saw_unconfirmed |= bool(len(unconfirmed))
        self.committed[unconfirmed] = ~calls.aborted[unconfirmed]

    def depend(self, kind: str, before: Numbers, after: Numbers, key: Numbers) -> None:
        """Adds dependencies, except for the trivial ones."""
        real = ((before != after) & (before != INITIAL)).nonzero()[0]
        if len(real):
            self.edges.append(Edges(kind, before[real], after[real], key[real]))

    def miss(self, reads: Numbers, seen: Numbers, writes: Numbers, replaced: Numbers) -> None:
        """Puts each read before all writes that have ``replaced`` the version that it has seen."""
        table = self.transactions
        for read, write in matching(seen, replaced):
            self.budget.check()
            later = writes[write]
            self.depend(RW, table.owner[reads[read]], table.owner[later], table.key[later])

    def flaw(
        self, kind: FlawKind, wrong: Flags, reads: Numbers, value: Numbers | None, *others: Numbers
    ) -> None:
        """Adds a flaw for each row that is ``wrong``. ``others`` are the further transactions."""
        rows = wrong.nonzero()[0]
        if len(rows):
            table = self.transactions
            rows = rows[table.position[reads[rows]].argsort(kind="stable")]
            values = np.full(len(rows), NIL) if value is None else value[rows]
            concerned = [table.owner[reads[rows]], *(it[rows] for it in others)]
            self.flaws.append(Flaws(kind, table.key[reads[rows]], values, concerned))

    @cached_property
    def sessions(self) -> Edges:
        """The order of each process. A call with an unknown outcome may commit after later ones."""
        calls, places = self.transactions.calls, self.committed.nonzero()[0]
        places = places[sorted_places(calls.process[places])]
        later, last = places[1:], last_flagged(calls.acknowledged[places])[:-1]
        follows = (last >= 0) & (calls.process[places[last]] == calls.process[later])
        return Edges(PROCESS, places[last[follows]], later[follows])

    @cached_property
    def return_ranks(self) -> Numbers:
        """The place of each transaction in the order of the returns."""
        return inverse(self.transactions.calls.end.argsort(kind="stable"))

    def time_line(self, wanted: Flags) -> tuple[Edges, Numbers]:
        """Edges for real time between the committed transactions that are ``wanted``.

        A transaction leads to a point after its return. Each point leads to the next one, and to
        the transactions that are called in between. So the number of edges is linear. The points
        have the places after those of the transactions. Also returns the number of returns before
        each point.
        """
        calls, places = self.transactions.calls, (self.committed & wanted).nonzero()[0]
        returned = np.sort(calls.end).searchsorted(calls.start[places])
        counts = np.bincount(returned).nonzero()[0]
        points = len(self.committed) + np.arange(len(counts))
        following = counts.searchsorted(self.return_ranks[places], "right")
        leads = following < len(counts)
        before = (places[leads], points[:-1], points[counts.searchsorted(returned)])
        after = (points[following[leads]], points[1:], places)
        return Edges(REALTIME, np.concatenate(before), np.concatenate(after)), counts
