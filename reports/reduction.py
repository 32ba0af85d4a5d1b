"""The words of all views about the reduced run of a finding."""

from __future__ import annotations

from harness.core.results.reduction import Reduction
from harness.reports.words import GUESSED, TESTED, clean, counted

UNKNOWN = "Cause"
"""The label if no test has shown a cause."""


def heading(reduction: Reduction) -> str:
    """Says how many steps repeat the violation, and how often."""
    step_count = reduction.length or len(reduction.steps)
    steps = counted(step_count, "step")
    runs = counted(reduction.tried, "run")
    rounds = f" (each had up to {reduction.rounds} rounds)" if reduction.rounds > 1 else ""
    if reduction.tried and not reduction.failed:
        return f"It failed once with {steps}, but not in {runs} after that{rounds}"
    if reduction.plain:
        words = f"It repeats with {reduction.plain}"
    elif step_count:
        words = f"It repeats with {steps}"
    else:
        words = "It repeats without a step"
    if reduction.tried:
        words += f", in {reduction.failed} of {runs}{rounds}"
    if reduction.length:
        words += f". This run failed in a later round, after {len(reduction.steps)} steps in all"
    return words


def cause(reduction: Reduction) -> tuple[str, str]:
    """A label, and what the tests have shown. A plain run has no steps that a test could name."""
    sync = reduction.missing_sync.words if reduction.missing_sync else ""
    if words := " ".join(filter(None, (sync, reduction.cause))):
        return TESTED, clean(words)
    if reduction.guess:
        return GUESSED, clean(reduction.guess)
    return UNKNOWN, "" if reduction.plain else "Unknown. No test has shown which steps it needs."


def cause_line(reduction: Reduction) -> str:
    """The cause with its label. Empty if there is nothing to say."""
    label, words = cause(reduction)
    return words and f"{label}: {words}"


def evidence(reduction: Reduction) -> str:
    """The results of the tests."""
    return clean(" ".join(reduction.evidence))


def observed(reduction: Reduction) -> str:
    """What the logs and the copies show, with a label. A run's own report has this anyway."""
    return reduction.facts and clean(f"Also seen: {reduction.facts}")


def obstacle(reduction: Reduction) -> str:
    """Says why the original run is shown. Empty if there is a reduced run."""
    return reduction.obstacle and clean(f"This run was not reduced. {reduction.obstacle}")


def lines(reduction: Reduction, *, facts: bool = True) -> list[str]:
    """The heading and the steps, or else the obstacle. Lines are not wrapped."""
    if reduction.obstacle:
        return [obstacle(reduction)]
    found = [f"{heading(reduction)}{':' if reduction.steps else '.'}"]
    width = max((len(str(step.number)) for step in reduction.steps), default=0)
    for step in reduction.steps:
        found.append(f"{step.number:>{width}}  {clean(step.sentence)}")
        found += [f"{'':{width}}  - {clean(fact)}" for fact in step.facts if facts]
    return found


def with_cause(reduction: Reduction | None) -> list[str]:
    """The :func:`lines`, and then the cause and its evidence."""
    if reduction is None or reduction.obstacle:
        return lines(reduction) if reduction else []
    paragraphs = cause_line(reduction), evidence(reduction), observed(reduction)
    return [*lines(reduction), *filter(None, paragraphs)]


def to_data(reduction: Reduction) -> dict[str, object]:
    """A reduction for ``--json``."""
    return {
        "not_reduced": reduction.obstacle or None,
        "steps": [step.sentence for step in reduction.steps],
        "rounds": reduction.rounds,
        "needs": reduction.cause or None,
        "guess": reduction.guess or None,
        "evidence": [*reduction.evidence],
        "facts": reduction.facts or None,
        "failed": reduction.failed,
        "tried": reduction.tried,
    }
