"""Judges the recorded evaluations of an application's eventual rules."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf
from typing import Any, cast

from harness.checker.anomalies.results import capitalized, counted, in_key
from harness.checker.application.invariants import title
from harness.checker.application.keys import clearest_first, keys_of, untested, with_steps
from harness.core.application import EVENTUALLY, MISTAKE, Application, arguments_of
from harness.core.clients.assertions import FailedAssertion
from harness.core.clients.eventual import LAST, calls_by_key
from harness.core.errors import UsageError
from harness.core.findings import BROKEN_RULE
from harness.core.operations import Call, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import show_ms
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

STILL = 1 / 3
"""A rule is broken only if no key made progress in this last share of the waiting."""


class EventualRuleCheck:
    """The last evaluation of each rule and key decides."""

    name = EVENTUALLY
    description = "After the last fault, the application's eventual rules hold for each key."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Raises UsageError if a rule has a mistake."""
        (app, keys), history = keys_of(evidence), evidence.history.operations
        looks = [made for made in history if made.final and made.call.function.eventual]
        last = {Call(look.call.f, look.call.key): look for look in looks}
        unknown = untested(history) if looks else "no rule was evaluated"
        for call in (Call(rule.f, key) for key in calls_by_key(app, history) for rule in app.rules):
            look, name = last.get(call), f"{call.f}{in_key(call.key)}"
            if look is None:
                unknown = unknown or f"{name} was never evaluated"
            elif look.outcome is not Outcome.OK:
                unknown = f"{name} got no answer ({look.error})"
            elif look.result is not True:
                unknown = f"the run ended before {name} held"
        late = [
            look for look in last.values() if look.call.value == LAST and look.result is not True
        ]
        failed, found = [look for look in late if look.outcome is Outcome.OK], []
        for look in late:
            raise_mistake(look)
        if failed:
            waited_ns = max(look.start for look in failed) - looks[0].start
            if max(_progress(looks)) > looks[0].start + (1 - STILL) * waited_ns:
                behind = counted(len({look.call.key for look in failed}), "key")
                unknown = (
                    f"after {show_ms(waited_ns)}, {behind} "
                    "did not satisfy a rule, but the system was still making progress. Raise "
                    "--recovery-timeout, or lower --rate"
                )
            else:
                changes: dict[Value, list[Operation]] = {}
                for made in (
                    made for made in history if app.methods[made.call.f] in app.operations
                ):
                    changes.setdefault(made.call.key, []).append(made)
                found = [
                    _violation(app, look, changes[look.call.key], waited_ns) for look in failed
                ]
        return clearest_first(self.name, found, keys, len(last), unknown)


def raise_mistake(look: Operation) -> None:
    """Raises UsageError if an evaluation ended because of a mistake in its rule."""
    if look.error and look.error.startswith(MISTAKE):
        words = look.error.removeprefix(MISTAKE)
        raise UsageError(f"The rule {look.call.f} ended with {words}. Correct it.")


def _progress(looks: Sequence[Operation]) -> Iterator[int]:
    """The times at which a rule that had failed showed a new state, or a smaller gap."""
    seen: dict[Call, dict[object, float]] = {}
    for look in (look for look in looks if look.outcome is Outcome.OK):
        gaps = seen.setdefault(Call(look.call.f, look.call.key), {})
        failure = (
            FailedAssertion("") if look.result is True else FailedAssertion(*cast(Any, look.result))
        )
        state = failure.assertion, failure.state, len(failure.odd)
        if (gaps or look.result is not True) and failure.gap < gaps.get(state, inf):
            gaps[state] = failure.gap
            yield look.start


def _violation(
    app: Application, look: Operation, changes: Sequence[Operation], waited_ns: int
) -> Anomaly:
    failure = FailedAssertion(*cast(Any, look.result))
    rule = title(getattr(app.kind, look.call.function.method), "rule")
    values = f", because {failure.values}" if failure.values else ""
    waited = f"{in_key(look.call.key)} even after {show_ms(waited_ns)}"
    sentence = f"{capitalized(rule)} did not hold{waited}{values}."
    step = f"The rule {look.call.function.method} still failed at {failure.assertion}{values}."
    found = with_steps(BROKEN_RULE, sentence, _concerned(app, failure, changes), look, step)
    items = failure.odd or tuple(sorted(_words(failure.values)))
    return replace(found, detail=look.call.function.method or "", items=items)


def _concerned(
    app: Application, failure: FailedAssertion, changes: Sequence[Operation]
) -> list[Operation]:
    """The calls whose unique arguments are in a failure, else their other values, else all."""
    odd = _words(failure.odd)
    numbers = {*re.findall(r"\d+", show(failure.odd or failure.values))}

    def is_named(call: Call) -> bool:
        given = arguments_of(call.value)
        return any(str(given[name]) in numbers for name in app.methods[call.f].unique)

    common = set.intersection(*(_words((made.call.value, made.result)) for made in changes))
    return (
        [made for made in changes if is_named(made.call)]
        or [made for made in changes if _words((made.call.value, made.result)) & odd - common]
        or [made for made in changes if made.outcome is not Outcome.FAIL]
    )


def _words(value: Value) -> set[str]:
    return {*re.findall(r"[\w.-]+", show(value))}
