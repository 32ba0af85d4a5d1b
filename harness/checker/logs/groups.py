"""Rules about consumer groups and committed offsets."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import accumulate
from operator import itemgetter
from typing import cast

from harness.analysis.replicas import SETTLED_NS
from harness.checker.logs.facts import Flaw, Log
from harness.checker.logs.polls import LEAST_POLLS
from harness.core import findings
from harness.core.history import logs
from harness.core.operations import Operation, Outcome
from harness.core.units import SECOND, show_ms

ONLY_LATE = f"This is a violation only after {SETTLED_NS // SECOND} s of answered final reads"
ASKED_SHARE = 0.9
"""The final calls must span this share of the time limit. Their pauses take the rest."""


def undelivered(log: Log, promised_s: float | None, doubts: list[str]) -> Iterator[Flaw]:
    """The records that are in the log at the end, and that no member of the group got.

    Members may get a record several times and in any order, as after a rebalance. A group may
    reserve records for a lost member for any time. So only the user's time limit can be violated.
    """
    calls = [it for it in log.deliveries if it[0].call.f == logs.CONSUME]
    owed = log.kept - log.invalid if calls else set()
    in_vain: list[Operation] = []
    for it, _, records in calls:
        before = len(owed)
        owed.difference_update(map(itemgetter(1), records))
        if len(owed) < before or it.outcome is not Outcome.OK:
            in_vain.clear()
        elif it.final:
            in_vain.append(it)
    waited_ns = in_vain[-1].start - in_vain[0].start if in_vain else 0
    if promised_s and _waited(in_vain) and waited_ns >= ASKED_SHARE * promised_s * SECOND:
        for value in sorted(owed, key=log.places.__getitem__):
            proof = log.readers[value], in_vain[0], in_vain[-1]
            yield Flaw(findings.UNDELIVERED_RECORD, log.key, log.places[value], value, proof)
    elif owed:
        doubts.append(
            f"the group did not get {len(owed):,} of the records in {show_ms(waited_ns)} without "
            "an error, but may redeliver them later. To decide this, pass a --recovery-timeout "
            f"above its time for redelivery, and above {SETTLED_NS // SECOND} s"
        )


def wrong_commits(log: Log, doubts: list[str]) -> Iterator[Flaw]:
    """A committed offset may be old until the end, but is never higher than all commits.

    Systems also say with 0 or a negative number that nothing was committed.
    """
    commits = [it for it in log.commits if it.outcome is not Outcome.FAIL]
    starts = [it.start for it in commits]
    highest = [*accumulate((cast(int, it.call.value) for it in commits), max, initial=0)]
    for it in log.commit_reads:
        if _offset(it) > highest[bisect_right(starts, it.end or 0)]:
            yield Flaw(findings.UNCOMMITTED_OFFSET, log.key, _offset(it), None, (it,))
    final = [it for it in log.commit_reads if it.final]
    floor = logs.commit_floor(commits)
    if not floor or any(_offset(it) >= floor[0] for it in final):
        return
    if _waited(final):
        proof = floor[1], final[0], final[-1]
        offset = cast(int, floor[1].call.value)
        yield Flaw(findings.LOST_COMMIT, log.key, offset, None, proof, final[-1].result)
    elif final or (log.commit_reads and log.kept):
        doubts.append(f"the last committed offset was not returned. {ONLY_LATE}")


def _offset(read: Operation) -> int:
    return read.result if isinstance(read.result, int) else -1


def _waited(calls: list[Operation]) -> bool:
    return len(calls) >= LEAST_POLLS and calls[-1].start - calls[0].start >= SETTLED_NS
