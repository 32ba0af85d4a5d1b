"""Published bugs that a default run finds in releases that are still in wide use."""

from __future__ import annotations

import re
from dataclasses import dataclass

from harness.checker.transactions.steps import steps_of
from harness.columns.selections import having
from harness.core.isolation import SNAPSHOT_ISOLATION
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.transactions import READ
from harness.core.verdict import Anomaly, Verdict
from harness.optional.sql.variety import GROUPS, WITHOUT, WRITING_READS


@dataclass(frozen=True, slots=True)
class BugOfForm:
    """A bug that needs one form of SQL.

    Attributes:
        cause: its id in :mod:`harness.core.results.causes`.
        variety: the name in ``--sql-variety`` of the form that it needs.
        fixed_in: the first release with the fix, for each branch in which we have tested one.
        last_seen: the newest release in which we have seen it.
    """

    cause: str
    server: str
    harm: str
    variety: str
    url: str
    fixed_in: tuple[tuple[int, int], ...]
    last_seen: tuple[int, int]

    def affects(self, release: str) -> bool:
        """Whether a release, such as ``PostgreSQL 15.18``, may have the bug."""
        if not (found := re.match(rf"{self.server} (\d+)\.(\d+)", release)):
            return False
        major = int(found[1])
        minor = int(found[2])
        is_fixed = any(major == branch and minor >= first for branch, first in self.fixed_in)
        return (major, minor) <= self.last_seen and not is_fixed

    def left_out_of(self, names: tuple[str, ...]) -> tuple[str, ...]:
        """A value of ``--sql-variety`` without the form that the bug needs."""
        others = tuple(name for name in names if name != self.variety)
        has_group = any(name in GROUPS for name in names)
        if self.variety in names and not has_group:
            return others
        if names == ("all",):  # An exclusion alone applies to all forms.
            return (WITHOUT + self.variety,)
        return *others, WITHOUT + self.variety

    def words(self, names: tuple[str, ...]) -> str:
        """Describes the bug, and how to leave it out of a run with this ``--sql-variety``."""
        fixes = " and ".join(f"{branch}.{first}" for branch, first in self.fixed_in)
        return (
            f"A published bug of {self.server}, fixed in {fixes}: {self.harm}. "
            f"To leave out such reads, pass --sql-variety "
            f"{','.join(self.left_out_of(names)) or 'none'}."
        )


UPSERT_READ = BugOfForm(
    causes.UNPROTECTED_UPSERT,
    "PostgreSQL",
    "serializable does not protect a row that was read by INSERT … ON CONFLICT",
    WRITING_READS,
    "https://www.postgresql.org/docs/15/release-15-20.html",
    fixed_in=((15, 20), (17, 12)),
    last_seen=(18, 6),
)


def published(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the release has a published bug, and all anomalies of the run need its form of SQL.

    The bug only lets write skew through, which snapshot isolation allows. Any other anomaly, or one
    without the form, would be another bug, which this cause must not hide.
    """
    release = record.settings.values.get("server", "") if record.settings else ""
    if not (record.plan and anomaly.cycle and UPSERT_READ.affects(release)):
        return None
    for result in record.results:
        if result.verdict is not Verdict.INVALID:
            continue
        levels = result.strength.levels if result.strength else {}
        if levels.get(SNAPSHOT_ISOLATION, Verdict.INVALID) is Verdict.INVALID:
            return None
        if not all(_misses_after_upsert(record, one) for one in result.anomalies):
            return None
    return Cause(UPSERT_READ.cause, evidence=(UPSERT_READ.words(record.plan.spec.sql_variety),))


def _misses_after_upsert(record: RunRecord, anomaly: Anomaly) -> bool:
    """Whether a transaction of the cycle missed a write to a key that it read by an upsert."""
    misses = {(edge.before, edge.key) for edge in anomaly.cycle if edge.kind == "rw"}
    readers = sorted({index for index, _ in misses})
    transcripts = record.transcripts(readers) if record.transcripts else {}
    for reader in having(record.history.operations, "index", [*transcripts]):
        steps = zip(steps_of(reader), transcripts[reader.index].steps, strict=False)
        for (name, key, _), sent in steps:
            is_upsert = any(statement.startswith("INSERT") for statement in sent.statements)
            if name == READ and is_upsert and (reader.index, key) in misses:
                return True
    return False
