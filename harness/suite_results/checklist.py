"""How far a suite has got with its checklist, and what each run adds to it.

- Without the harness's disks, or without a promise of synced copies, a kill of all nodes stands
  for their power loss.
- A follower that refuses reads has served if it was part of a bare majority that took a write.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from harness.core import checklist as rows
from harness.core.modes import COPY_PROOF, mode_of_run
from harness.core.run import RunRecord
from harness.core.verdict import REPAIRS, ExitCode
from harness.core.walks import Tally, tallies_of
from harness.suite_results.figures import power_losses_of_search

WITH_OVERWRITES = " with overwrites"
"""After the id of a row, it counts only the runs that overwrite and delete keys."""


@dataclass(frozen=True, slots=True)
class Checklist:
    """The counts of a suite's conclusive runs.

    Attributes:
        allowed: the rows that the runtime, the client and the options allow. Empty unless the suite
            chooses the runs of a cluster.
        assertions: how often the servers have satisfied each of their own goals.
        alarms: the reports of race detectors and sanitizers, if a version up to 0.8.0 counted them.
        needed_budget_s: a budget for the needed rows. 0 if more time is not known to help.
    """

    counts: Mapping[str, int] = field(default_factory=dict)
    allowed: Sequence[str] = ()
    assertions: Mapping[str, int] = field(default_factory=dict)
    alarms: Mapping[str, int] = field(default_factory=dict)
    needed_budget_s: float = 0.0

    @property
    def needed(self) -> list[str]:
        """The rows without which the suite cannot pass."""
        impossible = rows.SKEW if rows.cannot_skew(self.counts) else ""
        return [row for row in rows.needed_rows(self.allowed) if row != impossible]

    @property
    def lacking(self) -> list[str]:
        """The needed rows that no run has reached."""
        return [row for row in self.needed if not self.counts.get(row)]

    @property
    def lacks_files(self) -> bool:
        """Whether the needed power loss was only a kill, which more time would not change."""
        return rows.ALL_LOSE_POWER in self.lacking and bool(self.counts.get(rows.NO_FILES))


def counts_of(record: RunRecord, failed_ns: int | None, *, overwrites: bool) -> Counter[str]:
    """What a run with a verdict has reached. ``failed_ns`` is the time of its first violation.

    A failed start that was repaired does not count for this time.
    """
    assert record.plan
    counts = learnt_in(record)
    for tally in tallies_of(record.faults):
        counts.update(_of_walk(tally, failed_ns))
    counts[rows.ALL_LOSE_POWER] += power_losses_of_search(record)
    for result in record.results:
        if isinstance(repairs := result.figures.get(REPAIRS), int):
            counts[rows.REPAIRED_STARTS] += repairs
    if record.unused_disks:  # A power loss without files was only a kill.
        counts[rows.NO_FILES] = counts.pop(rows.ALL_LOSE_POWER, 0)
        counts[rows.ALL_KILLED] += counts[rows.NO_FILES]
    elif not record.plan.promises.copies:
        counts[rows.ALL_KILLED] += counts[rows.ALL_LOSE_POWER]
    if record.plan.counts_copies and record.copies and record.copies.are_hidden:
        counts[rows.SURVIVED_SHORT] = 1
    if overwrites:
        counts.update({row + WITH_OVERWRITES: counts[row] for row in rows.ROWS})
    if record.plan.counts_copies and record.plan.promises.copies and len(record.plan.nodes) > 1:
        _add_copies(counts, record)
    return +counts  # The plus drops the counts of zero.


def _add_copies(counts: Counter[str], record: RunRecord) -> None:
    """Adds how many writes a run has counted, and how many had too few synced copies."""
    copies = record.copies
    if not copies:
        return
    counts[rows.COUNTED_WRITES] = len(copies.writes)
    counts[rows.SHORT_WRITES] = len(copies.short)
    if mode_of_run(record) is COPY_PROOF and record.ending.exit_code is ExitCode.VALID:
        counts[rows.SURVIVED_SHORT] |= bool(copies.short)
    counts[rows.UNSEEN_COPIES] = int(bool(copies.unseen))


def learnt_in(record: RunRecord) -> Counter[str]:
    """The counts that a run's walks pass on to later ones, even if the run has no verdict."""
    counts: Counter[str] = Counter()
    for tally in tallies_of(record.faults):
        counts.update({rows.LEARNT + name: count for name, count in tally.learnt.items()})
    return counts


def _of_walk(tally: Tally, failed_ns: int | None) -> Counter[str]:
    """The rows that one walk has reached, and its last power loss before a violation."""
    counts = Counter(tally.reached)
    counts[rows.CIRCLE] = int(tally.has_passed_circle)
    if losses_before_failure := [
        row for at_ns, row in tally.power_losses if at_ns <= (failed_ns or 0)
    ]:
        counts[rows.FAILED_IN + losses_before_failure[-1]] = 1
    return counts
