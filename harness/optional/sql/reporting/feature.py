"""The entry point through which the reports get the SQL of an anomaly."""

from __future__ import annotations

from functools import partial

from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.sql.reporting.script import Database
from harness.optional.sql.reporting.statements import Ran, what_ran
from harness.reports.sql_proofs import SqlProofs


class Scripts(SqlProofs):
    """Writes scripts with the statements that the run has stored, or else with plain ones."""

    def database(self, anomaly: Anomaly, promise: str, record: RunRecord | None) -> Database:
        ran = Ran()
        if record and record.transcripts:
            bystander = anomaly.played.bystander if anomaly.played else None
            read = partial(what_ran, anomaly, record, bystander)
            ran = record.extras.attempt("SQL of the transactions", read, ran)
        return Database.of(record.plan if record else None, promise, ran)
