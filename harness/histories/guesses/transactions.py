"""Guesses for what Elle allows a history of transactions to leave out.

Other tools' files may also have these things:

- No function, or another one than ``txn``: An operation with steps is a transaction.
- No process: Calls must not overlap. Each transaction counts as the only one of its client.
- A function whose calls have no value: Its operations are left out, with a warning.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from harness.core.transactions import INIT
from harness.core.values import Record
from harness.histories.assemble import EventError
from harness.histories.reading import Assumption, Reading
from harness.histories.syntax.transaction_steps import NO_PROCESS, convert_steps, is_transaction


def missing_calls(reading: Reading) -> Iterator[Assumption]:
    """If there are only completions, puts a call with the same index directly before each.

    Raises:
        EventError: a transaction that may have committed has no steps.
    """
    completions = reading.events
    called = any(it.type == "invoke" and it.process != "nemesis" for it in completions)
    if called or not (functions := {it.f for it in completions if is_transaction(it.value)}):
        return
    indexes = [it.index for it in completions if it.index is not None and it.index >= 0]
    if len({*indexes}) < len(completions):
        indexes = [*range(len(completions))]
    reading.events, reading.keyed, unused = [], None, max(indexes) + 1
    for place, (event, index) in enumerate(zip(completions, indexes, strict=True)):
        if event.f not in (INIT, *functions) or event.process == "nemesis":
            continue
        if isinstance(event.value, tuple | Record):
            event.index, event.time = unused + place, 2 * place + 1
            reading.events += replace(event, type="invoke", index=index, time=2 * place), event
        elif event.type != "fail":
            raise EventError(event, "this transaction has neither steps nor a call. Add its steps")
    reading.change(timed=False, completions_only=True)
    words = "the calls are missing, so only the order within each process is known"
    yield Assumption("no-calls", words)


def all_overlap(reading: Reading) -> None:
    """Transactions without recorded calls may all have begun before the first one ended."""
    if reading.history.completions_only:
        for place, (call, end) in enumerate(reading.pairs):
            call.time, end.time = place, len(reading.pairs) + place


def missing_processes(reading: Reading) -> Iterator[Assumption]:
    """Gives each transaction without a process a new one.

    Raises:
        EventError: such transactions overlap, so their completions cannot be told apart.
    """
    if not (events := [it for it in reading.events if it.process == NO_PROCESS]):
        return
    last = max((it.process for it in reading.events if isinstance(it.process, int)), default=-1)
    for count, event in enumerate(events):
        if (event.type == "invoke") == bool(count % 2):
            words = "without processes, each call must be followed by its completion"
            raise EventError(event, f"{words}. Add the field `process`")
        event.process = last + 1 + count // 2
    words = "transactions have no process: each counts as the only one of its client"
    yield Assumption("no-processes", words)


def steps(reading: Reading) -> Iterator[Assumption]:
    """If a call has steps, all functions with values are transactions. The others are left out."""
    calls = [it for it in reading.events if it.type == "invoke"]
    if not any(is_transaction(it.value) for it in calls):
        return
    used = {it.f for it in calls if it.value is not None}
    used |= {it.f for it in reading.events if it.f not in used and is_transaction(it.value)}
    reading.events = [it for it in reading.events if it.f in used]
    convert_steps(reading.events)
    if others := ", ".join(sorted({it.f for it in calls} - used)):
        yield Assumption("no-steps", f"these functions have no steps and are not judged: {others}")
