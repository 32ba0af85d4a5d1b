"""Confirms that a level holds, by applying the writes in a given order and comparing the reads.

It uses no dependencies, so a bug in their derivation cannot make a history pass.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence

from harness.checker.transactions.joins import Index, changes, last_flagged, padded
from harness.checker.transactions.levels import Level, Order
from harness.checker.transactions.steps import WRITES, matches, rows_of, steps_of
from harness.checker.transactions.table import Answers, Calls, Transactions
from harness.columns.arrays import Numbers, sorted_places
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.isolation import (
    PREFIX,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
)
from harness.core.operations import Operation
from harness.core.transactions import CLOSED_PREDICATE, DELETE, SELECT
from harness.core.values import Value

_ONE_STATE = (PREFIX, SNAPSHOT_ISOLATION, SERIALIZABLE)
"""The levels at which all reads of a transaction see the same state."""
_NEVER = -1
"""The moment of a transaction that does not run. The initial state has the moment 0."""


def replays(transactions: Transactions, level: Level, order: Numbers) -> bool:
    """Whether the transactions give their recorded answers in this order, and the level allows it.

    Args:
        transactions: the history.
        level: says which versions a read may see, and which order of calls must be kept.
        order: the places of the committed transactions. A place that appears twice stands for the
            start and the commit of its transaction.
    """
    calls, moments = transactions.calls, np.arange(1, len(order) + 1)
    commits = np.where(calls.is_init, 0, _NEVER)
    np.maximum.at(commits, order, moments)
    starts = commits.copy()
    np.minimum.at(starts, order, moments)
    if not _keeps_calls(calls, level, order, starts, commits):
        return False
    log = _Log(transactions, starts, commits)
    if level.base != PREFIX and log.has_concurrent_writes():
        return False
    lists = transactions.lists
    if lists is not None and not log.continues(lists):
        return False
    if level.base == READ_UNCOMMITTED:
        return True
    in_snapshot = level.base in (*_ONE_STATE, REPEATABLE_READ)
    if lists is not None:
        return log.explains_lists(lists, in_snapshot=in_snapshot)
    return log.explains_registers(in_snapshot=in_snapshot) and (
        transactions.model != CLOSED_PREDICATE
        or _explains_queries(transactions, starts, commits, in_snapshot=level.base in _ONE_STATE)
    )


def _keeps_calls(
    calls: Calls, level: Level, order: Numbers, starts: Numbers, commits: Numbers
) -> bool:
    """Whether the order has the right transactions, and keeps the order of calls of the level."""
    runs = commits > 0
    if (calls.acknowledged & ~runs).any() or (calls.aborted & runs).any():
        return False
    if level.order:
        places = runs.nonzero()[0]
        places = places[sorted_places(calls.process[places])]
        # The offsets separate the processes.
        offsets = changes(calls.process[places]).cumsum() * (len(order) + 1)
        answered = np.maximum.accumulate(offsets + commits[places] * calls.acknowledged[places])
        if ((offsets + starts[places])[1:] < answered[:-1]).any():
            return False
    if level.order is Order.REALTIME:
        latest_call = np.maximum.accumulate(calls.start[order])
        return not (calls.end[runs] < latest_call[commits[runs] - 1]).any()
    return True


class _Log:
    """The writes that took effect, by key and then in the order of their commits."""

    def __init__(self, table: Transactions, starts: Numbers, commits: Numbers) -> None:
        self._table, self._starts, self._commits = table, starts, commits
        self._moments = int(commits.max(initial=0)) + 1
        writes = (table.is_write & (commits[table.owner] != _NEVER)).nonzero()[0]
        stamps = table.key[writes] * self._moments + commits[table.owner[writes]]
        order = stamps.argsort(kind="stable")
        self._writes, self._stamps = writes[order], stamps[order]
        keys = np.arange(len(table.key_codes) + 1)
        self._firsts = self._stamps.searchsorted(keys * self._moments)
        """The first entry of each key."""
        self._is_boundary = np.concatenate((changes(self._stamps), [True]))
        """Whether the entries before this one end with a whole transaction."""
        self._reads = (~table.is_write).nonzero()[0]
        self._run_start = last_flagged(changes(table.key, table.owner))[self._reads]
        """For each read, the first step of its transaction on its key."""

    def _before(self, moments: Numbers) -> Numbers:
        """For each read, the entry after those of its key before the moment of its transaction."""
        key, reader = self._table.key[self._reads], self._table.owner[self._reads]
        entries: Numbers = self._stamps.searchsorted(key * self._moments + moments[reader])
        return entries

    def has_concurrent_writes(self) -> bool:
        """Whether a transaction writes a key that another one has written since its start."""
        key, writer = self._table.key[self._writes], self._table.owner[self._writes]
        follows = (key[1:] == key[:-1]) & (writer[1:] != writer[:-1])
        return bool((follows & (self._commits[writer[:-1]] > self._starts[writer[1:]])).any())

    def continues(self, lists: Answers) -> bool:
        """Whether each list that was read is the beginning of the final list."""
        key = self._table.key[lists.source][lists.of]
        entry = self._firsts[key] + lists.place
        if (entry >= self._firsts[key + 1]).any():
            return False
        return bool((self._table.value[self._writes[entry]] == lists.value).all())

    def explains_lists(self, lists: Answers, *, in_snapshot: bool) -> bool:
        """Whether each read has a version that the level allows, and then its own appends."""
        table, reads = self._table, self._reads
        appended = table.is_write.cumsum() - table.is_write
        own = appended[reads] - appended[self._run_start]
        entry = self._firsts[table.key[reads]] + lists.length[reads] - own
        is_allowed = entry == self._before(self._starts)
        is_own_next = padded(table.owner[self._writes])[entry * is_allowed] == table.owner[reads]
        if not in_snapshot:
            is_committed = entry <= self._before(self._commits)
            is_allowed |= (own == 0) & is_committed & self._is_boundary[entry * (own == 0)]
        return bool((is_allowed & ((own == 0) | is_own_next)).all())

    def explains_registers(self, *, in_snapshot: bool) -> bool:
        """Whether each read returned its own last write, or a version that the level allows."""
        table, reads = self._table, self._reads
        key, answer = table.key[reads], table.value[reads]
        values = padded(table.value[self._writes], NIL)

        def value_before(entry: Numbers) -> Numbers:
            return values[np.where(entry > self._firsts[key], entry - 1, -1)]

        if in_snapshot:
            is_allowed = answer == value_before(self._before(self._starts))
        else:
            versions = self._is_boundary[1:].nonzero()[0]
            found = Index(table.key[self._writes[versions]], values[versions]).find(key, answer)
            is_allowed = (found >= 0) & (padded(versions)[found] < self._before(self._commits))
            is_allowed |= answer == value_before(self._before(np.ones_like(self._commits)))
        own = last_flagged(table.is_write)[reads]
        return bool(np.where(own >= self._run_start, answer == table.value[own], is_allowed).all())


def _explains_queries(
    transactions: Transactions, starts: Numbers, commits: Numbers, *, in_snapshot: bool
) -> bool:
    """Whether the rows of each query match, and each other register may have been no match."""
    store = _Store()
    for place in commits.argsort(kind="stable").tolist():
        if commits[place] != _NEVER:
            transaction = transactions.operations[place]
            snapshot = int(starts[place]) if in_snapshot else None
            if transactions.calls.acknowledged[place] and not store.explains(transaction, snapshot):
                return False
            store.commit(transaction, int(commits[place]))
    return True


class _Store:
    """Keeps all versions of each register as Python values, to which predicates apply."""

    def __init__(self) -> None:
        self._versions: dict[Value, list[Value]] = defaultdict(lambda: [None])
        self._moments: dict[Value, list[int]] = defaultdict(list)
        self._had: dict[Value, set[Value]] = defaultdict(set)

    def commit(self, transaction: Operation, moment: int) -> None:
        writes = (it for it in steps_of(transaction) if it[0] in WRITES)
        for key, value in {key: None if f == DELETE else it for f, key, it in writes}.items():
            self._had[value].add(key)
            if moment:
                self._versions[key].append(value)
                self._moments[key].append(moment)
            else:
                self._versions[key][0] = value

    def explains(self, transaction: Operation, snapshot: int | None) -> bool:
        own: dict[Value, Sequence[Value]] = {}
        for name, key, value in steps_of(transaction):
            if name in WRITES:
                own[key] = [None if name == DELETE else value]
            elif name == SELECT:
                for absent in {*self._ever_matched(key), *own} - dict(rows_of(value)).keys():
                    possible = own.get(absent) or self._visible(absent, snapshot)
                    if all(matches(key, it) for it in possible):
                        return False
                if not all(matches(key, it) for _, it in rows_of(value)):
                    return False
        return True

    def _visible(self, key: Value, snapshot: int | None) -> Sequence[Value]:
        """The version in a snapshot. Without a snapshot, all versions so far."""
        versions, moments = self._versions[key], self._moments[key]
        return versions if snapshot is None else [versions[bisect_left(moments, snapshot)]]

    def _ever_matched(self, predicate: Value) -> Iterable[Value]:
        match predicate:
            case ("=", value):
                return self._had[value]
        return self._versions
