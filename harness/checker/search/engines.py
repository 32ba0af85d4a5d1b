"""The engines: functions that search for a legal order of an object's operations.

- ``auto``: Uses ``native`` if the compiled core is installed, otherwise ``python``.
- ``python``, ``monitor``: Uses a monitor if every value is written once, otherwise the
  antichain search.
- ``native``: Like ``python``, but searches with the compiled core.
- ``antichain``: Uses only the antichain search.
- ``wgl``: Uses the depth-first search of Wing & Gong with Lowe's cache. This engine ignores
  optional declarations, so it serves as a second opinion.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TypeAlias

from harness.checker.model import Kind, Model, Shape, any_state
from harness.checker.search import native
from harness.checker.search.antichain import search
from harness.checker.search.limits import Budget
from harness.checker.search.monitors import monitored
from harness.checker.search.native import MISSING
from harness.checker.search.problem import Problem, Solution
from harness.checker.search.wgl import wgl

Engine: TypeAlias = Callable[[Problem, Budget], Solution]
"""A function that searches for a legal order. It raises LimitReached if the budget is used up."""


def by_python(problem: Problem, budget: Budget) -> Solution:
    """Uses the object's monitor (a fast algorithm) if possible, otherwise the Python search."""
    return monitored(problem, budget) or search(problem, budget)


def by_native(problem: Problem, budget: Budget) -> Solution:
    """Uses the model's monitor (a fast algorithm) if possible, otherwise the compiled core.

    The core has its own monitor for registers.
    """
    known = monitored(problem, budget) if problem.table.model.monitor else None
    return known or native.search(problem, budget)


solve: Engine = by_python if MISSING else by_native
"""The fastest engine that is installed."""

ENGINES: Mapping[str, Engine] = {
    "auto": solve,
    "python": by_python,
    "native": by_native,
    "antichain": search,
    "monitor": by_python,
    "wgl": wgl,
}


def model_for(engine: Engine, model: Model) -> Model:
    """Prepares a model for an engine.

    ``wgl`` is an independent second opinion, so a wrong declaration in the model must not mislead
    it. It gets a copy of the model without the declarations that make the other engines faster.
    """
    if engine is not wgl:
        return model
    return replace(model, shape=lambda _: Shape(Kind.OTHER), project=any_state, commutes=False)


def present() -> list[str]:
    """The engines that are installed."""
    return [name for name in ENGINES if name != "native" or not MISSING]
