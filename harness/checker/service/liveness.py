"""The check ``liveness``: what has worked before the faults must work after them.

The cluster must become ready, and then serve reads, writes, each key and each operator's method.
During a walk, it must do what :mod:`harness.nemesis.walk.demands` asks of it.
"""

from __future__ import annotations

from dataclasses import replace

from harness.analysis.exits import Exited
from harness.analysis.failed_starts import failed_start
from harness.analysis.lasting_delays import delay_doubt, unless_delayed
from harness.analysis.overload import OVERLOADED, OVERLOADED_MS, UNFINISHED_NS, unjudged
from harness.checker.service.crashes import exits_of
from harness.checker.service.excuses import Excuses
from harness.checker.service.questions import is_violation, other_design, question
from harness.checker.service.unserved import with_unserved
from harness.columns.selections import of_form
from harness.core import findings
from harness.core.faults import PART_OF, FaultRecord
from harness.core.plan import Plan
from harness.core.protocols import Evidence, Limits
from harness.core.service_events import ClientSigns, FinalReadsEnded, Recovery, last_of
from harness.core.units import FOREVER, MILLISECOND, SECOND, show_ms
from harness.core.values import Value
from harness.core.verdict import (
    LIVENESS,
    REMARK,
    TAKEN_OVER,
    UNJUDGED,
    Anomaly,
    CheckResult,
    Sign,
    Verdict,
)
from harness.core.walks import Unmet, long_name, ordinary_faults, tallies_of, unmet_of

IN_A_LOOP = (
    "The server ran again after a restart. If it exits on purpose and expects a supervisor, "
    "start it in a loop"
)


