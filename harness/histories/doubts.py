"""Other readings of a history file. A violation is certain only if every reading has one.

The readings are made only if there is a violation, because some of them read the file again.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from harness.core.errors import FormatError
from harness.core.operations import READS, History, Operation, Outcome
from harness.histories.csv_history import column_names, is_joined, uncut
from harness.histories.edn import Text

_EXPIRY = r"ttl\w*|expires?(?:[-_]?(?:at|in|after))?|expiry|expiration|exptime|ex|px"
"""Matches the name of a field that says when a value expires."""
_EXPIRES = re.compile(rf'(?:"(?:{_EXPIRY})"\s*:|:(?:{_EXPIRY})\s)\s*"?[0.]*[1-9]', re.IGNORECASE)
"""Matches such a field with a positive number or a date, in JSON or EDN."""


class Doubt(NamedTuple):
    """An assumption about a file that may be wrong.

    Attributes:
        assumption: the end of the sentence "There is a violation only if".
        advice: what the user can do, as a sentence.
        otherwise: the history if the assumption is wrong. None if it is unknown.
    """

    assumption: str
    advice: str
    otherwise: History | None


def doubts(
    text: Text, format: str, history: History, read: Callable[[Text], History]
) -> Iterator[Doubt]:
    """The doubts about ``history``, which ``read`` has made of the text."""
    table = format.startswith("csv")

    def read_again(assumption: str, advice: str, content: str) -> Iterator[Doubt]:
        with suppress(FormatError):  # Then this is no possible reading.
            yield Doubt(assumption, advice, read(Text(content, text.path)))

    if history.untied is not None:
        tied = "events with equal times happened in the order of their lines"
        yield Doubt(tied, "If they did, remove the times.", history.untied)
    if format.startswith("jepsen-log"):
        return
    if _EXPIRES.search(text.content) or (
        table and any(re.fullmatch(_EXPIRY, name.lower()) for name in column_names(text))
    ):
        advice = "Remove the field with the time to live, and record each expiry as a delete."
        yield Doubt("no key expired", advice, _with_expiry(history))
    if history.timed and (table or format.startswith("json")):
        lines = [line for line in text.content.split("\n") if line.strip()]
        if len(once := dict.fromkeys(lines)) < len(lines):
            advice = "Remove lines that were recorded twice, or give each line a number."
            content = "\n".join([*once, ""])
            yield from read_again("equal lines are separate operations", advice, content)
    if table and not history.timed and is_joined(text):
        joined = "the joined tables continue each other"
        yield Doubt(joined, "If they do, remove the repeated names of the columns.", None)
    for content in uncut(text) if table else ():
        yield from read_again("the last row is complete", "If it is, add a line end.", content)


def _with_expiry(history: History) -> History:
    """The history without what it proves only if values do not expire."""

    def found_nothing(it: Operation) -> bool:
        return it.call.f in READS and it.result in (None, "")

    def weakened(it: Operation) -> Operation:
        match it.call.f, it.call.value, it.outcome:
            case "cas", _, Outcome.FAIL:
                return replace(it, error="refused")
            case "cas", (None, new), _:
                return replace(it, call=replace(it.call, f="write", value=new))
        return it

    kept = [weakened(it) for it in history.operations if not found_nothing(it)]
    return replace(history, operations=kept, versions={})
