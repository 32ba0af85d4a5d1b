"""Checks each answer with the invariants of its method.

An invariant sees only what a successful call returned. So calls with an unknown outcome cannot
cause a false alarm.
"""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from harness.analysis.delta_debugging import minimize
from harness.checker.application.keys import (
    before,
    clearest_first,
    keys_of,
    untested,
    violation,
)
from harness.checker.search.limits import Budget, LimitReached
from harness.core.application import (
    INVARIANTS,
    SET_UP,
    Application,
    Invariant,
    Method,
    arguments_of,
    can_raise,
    raised,
    wanted,
)
from harness.core.errors import UsageError
from harness.core.findings import BROKEN_INVARIANT
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Record, Value, brief, thaw
from harness.core.verdict import Anomaly, CheckResult

FEW = 8
"""A counterexample has all earlier changes of its key, unless there are more than these."""

MOST_ROWS = 100
"""In longer results, the rows that break an invariant are not searched for."""


class InvariantCheck:
    """Reports the first answer of each key that breaks each invariant."""

    name = INVARIANTS
    description = "Each answer satisfies the application's invariants."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Raises UsageError if an invariant has a mistake."""
        app, keys = keys_of(evidence)
        budget, found = Budget(limits.from_now()), list[Anomaly]()
        evaluated = Counter(it.call.f for calls in keys for it in _after_a_change(app, calls))
        unknown = untested(evidence.history.operations)
        guarded = [it for it in app.methods.values() if it.invariants]
        for it in (it for it in guarded if not evaluated[it.f]):
            why = unknown or f"{it.f} gave no answer after a successful operation"
            unknown = f"{_name(it.invariants[0])} was never evaluated, because {why}"
        try:
            for calls in keys:
                budget.check()
                found += _first_violations(app, calls)
        except LimitReached as limit:
            unknown = f"gave up after {limit.words}"
        answers = sum(evaluated[it.f] for it in guarded)
        unknown = unknown if guarded else f"{app.name} has no invariant"
        return clearest_first(self.name, found, keys, answers, unknown)


def broken(method: Method, value: Value, result: Value) -> str:
    """The first invariant that a result breaks, in words. Empty if all hold.

    Raises:
        UsageError: an invariant raised an exception other than AssertionError, or decided nothing.
    """
    for invariant in method.invariants:
        given, name = arguments_of(value), _name(invariant)
        about = f"for the result {brief(result)} of {method.f}"
        try:
            holds = invariant(thaw(result), **{it: given[it] for it in wanted(invariant, given)})
        except AssertionError as error:
            detail = str(error).partition("\n")[0]
            return f"{title(invariant)} ({detail})" if detail else title(invariant)
        except (Exception, SystemExit) as error:
            words = f"The invariant {name} raised {raised(error, invariant)} {about}."
            raise UsageError(f"{words} Correct it, so that it returns True or False.") from None
        if holds is False:
            return title(invariant)
        if holds is not True and not (holds is None and can_raise(invariant)):
            words = f"The invariant {name} returned {holds!r:.60} {about}."
            raise UsageError(f"{words} Return True or False, or use assert.")
    return ""


def _name(invariant: Invariant) -> str:
    name: str = getattr(invariant, "__name__", type(invariant).__name__)
    return name if name.isidentifier() else f"lambda in line {invariant.__code__.co_firstlineno}"


def title(invariant: Invariant, noun: str = "invariant") -> str:
    """The first line of a function's docstring, or its name."""
    text = inspect.getdoc(invariant) if inspect.isfunction(invariant) else ""
    return f"“{text.splitlines()[0].rstrip('.')}”" if text else f"the {noun} {_name(invariant)}"


def _after_a_change(app: Application, calls: Sequence[Operation]) -> list[Operation]:
    """The answers that can show the effect of an operation."""
    done = [it for it in calls if it.outcome is Outcome.OK]
    first = next((it for it in done if app.methods[it.call.f] in app.operations), None)
    return [it for it in done if first and (it.end or 0) >= first.start]


def broken_alone(method: Method, call: Operation) -> Iterator[tuple[str, Method]]:
    """The name of each invariant that an answer breaks, and the method with only this invariant.

    An invariant may rely on those before it, so its exception does not count after a violation.
    """
    if broken(method, call.call.value, call.result):
        for invariant in method.invariants:
            alone = replace(method, invariants=(invariant,))
            with suppress(UsageError):
                if broken(alone, call.call.value, call.result):
                    yield _name(invariant), alone


def _first_violations(app: Application, calls: Sequence[Operation]) -> Iterator[Anomaly]:
    """One for each invariant, so that a frequent defect does not hide a rare one."""
    answers = sorted((it for it in calls if it.outcome is Outcome.OK), key=lambda it: it.end or 0)
    firsts: dict[str, tuple[Operation, Method]] = {}
    # All are evaluated, because an invariant with a mistake proves nothing.
    for answer in answers:
        for name, method in broken_alone(app.methods[answer.call.f], answer):
            firsts.setdefault(name, (answer, method))
    for name, (culprit, method) in firsts.items():
        rows = _wrong_rows(method, culprit)
        part = f"The part {brief(rows)}" if rows and rows != culprit.result else "This"
        others = _leading_to(culprit, calls, rows)
        which = f"breaks {broken(method, culprit.call.value, culprit.result)}"
        found = violation(BROKEN_INVARIANT, which, others, culprit, f"{part} {which}.")
        yield replace(found, detail=name, items=(*found.items, *rows))


def _wrong_rows(method: Method, culprit: Operation) -> tuple[Value, ...]:
    """The fewest items of a result that break an invariant. Empty if an empty result does."""
    rows = culprit.result
    if not isinstance(rows, tuple) or len(rows) > MOST_ROWS:
        return ()

    def part(places: set[int]) -> tuple[Value, ...]:
        return tuple(rows[it] for it in sorted(places))

    kept = {*range(len(rows))}
    try:
        minimize(kept, lambda it: bool(broken(method, culprit.call.value, part(it))))
    except UsageError:  # The invariant needs the whole result.
        return ()
    return part(kept)


def _fields(value: Value) -> set[Value]:
    if isinstance(value, Record):
        return {it for _, it in value.items}
    return {*value} if isinstance(value, tuple) else {value}


def _leading_to(
    culprit: Operation, calls: Sequence[Operation], rows: Sequence[Value]
) -> list[Operation]:
    """The changes that explain a wrong answer, which is a proof without them.

    If possible, these are the changes whose arguments are in the conflicting ``rows``. Otherwise
    the last right answer stands for many old changes. Refusals and the set-up are left out.
    """
    earlier = before(culprit, calls)
    changes = [it for it in earlier if it.call.function.changes and it.result is not False]
    changes = [it for it in changes if it.call.function.method != SET_UP]
    sources = [[it for it in changes if _fields(it.call.value) <= _fields(row)] for row in rows]
    if len(rows) > 1 and all(sources):
        return [it for some in sources for it in some]
    right = [it for it in earlier if it.call == culprit.call and it.end and it.end < culprit.start]
    if len(changes) <= FEW or not right:
        return changes
    return [right[-1], *(it for it in changes if it.end is None or it.end >= right[-1].start)]
