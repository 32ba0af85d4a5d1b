"""All guesses about values, in the order in which they are made.

A guess changes a :class:`Reading`, and returns the assumptions that it has made.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from dataclasses import replace
from typing import Literal, TypeAlias

from harness.core.operations import History
from harness.histories import numbers
from harness.histories.guesses import (
    drains,
    fences,
    function_names,
    spellings,
    streams,
    transactions,
    versions,
)
from harness.histories.meaning.calls import Calls
from harness.histories.reading import Assumption, Reading, Recorded

Stage: TypeAlias = Literal["names", "values", "numbers", "answers", "steps", "logs", "streams"]
_GUESSES: Mapping[Stage, Sequence[Callable[[Reading], Iterable[Assumption] | None]]] = {
    "names": (function_names.known_functions,),
    "values": (spellings.words_as_nil, numbers.cells, numbers.different_keys),
    "numbers": (numbers.equal_numbers,),
    "answers": (transactions.require_answers,),
    "steps": (numbers.equal_steps,),
    "logs": (streams.plain_calls,),
    "streams": (streams.plain_values,),
}
"""The guesses that depend on the model. The caller that knows it chooses among the stages."""


def of_operations(history: History, calls: Calls) -> tuple[History, list[Assumption]]:
    """Makes the guesses that need no model."""
    reading = Reading("", history)
    assumed = [
        *drains.single_dequeues(reading),
        *fences.locks(reading),
        *versions.take_versions(reading, calls),
    ]
    if reading.history.operations is not history.operations:
        reading.change_table(reading.table())
    return reading.history, assumed


def for_model(recorded: Recorded, *stages: Stage, functions: Set[str] | None = None) -> Recorded:
    """Makes guesses that depend on the model. ``functions`` are its functions, if it is known."""
    reading = Reading(recorded.format.partition(":")[0], recorded.history, functions)
    assumed: list[Assumption] = []
    for guess in (guess for stage in stages for guess in _GUESSES[stage]):
        assumed += guess(reading) or ()
    return replace(recorded, history=reading.history).assuming(*assumed)
