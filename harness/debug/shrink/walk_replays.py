"""Compares a walk on real nodes with its replay. Their single calls have nothing in common.

If a step is not possible and no violation shows, the replay is inconclusive. ``harness explain``
does not work with walks.
"""

from __future__ import annotations

from harness.core.results.likeness import is_repetition
from harness.core.run import RunRecord
from harness.core.walks import story_of
from harness.debug.shrink.shrink import violations, worst_violation
from harness.reports.words import counted, joined, kind_words, outcome


def repeated_kinds(then: RunRecord, now: RunRecord) -> list[str]:
    """The kinds of violations with which a replay repeats the original's headline."""
    if (wanted := worst_violation(then)) is None:
        return []
    kinds = {found.kind for found, _ in violations(now) if is_repetition(wanted.kind, found.kind)}
    return sorted(kinds, key=lambda kind: (kind != wanted.kind, kind))


def ends_alike(then: RunRecord, now: RunRecord) -> bool:
    """Whether a replay has the violation of the original, or without one its verdict."""
    if worst_violation(then) is None:
        return then.ending.word == now.ending.word
    return bool(repeated_kinds(then, now))


def comparison_words(then: RunRecord, now: RunRecord) -> tuple[str, ...]:
    """Sentences that say whether a replay has ended like the original."""
    wanted, other = worst_violation(then), worst_violation(now)
    if wanted is None:
        before, after = outcome(then.ending.word), outcome(now.ending.word)
        return (f"The verdict before: {before}, now: {after}.",)
    if again := repeated_kinds(then, now):
        return (f"The violation showed again: {kind_words(again[0])}.",)
    words = f"The violation did not show again: {kind_words(wanted.kind)}."
    return (words, f"Another one showed: {kind_words(other.kind)}.") if other else (words,)


def skipped_steps(then: RunRecord, now: RunRecord) -> str:
    """A clause that a replay without the violation has not taken all steps, if so."""
    taken = {scene.step for scene in story_of(now.faults)}
    wanted = [scene.step for scene in story_of(then.faults)]
    skipped = tuple(str(step) for step in wanted if step not in taken)
    if not skipped or repeated_kinds(then, now):
        return ""
    numbers = joined(skipped, "and")
    return f"{len(skipped)} of {counted(len(wanted), 'step')} could not be repeated: {numbers}"
