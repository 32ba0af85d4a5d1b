"""Finds the refused ``cas`` calls that prove another value, although their errors do not say so."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import accumulate

from harness.core.history.columns import FOREVER, by_key, of_form
from harness.core.operations import MISMATCH, Operation, Outcome, written
from harness.core.values import Value
from harness.histories.guesses.versions import Noted
from harness.histories.names import is_pair, usual_name
from harness.histories.reading import Assumption, Reading
from harness.histories.reasons import Reason, reason_of


def outdated_versions(reading: Reading, noted: Noted) -> Iterator[Assumption]:
    """Judges errors like ``BadVersion``, where the version cannot have changed without the value.

    Many clients read the value, compare it, and write on the condition that the version is still
    the same. Calls with a recorded version are left to the check of versions.
    """
    operations = reading.history.operations
    refused = {operation.index for operation in of_form(operations, _has_wrong_version)}
    if not refused:
        return
    refused -= {
        index for index, (sent, _, wanted) in noted.items() if (sent, wanted) != (None, None)
    }
    certain = {
        index for calls in by_key(operations).values() for index in _undisturbed(calls, refused)
    }
    reading.change(
        operations=[
            replace(operation, error=MISMATCH) if operation.index in certain else operation
            for operation in operations
        ]
    )
    yield Assumption("outdated-versions")


def _has_wrong_version(operation: Operation) -> bool:
    is_swap = usual_name(operation.call.f) == "cas" and is_pair(operation.call.value)
    is_refused = is_swap and operation.outcome is Outcome.FAIL
    return is_refused and reason_of(operation.error) is Reason.VERSION


def _undisturbed(calls: Sequence[Operation], refused: set[int]) -> Iterator[int]:
    """The refused calls on one key that overlap no change, and expect a value written only once."""
    changes = [call for call in calls if usual_name(call.call.f) != "read"]
    writes: defaultdict[Value, list[Operation]] = defaultdict(list)
    for change in changes:
        if change.outcome is not Outcome.FAIL:
            writes[written(change)].append(change)
    starts = [change.start for change in changes]
    # An unanswered change matters later only if it writes the expected value.
    ends = [-FOREVER, *accumulate((change.end or change.start for change in changes), max)]
    for place, change in enumerate(changes):
        if change.index not in refused or not is_pair(change.call.value):
            continue
        end = change.end or change.start
        alone = ends[place] < change.start and bisect_right(starts, end) == place + 1
        earlier = [write for write in writes[change.call.value[0]][:2] if write.start <= end]
        if alone and len(earlier) < 2 and all(write.end is not None for write in earlier):
            yield change.index
