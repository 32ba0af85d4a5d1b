"""The entry point of ``pause:threads`` and ``crash:function``."""

from __future__ import annotations

from harness.core.faults import FaultSpec
from harness.core.features import ThreadFaults
from harness.core.protocols import Fault
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.nemesis.faults import read
from harness.optional.threads import causes
from harness.optional.threads.crashes import FunctionCrashFault
from harness.optional.threads.holds import ThreadsFault


class Threads(ThreadFaults):
    """Holds and crashes that the agent carries out."""

    def hold_fault(self, spec: FaultSpec) -> Fault:
        return read(spec, ThreadsFault)

    def crash_fault(self, spec: FaultSpec) -> Fault:
        return read(spec, FunctionCrashFault)

    def only_held_point(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        return causes.only_held_point(record, anomaly)

    def several_held_points(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        return causes.several_held_points(record, anomaly)

    def suspected_points(self, record: RunRecord, anomaly: Anomaly) -> list[str]:
        return causes.suspected_points(record, anomaly)
