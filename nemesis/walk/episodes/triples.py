"""Draws hops in triples, and the steps between them.

The first hop is cut short, so a leader leaves unfinished work. In the second, a majority without
this leader takes over. The third shows what has become of the work. Other triples let a leader
repair the log of its predecessor.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Literal, NamedTuple

from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.chances import EndsAfter
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.episodes.ingredients import Ingredients
from harness.nemesis.walk.steps import (
    Act,
    Compact,
    Crash,
    Ending,
    Flood,
    Hop,
    Late,
    Release,
    Step,
    Stop,
)
from harness.nemesis.walk.walker import Walker

FEWEST_HOPS = 4
"""A walk makes these even if its time is over."""
LONGEST_TAIL = 200
"""Each write of a tail needs a client of its own."""
CANDIDATES = 30
"""The next majority is the best of this number of random ones."""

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


class _Flaws(NamedTuple):
    """What speaks against a majority as the next one. The first fields count most."""

    lacks_needed_node: bool
    is_the_same: bool
    lacks_crashed_node: bool
    lacks_repaired_node: bool
    has_laggard: bool
    is_wrong_move: bool
    shared_nodes: int
    lacks_former_leader: bool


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

    def steps(self, using: Ingredients) -> Iterator[Step]:
        dealer, walker = self.dealer, self.walker
        if walker.is_healed and (using.stop or using.floods):  # Both matter more if a node lags.
            yield self.hop(using, self.next_majority(using, "keeps"), Outline("keeps"))
        followers = [node for node in walker.majority if node != walker.leader]
        laggard = dealer.rng.choice(followers) if using.has_laggard else ""
        earlier, deposed = walker.majority, walker.leader if using.repairs else ""
        for turn, outline in enumerate(self.outlines(using)):
            is_late = walker.now() >= dealer.until_ns and walker.tally.hops >= FEWEST_HOPS
            if self.has_stalled or is_late:
                return
            self._leaders.append(walker.leader)
            known = {"returns": earlier, "stays": walker.majority}.get(outline.move)
            absent = "" if outline.takes_laggard else laggard
            nodes = known or self.next_majority(
                using, outline.move, absent, deposed if turn else ""
            )
            earlier = walker.majority
            if outline.compacts and dealer.usable([ways.COMPACT]):
                yield Compact(nodes=dealer.at(walker.writer))
            else:
                yield from self._between_hops(using, nodes)
            yield from self._restart(using, nodes, outline)
            may_pause = using.pauses_leader and dealer.usable([ways.PAUSE])
            if may_pause and walker.leader not in ("", *nodes) and dealer.draws(chances.USE):
                yield Stop(nodes=dealer.at(walker.leader), way=ways.PAUSE)
            yield self.hop(using, nodes, outline)
            self.has_stalled |= not (outline.crashes or outline.ending or walker.is_serving)
            if outline.ending and using.has_late_messages and dealer.draws(chances.EXCEPTION):
                yield Release(tail=1)

    def outlines(self, using: Ingredients) -> Sequence[Outline]:
        if using.repairs:
            return self._repair()
        dealer, after, restarts = self.dealer, using.ends_after, bool(using.stop)
        moves: list[Move] = ["deposes"]
        if after not in ("election", "opening") and (after or restarts):
            moves.append("keeps")
        if restarts and after != "write":
            moves += ("deposes", "stays")
        move = dealer.deal(moves)
        first, second = self._endings(after, restarts=restarts)
        has_long_tail = (move == "deposes" and not restarts) != dealer.draws(chances.EXCEPTION)
        tail = self._tail(chances.LONG_TAILS) if has_long_tail else 1
        returns = after == "serving" or dealer.draws(chances.RETURNS)
        return (
            Outline(move, tail, first, crashes=after == "crash", writes=1),
            Outline("deposes", self._tail(chances.SHORT_TAILS), second),
            Outline("returns" if returns else "deposes"),
        )

    def _repair(self) -> Sequence[Outline]:
        """A deposed leader returns with a longer log than its successor, which must replace it.

        The last hop depends on the repaired node. In a larger cluster, this node must then update
        a follower that has missed both hops. The longest tail is twice what a node must miss to
        need a snapshot, as far as the floods have shown.
        """
        tail = 2 if self.dealer.is_slow else max(chances.LONG_TAILS)
        if self.dealer.draws(chances.OUTLASTING_TAIL):
            tail = min(LONGEST_TAIL, 2 * self.walker.snapshots.flood_writes)
        return (
            Outline("deposes", tail, writes=tail // 2),
            Outline("keeps", writes=1, compacts=True),
            Outline("deposes", 1, writes=1, takes_laggard=True),
        )

    def _endings(self, after: EndsAfter, *, restarts: bool) -> tuple[Ending | None, Ending | None]:
        """Those of the first two hops. Often two new leaders in a row leave unfinished work."""
        dealer = self.dealer
        if after in ("", "crash"):
            return None, None
        if after == "serving":
            return Ending(after, dealer.deal(chances.ANSWER_ROUNDS)), None
        if after == "write":
            return Ending(after), None
        election = dealer.deal(chances.ELECTION_ROUNDS) if after == "opening" else 0
        if restarts != dealer.draws(chances.EXCEPTION):
            return Ending(after, election + dealer.deal(chances.FEW_ROUNDS)), None
        return Ending(after, election), Ending(after, election + dealer.deal(chances.MORE_ROUNDS))

    def next_majority(
        self, using: Ingredients, move: Move, laggard: str = "", repaired: str = ""
    ) -> Sequence[str]:
        """Mostly one that shares few nodes with the last one, and among them any that crashed."""
        walker, dealer = self.walker, self.dealer
        crashed = walker.stopped.keys() & {*walker.majority}
        needed = set() if dealer.draws(chances.EXCEPTION) else {*walker.tally.needed}
        may_share_more = dealer.draws(chances.EXCEPTION)

        def flaws(nodes: Sequence[str]) -> _Flaws:
            shared = {*nodes} & {*walker.majority}
            return _Flaws(
                lacks_needed_node=not needed <= {*nodes},
                is_the_same=len(shared) == len(walker.majority),
                lacks_crashed_node=not crashed <= {*nodes},
                lacks_repaired_node=repaired not in ("", *nodes),
                has_laggard=laggard in nodes,
                is_wrong_move=(walker.leader in nodes) == (move == "deposes"),
                shared_nodes=0 if may_share_more else len(shared),
                lacks_former_leader=using.has_stars and not self._former_leaders(shared),
            )

        size = majority(len(walker.order))
        return min((dealer.rng.sample(walker.order, size) for _ in range(CANDIDATES)), key=flaws)

    def _former_leaders(self, nodes: Collection[str]) -> list[str]:
        return [node for node in self._leaders[-len(self.walker.order) :] if node in nodes]

    def _shared(self, nodes: Sequence[str]) -> str:
        return self.dealer.rng.choice(
            [node for node in nodes if node in self.walker.majority] or nodes
        )

    def _between_hops(self, using: Ingredients, nodes: Sequence[str]) -> Iterator[Step]:
        dealer, walker = self.dealer, self.walker
        place = dealer.at(self._shared(nodes))
        may_flood = using.floods and not walker.is_healed and dealer.has_time_for(Flood)
        if may_flood and dealer.draws(chances.USE):
            yield Flood(writes=walker.snapshots.flood_writes)
        may_act = using.action and dealer.works(using.action) and dealer.has_time_for(Compact, Act)
        if may_act and dealer.draws(chances.COIN):
            is_own = using.action != ways.COMPACT
            yield Act(nodes=place, action=using.action) if is_own else Compact(nodes=place)

    def _restart(self, using: Ingredients, nodes: Sequence[str], hop: Outline) -> Iterator[Step]:
        """Restarts take long, so most of them hit a shared node that was just interrupted."""
        walker, dealer = self.walker, self.dealer
        is_repairing = using.repairs and hop.move == "keeps"
        if not using.stop or hop.crashes or is_repairing or walker.stopped.keys() & {*nodes}:
            return
        if hop.move == "stays":
            victims = [walker.writer]
        elif not walker.is_serving:
            victims = self._victims(nodes, chances.EXCEPTION)
        elif dealer.draws(chances.EXCEPTION if using.ends_after else chances.USE):
            victims = self._victims(nodes, chances.COIN)
        else:
            return
        writes = self._tail(chances.SHORT_TAILS) if walker.is_serving else 0
        yield Stop(nodes=walker.places_of(victims), way=using.stop, writes=writes)

    def _victims(self, nodes: Sequence[str], of_others: chances.Chance) -> list[str]:
        """The shared node. With this chance the leader, the last majority or all nodes instead."""
        walker = self.walker
        if self.dealer.draws(of_others):
            return self.dealer.rng.choice(([walker.writer], walker.majority, walker.order))
        return [self._shared(nodes)]

    def hop(self, using: Ingredients, nodes: Sequence[str], outline: Outline) -> Hop:
        dealer, places = self.dealer, self.walker.places_of(nodes)
        links = permutations(places, 2) if using.has_late_messages else ()
        if outline.move == "returns":
            late = tuple(Late(*link) for link in links)
        else:
            late = tuple(self._late(*link) for link in links if dealer.draws(chances.USE))
        writes = max(dealer.deal(chances.HOP_WRITES), 1 if using.ends_after else 0)
        return Hop(
            nodes=places,
            way=using.way,
            port=using.port,
            centre=self._centre(using, nodes, outline),
            tail=outline.tail,
            late=late,
            writes=writes if outline.writes is None else outline.writes,
            ending=outline.ending,
            crash=self._crash(using.stop, nodes) if outline.crashes else None,
            overwrites=using.overwrites,
            limit_ms=dealer.hop_limit_ms,
        )

    def _centre(self, using: Ingredients, nodes: Sequence[str], outline: Outline) -> int | None:
        """The only node that can win the election, if there is one."""
        walker, dealer = self.walker, self.dealer
        if not using.has_stars or outline.crashes or walker.leader in nodes:
            return None
        shared = [node for node in nodes if node in walker.majority]
        if len(nodes) == 2:  # The shared node needs no help, so the other one gets the chance.
            is_whole = not (outline.ending or using.repairs) and using.ends_after in ("", "write")
            joining = [node for node in nodes if node not in shared]
            likely = joining if is_whole and outline.move == "deposes" else []
        elif dealer.draws(chances.USE):  # After a write, only a shared node should be able to win.
            likely = self._former_leaders(shared if walker.is_serving else nodes) or shared
        else:
            likely = [*nodes]
        return walker.order.index(dealer.rng.choice(likely)) if likely else None

    def _tail(self, lengths: Sequence[int]) -> int:
        length = self.dealer.deal(lengths)
        return min(length, 1) if self.dealer.is_slow else length

    def _crash(self, way: str, nodes: Sequence[str]) -> Crash:
        """Hits a node that has just joined, because a catch-up has many steps. Else the leader."""
        walker, dealer = self.walker, self.dealer
        joining = [node for node in nodes if node not in walker.majority]
        leading = [node for node in nodes if node == walker.leader]
        node = dealer.rng.choice(joining or leading or nodes)
        points = dealer.rng.randint(1, dealer.deal(chances.MOST_POINTS))
        return Crash(walker.order.index(node), way, points)

    def _late(self, sender: int, receiver: int) -> Late:
        every = Late(sender, receiver)
        few = Late(sender, receiver, self.dealer.deal(chances.LATE_DELIVERIES), "lost")
        return self.dealer.rng.choice((every, every, few, Late(sender, receiver, 0, "overtaken")))
