"""Leaves out each crash and disk error that a failure does not need, and makes the others mild."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from harness.analysis.reducer import Reducer
from harness.core.capabilities.crash_states import ASSUMPTIONS, KILL, NAMES, UNSYNCED, CrashState
from harness.core.verdict import LIVENESS
from harness.optional.crashes.cases import Case
from harness.optional.crashes.causes import is_violation, symptom
from harness.optional.crashes.proposals import MilderCrash, crash_proposals, varied
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import Life, Timeline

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
        self.servers = servers
        self.last = last
        self._attempt = attempt
        self._milder_lives: dict[tuple[Timeline, int], list[Life]] = {}

    def varied(self, depth: int, life: Life, base: Timeline | None = None) -> Case:
        """The failure with another life at a depth of its lineage."""
        return varied(self.last, depth, life, base)

    async def trial(self, case: Case) -> Timeline:
        """Carries out a case. A new kind of timeout is checked again, in case of slowness."""
        result = await self._attempt(case, self.last, False)
        if self._is_new_timeout(result):
            return await self._attempt(case, self.last, True)
        return result

    def _is_new_timeout(self, result: Timeline) -> bool:
        """Returns whether servers run without serving, and :attr:`last` has another symptom."""
        failure = result.failure
        if not failure or failure.exited or failure.result.checker != LIVENESS:
            return False
        assert self.last.failure
        return symptom(failure.result) != symptom(self.last.failure.result)

    async def passes(self, case: Case) -> bool:
        return not (await self.trial(case)).failure

    async def adopt(self, *cases: Case) -> bool:
        """Continues with the first of these cases that fails. Returns whether there is one."""
        for case in cases:
            result = await self.trial(case)
            if is_violation(result):
                self.last = result
                return True
        return False

    def depths(self, fits: Callable[[Timeline], object]) -> list[int]:
        """The places of some lives in the lineage. The first life has no crash before it."""
        return [depth for depth, life in enumerate(self.last.lineage()) if depth and fits(life)]

    async def reduce(self, *, syncs: bool) -> None:
        """Makes :attr:`last` as simple as possible. ``syncs`` is whether the load had any sync."""
        propose = partial(
            crash_proposals,
            most_milder=MOST_MILDER if syncs else 1,
            is_cluster=self.servers.are_cluster,
        )
        await Reducer(self.last, propose, one_round=True).run_async(self._failure_of)

    async def _failure_of(self, candidate: Case | MilderCrash) -> Timeline | None:
        case = await self._case_of(candidate) if isinstance(candidate, MilderCrash) else candidate
        return self.last if case and await self.adopt(case) else None

    async def _case_of(self, crash: MilderCrash) -> Case | None:
        """Returns the case with a milder crash, or None if no milder crash has that rank."""
        key = crash.failure, crash.depth
        if key not in self._milder_lives:
            self._milder_lives[key] = await self._milder(crash.failure.lineage()[crash.depth])
        lives = self._milder_lives[key]
        return self.varied(crash.depth, lives[crash.rank]) if crash.rank < len(lives) else None

    async def _milder(self, timeline: Timeline) -> list[Life]:
        """The crashes at the same position that assume less, the mildest first."""
        life = timeline.life
        assert timeline.parent
        position = timeline.parent.position_of(life.state)
        states = await self.servers.states(timeline.parent, position, position)
        harshness = {state: await self._harshness(timeline, state) for state in states}
        own = await self._harshness(timeline, life.state)
        milder = [state for state in states if harshness[state] < own]
        if life.state.kind == UNSYNCED:
            milder = [state for state in milder if state.kind in (KILL, UNSYNCED, NAMES)]
        milder.sort(key=lambda state: (harshness[state], state.kind != NAMES))
        return [
            replace(life, state=state._replace(position=life.state.position)) for state in milder
        ]

    async def _harshness(self, timeline: Timeline, state: CrashState) -> _Harshness:
        """Rates how much ``state`` assumes as the crash before ``timeline``."""
        kinds = list(ASSUMPTIONS)
        if not state.file:
            return _Harshness(
                hits_all_files=state.kind != KILL, rank_of_kind=kinds.index(state.kind)
            )
        is_truncation = state.kind == UNSYNCED and state.variant
        if not (state.kind == NAMES or is_truncation):
            return _Harshness(hits_all_files=False, rank_of_kind=kinds.index(state.kind))
        # A lost name or truncation takes along the later changes, and these may be the cause.
        parent = timeline.parent
        assert parent
        fates = await self.servers.disk.fates(
            parent.node, parent.log, parent.in_log(state), timeline.life.synced
        )
        lost = sum(fate != "kept" for fate in fates.values())
        return _Harshness(hits_all_files=False, rank_of_kind=kinds.index(NAMES), lost_changes=lost)


class _Harshness(NamedTuple):
    """Orders crashes by how much they assume."""

    hits_all_files: bool
    rank_of_kind: int
    lost_changes: int = 0
