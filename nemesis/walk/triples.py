"""Draws hops in triples, and the steps between them.

The first hop is cut short, so a leader leaves unfinished work. In the second, a majority without
this leader takes over. The third shows what has become of the work. Other triples let a leader
repair the log of its predecessor, or crash the shared node twice.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Literal, NamedTuple

from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.dealer import HARDLY, OFTEN, RARELY, SOMETIMES, Dealer
from harness.nemesis.walk.ingredients import (
    STOPS,
    EndsAfter,
    Ingredients,
)
from harness.nemesis.walk.steps import (
    Act,
    Bridge,
    Compact,
    Crash,
    Ending,
    FailDisk,
    Flood,
    Hop,
    KillInSync,
    Late,
    Step,
    Stop,
)
from harness.nemesis.walk.walker import Walker

FEWEST_HOPS = 4
"""A walk makes these even if its time is over."""
CANDIDATES = 30
"""The next majority is the best of this number of random ones."""
SHORT_TAILS, LONG_TAILS = (0, 0, 1, 1, 3), (3, 6, 6, 6, 10, 20)
"""Only a triple's first hop gets a long one. Otherwise all logs grow alike, and are compacted."""
FEW_ROUNDS, MORE_ROUNDS = (0, 0, 1, 2), (2, 4, 4, 4, 6)
"""How long a hop continues after its election. A request and its answer are two rounds."""
ELECTION_ROUNDS = 2, 2, 3, 4
"""Guesses for the length of an election that the walk cannot see."""
MOST_POINTS = 8, 8, 16
"""A crash comes within this number of points. A vote has few, and a received snapshot has many."""

Move = Literal["keeps", "deposes", "stays", "returns"]
"""The next majority has the leader, lacks it, is the same, or is the one before the last."""


class Outline(NamedTuple):
    """A hop whose nodes are not chosen yet.

    Attributes:
        writes: None leaves their number to chance.
        compacts: whether the leader first compacts its log.
        takes_laggard: whether the follower that has stayed away may return.
    """

    move: Move
    tail: int = 0
    ending: Ending | None = None
    crashes: bool = False
    writes: int | None = None
    compacts: bool = False
    takes_laggard: bool = False


