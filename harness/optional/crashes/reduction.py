"""Leaves out each crash and disk error that a failure does not need, and makes the others mild."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from copy import copy
from dataclasses import replace

from harness.analysis.reducer import Search
from harness.core.capabilities.crash_states import ASSUMPTIONS, KILL, NAMES, UNSYNCED, CrashState
from harness.core.verdict import LIVENESS
from harness.optional.crashes.cases import LAST_LIFE, Case
from harness.optional.crashes.causes import is_violation, symptom
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import END, READ, STOP, Life, Timeline

MOST_MILDER = 12
"""How many milder states are tried in the place of one that has failed."""


class Reduction:
    """A failure, and trials of its variations.

    A trial branches off just before the life that it changes, so all earlier lives stay the same.

    Attributes:
        last: the last life of the simplest variation that has failed.
    """

    def __init__(
        self,
        servers: Servers,
        last: Timeline,
        attempt: Callable[[Case, Timeline, bool], Awaitable[Timeline]],
    ) -> None:
        """``attempt`` gets a case, a timeline whose logs must stay, and whether to be patient."""
        self.servers, self.last = servers, last
        self._attempt = attempt

    def varied(self, depth: int, life: Life, base: Timeline | None = None) -> Case:
        """The failure with another life at a depth of its lineage."""
        lineage = self.last.lineage()
        later = (timeline.life for timeline in lineage[depth + 1 :])
        return Case(base or lineage[depth - 1], (life, *later))

    async def trial(self, case: Case) -> Timeline:
        """Carries out a case. A new kind of timeout is checked again, in case of slowness."""
        result = await self._attempt(case, self.last, False)
        failure, known = result.failure, self.last.failure
        assert known
        is_timeout = failure and failure.result.checker == LIVENESS and not failure.exited
        if failure and is_timeout and symptom(failure.result) != symptom(known.result):
            return await self._attempt(case, self.last, True)
        return result

    async def passes(self, case: Case) -> bool:
        return not (await self.trial(case)).failure

    async def adopt(self, *cases: Case) -> bool:
        """Continues with the first of these cases that fails. Returns whether there is one."""
        before, search = self.last, Search(self.last, [cases])
        while case := search.next():
            if is_violation(result := await self.trial(case)):
                self.last = search.failure = result
        return self.last is not before

    def depths(self, fits: Callable[[Timeline], object]) -> list[int]:
        """The places of some lives in the lineage. The first life has no crash before it."""
        return [depth for depth, life in enumerate(self.last.lineage()) if depth and fits(life)]

    async def reduce(self, *, syncs: bool) -> None:
        """Removes the error, weakens the crashes from the last on, and then omits the first."""
        for depth in self.depths(lambda timeline: timeline.life.error):
            unharmed = replace(self.last.lineage()[depth].life, error=None)
            if not await self.adopt(self.varied(depth, unharmed)):
                await self.adopt(*self._instead_of_error(depth))
        for depth in reversed(self.depths(lambda timeline: timeline.life.state.kind != KILL)):
            if depth < len(lineage := self.last.lineage()):
                milder = (await self._milder(lineage[depth]))[: MOST_MILDER if syncs else 1]
                await self.adopt(*(self.varied(depth, life) for life in milder))
        lineage = self.last.lineage()
        for depth in self.depths(lambda timeline: not timeline.life.is_plain)[:1]:
            if lineage[depth] is not self.last and not self.servers.are_cluster:
                await self.adopt(*self._without_first(lineage[depth], depth))

    def _instead_of_error(self, depth: int) -> Iterator[Case]:
        """Power losses in its place, as it may only have ended the server, and a milder error."""
        lineage = self.last.lineage()
        hit, life = lineage[depth], lineage[depth].life
        assert life.error
        if (position := hit.failed_position()) is not None:
            unharmed = copy(hit)
            unharmed.life = replace(life, error=None)
            first, *rest = [timeline.life for timeline in lineage[depth + 1 :]] or [LAST_LIFE]
            for variant in 0, 1:  # It undoes everything unsynced, or only data.
                state = CrashState(position, UNSYNCED, "", variant)
                yield Case(unharmed, (replace(first, state=state, is_early=False), *rest))
        if life.error.how == "short-then-full":
            yield self.varied(depth, replace(life, error=replace(life.error, how="short")))

    def _without_first(self, first: Timeline, depth: int) -> Iterator[Case]:
        """Cases in which the first crash is left out, or is the end of a complete life."""
        life, (start, *_), parent = first.life, self.last.lineage(), first.parent
        assert parent
        if life.error:  # A read may show its harm without a crash.
            steps = (*(step for step in life.steps if step != STOP), READ)
            yield Case(parent, (replace(life, steps=steps),))
            return
        second = self.last.lineage()[depth + 1].life
        if not second.is_plain:
            for position in _same_places(first, second.state, parent):
                moved = replace(second, state=second.state._replace(position=position))
                yield self.varied(depth + 1, moved, parent)
        yield self.varied(depth, replace(life, state=CrashState(END), is_early=False), start)

    async def _milder(self, timeline: Timeline) -> list[Life]:
        """The crashes at the same position that assume less, the mildest first."""
        life, parent, kinds, disk = (
            timeline.life,
            timeline.parent,
            [*ASSUMPTIONS],
            self.servers.disk,
        )
        assert parent

        async def harshness(state: CrashState) -> tuple[bool, int, int]:
            # A lost name or truncation takes along the later changes, and these may be the cause.
            is_truncation = state.kind == UNSYNCED and state.variant
            kind, lost = state.kind, 0
            if state.file and (kind == NAMES or is_truncation):
                fates = await disk.fates(parent.node, parent.log, parent.in_log(state), life.synced)
                kind, lost = NAMES, sum(fate != "kept" for fate in fates.values())
            return kind != KILL and not state.file, kinds.index(kind), lost

        position = parent.position_of(life.state)
        states = await self.servers.states(parent, position, position)
        ranks = {state: await harshness(state) for state in (*states, life.state)}
        return [
            replace(life, state=state._replace(position=life.state.position))
            for state in sorted(states, key=lambda state: (ranks[state], state.kind != NAMES))
            if ranks[state] < ranks[life.state]
            if state.kind in (KILL, UNSYNCED, NAMES) or life.state.kind != UNSYNCED
        ]


def _same_places(life: Timeline, state: CrashState, other: Timeline) -> list[int]:
    """The last position of another life that follows the same two operations as a state."""

    def before(timeline: Timeline, position: int) -> list[str]:
        return [change.name for change in timeline.files[max(0, position - 2) : position]]

    place = before(life, life.position_of(state))
    same = [at for at in range(len(other.files) + 1) if before(other, at) == place]
    return same[-1:] or ([END] if state.position == END else [])
