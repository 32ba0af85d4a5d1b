"""All checks by name."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from harness.checker.anomalies.results import listed
from harness.checker.application.alone import WithSingleClient
from harness.checker.application.eventual_rules import EventualRuleCheck
from harness.checker.application.invariants import InvariantCheck
from harness.checker.application.orders import ModelCheck
from harness.checker.checks.appends import AppendCheck
from harness.checker.checks.availability import AvailabilityCheck
from harness.checker.checks.banks import BankCheck
from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.checks.counters import CounterCheck
from harness.checker.checks.critical_errors import CriticalErrors
from harness.checker.checks.echoes import EchoCheck
from harness.checker.checks.eventual import EventualCheck
from harness.checker.checks.isolation import IsolationCheck, level_of_transactions
from harness.checker.checks.locks import LeaseCheck, LockCheck
from harness.checker.checks.queues import AtLeastOnceCheck, QueueCheck
from harness.checker.checks.read_after_write import ReadAfterWriteCheck
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.sets import SetCheck
from harness.checker.checks.unique_ids import UniqueIdsCheck
from harness.checker.checks.watches import WatchCheck
from harness.checker.checks.without_quorum import QuorumCheck
from harness.checker.logs.check import LogCheck
from harness.checker.raft.invariants.checks import INVARIANTS
from harness.core.errors import UsageError, unknown
from harness.core.isolation import ISOLATION_LEVELS, STRICT_SERIALIZABLE
from harness.core.operations import History
from harness.core.protocols import Checker, Evidence, Limits
from harness.core.verdict import AT_LEAST_ONCE, LEVELS, LINEARIZABLE, OBJECT_PROMISES, CheckResult


@dataclass(frozen=True, slots=True)
class FinalReadsOnly:
    """Runs another check, ``of``, but ignores all reads except the final ones."""

    of: Checker
    description: str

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
    *map(IsolationCheck, ISOLATION_LEVELS),
    ReadAfterWriteCheck(),
    EventualCheck(),
    SetCheck(),
    CounterCheck(),
    AppendCheck(),
    QueueCheck(),
    AtLeastOnceCheck(),
    LogCheck(),
    LockCheck(),
    LeaseCheck(),
    BankCheck(),
    UniqueIdsCheck(),
    EchoCheck(),
    WatchCheck(),
    FinalReadsOnly(SetCheck(), "The final reads have all acknowledged and only added elements."),
    FinalReadsOnly(
        CounterCheck(), "The final reads count all acknowledged and only real additions."
    ),
    QuorumCheck(),
    AvailabilityCheck(),
    RevisionCheck(),
    CriticalErrors(),
    WithSingleClient(InvariantCheck()),
    WithSingleClient(ModelCheck()),
    EventualRuleCheck(),
    *INVARIANTS,
)

TRACED = frozenset(checker.name for checker in INVARIANTS)
"""The names of the checks that read the nodes' traces. They need a system that writes traces."""

CHECKERS: Mapping[str, Checker] = {checker.name: checker for checker in _ALL}
"""All checks by name. A workload names the checks for its histories."""

_GROWING = (SetCheck.name, CounterCheck.name)
"""The checks that the promises without a common order apply in a weaker form."""


def checks_for_promise(promise: str, names: Iterable[str]) -> tuple[str, ...]:
    """Adapts the checks of a workload to the consistency level that a run promises.

    At levels below linearizability, a node may answer without a majority. So :class:`QuorumCheck`,
    which reports such answers, is left out.

    Raises:
        UsageError: the level is unknown, or one of the checks works only for linearizability.
    """
    if promise not in OBJECT_PROMISES and promise not in ISOLATION_LEVELS:
        raise unknown("promise", promise, (*OBJECT_PROMISES, *ISOLATION_LEVELS))
    names = tuple(names)
    if promise != LINEARIZABLE and {
        InvariantCheck.name,
        ModelCheck.name,
        EventualRuleCheck.name,
    } & {*names}:
        raise UsageError("An application is held to its invariants and model. Remove --promise.")
    if any(name in ISOLATION_LEVELS for name in names):
        level = level_of_transactions(promise)
        kept = (it for it in names if it != QuorumCheck.name or level == STRICT_SERIALIZABLE)
        return tuple(level if it in ISOLATION_LEVELS else it for it in kept)
    if promise in ISOLATION_LEVELS:
        raise UsageError(
            f"--promise {promise} is about transactions. Pass --workload list-append, rw-register "
            "or closed-predicate."
        )
    if promise == AT_LEAST_ONCE:
        names = tuple(promise if name == QueueCheck.name else name for name in names)
        if promise not in names:
            raise UsageError(f"--promise {promise} is for queues. Pass --workload queue.")
    replaced = {*OBJECT_PROMISES, *(() if promise in LEVELS else _GROWING)}
    held = tuple(dict.fromkeys(promise if name in replaced else name for name in names))
    if promise == LINEARIZABLE:
        return held
    held = tuple(name for name in held if name != QuorumCheck.name)
    at_any_level = {promise, AvailabilityCheck.name, RevisionCheck.name, CriticalErrors.name}
    other = sorted({*held} & CHECKERS.keys() - TRACED - at_any_level)
    if other or promise not in held:
        judged = listed(other) or "other checks"
        more = "" if promise in LEVELS else "set, counter, "
        raise UsageError(
            f"--promise {promise} works only with --workload {more}register or cas-register, "
            f"because this workload is checked by {judged}"
        )
    return held
