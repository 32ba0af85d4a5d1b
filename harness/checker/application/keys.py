"""What the checks need of a history: the calls of each key, and what these do not show."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.core.application import MISTAKE, Application
from harness.core.errors import UsageError
from harness.core.operations import Operation, Outcome
from harness.core.protocols import Evidence
from harness.core.values import Value, brief
from harness.core.verdict import REMARK, Anomaly, CheckResult


def keys_of(evidence: Evidence) -> tuple[Application, list[list[Operation]]]:
    """The application, and for each key the calls that have or may have taken effect.

    A key is left out unless its set-up succeeded before its other calls began. Replays and shrunk
    runs have such keys.

    Raises:
        UsageError: the workload was no application.
    """
    app = evidence.application
    if app is None:
        raise UsageError("This check needs an application. Pass --workload FILE.py.")
    keys: dict[Value, list[Operation]] = {}
    for it in evidence.history.operations:
        if it.call.function.eventual:
            continue
        if it.outcome is Outcome.OK or (it.outcome is Outcome.INFO and it.call.function.changes):
            keys.setdefault(it.call.key, []).append(it)

    def is_set_up(first: Operation, *others: Operation) -> bool:
        ended = first.end is not None and all(first.end <= it.start for it in others)
        return not app.set_up or (first.call.f == app.set_up.f and ended)

    return app, [it for it in keys.values() if is_set_up(*it)]


def never_succeeded(operations: Sequence[Operation]) -> str | None:
    """A clause about a method whose calls all ended with an error."""
    working = {it.call.f for it in operations if it.outcome is Outcome.OK}
    errors = Counter((it.call.f, it.error) for it in operations if it.call.f not in working)
    for (f, error), number in errors.most_common(1):
        return f"{f} never succeeded ({number:,} × {error})"
    return None


def untested(operations: Sequence[Operation]) -> str | None:
    """Why calls without a violation are no pass, if so."""
    operations = [made for made in operations if not made.call.function.eventual]
    for it in operations:
        if it.error and it.error.startswith(MISTAKE):
            return f"{asked(it)}{in_key(it.call.key)} raised {it.error.removeprefix(MISTAKE)}"
    return never_succeeded(operations)


def _races(keys: Sequence[Sequence[Operation]]) -> Mapping[str, Value]:
    """Figures about how often a change began during the previous one of its key."""
    changes = ([it for it in calls if it.call.function.changes] for calls in keys)
    pairs = (pair for some in changes for pair in pairwise(some))
    number = sum(one.end is None or other.start <= one.end for one, other in pairs)
    words = "No two successful operations on a key overlapped. To test races, raise --concurrency."
    return {"overlaps": number} if number else {"overlaps": 0, REMARK: words}


def before(culprit: Operation, calls: Sequence[Operation]) -> list[Operation]:
    """The other calls that may have taken effect before one has ended."""
    return [it for it in calls if it.start <= (culprit.end or 0) and it.index != culprit.index]


def asked(operation: Operation) -> str:
    """The call, such as ``book(day=3)``."""
    return operation.call.as_method(named=True)


def violation(
    kind: str, which: str, others: Sequence[Operation], culprit: Operation, why: str
) -> Anomaly:
    """An anomaly with a sentence for each operation.

    The clause ``which`` says what is wrong with the culprit's answer. ``why`` follows its step.
    """
    answer = f"{asked(culprit)}{in_key(culprit.call.key)} returned {brief(culprit.result)}"
    sentence = f"The call {answer}, which {which}."
    found = with_steps(kind, sentence, others, culprit, f"{_step(culprit)} {why}")
    if isinstance(culprit.result, tuple):  # Most rows of a list have no part in a violation.
        return replace(found, items=(culprit.call.value,))
    return replace(found, items=(culprit.call.value, culprit.result))


def with_steps(
    kind: str, sentence: str, others: Sequence[Operation], culprit: Operation, last_step: str
) -> Anomaly:
    """An anomaly whose steps tell what the ``others`` did."""
    steps = {it.index: _step(it) for it in others} | {culprit.index: last_step}
    found = anomaly(kind, sentence, [*others, culprit])
    return replace(found, steps=tuple(steps[it] for it in found.operations))


def _step(it: Operation) -> str:
    called = f"{it.who.capitalize()} called {asked(it)}"
    if it.outcome is Outcome.INFO:
        return f"{called} and got no answer. It may take effect at any later time, or never."
    if it.outcome is Outcome.FAIL:
        return f"{called}, which failed."
    is_plain = it.result is None and it.call.function.changes
    return f"{called}, which succeeded." if is_plain else f"{called} and got {brief(it.result)}."


def clearest_first(
    check: str,
    found: Sequence[Anomaly],
    keys: Sequence[Sequence[Operation]],
    answers: int,
    unknown: str | None,
) -> CheckResult:
    """Like :func:`result_of`, but the anomalies with the fewest operations come first."""
    ordered = sorted(found, key=lambda it: (len(it.operations), it.at_ns))
    scope = f"{counted(answers, 'answer')} on {counted(len(keys), 'key')}"
    result = result_of(check, ordered, scope, unknown, {"answers": answers, **_races(keys)})
    shown = ordered[: len(result.anomalies)]
    # A rule that breaks often must not push the other broken rules out of the list.
    firsts = {anomaly.detail: anomaly for anomaly in reversed(ordered)}
    others = (anomaly for anomaly in firsts.values() if anomaly not in shown)
    return replace(result, anomalies=(*shown, *others))
