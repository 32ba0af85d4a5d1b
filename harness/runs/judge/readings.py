"""Asks once about all the assumptions on which the verdict of a recorded history depends."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

from harness.core.results.outcome import RunOutcome
from harness.histories.meanings import option
from harness.histories.reading import Doubt

Otherwise: TypeAlias = Callable[[Doubt], RunOutcome | None]
"""Checks the other reading of a doubt. The outcome is None if it is unknown."""


def question_of_pass(doubts: Iterable[Doubt], otherwise: Otherwise) -> str:
    """The question if another reading may have a violation. Otherwise empty."""

    def head(doubt: Doubt) -> str:
        outcome = otherwise(doubt)
        if outcome is RunOutcome.BROKEN or (outcome is None and not doubt.unlikely):
            return "The history passes only if"
        return "The history may pass only if" if outcome is RunOutcome.UNDECIDED else ""

    return _question(doubts, head)


def question_of_violation(doubts: Iterable[Doubt], otherwise: Otherwise) -> str:
    """The question if another reading may have no violation. Otherwise empty."""

    def head(doubt: Doubt) -> str:
        outcome = otherwise(doubt)
        if outcome is RunOutcome.UNDECIDED:
            return "The limits were too low to decide whether there is a violation only if"
        if outcome is RunOutcome.BROKEN or (doubt.unlikely and outcome is not RunOutcome.PASSED):
            return ""
        return "There is a violation only if"

    return _question(doubts, head)


def _question(doubts: Iterable[Doubt], head: Callable[[Doubt], str]) -> str:
    """Describes each assumption that decides the verdict, with its advice. Empty if none does.

    ``head`` returns the first words about a doubt, or an empty text if the doubt changes nothing.
    The last sentence has one option that confirms all assumptions, so the next check has a verdict.
    """
    sentences: list[str] = []
    confirming: dict[str, str] = {}
    for doubt in doubts:
        names = doubt.confirmed_by or {}
        # A doubt about several names together adds nothing if one of them decides alone.
        is_covered = len(names) > 1 and not confirming.keys().isdisjoint(names)
        if is_covered or doubt.advice in sentences:
            continue
        beginning = head(doubt)
        if not beginning:
            continue
        if sentences:
            beginning = "It also assumes that"
        sentences += (f"{beginning} {doubt.assumption}.", doubt.advice)
        if doubt.confirmed_by is None:
            break
        confirming |= doubt.confirmed_by
    if confirming:
        sentences.append(f"Otherwise, pass {option(confirming)}.")
    return " ".join(sentences)
