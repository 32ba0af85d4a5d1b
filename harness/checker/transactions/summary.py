"""The sentence that says which level a history kept: ``kept snapshot isolation; 3 write skews``."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping

from harness.checker.anomalies.results import counted, listed
from harness.checker.transactions.analysis import Analysis
from harness.checker.transactions.levels import Level
from harness.core.findings import MISSED_WRITE, kind_of
from harness.core.isolation import (
    READ_COMMITTED,
    READ_UNCOMMITTED,
    SERIALIZABLE,
    SESSION,
    SNAPSHOT_ISOLATION,
    level_words,
)
from harness.core.verdict import Verdict, gravity

NAMED = 3
"""The sentence names at most this many kinds of violations."""
_LADDER = (READ_UNCOMMITTED, READ_COMMITTED, SNAPSHOT_ISOLATION, SERIALIZABLE)


def strongest(analysis: Analysis, levels: Mapping[str, Level], *verdicts: Verdict) -> list[str]:
    """The levels with one of these verdicts that no other such level implies, strongest first."""
    found: list[str] = []
    for name in reversed([*levels]):
        implied = any(levels[it].implies(levels[name]) for it in found)
        if analysis.levels[name] in verdicts and not implied:
            found.append(name)
    found = [it for it in found if levels[it].base != READ_UNCOMMITTED] or found
    return sorted(found, key=lambda it: -[*levels].index(it.removeprefix(SESSION)))


def kept_words(analysis: Analysis, levels: Mapping[str, Level]) -> str:
    """The strongest levels that hold, and those for which no violation was found."""
    kept = strongest(analysis, levels, Verdict.VALID)
    words = f"kept {listed([*map(level_words, kept)]) or 'no isolation level'}"
    possible = strongest(analysis, levels, Verdict.VALID, Verdict.UNKNOWN)
    if unknown := [level_words(it) for it in possible if it not in kept]:
        keys = counted(analysis.unordered_keys, "key")
        words = f"{words}; " if kept else ""
        doubt = f"the order of {keys}" if analysis.unordered_keys else "what some reads saw"
        if analysis.unambiguous is not None:
            doubt = "the writer of values that were written twice"
        words += f"no violation of {listed(unknown)} found, but {doubt} is unknown"
    return words


def counts_for(analysis: Analysis, level: str | None) -> Counter[str]:
    """The number of violations of each name that break a level. For None, all of them.

    The names that break weaker levels come first, and among those the frequent ones.
    """
    counts: Counter[str] = Counter()
    broken: dict[str, set[str]] = defaultdict(set)
    for (name, levels), count in analysis.counts.items():
        if level is None or level in levels or not levels:
            counts[name] += count
            broken[name] |= levels
    if len(counts) > 1:
        del counts[MISSED_WRITE]  # One of the cycles shows the same.

    def rank(name: str) -> tuple[int, ...]:
        allowed = (it not in broken[name] for it in _LADDER)
        return gravity(name), *allowed, -counts[name]

    return Counter({name: counts[name] for name in sorted(counts, key=rank)})


def count_words(analysis: Analysis, counts: Counter[str]) -> str:
    """Like ``3 write skews and 1 stale read against real time``."""
    names = [*counts]
    words = []
    for name in names[:NAMED]:
        noun, against, order = str(kind_of(name)).partition(" against ")
        words.append(f"{counted(counts[name], noun)}{against}{order}")
    if others := sum(counts[it] for it in names[NAMED:]):
        words.append(f"{others:,} more")
    return ("" if analysis.counted_all else "at least ") + listed(words)
