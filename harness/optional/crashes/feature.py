"""The entry point of the search of crash states."""

from __future__ import annotations

from typing import TYPE_CHECKING

from harness.optional.crashes.suspects import suspected_syncs, undone_before_exit
from harness.runs.features import CrashSearch, CrashStates

if TYPE_CHECKING:
    from pathlib import Path

    from harness.core.results.crash_findings import Diagnosis
    from harness.core.run import RunRecord
    from harness.core.verdict import Anomaly
    from harness.engine import PreparedRun
    from harness.engine.journal import Journal


class Crashes(CrashStates):
    """Searches crash states, and names the syncs that a failed live run may lack."""

    def search(self, run: PreparedRun, homes: Path, journal: Journal) -> CrashSearch:
        from harness.optional.crashes.results import StoringRunner  # The suspects need no engine.

        return StoringRunner(run, homes, journal, (0, run.jobs))

    def suspected_syncs(
        self, record: RunRecord, anomaly: Anomaly, *, only_folders: bool = False
    ) -> list[Diagnosis]:
        return suspected_syncs(record, anomaly, only_folders=only_folders)

    def undone_before_exit(self, record: RunRecord, anomaly: Anomaly) -> tuple[str, ...]:
        return undone_before_exit(record, anomaly)
