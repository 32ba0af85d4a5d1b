"""Decides whether a failure is new, and between which commits it began.

The field ``status`` of ``--json`` has these values:

- ``changed``: The code has changed, and the earlier runs are unlikely to have missed the failure by
  chance.
- ``uncompared``: This is the first suite, or only new combinations fail.
- ``uncertain``: The code has changed, but the earlier runs may have missed the failure by chance.
- ``unchanged``: The same code ran before with the same options. Environment variables are not
  compared.
- ``known``: An earlier suite found it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from math import prod

COINCIDENCE = 0.02
"""A change is blamed only if the earlier runs miss an old failure with at most this chance."""

FIXED = 0.001
"""A failure counts as fixed if the later runs miss it with at most this chance.

This is below :data:`COINCIDENCE`, because each pause of a rare failure is another chance to err.
"""


@dataclass(frozen=True, slots=True)
class Tested:
    """The code that a suite tested. The options are stored with each combination.

    Attributes:
        commit: the git commit. Empty outside a repository.
        changes: like ``files``, but empty unless the repository has uncommitted changes.
        files: the digest of the code.
        harness: the version of the harness, and a digest of its source.
    """

    __test__ = False  # pytest collects classes whose name begins with Test.

    commit: str = ""
    changes: str = ""
    files: str = ""
    harness: str = ""


class Novelty(Enum):
    """How a failure relates to the earlier suites. The values are those of ``--json``."""

    CHANGED = "changed"
    """It began with a change of the code."""
    UNCOMPARED = "uncompared"
    """No earlier suite has a conclusive run with the same options."""
    UNCERTAIN = "uncertain"
    """It is seen for the first time, but the earlier runs were too few to show it."""
    UNCHANGED = "unchanged"
    """It is seen for the first time, but the same code ran before with the same options."""
    KNOWN = "known"
    """An earlier suite found it, and it was not fixed since."""


@dataclass(frozen=True, slots=True)
class Tally:
    """What one suite saw of one failure.

    Attributes:
        tested: None if it is unknown.
        at: when the suite first had the failure, with any options. Empty if it never did.
        found, runs: the failed runs and all runs, of the combinations that are compared.
    """

    tested: Tested | None
    at: str
    found: int
    runs: int


@dataclass(frozen=True, slots=True)
class Origin:
    """When a failure began.

    Attributes:
        since: the time of the first run with the failure. Runs before a fix do not count.
        without: the number of runs without the failure before this time.
        good: the latest code for which enough runs show that it lacks the failure.
        bad: the first code with the failure. Both are None unless a change is the reason.
    """

    novelty: Novelty
    since: str
    without: int = 0
    good: Tested | None = None
    bad: Tested | None = None


def origin(tallies: Sequence[Tally]) -> Origin:
    """Finds the origin of a failure. ``tallies`` are in order of time, and the last one has it."""
    before, since = _split_at_start(tallies)
    first = since[0]
    is_code_unchanged = _ran(first, before)
    good = None if is_code_unchanged else _last_without(since, before)
    if len(since) > 1:
        novelty = Novelty.KNOWN
    elif not before:
        novelty = Novelty.UNCOMPARED
    elif is_code_unchanged:
        novelty = Novelty.UNCHANGED
    else:
        novelty = Novelty.CHANGED if good else Novelty.UNCERTAIN
    runs_without = sum(tally.runs for tally in before)
    if good is None:
        return Origin(novelty, first.at, runs_without)
    return Origin(novelty, first.at, runs_without, good=good.tested, bad=first.tested)


def _split_at_start(tallies: Sequence[Tally]) -> tuple[list[Tally], list[Tally]]:
    """Returns the suites without a failure just before it began, and the suites since then.

    A failure that was fixed and has come back begins anew.
    """
    before: list[Tally] = []
    since: list[Tally] = []
    pause: list[Tally] = []
    for tally in tallies:
        has_failure = bool(tally.at)
        if not has_failure:
            if tally.runs:
                pause.append(tally)
            continue
        if not since or _is_back(since, pause, tally):
            before = pause
            since = [tally]
        else:
            since += [*pause, tally]
        pause = []
    return before, since


def _is_back(since: Sequence[Tally], pause: Sequence[Tally], again: Tally) -> bool:
    """Whether a failure was fixed before ``pause``, and a change has brought it back."""
    if _ran(again, [*since, *pause]):
        return False
    return _chance([*since, again], pause) <= FIXED and _chance([again], pause) <= COINCIDENCE


def _ran(one: Tally, others: Sequence[Tally]) -> bool:
    """Whether one of the other suites tested the same code."""
    return one.tested is not None and any(it.tested == one.tested for it in others)


def _last_without(since: Sequence[Tally], before: Sequence[Tally]) -> Tally | None:
    """The latest suite that, together with the later ones, had enough runs to show the failure."""
    for place in reversed(range(len(before))):
        if _chance(since, before[place:]) <= COINCIDENCE:
            return before[place]
    return None


def _chance(failing: Sequence[Tally], passing: Sequence[Tally]) -> float:
    """The chance that no failed run is in ``passing``, if all runs are equally likely to fail.

    This is Fisher's exact test, one-sided.
    """
    failures = sum(tally.found for tally in failing)
    runs = sum(tally.runs for tally in failing)
    passing_runs = sum(tally.runs for tally in passing)
    return prod((runs - placed) / (runs + passing_runs - placed) for placed in range(failures))
