"""Converts the events in other tools' histories to operations, whatever the file's syntax.

Rules that matter for a verdict:

- A failed read observed nothing, whatever its error says.
- A failed ``cas`` observed nothing, unless its error says that the value did not match
  (:data:`~harness.core.operations.MISMATCH`).
- The outcome of ``:info``, and of a call without a completion, is unknown. The operation has no
  end.
- The answer to a write (OK, nil, a version) says nothing about what was written.
- The value of a read is that of its completion, even if its call has one too.
- Events are ordered by their times. Without times, they are in the order of the lines.

Every assumption that may be wrong is added to the history's warnings.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import islice, repeat
from operator import eq, ge, le

from harness.core.operations import BLIND, FIRST_FINAL, MISMATCH, Call, History, Operation, Outcome
from harness.core.transactions import INIT, TXN
from harness.core.values import Record, Value, show
from harness.histories.entry import Entry
from harness.histories.guesses.drains import any_took_several, as_dequeues, without_itemised_drains
from harness.histories.guesses.fences import with_tokens
from harness.histories.guesses.nesting import Nesting, find_nesting, first_unsupported
from harness.histories.guesses.statuses import Status, status_of
from harness.histories.guesses.transaction_steps import (
    has_only_completions,
    with_calls,
    with_own_processes,
    with_plain_steps,
)
from harness.histories.guesses.versions import (
    Noted,
    cas_as_writes,
    interpret_versions,
    outcome_of_conditional,
    with_indexes_as_versions,
)
from harness.histories.pairing import pair
from harness.histories.syntax.edn import Text
from harness.histories.times import EventError, checked_instants, ordered

WITHOUT_RESULT = BLIND | {"cas"}
"""Functions that return nothing. The value in their completion is not a result."""
WITHOUT_ARGUMENT = frozenset({"read", "get", "dequeue", "generate"})
"""Functions without an argument.

