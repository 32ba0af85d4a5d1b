"""Derives facts from the registers that a read by predicate did not return.

Such a register was in a version that does not match. The rows that a read did return count as
ordinary reads. A predicate applies to Python values, so this module does not work on columns.

A level can stay undecided if it is unknown whether a row was changed, or if a read of nothing fits
both before an insert and after a delete.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from harness.checker.transactions.facts import INITIAL, Chain, Facts
from harness.checker.transactions.flaws import FlawKind, Flaws
from harness.checker.transactions.levels import PREDICATE_RW, WR
from harness.checker.transactions.steps import WRITES, matches, rows_of, steps_of
from harness.columns.arrays import numbers
from harness.columns.lazy import np
from harness.core.operations import Outcome
from harness.core.transactions import DELETE, INIT, INSERT, SELECT
from harness.core.values import Value


def observe_predicates(facts: Facts) -> Mapping[int, int]:
    """Adds the facts of all queries. Returns the first writer of each inserted key, by number."""
    table, predicates = facts.transactions, _Predicates(facts)
    for reader in table.calls.acknowledged.nonzero()[0].tolist():
        facts.budget.check()
        own: dict[Value, Value] = {}
        for name, key, value in steps_of(table.operations[reader]):
            if name == SELECT:
                predicates.read(reader, key, dict(rows_of(value)), own)
            elif name in WRITES:
                own[key] = None if name == DELETE else value
    predicates.add_facts()
    return {table.key_numbers[key]: writer for key, writer in predicates.inserters.items()}


class _Predicates:
    """Collects the reads by predicate. ``inserters`` has the first writer of inserted registers."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._values: dict[Value, dict[int, Value]] = defaultdict(lambda: {INITIAL: None})
        """For each key, the last value of each writer that may have committed."""
        self._writers: dict[Value, dict[Value, int]] = defaultdict(dict)
        """For each value, the keys that got it, each with a writer."""
        self._absent: list[tuple[int, Value, Sequence[int]]] = []
        """A reader, a key that it did not find, and the versions that it may have seen."""
        self._flaws: dict[FlawKind, list[tuple[int, int, int, int]]] = defaultdict(list)
        self.inserters: dict[Value, int] = {}
        self._index()

    def _index(self) -> None:
        initial = set()
        for place, transaction in enumerate(self._facts.transactions.operations):
            writer = INITIAL if transaction.call.f == INIT else place
            for name, key, argument in (it for it in steps_of(transaction) if it[0] in WRITES):
                value = None if name == DELETE else argument
                if transaction.outcome is Outcome.FAIL:
                    self._writers[value].setdefault(key, writer)
                    continue
                self._writers[value][key], self._values[key][writer] = writer, value
                if writer == INITIAL:
                    initial.add(key)
                elif name == INSERT:
                    self.inserters[key] = writer
        self.inserters = {key: it for key, it in self.inserters.items() if key not in initial}

    def read(
        self, reader: int, predicate: Value, rows: Mapping[Value, Value], own: Mapping[Value, Value]
    ) -> None:
        """Records one read. ``own`` has the earlier writes of its transaction."""
        for key, value in rows.items():
            if not matches(predicate, value):
                writer = self._writers[value].get(key, INITIAL)
                self._flaw(FlawKind.PredicateMismatch, key, value, reader, writer)
        for key in self._keys(predicate):
            if key in rows:
                continue
            if key in own:
                if matches(predicate, own[key]):
                    self._flaw(FlawKind.Internal, key, own[key], reader)
                continue
            values = self._values[key]
            versions = (it for it in self._versions(key) if it != reader)
            possible = [it for it in versions if not matches(predicate, values[it])]
            if possible:
                self._absent.append((reader, key, possible))
            else:
                self._flaw(FlawKind.PredicateReadMiss, key, values[INITIAL], reader)

    def add_facts(self) -> None:
        """Adds the flaws, and the dependencies that hold whichever version a read has seen."""
        facts = self._facts
        for kind, flaws in self._flaws.items():
            keys, values, *concerned = np.array(flaws).T
            facts.flaws.append(Flaws(kind, keys, values, concerned))
        facts.saw(numbers(possible[0] for _, _, possible in self._absent if len(possible) == 1))
        committed = [*facts.committed.tolist(), False]  # The last one is for INITIAL.
        edges: dict[str, list[tuple[int, int, int]]] = defaultdict(list)
        gaps: dict[tuple[int, int], Sequence[Chain]] = {}
        for reader, name, possible in self._absent:
            order, key = self._versions(name), facts.transactions.key_numbers[name]
            known = len(order) <= 2 or (len(order) == 3 and order[1] == self.inserters.get(name))
            if (known or len(possible) == 1) and committed[possible[0]]:
                edges[WR].append((possible[0], reader, key))
            if known or possible == [INITIAL]:
                later = order[order.index(possible[-1]) + 1 :]
                edges[PREDICATE_RW] += [(reader, it, key) for it in later if committed[it]]
            is_gap = known and len(order) == 3 and possible == order[::2] and reader not in order
            if is_gap and committed[order[1]] and committed[order[2]]:
                query = Chain(key, reader, reader, is_query=True)
                gaps[key, reader] = Chain(key, order[1], order[2]), query
        facts.gaps += gaps.values()
        for dependency, found in edges.items():
            facts.depend(dependency, *np.array(found, np.int64).reshape(-1, 3).T)

    def _flaw(
        self, kind: FlawKind, key: Value, value: Value, reader: int, writer: int = INITIAL
    ) -> None:
        table = self._facts.transactions
        self._flaws[kind].append((table.key_numbers[key], table.codes.code(value), reader, writer))

    def _keys(self, predicate: Value) -> list[Value]:
        """The keys that matched at any time."""
        match predicate:
            case ("=", value):
                return [*self._writers[value]]
        fitting = (it for value, it in self._writers.items() if it and matches(predicate, value))
        return [*{key: None for keys in fitting for key in keys}]

    def _versions(self, key: Value) -> list[int]:
        """The writers that may have committed. The initial state and an insert come first."""
        first = INITIAL, self.inserters.get(key)
        return sorted(self._values[key], key=lambda it: it not in first)
