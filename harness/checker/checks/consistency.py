"""The check of a consistency level, together with the losses that the final reads show."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.checker.checks.linearizability import When, check, explaining, lost_or_wrong
from harness.core.isolation import describe_level
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import (
    AT_LEAST_ONCE,
    EVENTUAL,
    LINEARIZABLE,
    READ_AFTER_WRITE,
    Anomaly,
    CheckResult,
    Verdict,
    plain_result,
)


@dataclass(frozen=True, slots=True)
class LinearizabilityCheck:
    """Checks whether a history satisfies a consistency level, with the model of the workload.

    ``name`` is the level. ``engine`` selects the search. ``levels`` says when the check looks for
    weaker levels, and ``explain`` whether it explains violations.
    """

    name: str = LINEARIZABLE
    engine: str = "auto"
    levels: When = "unless lost"
    explain: bool = True

    @property
    def description(self) -> str:
        """What the level expects of the system."""
        return describe_level(self.name)

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The verdict is unknown for a history without operations.

        If there are operations but none succeeded, the verdict of this check is VALID, but the run
        as a whole is reported as inconclusive.

        Raises:
            UsageError: the model is unknown or does not have one of the operations.
        """
        if self.name == EVENTUAL:
            from harness.checker.checks.eventual import EventualCheck  # It loads most checks.

            return EventualCheck().check(evidence, limits)
        if self.name == READ_AFTER_WRITE:
            from harness.checker.checks.read_after_write import ReadAfterWriteCheck

            return ReadAfterWriteCheck().check(evidence, limits)
        if self.name == AT_LEAST_ONCE:
            from harness.checker.checks.queues import AtLeastOnceCheck

            return AtLeastOnceCheck().check(evidence, limits)
        if evidence.model is None:
            return CheckResult(self.name, Verdict.UNKNOWN, "no model was named")
        if not evidence.history.operations:
            words = "nothing to check: the history has no operations"
            return CheckResult(self.name, Verdict.UNKNOWN, words)
        limits = limits.from_now()

        def losses(keys: Sequence[Value]) -> Sequence[Anomaly]:
            from harness.checker.checks.final_state import lost  # It loads most checks.

            return lost(evidence, keys, explaining(limits))

        proven = check(
            evidence.history,
            evidence.model,
            limits=limits,
            engine=self.engine,
            promise=self.name,
            levels=self.levels,
            orders=False,
            explain=self.explain,
            losses=losses if self.name == LINEARIZABLE else None,
            on_violation=evidence.on_violation,
        )
        result = plain_result(proven)
        if self.name != LINEARIZABLE and len(proven.witness) != result.figures["keys"]:
            from harness.checker.checks.final_state import with_losses

            result = with_losses(result, evidence, explaining(limits))
        return replace(result, strength=None) if lost_or_wrong(result.anomalies) else result
