"""Finds out what the versions in a history mean.

A version is the number or the text that many stores return with a value: a revision, an index, an
etag. The file does not say what the version in an event means. In a call, it can be a condition, as
in ``put(key, value, version)``, or the version that the client gives to the value. In the answer to
a write, it can be the new version, or that of the call again. The other events show it. If they do
not, the versions are left out with a warning.

As a condition, 0 and ``if_none_match`` with ``*`` mean that the object must not exist, and a
negative number means any version. A string, or a number of 10,000,000 or more, may be a hash, so it
is compared only for equality.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TypeAlias

from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.operations import (
    MISMATCH,
    PLAIN_READS,
    Call,
    Operation,
    Outcome,
    Versions,
    written,
)
from harness.core.values import Value
from harness.histories.meaning.calls import OK, Calls
from harness.histories.meaning.completions import WRONG_VERSION
from harness.histories.meaning.fields import is_given
from harness.histories.meaning.nesting import WRITES, plain_version
from harness.histories.names import WITHOUT_ARGUMENT, is_pair
from harness.histories.reading import Assumption, Reading

Version: TypeAlias = int | str
_Writers: TypeAlias = dict[tuple[Value, Value], list[int]]
_COUNTERS = 10_000_000
"""Numbers from here on may be hashes or contain a time. So only their equality has a meaning."""
Noted: TypeAlias = dict[int, tuple[Value, Value, Value]]
"""Index → the versions of an operation in the file: in the call, in the answer, and a condition."""


def _cas_as_writes(operations: Sequence[Operation], noted: Noted) -> list[Operation]:
    """Replaces each compare-and-set that compares only versions by a conditional write.

    Its argument is the new value, or ``[version new]``. Changes ``noted`` for the latter.
    """
    swaps = [it for it in operations if it.call.f == "cas"]
    values = {_value(it) for it in operations}
    versions = {answer for _, answer, _ in noted.values()}
    expected = {pair[0] for pair in (it.call.value for it in swaps) if is_pair(pair)}
    by_version = bool(expected & versions) and not expected & values
    changed = []
    for it in operations:
        value = it.call.value
        if it.call.f == "cas" and is_pair(value) and by_version:
            noted[it.index] = *noted.get(it.index, (None, None))[:2], value[0]
            value = value[1]
        if it.call.f == "cas" and not isinstance(value, tuple):
            it = replace(it, call=Call("write", it.call.key, value))
        changed.append(it)
    return changed


def not_judged(reason: str, which: str = "versions are") -> Assumption:
    """The assumption that some versions prove nothing."""
    return Assumption("versions", f"{which} not judged, because {reason}")


def noted_versions(calls: Calls) -> Noted:
    """The versions in a file. Empty if records have some for writes, but no condition."""
    found = np.where(calls.outcome == OK, calls.version, NIL)
    is_change = ~calls.of(WITHOUT_ARGUMENT.__contains__)
    is_unclear = is_given(calls.version[is_change]) and not calls.has_versions_in_answers
    if calls.are_records and is_unclear and not is_given(calls.condition):
        reason = "a record does not show whether a write sent or received its version"
        calls.assumptions.append(not_judged(reason))
        return {}
    rows = np.flatnonzero((calls.sent_version != NIL) | (found != NIL) | (calls.condition != NIL))
    columns = (
        calls.tree.values(codes[rows]) for codes in (calls.sent_version, found, calls.condition)
    )
    return dict(zip(calls.index[rows].tolist(), zip(*columns, strict=True), strict=True))


def clear_versions(reading: Reading, noted: Noted) -> Iterator[Assumption]:
    """Adds the versions whose meaning is clear to the history."""
    if noted:
        reading.change(operations=_cas_as_writes(reading.history.operations, noted))
        yield from _interpret(reading, noted)


def _interpret(reading: Reading, noted: Noted) -> Iterator[Assumption]:
    calls, answers, conditions = _plain_versions(noted)
    known = [it for it in reading.history.operations if it.index in noted]
    reads = {it.index for it in known if it.call.f in PLAIN_READS} & calls.keys()
    if reads and len({*calls.values(), *answers.values()}) == 1:
        yield not_judged("all events have the same one")
        return
    zero_is_default = any(calls[it] == 0 != answers.get(it) for it in reads)
    for index in reads:
        del calls[index]
    for index, _ in calls.items() & answers.items():
        del answers[index]  # The answer repeats the call.
    signs = _signs_of_conditions(known, calls, answers)
    if signs and 2 * sum(signs) <= len(signs):
        yield not_judged("the clients seem to choose them")
        return
    answers, assumed = _clear_answers(reading.history.operations, answers)
    yield from assumed
    if signs:
        conditions = calls | conditions
    elif calls:
        yield not_judged("they may not be conditions", "versions in calls are")
    if _zero_is_no_condition(known, conditions, is_default=zero_is_default):
        conditions = {index: version for index, version in conditions.items() if version != 0}
        yield not_judged("it may mean no condition", "version 0 in calls is")
    indexes = sorted(conditions.keys() | answers.keys())
    reading.change(versions={it: Versions(conditions.get(it), answers.get(it)) for it in indexes})


def _plain_versions(noted: Noted) -> tuple[dict[int, Version], ...]:
    """The versions in calls, in answers and in conditions, each by the index of the operation.

    They are whole numbers if all of them are counters. Otherwise they are texts.
    """
    fields = ({index: plain_version(it[at]) for index, it in noted.items()} for at in range(3))
    known = [{index: it for index, it in field.items() if it is not None} for field in fields]
    if all(isinstance(it, int) and it < _COUNTERS for field in known for it in field.values()):
        return tuple(known)
    return tuple({index: str(it) for index, it in field.items()} for field in known)


def _value(operation: Operation) -> Value:
    return operation.result if operation.call.f in PLAIN_READS else written(operation)


def _clear_answers(
    operations: Sequence[Operation], answers: dict[int, Version]
) -> tuple[dict[int, Version], list[Assumption]]:
    """The versions in answers that belong to the values: all, only those of reads, or none."""
    answered = [it for it in operations if it.index in answers]
    if len({*map(_value, answered)} - {None}) > 1 and len({*answers.values()}) == 1:
        return {}, [not_judged("all of them are the same", "versions in answers are")]
    reads = [it for it in answered if it.call.f in PLAIN_READS]
    share, confirmed = _confirmed(reads, _writers(operations), answers)
    if share <= 0.5:
        return {}, [not_judged("reads do not confirm them", "versions in answers are")]
    # If a missing key has several versions, reads return that of the whole store.
    missing = {(it.call.key, answers[it.index]) for it in reads if it.result is None}
    # Two versions may agree by chance.
    confirmed = confirmed and share >= 0.9 and len(missing) == len(dict(missing))
    if confirmed or len(reads) in (0, len(answers)):
        return answers, []
    assumed = not_judged("reads do not confirm them", "versions in answers to writes are")
    return {it.index: answers[it.index] for it in reads}, [assumed]


def _confirmed(
    reads: Sequence[Operation], writers: _Writers, answers: Mapping[int, Version]
) -> tuple[float, bool]:
    """The share of the reads with the right version, and whether one confirms that of a write.

    Each read of a value must return its version. This is the version in the answer to its write. If
    there is none, it is that of the first read.
    """
    versions = {value: {answers.get(it) for it in wrote} for value, wrote in writers.items()}
    matches: list[bool] = []
    repeated = False
    confirmed = False  # whether a read returned the version in the answer to a write
    shown: set[tuple[Value, Value]] = set()
    for it in reads:
        value, version = (it.call.key, it.result), answers[it.index]
        number = len(writers.get(value, ()))
        known = versions.get(value, {None})
        if None not in known:
            matches.append(version in known)
            repeated = repeated or number > 1
            if number < 2 and value not in shown:
                confirmed = confirmed or version in known
        elif number == 1 or (number == 0 and it.result not in (None, "")):
            versions[value] = {version}
            shown.add(value)
    # If values return, a text may be a hash that returns as well.
    hashes = repeated and any(isinstance(it, str) for it in answers.values())
    return sum(matches) / len(matches) if matches else 1, confirmed and not hashes


def _writers(operations: Sequence[Operation]) -> _Writers:
    """The writes that may have written each value of a key, by their indexes."""
    writers: _Writers = {}
    for it in operations:
        if it.call.f in WRITES and it.outcome is not Outcome.FAIL:
            writers.setdefault((it.call.key, written(it)), []).append(it.index)
    return writers


def _signs_of_conditions(
    operations: Sequence[Operation], calls: Mapping[int, Version], answers: Mapping[int, Version]
) -> list[bool]:
    """What shows whether the versions in calls are conditions.

    They are conditions if an operation could fail because of them, or if another value had the same
    version. They are the versions of the new values if reads of these values return them.
    """
    writers = _writers(operations)
    signs: list[bool] = []
    values: dict[tuple[Value, Version], set[Value]] = {}
    for it in operations:
        if it.call.f in PLAIN_READS and it.index in answers:
            values.setdefault((it.call.key, answers[it.index]), set()).add(it.result)
            wrote = writers.get((it.call.key, it.result), [])
            if len(wrote) == 1 and wrote[0] in calls:
                signs.append(calls[wrote[0]] != answers[it.index])
    for it in operations:
        if it.index in calls:
            had = values.get((it.call.key, calls[it.index]))
            replaced = had is not None and had != {written(it)}
            if it.call.f == "cas" or it.index in answers or _was_refused(it) or replaced:
                signs.append(True)
    return signs


def _was_refused(it: Operation) -> bool:
    mismatch = it.error == MISMATCH or WRONG_VERSION.fullmatch(it.error or "") is not None
    return it.outcome is Outcome.FAIL and mismatch


def _zero_is_no_condition(
    operations: Sequence[Operation], conditions: Mapping[int, Version], *, is_default: bool
) -> bool:
    """Whether version 0 is never refused, and is a default or succeeds again and again."""
    zeros = [it for it in operations if conditions.get(it.index) == 0]
    ended: dict[Value, int] = {}
    again = 0
    for it in zeros:
        if it.outcome is Outcome.OK and it.end is not None:
            again += ended.get(it.call.key, it.start) < it.start
            ended[it.call.key] = min(it.end, ended.get(it.call.key, it.end))
    return (is_default or again > 1) and not any(map(_was_refused, zeros))
