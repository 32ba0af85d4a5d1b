"""Finds out what the versions in a history mean.

A version is the number or the text that many stores return with a value: a revision, an index, an
etag. The file does not say what the version in an event means. In a call, it can be a condition, as
in ``put(key, value, version)``, or the version that the client gives to the value. In the answer to
a write, it can be the new version, or that of the call again. The other events show it. If they do
not, the versions are left out with a warning.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import pairwise
from typing import Any, TypeAlias, TypeGuard

from harness.core.operations import MISMATCH, Call, Operation, Outcome, Versions, written
from harness.core.record import record
from harness.core.values import Record, Value
from harness.histories.entry import Entry

_VERSIONS = (
    *("modrevision", "modifyindex", "mzxid", "version", "revision", "etag", "resourceversion"),
    *("position", "ver", "rev"),
)
"""Names of fields with a version, without capitals and punctuation. The first one is used."""
_CONDITIONS = (
    *("expectedversion", "expectedrevision", "expectedetag", "ifmatch", "ifversion", "oldversion"),
    *("prevversion", "prevrevision", "previndex", "ifmodrevision"),
)
"""Names of fields with the version that a call requires."""
_ABSENT = ("ifnonematch", "ifabsent", "ifnotexists", "nx")
"""Names of fields with ``*`` or true if the object must not exist, which is version 0."""
Version: TypeAlias = int | str
_READS = frozenset({"read", "get"})
_WRITES = frozenset({"write", "put", "set", "cas"})
_COUNTERS = 10_000_000
"""Numbers from here on may be hashes or contain a time. So only their equality has a meaning."""
_MAYBE = re.compile(r":?(?:err)?[-_ ]?maybe", re.IGNORECASE)
_REFUSED = re.compile(r":?(?:err)?[-_ ]?(?:wrong[-_ ]|bad[-_ ])?version(?:[-_ ]?mismatch)?", re.I)


@record
class Noted:
    """The versions in the call and in the answer of one operation, as they are in the file.

    ``condition`` is a version that is certainly a condition, because its field is called so.
    """

    call: Value = None
    answer: Value = None
    condition: Value = None

    @property
    def conditional(self) -> bool:
        """Whether the call has a version, which is probably a condition."""
        return self.call is not None or self.condition is not None


@lru_cache(maxsize=1000)
def version_names(names: tuple[object, ...]) -> tuple[str | None, ...]:
    """The names of the first fields in :data:`_VERSIONS`, :data:`_CONDITIONS` and :data:`_ABSENT`.

    None if there is none.
    """
    plain = {re.sub(r"[\W_]", "", name).lower(): name for name in names if isinstance(name, str)}
    groups = (_VERSIONS, _CONDITIONS, _ABSENT)
    return tuple(next((plain[name] for name in it if name in plain), None) for it in groups)


def version_fields(event: Mapping[Any, Any]) -> tuple[Any, Any]:
    """The version in the fields of an event or of a map, and the version that it requires."""
    version, condition, absent = names = version_names(tuple(event))
    if names == (None, None, None):  # This condition only saves time.
        return None, None
    required = None if condition is None else event[condition]
    if absent is not None and event[absent] in ("*", True):
        required = 0
    return None if version is None else event[version], required


def versions_in_map(value: Record) -> tuple[Value, Value]:
    """The same for a map within a value, such as ``{:value 3 :version 7}``."""
    return version_fields(dict(value.items))


def with_indexes_as_versions(entries: Sequence[Entry]) -> Sequence[Entry]:
    """Treats the field ``index`` as a version if it does not number the events.

    Numbers of events are in all events. Calls of reads have no version.
    """
    reads = (it for it in entries if it.type == "invoke" and it.f in _READS)
    first = next(reads, None)
    if first is None or first.index is not None or any(it.index is not None for it in reads):
        return entries
    if all(it.index is None for it in entries):
        return entries
    return [it if it.index is None else replace(it, version=it.index, index=None) for it in entries]


def outcome_of_conditional(answer: Value) -> Outcome:
    """The outcome of a write that requires a version, and whose completion is ``ok``.

    Some clients record every answer as ``ok``. The answers of MIT's key-value server are
    ``ErrVersion``, which means that the write was refused, and ``ErrMaybe``, which means that the
    outcome is unknown. It is also unknown what ``false`` means.
    """
    if answer is False or (isinstance(answer, str) and _MAYBE.fullmatch(answer)):
        return Outcome.INFO
    return Outcome.FAIL if isinstance(answer, str) and _REFUSED.fullmatch(answer) else Outcome.OK


def value_place(arguments: Sequence[tuple[str, Value]], reads: Sequence[Value]) -> int | None:
    """The place of the value in the pairs that reads return: 0 for ``[value version]``, or 1.

    None if reads return anything else. The other place must have a version in every pair. If both
    places can be the value, it is the one with more written values, or the one that goes back more
    often.
    """
    pairs = [it for it in reads if it is not None]
    given: set[Value] = {None}
    for f, value in arguments:
        if f not in _READS | _WRITES or (f != "cas" and isinstance(value, tuple)):
            return None
        given |= {*value} if isinstance(value, tuple) else {value}
    if not pairs or not all(_is_pair(it) for it in pairs):
        return None
    if all(_is_pair(it) and it[0] != it[1] and given.issuperset(it) for it in pairs):
        return None  # These may be lists of written values.
    scores: list[tuple[int, int, int]] = []
    for place in (0, 1):
        values, versions = ([it[at] for it in pairs if _is_pair(it)] for at in (place, 1 - place))
        known = sum(it in given for it in values)
        if known and all(_plain(it) is not None for it in versions):
            back = sum(_goes_back(one, two) for one, two in pairwise(versions))
            scores.append((known, -back, place))
    return max(scores)[-1] if scores else None


def may_have_versions(operations: Sequence[Operation]) -> bool:
    """Whether :func:`value_place` has to look at all values of a history with such operations."""
    return all(it.call.f in _READS | _WRITES for it in operations) and any(
        it.call.f in _READS and _is_pair(it.result) for it in operations
    )


def _goes_back(one: Value, two: Value) -> bool:
    return isinstance(one, int) and isinstance(two, int) and one > two


def cas_as_writes(operations: list[Operation], noted: dict[int, Noted]) -> list[Operation]:
    """Replaces each compare-and-set that compares only versions by a conditional write.

    Its argument is the new value, or ``[version new]``. Changes ``noted`` for the latter.
    """
    swaps = [it for it in operations if it.call.f == "cas"]
    if not swaps or not noted:
        return operations
    values = {_value(it) for it in operations}
    versions = {it.answer for it in noted.values()}
    expected = {pair[0] for pair in (it.call.value for it in swaps) if _is_pair(pair)}
    by_version = bool(expected & versions) and not expected & values
    changed = []
    for it in operations:
        value = it.call.value
        if it.call.f == "cas" and _is_pair(value) and by_version:
            noted[it.index] = replace(noted.get(it.index, Noted()), condition=value[0])
            value = value[1]
        if it.call.f == "cas" and not isinstance(value, tuple):
            it = replace(it, call=Call("write", it.call.key, value))
        changed.append(it)
    return changed


def _is_pair(value: Value) -> TypeGuard[tuple[Value, Value]]:
    return isinstance(value, tuple) and len(value) == 2


def interpret_versions(
    operations: Sequence[Operation], noted: Mapping[int, Noted]
) -> tuple[dict[int, Versions], list[str]]:
    """The versions whose meaning is clear, by the index of the operation, and warnings.

    ``noted`` has the versions in the file, also by index.
    """
    calls, answers, conditions = _plain_versions(noted)
    known = [it for it in operations if it.index in noted]
    reads = [it.index for it in known if it.call.f in _READS]
    if not (calls or answers or conditions):
        return {}, []
    if any(it in calls for it in reads) and len({*calls.values(), *answers.values()}) == 1:
        return {}, ["versions are not judged, because all events have the same one"]
    zero_is_default = any(calls.get(it) == 0 != answers.get(it) for it in reads)
    for index in reads:
        calls.pop(index, None)
    for index, version in calls.items():
        if answers.get(index) == version:
            del answers[index]  # The answer repeats the call.
    warnings: list[str] = []
    values = {_value(it) for it in known if it.index in answers} - {None}
    signs = _signs_of_conditions(known, calls, answers)
    if len(values) > 1 and len({*answers.values()}) == 1:
        answers = {}
        warnings.append("versions in answers are not judged, because all of them are the same")
    elif (confirmed := _confirmed(operations, answers)) != answers:
        answers = confirmed
        which = "answers to writes" if answers else "answers"
        warnings.append(f"versions in {which} are not judged, because reads do not confirm them")
    if 2 * sum(signs) <= len(signs) and signs:
        return {}, ["versions are not judged, because the clients seem to choose them"]
    if calls and not signs:
        calls = {}
        warnings.append("versions in calls are not judged, because they may not be conditions")
    conditions = calls | conditions
    refused = (it.index for it in known if it.outcome is Outcome.FAIL and _is_refusal(it.error))
    zero_is_condition = any(conditions.get(it) == 0 for it in refused)
    if not zero_is_condition and (zero_is_default or _succeeds_with_zero(known, conditions)):
        conditions = {index: version for index, version in conditions.items() if version != 0}
        warnings.append("version 0 in calls is not judged, because it may mean no condition")
    indexes = sorted(conditions.keys() | answers.keys())
    return {it: Versions(conditions.get(it), answers.get(it)) for it in indexes}, warnings


def _plain_versions(noted: Mapping[int, Noted]) -> tuple[dict[int, Version], ...]:
    """The versions in calls, in answers and in conditions, each by the index of the operation.

    They are whole numbers if all of them are counters. Otherwise they are texts.
    """
    fields = (
        {index: _plain(it.call) for index, it in noted.items()},
        {index: _plain(it.answer) for index, it in noted.items()},
        {index: _plain(it.condition) for index, it in noted.items()},
    )
    known = [{index: it for index, it in field.items() if it is not None} for field in fields]
    if all(isinstance(it, int) and it < _COUNTERS for field in known for it in field.values()):
        return tuple(known)
    return tuple({index: str(it) for index, it in field.items()} for field in known)


def _plain(version: Value) -> Version | None:
    """A version as a number or a text. None if there is none, or if any version will do."""
    match version:
        case bool() | "" | "*":
            return None
        case str() if version.isdecimal() and len(version) < 19:
            return int(version)
        case str():
            return version
        case int() if version >= 0:
            return version
        case _:
            return None


def _value(operation: Operation) -> Value:
    return operation.result if operation.call.f in _READS else written(operation)


def _confirmed(operations: Sequence[Operation], answers: dict[int, Version]) -> dict[int, Version]:
    """The versions in answers that belong to the values: all, only those of reads, or none.

    Those of writes count only if a read confirms one of them.

    Each read of a value must return its version. This is the version in the answer to its write. If
    there is none, it is that of the first read.
    """
    writers = _writers(operations)
    versions = {value: {answers.get(it) for it in wrote} for value, wrote in writers.items()}
    matches: list[bool] = []
    repeated = False
    confirmed = False  # whether a read returned the version in the answer to a write
    shown: set[tuple[Value, Value]] = set()
    for it in operations:
        if it.call.f not in _READS or it.index not in answers:
            continue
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
    if matches and 2 * sum(matches) <= len(matches):
        return {}
    # Two versions may agree by chance. If values return, a text may be a hash that returns as well.
    texts = any(isinstance(it, str) for it in answers.values())
    confirmed = confirmed and sum(matches) >= 0.9 * len(matches) and not (repeated and texts)
    reads = {it.index for it in operations if it.call.f in _READS} & answers.keys()
    # If a missing key has several versions, reads return that of the whole store.
    missing = {
        (it.call.key, answers[it.index])
        for it in operations
        if it.index in reads and it.result is None
    }
    confirmed = confirmed and len(missing) == len({key for key, _ in missing})
    if confirmed or not reads:
        return answers
    return {index: answers[index] for index in reads}


def _writers(operations: Sequence[Operation]) -> dict[tuple[Value, Value], list[int]]:
    """The writes that may have written each value of a key, by their indexes."""
    writers: dict[tuple[Value, Value], list[int]] = {}
    for it in operations:
        if it.call.f in _WRITES and it.outcome is not Outcome.FAIL:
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
        if it.call.f in _READS and it.index in answers:
            values.setdefault((it.call.key, answers[it.index]), set()).add(it.result)
            wrote = writers.get((it.call.key, it.result), [])
            if len(wrote) == 1 and wrote[0] in calls:
                signs.append(calls[wrote[0]] != answers[it.index])
    for it in operations:
        if it.index in calls:
            had = values.get((it.call.key, calls[it.index]))
            replaced = had is not None and had != {written(it)}
            refused = it.outcome is Outcome.FAIL and _is_refusal(it.error)
            if it.call.f == "cas" or it.index in answers or refused or replaced:
                signs.append(True)
    return signs


def _is_refusal(error: str | None) -> bool:
    return error is not None and (error == MISMATCH or _REFUSED.fullmatch(error) is not None)


def _succeeds_with_zero(operations: Sequence[Operation], conditions: Mapping[int, Version]) -> bool:
    """Whether writes with version 0 succeed again and again.

    Then 0 probably means that there is no condition.
    """
    ended: dict[Value, int] = {}
    again = 0
    for it in operations:
        if conditions.get(it.index) != 0:
            continue
        if it.outcome is Outcome.OK and it.end is not None:
            again += ended.get(it.call.key, it.start) < it.start
            ended[it.call.key] = min(it.end, ended.get(it.call.key, it.end))
    return again > 1