If the call of such a function has a value, this is the result. Some clients add the result to the
recorded call when they know it.
"""
_CONDITIONAL = frozenset({"cas", "acquire", "release"})
"""Functions that may answer with true or false: whether they changed anything."""
_MISMATCHES = frozenset({MISMATCH, "value-mismatch", "did-not-match", "precondition-failed"})
_COUNTING = frozenset(
    (
        "add",
        "sadd",
        "delete",
        "del",
        "increment",
        "inc",
        "incr",
        "incrby",
        "decrement",
        "decr",
        "decrby",
    )
)
"""Functions that may return a sum, or the number of elements that they changed."""
FINDS = frozenset({"read", "get", "dequeue", "pop", "lpop", "rpop"})
"""Functions that may fail because they find nothing."""
_TOKEN = re.compile(r"fence|((fenc(e|ing)|lock)[-_ ]?)?token", re.IGNORECASE)
"""Matches the name of a field with a fencing token."""
OUTCOMES = {outcome.value: outcome for outcome in Outcome}
TIED = "events with equal times are taken in the order of their lines"
FAILED_READS = "failed reads are not judged. If a key had no value, record the read as ok with nil"
TYPES = ("invoke", *OUTCOMES)
"""The types of events."""


def assemble(  # noqa: C901
    text: Text,
    entries: Sequence[Entry],
    warnings: Sequence[str] = (),
    keyed: bool | None = None,
    *,
    untied: bool = False,
) -> History:
    """Converts the events of a file to a history.

    Events of the nemesis are left out: those of the process ``nemesis``, and ``info`` events whose
    function no client calls.

    Args:
        text: the content of the file, for errors with line and column.
        entries: the events in the order of the file.
        warnings: the warnings of the syntax reader. The history has them as well.
        keyed: whether values are ``[key value]``. None means that this is decided by looking at the
            events.
        untied: whether events of the same time are concurrent. Otherwise they keep the order of
            their lines.

    Raises:
        FormatError: the events contradict each other (a completion without a call, a second call of
            a process before its first one has ended, times of a process that go back), or no model
            can judge their values.
    """
    warned = list(warnings)
    if has_only_completions(entries):
        return _of_completions(text, entries, warned)
    events = _of_clients(with_indexes_as_versions(entries), warned)
    if any(it.type == "fail" and it.f in FINDS and _says_missing(it.error) for it in events):
        warned.append(FAILED_READS)
    if any(event.f == "drain" for event in events):
        events = without_itemised_drains(events)
    try:
        events = with_own_processes(events, warned)
        events = with_plain_steps(events, warned)
        called, ended = _pairs(events, warned)
        instants, timed = _instants(events, warned, untied)
    except EventError as wrong:
        raise text.error(events[wrong.place].at, str(wrong)) from None
    calls = [events[place] for place in called]
    if found := first_unsupported(events):
        event, what = found
        raise text.error(event.at, f"no model judges {what}")
    answers = [event.value for event in events if event.type == "ok"]
    reads = [
        call.value == events[end].value
        for call, end in zip(calls, ended, strict=True)
        if call.f in WITHOUT_ARGUMENT and end is not None and events[end].type == "ok"
    ]
    read = [event.value for event in events if event.type == "ok" and event.f in ("read", "get")]
    if keyed is None and any(it.f == "transfer" and isinstance(it.value, Record) for it in calls):
        keyed = False  # Two balances look like a value with its version.
    values, assumed = find_nesting(calls, answers, read, keyed, filled=bool(reads) and all(reads))
    warned += assumed
    numbers = process_numbers((call.process for call in calls), warned)
    operations = []
    noted: dict[int, Noted] = {}
    sums: dict[int, int] = {}
    unread: dict[str, dict[int, Value]] = {}
    for call, start, end in zip(calls, called, ended, strict=True):
        last = call if end is None else events[end]
        key, argument = values.argument(call.f, call.value, last.value)
        answer = values.result(key, last.value)
        outcome, result, error = _completed(last, argument, answer)
        if call.f in _COUNTING and outcome is Outcome.OK and type(answer) is int:
            sums[call.index or 0] = answer
        for name, value in call.others + last.others:
            if call.f in ("acquire", "lock") and _TOKEN.fullmatch(name):
                result = value if outcome is Outcome.OK else None
            elif call.f in ("release", "unlock") and _TOKEN.fullmatch(name):
                argument = value
            else:
                unread.setdefault(name, {})[call.index or 0] = value
        f = TXN if values.transactions and call.f != INIT else call.f
        note = _noted(call, last, key, values)
        if note is not None:
            if note.conditional and f not in WITHOUT_ARGUMENT:
                said = error or (None if last.value == call.value else last.value)
                outcome = outcome_of_conditional(said) if outcome is Outcome.OK else outcome
                # The version was another one. This says nothing about the value.
                error = "version mismatch" if error == MISMATCH else error
            noted[call.index or 0] = note if outcome is Outcome.OK else replace(note, answer=None)
        key = key if call.key is None else call.key
        made = Call(f, key, None if f in WITHOUT_ARGUMENT else argument)
        process, index, node = numbers[call.process], call.index or 0, last.node or call.node
        at = instants[start]
        until = None if end is None or outcome is Outcome.INFO else instants[end]
        operations.append(Operation(index, process, made, outcome, at, until, result, error, node))
    if any(call.f in ("drain", "dequeue") for call in calls) and any_took_several(operations):
        operations = as_dequeues(operations)
        warned.append("a drain counts as a dequeue of each element, and the last drain as empty")
    operations = cas_as_writes(operations, noted)
    operations.sort(key=lambda operation: operation.start)
    if operations and all(it.call.f in ("acquire", "release") for it in operations):
        operations, assumed = with_tokens(operations)
        warned += assumed
    versions, unclear = interpret_versions(operations, noted)
    if sums and all(sums[it.index] == it.call.value for it in operations if it.index in sums):
        sums = {}  # The answers repeat the arguments.
    warned += unclear
    return History(tuple(operations), tuple(warned), timed, None, versions, sums, unread)


def _of_completions(text: Text, entries: Sequence[Entry], warnings: list[str]) -> History:
    """The history of transactions whose calls were not recorded. All of them overlap."""
    warnings.append("the calls are missing, so only the order within each process is known")
    try:
        history = assemble(text, [*with_calls(entries)], warnings)
    except EventError as wrong:
        raise text.error(entries[wrong.place].at, str(wrong)) from None
    operations = tuple(
        replace(it, start=at, end=None if it.end is None else len(history) + at)
        for at, it in enumerate(history.operations)
    )
    return replace(history, operations=operations, timed=False, completions_only=True)


def _noted(call: Entry, last: Entry, key: Value, values: Nesting) -> Noted | None:
    """The versions of one operation. None if there are none. ``last`` is its completion."""
    called, condition = values.versions(key, call.value, called=True)
    answer, _ = values.versions(key, last.value)
    called = called if call.version is None else call.version
    condition = condition if last.condition is None else last.condition
    condition = condition if call.condition is None else call.condition
    answer = answer if last.version is None else last.version
    if called is None and answer is None and condition is None:
        return None
    return Noted(called, answer, condition)


def _of_clients(entries: Sequence[Entry], warnings: list[str]) -> list[Entry]:
    """The events of clients, without those of the nemesis.

    If an index is missing or repeated, the index of each event is its place in the file.
    """
    called = {entry.f for entry in entries if entry.type == "invoke" and entry.process != "nemesis"}
    places = [
        place
        for place, entry in enumerate(entries)
        if entry.process != "nemesis" and (entry.type != "info" or entry.f in called)
    ]
    events = [entries[place] for place in places]
    own = {event.index for event in events}
    if len(own) == len(events) and all(index is not None and index >= 0 for index in own):
        return events
    if own - {None, -1}:
        warnings.append(
            "the index of some events is missing or repeated: events are numbered by place"
        )
    return [it.numbered(place, it.time) for place, it in zip(places, events, strict=True)]


def _pairs(events: Sequence[Entry], warnings: list[str]) -> tuple[list[int], list[int | None]]:
    """Finds the completion of each call, as :func:`~harness.histories.pairing.pair` does.

    Also checks that a call and its completion have the same function, and warns if a process calls
    again after a call with an unknown outcome.
    """
    called, ended = pair(events, [event.index or 0 for event in events], repeat(None))
    unknown: dict[int | str, Entry] = {}
    again = []
    for start, end in zip(called, ended, strict=True):
        call = events[start]
        if call.process in unknown:
            again.append((call, unknown.pop(call.process)))
        if end is None:
            continue
        if events[end].f != call.f:
            words = f"{events[end].f} cannot end the {call.f} that process {call.process} called"
            raise EventError(end, words)
        if events[end].type == "info":
            unknown[call.process] = call
    if again:
        call, before = again[0]
        warnings.append(calls_again(call.process, call.index, before.f, before.index, len(again)))
    return called, ended


def calls_again(process: object, index: int | None, f: str, before: int | None, count: int) -> str:
    """The warning about ``count`` calls after an unknown outcome. It names the first of them."""
    more = f" ({count - 1} more calls like this)" if count > 1 else ""
    return (
        f"process {process} calls again (event {index}) while the outcome of its "
        f"{f} (event {before}) is unknown, so that may still take effect{more}"
    )


def process_numbers(
    calling: Iterable[int | str], warnings: list[str], below: float = FIRST_FINAL
) -> dict[int | str, int]:
    """Gives each process a number.

    Numbers less than ``below`` stay as they are. Names and larger numbers are replaced by the next
    free numbers. The default of ``below`` is :data:`FIRST_FINAL`, because the harness reserves the
    numbers from there on for final reads.
    """
    processes = dict.fromkeys(calling)
    numbers = {it: it for it in processes if isinstance(it, int) and it < below}
    first = max(numbers.values(), default=-1) + 1
    others = [it for it in processes if it not in numbers]
    given = {name: number for number, name in enumerate(others, first)}
    if given:
        words = ", ".join(f"{name} is {number}" for name, number in islice(given.items(), 10))
        words += ", …" if len(given) > 10 else ""
        kind = "names" if isinstance(others[0], str) else "large numbers"
        warnings.append(f"processes with {kind} are numbered: {words}")
    return numbers | given


def _instants(
    events: Sequence[Entry], warnings: list[str], untied: bool
) -> tuple[Sequence[int], bool]:
    """A number for each event, by which events are sorted, and whether these numbers are times.

    If the events have no usable times, the numbers are their indexes or their places in the file.
    """
    processes = [event.process for event in events]
    times = ordered(processes, [event.time for event in events], warnings)
    if times and (untied or min(times) < max(times)):
        following = times[1:]
        if not untied and any(map(eq, times, following)) and all(map(le, times, following)):
            warnings.append(TIED)
            for place in range(1, len(times)):
                times[place] = max(times[place], times[place - 1] + 1)
        return times, True
    indexes = [event.index or 0 for event in events]
    if any(map(ge, indexes, indexes[1:])):
        return checked_instants(processes, indexes, "indexes", warnings), False
    return range(len(events)), False


def _completed(event: Entry, argument: Value, answer: Value) -> tuple[Outcome, Value, str | None]:
    """The outcome, the result and the error of a call.

    ``event`` is the completion of the call, or the call itself if it has no completion.
    """
    if event.type == "invoke":
        return Outcome.INFO, None, "no completion recorded"
    outcome, error = OUTCOMES[event.type], event.error
    if outcome is Outcome.OK:
        if was_refused(event.f, answer):
            return Outcome.FAIL, None, MISMATCH
        silent = event.f in WITHOUT_RESULT or (answer is True and event.f in _CONDITIONAL)
        return outcome, None if silent else answer, _word(error)
    if error is None and isinstance(answer, str) and answer != argument:
        # Old clients write the reason in place of the value.
        error = answer
    if outcome is Outcome.FAIL and event.f == "cas" and says_mismatch(error):
        error = MISMATCH
    return outcome, None, _word(error)


def was_refused(f: str, answer: Value) -> bool:
    """Whether a call changed nothing, although its completion has the type ``ok``.

    This is so if a ``cas``, ``acquire`` or ``release`` answered with false.
    """
    return answer is False and f in _CONDITIONAL


def says_mismatch(error: Value) -> bool:
    """Whether an error, or a word in it, says that the value did not match."""
    words = (it.removeprefix(":").lower() for it in _parts(error) if isinstance(it, str))
    return any(re.sub("[ _]", "-", it) in _MISMATCHES for it in words)


def _says_missing(error: Value) -> bool:
    """Whether an error says that there was no such key. A number within it may be anything."""
    words = (it for it in _parts(error) if isinstance(it, str) or it is error)
    return Status.MISSING in map(status_of, words)


def _parts(error: Value) -> Iterator[Value]:
    """The words and numbers in an error."""
    if isinstance(error, tuple | Record):
        for item in error if isinstance(error, tuple) else dict(error.items).values():
            yield from _parts(item)
    else:
        yield error


def _word(error: Value) -> str | None:
    if isinstance(error, str):
        return error.removeprefix(":")
    return None if error is None else show(error)
