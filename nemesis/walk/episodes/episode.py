"""What all moves of an episode share: the victim, the triggers, the harms, and the last hops."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from harness.nemesis.clock import OFFSETS_MS, PERIODS_MS, RATES
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import MOST_POINTS, MOST_ROUNDS, Dealer
from harness.nemesis.walk.episodes.moves import Harm, Move, Role, Trigger
from harness.nemesis.walk.harms import may_harm
from harness.nemesis.walk.steps import (
    Crash,
    EmptyDisk,
    Ending,
    Heal,
    Hop,
    Miss,
    Release,
    Skew,
    Step,
    Stop,
)
from harness.nemesis.walk.steps.crashes import CrashStep
from harness.nemesis.walk.walker import Walker

CRASHES = ways.KILL, ways.POWER
WAYS_OF: Mapping[Harm, Sequence[str]] = {
    Harm.ONE_WAY: (ways.HOLD,),
    Harm.CRASH: CRASHES,
    Harm.ERROR: ways.DISK_ERRORS,
    Harm.WAIT: (ways.WAIT,),
    Harm.SKEW: (ways.CLOCK,),
    Harm.LOST_VOLUME: (ways.EMPTY,),
}
"""A harm needs one of its ways. A cut is always possible."""
LAST_WRITES = 6
"""The number of writes that are under way when all nodes stop."""
ALONE_MS = 5000
"""The least time for which an empty node stays cut off. It may first search for its peers."""
EMPTIED = "lost volumes"
AHEAD, BEHIND = (0.3, 1.0), (8.0, 30.0)
"""Offsets in failovers. The heal waits as long as a clock was ahead. A clock that is behind must
prolong a lease until the next leader has served."""


@dataclass(slots=True)
class Episode:
    """Each step is chosen when the last one has ended.

    Attributes:
        has_stalled: whether the majority of a whole hop has not served. This ends the episode,
            because another election could repair the cause before the healed cluster shows it.
    """

    dealer: Dealer
    walker: Walker
    victim: str = ""
    has_stalled: bool = False

    @property
    def place(self) -> tuple[int]:
        return self.dealer.at(self.victim)

    def aim_at(self, role: Role) -> None:
        if role is Role.LEADER:
            self.victim = self.walker.writer
        elif role is not Role.SAME:
            self.victim = self.dealer.follower()

    def can_take(self, harm: Harm, node: str) -> bool:
        """Only one node waits at a time, so that the others can make progress."""
        if harm is Harm.CUT:
            return True
        usable = self.dealer.usable(WAYS_OF[harm])
        is_second_wait = harm is Harm.WAIT and bool(self.walker.waiting)
        return bool(usable) and may_harm(self.walker, node, usable[0]) and not is_second_wait

    def whole(self, hop: Hop) -> Iterator[Step]:
        """Takes a hop that is not cut short."""
        walker = self.walker
        yield hop
        excused = {*walker.waiting, *walker.removed}
        self.has_stalled |= not walker.is_serving and excused.isdisjoint(walker.majority)

    def with_leader(self) -> list[str]:
        return self.dealer.majority([self.victim, self.walker.leader])

    def serving(self) -> Iterator[Step]:
        """Lets the victim serve. In a bare majority, its copy counts, and another node lags."""
        is_narrowed = self.walker.is_healed and self.dealer.coin()
        if is_narrowed or not self.walker.serves_with(self.victim):
            yield from self.whole(self.dealer.hop(self.with_leader()))

    # -- triggers --------------------------------------------------------------------------------

    def at_file(self, step: CrashStep, move: Move) -> CrashStep:
        """Gives a step its harm. A server that repeats an operation may get several errors."""
        dealer = self.dealer
        way = dealer.way(WAYS_OF[move.harm])
        for_ms = dealer.ms(0.5) if move.harm is Harm.ERROR and dealer.coin() else 0
        return step.but(way=way, point=dealer.point(way), for_ms=for_ms)

    def until(self, hop: Hop, move: Move) -> Iterator[Step]:
        """Takes a hop until the trigger of a move."""
        dealer = self.dealer
        if move.trigger is Trigger.FILE and (way := dealer.way(WAYS_OF[move.harm])):
            yield hop.but(crash=Crash(self.place[0], way, dealer.size(MOST_POINTS)), centre=None)
        elif move.trigger is Trigger.NEW_LEADER:
            rounds = dealer.rng.randint(1, MOST_ROUNDS) if dealer.coin() else 0
            yield hop.but(ending=Ending("election", rounds))
        elif move.trigger is Trigger.MESSAGE:
            yield hop.but(ending=Ending("opening", 1 + dealer.size(MOST_ROUNDS)))
        elif dealer.coin():
            yield hop.but(ending=Ending("write"))
        else:
            yield from self.whole(hop)

    # -- harms that need no file operation -------------------------------------------------------

    def harm(self, move: Move) -> Iterator[Step]:
        """Harms the victim now."""
        if move.harm is Harm.CUT:
            yield from self._perhaps_pause()
        elif move.harm is Harm.ONE_WAY:
            yield from self._one_way()
        elif move.harm is Harm.SKEW:
            yield from self._skew()
        elif move.harm is Harm.LOST_VOLUME:
            yield from self._lose_volume()
        elif move.role is not Role.ALL:
            yield from self.crash()
        elif way := self.dealer.way(CRASHES):
            every = self.walker.places_of(self.walker.order)
            writes = LAST_WRITES if self.walker.is_serving else 0
            yield Stop(nodes=every, way=way, writes=writes)

    def crash(self) -> Iterator[Step]:
        """A power loss shows most of what a kill or a clean stop shows."""
        dealer = self.dealer
        if way := dealer.way((ways.STOP, *CRASHES, ways.POWER, ways.POWER)):
            writes = dealer.size(3) if self.walker.is_serving else 0
            yield Stop(nodes=self.place, way=way, writes=writes)

    def _perhaps_pause(self) -> Iterator[Step]:
        """The next hop makes the cut. A leader that is paused meanwhile cannot step down."""
        dealer, walker = self.dealer, self.walker
        is_fit = self.victim == walker.leader and not (dealer.is_slow or walker.waiting)
        if is_fit and dealer.usable([ways.PAUSE]) and dealer.coin():
            yield Stop(nodes=self.place, way=ways.PAUSE)

    def _one_way(self) -> Iterator[Step]:
        """A leader gets writes, and can only receive. A follower can only pass them on."""
        dealer, writes = self.dealer, 1 + self.dealer.size(2)
        if self.victim == self.walker.leader:
            yield Release(tail=writes)
        elif self.walker.is_serving:
            least_ms = 0 if dealer.is_slow else dealer.ms(1)
            yield Miss(nodes=self.place, way=ways.HOLD, unanswered=writes, least_ms=least_ms)

    def _skew(self) -> Iterator[Step]:
        """The others hold an election with wrong clocks, while the victim's clock goes back.

        That clock jumps only after the cut, because a renewed lease would have the right length.
        """
        dealer = self.dealer
        fast, jumping, *_ = others = dealer.majority(lacking=[self.victim])
        yield Skew(nodes=dealer.at(fast), rate=dealer.rng.choice([it for it in RATES if it > 1]))
        ahead_ms = self._offset_ms(AHEAD)
        if dealer.coin():
            yield Skew(nodes=dealer.at(jumping), offset_ms=ahead_ms)
        else:
            period_ms = dealer.rng.randint(*PERIODS_MS)
            yield Skew(nodes=dealer.at(jumping), strobe_ms=ahead_ms, period_ms=period_ms)
        hop = dealer.hop(others)
        yield hop.but(ending=Ending("opening"))
        yield Skew(nodes=self.place, offset_ms=-self._offset_ms(BEHIND))
        yield hop

    def _offset_ms(self, failovers: tuple[float, float]) -> int:
        least_ms, most_ms = OFFSETS_MS
        return min(max(least_ms, self.dealer.time_ms(failovers)), most_ms)

    def _lose_volume(self) -> Iterator[Step]:
        """A suite's first try takes each node in turn, because only one may found a cluster.

        A node may take a refused connection for a missing peer, and a silent one for a slow peer.
        """
        dealer, walker = self.dealer, self.walker
        is_first_try = not walker.learnt[EMPTIED]
        walker.learnt.add(EMPTIED)
        for node in sorted(walker.order) if is_first_try else [self.victim]:
            if walker.emptied or node in walker.tally.needed:
                continue
            self.victim = node
            hop = dealer.hop(walker.others(node))
            if walker.usual_way and (is_first_try or dealer.coin()):
                yield hop.but(way=dealer.way([ways.RESET]) or hop.way)
            yield EmptyDisk(nodes=self.place, alone_ms=max(ALONE_MS, hop.limit_ms))
            yield dealer.hop(self.with_leader()).but(limit_ms=0)
            yield Heal()

    # -- afterwards ------------------------------------------------------------------------------

    def meet_victim(self) -> Iterator[Step]:
        """A bare majority needs the victim. If it leads, it is mostly deposed first."""
        dealer, walker, victim = self.dealer, self.walker, self.victim
        if victim == walker.leader and not dealer.rarely():
            yield from self.whole(dealer.varied_hop(dealer.majority(lacking=[victim])))
        if self.has_stalled:
            return
        is_led = victim not in walker.majority or dealer.coin()
        nodes = self.with_leader() if is_led else dealer.majority([victim], [walker.leader])
        hop = dealer.varied_hop(nodes)
        if victim in walker.stopped and dealer.coin():  # A write may repair what a start has left.
            hop = hop.but(writes=0)
        yield from self.whole(hop)

    def need_victim(self) -> Iterator[Step]:
        """Two bare majorities in turn have only the victim in common.

        A restart in between repairs what is wrong in its memory, but shows what its disk lacks.
        """
        dealer, walker = self.dealer, self.walker
        yield from self.meet_victim()
        if self.has_stalled:
            return
        if dealer.coin():
            yield from self.crash()
        yield from self.whole(dealer.varied_hop(dealer.majority([self.victim], walker.majority)))
