"""Draws the episodes in which a file operation fails or waits, and then its node is needed."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import permutations

from harness.core import operators
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.chances import Event, Work
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.operators import Operators
from harness.nemesis.walk.episodes.returns import Returns
from harness.nemesis.walk.steps import (
    Crash,
    CrashInAction,
    CrashInStart,
    CrashInWrites,
    Ending,
    Heal,
    Hop,
    Late,
    Miss,
    Release,
    Remove,
    Return,
    Step,
    Stop,
    Transfer,
)
from harness.nemesis.walk.steps.crashes import HEAVY
from harness.nemesis.walk.walker import Walker

TRIES = 2
"""The first try to make an operation wait may only show the points."""
_IN_PLACE = "writes", "action"
"""The work that a node does without leaving."""


@dataclass(slots=True)
class Disks:
    """Each public method yields one episode, which begins on a healed cluster."""

    dealer: Dealer
    walker: Walker
    returns: Returns
    operators: Operators

    def error(self) -> Iterator[Step]:
        """A restart repairs what is wrong in memory, but shows what is missing on the disk."""
        dealer, walker = self.dealer, self.walker
        work = dealer.least_tried("errors in", [*filter(self._can_do, chances.FAILING_WORK)])
        node = dealer.node(chances.AT_LEADER) if work in _IN_PLACE else dealer.follower()
        if work == "writes":  # An ignored error loses a write only if this node's copy counts.
            yield dealer.hop(self.returns.majorities_for(node)[0])
        yield from self._harm(node, work, dealer.way(ways.DISK_ERRORS))
        if not walker.failing:
            return
        if work == "writes" and dealer.draws(chances.EARLY_RESTART):
            yield from self._crash(node)
            yield dealer.hop(self.returns.majorities_for(node)[1])
        else:
            yield from self._need(node, restarts=False)

    def wait(self) -> Iterator[Step]:
        dealer, walker = self.dealer, self.walker
        pairs = [one for one in chances.OVERLAPS if self._can_do(one[0]) and self._can_see(one[1])]
        work, event = dealer.least_tried("waits in", pairs)
        for _ in range(TRIES):
            node = walker.writer if event == "truncation" else dealer.follower()
            if event == "election" and work in _IN_PLACE:
                yield dealer.hop(self.returns.majorities_for(node)[0])
            yield from self._harm(node, work, ways.WAIT)
            if node in walker.waiting:
                yield from getattr(self, f"_{event}")(node)
                return
            if not walker.is_healed:
                yield Heal()

    def _can_do(self, work: Work) -> bool:
        if work in _IN_PLACE:
            return work == "writes" or bool(self.dealer.all_actions)
        has_points = self.dealer.point(ways.WAIT) is None or work.endswith("catch-up")
        return has_points and bool(self.walker.spared and self.dealer.usable([ways.KILL]))

    def _can_see(self, event: Event) -> bool:
        dealer = self.dealer
        if event == "members":
            has_worked = self.walker.abilities.has_worked(operators.ADD)
            return has_worked and self.operators.can_interrupt and bool(dealer.usable(ways.CHANGES))
        if event == "transfer":
            return bool(dealer.usable([ways.TRANSFER]))
        return event == "election" or bool(self.walker.spared)

    def _harm(self, node: str, work: Work, way: str) -> Iterator[Step]:
        """Lets a node do some work, until a file operation fails or waits."""
        dealer, place, point = self.dealer, self.dealer.at(node), self.dealer.point(way)
        step: Step
        if work == "election":
            crash = Crash(place[0], way, dealer.deal(chances.FIRST_POINTS))
            yield dealer.hop(self.returns.majorities_for(node)[1]).but(crash=crash)
            return
        if work == "writes":
            if point is None and dealer.draws(chances.USE if way == ways.WAIT else chances.COIN):
                point = dealer.deal(chances.FIRST_POINTS)
            after_ms = max(chances.LOAD_MS) if point is None else 0
            step = CrashInWrites(nodes=place, writers=1, after_ms=after_ms)
        elif work == "action":
            yield dealer.hop(self.walker.majority)  # Otherwise there may be nothing to compact.
            step = CrashInAction(nodes=place, action=dealer.deal(dealer.all_actions))
        elif work == "start":
            yield from self._crash(node)
            step = CrashInStart(nodes=place)
        else:
            yield from self.returns.fall_behind(node, is_far=work == "long catch-up")
            step = Return(nodes=place)
        length = 0 if way == ways.WAIT else dealer.deal(chances.ERROR_LENGTHS)
        yield step.but(way=way, point=point, for_ms=self._ms(length))

    # -- what happens while an operation waits ---------------------------------------------------

    def _election(self, node: str) -> Iterator[Step]:
        """The node may confirm writes to a new leader that lacks them, or stand itself."""
        dealer, walker = self.dealer, self.walker
        nodes, way = self.returns.majorities_for(node)[1], dealer.crash_way()
        if way and walker.leader not in ("", node) and dealer.draws(chances.USE):
            point = 0 if ways.STALL in dealer.allowed else ""
            yield CrashInWrites(nodes=dealer.at(walker.leader), way=way, point=point, writers=HEAVY)
            nodes = walker.order
        if not walker.sees_elections:
            yield self._briefly(dealer.hop(nodes))
        else:
            ending = Ending("election", dealer.deal(chances.NEW_LEADER_ROUNDS))
            yield self._briefly(dealer.hop(nodes), 3).but(ending=ending)
        if walker.leader in ("", node) or not walker.gates.exist:
            yield from self._end(node)
            return
        yield Release(tail=dealer.deal(chances.SHORT_TAILS) or 1)
        yield dealer.hop(self.returns.majorities_for(node)[1])

    def _truncation(self, node: str) -> Iterator[Step]:
        """The node is deposed, and meets its successor.

        Their connections mostly survive, because a leader may send a snapshot after a reset.
        """
        dealer, tail = self.dealer, max(chances.SHORT_TAILS)
        yield dealer.hop(self.walker.others(node)).but(tail=tail, writes=tail + 1)
        hop = self._briefly(dealer.hop(self.returns.majorities_for(node)[0]))
        links = permutations(hop.nodes, 2) if dealer.draws(chances.USE) else ()
        yield hop.but(late=tuple(Late(*link) for link in links))
        yield from self._end(node)

    def _members(self, node: str) -> Iterator[Step]:
        """The node hears of a change, and then loses its leader for longer than its time-out."""
        dealer, walker = self.dealer, self.walker
        heard = dealer.hop(walker.order).but(ending=Ending("opening", max(chances.CHANGE_ROUNDS)))
        lacking = node if dealer.draws(chances.USE) else walker.leader
        after = self._briefly(dealer.hop(walker.others(lacking)), 2)
        leaving = [other for other in walker.others(node) if other != walker.leader]
        yield Remove(
            nodes=dealer.at(dealer.rng.choice(leaving or walker.others(node))),
            way=dealer.way(ways.CHANGES),
            hops=(self.operators.short(heard), self.operators.short(after)),
        )
        if walker.removal:
            yield from self.operators.next_leader(node)
            yield from self.operators.add()

    def _transfer(self, node: str) -> Iterator[Step]:
        yield Transfer(nodes=self.dealer.at(node))
        yield from self._end(node, after_ms=self._ms(1))

    def _snapshot(self, node: str) -> Iterator[Step]:
        dealer, walker = self.dealer, self.walker
        yield Miss(nodes=dealer.at(node), way=walker.usual_way)
        yield from self.returns.outrun(node)
        yield self._briefly(dealer.hop(walker.order)).but(writes=0)
        yield from self._end(node, after_ms=self._ms(1))

    # -- afterwards ------------------------------------------------------------------------------

    def _end(self, node: str, after_ms: int = 0) -> Iterator[Step]:
        """Ends a wait."""
        dealer = self.dealer
        if dealer.draws(chances.CRASH_IN_WAIT):
            yield from self._crash(node)
        yield Release(after_ms=after_ms)
        yield from self._need(node, restarts=dealer.draws(chances.USE))

    def _need(self, node: str, *, restarts: bool) -> Iterator[Step]:
        """A bare majority needs a node, and then it leads. It may restart in between."""
        dealer, walker = self.dealer, self.walker
        if walker.tally.needed:
            return
        needing, following = self.returns.majorities_for(node)
        yield dealer.hop(needing)
        if walker.is_serving:
            yield from self._crash(node) if restarts else ()
            yield dealer.hop(following)

    def _crash(self, node: str) -> Iterator[Step]:
        if way := self.dealer.crash_way():
            yield Stop(nodes=self.dealer.at(node), way=way)

    def _briefly(self, hop: Hop, failovers: int = 1) -> Hop:
        """Nodes among which an operation waits may never serve."""
        return hop.but(limit_ms=self._ms(failovers))

    def _ms(self, failovers: float) -> int:
        return round(1000 * failovers * self.dealer.failover_s)
