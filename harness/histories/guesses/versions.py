"""Takes the versions of a file: the revisions, indexes or etags that stores return with values.

A version in an answer belongs to the value. One in the call of a write is its condition, as in
``put(key, value, version)``. Stores also count in other ways. So the user is asked about a
violation that needs versions which the reads of their key do not confirm.

As a condition, 0 and ``if_none_match`` with ``*`` mean that the object must not exist, and a
negative number means any version. A string may be a hash, so the versions of its key are compared
only for equality. So may a number of 10,000,000 or more. If the order of such numbers would show a
violation, the user is asked.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple, TypeAlias

from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.history.watches import WATCH
from harness.core.operations import PLAIN_READS, History, Operation, Outcome, Versions, written
from harness.core.values import Value
from harness.histories.meaning.assembly import NO_OBJECT
from harness.histories.meaning.calls import OK, Calls
from harness.histories.meaning.fields import is_given
from harness.histories.meanings import IGNORE, option
from harness.histories.names import WITHOUT_ARGUMENT, is_pair
from harness.histories.reading import Assumption, Doubt, Reading

Version: TypeAlias = int | str | None
_COUNTERS = 10_000_000
_FOUND, _SENT, _ZERO = "completion.version", "call.version", "version 0"
_OLD, _LARGE = "old version", "large version"
"""The names by which ``--map`` confirms or ignores these versions."""
_ASSUMED = {
    _FOUND: ("version", "the version in an answer is that of its value"),
    _SENT: ("expected_version", "the version in the call of a write is its condition"),
    _ZERO: ("expected_version", "the condition 0 requires that the key does not exist"),
    _OLD: ("expected_version", "conditions count like the versions in answers"),
}


class _Noted(NamedTuple):
    """An operation with the versions in its call and its answer, and with its stated condition."""

    operation: Operation
    sent: Version
    found: Version
    condition: Version

    @property
    def is_read(self) -> bool:
        return self.operation.call.f in PLAIN_READS

    @property
    def value(self) -> Value:
        return self.operation.result if self.is_read else written(self.operation)


_Doubtful: TypeAlias = Mapping[str, set[int]]
"""A name of :data:`_ASSUMED` → the indexes of the operations for which nothing confirms it."""


def take_versions(reading: Reading, calls: Calls) -> Iterator[Assumption]:
    """Adds the versions to the history."""
    is_unclear = calls.are_records and not (
        calls.has_versions_in_answers or is_given(calls.condition)
    )
    if is_unclear and is_given(calls.version[~calls.of(WITHOUT_ARGUMENT.__contains__)]):
        yield _not_judged("a record does not show whether a write sent or received its version")
        return
    if not (keys := _noted_by_key(reading, calls)):
        return
    every = [one for noted in keys for one in noted]
    asking = [one for one in every if one.is_read and (one.sent, one.condition) != (None, None)]
    if asking and len({*(one.sent for one in every), *(one.found for one in every)} - {None}) == 1:
        yield _not_judged("all events have the same one")
        return
    given = calls.meanings.fields
    if any(0 in (one.sent, one.condition) and one.found != 0 for one in asking):
        given = {_ZERO: IGNORE, **given}
        yield _not_judged("reads have it too", "version 0 in calls is")
    versions: dict[int, Versions] = {}
    doubtful: _Doubtful = {name: set() for name in _ASSUMED}
    chosen = [_add_versions(noted, given, versions, doubtful) for noted in keys]
    if any(chosen):
        yield _not_judged("the clients seem to choose them", "versions in calls are")
    reading.change(versions=dict(sorted(versions.items())))
    if any(map(_replaces_object, keys)):
        doubtful[_ZERO].update(one.operation.index for one in every if _condition(one) == 0)
    stated = {*given, *([_FOUND] if "version" in given.values() else [])}
    doubtful = {name: found for name, found in doubtful.items() if found and name not in stated}
    stricter = None if _LARGE in given else _doubts_of_hashes
    yield Assumption("versions", "", partial(_doubts, keys, doubtful), stricter)


def _not_judged(reason: str, which: str = "versions are") -> Assumption:
    return Assumption("versions", f"{which} not judged, because {reason}")


def _noted_by_key(reading: Reading, calls: Calls) -> list[list[_Noted]]:
    """All operations, if any has a version. A ``cas`` with only a new value becomes a write."""
    columns = calls.sent_version, np.where(calls.outcome == OK, calls.version, NIL), calls.condition
    if not any(map(is_given, columns)):
        return []
    plain = (map(_plain, calls.tree.values(codes)) for codes in columns)
    of_index = dict(zip(calls.index.tolist(), zip(*plain, strict=True), strict=True))
    operations = [
        replace(op, call=replace(op.call, f="write"))
        if op.call.f == "cas" and not isinstance(op.call.value, tuple)
        else op
        for op in reading.history.operations
    ]
    reading.change(operations=operations)
    keys: dict[Value, list[_Noted]] = {}
    for op in operations:
        keys.setdefault(op.call.key, []).append(_Noted(op, *of_index.get(op.index, (None,) * 3)))
    return [*keys.values()]


def _plain(version: Value) -> Version:
    """A version as a number or a text. None if there is none, or if any version will do."""
    match version:
        case bool() | "" | "*":
            return None
        case str():
            return int(version) if version.isdecimal() and len(version) < 19 else version
        case _:
            return version if isinstance(version, int) and version >= 0 else None


def _condition(one: _Noted) -> Version:
    return None if one.is_read else one.sent if one.condition is None else one.condition


def _add_versions(
    noted: Sequence[_Noted],
    given: Mapping[str, str],
    versions: dict[int, Versions],
    doubtful: _Doubtful,
) -> bool:
    """Adds the versions of one key. Returns whether reads return the versions in calls."""
    # The answer to a write may repeat its call.
    answers = [one for one in noted if one.found is not None and (one.is_read or one.sent is None)]
    writes = [one for one in noted if not one.is_read and one.operation.outcome is not Outcome.FAIL]
    times = Counter(one.value for one in writes)
    reads = {one.value: one.found for one in answers if one.is_read and times[one.value] == 1}
    kept = {
        one.sent == reads[one.value]
        for one in writes
        if one.sent is not None and one.value in reads
    }
    are_chosen = kept == {True} and _SENT not in given
    is_watched = any(one.operation.call.f == WATCH.name for one in noted)  # Watches have revisions.
    if not (are_confirmed := is_watched or _are_confirmed(answers, times)):
        doubtful[_FOUND].update(one.operation.index for one in answers)
    if not are_confirmed or kept != {False}:
        doubtful[_SENT].update(one.operation.index for one in writes if one.sent is not None)
    found = {one.operation.index: one.found for one in answers if given.get(_FOUND) != IGNORE}
    pairs = {}
    for one in noted:
        condition = one.condition if are_chosen or given.get(_SENT) == IGNORE else _condition(one)
        if condition == 0 and given.get(_ZERO) == IGNORE:
            condition = None
        pair = 0 if condition == NO_OBJECT else condition, found.get(one.operation.index)
        if pair != (None, None):
            pairs[one.operation.index] = pair
    used = {version for pair in pairs.values() for version in pair if version is not None}
    numbers = [version for version in used if isinstance(version, int)]
    may_be_hashes = max(numbers, default=0) >= _COUNTERS and given.get(_LARGE) in (None, IGNORE)
    are_counters = len(numbers) == len(used) and not may_be_hashes
    spelled: dict[Version, Version] = {one: one if are_counters else str(one) for one in used}
    for index, (condition, answer) in pairs.items():
        counts_apart = are_counters and given.get(_OLD) == IGNORE
        versions[index] = Versions(spelled.get(condition), spelled.get(answer), counts_apart)
    if are_counters and not _count_alike(noted):
        doubtful[_OLD].update(index for index, (condition, _) in pairs.items() if condition)
    return are_chosen


def _count_alike(noted: Sequence[_Noted]) -> bool:
    """Whether a condition of a key is its latest version, or its answers count only its writes.

    Otherwise the answers may count the writes of all keys, and equal a condition by chance.
    """
    latest: Version = None
    writes = 0
    is_own_count = True
    for one in noted:
        if one.operation.outcome is not Outcome.OK:
            continue
        if latest and _condition(one) == latest:
            return True
        latest = one.found
        writes += not one.is_read
        if isinstance(latest, int) and latest > writes:
            is_own_count = False
    return is_own_count


def _doubts_of_hashes(history: History) -> Iterator[Doubt]:
    """The reading in which large numbers are counters, such as timestamps."""
    keys: dict[Value, dict[int, Versions]] = {}
    for op in history.operations:
        if op.index in history.versions:
            keys.setdefault(op.call.key, {})[op.index] = history.versions[op.index]
    counted: dict[int, Versions] = {}
    for some in keys.values():
        used = {one for both in some.values() for one in (both.expected, both.found)} - {None}
        if all(isinstance(one, str) and isinstance(_plain(one), int) for one in used):
            for index, both in some.items():
                counted[index] = Versions(_plain(both.expected), _plain(both.found))
    if counted:
        yield Doubt(
            "the large versions are hashes, which have no order",
            f"If they grow with each change, pass {option({_LARGE: 'version'})}.",
            replace(history, versions={**history.versions, **counted}),
            confirmed_by={_LARGE: IGNORE},
        )


def _are_confirmed(answers: Sequence[_Noted], times: Counter[Value]) -> bool:
    """Whether versions and values belong together, and reads repeat the answers to writes."""
    pairs = {(one.found, one.value) for one in answers}
    counts = Counter(value for _, value in pairs)
    has_too_many = any(counts[value] > max(1, times[value]) for value in counts)
    if has_too_many or counts[None] > 1 or len(dict(pairs)) < len(pairs):
        return False
    writes = [(one.found, one.value) for one in answers if not one.is_read]
    answered = Counter(value for _, value in writes)
    reads = {(one.found, one.value) for one in answers if one.is_read}
    compared = {(found, value) for found, value in reads if answered[value] >= max(1, times[value])}
    return not writes or (compared <= {*writes} and any(times[value] == 1 for _, value in compared))


def _replaces_object(noted: Sequence[_Noted]) -> bool:
    """Whether a write on the condition 0 succeeded after another write had ended."""
    done = [one for one in noted if not one.is_read and one.operation.outcome is Outcome.OK]
    first = min((one.operation.end or 0 for one in done), default=0)
    return any(_condition(one) == 0 and one.operation.start > first for one in done)


def _doubts(
    keys: Sequence[Sequence[_Noted]], doubtful: _Doubtful, history: History
) -> Iterator[Doubt]:
    if doubtful:
        conditions = doubtful.get(_SENT, set()) | doubtful.get(_ZERO, set())
        certain = {
            index: Versions(
                None if index in conditions else both.expected,
                None if index in doubtful.get(_FOUND, ()) else both.found,
                counts_apart=both.counts_apart or index in doubtful.get(_OLD, ()),
            )
            for index, both in history.versions.items()
        }
        yield Doubt(
            ", and ".join(_ASSUMED[name][1] for name in doubtful),
            f"If that is wrong, pass {option(dict.fromkeys(doubtful, IGNORE))}.",
            replace(history, versions=certain),
            confirmed_by={name: _ASSUMED[name][0] for name in doubtful},
        )
    for noted in keys:
        versions = {one.found for one in noted} - {one.value for one in noted} - {None}
        swaps = (one.operation.call.value for one in noted if one.operation.call.f == "cas")
        if any(is_pair(pair) and pair[0] in versions for pair in swaps):
            advice = "If it compares versions, record a write with the field `expected_version`."
            yield Doubt("a cas compares values", advice, None, settled_by=("cas-register",))
