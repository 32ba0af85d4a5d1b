"""Records a few lives of a server, tries their crash states, and finds why states fail."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import count, groupby

from harness.core.capabilities.crash_states import KILL, NAMES, UNSYNCED, CrashState
from harness.core.results.causes import NEVER_SYNCS
from harness.core.results.crash_findings import Diagnosis
from harness.core.results.outcome import MORE_TIME
from harness.core.util.reference_counts import Claims
from harness.core.util.rng import derive
from harness.core.verdict import UNJUDGED, CheckResult, Verdict
from harness.optional.crashes import spans
from harness.optional.crashes.cases import (
    LONG_LIFE,
    Case,
    Group,
    after_crash,
    repetition,
    with_errors,
)
from harness.optional.crashes.causes import (
    cause_of,
    guess,
    is_of_new_node,
    is_violation,
    signature,
    symptom,
)
from harness.optional.crashes.description import Outline, described
from harness.optional.crashes.examination import Examination
from harness.optional.crashes.faultless import without_faults
from harness.optional.crashes.lives import carry_out, live
from harness.optional.crashes.queue import Queue
from harness.optional.crashes.random_names import renamed, templates_of
from harness.optional.crashes.risks import Risks
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.tally import Tally, is_unfinished
from harness.optional.crashes.timeline import (
    END,
    FILL,
    FIRST_START,
    READ,
    START,
    DiskLog,
    Life,
    Timeline,
)

EXAMINATION = "examination"
FEWEST_STARTS = 5
"""A suite gives up a search whose time limit allows fewer starts."""
DATA_OUTSIDE = (
    "the system keeps data outside its data folder, so it cannot return to an earlier state. "
    "Put all its files into {data} or --data, or pass --nemesis kill"
)
NO_CHANGES = (
    "the writes changed no file in the data folder. The system may hold them in memory or in a "
    "buffer. If it stores them elsewhere, put its files into {data} or --data"
)


class Search:
    """The search on one server. ``share`` is its number, and the number of all searches."""

    def __init__(self, servers: Servers, first: Timeline, share: tuple[int, int]) -> None:
        self.servers = servers
        self.recording = [first]
        self._rng = derive(servers.run.plan.spec.seed, "crash states")
        self._queue = Queue(self._rng, servers.run.visits, share)
        self.tally = Tally(
            points=self._queue.visits, remarks=servers.remarks, reports=servers.reports
        )
        self._causes: dict[object, str] = {}
        """The cause of each signature that has failed."""
        self._examined = defaultdict[str, list[Case]](list)
        """The cases whose examination has led to each finding."""
        self._confirmed: set[str] = set()
        """The symptoms that a patient life has shown too."""
        self._repairs: dict[str, bool] = {}
        """The operations that lack a sync, each with whether only a new node has suffered."""
        self._syncs = True
        self.demands: Claims[str] = Claims()
        """Has the victim while a cause is tested. See :class:`harness.runs.deadline.Deadline`."""

    async def record(self, later: list[tuple[str, ...]], is_late: Callable[[], bool]) -> None:
        """Carries out the lives of the recording, and lists the cases of those that pass.

        A slow server gets only two lives, so that time is left for their states.
        """
        servers = self.servers
        first = self.recording[0]
        first_log = await carry_out(servers, first, patient=True)
        servers.first_position = begin = first_log.first
        ready = first.ready_position()
        self._syncs = any(change.verb in ("sync", "writeback") for change in first.files[ready:])
        last = first
        for number, steps in enumerate(later):
            if number and is_late() and FILL in steps:
                servers.remarks.append("There was no time to write until a snapshot or a rotation.")
            elif not (last.failure or (number and is_late())):
                life = Life(CrashState(END), steps)
                last = await live(servers, last, life, f"recording {number}", patient=True)
                if not last.failure:
                    self.recording.append(last)
        lives = last.lineage()
        servers.templates = templates_of(change for life in lives for change in life.files)
        for lived in lives:
            lived.logs[lived.node] = DiskLog(lived.offset, renamed(lived.files, servers.templates))
        if last.failure and last.failure.result.verdict is Verdict.INVALID:
            # With data outside its folder, a server would seem to fail without any fault.
            await self._examine(last, can_restart=not last.parent or await self._passes_again())
        elif last.failure:
            self.tally.obstacle = last.failure.result.reason
        if len(self.recording) > 1 and not self._is_too_slow() and await self._can_return(ready):
            await self._list(first, ready if servers.run.plan.spec.settled else begin)
            for recorded in self.recording[1:]:
                await self._list(recorded, 0)

    def _is_too_slow(self) -> bool:
        """Returns whether starts are too slow for a suite's search, and then sets the obstacle."""
        spec = self.servers.run.plan.spec
        start_s = min(self.servers.times_s[START], default=0)
        is_slow = "nemeses" not in spec.given and start_s * FEWEST_STARTS > spec.time_limit_s
        if is_slow:
            self.tally.obstacle = f"each start takes {start_s:.0f} s. {MORE_TIME}"
        return is_slow

    async def _can_return(self, ready: int) -> bool:
        """Returns whether a state that passed in the recording passes again, or sets an obstacle.

        Otherwise the system remembers later writes, and each state would look like a violation. It
        is an obstacle too if no file operation follows the position ``ready``, at which the load
        began.
        """
        if not await self._passes_again():
            self.tally.obstacle = DATA_OUTSIDE
        elif len(self.recording[0].files) == ready:
            self.tally.obstacle = NO_CHANGES
        return not self.tally.obstacle

    async def _passes_again(self) -> bool:
        case = Case(self.recording[0], (Life(CrashState(END), (START, READ)),))
        return not (await self._try(case, patient=True)).failure

    async def _list(self, recorded: Timeline, since: int) -> None:
        """Queues the crashes, errors and repetitions of a life, from position ``since`` on.

        A long life adds only the groups that the queue has not had yet.
        """
        steps = recorded.life.steps
        end = len(recorded.files)
        points = self._queue.points
        is_long = FILL in steps or steps[: len(LONG_LIFE)] == LONG_LIFE
        parts = [*spans.of_news(recorded, points.occurrences)] if FILL in steps else [(since, end)]
        points.add(Counter(map(recorded.point, range(since, end + 1))))
        states = [state for part in parts for state in await self.servers.states(recorded, *part)]
        crashes = self._crashes(recorded, states, Case(recorded, ()))
        cases = [*crashes, *with_errors(self._rng, recorded, parts)]
        for state in states:
            if lives := repetition(self._rng, recorded, state):
                repeated = Group(recorded.point(state.position), KILL, file="", interruptions=1)
                cases.append((repeated, Case(recorded, lives)))
        if is_long:
            cases = [(group, case) for group, case in cases if group not in self._queue]
        self._add(cases)

    def _crashes(
        self, timeline: Timeline, states: list[CrashState], before: Case
    ) -> Iterator[tuple[Group, Case]]:
        """Yields a case for each state of ``timeline``. Each continues the case ``before``."""
        risks = Risks(timeline)
        for state in states:
            point = timeline.point(state.position)
            group = Group(point, state.kind, state.file, is_urgent=state in risks)
            yield group, Case(before.base, (*before.lives, *after_crash(self._rng, state)))

    def _add(self, cases: list[tuple[Group, Case]]) -> None:
        self._queue.add(cases)
        self.tally.states += len(cases)

    async def explore(self, is_over: Callable[[], bool]) -> None:
        """Tries cases until none is left, or the time is over."""
        while self._queue and not (is_over() or self.servers.stuck_clients):
            group, case = self._next()
            began_ns = case.base.now()
            self.servers.has_slow_syncs = False
            last = await self._try(case)
            self.servers.has_slow_syncs = True
            tried_ns = case.base.now()
            await self._evaluate(group, case, last)
            self._queue.charge(group, tried_ns - began_ns, case.base.now() - tried_ns)
        self.tally.obstacle = self.servers.stuck_clients or self.tally.obstacle

    def _next(self) -> tuple[Group, Case]:
        return self._queue.take()

    async def _evaluate(self, group: Group, case: Case, last: Timeline) -> None:
        """Counts a case that has ended with ``last``.

        A failure is investigated. After a case with two lives that passes, its recovery gets
        crashes too.
        """
        lives = last.lineage()[len(case.base.lineage()) :]
        if last.failure:
            self._queue.postpone(group)
            if result := await self._investigate(case, last):
                self.tally.undecided.append(result)
                return
        elif case.lives[0].error:
            if not any(change.has_failed for change in lives[0].files):
                self.tally.states -= 1  # This time, the server did not make the operation.
                return
        elif len(lives) == 2:
            await self._list_recovery(case, lives[0])
            if group.interruptions:
                self._interrupt_again(group, case, lives[0])
        self.tally.tried += 1
        self.tally.errors += bool(case.lives[0].error)

    def _interrupt_again(self, group: Group, case: Case, life: Timeline) -> None:
        """Adds a second kill at the same point, after which the remains of both are there."""
        same_point = [place for place in range(len(life.files)) if life.point(place) == group.point]
        if same_point:
            lives = case.lives[0], *after_crash(self._rng, CrashState(same_point[-1]))
            self._add([(group._replace(interruptions=2), Case(case.base, lives))])

    async def _list_recovery(self, case: Case, life: Timeline) -> None:
        """Adds the crashes inside a recovery, if it has passed points that are new."""

        def is_new(position: int) -> bool:
            group = Group(life.point(position), KILL, "")
            return group not in self._queue and group.family != FIRST_START

        for are_new, span in groupby(range(len(life.files)), is_new):
            if not are_new:
                continue
            new = [*span]
            states = await self.servers.states(life, new[0], new[-1] + 1)
            cases = self._crashes(life, states, Case(case.base, case.lives[:1]))
            self._add([(group, more) for group, more in cases if group not in self._queue])
            self._skip_known()

    async def _try(
        self, case: Case, kept: Timeline | None = None, patient: bool = False
    ) -> Timeline:
        """Carries out lives until one fails. Returns the last one.

        The disks keep the logs of ``kept``, and reuse the names of all other cases.
        """
        timeline = case.base
        used = {life.log for end in (timeline, kept or timeline) for life in end.lineage()}
        logs = (log for number in count() if (log := f"life {number}") not in used)
        for planned, log in zip(case.lives, logs, strict=False):
            life = self._without_known(timeline, planned)
            life = life if kept else self._before_added_sync(timeline, life)
            timeline = await live(self.servers, timeline, life, log, patient=patient)
            if timeline.failure:
                break
        return timeline

    def _without_known(self, crashed: Timeline, life: Life) -> Life:
        """A life with the repairs of all findings so far, so that these hide no other one."""
        is_unfinished_start = self._has_unfinished and crashed.ready_ns is None
        if life.loses_power and (self.tally.only_kills or is_unfinished_start):
            return replace(life, state=CrashState(life.state.position))
        if not self._repairs:
            return life
        cut_ns = crashed.crash_time(life)
        is_new_node = all((call.end or 0) >= cut_ns for call in crashed.acknowledged())
        known = {name for name, only_new in self._repairs.items() if is_new_node or not only_new}
        return replace(life, synced=life.synced | known)

    @staticmethod
    def _before_added_sync(crashed: Timeline, life: Life) -> Life:
        """Moves a power loss that tears the last write to just before the sync that a repair adds.

        A write can still be torn before that sync. After it, nothing could be lost.
        """
        position = crashed.position_of(life.state)
        kind = life.state.kind
        file = life.state.file
        if not (position and life.loses_power) or kind in (UNSYNCED, NAMES):
            return life
        last = crashed.files[position - 1]
        is_repaired = last.name == f"write {file}" and last.name in life.synced
        return replace(life, is_early=is_repaired and not last.is_mapped)

    @property
    def _has_unfinished(self) -> bool:
        return any(is_unfinished(finding.cause) for finding in self.tally.findings.values())

    async def _investigate(self, case: Case, last: Timeline) -> CheckResult | None:
        """Counts a failure under its cause. Returns the result if the case has no verdict.

        If the examination finds a new repair, the case is tried again with it, to find further
        causes.
        """
        assert last.failure
        is_settled = last.failure.is_certain or UNJUDGED in last.failure.result.figures
        if not (is_violation(last) or is_settled or self.tally.doubtful):
            last = await self._confirm(last)
        if not is_violation(last):
            return last.failure.result if last.failure else None
        key = signature(last)
        repairs_before = dict(self._repairs)
        if key not in self._causes:
            found = await self._examine(last)
            if not isinstance(found, Diagnosis):
                return found
            self._causes[key] = found.label
            self._examined[found.label].append(case)
        self.tally.failed[self._causes[key]] += 1
        if self._repairs == repairs_before:
            return None
        await self._join_repaired(self._causes.pop(key))
        self._causes.clear()  # Whatever fails despite the new repair has another cause.
        again = await self._try(case)
        return await self._investigate(case, again) if is_violation(again) else None

    async def _join_repaired(self, label: str) -> None:
        """Gives a new finding the earlier ones whose failures its repair removes too.

        A disk error or an earlier crash may only have led the server to the missing sync. An
        earlier missing sync loses its repair too, so it shows again if it is a defect of its own.
        """
        findings = self.tally.findings
        failed = self.tally.failed
        for other, cases in [*self._examined.items()]:
            if not self.tally.may_include(label, other):
                continue
            repairs = dict(self._repairs)
            self._repairs.pop(findings[other].cause.repair, None)
            if await self._are_repaired(cases):
                del findings[other], self._examined[other]
                failed[label] += failed.pop(other)
            else:
                self._repairs = repairs

    async def _are_repaired(self, cases: list[Case]) -> bool:
        """Returns whether each case has a power loss, and passes with the present repairs."""
        for case in cases:
            loses_power = any(life.loses_power for life in case.lives)
            if not loses_power or not _has_passed(await self._try(case)):
                return False
        return True

    async def _examine(
        self, failed: Timeline, *, can_restart: bool = True
    ) -> Diagnosis | CheckResult | None:
        """Finds the cause of a failure, keeps it if it is new, and returns it.

        If a patient life has no violation, returns None, or the result of that life if it has no
        verdict.
        """
        self.demands.take(EXAMINATION, (failed.node,))
        try:
            return await self._prove_and_diagnose(failed, can_restart=can_restart)
        finally:
            self.demands.release(EXAMINATION)

    async def _prove_and_diagnose(
        self, failed: Timeline, *, can_restart: bool
    ) -> Diagnosis | CheckResult | None:
        """Confirms an uncertain failure whose symptom is new, and then looks for its cause.

        A confirmed failure is described first, so that it is reported even if the search is
        stopped.
        """
        assert failed.failure
        proof = failed if failed.failure.is_certain else None
        if not proof and (shown := symptom(failed.failure.result)) not in self._confirmed:
            proof = await self._confirm(failed)
            if not is_violation(proof):
                return proof.failure.result if proof.failure else None
            self._confirmed.add(shown)
        # The trials reuse the logs of these lives, and the failure may not repeat.
        fallback = await self._described(proof, self._guess(proof)) if proof else None
        self.tally.unexamined = fallback
        if proof and (known := await self._known_cause(failed)):
            self.tally.unexamined = fallback = await self._described(proof, known)
        found = await self._diagnose(failed, fallback, can_restart=can_restart)
        self.tally.unexamined = None
        return found

    @property
    def _known_syncs(self) -> set[str]:
        findings = self.tally.findings.values()
        found = (name for finding in findings for name in finding.cause.added_syncs)
        return {*self.servers.run.plan.added_syncs, *found}

    async def _known_cause(self, failed: Timeline) -> Diagnosis | None:
        """Returns the cause if a known sync removes the failure, so that it gets no second id."""
        if not (known := self._known_syncs):
            return None
        examination = Examination(self.servers, failed, self._try)
        cause = await examination.known_cause(known)
        return cause and replace(cause, is_of_new_node=is_of_new_node(failed))

    async def _diagnose(
        self, failed: Timeline, fallback: Outline | None, *, can_restart: bool
    ) -> Diagnosis | CheckResult | None:
        """Tries the steps without faults, and then repairs. Keeps and returns the cause.

        ``fallback`` is the failure as it was confirmed earlier. It is kept if only it has a tested
        cause, or if the reduced failure does not repeat.
        """
        first_guess = self._guess(failed).key
        if can_restart and (found := await without_faults(self.servers, self.recording[0], failed)):
            faultless, cause = found
            diagnosis = cause or self._guess(faultless)
            return await self._keep(faultless, replace(diagnosis, guesses=(first_guess,)))
        if not failed.parent:
            return await self._keep(failed, self._guess(failed))
        examination = Examination(self.servers, failed, self._try)
        tested = await examination.diagnose(syncs=self._syncs)
        last = examination.last
        assert last.failure
        if not tested and fallback and fallback.cause.is_tested:
            self.tally.keep(fallback)
            self._learn(fallback.cause)
            return fallback.cause
        if tested and tested.repair and self._known_syncs.isdisjoint(tested.added_syncs):
            tested = await self._known_cause(last) or tested  # Several syncs may remove a failure.
        diagnosis = replace(
            tested or self._guess(last),
            is_of_new_node=is_of_new_node(last),
            guesses=(first_guess, self._guess(last).key),
        )
        if not self.tally.is_new(diagnosis, last.failure.result):
            self._learn(diagnosis)
            return diagnosis
        last = await self._confirm(last)
        if is_violation(last):
            return await self._keep(last, diagnosis if tested else self._guess(last))
        if not fallback:
            return last.failure.result if last.failure else None
        self.tally.keep(fallback)
        return fallback.cause

    async def _confirm(self, last: Timeline) -> Timeline:
        """Repeats the life that has failed, and waits as long as the user allows."""
        assert last.parent
        return await self._try(Case(last.parent, (last.life,)), last, patient=True)

    def _guess(self, last: Timeline) -> Diagnosis:
        return replace(guess(self._cause(last)), is_of_new_node=is_of_new_node(last))

    def _cause(self, last: Timeline) -> str:
        return cause_of(last, syncs=self._syncs)

    async def _keep(self, last: Timeline, diagnosis: Diagnosis) -> Diagnosis:
        self.tally.keep(await self._described(last, diagnosis))
        self._learn(diagnosis)
        return diagnosis

    async def _described(self, last: Timeline, diagnosis: Diagnosis) -> Outline:
        """Returns the outline of a finding.

        Only a missing sync gets the ``detail`` of an exit, as in the entries of 0.7.0.
        """
        outline = await described(self.servers, last, diagnosis)
        if not (diagnosis.repair and last.failure and last.failure.message):
            return outline
        result = last.failure.result
        message = last.failure.message
        anomalies = tuple(replace(anomaly, detail=message) for anomaly in result.anomalies)
        return replace(outline, failure=replace(result, anomalies=anomalies))

    def _learn(self, diagnosis: Diagnosis) -> None:
        """Steers around a cause from now on."""
        self.tally.only_kills |= diagnosis.title == NEVER_SYNCS
        if name := diagnosis.repair:
            self._repairs[name] = diagnosis.is_of_new_node and self._repairs.get(name, True)
        self._skip_known()

    def _skip_known(self) -> None:
        """Removes the queued cases that could only repeat a finding, and counts them as skipped."""
        has_unfinished = self._has_unfinished

        def is_known(group: Group, case: Case) -> bool:
            if has_unfinished and group.family == FIRST_START:
                return True
            life = case.lives[-2] if len(case.lives) > 1 else case.lives[0]
            return self.tally.only_kills and life.loses_power and not case.lives[0].error

        before = len(self._queue)
        self._queue.remove(is_known)
        self.tally.skipped += before - len(self._queue)


def _has_passed(last: Timeline) -> bool:
    """A case proves nothing if its server has not made the operation that was to fail."""
    errors = (life for life in last.lineage() if life.life.error)
    return not last.failure and all(life.failed_position() is not None for life in errors)
