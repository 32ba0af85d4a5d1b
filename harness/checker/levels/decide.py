"""Decides whether the operations of some objects satisfy a level, with known initial states.

:mod:`.growing` decides this for most sets and lists, :mod:`.arrangement` for registers with unique
values, and :mod:`.search` for the rest.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

from harness.checker.levels.arrangement import arrange
from harness.checker.levels.effort import Effort
from harness.checker.levels.future import FutureRead, future_read
from harness.checker.levels.growing import Growing, as_growing, contradiction
from harness.checker.levels.search import search
from harness.checker.levels.sessions import Sessions
from harness.checker.levels.store import Store
from harness.checker.levels.versions import Versions
from harness.checker.model import State
from harness.checker.search.problem import Problem
from harness.core.operations import Operation


class Suspects(NamedTuple):
    """A few operations that probably show why a level is violated.

    Attributes:
        operations: in any order.
        closed: whether they include the writes that they read from.
        for_any_initial: whether no other initial state can satisfy the level.
        future: the read from the future, if that is the violation.
    """

    operations: Sequence[Operation]
    closed: bool = False
    for_any_initial: bool = False
    future: FutureRead | None = None


class Question:
    """The problems of some objects, with all that is the same for each level."""

    def __init__(self, problems: Sequence[Problem], sessions: Sessions) -> None:
        self.store = Store(problems, sessions)

    @cached_property
    def _versions(self) -> Versions | None:
        return Versions(self.store) if self.store.has_only_registers else None

    @cached_property
    def _growing(self) -> list[Growing] | None:
        return as_growing(self.store)

    @cached_property
    def future(self) -> FutureRead | None:
        """A read from the future, if there is one."""
        if self._versions and not self._versions.unexplained:
            return None
        problems = self.store.problems
        initial: list[State] = [it.table.model.init for it in problems]
        if self._growing:
            initial = [it.there for it in self._growing]
        return next(filter(None, map(future_read, problems, initial)), None)

    def violation(self, level: str, effort: Effort) -> Suspects | None:
        """The suspects if the operations violate a level, otherwise None.

        Raises:
            LimitReached: the effort is used up.
        """
        models = [it.table.model for it in self.store.problems]
        for_any = all(it.initial_states for it in models) and self._growing is not None
        if self.future:
            return Suspects(self.future, for_any_initial=for_any, future=self.future)
        places = self._violating(level, effort)
        if places is None:
            return None
        found = self._versions.with_sources(places) if self._versions else places
        operations = [self.store.operations[it] for it in found]
        return Suspects(operations, closed=self._versions is not None, for_any_initial=for_any)

    def _violating(self, level: str, effort: Effort) -> Sequence[int] | None:
        if self._growing:
            return contradiction(self.store, self._growing, level) or None
        if self._versions:
            holds, places = arrange(self._versions, level, effort)
            if holds is not None:
                return None if holds else places
        return search(self.store, level, effort)
