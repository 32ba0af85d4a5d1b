"""The entry point of the rules of Raft."""

from __future__ import annotations

from harness.checker.causes.trace_rules import BrokenRule, TraceRules
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.survey import first_mistake, mistakes


class RaftRules(TraceRules):
    """Replays the traces against the rules."""

    def first_cause(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        breach = first_mistake(record, anomaly)
        return breach.cause() if breach else None

    def broken_rules(self, record: RunRecord) -> list[BrokenRule]:
        return [
            BrokenRule(
                rule=mistake.breach.rule.id,
                cause=mistake.breach.cause(),
                at_ns=mistake.breach.t,
                anomaly=mistake.anomaly,
                leads_to=frozenset(mistake.leads_to),
                is_of_logs=mistake.is_of_logs,
            )
            for mistake in mistakes(record)
        ]
