"""Builds results and anomalies for the checks that need no search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType

from harness.checker.anomalies.losses import Loss
from harness.checker.search.limits import LimitReached
from harness.core.findings import STALE_READ, kind_of
from harness.core.operations import Operation, Outcome
from harness.core.units import show_ms
from harness.core.values import Value, show
from harness.core.verdict import IDLE, Anomaly, CheckResult, Verdict, gravity
from harness.core.wording import counted as counted  # noqa: PLC0414
from harness.core.wording import listed as listed  # noqa: PLC0414

SHOWN = 10
"""A result lists at most this many anomalies of each kind. Its figures count all of them."""

LONGEST = 100
"""A sentence shows at most this many characters of an operation.

Longer operations, such as the read of a large set, are shortened.
"""


_OUTCOMES = {Outcome.OK: "acknowledged", Outcome.FAIL: "refused", Outcome.INFO: "never answered"}


class Uncheckable(Exception):
    """An argument or a result does not have the form that a check needs."""


def anomaly(
    kind: str,
    sentence: str,
    operations: Sequence[Operation],
    *,
    at_ns: int | None = None,
    legal: tuple[str, ...] = (),
) -> Anomaly:
    """Makes an anomaly from the operations that prove it.

    Args:
        kind: the id of the finding.
        sentence: what is wrong.
        operations: the proof. The last one is the culprit, which violates the promise.
        at_ns: the time of the violation. Default: when the culprit ended.
        legal: the answers that would have been legal.
    """
    culprit = operations[-1]
    ended_ns = culprit.end or culprit.start
    ordered = sorted({operation.index: operation for operation in operations}.items())
    # The culprit need not be the last to begin, so each step stands at its operation's place.
    steps = (sentence if it is culprit else sentence_of(it) for _, it in ordered)
    return Anomaly(
        kind=kind,
        sentence=sentence,
        operations=tuple(index for index, _ in ordered),
        culprit=culprit.index,
        steps=tuple(steps),
        legal=legal,
        key=culprit.call.key,
        at_ns=ended_ns if at_ns is None else at_ns,
    )


def sentence_of(operation: Operation) -> str:
    """One operation as a sentence."""
    words = operation.words()
    if len(words) > LONGEST:
        words = f"{words[:LONGEST]}…"
    who = f"{operation.who.capitalize()} called {words}{in_key(operation.call.key)}"
    return f"{who}: {_OUTCOMES[operation.outcome]}."


def result_of(
    checker: str,
    found: Iterable[Anomaly],
    scope: str,
    unknown: str | None,
    figures: Mapping[str, Value],
    losses: Sequence[Loss] = (),
    delays: Mapping[int, int] = MappingProxyType({}),
) -> CheckResult:
    """Makes the result of a check from the anomalies that it found.

    Losses come first, then the other anomalies by severity and time. If the check reaches a limit,
    the anomalies that it found before are reported.

    Args:
        checker: the name of the check.
        found: the anomalies other than losses.
        scope: what was checked, such as ``12 reads of 1 key``.
        unknown: why the verdict is UNKNOWN if there are no anomalies. None if the verdict is VALID
            in this case.
        figures: numbers about the check, for reports. The number of anomalies of each kind is
            added.
        losses: what is lost for each key.
        delays: the index of each stale read → how old its answer was, in nanoseconds. The check may
            fill it while it looks for anomalies.
    """
    counts: Counter[str] = Counter()
    kept: list[Anomaly] = []
    worst: Anomaly | None = None
    limit: str | None = None
    for loss in losses:
        counts[loss.anomaly.kind] += loss.count
    for kind in sorted(counts, key=gravity):
        kept += [loss.anomaly for loss in losses if loss.anomaly.kind == kind][:SHOWN]
    lost = len(kept)
    try:
        for item in found:
            counts[item.kind] += 1
            if counts[item.kind] <= SHOWN:
                kept.append(item)
            delay = delays.get(item.culprit or 0, 0) if item.kind == STALE_READ else 0
            if delay and (worst is None or delay > delays[worst.culprit or 0]):
                worst = item
    except LimitReached as reached:
        limit = reached.words
        unknown = f"gave up after {reached.words}: nothing wrong so far in {scope}"
    kept[lost:] = sorted(kept[lost:], key=lambda item: (gravity(item.kind), item.at_ns or 0))
    numbers: dict[str, Value] = dict(figures)
    if worst is not None:
        first = next(place for place, item in enumerate(kept) if item.kind == STALE_READ)
        kept.insert(first, kept.pop(kept.index(worst)) if worst in kept else worst)
        numbers["stale_by_ns"] = delays[worst.culprit or 0]
    numbers.update({kind.replace(" ", "_"): count for kind, count in sorted(counts.items())})
    numbers["violations"] = counts.total()
    verdict, reason = (
        Verdict.VALID,
        f"{scope}: nothing {'to judge' if figures.get(IDLE) else 'wrong'}",
    )
    if counts:
        ordered = sorted(counts, key=lambda kind: (gravity(kind), -counts[kind]))
        words = ", ".join(f"{counts[kind]:,} × {kind_of(kind)}" for kind in ordered)
        verdict, reason = Verdict.INVALID, f"{words} in {scope}"
        if worst is not None:
            reason = f"{reason}; {stale_words(numbers)}"
    elif unknown is not None:
        verdict, reason = Verdict.UNKNOWN, unknown
    return CheckResult(checker, verdict, reason, tuple(kept), numbers, limit)


def stale_words(figures: Mapping[str, Value]) -> str:
    """``312 of 4,100 reads were stale, by up to 2.4 s``. Empty if the check did not measure it."""
    match figures.get("stale_read"), figures.get("reads"), figures.get("stale_by_ns"):
        case int(stale), int(reads), int(delay):
            were = "was" if stale == 1 else "were"
            return f"{stale:,} of {counted(reads, 'read')} {were} stale, by up to {show_ms(delay)}"
        case _:
            return ""


def repeated(times: int) -> str:
    """``never``, ``once``, ``twice``, ``3 times``."""
    return {0: "never", 1: "once", 2: "twice"}.get(times, f"{times} times")


def capitalized(words: str) -> str:
    """Unlike ``str.capitalize``, changes only the first letter."""
    return words[:1].upper() + words[1:]


def caller(operation: Operation) -> str:
    """``process 3 at n2``."""
    return f"{operation.who} at {operation.node}" if operation.node else operation.who


def in_key(key: Value) -> str:
    """The words `` in k7`` for a sentence. Empty if the history has only one object."""
    return "" if key is None else f" in {show(key)}"


def of_key(key: Value) -> str:
    """The words `` of k7`` for a sentence. Empty if the history has only one object."""
    return "" if key is None else f" of {show(key)}"
