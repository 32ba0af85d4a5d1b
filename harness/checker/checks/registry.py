"""All checks by name."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields, replace

from harness.checker.checks.appends import AppendCheck
from harness.checker.checks.availability import AvailabilityCheck
from harness.checker.checks.banks import BankCheck
from harness.checker.checks.counters import CounterCheck
from harness.checker.checks.echoes import EchoCheck
from harness.checker.checks.final_state import with_losses
from harness.checker.checks.linearizability import check, explaining, lost_or_wrong
from harness.checker.checks.locks import LeaseCheck, LockCheck
from harness.checker.checks.queues import QueueCheck
from harness.checker.checks.results import listed
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.sets import SetCheck
from harness.checker.checks.unique_ids import UniqueIdsCheck
from harness.checker.checks.without_quorum import QuorumCheck
from harness.checker.invariants.checks import INVARIANTS
from harness.core.errors import UsageError, unknown
from harness.core.operations import History
from harness.core.protocols import Checker, Evidence, Limits
from harness.core.verdict import LEVELS, LINEARIZABLE, CheckResult, Verdict


@dataclass(frozen=True, slots=True)
class LinearizabilityCheck:
    """Checks whether a history satisfies a consistency level, with the model of the workload.

    ``name`` is the level. ``engine`` selects the search.
    """

    name: str = LINEARIZABLE
    engine: str = "auto"

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The verdict is unknown for a history without operations.

        If there are operations but none succeeded, the verdict of this check is VALID, but the run
        as a whole is reported as inconclusive.

        Raises:
            UsageError: the model is unknown or does not have one of the operations.
        """
        if evidence.model is None:
            return CheckResult(self.name, Verdict.UNKNOWN, "no model was named")
        if not evidence.history.operations:
            words = "nothing to check: the history has no operations"
            return CheckResult(self.name, Verdict.UNKNOWN, words)
        limits = limits.from_now()
        proven = check(
            evidence.history,
            evidence.model,
            limits=limits,
            engine=self.engine,
            promise=self.name,
            always_levels=False,
            orders=False,
        )
        # Without the witness, which is as long as the history and can be computed again.
        result = CheckResult(**{it.name: getattr(proven, it.name) for it in fields(CheckResult)})
        # Each key without a legal order may have a loss, even if its search reached a limit.
        if len(proven.witness) != result.figures["keys"]:
            result = with_losses(result, evidence, explaining(limits))
        return replace(result, strength=None) if lost_or_wrong(result.anomalies) else result


@dataclass(frozen=True, slots=True)
class FinalReadsOnly:
    """Runs another check, ``of``, but ignores all reads except the final ones."""

    of: Checker

    @property
    def name(self) -> str:
        """The name of the check, such as ``set-in-the-end``."""
        return f"{self.of.name}-in-the-end"

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check ``of`` on the history without the reads before the final ones."""
        history = evidence.history
        kept = [it for it in history.operations if it.call.f != "read" or it.final]
        shown = replace(evidence, history=History(kept, history.warnings, history.timed))
        return replace(self.of.check(shown, limits), checker=self.name)


_ALL: tuple[Checker, ...] = (
    *map(LinearizabilityCheck, LEVELS),
    SetCheck(),
    CounterCheck(),
    AppendCheck(),
    QueueCheck(),
    LockCheck(),
    LeaseCheck(),
    BankCheck(),
    UniqueIdsCheck(),
    EchoCheck(),
    FinalReadsOnly(SetCheck()),
    FinalReadsOnly(CounterCheck()),
    QuorumCheck(),
    AvailabilityCheck(),
    RevisionCheck(),
    *INVARIANTS,
)

TRACED = frozenset(checker.name for checker in INVARIANTS)
"""The names of the checks that read the nodes' traces. They need a system that writes traces."""

CHECKERS: Mapping[str, Checker] = {checker.name: checker for checker in _ALL}
"""All checks by name. A workload names the checks for its histories."""


def checks_for_promise(promise: str, names: Iterable[str]) -> tuple[str, ...]:
    """Adapts the checks of a workload to the consistency level that a run promises.

    At levels below linearizability, a node may answer without a majority. So :class:`QuorumCheck`,
    which reports such answers, is left out.

    Raises:
        UsageError: the level is unknown, or one of the checks works only for linearizability.
    """
    if promise not in LEVELS:
        raise unknown("promise", promise, LEVELS)
    held = tuple(promise if name in LEVELS else name for name in names)
    if promise == LINEARIZABLE:
        return held
    held = tuple(name for name in held if name != QuorumCheck.name)
    other = sorted(
        {*held} & CHECKERS.keys() - TRACED - {promise, AvailabilityCheck.name, RevisionCheck.name}
    )
    if other or promise not in held:
        judged = listed(other) or "other checks"
        raise UsageError(
            f"--promise {promise} works only with --workload register or cas-register, because "
            f"this workload is checked by {judged}"
        )
    return held
