"""Runs transactions one by one on a plain store. It is the oracle for the replay on columns."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence

from harness.checker.transactions.levels import Level, Order
from harness.checker.transactions.projection import reduced, written
from harness.checker.transactions.steps import (
    WRITES,
    list_of,
    matches,
    rows_of,
    steps_of,
    with_steps,
)
from harness.core.isolation import (
    PREFIX,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
)
from harness.core.operations import Operation, Outcome
from harness.core.transactions import APPEND, DELETE, INIT, READ, SELECT
from harness.core.values import Value

_ONE_STATE = (PREFIX, SNAPSHOT_ISOLATION, SERIALIZABLE)
"""The levels at which all reads of a transaction see the same state."""


def replays(
    transactions: Sequence[Operation], level: Level, order: Sequence[int], *, lists: bool
) -> bool:
    """Whether the transactions give their recorded answers in this order, and the level allows it.

    Args:
        transactions: the history.
        level: says which versions a read may see, and which order of calls must be kept.
        order: the indexes of the committed transactions. An index that appears twice stands for
            the start and the commit of its transaction.
        lists: whether the keys are lists or registers.
    """
    by_index = {it.index: it for it in transactions}
    commits = {index: at for at, index in enumerate(order)}
    starts = {index: at for at, index in reversed([*enumerate(order)])}
    if not _keeps_calls(transactions, level, starts, commits):
        return False
    store = _Store(lists)
    for initial in (it for it in transactions if it.call.f == INIT):
        store.commit(initial, -1)
    for index in sorted(commits, key=commits.__getitem__):
        transaction, start = by_index[index], starts[index]
        if level.base != READ_UNCOMMITTED and not store.explains(transaction, start, level.base):
            return False
        if level.base != PREFIX and store.changed_since(transaction, start):
            return False
        store.commit(transaction, commits[index])
    answered = (it for it in transactions if it.outcome is Outcome.OK)
    return not lists or all(map(store.continues, answered))


def only_acknowledged(transactions: Sequence[Operation]) -> Iterable[Operation]:
    """A history of lists without the elements of aborted and unanswered transactions."""
    answered = [it for it in transactions if it.outcome is Outcome.OK]
    kept = written(step for it in answered for step in steps_of(it))
    for it in transactions:
        steps = (reduced(step, kept, lists=True) for step in steps_of(it))
        yield with_steps(it, filter(None, steps)) if it.outcome is Outcome.OK else it


def _keeps_calls(
    transactions: Sequence[Operation], level: Level, starts: dict[int, int], commits: dict[int, int]
) -> bool:
    """Whether the order has the right transactions, and keeps the order of calls of the level."""
    last: dict[int, int] = {}
    for it in transactions:
        if it.index not in commits:
            if it.outcome is Outcome.OK and it.call.f != INIT:
                return False
        elif it.outcome is Outcome.FAIL or (
            level.order and starts[it.index] < last.get(it.process, -1)
        ):
            return False
        elif it.outcome is Outcome.OK:
            last[it.process] = commits[it.index]
    if level.order is Order.REALTIME:
        ran = [it for it in transactions if it.index in commits]
        events = {at[it.index]: it for it in ran for at in (starts, commits)}
        latest_call = min((it.start for it in ran), default=0)
        for at, it in sorted(events.items()):
            if it.end is not None and it.end < latest_call and at == commits[it.index]:
                return False
            latest_call = max(latest_call, it.start)
    return True


class _Store:
    """Keeps all versions of each key. The version of a list is its length."""

    def __init__(self, lists: bool) -> None:
        self._lists = lists
        self._elements: dict[Value, list[Value]] = defaultdict(list)
        self._versions: dict[Value, list[Value]] = defaultdict(lambda: [0 if lists else None])
        self._times: dict[Value, list[int]] = defaultdict(list)
        self._had: dict[Value, set[Value]] = defaultdict(set)

    def commit(self, transaction: Operation, at: int) -> None:
        new: dict[Value, Value] = {}
        for name, key, value in steps_of(transaction):
            if name == APPEND:
                self._elements[key].append(value)
                new[key] = len(self._elements[key])
            elif name in WRITES:
                new[key] = None if name == DELETE else value
                self._had[value].add(key)
        for key, version in new.items():
            if at < 0:
                self._versions[key][0] = version
            else:
                self._versions[key].append(version)
                self._times[key].append(at)

    def changed_since(self, transaction: Operation, start: int) -> bool:
        """Whether another transaction has written one of its keys since its start."""
        keys = (key for name, key, _ in steps_of(transaction) if name in WRITES)
        return any(at > start for key in keys for at in self._times[key][-1:])

    def continues(self, transaction: Operation) -> bool:
        """Whether each list that a transaction read is the beginning of the present list."""
        reads = ((key, list_of(it)) for name, key, it in steps_of(transaction) if name == READ)
        return all(self._elements[key][: len(read)] == [*read] for key, read in reads)

    def explains(self, transaction: Operation, start: int, base: str) -> bool:
        """Whether each read returned a version that the level allows."""
        if transaction.outcome is not Outcome.OK:
            return True
        snapshot = start if base in (*_ONE_STATE, REPEATABLE_READ) else None
        own: dict[Value, list[Value]] = defaultdict(list)
        for name, key, value in steps_of(transaction):
            if name in WRITES:
                own[key].append(None if name == DELETE else value)
                continue
            for read, answer in rows_of(value) if name == SELECT else ((key, value),):
                if self._lists:
                    elements = [*list_of(answer)]
                    length = len(elements) - len(own[read])
                    visible = self._visible(read, start if own[read] else snapshot)
                    if length not in visible or elements[length:] != own[read]:
                        return False
                elif answer not in (own[read][-1:] or self._visible(read, snapshot)):
                    return False
            if name == SELECT:
                at = start if base in _ONE_STATE else None
                for absent in {*self._ever_matched(key), *own} - dict(rows_of(value)).keys():
                    if all(
                        matches(key, it) for it in own[absent][-1:] or self._visible(absent, at)
                    ):
                        return False
                if not all(matches(key, it) for _, it in rows_of(value)):
                    return False
        return True

    def _visible(self, key: Value, snapshot: int | None) -> Sequence[Value]:
        """The version in a snapshot. Without a snapshot, all versions so far."""
        versions = self._versions[key]
        return versions if snapshot is None else [versions[bisect_left(self._times[key], snapshot)]]

    def _ever_matched(self, predicate: Value) -> Iterable[Value]:
        match predicate:
            case ("=", value):
                return self._had[value]
        return self._versions