class LivenessCheck:
    """Judges the recovery of a run, and the calls after it."""

    name = LIVENESS
    description = "Reads, writes and requests that worked before the faults work again after them."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check on a run that has waited for its recovery."""
        recovery = last_of(evidence.events, Recovery)
        excuses = Excuses.of(evidence)
        assert recovery
        if recovery.error:
            result = _not_ready(evidence, recovery, excuses)
        else:
            result = with_unserved(_ready(evidence, recovery), evidence, recovery, excuses)
        unmet = unmet_of(evidence.faults) or _late_failover(evidence, excuses)
        if unmet and UNJUDGED not in result.figures:
            result = _with_unmet_demand(result, unmet, evidence, excuses)
        result = excuses.unless_damaged(result)
        figures = {**result.figures, **_of_overload(evidence, excuses)}
        return _with_clients(replace(result, figures=figures), excuses.clients)


def _ready(evidence: Evidence, recovery: Recovery) -> CheckResult:
    """The result for a cluster that became ready, with a remark if it needed extra patience."""
    assert evidence.plan
    took_ns = recovery.until_ns - recovery.since_ns
    took_ms = round(took_ns / MILLISECOND)
    figures: dict[str, Value] = {"recovery_ms": took_ms}
    healed_ns = max((fault.healing_ns or 0 for fault in evidence.faults), default=0)
    since_last_fault_ns = recovery.until_ns - healed_ns
    is_late = (
        evidence.plan.patience > 1
        and since_last_fault_ns > evidence.plan.spec.recovery_timeout_s * SECOND
    )
    if is_late and took_ns > SECOND:
        figures[REMARK] = (
            f"The cluster was ready only {show_ms(since_last_fault_ns)} after the last fault. To "
            "require a faster recovery, pass --recovery-timeout."
        )
    reason = f"the cluster was ready {took_ms} ms after the load ended"
    return CheckResult(LIVENESS, Verdict.VALID, reason, figures=figures)


def _not_ready(evidence: Evidence, recovery: Recovery, excuses: Excuses) -> CheckResult:
    """The result for a cluster that did not recover. It is a violation unless it has an excuse."""
    not_undone = [fault for fault in evidence.faults if not fault.healed.holds]
    within = f"no recovery within {recovery.limit_s:.0f} s"
    if failed := recovery.failed_start:
        exited = Exited.of(failed)
        anomaly = failed_start(evidence.faults, failed.node, exited, recovery.dead_ns, failed.at_ns)
        reason = f"{within}: {anomaly.sentence}; {anomaly.steps[-1]}"
    else:
        anomaly = _no_progress(evidence, recovery, not_undone)
        if not_undone:
            reason = f"{within} from {_unfinished(not_undone)}"
        else:
            reason = f"{within} after all faults were undone: {recovery.error}"
    if recovery.waited_s:
        words = (
            f"Before this, the walk had waited {recovery.waited_s:.0f} s for the healed cluster."
        )
        anomaly = replace(anomaly, sentence=f"{anomaly.sentence.removesuffix('.')}. {words}")
    anomalies = (replace(anomaly, unserved=recovery.unserved),)
    figures = {"not_undone": tuple(fault.id for fault in not_undone)}
    result = CheckResult(LIVENESS, Verdict.INVALID, reason, anomalies, figures)
    if recovery.obstacle:
        return unjudged(result, f"not serving, but {recovery.obstacle}: {recovery.error}")
    if failed:
        return result
    excuse = excuses.for_silence(recovery.since_ns, recovery.until_ns)
    if not excuse:
        return result
    if recovery.gone and excuse != OVERLOADED:  # No client can explain a server that has exited.
        return result
    return unjudged(result, f"{reason}, but {excuse}")


def _no_progress(evidence: Evidence, recovery: Recovery, left: list[FaultRecord]) -> Anomaly:
    """The violation of a cluster that does not serve, although each server can start.

    ``left`` has the faults that were not undone.
    """
    error = recovery.error
    gone = recovery.gone
    sentence = f"All faults were undone, but the cluster does not serve as before: {error}"
    if left:
        sentence = f"The system did not let the harness undo {_unfinished(left)}"
        if gone or not left[0].refused:
            sentence += f"; {error}"
    anomaly = Anomaly(
        findings.NO_PROGRESS_AFTER_THE_HEAL,
        sentence,
        at_ns=recovery.until_ns,
        steps=(f"{gone.node} had exited.", Exited.of(gone).last_words) if gone else (),
        nodes=recovery.nodes,
    )
    earlier_exits = [
        one.ended for one in exits_of(evidence) if one.ended.at_ns <= recovery.until_ns
    ]
    last_exit = next(
        (one for one in reversed(earlier_exits) if gone and one.node == gone.node), None
    )
    if last_exit is None:
        return anomaly
    exited = Exited.of(last_exit)
    if not exited.has_crashed:
        anomaly = replace(anomaly, sentence=f"{sentence.removesuffix('.')}. {IN_A_LOOP}")
    return exited.known_by(anomaly)


def _unfinished(faults: list[FaultRecord]) -> str:
    first, *others = faults
    more = f" and {' '.join(fault.id for fault in others)}" if others else ""
    return f"{long_name(first)} ({first.healed.words}){more}"


def _late_failover(evidence: Evidence, excuses: Excuses) -> Unmet | None:
    """The first late failover of a walk, unless clients in a new process took over meanwhile."""
    for tally in tallies_of(evidence.faults):
        for node, since_ns, until_ns in tally.late_failovers:
            if not any(since_ns <= at_ns <= until_ns for at_ns in excuses.clients.taken_over_ns):
                took = show_ms(until_ns - since_ns)
                words = f"Without {node}, the other nodes took their first write only after {took}"
                return Unmet(since_ns, until_ns, words, facts="", question=Sign.NO_FAILOVER)
    return None


def _with_unmet_demand(
    healed: CheckResult, unmet: Unmet, evidence: Evidence, excuses: Excuses
) -> CheckResult:
    """Adds the demand at which a walk has ended. ``healed`` is about the heal that followed.

    The demand is a violation, unless it has an excuse or is a question about the system's design.
    In these cases a violation in ``healed`` stays. So does a server that does not start.
    """
    assert evidence.plan
    has_recovered = not healed.anomalies
    if excuse := _excuse_of(unmet, evidence, excuses):
        return unjudged(healed, f"{unmet.words}, but {excuse}") if has_recovered else healed
    if any(anomaly.kind == findings.DOES_NOT_START_AGAIN for anomaly in healed.anomalies):
        return healed
    sentence = _unmet_sentence(unmet, has_recovered=has_recovered)
    sign = Sign(unmet.question) if unmet.question and not unmet.kind else None
    if sign and not is_violation(sign, evidence.plan):
        return _with_question(healed, sign, sentence, unmet, evidence.plan)
    if sign and unmet.nodes:
        sentence = f"{sentence} {other_design(sign, evidence.plan)}".rstrip()
    if sign or unmet.nodes:
        sentence += " If the cluster may need longer, raise --recovery-timeout."
    is_in_fault = sign or not unmet.was_healed
    kind = findings.NO_SERVICE if is_in_fault else findings.NO_PROGRESS_AFTER_THE_HEAL
    anomaly = Anomaly(unmet.kind or kind, sentence, at_ns=unmet.until_ns)
    broken = replace(healed, verdict=Verdict.INVALID, reason=unmet.words, anomalies=(anomaly,))
    is_promised = "max_outage_s" in evidence.plan.spec.given
    judged = unless_delayed(broken, delay_doubt(evidence.plan, is_promised=is_promised))
    return judged if judged.anomalies or has_recovered else healed


def _unmet_sentence(unmet: Unmet, *, has_recovered: bool) -> str:
    """Says what the system did not do. For nodes that took no write, it adds what helped."""
    sentences = [f"{unmet.words}.", unmet.facts]
    if unmet.nodes:
        heal = f"A heal {'repaired' if has_recovered else 'did not repair'} it."
        sentences.append(unmet.remedy or heal)
    return " ".join(filter(None, sentences))


def _with_question(
    healed: CheckResult, sign: Sign, sentence: str, unmet: Unmet, plan: Plan
) -> CheckResult:
    """Adds a question about the design, unless the cluster has not even recovered."""
    if healed.anomalies:
        return healed
    if excuse := delay_doubt(plan, is_promised="max_outage_s" in plan.spec.given):
        return unjudged(healed, f"{unmet.words}, but {excuse}")
    doubts = (question(sign, sentence, plan, has_served=not unmet.nodes), *healed.doubts)
    return replace(healed, verdict=Verdict.UNKNOWN, reason=unmet.words, doubts=doubts)


def _excuse_of(unmet: Unmet, evidence: Evidence, excuses: Excuses) -> str:
    """Why the system may not be to blame for an unmet demand, as a clause. May be empty."""
    for fault in ordinary_faults(evidence.faults):
        overlaps = fault.asked_ns < unmet.until_ns and unmet.since_ns < (fault.ended_ns or FOREVER)
        if overlaps and PART_OF not in fault.resolved:
            return f"{long_name(fault)} was in force too"
    if excuses.starvation.is_mostly_starved(unmet.since_ns, unmet.until_ns):
        return OVERLOADED
    return unmet.doubt


def _of_overload(evidence: Evidence, excuses: Excuses) -> dict[str, Value]:
    """The figures by which other checks know that the final reads did not get their time."""
    starvation = excuses.starvation
    reads = last_of(evidence.events, FinalReadsEnded)
    overloaded_ns = sum(period.until_ns - period.since_ns for period in starvation.periods)
    if reads is None:  # They were interrupted, if they had begun.
        finals = of_form(evidence.history.operations, lambda call: call.final)
        unfinished_ns = finals[0].start if finals else 0
    else:
        is_starved = starvation.is_mostly_starved(reads.since_ns, reads.until_ns)
        unfinished_ns = reads.since_ns if reads.gave_up and is_starved else 0
    figures = {OVERLOADED_MS: overloaded_ns // MILLISECOND, UNFINISHED_NS: unfinished_ns}
    return {name: value for name, value in figures.items() if value}


def _with_clients(result: CheckResult, clients: ClientSigns) -> CheckResult:
    """Adds what the verdict should say about the clients, if anything."""
    figures = dict(result.figures)
    remarks = list[str]()
    if clients.taken_over_ns:
        figures[TAKEN_OVER] = clients.taken_over_ns[0]
    needed_fresh_clients = clients.excuses or clients.taken_over_ns
    if result.anomalies and clients.obstacle:
        remarks = [f"No fresh client could confirm this: {clients.obstacle}."]
    elif UNJUDGED not in figures and (clients.stacks or needed_fresh_clients):
        lead = "The client or its driver got stuck"
        if needed_fresh_clients:
            lead += ": the system served only fresh clients in a new process"
        if clients.taken_over_ns:
            lead += f", which took over {show_ms(clients.taken_over_ns[0])} into the run"
        remarks = [f"{lead}.", *clients.stacks]
    if remarks:
        figures[REMARK] = " ".join([str(figures.get(REMARK, "")), *remarks]).strip()
    return replace(result, figures=figures)
