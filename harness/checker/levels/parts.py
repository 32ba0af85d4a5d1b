"""Decides a level for each object of a history, and for all of them together."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import islice, product

from harness.checker.levels.decide import Question, Suspects
from harness.checker.levels.effort import Effort
from harness.checker.levels.sessions import Sessions
from harness.checker.levels.window import excerpt, window
from harness.checker.model import Model, State
from harness.checker.models.initial_states import own_work
from harness.checker.models.registers import UNKNOWN_REGISTERS
from harness.checker.objects import Judged
from harness.checker.search.limits import LimitReached
from harness.checker.search.problem import Problem, to_problem
from harness.core.operations import History, Operation
from harness.core.protocols import Limits

UNKNOWN_INITIAL = "the unknown initial state"

COMBINATIONS = 64
"""At most this many combinations of initial states are tried for a violation across keys."""


class Part:
    """The history of one object, for which several levels are decided.

    Attributes:
        assumed: the model with the initial state that has last satisfied a level.
    """

    def __init__(self, operations: Sequence[Operation], model: Model, sessions: Sessions) -> None:
        self.operations, self.model, self.sessions = operations, model, sessions
        self.assumed = model
        self._problems: dict[State, Problem] = {}
        self._questions: dict[State, Question] = {}

    def problem(self, model: Model) -> Problem:
        """The problem with the initial state of a model."""
        if model.init not in self._problems:
            self._problems[model.init] = to_problem(self.operations, model)
        return self._problems[model.init]

    def question(self, model: Model) -> Question:
        """The question with the initial state of a model."""
        if model.init not in self._questions:
            self._questions[model.init] = Question([self.problem(model)], self.sessions)
        return self._questions[model.init]

    def other_models(self) -> Iterator[Model]:
        """The model with each other initial state that was observed early, if it is unknown."""
        if self.model.initial_states is not None:
            yield from self.model.initial_states(self.operations)

    def has_all_initial_states(self) -> bool:
        """Whether no other initial state than those of the models can satisfy a level."""
        return (
            self.model.initial_states is None
            or self.question(self.model).store.has_only_registers
            or any(it.init is UNKNOWN_REGISTERS for it in self.other_models())
        )

    def violation(self, level: str, effort: Effort) -> Suspects | None:
        """The suspects if the history violates a level with each initial state, otherwise None.

        Raises:
            LimitReached: the effort is used up. Also raised if the result depends on an initial
                state that the operations themselves may have produced, or that was not tried.
        """
        effort.admit(len(self.operations))
        found = self.question(self.model).violation(level, effort)
        if found is None:
            self.assumed = self.model
            return None
        if self.model.initial_states is None or found.for_any_initial:
            return found
        is_own = own_work(self.operations, self.model)
        for other in self.other_models():
            more = self.question(other).violation(level, effort)
            if more is None:
                if is_own(other.init):
                    raise LimitReached(UNKNOWN_INITIAL)
                self.assumed = other
                return None
            both = [*found.operations, *more.operations]
            found = Suspects(
                both,
                found.closed and more.closed,
                future=found.future if found.future == more.future else None,
            )
        if not self.has_all_initial_states():
            raise LimitReached(UNKNOWN_INITIAL)
        return found


class CulpritPart(Part):
    """A part with an operation that cannot be linearized. If it is long, a piece may decide."""

    def __init__(
        self,
        operations: Sequence[Operation],
        model: Model,
        sessions: Sessions,
        culprit: Operation,
        limits: Limits,
    ) -> None:
        super().__init__(operations, model, sessions)
        self._culprit, self._limits = culprit, limits

    @cached_property
    def _excerpt(self) -> Part | None:
        found = excerpt(self.operations, self._culprit, self.model)
        return Part(*found, self.sessions) if found else None

    @cached_property
    def _window(self) -> Part | None:
        found = window(self.operations, self._culprit, self.model, self._limits)
        return Part(*found, self.sessions) if found else None

    def violation(self, level: str, effort: Effort) -> Suspects | None:
        """See :meth:`Part.violation`."""
        with suppress(LimitReached):
            short = Effort(effort.budget, limited=True)
            if self._excerpt and (found := self._excerpt.violation(level, short)):
                return found
        with suppress(LimitReached):
            short = Effort(effort.budget, limited=True)
            if self._window and self._window.violation(level, short) is None:
                return None
        return super().violation(level, effort)


class Whole:
    """All objects of a history.

    Attributes:
        open: the objects that are not known to be linearizable. The others satisfy each level.
    """

    def __init__(
        self, judged: Sequence[Judged], history: History, model: Model, limits: Limits
    ) -> None:
        self.model = model
        self.sessions = sessions = Sessions(() if model.by_process else history.operations)
        self.parts: dict[Hashable, Part] = {}
        for it in judged:
            part = Part(it.operations, model, sessions)
            if it.culprit is not None:
                part = CulpritPart(it.operations, model, sessions, it.culprit, limits)
            part.assumed = it.assumed or model
            self.parts[it.key] = part
        self.open = {it.key: self.parts[it.key] for it in judged if it.witness is None}
        self._questions: dict[tuple[State, ...], Question] = {}

    def violation(self, level: str, effort: Effort) -> Suspects | None:
        """The suspects if the objects together violate a level that each of them satisfies.

        Raises:
            LimitReached: as for :meth:`Part.violation`.
        """
        if len(self.parts) < 2 or not self.open:
            return None  # If each object is linearizable, all of them together are.
        parts = [*self.parts.values()]
        effort.admit(sum(len(it.operations) for it in parts))
        initial = tuple(it.assumed.init for it in parts)
        if initial not in self._questions:
            problems = [it.problem(it.assumed) for it in parts]
            self._questions[initial] = Question(problems, self.sessions)
        found = self._questions[initial].violation(level, effort)
        if found and not found.for_any_initial and self.model.initial_states is not None:
            keys = {self.model.partition(it.call) for it in found.operations}
            self._rule_out_initial_states([self.parts[it] for it in keys], level, effort)
        return found

    def _rule_out_initial_states(self, parts: Sequence[Part], level: str, effort: Effort) -> None:
        """Raises LimitReached unless some objects violate a level with all initial states."""
        choices = product(*([it.model, *it.other_models()] for it in parts))
        combinations = [*islice(choices, COMBINATIONS + 1)]
        if len(combinations) > COMBINATIONS or not all(it.has_all_initial_states() for it in parts):
            raise LimitReached(UNKNOWN_INITIAL)
        for models in combinations:
            problems = [part.problem(model) for part, model in zip(parts, models, strict=True)]
            if Question(problems, self.sessions).violation(level, effort) is None:
                raise LimitReached(UNKNOWN_INITIAL)
