"""Results with which a script recorded that there was no value, such as ``(nil)``.

A result that some operation wrote always stays as it is.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.columns.selections import distinct, of_form, unwritten
from harness.core.operations import PLAIN_READS
from harness.core.values import Value, show
from harness.histories.reading import Assumption, Reading
from harness.histories.statuses import Status, is_word, status_of

_READS = PLAIN_READS | {"dequeue"}


def words_as_nil(reading: Reading) -> Iterator[Assumption]:
    """Replaces such results by nil."""
    if not reading.is_home_made:
        return
    history = reading.history
    reads = of_form(history.operations, lambda it: it.call.f in _READS and it.result is not None)
    collects = not history.called().keys().isdisjoint(("add", "append"))
    found = of_form(
        reads, lambda it: isinstance(it.result, str | bool) or (it.result == () and not collects)
    )
    results = (it.result for it in distinct(unwritten(found, history.operations), "result"))
    if not (words := {*filter(is_nil, results)}):
        return
    for shown in sorted(map(show, words))[:3]:
        yield Assumption("word-as-nil", f"the result {shown:.40} counts as nil")
    reading.change(
        operations=[
            replace(it, result=None) if it.call.f in _READS and it.result in words else it
            for it in history.operations
        ]
    )


def is_nil(result: Value) -> bool:
    """Whether a result may stand for nil."""
    is_missing = is_word(result) and status_of(result) in (None, Status.MISSING)
    return is_missing or result is False or result == ()
