"""Removes the transactions and steps that a violation does not need."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import NamedTuple

from harness.analysis.delta_debugging import minimize
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.transactions.analysis import Analyser, Violation
from harness.checker.transactions.facts import Facts
from harness.checker.transactions.levels import MAIN, Level
from harness.checker.transactions.projection import reduced, written
from harness.checker.transactions.prover import Prover
from harness.checker.transactions.steps import (
    WRITES,
    checked,
    list_of,
    rows_of,
    steps_of,
    with_steps,
)
from harness.checker.transactions.table import of_checked
from harness.core import findings
from harness.core.isolation import SESSION, SNAPSHOT_ISOLATION
from harness.core.operations import History, Operation
from harness.core.transactions import CLOSED_PREDICATE, LIST_APPEND, READ, SELECT, Step
from harness.core.values import Value

_MARGINS = (30, 300, 3_000, 10_000)
"""If a violation needs more than its own transactions, this many before and after are tried."""


class Part(NamedTuple):
    """The steps of a transaction that a proof needs, each as recorded and as reduced."""

    operation: Operation
    steps: Sequence[tuple[Step, Step]]


class Shrinker:
    """Shrinks one violation. ``level`` is a level that it breaks."""

    def __init__(
        self, violation: Violation, history: History, model: str, level: Level, budget: Budget
    ) -> None:
        self._violation, self._history, self._model = violation, history, model
        self._level, self._budget = level, budget
        garbage = violation.name in (findings.GARBAGE_READ, findings.PREDICATE_MISMATCH)
        self._unwritten = {(violation.key, violation.value)} if garbage else set()
        self._operations: Sequence[Operation] = ()
        self._steps: list[tuple[int, Step]] = []
        self._incomplete: set[Value] = set()
        """The keys that also have writes outside ``_operations``, if that matters."""
        self._tried: dict[object, Sequence[Violation]] = {(): ()}
        """Many sets of steps are the same without the reads whose writes are gone."""

    def shrunk(self) -> tuple[Violation, list[Part]]:
        """The violation in the smallest part that was found in time, and this part."""
        kept = self._begin(self._violation.operations)
        found = self._violation
        with suppress(LimitReached):
            for margin in _MARGINS:
                if self._found(kept):
                    break
                kept = self._begin(self._around(margin))
            else:
                self._unwritten |= self._without_writer()
            found = self._found(kept) or found
            places = {place for place, _ in self._steps}

            def fails(steps: set[int]) -> bool:
                nonlocal found, kept
                if smaller := self._found(steps):
                    found, kept = smaller, steps
                return smaller is not None

            minimize(places, lambda it: fails(self._closed(self._steps_of(it))))
            minimize({*kept}, fails, self._closed)
        needed = {it.index for it in found.operations}
        parts = self._parts(kept)
        if found.name == findings.MISSED_WRITE and len(parts) < 10:
            return self._with_cycle(found, parts), parts
        return found, [it for it in parts if len(parts) < 10 or it.operation.index in needed]

    def _begin(self, operations: Iterable[Operation]) -> set[int]:
        self._operations = sorted(operations, key=lambda it: (it.start, it.index))
        self._steps = [
            (at, step) for at, it in enumerate(self._operations) for step in steps_of(it)
        ]
        if self._model == CLOSED_PREDICATE and self._violation.assumed:
            inside = {it.index for it in self._operations}
            outside = checked(it for it in self._history.operations if it.index not in inside)
            self._incomplete = {key for it in outside for key, _ in written(steps_of(it))}
        return {*range(len(self._steps))}

    def _without_writer(self) -> set[tuple[Value, Value]]:
        """The values of the violation's key that were read, but that no step has written."""
        key, read = self._violation.key, set[tuple[Value, Value]]()
        for name, asked, answer in chain(*map(steps_of, self._violation.operations)):
            if name == SELECT:
                read.update(row for row in rows_of(answer) if row[0] == key)
            elif name == READ and asked == key:
                read.update((key, it) for it in list_of(answer))
        return read - written(step for _, step in self._steps)

    def _around(self, margin: int) -> Iterable[Operation]:
        """The transactions of the violation, and those that began near the last of them."""
        operations, own = self._history.operations, self._violation.operations
        at = bisect_left(operations, max(it.start for it in own), key=lambda it: it.start)
        near = range(max(0, at - margin), min(len(operations), at + margin))
        return {it.index: it for it in (*own, *checked(operations[it] for it in near))}.values()

    def _steps_of(self, places: set[int]) -> set[int]:
        return {at for at, (place, _) in enumerate(self._steps) if place in places}

    def _closed(self, kept: set[int]) -> set[int]:
        """A query may have missed a row because of any of its writes, so all stay or none.

        A read of a list stays only with the earlier appends of its own transaction to this list.
        In MySQL, they are the reason why the read sees data that is newer than the snapshot.
        """
        if self._model == LIST_APPEND:
            own = {at: (place, step[1]) for at, (place, step) in enumerate(self._steps)}
            appends = {at for at, (_, step) in enumerate(self._steps) if step[0] in WRITES}
            first = {own[at]: at for at in sorted(appends - kept, reverse=True)}
            return {at for at in kept if at in appends or at < first.get(own[at], len(own))}
        if self._model != CLOSED_PREDICATE:
            return kept
        writes = {at: key for at, (_, (name, key, _)) in enumerate(self._steps) if name in WRITES}
        gone = {key for at, key in writes.items() if at not in kept} | self._incomplete
        return {at for at in kept if at not in writes or writes[at] not in gone}

    def _parts(self, kept: set[int]) -> list[Part]:
        steps = [self._steps[at] for at in sorted(kept)]
        writes = written(step for _, step in steps) | self._unwritten
        parts: dict[int, list[tuple[Step, Step]]] = {}
        for place, step in steps:
            if less := reduced(step, writes, lists=self._model == LIST_APPEND):
                parts.setdefault(place, []).append((step, less))
        return [Part(self._operations[place], it) for place, it in parts.items()]

    def _violations(
        self, parts: Sequence[Part], levels: Mapping[str, Level]
    ) -> Sequence[Violation]:
        self._budget.check()
        transactions = [with_steps(it.operation, (less for _, less in it.steps)) for it in parts]
        facts = Facts(of_checked(transactions, self._model), self._budget)
        prover = Prover(facts, sessions_only=self._history.sessions_only)
        return Analyser(prover, levels).violations()

    def _found(self, kept: set[int]) -> Violation | None:
        parts = self._parts(self._closed(kept))
        trial = tuple((it.operation.index, *(less for _, less in it.steps)) for it in parts)
        if trial not in self._tried:
            self._tried[trial] = self._violations(parts, {"level": self._level})
        found = self._tried[trial]
        if self._violation.assumed:  # Its name depends on the order that was assumed.
            return next(iter(found), None)
        return next(
            (it for it in found if it.name == self._violation.name and not it.assumed), None
        )

    def _with_cycle(self, violation: Violation, parts: Sequence[Part]) -> Violation:
        """Adds a cycle that violates a stronger level, because it shows the missed write."""
        name = SESSION + SNAPSHOT_ISOLATION
        with suppress(LimitReached):
            for it in self._violations(parts, {name: MAIN[name]}):
                return replace(violation, cycle=it.cycle)
        return violation
