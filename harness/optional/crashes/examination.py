"""Finds the cause of a failure by trying repairs on its recording.

A cause is *tested* if the failure is gone with its repair. After a reduction, the last fault that
is still needed decides which repairs are tried:

- A power loss: a sync after each kind of lost operation. The least set that passes is missing, but
  only if a crash just before the added sync passes too. Otherwise no sync can help, and the loss
  stands for a kill at an earlier moment, for an incomplete write, or for an earlier missing sync.
- A kill: earlier moments. The event after the last harmless one has opened a window. That is a file
  operation which must be atomic with later ones, or an answer that came too early.
- A disk error: a crash in the place of the server's reaction.

The number of trials is limited, but their time is not, because the cause gives a finding its id.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import pairwise

from harness.agent.disk.points import left_over, pattern_of
from harness.analysis.proposals import given
from harness.analysis.reducer import Proposal, Reducer
from harness.core.capabilities.crash_states import (
    CUT_WRITE,
    KILL,
    NAMES,
    UNSYNCED,
    CrashState,
    FileOperation,
)
from harness.core.results.crash_findings import Diagnosis
from harness.optional.crashes import diagnoses
from harness.optional.crashes.cases import LAST_LIFE, Case
from harness.optional.crashes.causes import is_violation
from harness.optional.crashes.diagnoses import Site
from harness.optional.crashes.reduction import Reduction
from harness.optional.crashes.timeline import END, START, WRITE, Life, Timeline

NEAR = 4
"""How many moments beside a kill are tried one by one. Beyond them, the steps double."""
MAPPED_WRITES = 8
"""The length of a life that is to leave mapped pages unsynced."""


class Examination(Reduction):
    """The trials for one failure."""

    syncs = True
    """Whether the load had any sync."""

    async def diagnose(self, *, syncs: bool) -> Diagnosis | None:
        """The tested cause of :attr:`last`, which may change. None if no repair has helped."""
        self.syncs = syncs
        await self.reduce(syncs=syncs)
        return await self._cause()

    async def known_cause(self, known: Collection[str]) -> Diagnosis | None:
        """Returns the cause if one of the ``known`` syncs removes the failure, and else None.

        It takes only about two trials, because the failure is not reduced.
        """
        if self.depths(lambda timeline: timeline.life.error):
            return None
        losses = self.depths(lambda timeline: timeline.life.loses_power)
        if not losses:
            return None
        depth = losses[-1]
        crashed, after = self.last.lineage()[depth - 1 : depth + 1]
        of_crashed_life = (site for site in await self._lost(depth) if site.life is crashed)
        lost = [site for site in of_crashed_life if diagnoses.added_sync(site.kind) in known]
        names = await self._needed_syncs(depth, lost)
        sites = [site for site in lost if [site.change.name] == names]
        if sites and await self._has_place_for_sync(depth, sites[-1]):
            return diagnoses.missing_sync(sites[0], crashed.position_of(after.life.state))
        return None

    async def _cause(self) -> Diagnosis | None:
        """Examines the first disk error, or else the last loss of data, or else the last kill."""
        if errors := self.depths(lambda timeline: timeline.life.error):
            return await self._of_error(errors[0])
        if losses := self.depths(lambda timeline: timeline.life.state.kind != KILL):
            return await self._of_loss(losses[-1])
        kills = self.depths(lambda timeline: not (timeline.life.is_plain or timeline.is_orderly))
        return await self._of_kill((kills or self.depths(bool))[-1])

    async def _of_error(self, depth: int) -> Diagnosis | None:
        """Tries a kill right after the failed operation of the life at ``depth``.

        If that passes, the server's reaction to the error does the harm.
        """
        hit = self.last.lineage()[depth]
        if (position := hit.failed_position()) is None:
            return None
        assert hit.life.error
        later = [timeline.life for timeline in self.last.lineage()[depth + 1 :]] or [LAST_LIFE]
        killed_at_error = replace(later[0], state=CrashState(position + 1), is_early=True)
        site = Site(hit, position)
        result = await self.trial(Case(hit, (killed_at_error, *later[1:])))
        if not result.failure:
            return diagnoses.mishandled_error(site, hit.life.error.how)
        if not is_violation(result) or site.change.verb not in ("write", "sync"):
            return None
        self.last = result  # The error has only left a part of the data.
        return diagnoses.incomplete_write(site, shows_later=result.parent is not hit)

    async def _of_loss(self, depth: int) -> Diagnosis | None:
        """Finds the cause of a failure that needs the loss of data before the life at ``depth``.

        It looks for a missing sync. If no sync can help, it tries an earlier kill, assumes an
        incomplete write, or examines an earlier loss.
        """
        life = self.last.lineage()[depth].life
        if not self.syncs and life.loses_power and life.state.file:  # So that all syncs are named.
            whole = CrashState(life.state.position, UNSYNCED)
            await self.adopt(self.varied(depth, replace(life, state=whole)))
        lineage = self.last.lineage()
        if depth >= len(lineage):
            return None
        after = lineage[depth]
        crashed = lineage[depth - 1]
        life = after.life
        position = crashed.position_of(after.life.state)
        if life.state.kind == CUT_WRITE:  # The reduction has tried the kill before it.
            site = Site(crashed, position)
            return diagnoses.incomplete_write(site, shows_later=after is not self.last)
        lost = await self._lost(depth)
        if not (names := await self._needed_syncs(depth, lost)):
            return None
        sites = [[site for site in lost if site.change.name == name][-1] for name in names]
        if not self.syncs:
            return diagnoses.never_syncs(sites)
        site = sites[0]
        # The search tries the state again with this repair, and then finds the other ones.
        if other_names := names[1:]:
            life = replace(life, synced=life.synced | {*other_names})
            still_fails = await self.adopt(self.varied(depth, life))
            if not still_fails or depth >= len(self.last.lineage()):
                return None
        alike = [other for other in lost if other.change.name == site.change.name]
        if of_earlier_lives := [other for other in alike if other.life is not crashed]:
            earlier = of_earlier_lives[-1]
            before = self.last
            diagnosis = await self._of_earlier_life(depth, earlier)
            if diagnosis or earlier == site or self.last is not before:
                return diagnosis
        if await self._has_place_for_sync(depth, site):
            # The advice names the first operation, because the last one may be in flight.
            first = next(other for other in alike if other.life is crashed)
            return diagnoses.missing_sync(first, position)
        shows_later = after is not lineage[-1]
        oldest = lost[0]
        kill_sites = [site, oldest] if oldest.life is crashed and oldest != site else [site]
        for kill_site in kill_sites:
            kill = replace(life, state=CrashState(kill_site.position), is_early=False)
            if await self.adopt(self.varied(depth, kill)):
                return await self._of_kill(depth)
        if site.change.verb == "write":
            return diagnoses.incomplete_write(site, shows_later=shows_later)
        # The search tries the state again with the earlier sync, and then finds this one.
        sooner = replace(life, state=_just_after(site, life.state), is_early=False)
        is_sooner = site.life is crashed and sooner.state.position < position
        if is_sooner and await self.adopt(self.varied(depth, sooner)):
            return await self._of_loss(depth)
        return None

    async def _lost(self, depth: int) -> list[Site]:
        """The operations that the crash before a life has undone, the oldest first."""
        lineage = self.last.lineage()[: depth + 1]
        crashed = lineage[-2]
        life = lineage[-1].life
        place = crashed.node, crashed.log, crashed.in_log(life.state), life.synced
        fates = await self.servers.disk.fates(*place, is_early=life.is_early)
        undone = sorted(index for index, fate in fates.items() if fate != "kept")
        sites: list[Site] = []
        for before, after in pairwise(lineage):
            crash_position = before.position_of(after.life.state)
            positions = (index - before.offset for index in undone)
            sites += [Site(before, at) for at in positions if 0 <= at < crash_position]
        return sites

    async def _needed_syncs(self, depth: int, lost: list[Site]) -> list[str]:
        """Returns a least set of names of lost operations whose syncs remove the failure, or [].

        Later names are left out first, so the early ones stay.
        """
        life = self.last.lineage()[depth].life
        names = tuple(dict.fromkeys(site.change.name for site in lost))

        async def if_enough(some: tuple[str, ...]) -> tuple[str, ...] | None:
            repaired = replace(life, synced=life.synced | set(some), is_early=False)
            return some if await self.passes(self.varied(depth, repaired)) else None

        needed = await Reducer(names, _fewer_names, one_round=True).run_async(if_enough)
        is_tested = needed != names
        if is_tested or (names and await if_enough(names)):
            return list(needed)
        return []

    async def _has_place_for_sync(self, depth: int, site: Site) -> bool:
        """Whether the same loss is harmless between an operation and its added sync."""
        life = self.last.lineage()[depth].life
        change = site.change
        files = site.life.files
        if change.is_mapped:  # Its time is unknown. It has its sync if that was about to come.
            unmapped = (at for at in range(site.position, len(files)) if not files[at].is_mapped)
            following = next(unmapped, None)
            if following is None:
                return True
            is_its_sync = files[following].verb == "sync" and files[following].path == change.path
            was_about_to_sync = is_its_sync and following >= site.life.position_of(life.state)
            return not was_about_to_sync
        state = _just_after(site, life.state)
        early = replace(life, state=state, synced=life.synced | {change.name}, is_early=True)
        return await self.passes(self.varied(depth, early))

    async def _of_earlier_life(self, depth: int, site: Site) -> Diagnosis | None:
        """Finds the cause if the lost operation at ``site`` came before an earlier kill.

        If a power loss in the place of that kill fails too, that loss is examined. Otherwise a sync
        at the next start is tried.
        """
        lineage = self.last.lineage()
        kill_depth = lineage.index(site.life) + 1
        life = lineage[depth].life
        position = lineage[kill_depth].life.state.position
        states = (CrashState(position, UNSYNCED, "", variant) for variant in (0, 1))
        if await self.adopt(*(Case(site.life, (replace(life, state=state),)) for state in states)):
            return await self._of_loss(kill_depth)
        repaired = replace(life, synced=life.synced | {left_over(site.change.name)})
        if await self.passes(self.varied(depth, repaired)):
            return diagnoses.missing_sync_in_recovery(site)
        return None

    async def _of_kill(self, depth: int) -> Diagnosis | None:
        """Finds the event from which on a kill before the life at ``depth`` does harm.

        That event is an answer that came too early, or a file operation that is not atomic with
        later ones.
        """
        lineage = self.last.lineage()
        if depth >= len(lineage):
            return None
        life = lineage[depth].life
        crashed = lineage[depth - 1]
        if crashed.peers and not life.is_alone:  # The peers would return to other moments too.
            return None
        position = crashed.position_of(life.state)
        shows_later = lineage[depth] is not self.last
        moments = self._kills_until(crashed, life)
        harmless = await self._last_harmless(depth, moments)
        if harmless is None:
            return None
        first = moments[harmless + 1].state.position
        if moments[harmless].state.position == first:
            return await self._of_early_answer(crashed, first)
        site = Site(crashed, first - 1)
        next_name, previous_name = crashed.neighbours(first)
        if site.change.verb == "write" and next_name == previous_name:
            return diagnoses.incomplete_write(site, shows_later=shows_later)
        return diagnoses.not_atomic(site, await self._closing(depth, position))

    def _kills_until(self, crashed: Timeline, life: Life) -> list[Life]:
        """Returns ``life`` with a kill at each moment up to its own, in the order of time.

        On a single server, a position at which a call has ended also gets a kill before that end.
        """
        first = 0 if crashed.parent else self.servers.first_position
        last = crashed.position_of(life.state)
        kills: list[Life] = []
        for at in range(first, last + 1):
            if not crashed.peers and crashed.answers_between(at, at):
                kills.append(replace(life, state=CrashState(at), is_early=True))
            is_after_own_kill = at == last and life.is_early
            if not is_after_own_kill:
                kills.append(replace(life, state=CrashState(at), is_early=False))
        return kills

    async def _last_harmless(self, depth: int, moments: list[Life]) -> int | None:
        """Returns the index of a moment that passes while the next one fails, or None.

        The last moment is known to fail. The search steps back until one passes, and then bisects.
        """
        failing = top = len(moments) - 1
        passing: int | None = None
        while failing > 0 and (passing is None or passing + 1 < failing):
            if passing is None:
                distance = top - failing
                stride = 1 if distance < NEAR else distance
                index = max(0, failing - stride)
            else:
                index = (passing + failing) // 2
            result = await self.trial(self.varied(depth, moments[index]))
            if result.failure and not is_violation(result):
                return None
            if result.failure:
                failing = index
            else:
                passing = index
        return passing

    async def _closing(self, depth: int, position: int) -> FileOperation | None:
        """The operation after which a kill is harmless again, if it comes soon."""
        crashed, after = self.last.lineage()[depth - 1 : depth + 1]
        for at in range(position, min(position + NEAR, len(crashed.files))):
            later = replace(after.life, state=CrashState(at + 1), is_early=False)
            if await self.passes(self.varied(depth, later)):
                return crashed.files[at]
        return None

    async def _of_early_answer(self, crashed: Timeline, position: int) -> Diagnosis | None:
        """Finds the cause if a kill at ``position`` is harmless only before the answers there.

        A state lacks the mapped pages that were written back later, although a real kill keeps
        them. With such pages it stands for a power loss, which is examined where all pages have
        reached the disk.
        """
        later = crashed.files[position:]
        mapped = (at for at, change in enumerate(later, position) if change.is_mapped)
        sites = [Site(crashed, at) for at in mapped]
        if sites and not self.syncs:
            return diagnoses.never_syncs(sites[:1])
        for site in sites:
            if site.change.name in self.last.life.synced:
                return diagnoses.missing_sync(site, position)
        longer = Life(CrashState(END), (START, *[WRITE] * MAPPED_WRITES))
        cases = Case(crashed, (LAST_LIFE,)), Case(crashed, (longer, LAST_LIFE))
        before = self.last
        names = {site.change.name for site in sites}
        if sites and await self.adopt(*cases) and self.last.life.loses_power:
            diagnosis = await self._of_loss(len(self.last.lineage()) - 1)
            if diagnosis and diagnosis.repair in names:
                return diagnosis
        if self.last is not before:  # Later trials may have replaced the logs of the first failure.
            kill = Life(CrashState(position), LAST_LIFE.steps)
            if not await self.adopt(Case(crashed, (kill,))):
                return None
        return diagnoses.early_answer(next(iter(later), None))


def _just_after(site: Site, state: CrashState) -> CrashState:
    """The same loss, right after an operation. Its file may have been renamed since."""
    state = state._replace(position=site.position + 1)
    is_of_file = state.file and state.kind != NAMES
    return state._replace(file=pattern_of(site.change.path)) if is_of_file else state


def _fewer_names(names: tuple[str, ...]) -> Iterator[Proposal[tuple[str, ...]]]:
    """Proposes to leave out each name, from the last on. One name always stays."""
    if len(names) > 1:
        for name in reversed(names):
            yield given(name, tuple(other for other in names if other != name))
