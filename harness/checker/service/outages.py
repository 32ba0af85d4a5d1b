"""The check ``outages``: a cluster must not stop serving for long unless a fault explains it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.analysis.lasting_delays import delay_doubt, unless_delayed
from harness.analysis.overload import OVERLOADED, Starvation
from harness.analysis.service import (
    AFTERMATH_NS,
    BY_CHANCE,
    PAUSE_NS,
    Outage,
    Service,
    called_node,
    longest_wait,
    services,
)
from harness.checker.anomalies.results import capitalized
from harness.checker.service.crashes import exits_of
from harness.checker.service.excuses import Excuses
from harness.checker.service.failovers import with_failovers
from harness.core import findings
from harness.core.faults import FaultRecord
from harness.core.operations import OR_PEER, Operation, Outcome
from harness.core.plan import Plan
from harness.core.protocols import Evidence, Limits
from harness.core.service_events import Recovery, Repair, events_of, last_of
from harness.core.transactions import TXN
from harness.core.units import FOREVER, MILLISECOND, SECOND, show_ms
from harness.core.values import Value
from harness.core.verdict import (
    IDLE,
    OUTAGES,
    REMARK,
    UNJUDGED,
    Anomaly,
    CheckResult,
    Doubt,
    Sign,
    Verdict,
)
from harness.core.walks import ordinary_faults

NOTABLE_NS = SECOND
"""The verdict does not mention a shorter outage, unless it exceeds the limit."""


class OutageCheck:
    """Judges the outages of a load."""

    name = OUTAGES
    description = "Reads and writes never stop for longer than the limits."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check on a run that has waited for its recovery."""
        plan = evidence.plan
        recovery = last_of(evidence.events, Recovery)
        assert plan and recovery
        operations = [*evidence.history.operations]
        excuses = Excuses.of(evidence)
        outages = Outages(
            plan,
            evidence.faults,
            excuses,
            exit_ns=min((one.ended.at_ns for one in exits_of(evidence)), default=FOREVER),
            repairs=[(one.began_ns, one.tried_ns) for one in events_of(evidence.events, Repair)],
        )
        result = outages.result(services(operations))
        result = outages.with_waits(result, operations, (recovery.since_ns, recovery.until_ns))
        result = with_failovers(result, evidence, excuses, outages.exit_ns)
        result = excuses.unless_damaged(result, plan.spec.max_outage_s)
        is_promised = "max_outage_s" in plan.spec.given
        return unless_delayed(result, delay_doubt(plan, is_promised=is_promised))


