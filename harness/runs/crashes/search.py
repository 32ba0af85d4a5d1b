"""Records a few lives of a server, tries their crash states, and finds why states fail."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from itertools import groupby

from harness.core.causes import NEVER_SYNCS
from harness.core.crash_states import ASSUMPTIONS, KILL, NAMES, UNSYNCED, CrashState
from harness.core.rng import derive
from harness.core.units import SECOND
from harness.core.verdict import CheckResult, Verdict
from harness.engine.recovery import LIVENESS
from harness.runs.crashes.cases import (
    LONG_LIFE,
    Case,
    Group,
    Queue,
    after_crash,
    repetition,
    with_errors,
)
from harness.runs.crashes.causes import UNFINISHED, cause_of, severity, signature
from harness.runs.crashes.description import Outline, described, outline
from harness.runs.crashes.lives import Server
from harness.runs.crashes.timeline import (
    END,
    FIRST_START,
    LISTEN,
    READ,
    START,
    STOP,
    Life,
    Timeline,
)

MOST_MISSING_SYNCS = 3
"""A system that lacks this many syncs was not made for power losses."""
FEWEST_STARTS = 5
"""A suite gives up a search whose time limit allows fewer starts."""
MOST_MILDER = 12
"""How many milder states are tried in the place of one that has failed."""


@dataclass(slots=True)
class Tally:
    """The result of a search so far.

    Attributes:
        states: the cases that were listed. ``tried`` have a verdict, and ``errors`` of these had a
            disk error.
        skipped: the cases that could only repeat a finding.
        undecided: the reasons why cases have no verdict.
        failed: the number of failed cases by their cause.
        obstacle: why no state could be tried.
        only_kills: whether the search has given up power losses.
    """

    states: int = 0
    tried: int = 0
    errors: int = 0
    skipped: int = 0
    undecided: list[str] = field(default_factory=list)
    points: Counter[str] = field(default_factory=Counter)
    failed: Counter[str] = field(default_factory=Counter)
    findings: dict[str, Outline] = field(default_factory=dict)
    obstacle: str = ""
    only_kills: bool = False

    def add(self, other: Tally) -> None:
        self.states, self.tried = self.states + other.states, self.tried + other.tried
        self.errors, self.skipped = self.errors + other.errors, self.skipped + other.skipped
        self.only_kills |= other.only_kills
        self.undecided += other.undecided
        self.points.update(other.points)
        self.failed.update(other.failed)
        for cause, finding in other.findings.items():
            self.keep(cause, finding)

    def is_new(self, cause: str, failure: CheckResult | None) -> bool:
        """A more severe failure replaces a finding, so that a failed start cannot hide a loss."""
        known = self.findings.get(cause)
        return not known or severity(failure) < severity(known.failure)

    def keep(self, cause: str, finding: Outline) -> None:
        if self.is_new(cause, finding.failure):
            self.findings[cause] = finding


class Search:
    """The search on one server. ``share`` is its number, and the number of all searches."""

    def __init__(self, server: Server, first: Timeline, share: tuple[int, int]) -> None:
        self.server, self.recording = server, [first]
        self._rng = derive(server.run.plan.spec.seed, "crash states")
        self._queue = Queue(self._rng, server.run.visits, share)
        self.tally = Tally(points=self._queue.visits)
        self._causes: dict[object, str] = {}
        """The cause of each signature that has failed."""
        self._syncs = True
        self._begin = 0
        """The position at which the recording begins."""

    async def record(self, later: list[tuple[str, ...]], is_late: Callable[[], bool]) -> None:
        """Carries out the lives of the recording, and lists the cases of those that pass.

        A slow server gets only two lives, so that time is left for their states.
        """
        server, first = self.server, self.recording[0]
        self._begin = begin = (await server.carry_out(first, patient=True)).first
        ready = first.ready_position()
        self._syncs = any(change.verb in ("sync", "writeback") for change in first.files[ready:])
        last = first
        for number, steps in enumerate(later):
            if not (last.failure or (number and is_late())):
                life = Life(CrashState(END), steps)
                last = await server.live(last, life, f"recording {number}", patient=True)
                self.recording += [] if last.failure else [last]
        if last.failure and last.failure.result.verdict is Verdict.INVALID:
            if last.parent and await self._passes_again():
                last = await self._without_faults(last) or last
            self._keep(last, await self._describe(last))
        elif last.failure:
            self.tally.obstacle = last.failure.result.reason
        if len(self.recording) > 1 and not self._is_too_slow() and await self._can_return(ready):
            await self._list(first, ready if server.run.plan.spec.settled else begin)
            for recorded in self.recording[1:]:
                await self._list(recorded, 0)

    def _is_too_slow(self) -> bool:
        """Whether a suite's search would take many times its limit, at the cost of other runs."""
        spec, start_s = self.server.run.plan.spec, min(self.server.times_s[START], default=0)
        is_slow = "nemeses" not in spec.given and start_s * FEWEST_STARTS > spec.time_limit_s
        if is_slow:
            self.tally.obstacle = f"each start takes {start_s:.0f} s. Raise --time-limit"
        return is_slow

    async def _can_return(self, ready: int) -> bool:
        """Whether a state that has passed in the recording passes again.

        Otherwise the system remembers later writes, and each state would look like a violation.
        """
        if not await self._passes_again() or len(self.recording[0].files) == ready:
            self.tally.obstacle = (
                "the system keeps data outside its data folder, so it cannot return to an earlier "
                "state. Put all its files into {data} or --data, or pass --nemesis kill"
            )
        return not self.tally.obstacle

    async def _passes_again(self) -> bool:
        case = Case(self.recording[0], (Life(CrashState(END), (START, READ)),))
        return not (await self._try(case, patient=True)).failure

    async def _states(self, timeline: Timeline, since: int, until: int) -> list[CrashState]:
        server, offset = self.server, timeline.offset
        span = offset + since, offset + until
        states = await server.disk.crash_states(server.node, timeline.log, *span)
        return [state._replace(position=state.position - offset) for state in states]

    async def _list(self, recorded: Timeline, since: int) -> None:
        positions = range(since, len(recorded.files) + 1)
        self._queue.points.add(Counter(map(recorded.point, positions)))
        states = await self._states(recorded, since, len(recorded.files))
        crashes = self._crashes(recorded, states, Case(recorded, ()))
        cases = [*crashes, *with_errors(self._rng, recorded, since)]
        for state in states:
            if lives := repetition(self._rng, recorded, state):
                cases.append(
                    (Group(recorded.point(state.position), KILL, "", 1), Case(recorded, lives))
                )
        if recorded.life.steps[: len(LONG_LIFE)] == LONG_LIFE:
            cases = [(group, case) for group, case in cases if group not in self._queue]
        self._add(cases)

    def _crashes(
        self, timeline: Timeline, states: list[CrashState], before: Case
    ) -> Iterator[tuple[Group, Case]]:
        for state in states:
            group = Group(timeline.point(state.position), state.kind, state.file)
            yield group, Case(before.base, (*before.lives, *after_crash(self._rng, state)))

    def _add(self, cases: list[tuple[Group, Case]]) -> None:
        self._queue.add(cases)
        self.tally.states += len(cases)

    async def explore(self, is_over: Callable[[], bool]) -> None:
        """Tries cases until none is left, or the time is over."""
        while self._queue and not (is_over() or self.server.stuck_clients):
            group, case = self._queue.take()
            began_ns = case.base.now()
            await self._visit(group, case)
            self._queue.charge(group, case.base.now() - began_ns)
        self.tally.obstacle = self.server.stuck_clients or self.tally.obstacle

    async def _visit(self, group: Group, case: Case) -> None:
        self.server.has_slow_syncs = False
        last = await self._try(case)
        self.server.has_slow_syncs = True
        lives = last.lineage()[len(case.base.lineage()) :]
        if last.failure:
            self._queue.postpone(group)
            if reason := await self._investigate(case, last):
                self.tally.undecided.append(reason)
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
        same = [place for place in range(len(life.files)) if life.point(place) == group.point]
        if same:
            lives = case.lives[0], *after_crash(self._rng, CrashState(same[-1]))
            self._add([(group._replace(interruptions=2), Case(case.base, lives))])

    async def _list_recovery(self, case: Case, life: Timeline) -> None:
        """Adds the crashes inside a recovery, if it has passed points that are new."""

        def is_new(position: int) -> bool:
            group = Group(life.point(position), KILL, "")
            return group not in self._queue and group.family != FIRST_START

        for new in (
            [*span] for are_new, span in groupby(range(len(life.files)), is_new) if are_new
        ):
            states = await self._states(life, new[0], new[-1] + 1)
            cases = self._crashes(life, states, Case(case.base, case.lives[:1]))
            self._add([(group, more) for group, more in cases if group not in self._queue])
            self._skip_known()

    async def _try(self, case: Case, *, patient: bool = False) -> Timeline:
        """Carries out lives until one fails. Returns the last one."""
        timeline, only_kills = case.base, self.tally.only_kills
        for number, planned in enumerate(case.lives):
            life = planned
            is_known = UNFINISHED in self.tally.findings and timeline.ready_ns is None
            if life.loses_power and (only_kills or is_known):
                life = replace(life, state=CrashState(life.state.position))
            timeline = await self.server.live(timeline, life, f"life {number}", patient=patient)
            if timeline.failure:
                break
        return timeline

    async def _investigate(self, case: Case, last: Timeline) -> str:
        """Counts a failure under its cause. Returns the reason if the case has no verdict."""
        assert last.failure
        if not _is_violation(last):
            return last.failure.result.reason
        seen = signature(last)
        if seen not in self._causes and (plain := await self._without_faults(last)):
            self._causes[seen] = self._keep(plain, outline(plain))
        if (cause := self._causes.get(seen)) is None:
            # The disk keeps only the logs of the latest case, and a failure may not repeat.
            proven = (last, await self._describe(last)) if last.failure.is_certain else None
            mildest, last = await self._mildest(case, last)
            assert last.failure
            if self.tally.is_new(cause := cause_of(last, syncs=self._syncs), last.failure.result):
                last = await self._try(mildest, patient=True)
                if not _is_violation(last) and not proven:
                    last = await self._try(case, patient=True)
                if _is_violation(last):
                    proven = last, await self._describe(last)
                if proven is None:
                    return last.failure.result.reason if last.failure else ""
                cause = self._keep(*proven)
            self._causes[seen] = cause
        self.tally.failed[cause] += 1
        return ""

    async def _without_faults(self, last: Timeline) -> Timeline | None:
        """Makes the steps of all lives in one first life. Returns it if it has wrong data too."""
        if not _has_wrong_data(last) or self._is_overdue():
            return None
        steps: list[tuple[int, str]] = []
        for lived in last.lineage():
            steps = [step for step in steps if step[0] < lived.cut_ns] + lived.steps
        calls = (step for _, step in steps if step not in (START, LISTEN, STOP))
        life, first = Life(CrashState(self._begin), (START, *calls)), self.recording[0]
        await self.server.disk.return_to(first.node, first.log, life.state, ())
        plain = Timeline(life, "without faults", first.node, first.threads)
        plain.origin_ns, plain.offset = first.origin_ns, self._begin + 1
        await self.server.carry_out(plain, patient=True)
        return plain if _has_wrong_data(plain) else None

    async def _mildest(self, case: Case, last: Timeline) -> tuple[Case, Timeline]:
        """Replaces each crash by the one that assumes least and still fails."""
        lived = last.lineage()[len(case.base.lineage()) :]
        milder = [await self._milder(timeline) for timeline in lived]
        case = Case(case.base, tuple(timeline.life for timeline in lived))
        for place in reversed(range(len(lived))):
            for life in milder[place]:
                # A needless error would give the finding its name.
                if self._is_overdue() and not case.lives[place].error:
                    break
                other = Case(case.base, (*case.lives[:place], life, *case.lives[place + 1 :]))
                if _is_violation(result := await self._try(other)):
                    case, last = other, result
                    break
        if len(lived) > 1:
            if (life := case.lives[0]).error:  # A read may show its harm without a crash.
                steps = (*(step for step in life.steps if step != STOP), READ)
                other = Case(case.base, (replace(life, steps=steps),))
            else:  # An orderly restart may do in the place of the first crash.
                life = replace(life, state=CrashState(END))
                other = Case(self.recording[0], (life, *case.lives[1:]))
            if _is_violation(result := await self._try(other)):
                return other, result
        return case, last

    def _is_overdue(self) -> bool:
        """After twice the time limit, a failure is reported without trying milder crashes."""
        return self.recording[0].now() > 2 * self.server.run.plan.spec.time_limit_s * SECOND

    async def _milder(self, timeline: Timeline) -> list[Life]:
        life, parent, kinds = timeline.life, timeline.parent, [*ASSUMPTIONS]
        if life.error or not parent:
            return [replace(life, error=None)]

        def harshness(state: CrashState) -> tuple[bool, int, bool]:
            # A lost truncation takes along the later growth of other files, which may be the cause.
            may_spread = bool(state.kind == UNSYNCED and state.file and state.variant)
            return state.kind != KILL and not state.file, kinds.index(state.kind), may_spread

        position = parent.position_of(life.state)
        states = sorted(await self._states(parent, position, position), key=harshness)
        return [
            replace(life, state=state._replace(position=life.state.position))
            for state in states
            if harshness(state) < harshness(life.state) and state.file not in self.server.spared
            if state.kind in (KILL, UNSYNCED, NAMES) or life.state.kind != UNSYNCED
        ][: MOST_MILDER if self._syncs else 1]

    async def _describe(self, last: Timeline) -> Outline:
        cause = cause_of(last, syncs=self._syncs)
        return await described(self.server, last, cause) if last.parent else outline(last)

    def _keep(self, last: Timeline, finding: Outline) -> str:
        """Keeps a finding, and steers around its cause, so that it hides no other one."""
        self.tally.keep(cause := cause_of(last, syncs=self._syncs), finding)
        missing = sum(bool(known.unsynced) for known in self.tally.findings.values())
        self.tally.only_kills |= cause == NEVER_SYNCS or missing >= MOST_MISSING_SYNCS
        self.server.spared = {*self.server.spared, *finding.unsynced}
        self._skip_known()
        return cause

    def _skip_known(self) -> None:
        def is_known(group: Group, case: Case) -> bool:
            if UNFINISHED in self.tally.findings and group.family == FIRST_START:
                return True
            life = case.lives[-2]
            is_spared = self.tally.only_kills or group.file in self.server.spared
            return is_spared and life.loses_power and not case.lives[0].error

        before = len(self._queue)
        self._queue.remove(is_known)
        self.tally.skipped += before - len(self._queue)


def _has_wrong_data(timeline: Timeline) -> bool:
    failure = timeline.failure
    return bool(failure and failure.result.checker != LIVENESS and _is_violation(timeline))


def _is_violation(timeline: Timeline) -> bool:
    """Data that is missing counts too, until a patient life has waited for it."""
    if not timeline.failure:
        return False
    result, is_certain = timeline.failure
    return result.verdict is Verdict.INVALID or not (is_certain or result.checker == LIVENESS)
