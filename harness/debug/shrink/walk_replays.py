"""Compares a walk on real nodes with its replay. Their single calls have nothing in common.

If a step is not possible and no violation shows, the replay is inconclusive. ``harness explain``
does not work with walks.
"""

from __future__ import annotations

from harness.core.run import RunRecord
from harness.core.walks import story_of
from harness.debug.shrink.shrink import violations, worst_violation
from harness.reports.words import counted, joined, kind_words, outcome
from harness.suite_results.grouping import Signs


def compared_violations(then: RunRecord, now: RunRecord) -> tuple[bool, tuple[str, ...]]:
    """Whether a replay has the harm of the original's headline, and sentences that say so."""
    wanted, other = worst_violation(then), worst_violation(now)
    before, after = outcome(then.ending.word), outcome(now.ending.word)
    if wanted is None:
        return before == after, (f"The verdict before: {before}, now: {after}.",)
    harm = _harm(wanted.kind)
    if again := {found.kind for found, _ in violations(now) if _harm(found.kind) == harm}:
        kind = wanted.kind if wanted.kind in again else min(again)
        return True, (f"The violation showed again: {kind_words(kind)}.",)
    words = f"The violation did not show again: {kind_words(wanted.kind)}."
    if other:
        return False, (words, f"Another one showed: {kind_words(other.kind)}.")
    return False, (words,)


def _harm(kind: str) -> str:
    return Signs("", "", "", kind, "").harm


def skipped_steps(then: RunRecord, now: RunRecord) -> str:
    """A clause that a replay without the violation has not taken all steps, if so."""
    taken = {scene.step for scene in story_of(now.faults)}
    wanted = [scene.step for scene in story_of(then.faults)]
    skipped = tuple(str(step) for step in wanted if step not in taken)
    if not skipped or (violations(now) and compared_violations(then, now)[0]):
        return ""
    numbers = joined(skipped, "and")
    return f"{len(skipped)} of {counted(len(wanted), 'step')} could not be repeated: {numbers}"
