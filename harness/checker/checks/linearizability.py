"""Checks whether a history is linearizable, and explains violations."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, NamedTuple, TypeAlias, TypeVar, cast

from harness.checker.anomalies.losses import last_reads
from harness.checker.anomalies.results import counted, in_key, listed
from harness.checker.anomalies.writes import answered_reads, ending, losses
from harness.checker.checks.stale_reads import delays
from harness.checker.deferrable import Deferrable
from harness.checker.explain.excerpt import first_replacement
from harness.checker.explain.violation import Violation
from harness.checker.model import Action, Model, State
from harness.checker.models.registry import parse_model
from harness.checker.objects import Judged, decide, judge, judge_all, returned
from harness.checker.search.engines import ENGINES
from harness.checker.search.limits import Budget
from harness.columns.selections import between, having, known_columns, of_form, samples
from harness.core.errors import UsageError, unknown
from harness.core.findings import (
    CONTRADICTORY_READS,
    INVENTED,
    LOST_WRITE,
    STALE_READ,
    Severity,
    kind_of,
)
from harness.core.operations import PLAIN_READS, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.results.extras import Extras
from harness.core.values import Value, show
from harness.core.verdict import (
    LEVELS,
    LINEARIZABLE,
    Anomaly,
    CheckResult,
    Verdict,
    gravity,
    plain_result,
)

if TYPE_CHECKING:
    import networkx as nx

__all__ = ["Judged", "Linearizability", "check", "judge", "judge_all"]

Result = TypeVar("Result", bound=CheckResult)
When: TypeAlias = Literal["always", "unless lost", "never"]

IN_FULL = 3
"""The number of anomalies that are explained in full, with a small counterexample.

The others get only one sentence.
"""

ASSUMED = "assumed_at_first"
"""The figure with the initial states that a pass needs, if the model allows any."""

DOUBTFUL = "doubtful_assumption"
"""The figure with the assumed initial states that may be the work of the history itself.

