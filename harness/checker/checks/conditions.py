"""Writes and deletes that succeeded although the object did not have the version they required.

Conditions and answers may count differently. For example, etcd compares the version of a key, but
also returns the revision of the whole store. So the operations of each key must show that they
count alike.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import accumulate, pairwise
from math import inf
from typing import NamedTuple

from harness.checker.anomalies.results import anomaly, in_key
from harness.checker.anomalies.writes import written_value
from harness.core import findings
from harness.core.operations import PLAIN_READS, Operation, Versions
from harness.core.values import Value
from harness.core.verdict import Anomaly

_ABSENT = (0, "0")
"""The version of an object that does not exist."""
_NONE = Versions()


class _Step(NamedTuple):
    """A change that required a version, and the change right before it with its new version."""

    change: Operation
    wanted: int | str
    before: Operation
    found: int | str | None

    @property
    def wrong(self) -> bool:
        """Whether the condition did not hold. A store may accept a change without an effect."""
        if self.wanted == self.found or written_value(self.before) == written_value(self.change):
            return False
        if self.before.call.f == "delete":
            return self.wanted not in _ABSENT
        return self.found is not None or self.wanted in _ABSENT


def ignored_conditions(
    operations: Sequence[Operation], versions: Mapping[int, Versions]
) -> tuple[list[Anomaly], int]:
    """Finds such changes. ``operations`` are those of one key that were not refused.

    Also returns the number of conditions that do not fit, but may count differently.
    """
    steps = [*_steps(operations, versions)]
    own = [versions.get(it.index, _NONE) for it in operations]
    counts = any(isinstance(one, int) and one for it in own for one in (it.expected, it.found))
    creating = [it for it in steps if it.wrong and it.wanted in _ABSENT]
    replacing = [it for it in steps if it.wrong and it.wanted not in _ABSENT]
    replacing += _replaced(operations, versions)
    replacing = [*{it.change.index: it for it in replacing}.values()]
    alike = _are_copied(operations, versions) and _count_changes(operations, versions)
    # Numbers may be equal by chance, but texts may not.
    alike = alike or (not counts and any(it.wanted == it.found for it in steps))
    alike = alike and not any(it.counts_apart for it in own)
    # In ZooKeeper, an object that exists may have version 0.
    certain = (replacing if alike else []) + ([] if counts else creating)
    return [*map(_anomaly, certain)], len(replacing) + len(creating) - len(certain)


def _steps(operations: Sequence[Operation], versions: Mapping[int, Versions]) -> Iterator[_Step]:
    """The steps of one key whose order is certain, because no change overlaps with them."""
    changes = [it for it in operations if it.call.f not in PLAIN_READS]
    ends = [-inf, *accumulate((inf if it.end is None else it.end for it in changes), max)]
    starts = [*(it.start for it in changes), inf]
    for at, (one, two) in enumerate(pairwise(changes)):
        wanted = versions.get(two.index, _NONE).expected
        if wanted is not None and all(ends[it] < starts[it] for it in range(at, at + 3)):
            yield _Step(two, wanted, one, versions.get(one.index, _NONE).found)


def _are_copied(operations: Sequence[Operation], versions: Mapping[int, Versions]) -> bool:
    """Whether each condition of a key is a version that an earlier call returned."""
    returned: set[int | str | None] = {None, *_ABSENT}
    for it in (versions.get(it.index, _NONE) for it in operations):
        if it.expected not in returned:
            return False
        returned.add(it.found)
    return True


def _count_changes(operations: Sequence[Operation], versions: Mapping[int, Versions]) -> bool:
    """Whether each value of a key was read with at most one version for each of its writes."""
    writes: Counter[Value] = Counter()
    shown: dict[Value, set[int | str]] = {}
    for it in sorted(
        operations, key=lambda it: (it.end or 0) if it.call.f in PLAIN_READS else it.start
    ):
        if it.call.f not in PLAIN_READS:
            writes[written_value(it)] += 1
        elif found := versions.get(it.index, _NONE).found:
            shown.setdefault(it.result, set()).add(found)
            if len(shown[it.result]) > max(1, writes[it.result]):
                return False
    return True


def _anomaly(step: _Step) -> Anomaly:
    change, before = step.change, step.before
    wanted = "that there was no value" if step.wanted in _ABSENT else f"version {step.wanted}"
    version = "" if step.found is None else f" with version {step.found}"
    return anomaly(
        findings.OUTDATED_VERSION_ACCEPTED,
        f"The {change.words()} by {change.who}{in_key(change.call.key)} required {wanted} and "
        f"succeeded, although the {before.words()} had been acknowledged before{version}.",
        [before, change],
    )


def _replaced(operations: Sequence[Operation], versions: Mapping[int, Versions]) -> Iterator[_Step]:
    """The changes of one key that required the version of a value that had been overwritten.

    Unlike :func:`_steps`, this also works among concurrent and unanswered changes.
    """
    last: dict[Value, float] = {}
    """Value → when its last write ended."""
    shown: dict[int | str | None, Operation] = {}
    for it in operations:
        shown[versions.get(it.index, _NONE).found] = it
        if it.call.f not in PLAIN_READS:
            value = written_value(it)
            last[value] = max(last.get(value, 0), inf if it.end is None else it.end)
    if None in last:
        return  # After a delete, the versions may begin again.
    done = [it for it in operations if it.call.f not in PLAIN_READS and it.end is not None]
    # Of each change and all later ones, the one that ended first.
    first = [*accumulate(reversed(done), partial(min, key=lambda it: it.end or 0))][::-1]
    for it in done:
        wanted = versions.get(it.index, _NONE).expected
        if wanted is None or wanted in _ABSENT or wanted not in shown:
            continue
        old = shown[wanted]
        value = old.result if old.call.f in PLAIN_READS else written_value(old)
        since = max(old.end or 0, last.get(value, 0))
        place = bisect_right(done, since, key=lambda one: one.start)
        other = first[place] if place < len(first) else it
        if (other.end or 0) < it.start and written_value(other) != written_value(it):
            yield _Step(it, wanted, other, versions.get(other.index, _NONE).found)
