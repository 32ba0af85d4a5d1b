"""Questions about the words in answers that may stand for several outcomes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from harness.histories.meaning.calls import Calls, Question
from harness.histories.meanings import as_word, option
from harness.histories.statuses import quoted

_MOST_WORDS = 50
"""An option has at most this number of words."""
_FEW = 3
"""A sentence names at most this number of words."""


@dataclass(slots=True)
class Words:
    """The unclear words of a file.

    Attributes:
        statuses: the unknown statuses. Their operations count as unanswered.
        absences: words like ``not-found`` in reads that count as failed.
        results: the unknown words that changes returned. These count as successful.
        phrases: the longer messages of which only a part has a meaning, and this meaning.
        has_absences: whether a word like ``not-found`` counts as a read of nil.
    """

    statuses: list[Any] = field(default_factory=list)
    absences: list[Any] = field(default_factory=list)
    results: list[Any] = field(default_factory=list)
    phrases: dict[Any, str] = field(default_factory=dict)
    has_absences: bool = False


def ask_about_words(calls: Calls, words: Words) -> None:
    """The verdict must be the same if these words have their other meanings."""
    if words.has_absences:
        text = "an answer that says that there was no such key counts as a read of nil"
        calls.assume("missing-as-nil", text)
    if statuses := _unexplained(calls, words.statuses):
        # An unknown outcome allows most, so only a pass is in doubt.
        for meaning, effect in (("ok", "took effect"), ("fail", "had no effect")):
            assumption = f"the status {_listed(statuses)} does not mean that the call {effect}"
            tried, confirmed = dict.fromkeys(statuses, meaning), dict.fromkeys(statuses, "info")
            calls.ask("pass", Question(assumption, _advice(statuses), tried, confirmed))
        if "0" in statuses and not calls.meanings.type_of(1):
            tried = {"0": "ok", "1": "info"}
            advice = f"If it is an exit code, pass {option(tried)}."
            assumption = "the status 1 means that the call took effect"
            calls.ask(
                "violation", Question(assumption, advice, tried, {"0": "info", "1": "ok"}, True)
            )
    ask_about_absences(calls, words.absences)
    results = {
        word for word in words.results if not any(map(str.isdigit, word))
    }  # Ids have digits.
    if len(results) > 1:
        for word in _unexplained(calls, sorted(results)):
            assumption = f"the result {word} means that the call took effect"
            advice = (
                f"Pass {option({word: 'fail'})} if such a call had no effect, or "
                f"{option({word: 'info'})} if that is unknown."
            )
            calls.ask("violation", Question(assumption, advice, {word: "info"}, {word: "ok"}, True))
    if phrases := {quoted(word).strip(): meaning for word, meaning in words.phrases.items()}:
        word, meaning = next(iter(phrases.items()))
        effect = "there was no such key" if meaning == "missing" else "the call had no effect"
        tried = dict.fromkeys(phrases, "info")
        assumption = f"the error “{word}” means that {effect}"
        advice = f"If it does not, pass {option(tried)}."
        calls.ask("violation", Question(assumption, advice, tried, phrases))


def ask_about_absences(calls: Calls, errors: Iterable[Any]) -> bool:
    """A read that failed with an error like ``not-found`` may have read nil. Returns if any did."""
    if words := _unexplained(calls, errors):
        assumption = f"the error {_listed(words)} of a read does not mean that there was no value"
        tried = dict.fromkeys(words, "missing")
        advice = f"If it does, pass {option(tried)}."
        calls.ask("pass", Question(assumption, advice, tried, dict.fromkeys(words, "fail")))
    return bool(words)


def ask_about_missing_flag(calls: Calls, word: str) -> None:
    """A call without the flag of a success may have been refused."""
    assumption = f"a call with {word} may have taken effect"
    advice = f"If it had no effect, pass {option({word: 'fail'})}."
    calls.ask("pass", Question(assumption, advice, {word: "fail"}, {word: "info"}))


def unknown_statuses(calls: Calls, statuses: Sequence[Any]) -> str:
    """The message for statuses that the user must explain."""
    words = _unexplained(calls, statuses)
    otherwise = option(dict.fromkeys(words, "info"))
    listed = _listed([*map(repr, words)])
    return f"the status {listed} is unknown. {_advice(words)} Otherwise, pass {otherwise}"


def _unexplained(calls: Calls, words: Iterable[Any]) -> list[str]:
    distinct = dict.fromkeys(map(as_word, words))
    shown = (quoted(word).strip() for word in distinct if not calls.meanings.type_of(word))
    return [*dict.fromkeys(shown)][:_MOST_WORDS]


def _listed(words: Sequence[str]) -> str:
    return " or ".join(words[:_FEW])


def _advice(words: Sequence[str]) -> str:
    return (
        f"Pass {option(dict.fromkeys(words, 'ok'))} if such a call took effect, or "
        f"{option(dict.fromkeys(words, 'fail'))} if it did not."
    )
