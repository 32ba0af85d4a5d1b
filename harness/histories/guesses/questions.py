"""Other readings in which a field or a word has another meaning.

Most of them read the file again with the option that their advice names. So the advice leads to the
verdict that was tried.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from harness.core.errors import FormatError
from harness.core.operations import History
from harness.histories.meanings import IGNORE, option
from harness.histories.reading import Assumption, Doubt, Doubted, OtherReading, Reading


def if_mapped(
    reading: Reading, more: Mapping[str, str], assumption: str, advice: str, *, unlikely: bool
) -> OtherReading:
    """The reading of the file with further meanings. See :class:`Doubt` for the other arguments."""
    again = reading.again  # The events are not kept.

    def other_reading(_: Doubted) -> Iterator[Doubt]:
        with suppress(FormatError):  # Then this is no possible reading.
            yield Doubt(assumption, advice, again(more), unlikely)

    return other_reading


def may_be(reading: Reading, name: str, meaning: str) -> Assumption:
    """Assumes that a field does not have a meaning. The verdict must be the same if it has."""
    doubt = field_doubt(name, meaning, None, unlikely=True)
    other = if_mapped(reading, {name: meaning}, doubt.assumption, doubt.advice, unlikely=True)
    return Assumption(f"not-the-{meaning}", other_reading=other, stricter_reading=other)


def field_doubt(name: str, meaning: str, otherwise: History | None, *, unlikely: bool) -> Doubt:
    """The doubt that a field has a meaning, for a reading that needs no text."""
    words = f"the field {name} is not the {meaning}"
    return Doubt(words, field_advice(name, meaning), otherwise, unlikely)


def field_advice(name: str, meaning: str) -> str:
    """The sentences with the options that say whether a field has a meaning."""
    return f"If it is, pass {option(name, meaning)}. Otherwise, pass {option(name, IGNORE)}."
