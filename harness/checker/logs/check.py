"""Applies all rules about logs to a history.

To pass, a history needs at least one poll that returned a record.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from harness.analysis.service import LEAST_CALLS
from harness.checker.anomalies.losses import Loss
from harness.checker.anomalies.results import SHOWN, counted, result_of
from harness.checker.logs import groups, sends
from harness.checker.logs.explain import explain
from harness.checker.logs.facts import Facts, Flaw, Log
from harness.checker.logs.polls import Polls
from harness.checker.search.limits import Budget, LimitReached
from harness.columns.selections import as_objects, of_form, samples
from harness.core import findings
from harness.core.faults import FaultRecord
from harness.core.history import logs
from harness.core.operations import History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import FOREVER
from harness.core.util.gc_control import gc_disabled
from harness.core.verdict import Anomaly, CheckResult, Verdict

BLOCKED = (
    "A transaction without an answer may still be open, and hold them back. To decide this, make a "
    "run with a --recovery-timeout above the system's time-out for transactions"
)


@dataclass(frozen=True, slots=True)
class LogCheck:
    """Checks logs. ``knows_faults`` is False for a recorded history, which does not list them."""

    knows_faults: bool = True
    name = logs.LOG
    description = "Each acknowledged record has one offset, and consumers get all in order."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. Apart from sorting offsets, its time is linear in the records."""
        with gc_disabled():
            # They outlive the facts, because freeing them in this order is faster than log by log.
            budget, operations = Budget(limits), as_objects(evidence.history.operations)
            try:
                return self._judge(Facts(operations, budget), evidence, budget)
            except LimitReached as reached:
                words = f"gave up after {reached.words}"
                return CheckResult(self.name, Verdict.UNKNOWN, words, limit=reached.words)

    def _judge(self, facts: Facts, evidence: Evidence, budget: Budget) -> CheckResult:
        records = sum(len(it.places) for it in facts.values())
        scope = f"{counted(records, 'record')} of {counted(len(facts), 'log')}"
        doubts: list[str] = []
        faults = evidence.faults if self.knows_faults else None
        found = flaws(facts, faults, evidence.promised_recovery_s, doubts, budget)
        figures = {"records": records, "keys": len(facts)}
        result = result_of(self.name, _explained(found, facts), scope, None, figures)
        operations = evidence.history.operations
        if result.verdict is Verdict.VALID and (why := _doubt(operations, facts, doubts)):
            return result_of(self.name, (), scope, why, figures)
        return result


def flaws(
    facts: Facts,
    faults: Sequence[FaultRecord] | None,
    recovery_s: float | None,
    doubts: list[str],
    budget: Budget,
) -> Iterator[Flaw]:
    """All violations. Adds to ``doubts`` what may be one, or only late."""
    calm_since = None if faults is None else partial(_calm_since, faults)
    for log in facts.values():
        budget.check()
        polls = Polls(facts, log)
        yield from polls.lost.values()
        if recovery_s:
            yield from polls.blocked
        elif polls.blocked:
            doubts.append(BLOCKED)
        if faults is None and not log.final_polls and (stuck := next(polls.left_waiting(), None)):
            words = explain(stuck, log).sentence
            doubts.append(f"a consumer is stuck, unless a fault lasted until the end. {words[:-1]}")
        yield from log.contradictions()
        yield from sends.wrong_records(log)
        yield from sends.reordered_sends(log)
        yield from polls.flaws(calm_since)
        yield from groups.undelivered(log, recovery_s, doubts)
        yield from groups.wrong_commits(log, doubts)
    yield from sends.circular_reads(facts)


def losses(history: History, budget: Budget) -> Iterator[Loss]:
    """The acknowledged sends that each log has lost, in a run that has a loss."""
    facts = Facts(as_objects(history.operations), budget)
    polled = [(log, Polls(facts, log)) for log in facts.values()]
    is_certain = any(polls.lost for _, polls in polled)  # If not, the user's time limit decided.
    for log, polls in polled:
        gone = polls.lost.values() if is_certain else polls.blocked
        lost = [flaw for flaw in gone if flaw.kind == findings.LOST_RECORD]
        senders = (log.senders[it.value] for it in lost)
        if done := tuple(it for it in senders if it.outcome is Outcome.OK):
            yield Loss(len(done), explain(lost[0], log), {}, done)


def _explained(found: Iterator[Flaw], facts: Facts) -> Iterator[Anomaly]:
    """Explains the flaws that a result shows. The others are only counted."""
    counts: Counter[str] = Counter()
    last: dict[str, Anomaly] = {}
    for it in found:
        counts[it.kind] += 1
        if counts[it.kind] <= SHOWN:
            last[it.kind] = explain(it, facts[it.key])
        yield last[it.kind]


def _calm_since(faults: Sequence[FaultRecord], at_ns: int) -> int:
    return max((it.ended_ns or FOREVER for it in faults if it.asked_ns <= at_ns), default=0)


def _doubt(operations: Sequence[Operation], facts: Facts, doubts: list[str]) -> str:
    """Why a history without a violation does not pass. Empty if it does."""
    worked = {it.call.f for it in samples(operations) if it.outcome is Outcome.OK}
    never = of_form(operations, lambda it: it.call.f not in worked)
    failed = [it for it in never if not logs.aborts(it.call)]
    tries = Counter(it.call.f for it in failed)
    lacking = {it.call.f for it in failed if it.error == logs.UNSUPPORTED} & logs.OPTIONAL
    for it in failed:
        if tries[it.call.f] >= LEAST_CALLS and it.call.f not in lacking:
            return f"no {it.call.f} succeeded ({it.error or 'no reason was recorded'})"
    if not any(it.readers for it in facts.values()):
        return "no consumer got a record"
    final = {call.call.f for call in samples(operations) if call.final}
    has_end = bool(final - {logs.CONSUME, logs.COMMITTED})  # A group does not read all again.
    if unread := sum(
        len(it.places) + len(it.unplaced) - len(it.kept if has_end else it.readers)
        for it in facts.values()
    ):
        words = f"no {'final ' * has_end}poll returned {unread:,} of the records"
        return f"{words}. {BLOCKED if BLOCKED in doubts else groups.ONLY_LATE}"
    if not has_end and (dropped := sum(map(_only_in_failed_calls, facts.values()))):
        return f"only calls that failed got {dropped:,} of the records"
    return doubts[0] if doubts else ""


def _only_in_failed_calls(log: Log) -> int:
    """The number of records that no consumer has processed, because its transaction aborted."""
    values = {value for value, it in log.readers.items() if it.outcome is Outcome.FAIL}
    for it, _, records in (*log.polls, *log.deliveries) if values else ():
        if it.outcome is not Outcome.FAIL:
            values.difference_update(value for _, value in records)
    return len(values)
