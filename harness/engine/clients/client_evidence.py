"""Keeps the signs that clients were stuck, and applies them to the verdict."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from harness.analysis.service import Outage
from harness.core import findings
from harness.core.clients.client_watch import Blockage, ClientWatch, Stuck
from harness.core.units import SECOND, show_ms
from harness.core.verdict import REMARK, TAKEN_OVER, UNJUDGED, CheckResult, Verdict
from harness.engine.clients.stalls import Scope, Stalls
from harness.engine.journal import Journal

RECENT_S = 3.0
"""Stuck clients give a new sign within this time, plus the time limit of a call."""


@dataclass(slots=True)
class ClientEvidence:
    """What the watch has seen, and what fresh clients have shown. Times are those of the journal.

    Attributes:
        timeout_s: the time limit of a call.
        obstacle: why fresh clients cannot ask. Empty unless they have tried.
        taken_over_ns: when fresh clients replaced the usual ones.
    """

    journal: Journal
    timeout_s: float
    watch: ClientWatch | None = None
    stalls: Stalls = field(init=False)
    obstacle: str = ""
    taken_over_ns: list[int] = field(default_factory=list)
    _refusals: list[tuple[Scope | None, int]] = field(default_factory=list)
    _excused: list[tuple[Scope, int, int]] = field(default_factory=list)
    _printed: set[Stuck] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.stalls = Stalls(self.journal)

    def add_obstacle(self, error: Exception) -> None:
        """Records that the process of fresh clients does not work."""
        self.obstacle = str(error).partition("\n")[0].rstrip(".") or type(error).__name__

    def add_refusal(self, scope: Scope | None) -> None:
        """Records that fresh clients were not served either. None stands for all scopes."""
        self._refusals.append((scope, self.journal.now()))

    def add_take_over(self) -> None:
        """Records that fresh clients have replaced the usual ones."""
        for scope in self.stalls.served_ns:
            self.excuse(scope)
        self.taken_over_ns.append(self.journal.now())
        self.print_news()
        self.journal.note("The system serves only fresh clients, so the run continues with them.")

    def excuse(self, scope: Scope) -> None:
        """Records that only the clients can explain the lack of service until now."""
        wider = (None, Scope(scope.kind, None), scope)
        refused = (at_ns for asked, at_ns in self._refusals if asked in wider)
        excused = (until_ns for earlier, _, until_ns in self._excused if earlier == scope)
        since_ns = max([self.stalls.served_ns[scope], *refused, *excused])
        self._excused.append((scope, since_ns, self.journal.now()))

    def look_stuck(self) -> Blockage | None:
        """A sign that the latest calls got stuck, and not while they waited for an answer."""
        recent = self._blockages(self.journal.now() - (self.timeout_s + RECENT_S) * SECOND)
        return next((blockage for blockage in recent if blockage.how is not Stuck.READS), None)

    def print_news(self) -> None:
        """Prints the first stack of each kind."""
        for blockage in self._telling():
            if blockage.how not in self._printed:
                self._printed.add(blockage.how)
                self.journal.note(_sentence(blockage))

    def excused_ns(self, outage: Outage, since_ns: int, until_ns: int) -> int:
        """For how much of a part of an outage the clients are to blame."""
        return sum(
            max(0, min(until_ns, end_ns) - max(since_ns, start_ns))
            for scope, start_ns, end_ns in self._excused
            if scope == Scope(outage.kind, outage.node)
        )

    def doubt(self, outage: Outage) -> str:
        """A sign that stuck clients explain an outage, unless fresh ones were not served either."""
        if any(outage.since <= at_ns <= outage.until + SECOND for _, at_ns in self._refusals):
            return ""
        signs = (
            str(blockage)
            for blockage in self._blockages(outage.since)
            if blockage.how is not Stuck.READS and self._began_ns(blockage) < outage.until
        )
        return next(signs, "")

    def unless_stuck(self, liveness: CheckResult) -> CheckResult:
        """Withdraws a violation if the clients look stuck, and no fresh ones could ask."""
        # An anomaly has steps if a server has exited.
        is_only_silent = all(
            anomaly.kind == findings.NO_PROGRESS_AFTER_THE_HEAL and not anomaly.steps
            for anomaly in liveness.anomalies
        )
        blockage = self.look_stuck()
        if not (blockage and self.obstacle and is_only_silent):
            return liveness
        words = (
            f"it is unknown whether the system recovered, because {blockage}. "
            f"No fresh client could ask: {self.obstacle}"
        )
        figures = {**liveness.figures, UNJUDGED: words}
        return CheckResult(liveness.checker, Verdict.UNKNOWN, words, figures=figures)

    def with_remark(self, liveness: CheckResult) -> CheckResult:
        """Adds what the verdict should say about the clients, if anything."""
        first_of_kind: dict[Stuck, Blockage] = {}
        for blockage in self._telling():
            first_of_kind.setdefault(blockage.how, blockage)
        stacks = [*map(_sentence, first_of_kind.values())]
        if self.taken_over_ns:
            figures = {**liveness.figures, TAKEN_OVER: self.taken_over_ns[0]}
            liveness = replace(liveness, figures=figures)
        if UNJUDGED in liveness.figures:
            return liveness
        if liveness.verdict is Verdict.INVALID and self.obstacle:
            remark = f"No fresh client could confirm this: {self.obstacle}."
            return replace(liveness, figures={**liveness.figures, REMARK: remark})
        if not (stacks or self._excused or self.taken_over_ns):
            return liveness
        lead = "The client or its driver got stuck"
        if self._excused or self.taken_over_ns:
            lead += ": the system served only fresh clients in a new process"
        if self.taken_over_ns:
            lead += f", which took over {show_ms(self.taken_over_ns[0])} into the run"
        remark = " ".join([f"{lead}.", *stacks])
        return replace(liveness, figures={**liveness.figures, REMARK: remark})

    def _blockages(self, since_ns: float) -> list[Blockage]:
        """The blockages that were seen since a time. The most telling ones are first."""
        seen = self.watch.blockages() if self.watch else ()
        return [one for one in seen if self.journal.since_origin(one.until_ns) >= since_ns]

    def _telling(self) -> list[Blockage]:
        """A waiting thread is usual during a fault, so it counts only in an excused time."""
        telling = [one for one in self._blockages(0) if one.how in (Stuck.LOOP, Stuck.SPINS)]
        if telling or not self._excused:
            return telling
        return [
            blockage
            for blockage in self._blockages(0)
            if any(since <= self._began_ns(blockage) <= until for _, since, until in self._excused)
        ]

    def _began_ns(self, blockage: Blockage) -> int:
        return self.journal.since_origin(blockage.since_ns)


def _sentence(blockage: Blockage) -> str:
    clause = str(blockage)
    return f"{clause[0].upper()}{clause[1:]}."
