"""Explains why a history does not satisfy a consistency level: as a graph, and in words."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from harness.analysis.delta_debugging import minimize
from harness.checker.anomalies.results import capitalized, in_key
from harness.checker.explain.excerpt import in_order_of_call
from harness.checker.explain.minimize import focused, smallest
from harness.checker.explain.phrases import asked, did, had_happened, step
from harness.checker.levels.decide import Question, Suspects
from harness.checker.levels.effort import Effort
from harness.checker.levels.future import FutureRead
from harness.checker.levels.parts import Part, Whole
from harness.checker.levels.precedences import REAL_TIME, SESSION
from harness.checker.levels.sessions import Sessions
from harness.checker.levels.store import Store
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
from harness.checker.search.problem import partition, to_problem
from harness.core.errors import UsageError, unknown
from harness.core.findings import READ_FROM_THE_FUTURE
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

_PAIRS = 24
"""Among at most this many operations, shrinking also tries to remove pairs."""

_TOLD = 8
"""A sentence tells at most this many operations."""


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
    store = Store([to_problem(parts[key], model)], Sessions(history.operations))
    versions = version_graph(store, level)
    if versions is None:
        raise UsageError("Only registers in which each value was written once have a graph.")

    def index(node: int) -> int:
        return store.operations[node].index if node > INITIAL else node

    graph: nx.DiGraph[int] = nx.DiGraph()
    for node, places in versions.places.items():
        value = model.describe(model.init)
        if node > INITIAL:
            value = store.operations[node].words()
        elif node < INITIAL:
            value = model.describe(store.problems[0].table.states[INITIAL - 1 - node])
        operations = tuple(store.operations[place].index for place in places)
        graph.add_node(index(node), value=value, operations=operations)
    for one, others in versions.after.items():
        for other, because in others.items():
            graph.add_edge(index(one), index(other), because=_reason(because, store))
    return graph


def name(level: str) -> str:
    """A level in words: ``read your writes``."""
    return level.replace("-", " ")


def kind_of(level: str) -> str:
    """The kind of an anomaly that violates a level."""
    return f"{name(level)} broken" if "sequential" not in level else f"not {name(level)}"


def counterexample(
    key: Hashable, part: Part, level: str, limits: Limits, suspects: Suspects, longest: int
) -> Anomaly:
    """The smallest part of one object's history that does not satisfy a level.

    If the time is used up, the part may not be minimal. If the suspects do not show the violation
    and the history has more than the ``longest`` number of operations, the anomaly has none.
    """
    if suspects.future:
        return _from_the_future(suspects.future, cast("Value", key))
    kind = kind_of(level)
    small = _smallest_part(part, level, Budget(limits.at_most(SHRINK_S)), suspects, longest)
    if not small:
        return only_named(kind, key)
    store = Store([to_problem(small, part.model)], part.sessions)
    graph = version_graph(store, level)
    cycle = [] if graph is None else shortest_cycle(graph)
    mentioned = {place for it in cycle if it.why != REPLACED for place in it[:2]}
    cycle = [it for it in cycle if it.why != REPLACED or it.first not in mentioned]
    words = "; ".join(dict.fromkeys(_reason(it, store) for it in cycle))
    words = words or "no order of these operations explains all answers"
    if cycle and {SESSION, REAL_TIME}.isdisjoint(it.why for it in cycle):
        kind = NO_LEGAL_ORDER
    return _shown(kind, f"{capitalized(kind)}{in_key(cast('Value', key))}: {words}.", small)


def across_keys(
    whole: Whole, level: str, limits: Limits, suspects: Suspects, longest: int
) -> Anomaly:
    """Like :func:`counterexample`, for keys that violate a level only together."""
    kind, model, budget = kind_of(level), whole.model, Budget(limits.at_most(SHRINK_S))
    head = f"{capitalized(kind)} across keys"

    def fails(operations: Sequence[Operation]) -> bool:
        problems = []
        for key, some in partition(History(operations), model).items():
            assumed = whole.parts[key].assumed
            actions = filter(None, map(model.action, some))
            written = {value for it in actions for value in model.traffic(it).brings}
            problems.append(to_problem(focused(some, assumed, written), assumed))
        # A key fails alone only if the part lacks something that it needs.
        groups = (*([it] for it in problems), problems)
        *alone, together = (
            _is_violated(Question(it, whole.sessions), level, budget) for it in groups
        )
        return bool(together) and all(it is False for it in alone)

    candidates = [in_order_of_call(suspects.operations)]
    if sum(len(it.operations) for it in whole.parts.values()) <= longest:
        candidates.append(
            in_order_of_call([op for it in whole.parts.values() for op in it.operations])
        )
    kept: set[int] = set()
    with suppress(LimitReached):
        operations = next(filter(fails, candidates), [])
        kept.update(range(len(operations)))
        minimize(kept, lambda places: fails([operations[it] for it in sorted(places)]), set, _PAIRS)
    if not kept:
        return Anomaly(kind, f"{head}.")
    small = [operations[it] for it in sorted(kept)]
    deeds: dict[str, list[str]] = {}
    for it in small:
        deeds.setdefault(it.who, []).append(did(it, it.call.key))
    words = "; ".join(f"{who} {' and then '.join(some)}" for who, some in deeds.items())
    writes = " that keeps the real order of the writes" if level != "sequential" else ""
    summary = f"no single order of these operations{writes} explains all answers"
    sentence = f"{head}: {words}. {capitalized(summary)}."
    return _shown(kind, sentence if len(small) <= _TOLD else f"{head}: {summary}.", small)


def _from_the_future(found: FutureRead, key: Value) -> Anomaly:
    read, write = found
    sentence = (
        f"{capitalized(read.who)} {did(read, key)} before {write.who} had asked to "
        f"{asked(write, key)}."
    )
    shown = _shown(READ_FROM_THE_FUTURE, sentence, found)
    return replace(shown, culprit=read.index, at_ns=read.end)


def _shown(kind: str, sentence: str, operations: Sequence[Operation]) -> Anomaly:
    """An anomaly with some operations. The one that returned last is the culprit."""
    last = max(operations, key=lambda it: (it.end is not None, it.end or 0, it.index))
    return Anomaly(
        kind=kind,
        sentence=sentence,
        operations=tuple(it.index for it in operations),
        culprit=last.index,
        steps=tuple(step(it, it.call.key, timed=False) for it in operations),
        key=last.call.key,
        at_ns=last.end,
    )


def only_named(kind: str, key: Hashable) -> Anomaly:
    """A violation without a counterexample."""
    where = in_key(cast("Value", key))
    return Anomaly(kind, f"{capitalized(kind)}{where}.", key=cast("Value", key))


def _smallest_part(
    whole: Part, level: str, budget: Budget, suspects: Suspects, longest: int
) -> list[Operation]:
    model = whole.model

    def fails(operations: Sequence[Operation]) -> bool:
        part = Part(operations, model, whole.sessions)
        # Otherwise, a read could lose its write to a later one of the same value.
        return not part.question(model).future and bool(_is_violated(part, level, budget))

    if suspects.closed:
        guess = in_order_of_call(suspects.operations)
        with suppress(LimitReached):
            if fails(guess):
                return smallest(guess, model, fails, ())
        if len(whole.operations) > longest:
            return []
    return smallest(whole.operations, model, fails, suspects.operations)


def _is_violated(subject: Part | Question, level: str, budget: Budget) -> bool | None:
    """None if a short search does not decide it.

    Raises:
        LimitReached: the budget is used up.
    """
    budget.check()
    with suppress(LimitReached):
        return subject.violation(level, Effort(budget, limited=True)) is not None
    return None


_UNEXPLAINED = {"release": "no client held then"}


def _reason(because: Because, store: Store) -> str:
    one, other = store.operations[because.first], store.operations[because.then]
    first = f"process {one.process} {did(one, None)}"
    then = f"process {other.process} {did(other, None)}"
    model = store.problems[0].table.model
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
