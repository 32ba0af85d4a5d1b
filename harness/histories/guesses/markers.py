"""Records between the events that are no operations, such as those that mark a phase of a test."""

from __future__ import annotations

from collections.abc import Iterable
from heapq import merge
from operator import attrgetter

from harness.core.operations import BUILT_IN
from harness.histories.entry import Entry, Stray
from harness.histories.guesses.function_names import usual_name
from harness.histories.reading import Reading


def without_markers(reading: Reading) -> None:
    """Leaves out the records that cannot belong to an operation.

    Raises:
        FormatError: one of them may be a damaged event, or the file has nothing else.
    """
    if not (strays := reading.strays):
        return
    called = {event.f for event in reading.events if event.type == "invoke"}
    if not reading.events:
        first = next((stray for stray in strays if stray.f is not None), strays[0])
        raise reading.text.error(first.at, first.error)
    waiting: set[int | str | None] = set()
    events: Iterable[Entry | Stray] = () if reading.records else reading.events
    for record in merge(events, strays, key=attrgetter("at")):
        if isinstance(record, Entry):
            (waiting.add if record.type == "invoke" else waiting.discard)(record.process)
        elif record.process != "nemesis" and _is_damaged(record, called, waiting):
            raise reading.text.error(record.at, record.error)
    reading.left_out += [stray.at for stray in strays]


def _is_damaged(stray: Stray, called: set[str], waiting: set[int | str | None]) -> bool:
    if stray.f is not None and (stray.f in called or usual_name(stray.f) in BUILT_IN):
        return True
    if stray.type in ("invoke", "ok", "fail"):
        return stray.process is not None or (stray.has_data and stray.f is None)
    return stray.process in waiting or (stray.process is not None and stray.has_data)