A verdict that depends on such an assumption may hide a violation.
"""

DOUBTFUL_KEYS = "doubtful_keys"
"""The figure with the keys of these initial states."""

EXPLAIN_S = 10.0
"""After this many seconds no further anomaly is explained in full."""

_DESCRIPTION = "description of the violation"

LEAST_S = 0.5
"""An explanation may take this many seconds even if the search has used up its time."""


@dataclass(frozen=True, slots=True)
class Linearizability(Deferrable):
    """The result of :func:`check`: a verdict with its proof.

    Attributes:
        witness: a legal order for each linearizable key, as the indices of its operations. Each
            order has all operations that returned, and the unanswered ones that must have taken
            effect. ``verify_witness`` confirms these orders independently.
        partial: for each key whose violation is explained, the longest legal order of the
            operations before the violation. If the violation is a stale read, this order omits
            other stale reads. If the earlier reads still contradict each other, it keeps only
            those that prove the delay.
        assumed: the initial state that the check assumed for each key, if it differs from the
            model's. This happens only if the model allows any initial state.
        history: the history that was checked.
        model: the model that the history was compared with.
    """

    witness: Mapping[Hashable, Sequence[int]] = field(default_factory=dict)
    partial: Mapping[Hashable, tuple[int, ...]] = field(default_factory=dict)
    assumed: Mapping[Hashable, State] = field(default_factory=dict)
    history: History = field(default=History(()), repr=False, compare=False)
    model: Model | None = field(default=None, repr=False, compare=False)

    def graph(self, key: Value = None, level: str = LINEARIZABLE) -> nx.DiGraph[int]:
        """A graph of the order constraints between the operations of one key.

        The default for ``key`` is the key of the first violation. See
        :func:`harness.checker.levels.counterexample.order_graph`.

        Raises:
            UsageError: the key does not exist or is not a register.
        """
        from harness.checker.levels.counterexample import order_graph

        found = self.strength.anomaly.key if self.strength and self.strength.anomaly else None
        return order_graph(self.history, self.model, found if key is None else key, level)


def check(
    history: History,
    model: Model | str,
    *,
    limits: Limits | None = None,
    engine: str = "auto",
    promise: str = LINEARIZABLE,
    levels: When = "always",
    orders: bool = True,
    explain: bool = True,
    losses: Callable[[Sequence[Value]], Sequence[Anomaly]] | None = None,
    on_violation: Callable[[CheckResult], None] | None = None,
) -> Linearizability:
    """Checks whether a history is linearizable.

    For each object, the operations must have an order that the model allows (a legal order) and
    that respects real time. If there is none, the result's ``strength`` says which weaker
    consistency levels hold.

    The function returns as soon as it has the ``verdict``. The other attributes of the result are
    computed when you first read one, in the time that the ``limits`` have left.

    Args:
        history: the operations of all clients.
        model: a :class:`Model`, or its name with options (see :func:`parse_model`).
        limits: the time and memory that the check may use, including its explanations.
        engine: the search algorithm. ``auto`` uses a fast special algorithm if the model has one,
            and otherwise a general search. ``antichain`` always uses the general search. ``wgl``
            uses a plain depth-first search, as an independent second opinion.
        promise: the required consistency level (:data:`harness.core.verdict.LEVELS`).
        levels: when to check the weaker levels: ``always``, ``never`` or ``unless lost``. The last
            skips this check, which can be slow, if data is lost or wrong.
        orders: whether the result includes the legal orders in ``witness``. If false, ``witness``
            only names the linearizable keys.
        explain: whether to explain violations. If false, the check may stop at the first key with a
            violation, and only names this key. With a promise weaker than ``linearizable``,
            violations are always explained.
        losses: a function that looks for lost data in the keys for which no legal order was found.
            Its anomalies come first in the result. The function is used only with the promise
            ``linearizable``.
        on_violation: called as soon as the history is known not to be linearizable, before the
            explanation is computed.

    Raises:
        UsageError: the model or the level is unknown, or the model does not have one of the
            operations.
    """
    if engine not in ENGINES:
        raise UsageError(f"unknown engine {engine!r}; known: {', '.join(ENGINES)}")
    if promise not in LEVELS:
        raise unknown("promise", promise, LEVELS)
    began = time.perf_counter()
    if isinstance(model, str):
        model = parse_model(model)
    limits = limits or _USUAL_LIMITS
    until = min(limits.until, began + limits.time_s)
    if promise != LINEARIZABLE:
        # A weaker promise needs time for a search of its own.
        budget = Budget(limits.at_most(limits.time_s / 2))
        judged = judge_all(history, model, budget, engine)
        bare = _result(history, model, judged, (time.perf_counter() - began) * 1e3, budget)
        wanted = _Wanted(promise, levels, orders, losses)
        return _completed(bare, judged, history, model, replace(limits, until=until), wanted)
    # A caller that passes a function expects that it is called now.
    at_once = explain and (on_violation is not None or losses is not None)
    budget = Budget(limits)
    operations = history.operations
    if isinstance(operations, list):  # The caller may change it before it reads the result.
        operations = known_columns(operations) or tuple(operations)
    decision = decide(operations, model, budget, engine, complete=at_once)
    decided = time.perf_counter()

    def in_full() -> Linearizability:
        checked = replace(history, operations=operations)
        left = replace(limits, until=time.perf_counter() + until - decided)
        judged = decision.judged()
        if decision.verdict is Verdict.INVALID and explain and not at_once:
            judged = _with_all_keys(judged, checked, model, left, engine)
        result = _result(checked, model, judged, (decided - began) * 1e3, budget)
        if result.anomalies and explain and on_violation:
            on_violation(plain_result(result))
        if explain or not result.anomalies:
            wanted = _Wanted(promise, levels, orders, losses)
            result = _completed(result, judged, checked, model, left, wanted)
        return replace(result, history=history, model=model)

    if at_once:
        return in_full()
    return Linearizability.deferred(in_full, checker=LINEARIZABLE, verdict=decision.verdict)


_USUAL_LIMITS = Limits()


class _Wanted(NamedTuple):
    """The arguments of :func:`check` that say what its result has."""

    promise: str
    levels: When
    orders: bool
    losses: Callable[[Sequence[Value]], Sequence[Anomaly]] | None


def _with_all_keys(
    first: Sequence[Judged], history: History, model: Model, limits: Limits, engine: str
) -> list[Judged]:
    """The verdicts of all objects, after a search that has stopped at the first violation."""
    if model.initial_states is not None:  # Such a search does not stop.
        return [*first]
    known = {it.key: it for it in first if it.culprit}
    try:
        judged = judge_all(history, model, Budget(explaining(limits)), engine)
    except UsageError:  # The model cannot read another object. The violation stands.
        return [*first]
    return [known.get(it.key, it) if it.limit else it for it in judged]


def _completed(
    result: Linearizability,
    judged: Sequence[Judged],
    history: History,
    model: Model,
    limits: Limits,
    wanted: _Wanted,
) -> Linearizability:
    """Adds the explanations, the losses, the weaker levels and the legal orders to a result."""
    promise, levels, orders, losses = wanted
    began = time.perf_counter()
    limits = explaining(limits)
    extras = Extras(limits, len(history))
    if result.anomalies:
        explained = functools.partial(_explain, result, judged, history, model, extras)
        result = extras.attempt(_DESCRIPTION, explained, result)
    anomalies, explain_ms = result.anomalies, round((time.perf_counter() - began) * 1e3, 3)
    # Each key without a legal order may have a loss, even if its search reached a limit.
    keys = [cast("Value", item.key) for item in judged if item.witness is None]
    if losses and keys and (lost := extras.attempt("list of losses", lambda: losses(keys), ())):
        result = with_violations(result, (*lost, *anomalies))
    if levels == "unless lost" and promise == LINEARIZABLE and lost_or_wrong(result.anomalies):
        levels = "never"
    weaker = bool(anomalies) and levels != "never"
    if weaker or promise != LINEARIZABLE:
        # Loaded only when needed, because this takes time.
        from harness.checker.levels.parts import Whole
        from harness.checker.levels.promise import judged_by
        from harness.checker.levels.strength import strength

        whole = functools.cache(lambda: Whole(judged, history, model, limits))
    if promise != LINEARIZABLE:
        result = judged_by(promise, result, whole(), extras, _number_judged(history, model))
        result = _with_invented(result, anomalies)
        if _DESCRIPTION in extras.missing and result.verdict is Verdict.VALID:
            words = "it was not decided whether a read returned data that was never written"
            result = replace(result, verdict=Verdict.UNKNOWN, reason=words, limit=_DESCRIPTION)
    if weaker:
        known = {promise: result.verdict}
        kept = functools.partial(strength, whole(), anomalies[0], limits, known)
        result = replace(result, strength=extras.attempt("list of weaker levels", kept, None))
    figures = {**result.figures, "explain_ms": explain_ms, **extras.figures()}
    witness = {it.key: (*it.witness,) if orders else () for it in judged if it.witness is not None}
    assumed = {item.key: item.assumed.init for item in judged if item.assumed is not None}
    return replace(
        result, figures=figures, witness=witness, assumed=assumed, history=history, model=model
    )


def _with_invented(result: Linearizability, anomalies: Sequence[Anomaly]) -> Linearizability:
    """Adds the anomalies about data that no operation wrote, because no level allows them."""
    invented = [it for it in anomalies if it.kind in INVENTED]
    named = {it.key for it in invented}
    others = (it for it in result.anomalies if it.key not in named)
    return with_violations(result, (*invented, *others)) if invented else result


def _unexplained(judged: Sequence[Judged]) -> tuple[Anomaly, ...]:
    return tuple(
        Anomaly(
            "not linearizable",
            f"No legal order{in_key(cast('Value', it.key))} allows the {it.culprit.call.f} by "
            f"{it.culprit.who} (event {it.culprit.index}).",
            culprit=it.culprit.index,
            key=cast("Value", it.key),
            at_ns=it.culprit.end,
        )
        for it in judged
        if it.culprit is not None
    )


def with_violations(result: Result, anomalies: tuple[Anomaly, ...]) -> Result:
    """The result as a violation with these anomalies."""
    reason = anomalies[0].sentence
    return replace(result, verdict=Verdict.INVALID, reason=reason, anomalies=anomalies, limit=None)


def lost_or_wrong(anomalies: Sequence[Anomaly]) -> bool:
    """Whether data is lost or wrong. No weaker level allows this, so none should be named."""
    severe = (Severity.LOST, Severity.WRONG)
    return any(kind_of(it.kind).severity in severe for it in anomalies)


def _result(
    history: History, model: Model, judged: Sequence[Judged], took_ms: float, budget: Budget
) -> Linearizability:
    """Combines the verdicts for all objects into one result. The worst verdict decides."""
    cut = [item for item in judged if item.limit is not None]
    figures: dict[str, Value] = {
        "operations": len(history),
        "keys": len(judged),
        "visited": budget.visited,
        "widest": budget.widest,
        "search_ms": round(budget.search_ns / 1e6, 3),
        "check_ms": round(took_ms, 3),
        "explain_ms": 0,
    }
    if anomalies := _unexplained(judged):
        return Linearizability(
            LINEARIZABLE, Verdict.INVALID, anomalies[0].sentence, anomalies, figures
        )
    if cut:
        reason = f"the search for a legal order stopped at its limit of {cut[0].limit}"
        if len(judged) > 1:
            decided = f"{len(judged) - len(cut):,} of {len(judged):,} keys"
            where = f"the search on key {_show_key(cut[0].key)}"
            reason = f"no violation in {decided}; {where} stopped at its limit of {cut[0].limit}"
        return Linearizability(LINEARIZABLE, Verdict.UNKNOWN, reason, (), figures, cut[0].limit)
    scope = (
        f"{counted(_number_judged(history, model), 'operation')} on {counted(len(judged), 'key')}"
    )
    reason = f"{scope}: there is a legal order that respects real time"
    assumed = [(item.key, item.assumed) for item in judged if item.assumed is not None]
    if assumed:
        reason = f"{reason}; assumed that {assumption(assumed)}"
        figures[ASSUMED] = assumption(assumed)
        doubtful = [(item.key, item.assumed) for item in judged if item.assumed and item.doubtful]
        if doubtful:
            figures[DOUBTFUL] = assumption(doubtful)
            figures[DOUBTFUL_KEYS] = tuple(cast("Value", key) for key, _ in doubtful)
    return Linearizability(LINEARIZABLE, Verdict.VALID, reason, (), figures)


def _number_judged(history: History, model: Model) -> int:
    """The number of operations, without the refused or unanswered ones that prove nothing."""
    operations = known_columns(history.operations) or history.operations
    ignored = of_form(
        operations, lambda it: it.outcome is not Outcome.OK and model.action(it) is None
    )
    return len(history) - len(ignored)


def explaining(limits: Limits) -> Limits:
    """The limits for explaining a violation, which has a little time even after a long search."""
    return replace(limits, until=max(limits.until, time.perf_counter() + LEAST_S))


def _is_answered(action: Action | None) -> bool:
    return action is not None and action.outcome is Outcome.OK


def _stale_reads(judged: Sequence[Judged], model: Model) -> Mapping[int, int]:
    """The delay of each stale read (see :func:`delays`). Only violated keys have any.

    Keys with lost writes have none. Their reads return the newest data that is left.
    """
    found: dict[int, int] = {}
    for item in judged:
        if item.culprit is not None and item.culprit.call.f in PLAIN_READS:
            stale = dict(delays(item.operations))
            # In some models, a read of nil proves nothing.
            reads = having(item.operations, "index", stale.keys())
            for read in of_form(reads, lambda it: not _is_answered(model.action(it))):
                del stale[read.index]
            # If the initial value is written again, a read of it may have either source.
            initial = [cast("Value", (item.assumed or model).init)]
            if stale and initial != [None] and having(item.operations, "written", initial):
                for read in having(reads, "result", initial):
                    stale.pop(read.index, None)
            final = stale and any(it.final for it in samples(item.operations))
            lost = losses({None: ending(item.operations)}) if final else ()
            if all(it.anomaly.kind != LOST_WRITE for it in lost):
                found |= stale
    return found


def _worst_read(found: Violation, stale: Mapping[int, int], limits: Limits) -> Violation:
    """The violation by the stale read with the oldest answer, without the other stale reads.

    The culprit stays if its violation is more severe, or if a wrong write would be part of the
    counterexample.
    """
    found = replace(found, delay_ns=stale.get(found.culprit.index, 0))
    reads = having(found.operations, "index", stale.keys()) if stale else ()
    if not reads or found.name().kind not in (STALE_READ, CONTRADICTORY_READS):
        return found
    worst = max(reads, key=lambda it: stale[it.index])
    delay_ns = stale[worst.index]
    changes = of_form(found.operations, lambda it: it.call.f not in PLAIN_READS)
    last = last_reads(answered_reads(found.operations), changes)

    def without(others: Sequence[Operation], needed: Sequence[Operation]) -> Violation | None:
        indices = {it.index for it in others} - {it.index for it in needed}
        left = having(found.operations, "index", indices, not_=True)
        other = replace(found, operations=left, culprit=worst, delay_ns=delay_ns, last_reads=last)
        return other if other.can_be_shown(limits) else None

    if shown := without(reads, [worst]):
        return shown
    # Earlier reads can also contradict each other while a write is under way.
    earlier = between(answered_reads(found.operations), "start", high=worst.end or 0)
    proof = first_replacement(found.operations, worst, delay_ns, found.model)
    return without(earlier, proof) or found


def _explain(
    bare: Linearizability, judged: Sequence[Judged], history: History, model: Model, extras: Extras
) -> Linearizability:
    """The result with one anomaly for each object that is not linearizable, sorted by severity.

    The worst stale read comes first. All other anomalies are sorted by time. The first few are
    explained in full.
    """
    limits, stale = extras.limits, _stale_reads(judged, model) if history.timed else {}
    found: list[tuple[Judged, Violation, Anomaly | None]] = []
    for item in judged:
        if item.culprit is not None:
            key, assumed = cast("Value", item.key), item.assumed or model
            violation = Violation(key, item.operations, item.culprit, assumed, history.timed)
            violation = _worst_read(violation, stale, limits)
            found.append((item, violation, violation.name() if len(bare.anomalies) > 1 else None))
    found.sort(
        key=lambda it: (
            it[2] and gravity(it[2].kind),
            -stale.get(it[1].culprit.index, 0),
            returned(it[1].culprit),
        )
    )
    anomalies: list[Anomaly] = []
    partial: dict[Hashable, tuple[int, ...]] = {}
    began = time.perf_counter()
    for item, violation, anomaly in found:
        left = min(began + EXPLAIN_S, limits.until) - time.perf_counter()
        if anomaly is None or not anomalies or (len(anomalies) < IN_FULL and left > 0):
            in_full = functools.partial(violation.explain, limits.at_most(max(left, 0)))
            if whole := extras.attempt("smallest counterexample", in_full, None):
                anomaly, partial[item.key] = whole
        anomaly = anomaly or violation.name()
        if item.assumed is not None:
            assumed_words = assumption([(item.key, item.assumed)])
            words = f"{anomaly.sentence[:-1]}; assumed that {assumed_words}."
            anomaly = replace(anomaly, sentence=words)
        anomalies.append(anomaly)
    figures = dict(bare.figures)
    if len(stale) > 1:
        reads = len(answered_reads(history.operations))
        figures |= {"reads": reads, "stale_read": len(stale), "stale_by_ns": max(stale.values())}
    return replace(with_violations(bare, tuple(anomalies)), figures=figures, partial=partial)


def assumption(assumed: Sequence[tuple[Hashable, Model]]) -> str:
    """The assumed initial states as text: ``k1 and k3 held 0 at first``."""
    keys: dict[str, list[str]] = {}
    for key, model in assumed:
        name = _show_key(key) if isinstance(key, str) else f"key {_show_key(key)}"
        keys.setdefault(model.describe(model.init), []).append("it" if key is None else name)
    verb = "was" if "acquire" in assumed[0][1].functions else "held"
    words = [
        f"{listed(named) if len(named) <= MOST_NAMED else f'{len(named):,} keys'} {verb} {held}"
        for held, named in keys.items()
    ]
    if len(words) > MOST_NAMED:
        others = sum(map(len, list(keys.values())[MOST_NAMED:]))
        words = [*words[:MOST_NAMED], f"{others:,} more keys something else"]
    return f"{', '.join(words)} at first"


MOST_NAMED = 3
"""The text of an assumption lists at most this many keys and this many initial states."""


def _show_key(key: Hashable) -> str:
    return show(cast("Value", key))
