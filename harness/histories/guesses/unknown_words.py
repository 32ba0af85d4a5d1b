"""Words in the answers of operations that may stand for several outcomes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from harness.histories.guesses.outcomes import says_nothing
from harness.histories.guesses.questions import if_mapped
from harness.histories.meanings import as_word
from harness.histories.reading import Assumption, Reading
from harness.histories.statuses import quoted
from harness.histories.syntax.mapped import status_advice

_FEW = 3
"""If changes return more different words, these are rather ids than outcomes."""


class Unclear(NamedTuple):
    """The unclear words of a file.

    Attributes:
        statuses: the unknown statuses. Their operations count as unanswered.
        absences: words like ``not-found`` in reads that another field calls failed.
        results: the unknown words that changes returned. These count as successful.
    """

    statuses: list[Any]
    absences: list[Any]
    results: list[Any]


def unclear_words(reading: Reading, found: Unclear) -> Iterator[Assumption]:
    """The verdict must be the same if these words have their other meanings."""

    def unexplained(words: Sequence[Any]) -> list[str]:
        return [word for word in dict.fromkeys(map(as_word, words)) if not explains(word)]

    explains = reading.meanings.type_of
    if statuses := unexplained(found.statuses):
        yield from _statuses(reading, statuses)
    if absences := unexplained(found.absences):
        more = dict.fromkeys(absences, "missing")
        other = if_mapped(reading, more, *says_nothing(absences[0]), unlikely=False)
        yield Assumption("failed-reads", stricter_reading=other)
    if 1 < len({*found.results}) <= _FEW:
        for word in unexplained(found.results):
            yield _is_success(reading, "result", word, {word: "info"})


def _statuses(reading: Reading, words: Sequence[str]) -> Iterator[Assumption]:
    """An unknown outcome allows most, so only a pass is in doubt."""
    named, advice = " or ".join(map(quoted, words[:_FEW])), status_advice(quoted(words[0]))
    for meaning, effect in (("ok", "took effect"), ("fail", "had no effect")):
        assumption = f"the status {named} does not mean that the call {effect}"
        more = dict.fromkeys(words, meaning)
        other = if_mapped(reading, more, assumption, advice, unlikely=False)
        yield Assumption("unknown-status", stricter_reading=other)
    if "0" in words and not reading.meanings.type_of(1):
        yield _is_success(reading, "status", "1", {"0": "ok", "1": "info"})


def _is_success(reading: Reading, field: str, word: str, otherwise: dict[str, str]) -> Assumption:
    assumption = f"the {field} {quoted(word)} means that the call took effect"
    other = if_mapped(reading, otherwise, assumption, status_advice(quoted(word)), unlikely=True)
    return Assumption("word-is-success", other_reading=other)
