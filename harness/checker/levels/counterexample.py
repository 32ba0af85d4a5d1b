"""Explains why a history does not satisfy a consistency level: as a graph, and in words."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, cast

from harness.checker.anomalies.results import capitalized, in_key
from harness.checker.explain.excerpt import in_order_of_call
from harness.checker.explain.minimize import smallest
from harness.checker.explain.phrases import did, had_happened, step
from harness.checker.levels.decide import Suspects, violation
from harness.checker.levels.precedences import REAL_TIME, SESSION
from harness.checker.levels.version_graph import (
    AT_FIRST,
    INITIAL,
    REPLACED,
    REPLACED_TWICE,
    UNWRITTEN,
    Because,
    shortest_cycle,
    version_graph,
)
from harness.checker.model import Model
from harness.checker.models.registry import parse_model
from harness.checker.search.limits import Budget, LimitReached
from harness.checker.search.problem import Problem, partition, to_problem
from harness.core.errors import UsageError, unknown
from harness.core.operations import History, Operation
from harness.core.protocols import Limits
from harness.core.values import Value, show
from harness.core.verdict import LEVELS, LINEARIZABLE, Anomaly

if TYPE_CHECKING:
    import networkx as nx

NO_LEGAL_ORDER = "no legal order"
"""The kind of a counterexample that violates every level."""

SHRINK_S = 3.0
"""The time limit for making a counterexample smaller, in seconds."""

SHORT = 5_000
"""The most operations of a register that are shrunk if the suspects show no violation."""


def order_graph(
    history: History, model: Model | str | None, key: Value = None, level: str = LINEARIZABLE
) -> nx.DiGraph[int]:
    """A graph of the order that a level requires between the versions of a key.

    A version is a value with the operations that wrote and read it. Each version is a node of the
    graph. An edge means that one version must come before another, so a cycle is a contradiction.

    The number of a node is the event index of the write. It is -1 for the initial value, and lower
    for values that were never written. The attribute ``value`` of a node describes the version in
    words, and ``operations`` has the event indices of the write and the reads. The attribute
    ``because`` of an edge is a sentence with the reason.

    Raises:
        UsageError: there is no such key, or it is not a register in which each value was written
            once.
    """
    import networkx as nx  # It takes long to load.

    if model is None:
        raise UsageError("There is no graph, because the history has no model.")
    if isinstance(model, str):
        model = parse_model(model)
    if level not in LEVELS:
        raise unknown("level", level, LEVELS)
    parts = partition(history, model)
    if key not in parts:
        raise UsageError(f"The history has no key {show(key)}.")
    problem = to_problem(parts[key], model)
    versions = version_graph(problem, level)
    if versions is None:
        raise UsageError("Only registers in which each value was written once have a graph.")

    def index(node: int) -> int:
        return problem.operations[node].index if node > INITIAL else node

    graph: nx.DiGraph[int] = nx.DiGraph()
    for node, places in versions.places.items():
        value = model.describe(model.init)
        if node > INITIAL:
            value = problem.operations[node].words()
        elif node < INITIAL:
            value = model.describe(problem.table.states[INITIAL - 1 - node])
        operations = tuple(problem.operations[place].index for place in places)
        graph.add_node(index(node), value=value, operations=operations)
    for one, others in versions.after.items():
        for other, because in others.items():
            graph.add_edge(index(one), index(other), because=_reason(because, problem))
    return graph


def name(level: str) -> str:
    """A level in words: ``read your writes``."""
    return level.replace("-", " ")


def kind_of(level: str) -> str:
    """The kind of an anomaly that violates a level."""
    return f"{name(level)} broken" if "sequential" not in level else f"not {name(level)}"


def counterexample(
    key: Hashable,
    operations: Sequence[Operation],
    model: Model,
    level: str,
    limits: Limits,
    suspects: Suspects,
) -> Anomaly:
    """The smallest part of one object's history that does not satisfy a level.

    If the time is used up, the part may not be minimal. If the suspects do not show the violation
    and the history is long, the anomaly has no operations.
    """
    kind = kind_of(level)
    part = _smallest_part(operations, model, level, Budget(limits.at_most(SHRINK_S)), suspects)
    if not part:
        return only_named(kind, key)
    problem = to_problem(part, model)
    graph = version_graph(problem, level)
    cycle = [] if graph is None else shortest_cycle(graph)
    mentioned = {place for it in cycle if it.why != REPLACED for place in it[:2]}
    cycle = [it for it in cycle if it.why != REPLACED or it.first not in mentioned]
    words = "; ".join(dict.fromkeys(_reason(it, problem) for it in cycle))
    words = words or "no order of these operations explains all answers"
    if cycle and {SESSION, REAL_TIME}.isdisjoint(it.why for it in cycle):
        kind = NO_LEGAL_ORDER
    last = max(part, key=lambda it: (it.end is not None, it.end or 0, it.index))
    return Anomaly(
        kind=kind,
        sentence=f"{capitalized(kind)}{in_key(cast('Value', key))}: {words}.",
        operations=tuple(operation.index for operation in part),
        culprit=last.index,
        steps=tuple(step(operation, cast("Value", key), timed=False) for operation in part),
        key=cast("Value", key),
        at_ns=last.end,
    )


def only_named(kind: str, key: Hashable) -> Anomaly:
    """A violation without a counterexample."""
    where = in_key(cast("Value", key))
    return Anomaly(kind, f"{capitalized(kind)}{where}.", key=cast("Value", key))


def _smallest_part(
    operations: Sequence[Operation], model: Model, level: str, budget: Budget, suspects: Suspects
) -> list[Operation]:
    def fails(part: Sequence[Operation]) -> bool:
        try:
            return violation(part, model, level, budget, limited=True) is not None
        except LimitReached:
            budget.check()  # If there is time left, only this part is undecided.
            return False

    if suspects.closed:
        part = in_order_of_call(suspects.operations)
        with suppress(LimitReached):
            if fails(part):
                return smallest(part, model, fails, ())
        if len(operations) > SHORT:
            return []
    return smallest(operations, model, fails, suspects.operations)


_UNEXPLAINED = {"release": "no client held then"}


def _reason(because: Because, problem: Problem) -> str:
    one, other = problem.operations[because.first], problem.operations[because.then]
    first = f"process {one.process} {did(one, None)}"
    then = f"process {other.process} {did(other, None)}"
    model = problem.table.model
    action = model.action(one)
    counts = action is not None and model.traffic(action).reaches is not None
    unwritten = "never its value" if counts else "never written"
    return {
        SESSION: f"{first} and then {did(other, None)}",
        REAL_TIME: f"{had_happened(one)} before {then}",
        REPLACED_TWICE: f"{first}, and {then}",
        UNWRITTEN: f"{first}, which {_UNEXPLAINED.get(one.call.f, f'was {unwritten}')}",
        AT_FIRST: f"the initial value was {model.describe(model.init)}",
    }.get(because.why, first)
