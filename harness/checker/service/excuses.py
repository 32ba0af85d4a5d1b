"""What else than the system can explain a lack of service. Such a run is inconclusive."""

from __future__ import annotations

from dataclasses import dataclass

from harness.analysis.overload import OVERLOADED, Starvation, unjudged
from harness.analysis.service import Outage
from harness.core import findings
from harness.core.operations import is_answer
from harness.core.protocols import Evidence
from harness.core.service_events import RECENT_S, ClientSigns, Damage, events_of, last_of
from harness.core.units import SECOND
from harness.core.verdict import Anomaly, CheckResult, Verdict


@dataclass(frozen=True, slots=True)
class Excuses:
    """An overloaded machine, stuck clients, and data that a fault has damaged."""

    evidence: Evidence
    starvation: Starvation
    clients: ClientSigns

    @classmethod
    def of(cls, evidence: Evidence) -> Excuses:
        """Those of a run."""
        clients = last_of(evidence.events, ClientSigns) or ClientSigns()
        return cls(evidence, Starvation.of(evidence.events), clients)

    def for_silence(self, since_ns: int, until_ns: int) -> str:
        """Why servers that run may not have answered in a period, as a clause. May be empty."""
        assert self.evidence.plan
        recent_ns = until_ns - (self.evidence.plan.spec.operation_timeout_s + RECENT_S) * SECOND
        stuck = [blockage for blockage in self.clients.stuck if blockage.until_ns >= recent_ns]
        if stuck and self.clients.obstacle:
            return f"{stuck[0].words}, and no fresh client could ask: {self.clients.obstacle}"
        return OVERLOADED if self.starvation.is_mostly_starved(since_ns, until_ns) else ""

    def of_clients_ns(self, outage: Outage, since_ns: int, until_ns: int) -> int:
        """For how many nanoseconds between these times the clients are to blame for an outage."""
        return sum(
            max(0, min(until_ns, excuse.until_ns) - max(since_ns, excuse.since_ns))
            for excuse in self.clients.excuses
            if (excuse.kind, excuse.node) == (outage.kind, outage.node)
        )

    def stuck_during(self, outage: Outage) -> str:
        """A sign that stuck clients explain an outage, unless fresh ones were not served either."""
        if any(outage.since <= at_ns <= outage.until + SECOND for at_ns in self.clients.refused_ns):
            return ""
        for blockage in self.clients.stuck:
            if outage.since <= blockage.until_ns and blockage.since_ns < outage.until:
                return blockage.words
        return ""

    def unless_damaged(self, result: CheckResult, allowed_s: float = 0) -> CheckResult:
        """Withdraws a violation if a fault had damaged the data of a node that it involves.

        A real server may refuse damaged data, which looks like any other outage. An outage that had
        already lasted ``allowed_s`` before the damage stays a violation.
        """
        if result.verdict is not Verdict.INVALID:
            return result
        anomaly = result.anomalies[0]
        for damage in reversed(events_of(self.evidence.events, Damage)):
            if damage.since_ns > (anomaly.at_ns or 0) + allowed_s * SECOND:
                continue
            for node in damage.nodes:
                if self._is_involved(node, anomaly):
                    words = f"{node} may be refusing data that {damage.fault} has damaged"
                    return unjudged(result, f"{words}, which is allowed: {anomaly.sentence}")
        return result

    def _is_involved(self, node: str, anomaly: Anomaly) -> bool:
        """Whether a node may be the reason for a lack of service."""
        if node in anomaly.nodes or not anomaly.nodes:
            return True
        if anomaly.kind != findings.NO_PROGRESS_AFTER_THE_HEAL:
            return False
        # The named nodes may depend on this one, as standbys depend on their primary.
        calls = reversed(self.evidence.history.operations)
        last = next((call for call in calls if call.node == node), None)
        return last is None or not is_answer(last.outcome, last.error)
