"""Finds the weaker levels that a history satisfies if it is not linearizable."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from harness.checker.levels.counterexample import (
    NO_LEGAL_ORDER,
    across_keys,
    counterexample,
    name,
)
from harness.checker.levels.effort import Effort
from harness.checker.levels.parts import Whole
from harness.checker.levels.precedences import ACROSS_KEYS
from harness.checker.search.limits import Budget, LimitReached
from harness.core.protocols import Limits
from harness.core.util.gc_control import gc_disabled
from harness.core.verdict import LEVELS, Anomaly, Strength, Verdict

WEAKER = tuple(LEVELS)[1:]
ORDERED, SEQUENTIAL, *GUARANTEES = WEAKER
IMPLIED: Mapping[str, Sequence[str]] = {
    ORDERED: (SEQUENTIAL,),
    SEQUENTIAL: GUARANTEES,
    **dict.fromkeys(GUARANTEES[:-1], GUARANTEES[-1:]),
}
"""Level → the levels that it directly implies."""

LEVEL_S = 3.0
"""The time limit for one level, in seconds. The limits of :class:`Effort` usually come first."""

SHRUNK = 200
"""If the suspects do not show a violation, only a history up to this length is shrunk."""


class _Decision(NamedTuple):
    """The verdict of a level, and a function that explains it if it is violated."""

    verdict: Verdict
    example: Callable[[], Anomaly] | None = None


def _for_each_key(whole: Whole, level: str, limits: Limits) -> _Decision:
    effort, verdict = Effort(Budget(limits.at_most(LEVEL_S)), limited=True), Verdict.VALID
    for key, part in whole.open.items():
        try:
            if suspects := part.violation(level, effort):
                example = partial(counterexample, key, part, level, limits, suspects, SHRUNK)
                return _Decision(Verdict.INVALID, example)
        except LimitReached:
            verdict = Verdict.UNKNOWN
    return _Decision(verdict)


def _across_keys(whole: Whole, level: str, limits: Limits) -> _Decision:
    try:
        suspects = whole.violation(level, Effort(Budget(limits.at_most(LEVEL_S)), limited=True))
    except LimitReached:
        return _Decision(Verdict.UNKNOWN)
    if suspects is None:
        return _Decision(Verdict.VALID)
    return _Decision(Verdict.INVALID, partial(across_keys, whole, level, limits, suspects, SHRUNK))


def strength(
    whole: Whole, found: Anomaly, limits: Limits, known: Mapping[str, Verdict]
) -> Strength:
    """The weaker levels that a history satisfies.

    ``found`` shows that it is not linearizable. ``known`` has the verdict of the promise, for which
    the search was longer.
    """
    of_keys: dict[str, Verdict] = {}
    levels: dict[str, Verdict] = {}
    # The weakest violated level, such as a session guarantee, gives the best explanation.
    weakest: Callable[[], Anomaly] | None = None
    with gc_disabled():
        for level in WEAKER:
            decision = _Decision(Verdict.VALID)
            holds = known.get(level) is Verdict.VALID
            if not holds and not _is_implied(level, of_keys):
                decision = _for_each_key(whole, level, limits)
            of_keys[level] = decision.verdict
            is_open = level in ACROSS_KEYS and not holds and not _is_implied(level, levels)
            if is_open and decision.verdict is Verdict.VALID:
                decision = _across_keys(whole, level, limits)
            levels[level], weakest = decision.verdict, decision.example or weakest
            if decision.verdict is Verdict.UNKNOWN:
                levels[level] = known.get(level, Verdict.UNKNOWN)
    for level, implied in reversed([*IMPLIED.items()]):  # even if the level itself was not decided
        if Verdict.INVALID in map(levels.get, implied):
            levels[level] = Verdict.INVALID
    if weakest:
        example = weakest()
        # The smallest part may lack a release that the weaker levels need. Then it proves nothing.
        proves = example.kind != NO_LEGAL_ORDER or levels[WEAKER[-1]] is Verdict.INVALID
        if example.operations and proves:
            found = example
    return Strength(levels, _sentence(levels, of_keys, several=len(whole.parts) > 1), found)


def _is_implied(level: str, levels: Mapping[str, Verdict]) -> bool:
    """Whether a stronger level is satisfied."""
    return any(levels.get(it) is Verdict.VALID and level in IMPLIED[it] for it in IMPLIED)


def _sentence(
    levels: Mapping[str, Verdict], of_keys: Mapping[str, Verdict], *, several: bool
) -> str:
    """``of_keys`` has the levels that each key satisfies alone."""
    satisfied = [level for level, verdict in levels.items() if verdict is Verdict.VALID]
    undecided = [name(level) for level, verdict in levels.items() if verdict is Verdict.UNKNOWN]
    rest = f" Not decided: {', '.join(undecided)}." if undecided else ""
    if SEQUENTIAL in satisfied:
        best = satisfied[0]
        return f"Not linearizable, but the weaker level “{name(best)}” holds: {LEVELS[best]}.{rest}"
    violated = levels[SEQUENTIAL] is Verdict.INVALID
    head = "Neither linearizable nor sequential." if violated else "Not linearizable."
    if alone := next((it for it in ACROSS_KEYS if of_keys[it] is Verdict.VALID), None):
        together = "The keys together are not." if violated else f"{rest[1:-1]} across keys."
        return f"{head} Each key alone is {name(alone)}. {together}"
    where = " for each key" if several else ""
    if len(satisfied) == len(GUARANTEES):
        together = ", but not all of them together" if violated else ""
        return f"{head} Each session guarantee holds{where}{together}.{rest}"
    if satisfied:
        names = ", ".join(map(name, satisfied))
        return f"{head} These session guarantees hold{where}: {names}.{rest}"
    return f"{head}{'' if undecided else ' No session guarantee holds.'}{rest}"