@dataclass(frozen=True, slots=True)
class Outages:
    """Compares the outages of a run with their limits.

    Attributes:
        exit_ns: when a server first exited on its own. The check ``crashes`` judges what follows.
        repairs: when servers were being repaired. These times count like those of faults.
    """

    plan: Plan
    faults: Sequence[FaultRecord]
    excuses: Excuses
    exit_ns: int = FOREVER
    repairs: Sequence[tuple[int, int]] = ()

    def result(self, services: Sequence[Service]) -> CheckResult:
        """The result of the check. It names the longest outage even if this is no violation."""
        found = self._outages(services)
        longest = next((outage for outage, _ in found if outage.node is None), None)
        figures: dict[str, Value] = {
            "longest_ms": longest.length_ns // MILLISECOND if longest else 0
        }
        doubts: tuple[Doubt, ...] = ()
        for outage, service in found:
            limit = self._exceeded(outage, self.excuses.starvation)
            if not limit or self.excuses.stuck_during(outage):
                continue
            if self._is_certain(outage, service):
                anomaly = _anomaly(outage, limit)
                return CheckResult(OUTAGES, Verdict.INVALID, anomaly.sentence, (anomaly,), figures)
            if outage.node is None:
                doubts += (_doubt(outage),)
        if doubts:
            reason = doubts[0].sentence.removesuffix(".")
            return CheckResult(OUTAGES, Verdict.UNKNOWN, reason, figures=figures, doubts=doubts[:1])
        for outage, service in found:
            exceeds_if_overload_is_ignored = self._exceeded(outage, Starvation())
            why = self._excuse(outage, service) if exceeds_if_overload_is_ignored else ""
            if why:
                words = f"{outage}, but {why}"
                figures |= {IDLE: True, UNJUDGED: words}
                return CheckResult(OUTAGES, Verdict.VALID, words, figures=figures)
        if not services:
            return CheckResult(OUTAGES, Verdict.VALID, "no read or write", figures={IDLE: True})
        if longest is None or longest.length_ns < NOTABLE_NS:
            words = "the cluster had no outage of a second or more"
            return CheckResult(OUTAGES, Verdict.VALID, words, figures=figures)
        words = f"{longest}{self._circumstances(longest)}"
        figures[REMARK] = f"The longest outage: {words}."
        return CheckResult(OUTAGES, Verdict.VALID, f"within the limits; {words}", figures=figures)

    def _outages(self, services: Sequence[Service]) -> list[tuple[Outage, Service]]:
        """The outages of the whole cluster, then those of single nodes, each the longest first."""
        timeout_ns = round(self.plan.spec.operation_timeout_s * SECOND)
        found = [
            (outage, service)
            for service in services
            for node in (None, *service.equals(self.faults))
            for outage in service.outages(node, timeout_ns)
        ]
        found.sort(key=lambda pair: (pair[0].node is not None, -pair[0].length_ns))
        return found

    def with_waits(
        self, result: CheckResult, operations: Sequence[Operation], recovery_ns: tuple[int, int]
    ) -> CheckResult:
        """Replaces the remark about the longest outage, if a longer one ended after the load.

        The verdict stays, because the check ``liveness`` judges such an outage.
        """
        timeout_ns = round(self.plan.spec.operation_timeout_s * SECOND)
        since, until = longest_wait(operations, recovery_ns, timeout_ns)
        remark = result.figures.get(REMARK, "")
        longest_ms = result.figures.get("longest_ms")
        # The harness itself needs a moment between the load and the final reads.
        least_ns = PAUSE_NS + longest_ms * MILLISECOND if isinstance(longest_ms, int) else FOREVER
        if until - since > least_ns:
            remark = (
                "The longest outage: the cluster did not serve as before for "
                f"{show_ms(until - since)}, from {show_ms(since)} into the run. "
                "It ended after the load."
            )
        return replace(result, figures={**result.figures, REMARK: remark}) if remark else result

    def _calm_parts(self, outage: Outage) -> Iterator[tuple[int, int, bool]]:
        """Yields each part of an outage without a fault: its start, its end, and a flag.

        The flag says whether the part begins just after a fault or a repair. No part extends beyond
        the first exit of a server.
        """
        until = min(outage.until, self.exit_ns)
        healed = -AFTERMATH_NS
        spans = [(began, ended) for began, ended, _ in _spans(self.faults)]
        busy_periods = sorted([*spans, *self.repairs])
        busy_periods.append((FOREVER, FOREVER))  # Yields the part after the last fault.
        for began, ended in busy_periods:
            since = max(outage.since, healed)
            if since < min(began, until):
                yield since, min(began, until), since < healed + AFTERMATH_NS
            healed = max(healed, ended)

    def _exceeded(self, outage: Outage, starvation: Starvation) -> str:
        """The option and the value of the limit that an outage exceeds. Empty if there is none."""
        spec = self.plan.spec
        if not spec.max_outage_s:
            return ""
        for since, until, follows_fault in self._calm_parts(outage):
            limit_s = spec.max_outage_s
            flag = "--max-outage"
            # A fault may give a node another role, so ``liveness`` counts the serving nodes.
            if follows_fault and outage.node:
                continue
            if follows_fault and self.plan.longest_recovery_s > limit_s:
                limit_s = self.plan.longest_recovery_s
                flag = "--recovery-timeout"
            excused_ns = starvation.excused_ns(since, until)
            excused_ns += self.excuses.of_clients_ns(outage, since, until)
            if until - since - excused_ns > limit_s * SECOND:
                return f"{flag} allows {limit_s:g} s"
        return ""

    def _is_certain(self, outage: Outage, service: Service) -> bool:
        """Whether neither conflicts nor a new leader without clients can explain an outage."""
        if any(call.call.f == TXN and call.outcome is Outcome.FAIL for call in outage.calls):
            calls = service.at(outage.node)
            usual_success = len(service.served(calls)) / max(1, len(calls) - len(outage.calls))
            chance_that_all_fail = max(0.0, 1 - usual_success) ** len(outage.calls)
            if chance_that_all_fail > BY_CHANCE:
                return False
        if outage.node is not None:
            return True
        has_called_each_node = {*map(called_node, outage.calls)} >= {*self.plan.called_nodes}
        driver_chooses_node = any((call.node or "").endswith(OR_PEER) for call in outage.calls)
        return has_called_each_node or driver_chooses_node

    def _excuse(self, outage: Outage, service: Service) -> str:
        """Why an outage that exceeds its limit does not count. Empty if it is no sign of a flaw."""
        if stuck := self.excuses.stuck_during(outage):
            return stuck
        if self._is_certain(outage, service) or outage.node is None:
            return f"{OVERLOADED}. Repeat the run on a less busy machine"
        return ""

    def _circumstances(self, outage: Outage) -> str:
        """A sentence that names what an outage overlaps, to append to its text. May be empty.

        It names the first fault, an overload during at least a quarter of it, and stuck clients.
        """
        since = outage.since
        until = outage.until
        spans = _spans(ordinary_faults(self.faults))
        faults = (fault for began, ended, fault in spans if began < until and since < ended)
        overlapped = [f"the {fault.kind} fault {fault.id}" for fault in faults][:1]
        if self.excuses.starvation.excused_ns(since, until) >= outage.length_ns / 4:
            overlapped.append("an overload of this machine")
        if self.excuses.stuck_during(outage) or self.excuses.of_clients_ns(outage, since, until):
            overlapped.append("a time in which the clients were stuck")
        return f". It overlaps {' and '.join(overlapped)}" if overlapped else ""


def _spans(faults: Sequence[FaultRecord]) -> Iterator[tuple[int, int, FaultRecord]]:
    """When each fault may have acted. Even one that failed may have done a part of its work."""
    for fault in sorted(faults, key=lambda fault: fault.asked_ns):
        ended_ns = fault.ended_ns if fault.ended_ns and fault.healed.holds else FOREVER
        yield fault.asked_ns, ended_ns, fault


def _anomaly(outage: Outage, limit: str) -> Anomaly:
    words = str(outage) if outage.node else str(outage).capitalize()
    sentence = f"{words}. Without a fault in force, {limit}."
    commonest_errors = Counter(call.error for call in outage.calls if call.error).most_common(3)
    return Anomaly(
        findings.NO_SERVICE_AT_A_NODE if outage.node else findings.NO_SERVICE,
        sentence,
        steps=(
            *(f"Clients got {count:,} × “{error}”." for error, count in commonest_errors),
            sentence,
        ),
        at_ns=outage.since,
        nodes=(outage.node,) if outage.node else (),
        unserved=outage.kind,
    )


def _doubt(outage: Outage) -> Doubt:
    sentence = (
        f"{capitalized(str(outage))}, but conflicts or a node without clients may explain it."
    )
    return Doubt(Sign.OUTAGE, sentence, "Run again with at least one client for each node.")
