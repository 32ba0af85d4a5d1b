"""The fault that takes the steps of a walk, and proves their effect."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from random import Random

import msgspec

from harness.core.cluster.disks import CountsPoints
from harness.core.errors import UsageError
from harness.core.faults import Effect, Proof
from harness.core.operators import ADD
from harness.core.points import POINT_KIND, POINTS, STEPS
from harness.core.protocols import FaultContext, Parts, Resolved
from harness.core.units import SECOND
from harness.core.util.reference_counts import NO_NEW_CALLS
from harness.core.util.tasks import cancel_all
from harness.core.values import Value, freeze
from harness.core.walks import FILES, ORDERS, SITUATION, STORY, UNMET
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import having
from harness.nemesis.network.ports import used_ports
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.demands import try_restart
from harness.nemesis.walk.episodes import drawn_steps
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.steps import (
    Disturbance,
    Heal,
    Step,
    Without,
    read_steps,
    stored_steps,
    stride_of,
)
from harness.nemesis.walk.voters import judge_voters, require_members
from harness.nemesis.walk.walker import STORM, Walker
from harness.nemesis.walk.ways import CHANGES, CLOCK, EMPTY, NEED_DISKS, PORT, STALL, WAYS

FEWEST_STEPS = 3
"""A walk that chooses its steps proves too little unless majorities have served this often."""
MOST_FAILED = 0.25
"""The highest share of faults without an effect."""
LONGEST_REST_S = 3.0
LISTEN_S = 0.3
"""How long a walk looks for datagrams between the nodes, to learn their ports."""


@dataclass(kw_only=True)
class WalkFault:
    """Chooses steps until its time is over, or repeats those of an earlier run.

    A given step may go another way this time, for example miss its crash point. So the walk takes
    its given steps up to ``rounds`` times, until a violation ends it.
    """

    order: tuple[str, ...]
    seed: int
    ways: tuple[str, ...]
    steps: tuple[Value, ...] | None = None
    as_chosen: bool = False
    rounds: int = 1

    def __post_init__(self) -> None:
        try:
            self._given = read_steps(self.steps or ())
        except msgspec.ValidationError as error:
            raise UsageError(f"fault walk: steps: {error}") from error
        used = {*self.ways, *(way for step in self._given for way in step.ways)}
        if unknown := used - WAYS.keys():
            raise UsageError(f"fault walk: unknown way {min(unknown)!r}")
        self._walker: Walker | None = None
        self._taken: list[Step] = []
        self._orders: list[tuple[int, tuple[str, ...]]] = []
        self._situations: Counter[str] = Counter()
        self._spent_ns: Counter[type[Step]] = Counter()
        self._rested_for_ns = 0

    async def begin(self, context: FaultContext) -> Resolved:
        words = "hops from one majority to the next"
        if not context.led:
            words += ", without knowing the leader"
        # Only its parts harm nodes.
        return Resolved(words, effects=having((), Effect.CONFINED))

    async def inject_parts(self, context: FaultContext, parts: Parts, duration_s: float) -> None:
        began_ns = context.seen.now()
        order = [node for node in self.order if node in context.cluster.nodes]
        walker = self._walker = Walker(context, parts, order, self._usable_ways(context), self.seed)
        ports, _ = await asyncio.gather(self._ports(context), walker.begin())
        until_ns = began_ns + round(duration_s * SECOND)
        try:
            await self._share_counts(walker)
            steps = iter(self._steps(walker, ports, until_ns))
            for step in steps:
                if not isinstance(step, Disturbance):
                    await self._end_storm(walker)
                if walker.is_over:
                    left = [step, *steps] if self._given else []
                    walker.tally.misses += [(one.number, "the walk had ended") for one in left]
                    break
                await self._take(walker, step)
                if isinstance(step, Heal) and self.steps is None:
                    await self._rest(walker, until_ns)
                if walker.is_healed:
                    await self._share_counts(walker)
            await self._end_storm(walker)
        finally:
            await cancel_all([*walker.storm.tasks.values()] if walker.storm else [])
        if not (walker.is_over or walker.is_healed):
            await self._take(walker, Heal())
        if walker.is_over:  # The closing heal can end the walk too, as it does in a replay.
            await try_restart(walker)
            await walker.heal()
            await judge_voters(walker)
        walker.tally.has_passed_circle = walker.abilities.has_passed_circle
        walker.tally.duration_ns = walker.now() - began_ns
        walker.note_once("snapshots", walker.snapshots.advice())
        if walker.obstacle and not parts.is_stopped():
            parts.note(f"The walk ends, because {walker.obstacle}.")
            parts.end_load()

    async def _share_counts(self, walker: Walker) -> None:
        if self.steps is None and (path := walker.context.seen.shared_counts):
            await asyncio.to_thread(walker.learnt.exchange, path)

    async def _rest(self, walker: Walker, until_ns: int) -> None:
        """Leaves a healed cluster alone for as long as the machine was overloaded since last time.

        So walks side by side take turns, until the harness is punctual again.
        """
        starved_ns = walker.context.seen.starved_ns
        rest_ns = min(starved_ns() - self._rested_for_ns, until_ns - walker.now())
        if rest_ns > 0 and not walker.is_over:
            walker.conditions.set_quiet(is_quiet=True)
            await asyncio.sleep(min(rest_ns / SECOND, LONGEST_REST_S))
        self._rested_for_ns = starved_ns()

    async def _ports(self, context: FaultContext) -> list[int]:
        """The ports to cut. If the nodes use only one, an ordinary cut does the same."""
        if PORT not in self.ways or self.steps is not None:
            return []
        ports = await used_ports(context, LISTEN_S)
        return ports if len(ports) > 1 else []

    def _steps(self, walker: Walker, ports: list[int], until_ns: int) -> Iterable[Step]:
        if self.steps is not None:
            return self._rounds(walker)
        ways = self._usable_ways(walker.context)
        return drawn_steps(Dealer(Random(self.seed), walker, ways, ports, self._spent_ns, until_ns))

    def _rounds(self, walker: Walker) -> Iterator[Step]:
        """Each second round leaves the winners and the missing points open."""
        yield from self._given
        for done in range(1, self.rounds):
            if not walker.is_healed:
                yield Heal()
            for place, step in enumerate(self._given, 1):
                number = done * stride_of(self._given) + (step.number or place)
                yield (step.freer(walker) if done % 2 else step).but(number=number)

    def _usable_ways(self, context: FaultContext) -> list[str]:
        has_disks = not any(
            one.trusted and {*one.nodes} & {*self.order} for one in context.services
        )
        ways = [way for way in self.ways if has_disks or way not in (*NEED_DISKS, EMPTY)]
        if STALL in ways and not isinstance(disks_of(context), CountsPoints):
            ways.remove(STALL)
        return ways

    async def _take(self, walker: Walker, step: Step) -> None:
        if max(step.nodes, default=0) >= len(walker.order) or not step.is_possible(walker):
            if step.number:
                walker.tally.misses.append((step.number, "its situation had not arisen"))
            return
        number = step.number or max((taken.number for taken in self._taken), default=0) + 1
        self._taken.append(step.but(number=number))
        self._situations[step.situation(walker)] += 1
        began_ns, walker.episode, walker.owed = walker.now(), step.episode, {*step.owed}
        walker.context.seen.has_added |= ADD in step.owed
        if self.steps is not None and not walker.context.seen.repeats_exactly:
            self._orders.append((number, tuple(walker.order)))
        async with walker.scene(number):
            taken = await step.take(walker) or step
            await require_members(walker)
            self._taken[-1] = taken.but(number=number, owed=tuple(sorted(walker.owed)))
        self._spent_ns[type(step)] += walker.now() - began_ns
        if [*self._spent_ns] == [Without]:
            walker.tally.opening_ns = self._spent_ns[Without]

    async def _end_storm(self, walker: Walker) -> None:
        """A demand in the background belongs to the step that has changed the members."""
        if not walker.storm:
            return
        await walker.end_storm()
        changes = (place for place, step in enumerate(self._taken) if step.way in CHANGES)
        if walker.owed and (place := max(changes, default=None)) is not None:
            self._taken[place] = self._taken[place].but(owed=tuple(walker.owed))

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Checks that enough faults took effect, and that the nodes served between them."""
        walker = self._walker
        assert walker
        figures: dict[str, Value] = {
            STEPS: stored_steps(self._taken),
            STORY: freeze([asdict(scene) for scene in walker.story]),
            **walker.tally.figures(),
            POINTS: freeze(dict(self._situations)),
            POINT_KIND: SITUATION,
        }
        if walker.unmet:
            figures[UNMET] = freeze(asdict(walker.unmet))
        if self._orders:
            figures[ORDERS] = tuple(self._orders)
        if changes := walker.files.changes:
            figures[FILES] = freeze([asdict(change) for change in changes])
        doubt = self._doubt(walker)
        words = f"{len(self._taken)} steps in {len(self._situations)} situations"
        return Proof(not doubt, doubt or words, figures)

    def _doubt(self, walker: Walker) -> str:
        # A port may rightly be idle, such as that of elections. A server may forbid tracing.
        excused = PORT, STORM, CLOCK
        judged = (means for means in walker.failures if means.split()[0] not in excused)
        reasons = [reason for means in judged for reason in walker.failures[means]]
        tries, failed = walker.tries.total(), len(reasons)
        if failed > max(REFUSALS, MOST_FAILED * tries) or failed == tries > 0:
            return f"{failed} of {tries} faults had no effect, such as: {reasons[0]}"
        if walker.obstacle and not walker.unmet:
            return f"it ended early, because {walker.obstacle}"
        if not tries:
            return "no step was possible"
        served = len(walker.waits_s)
        if (self.steps is None or self.as_chosen) and served < FEWEST_STEPS:
            return f"a majority served in only {served} of {len(self._taken)} steps"
        return ""

    async def end(self, context: FaultContext) -> Proof:
        context.release(NO_NEW_CALLS)
        if self._walker:
            await self._walker.gates.remove()
        return Proof(True, "each step was undone")
