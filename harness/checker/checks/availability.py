"""Availability: a cluster with a healthy majority of its voters must answer writes and reads.

A cluster that never answers makes no mistake, but is useless. No other check would report it.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from harness.analysis.lasting_delays import unless_delayed
from harness.checker.anomalies.healthy_majority import Window, windows
from harness.checker.anomalies.results import counted, listed, result_of
from harness.checker.checks.catching_up import CatchingUp
from harness.columns.selections import between, of_form
from harness.core import findings
from harness.core.faults import Effect
from harness.core.history.steps import only_reads
from harness.core.operations import MISMATCH, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.transactions import TXN
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.core.verdict import IDLE, Anomaly, CheckResult

ELECTIONS = 10
"""A healthy majority must answer a write within this many times the longest election timeout.

Several elections may be necessary: votes may be split, and a node that was cut off may start an
election first (Ongaro 2014, section 9.3).
"""

LEAST_NS = 2 * SECOND
"""The time limit for an answer is never shorter than this, even if elections are fast."""

LEAST_CALLS = 3
"""A period without answers is a violation only if at least this many writes were sent in it."""

LEAST_TURNS = 10
"""If the node that serves changes this often, changes of the leader cannot explain it."""

_HEALTHY = "it was running and connected to a majority"


class AvailabilityCheck:
    """Reports a healthy majority, or a single node in it, that did not serve for too long.

    The check is only for runs with simulated time. On a busy host, a cluster that gets no processor
    time looks the same as one that does not answer.
    """

    name = "availability"
    description = "A cluster with a healthy and connected majority acknowledges writes."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check, in linear time for each :class:`Window`."""
        bound = max(LEAST_NS, ELECTIONS * evidence.election_ms * MILLISECOND)
        reads = of_form(evidence.history.operations, lambda it: it.call.function.reads)
        writes = of_form(evidence.history.operations, lambda it: it.call.function.changes)
        if TXN in evidence.history.called():
            writes = of_form(writes, lambda it: not only_reads(it.call))
        found: list[Anomaly] = []
        longest = checked = 0
        catching_up = CatchingUp(evidence)
        # After the last write was called, no answer is due.
        last = writes[-1].start if writes else 0
        if any(it.spans(Effect.NO_WRITES) for it in evidence.faults):
            last = max([last, *(it.start for it in reads if not it.final)])
        for window in windows(evidence.faults, evidence.nodes, last):
            if window.until - window.since < bound:
                continue
            checked += 1
            period = _Period(writes, window, bound, catching_up)
            found += [*period.silent_nodes(), *period.refusing_nodes()]
            found += period.nodes_without_reads(reads)
            for since, until in _silences(writes, window):
                longest = max(longest, until - since)
                found += period.no_service(since, until)
        scope = f"{counted(checked, 'period')} of at least {show_ms(bound)} with a healthy majority"
        figures = {"windows": checked, "longest_ms": longest // MILLISECOND, IDLE: not checked}
        return unless_delayed(
            result_of(self.name, found, scope, None, figures), evidence.delay_doubt
        )


@dataclass(frozen=True, slots=True)
class _Period:
    """A window in which answers are due within ``bound`` nanoseconds."""

    writes: Sequence[Operation]
    window: Window
    bound: int
    catching_up: CatchingUp

    def no_service(self, start: int, end: int) -> Iterator[Anomaly]:
        """Finds the violations in a time in which no node answered a write."""
        for since, until in self._standstills(start, end):
            sent = between(self.writes, "start", since, until - self.bound // 2 - 1)
            called = [it for it in sent if it.node in self.window.healthy]
            if len(called) >= LEAST_CALLS:
                nodes = listed(sorted(self.window.healthy))
                sentence = (
                    f"No write was answered for {show_ms(until - since)}, although clients sent "
                    f"{counted(len(called), 'write')} to {nodes}, a healthy majority."
                )
                yield _anomaly(findings.NO_SERVICE, sentence, called[0], until)

    def silent_nodes(self) -> Iterator[Anomaly]:
        """Finds healthy nodes that answered no write for longer than ``bound``."""
        for row in self._failures(self.writes, lambda it: it.outcome is Outcome.INFO):
            yield from self._at_a_node(row, "did not answer", _HEALTHY)

    def refusing_nodes(self) -> Iterator[Anomaly]:
        """Finds healthy nodes that refused all writes for too long while others served.

        A node may refuse if it has no link to the leader, or if only leaders serve in this system.
        So all voters must be linked, and two other nodes must have served in turns.
        """
        if self.window.cut or self.window.healthy != self.window.voters:
            return
        for row in self._failures(self.writes, lambda it: not _is_served(it)):
            refused, others = sum(it.outcome is Outcome.FAIL for it in row), self._served(row)
            in_turns = _turns(others) and others[0].start + self.bound < others[-1].start
            if refused >= LEAST_CALLS and in_turns:
                although = "it was connected to all other nodes and they served"
                yield from self._at_a_node(row, "served none of", although)

    def nodes_without_reads(self, reads: Sequence[Operation]) -> Iterator[Anomaly]:
        """Finds healthy nodes that served no read for too long, for no good reason.

        Good reasons are that the node is catching up, or serves no writes either. Other rules judge
        the writes. If there were no writes, the node must have served in turns with others before,
        because only leaders serve in some systems.
        """
        if self.window.cut:
            return
        for failed in self._failures(reads, lambda it: it.outcome is not Outcome.OK):
            own = [it for it in self._served(failed) if it.node == failed[0].node]
            row = [it for it in failed if own and own[0].start <= it.start <= own[-1].start]
            although = "it served writes"
            written = between(self.writes, "start", failed[0].start, failed[-1].start)
            since = written[-1].start if written else 0
            earlier = between(reads, "start", 0, failed[0].start)
            if len(row) < LEAST_CALLS and _turns([it for it in earlier if _is_served(it)]):
                row = [it for it in failed if it.start > since]
                although = _HEALTHY
            yield from self._at_a_node(row, "served none of", although)

    def _standstills(self, since: int, until: int) -> list[tuple[int, int]]:
        """The parts of a period that exceed ``bound``, and in which no node caught up."""
        if until - since <= self.bound:
            return []
        steps = (it for it in self.catching_up.steps(self.window) if since < it < until)
        return [
            it for it in itertools.pairwise([since, *steps, until]) if it[1] - it[0] > self.bound
        ]

    def _failures(
        self, calls: Sequence[Operation], fails: Callable[[Operation], bool]
    ) -> Iterator[list[Operation]]:
        """Calls that all failed in a row at one healthy node, for longer than ``bound``."""
        during = between(calls, "start", self.window.since, self.window.until - 1)
        if sum(History(during).outcomes()[1:]) < LEAST_CALLS:
            return
        for node in sorted(self.window.healthy):
            for failed, group in itertools.groupby((it for it in during if it.node == node), fails):
                row = list(group)
                if failed and len(row) >= LEAST_CALLS and row[-1].start - row[0].start > self.bound:
                    yield row

    def _at_a_node(self, row: Sequence[Operation], did: str, although: str) -> Iterator[Anomaly]:
        """The violation by calls that failed at one node, unless a node was catching up."""
        if len(row) >= LEAST_CALLS and self._standstills(row[0].start, row[-1].start):
            node, unserved = str(row[0].node), "read" if row[0].call.function.reads else "write"
            calls = f"{counted(len(row), unserved)} in {show_ms(row[-1].start - row[0].start)}"
            sentence = f"{node} {did} {calls}, although {although}."
            anomaly = _anomaly(findings.NO_SERVICE_AT_A_NODE, sentence, row[0], row[-1].start)
            yield replace(anomaly, nodes=(node,), unserved=unserved)

    def _served(self, row: Sequence[Operation]) -> list[Operation]:
        """The writes that were served between the first and the last call of a row."""
        return [
            it
            for it in between(self.writes, "start", row[0].start, row[-1].start)
            if _is_served(it)
        ]


def _anomaly(kind: str, sentence: str, first: Operation, at_ns: int) -> Anomaly:
    return Anomaly(kind, sentence, (first.index,), first.index, (sentence,), at_ns=at_ns)


def _turns(served: Sequence[Operation]) -> bool:
    """Whether several nodes served at the same time."""
    return sum(one.node != other.node for one, other in itertools.pairwise(served)) >= LEAST_TURNS


def _is_served(write: Operation) -> bool:
    """Whether a write got its result. An error with a revision has passed through the log."""
    return write.outcome is Outcome.OK or write.error == MISMATCH or write.position is not None


def _silences(writes: Sequence[Operation], window: Window) -> Iterator[tuple[int, int]]:
    """The (start, end) of each part of a window in which no node answered a write."""
    answers = sorted(
        it.end
        for it in between(writes, "end", window.since, window.until - 1)
        if it.end is not None and _is_served(it)
    )
    return itertools.pairwise([window.since, *answers, window.until])
