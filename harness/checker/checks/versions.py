"""Versions in recorded histories: the revisions, indexes or etags that a store returns with values.

The rules are those that hold for the versions of all known stores:

- One version has one value.
- A version is not older than one that was returned before the call.
- Of the writes that require the same version, only one succeeds.
- A write fails if the version that it requires was replaced before its call
  (:mod:`harness.checker.checks.conditions`).

A deleted object may begin again with its first version. So operations are compared only if there
was no delete between them. A write of the value that is already there may keep the version.

Versions are checked only if the promise is linearizability, and never in the harness's own format.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence, Set
from math import inf
from typing import NamedTuple

from harness.checker.anomalies.results import anomaly, counted, in_key, of_key, result_of
from harness.checker.checks.conditions import ignored_conditions
from harness.checker.checks.revisions import with_highest_before
from harness.columns.selections import by_key
from harness.core import findings
from harness.core.operations import PLAIN_READS, Operation, Outcome, Versions
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

UNCLEAR = "unclear_conditions"
"""The figure with the number of conditions that could not be compared with the answers."""

_WRITES = frozenset({"write", "put", "cas"})


class Seen(NamedTuple):
    """An acknowledged operation with its versions, and the value that it returned or wrote."""

    operation: Operation
    versions: Versions
    value: Value


class VersionCheck:
    """Finds versions that contradict each other or real time, in :attr:`History.versions`."""

    name = "versions"
    description = "The version of an object changes with each new value, and never goes back."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check, in O(n log n) for n operations."""
        versions = evidence.history.versions
        keys = by_key([it for it in evidence.history.operations if it.outcome is not Outcome.FAIL])
        wrong = [item for group in keys.values() for item in _contradictions(group, versions)]
        conditions = [ignored_conditions(group, versions) for group in keys.values()]
        ignored = [anomaly for anomalies, _ in conditions for anomaly in anomalies]
        unclear = sum(count for _, count in conditions)
        figures = {"versions": len(versions), UNCLEAR: unclear}
        scope = f"{counted(len(versions), 'operation')} with a version"
        return result_of(self.name, iter(wrong or ignored), scope, None, figures)


def _contradictions(
    operations: Sequence[Operation], versions: Mapping[int, Versions]
) -> Iterator[Anomaly]:
    """Finds the wrong versions of one key. ``operations`` must be in order of call."""
    writes = [it for it in operations if it.call.f in _WRITES]
    last: dict[Value, float] = {}
    """Value → when its last write ended."""
    for it in writes:
        last[_value(it)] = max(last.get(_value(it), 0), inf if it.end is None else it.end)
    times = Counter(map(_value, writes))
    written = {it.found if it else None for it in (versions.get(it.index) for it in writes)}
    for period in _between_deletes(operations):
        seen = [Seen(it, versions[it.index], _value(it)) for it in period if it.index in versions]
        held: dict[int | str, Seen] = {}
        for one in seen:
            found = one.versions.found
            if found is None or one.value in (None, ""):
                continue
            other = held.setdefault(found, one)
            if other.value != one.value:
                yield _two_values(other, one)
        yield from _old_versions(seen)
        yield from _same_condition(seen, held, times, last, written)


def _value(operation: Operation) -> Value:
    value = operation.result if operation.call.f in PLAIN_READS else operation.call.value
    return value[-1] if operation.call.f == "cas" and isinstance(value, tuple) else value


def _between_deletes(operations: Sequence[Operation]) -> list[list[Operation]]:
    """The acknowledged operations between two deletes each.

    Operations that overlap with a delete are left out.
    """
    deletes = [it for it in operations if it.call.f == "delete"]
    started = [it.start for it in deletes]
    ended = sorted(inf if it.end is None else it.end for it in deletes)
    periods: dict[int, list[Operation]] = {}
    for it in operations:
        if it.end is not None and it.call.f in PLAIN_READS | _WRITES:
            before = bisect_left(ended, it.start)
            if before == bisect_right(started, it.end):
                periods.setdefault(before, []).append(it)
    return list(periods.values())


def _old_versions(seen: Sequence[Seen]) -> Iterator[Anomaly]:
    """Finds versions that are older than one that was returned before the call."""
    numbers = {it.index: its.found for it, its, _ in seen if isinstance(its.found, int)}
    known = [it.operation for it in seen if it.operation.index in numbers]
    for operation, newest in with_highest_before(known, lambda it: numbers[it.index]):
        found = numbers[operation.index]
        if newest is not None and (latest := numbers[newest.index]) > max(found, -1):
            yield anomaly(
                findings.VERSION_WENT_BACK,
                f"{operation.who.capitalize()} received version {found} for {operation.words()}"
                f"{in_key(operation.call.key)}, but version {latest} had been returned before the "
                "call.",
                [newest, operation],
            )


def _same_condition(
    seen: Sequence[Seen],
    held: Mapping[int | str, Seen],
    times: Mapping[Value, int],
    last: Mapping[Value, float],
    written: Set[int | str | None],
) -> Iterator[Anomaly]:
    """Finds writes that succeeded although another one had replaced the version they required.

    ``held`` is the first operation that returned each version. ``times`` is how often each value
    was written, and ``last`` is when its last write ended. ``written`` has the versions of all
    writes, and None if one of them is unknown.
    """
    required: dict[int | str, list[Seen]] = {}
    for it in seen:
        if it.versions.expected is not None:
            required.setdefault(it.versions.expected, []).append(it)
    for version, writes in required.items():
        if version in held:
            before = held[version].value
            changes = [it for it in writes if it.value != before]
        elif version in (0, "0"):  # the object did not exist
            before, changes = None, writes
        else:
            before, changes = None, [it for it in writes if times[it.value] == 1]
        if len(changes) < 2:
            continue
        # An etag may be a hash of the value. Then it returns with the value.
        if (
            isinstance(version, str)
            and version != "0"
            and (
                last.get(before, -1) >= changes[0].operation.start
                if version in held
                else not written.isdisjoint({None, version})
            )
        ):
            continue
        first, *others = changes
        for other in others:
            one, two = first.operation, other.operation
            yield anomaly(
                findings.ONE_VERSION_REPLACED_TWICE,
                f"Processes {one.process} and {two.process} both replaced version {version}"
                f"{of_key(one.call.key)}, with {show(first.value)} and {show(other.value)}.",
                [one, two],
            )


def _two_values(one: Seen, two: Seen) -> Anomaly:
    key = one.operation.call.key
    return anomaly(
        findings.ONE_VERSION_OF_TWO_VALUES,
        f"Two values{of_key(key)} have the version {show(one.versions.found)}: {show(one.value)} "
        f"and {show(two.value)}.",
        [one.operation, two.operation],
    )
