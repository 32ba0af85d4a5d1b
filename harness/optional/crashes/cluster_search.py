"""The search on a cluster: records a tour, and confirms each failure with all nodes.

A server that exits counts only if it also exits after its peers have started. Except in a suite,
the search is inconclusive if it reaches less than half of the points of catch-ups, or tries fewer
than five states with all nodes.

If a kill does harm but no server exits, the cause is a guess.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from copy import copy
from dataclasses import replace
from itertools import pairwise

from harness.analysis.overload import unjudged
from harness.core import findings
from harness.core.capabilities.crash_states import CrashState
from harness.core.points import LONG_CATCH_UP
from harness.core.verdict import CheckResult, Verdict
from harness.optional.crashes import cluster_cases, spans
from harness.optional.crashes.cases import LAST_LIFE, Case, Group
from harness.optional.crashes.causes import guess, is_violation, phase_of, symptom
from harness.optional.crashes.filling import SMALLER_THRESHOLD
from harness.optional.crashes.lives import carry_out
from harness.optional.crashes.risks import Risks
from harness.optional.crashes.search import NO_CHANGES, Search
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import (
    ALONE,
    ASK_ALL,
    JOIN,
    READ,
    WRITE,
    Failure,
    Life,
    Timeline,
)

MOST_FALSE_EXITS = 2
"""After this many exits in a row that its peers have cured, a server is not started alone again."""
SECOND_CRASH_EVERY = 4
"""In one of this many cases with peers, the victim then loses its power. That doubles the time."""
NO_RETURN = (
    "the cluster does not serve its earlier data after all nodes were killed. If it keeps files "
    "outside {data} or --data, move them there. Otherwise pass --nemesis crash"
)


def _last_passed_read_ns(tour: Timeline) -> int:
    """Returns when the last reads that passed began in a tour that has failed later, or else 0.

    Reads have passed if another step follows them, unless that step asks the absent nodes.
    """
    starts_ns = (
        at_ns
        for (at_ns, step), (_, following) in pairwise(tour.steps)
        if step == READ and following != ASK_ALL
    )
    return max(starts_ns, default=0)


class ClusterSearch(Search):
    """The search on one cluster."""

    def __init__(self, servers: Servers, first: Timeline, share: tuple[int, int]) -> None:
        super().__init__(servers, first, share)
        self._has_returned = False
        """Whether the cluster has passed on the files of an earlier moment."""
        self._false_exits = self._with_peers = 0

    async def record(self, later: list[tuple[str, ...]], is_late: Callable[[], bool]) -> None:  # noqa: ARG002
        """Makes the tour, and lists its cases up to the last reads that have passed."""
        tour = self.recording[0]
        await carry_out(self.servers, tour, patient=True)
        views = [*map(tour.of, self.servers.nodes)]
        changes = [change for view in views for change in view.files[view.ready_position() :]]
        self._syncs = any(change.verb in ("sync", "writeback") for change in changes)
        until_ns = tour.ended_ns
        if failure := tour.failure:
            if failure.result.verdict is Verdict.INVALID:
                await self._keep(tour, self._guess(tour))
            else:
                self.tally.obstacle = failure.result.reason
            until_ns = _last_passed_read_ns(tour)
        if self.servers.stale_read and not is_violation(tour):
            await self._keep_stale_read(tour, self.servers.stale_read)
        if not changes:
            self.tally.obstacle = NO_CHANGES
        elif until_ns and not self._is_too_slow():
            await self._list_tour(views, until_ns)

    async def _keep_stale_read(self, tour: Timeline, stale_read: Failure) -> None:
        """Keeps a stale read of the tour as a finding.

        A copy of the tour gets the failure, because the tour itself has continued after that read.
        """
        failed = copy(tour)
        failed.failure = stale_read
        kind = findings.kind_of(stale_read.result.anomalies[0].kind)
        await self._keep(failed, guess(f"{kind} without a fault"))

    async def _list_tour(self, views: list[Timeline], until_ns: int) -> None:
        """Queues the cases of each node as the victim, for crashes up to ``until_ns``."""
        servers = self.servers
        rare = cluster_cases.rare_positions(views)
        has_caught_up = any(step == LONG_CATCH_UP for _, step in views[0].steps)
        if has_caught_up and not cluster_cases.has_sent_snapshot(views):
            servers.remarks.append(
                f"The node that was away longest seems to have needed no snapshot. Usually "
                f"{SMALLER_THRESHOLD} helps."
            )
        actions = servers.actions()
        for view in views:
            positions = range(view.ready_position(), len(view.files) + 1)
            self._queue.points.add(Counter(map(view.point, positions)))
            risks = Risks(view)
            until = view.position_at(until_ns)
            if view.time_of(until) > until_ns:  # A crash comes just before the next operation.
                until -= 1
            for span in spans.of_tour(view, rare[view.node], until):
                for state in await servers.states(view, *span):
                    group = Group(view.point(state.position), state.kind, state.file)
                    if state.position in rare[view.node]:
                        group = group._replace(is_rare=True)
                        self.tally.rare.add(group.point)
                    elif state in risks:
                        group = group._replace(is_urgent=True)
                    self._add([*cluster_cases.cases_of(view, state, group, actions)])

    def _next(self) -> tuple[Group, Case]:
        """Takes the next case, and adds a power loss to some of the cases with peers."""
        group, case = super()._next()
        if group.is_alone:
            self.tally.lone_starts[group.point] += 1
        is_simple_with_peers = not (group.is_alone or group.interruptions) and len(case.lives) == 1
        if is_simple_with_peers:
            self._with_peers += 1
            if self._with_peers % SECOND_CRASH_EVERY == 0:
                return group, Case(case.base, (*case.lives, LAST_LIFE))
        return group, case

    async def _evaluate(self, group: Group, case: Case, last: Timeline) -> None:
        has_passed_with_peers = not (group.is_alone or last.failure)
        self._has_returned |= has_passed_with_peers
        tried_before = self.tally.tried
        await super()._evaluate(group, case, last)
        if group.is_alone:
            self.tally.alone += self.tally.tried - tried_before

    async def _investigate(self, case: Case, last: Timeline) -> CheckResult | None:
        assert last.failure
        if is_violation(last) and not await self._can_return_together(last):
            return unjudged(last.failure.result, NO_RETURN)
        is_first_life_with_peers = last.parent is case.base and not last.life.is_alone
        if last.failure.exited and is_first_life_with_peers:
            case, last = await self._narrowed(case, last)
        return await super()._investigate(case, last)

    async def _narrowed(self, case: Case, last: Timeline) -> tuple[Case, Timeline]:
        """Makes the server that has exited the victim, and leaves out its peers if that suffices.

        A peer was killed too, so its own point may be the cause.
        """
        assert last.failure
        view = case.base
        life = last.life
        first_symptom = symptom(last.failure.result)
        if last.failure.exited != view.node:
            view = view.of(last.failure.exited)
            life = replace(life, state=CrashState(view.position_at(last.cut_ns)))
        lives = [] if self._false_exits else [replace(life, steps=(ALONE,))]
        if view is not case.base:
            lives.append(life)
        for simpler in lives:
            narrower = Case(view, (simpler,))
            again = await self._try(narrower, last)
            if again.failure and symptom(again.failure.result) == first_symptom:
                return narrower, again
        return case, last

    async def _can_return_together(self, kept: Timeline) -> bool:
        """Returns whether the cluster passes on its early files, and else ends the search.

        Without this test, each state would look like a violation. The disks keep the logs of
        ``kept``.
        """
        if not self._has_returned:
            tour = self.recording[0]
            read_ns = next(at_ns for at_ns, step in tour.steps if step == READ)
            life = Life(CrashState(max(0, tour.position_at(read_ns) - 1)), (JOIN, READ))
            again = await self._try(Case(tour, (life,)), kept, patient=True)
            self._has_returned = not again.failure
        if not self._has_returned:
            self.tally.obstacle = NO_RETURN
            self._queue.remove(lambda *_: True)
        return self._has_returned

    async def _without_faults(self, last: Timeline) -> None:
        """The tour has shown that the calls pass without a crash."""

    async def _confirm(self, last: Timeline) -> Timeline:
        """Repeats a failed life with patience. A victim that was alone now starts with its peers.

        Its exit counts only if the peers do not help. If they help ``MOST_FALSE_EXITS`` times in a
        row, the cases without peers are dropped.
        """
        if not (last.life.is_alone and last.parent):
            return await super()._confirm(last)
        life = replace(last.life, steps=(JOIN, WRITE, READ))
        last = await self._try(Case(last.parent, (life,)), last, patient=True)
        self._false_exits = 0 if last.failure else self._false_exits + 1
        if self._false_exits == MOST_FALSE_EXITS:
            before = len(self._queue)
            self._queue.remove(lambda group, _: group.is_alone)
            self.tally.states -= before - len(self._queue)
        return last

    def _cause(self, last: Timeline) -> str:
        """Guesses the cause of a failure, and tells kills apart by how the server exits.

        A catch-up has many steps, so kills during one may hit different bugs. A known symptom gets
        the cause of its finding. A new symptom gets the name of its point too, if its cause is
        taken.
        """
        assert last.failure
        cause = super()._cause(last)
        if not (last.parent and last.failure.exited):
            return cause
        position = last.parent.position_of(last.life.state)
        own_symptom = symptom(last.failure.result)
        of_kill = f"a kill during {phase_of(last.parent, position)}"
        for label, finding in self.tally.findings.items():
            is_alike = finding.failure and symptom(finding.failure) == own_symptom
            if label.startswith(guess(of_kill).title) and is_alike:
                return finding.cause.key.removeprefix(guess("").key)
        if cause == of_kill and guess(cause).title in self.tally.findings:
            return f"{cause}, before “{last.parent.point(position).partition(',')[0]}”"
        return cause
