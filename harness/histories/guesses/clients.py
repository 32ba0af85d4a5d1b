"""Which events belong to clients, and the numbers of events and processes.

The events of the process ``nemesis`` are skipped without a warning.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.core.history import logs
from harness.core.history.steps import only_reads
from harness.core.history.watches import LISTEN, WATCH
from harness.core.operations import FIRST_FINAL, READS, Call
from harness.core.transactions import TXN
from harness.histories.assemble import Event
from harness.histories.entry import Entry
from harness.histories.processes import calls_again, process_numbers
from harness.histories.reading import Assumption, Reading

_LAST_CALLS = READS | {"dequeue", logs.POLL, logs.CONSUME, logs.COMMITTED, WATCH.name, LISTEN.name}


def without_nemesis(reading: Reading) -> Iterator[Assumption]:
    """Leaves out the process ``nemesis``, and ``info`` events whose function no client calls.

    If an index is missing or repeated, the index of each event is its place in the file.
    """
    called = {it.f for it in reading.events if it.type == "invoke" and it.process != "nemesis"}
    kept = {
        place: it
        for place, it in enumerate(reading.events)
        if it.process != "nemesis" and (it.type != "info" or it.f in called)
    }
    reading.left_out += [
        event.at
        for place, event in enumerate(reading.events)
        if place not in kept and event.process != "nemesis"
    ]
    reading.events = [*kept.values()]
    own = {it.index for it in reading.events}
    if len(own) == len(kept) and all(index is not None and index >= 0 for index in own):
        return
    for place, event in kept.items():
        event.index = place
    if own - {None, -1}:
        words = "the index of some events is missing or repeated: events are numbered by place"
        yield Assumption("renumbered", words)


def continued_processes(reading: Reading) -> Iterator[Assumption]:
    """A call with an unknown outcome may still take effect after its process has called again."""
    unknown: dict[int | str, Entry] = {}
    again = []
    for call, end in reading.pairs:
        if before := unknown.pop(call.process, None):
            again.append((call.process, call.index, before.f, before.index))
        if end.type == "info":
            unknown[call.process] = call
    if again:
        yield calls_again(*again[0], len(again))


def numbered_processes(reading: Reading) -> list[Assumption]:
    """Gives each process that calls a number. A script may mark final reads as the harness does."""
    calls = [call for call, _ in reading.pairs]
    if reading.hand_made and any(call.process == FIRST_FINAL for call in calls):
        reading.processes, assumed = numbers_with_final_reads(calls)
    else:
        reading.processes, assumed = process_numbers(call.process for call in calls)
    return assumed


def numbers_with_final_reads(
    calls: Sequence[Event],
) -> tuple[dict[int | str, int], list[Assumption]]:
    """Keeps the large numbers if these processes only read, and only after the last change began.

    Otherwise they are ordinary clients, which may be named by the ids of their threads.
    """
    processes = [call.process for call in calls]
    if large := {name for name in processes if isinstance(name, int) and name >= FIRST_FINAL}:
        ordered = sorted(calls, key=lambda call: call.time or 0)
        first = next(place for place, call in enumerate(ordered) if call.process in large)
        if first and all(map(_can_be_final, ordered[first:])):
            return _keeping(large, processes)
    return process_numbers(processes)


def _keeping(
    large: set[int], processes: list[int | str]
) -> tuple[dict[int | str, int], list[Assumption]]:
    numbers, assumed = process_numbers(name for name in processes if name not in large)
    return numbers | {name: name for name in large}, [*assumed, Assumption("final-reads")]


def _can_be_final(call: Event) -> bool:
    return only_reads(Call(TXN, None, call.value)) if call.f == TXN else call.f in _LAST_CALLS