@dataclass(slots=True)
class Triples:
    """Chooses each step when the last one has ended. It only reads the state of the ``walker``.

    Attributes:
        has_stalled: whether the majority of a whole hop has not served. This ends the episode,
            because another election could repair the cause before the healed cluster shows it.
    """

    dealer: Dealer
    walker: Walker
    has_stalled: bool = False
    _leaders: list[str] = field(default_factory=list)

    def is_late(self, until_ns: int) -> bool:
        return self.walker.now() >= until_ns and self.walker.tally.hops >= FEWEST_HOPS

    def steps(self, using: Ingredients, until_ns: int) -> Iterator[Step]:
        walker = self.walker
        if walker.is_healed and (using.stop or using.floods):  # Both matter more if a node lags.
            yield self.hop(using, self._next_majority(using, "keeps", ""), Outline("keeps"))
        followers = [node for node in walker.majority if node != walker.leader]
        laggard = self.dealer.rng.choice(followers) if using.has_laggard else ""
        earlier = walker.majority
        deposed = walker.leader if using.repairs else ""
        for turn, outline in enumerate(self.outlines(using)):
            if self.is_late(until_ns) or (self.has_stalled and walker.tally.hops >= FEWEST_HOPS):
                return
            self._leaders.append(walker.leader)
            known = {"returns": earlier, "stays": walker.majority}.get(outline.move)
            absent = "" if outline.takes_laggard else laggard
            nodes = known or self._next_majority(using, outline.move, absent, deposed * (turn > 0))
            earlier = walker.majority
            if outline.compacts and self.dealer.usable([ways.COMPACT]):
                yield Compact(nodes=walker.places_of([walker.writer]))
            else:
                yield from self._between_hops(using, nodes)
            yield from self._restart(using, nodes, outline)
            yield from self._before_hop(using, nodes)
            yield self.hop(using, nodes, outline)
            self.has_stalled |= not (outline.crashes or outline.ending or walker.is_serving)

    def two_crashes(self, using: Ingredients) -> Iterator[Step]:
        """A follower recovers from a kill, and loses its power before it has a new reason to sync.

        An election would be such a reason, so the leader is paused during the restart.
        """
        walker = self.walker
        yield self.hop(using, self._next_majority(using, "keeps", ""), Outline("keeps", writes=1))
        if not walker.is_serving:
            self.has_stalled = True
            return
        followers = [node for node in walker.majority if node != walker.leader]
        (place,) = walker.places_of([self.dealer.rng.choice(followers)])
        yield KillInSync(nodes=(place,))
        if walker.leader and self.dealer.usable([ways.PAUSE]):
            yield Stop(nodes=walker.places_of([walker.leader]), way=ways.PAUSE)
        yield self.hop(using, walker.majority, Outline("stays", writes=0))
        yield Stop(nodes=(place,), way=ways.POWER)
        yield self.hop(using, self._next_majority(using, "deposes", ""), Outline("deposes"))
        self.has_stalled |= not walker.is_serving

    def outlines(self, using: Ingredients) -> Sequence[Outline]:
        if using.repairs:
            return self._repair()
        dealer = self.dealer
        after, restarts = using.ends_after, using.stop in ways.ENDS
        moves: list[Move] = ["deposes"]
        if after not in ("election", "opening") and (after or restarts):
            moves.append("keeps")
        if restarts and after != "write":
            moves += ("deposes", "stays")
        move = dealer.deal(f"moves {after} {restarts}", moves)
        first, second = self._endings(after, restarts=restarts)
        has_long_tail = dealer.chance(RARELY if restarts or move == "keeps" else 1 - HARDLY)
        tail = self._tail(LONG_TAILS) if has_long_tail else 1
        returns = after == "serving" or dealer.uses("returns", 1, 3)
        return (
            Outline(move, tail, first, crashes=after == "crash", writes=1),
            Outline("deposes", self._tail(SHORT_TAILS), second),
            Outline("returns" if returns else "deposes"),
        )

    def _repair(self) -> Sequence[Outline]:
        """A deposed leader returns with a longer log than its successor, which must replace it.

        The last hop depends on the repaired node. In a larger cluster, this node must then update
        a follower that has missed both hops.
        """
        tail = 2 if self.dealer.is_slow else max(LONG_TAILS)
        return (
            Outline("deposes", tail, writes=tail // 2),
            Outline("keeps", writes=1, compacts=True),
            Outline("deposes", 1, writes=1, takes_laggard=True),
        )

    def _endings(self, after: EndsAfter, *, restarts: bool) -> tuple[Ending | None, Ending | None]:
        """Those of the first two hops. Often two new leaders in a row leave unfinished work."""
        dealer = self.dealer
        rng = dealer.rng
        if after in ("", "crash"):
            return None, None
        if after == "serving":
            return Ending(after, rng.choice((1, 1, 1, 2))), None
        if after == "write":
            return Ending(after), None
        if after == "opening" and dealer.chance(SOMETIMES):
            few, more = sorted(rng.sample(range(1, 4 * len(self.walker.order)), 2))
            return Ending(after, messages=few), Ending(after, messages=more)
        election = rng.choice(ELECTION_ROUNDS) if after == "opening" else 0
        if dealer.chance(OFTEN if restarts else RARELY):
            return Ending(after, election + dealer.deal("few rounds", FEW_ROUNDS)), None
        return Ending(after, election), Ending(after, election + dealer.deal("rounds", MORE_ROUNDS))

    def _next_majority(
        self, using: Ingredients, move: Move, laggard: str, repaired: str = ""
    ) -> Sequence[str]:
        """Mostly one that shares few nodes with the last one, and among them any that crashed."""
        walker, dealer = self.walker, self.dealer
        crashed = walker.stopped.keys() & {*walker.majority}
        is_far, keeps_needed = not dealer.chance(RARELY), not dealer.chance(RARELY)

        def rank(nodes: Sequence[str]) -> tuple[float, ...]:
            shared = len({*nodes} & {*walker.majority})
            return (
                keeps_needed and not {*walker.tally.needed} <= {*nodes},
                shared == len(walker.majority),
                not crashed <= {*nodes},
                repaired not in ("", *nodes),
                laggard in nodes,
                (walker.leader in nodes) == (move == "deposes"),
                shared * is_far,
                using.has_stars and not self._former_leaders({*nodes} & {*walker.majority}),
                dealer.rng.random(),
            )

        size = majority(len(walker.order))
        return min((dealer.rng.sample(walker.order, size) for _ in range(CANDIDATES)), key=rank)

    def _former_leaders(self, nodes: Collection[str]) -> list[str]:
        return [node for node in self._leaders[-len(self.walker.order) :] if node in nodes]

    def _shared(self, nodes: Sequence[str]) -> str:
        return self.dealer.rng.choice(
            [node for node in nodes if node in self.walker.majority] or nodes
        )

    def _between_hops(self, using: Ingredients, nodes: Sequence[str]) -> Iterator[Step]:
        dealer = self.dealer
        walker, chance = self.walker, dealer.chance
        place = (walker.order.index(self._shared(nodes)),)
        if using.floods and not walker.is_healed and chance(OFTEN) and dealer.has_time_for(Flood):
            yield Flood(writes=walker.snapshots.flood_writes)
        acts = using.action and dealer.works(using.action)
        if acts and chance(SOMETIMES) and dealer.has_time_for(Compact, Act):
            is_own = using.action != ways.COMPACT
            yield Act(nodes=place, action=using.action) if is_own else Compact(nodes=place)
        may_fail = using.fails_disks and walker.is_serving
        if may_fail and (error := dealer.one_of(1, [dealer.deal("errors", ways.DISK_ERRORS)])):
            yield FailDisk(nodes=place, way=error)

    def _restart(self, using: Ingredients, nodes: Sequence[str], hop: Outline) -> Iterator[Step]:
        """Restarts take long, so most of them hit a shared node that was just interrupted."""
        walker, dealer = self.walker, self.dealer
        if walker.failing and (way := dealer.one_of(1 - RARELY, STOPS)):
            yield Stop(nodes=walker.places_of([walker.failing]), way=way)
        is_repairing = using.repairs and hop.move == "keeps"
        if not using.stop or hop.crashes or is_repairing or walker.stopped.keys() & {*nodes}:
            return
        if hop.move == "stays":
            victims = [walker.writer]
        elif walker.is_serving and not dealer.chance(RARELY if using.ends_after else OFTEN):
            return
        elif dealer.chance(SOMETIMES if walker.is_serving else RARELY):
            victims = dealer.rng.choice(([walker.writer], walker.majority, walker.order))
        else:
            victims = [self._shared(nodes)]
        writes = self._tail(SHORT_TAILS) if walker.is_serving else 0
        yield Stop(nodes=walker.places_of(victims), way=using.stop, writes=writes)

    def _before_hop(self, using: Ingredients, nodes: Sequence[str]) -> Iterator[Step]:
        """What happens while a leader that will be left out still leads."""
        walker, dealer = self.walker, self.dealer
        if walker.leader in nodes:
            return
        if using.has_bridges and dealer.chance(OFTEN):
            shared = walker.places_of({*nodes} & {*walker.majority})
            length_ms = round(1000 * dealer.failover_s * dealer.rng.uniform(0.5, 1.5))
            yield Bridge(nodes=shared, way=walker.usual_way, length_ms=length_ms)
        if using.pauses_leader and walker.leader not in ("", *nodes) and dealer.chance(OFTEN):
            yield Stop(nodes=walker.places_of([walker.leader]), way=ways.PAUSE)

    def hop(self, using: Ingredients, nodes: Sequence[str], outline: Outline) -> Hop:
        dealer = self.dealer
        walker, chance, rng = self.walker, dealer.chance, dealer.rng
        places = walker.places_of(nodes)
        # After a write, a correct system lets only a shared node win.
        shared = [node for node in nodes if node in walker.majority]
        likely = self._former_leaders(shared if walker.is_serving else nodes) or shared
        # A leader needs no election.
        has_centre = using.has_stars and not (outline.crashes or walker.leader in nodes)
        if len(nodes) == 2:  # The shared node needs no help.
            has_centre &= outline.move == "deposes" and using.ends_after in ("", "write")
            likely = [node for node in nodes if node not in shared]
            has_centre &= bool(likely) and not (outline.ending or using.repairs)
        elif not chance(OFTEN):
            likely = []
        centre = rng.choice(likely or nodes)
        links = permutations(places, 2) if using.has_late_messages else ()
        if outline.move == "returns":
            late = tuple(Late(*link) for link in links)
        else:
            late = tuple(self._late(*link) for link in links if chance(OFTEN))
        writes = rng.choice((1, 1, 1, 1, 5) if using.ends_after else (0, 1, 1, 1, 5))
        return Hop(
            nodes=places,
            way=using.way,
            port=using.port,
            centre=walker.order.index(centre) if has_centre else None,
            tail=outline.tail,
            late=late,
            writes=writes if outline.writes is None else outline.writes,
            ending=outline.ending,
            crash=self._crash(using.stop, nodes) if outline.crashes else None,
            overwrites=using.overwrites,
            is_busy=using.is_busy,
            limit_ms=dealer.hop_limit_ms,
        )

    def _tail(self, lengths: Sequence[int]) -> int:
        length = self.dealer.rng.choice(lengths)
        return min(length, 1) if self.dealer.is_slow else length

    def _crash(self, way: str, nodes: Sequence[str]) -> Crash:
        """Hits a node that has just joined, because a catch-up has many steps. Else the leader."""
        walker, rng = self.walker, self.dealer.rng
        joining = [node for node in nodes if node not in walker.majority]
        node = rng.choice(joining or [node for node in nodes if node == walker.leader] or nodes)
        return Crash(walker.order.index(node), way, rng.randint(1, rng.choice(MOST_POINTS)))

    def _late(self, sender: int, receiver: int) -> Late:
        every = Late(sender, receiver)
        few = Late(sender, receiver, self.dealer.rng.randint(1, 3), "lost")
        return self.dealer.rng.choice((every, every, few, Late(sender, receiver, 0, "overtaken")))
