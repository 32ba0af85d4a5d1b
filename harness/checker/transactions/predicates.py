"""Derives facts from the registers that a read by predicate did not return.

Such a register was in a version that does not match. The rows that a read did return count as
ordinary reads.

A level can stay undecided if it is unknown whether a row was changed, or if a read of nothing fits
both before an insert and after a delete.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from harness.checker.transactions.facts import INITIAL, Chain, Facts
from harness.checker.transactions.flaws import FlawKind
from harness.checker.transactions.levels import PREDICATE_RW, WR
from harness.checker.transactions.steps import matches
from harness.core.values import Value


class Predicates:
    """Collects the reads by predicate. ``inserters`` has the first writer of inserted registers."""

    def __init__(self, facts: Facts, inserters: Mapping[Value, int]) -> None:
        self._facts, self._inserters = facts, inserters
        self._keys_by_value: dict[Value, list[Value]] = defaultdict(list)
        self._absent: list[tuple[int, Value, Sequence[int]]] = []
        """A reader, a key that it did not find, and the versions that it may have seen."""

    def read(
        self, reader: int, predicate: Value, rows: Mapping[Value, Value], own: Mapping[Value, Value]
    ) -> None:
        """Records one read. ``own`` has the earlier writes of its transaction."""
        facts = self._facts
        for key, value in rows.items():
            if not matches(predicate, value):
                writer = facts.writer.get((key, value), INITIAL)
                facts.flaw(FlawKind.PredicateMismatch, key, value, reader, writer)
        for key in self._keys(predicate):
            if key in rows:
                continue
            if key in own:
                if matches(predicate, own[key]):
                    facts.flaw(FlawKind.Internal, key, own[key], reader)
                continue
            versions = (it for it in self._versions(key) if it != reader)
            possible = [it for it in versions if not matches(predicate, self._value(key, it))]
            if not possible:
                facts.flaw(FlawKind.PredicateReadMiss, key, facts.initial[key], reader)
                continue
            if len(possible) == 1:
                facts.saw(possible[0])
            self._absent.append((reader, key, possible))

    def add_dependencies(self) -> None:
        """Adds the dependencies that hold for all versions that a read may have seen."""
        facts = self._facts
        for reader, key, possible in self._absent:
            order = self._versions(key)
            known = len(order) <= 2 or (len(order) == 3 and order[1] == self._inserters.get(key))
            if (known or len(possible) == 1) and facts.committed[possible[0]]:
                facts.depend(possible[0], reader, WR, key)
            if known or possible == [INITIAL]:
                for writer in order[order.index(possible[-1]) + 1 :]:
                    if facts.committed[writer]:
                        facts.depend(reader, writer, PREDICATE_RW, key)
            if known and len(order) == 3 and possible == order[::2] and reader not in order:
                query = Chain(reader, reader, absent=key)
                if facts.committed[order[1]] and facts.committed[order[2]]:
                    facts.gaps[key, reader] = [Chain(order[1], order[2]), query]

    def _keys(self, predicate: Value) -> list[Value]:
        """The keys that matched at any time."""
        by_value = self._keys_by_value
        if not by_value:
            for key, value in self._facts.writer:
                by_value[value].append(key)
        match predicate:
            case ("=", value):
                return by_value[value]
        return [*{key: 0 for it in by_value if matches(predicate, it) for key in by_value[it]}]

    def _versions(self, key: Value) -> list[int]:
        """The writers that may have committed. The initial state and an insert come first."""
        writers = (it for it in self._facts.writes[key] if not self._facts.aborted(it))
        return [INITIAL, *sorted(writers, key=lambda it: it != self._inserters.get(key))]

    def _value(self, key: Value, writer: int) -> Value:
        facts = self._facts
        return facts.initial.get(key) if writer == INITIAL else facts.writes[key][writer][-1]
