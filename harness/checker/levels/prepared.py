"""Prepares one object's history for deciding its consistency levels."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from harness.checker.model import Model
from harness.checker.search.problem import Problem, to_problem
from harness.columns.rows import as_columns
from harness.core.operations import Operation
from harness.core.util.native import COMPILED

if TYPE_CHECKING:
    from quorum_harness_native import Levels


class Prepared(NamedTuple):
    """One object's history, in the form that all levels share.

    Attributes:
        operations: the operations of the problem. The core answers with positions in this sequence.
        core: the problem in the compiled core. None if the core is not installed.
        problem: the problem in Python. It may be None for a register or a counter with a ``core``.
    """

    operations: Sequence[Operation]
    core: Levels | None
    problem: Problem | None


def prepare(operations: Sequence[Operation], model: Model) -> Prepared:
    """Converts one object's history, for the compiled core if it is installed."""
    columns = as_columns(operations) if COMPILED and model.builtin else None
    if columns is not None and (found := COMPILED.Levels.of(columns.rows, model.builtin)):
        return Prepared(columns.view(found[1]), found[0], None)
    problem = to_problem(operations, model)
    core = COMPILED and COMPILED.Levels(problem, [it.process for it in problem.operations])
    return Prepared(problem.operations, core, problem)
