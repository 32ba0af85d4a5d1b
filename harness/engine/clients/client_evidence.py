"""Keeps the signs that clients were stuck, and what fresh clients have shown."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.core.clients.client_watch import Blockage, ClientWatch, Stuck
from harness.core.service_events import RECENT_S, ClientSigns, Excuse, StuckClient
from harness.core.units import SECOND
from harness.engine.clients.stalls import Scope, Stalls
from harness.engine.journal import Journal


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

    def signs(self) -> ClientSigns:
        """Everything so far, for the checks."""
        first_of_kind: dict[Stuck, Blockage] = {}
        for blockage in self._telling():
            first_of_kind.setdefault(blockage.how, blockage)
        stuck = (
            StuckClient(self._began_ns(one), self.journal.since_origin(one.until_ns), str(one))
            for one in self._blockages(0)
            if one.how is not Stuck.READS
        )
        return ClientSigns(
            stuck=tuple(stuck),
            stacks=tuple(map(_sentence, first_of_kind.values())),
            excuses=tuple(Excuse(*scope, since, until) for scope, since, until in self._excused),
            refused_ns=tuple(at_ns for _, at_ns in self._refusals),
            taken_over_ns=tuple(self.taken_over_ns),
            obstacle=self.obstacle,
        )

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
