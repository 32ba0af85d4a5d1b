"""Draws the steps of a walk. An episode is a row of hops, after which the cluster heals.

Hops come in triples. The first is cut short, so a leader leaves unfinished work. In the second, a
majority without this leader takes over. The third shows what has become of the work.

Each triple has a random part of the ingredients, as in swarm testing (Groce et al., 2012). Leaving
an ingredient out matters as much as using it. For example, a snapshot repairs a diverged log. The
ingredients are dealt like cards, so that even a short walk gets each of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from random import Random
from typing import Any, Literal, NamedTuple, TypeVar, get_args

from harness.core.operators import MEMBERS, operator_of
from harness.nemesis.admin.rejoin import member_operator
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.steps import (
    Act,
    Add,
    Bridge,
    Compact,
    Crash,
    EmptyDisk,
    Ending,
    FailDisk,
    Flood,
    Heal,
    Hop,
    Late,
    Remove,
    Step,
    Stop,
    Transfer,
    Without,
)
from harness.nemesis.walk.walker import Walker

TRIPLES = 1, 1, 2, 3
"""The numbers of triples in an episode."""
FEWEST_HOPS = 3
CANDIDATES = 30
"""The next majority is the best of this number of random ones."""
OFTEN, SOMETIMES, RARELY, HARDLY = 0.7, 0.4, 0.15, 0.06
"""The chances of an ingredient in a triple, and of its use in a hop."""
TIME_SHARE = 0.08
"""A kind of step that is not needed for the hops gets at most this share of the time."""
RESTARTS_SHARE = 0.5
"""While restarts have taken a larger share of the time, episodes have none."""
SLOW_FAILOVER_S = 2.5
"""With a slower failover, most episodes spare the servers their time-outs. They reset connections,
let each election end, and have no stars. Tails are short, because calls pile up in an election."""
REFUSALS = 2
"""A walk leaves out a way or an action that has had no effect this often, and never one."""
PATIENCE, LEAST_PATIENCE_S = 2.5, 1.0
"""A hop waits this many times as long as slow majorities have taken, but at least this time."""
CHANGE_HOP_MS = 3000
"""The longest hop during a change of the members, which has its own time limit."""
SHORT_TAILS, LONG_TAILS = (0, 0, 1, 1, 3), (3, 6, 6, 6, 10, 20)
"""Only a triple's first hop gets a long one. Otherwise all logs grow alike, and are compacted."""
STOPS = ways.STOP, ways.KILL, ways.KILL, *[ways.POWER] * 5
"""A power loss shows most of what the others show."""
FEW_ROUNDS, MORE_ROUNDS = (0, 0, 1, 2), (2, 4, 4, 4, 6)
"""How long a hop continues after its election. A request and its answer are two rounds."""
ELECTION_ROUNDS = 2, 2, 3, 4
"""Guesses for the length of an election that the walk cannot see."""
MOST_POINTS = 8, 8, 16
"""A crash comes within this number of points. A vote has few, and a received snapshot has many."""

Card = TypeVar("Card")
Move = Literal["keeps", "deposes", "stays", "returns"]
"""The next majority has the leader, lacks it, is the same, or is the one before the last."""
EndsAfter = Literal["", "opening", "election", "write", "serving", "crash"]
ENDINGS: Mapping[EndsAfter, tuple[int, int]] = {
    "": (1, 1),
    "opening": (1, 0),
    "election": (4, 3),
    "write": (1, 2),
    "serving": (3, 0),
    "crash": (0, 3),
}
"""The cards for a triple's first hop, without restarts and with them."""
Extra = Literal["restarts", "pauses", "bridges", "floods", "disk errors", "load"]
EXTRAS: Sequence[Collection[Extra]] = (
    *[()] * 6,
    *[("bridges",), ("floods",)] * 2,
    *[("pauses",), ("disk errors",), ("load",)],
)
"""These ingredients undo the states that the others build up, so most episodes have at most one."""


@dataclass(frozen=True, slots=True)
class Ingredients:
    """What the hops of one triple may use. Empty texts mean that an ingredient is left out.

    Attributes:
        way, port: how the nodes are separated.
        ends_after: how the first hop is cut short.
        has_laggard: whether one follower stays away.
        pauses_leader: whether a leader is paused while it is away, so that it cannot step down.
        stop, fails_disks, action: what happens to the shared node between two hops.
    """

    way: str
    port: int
    ends_after: EndsAfter
    has_laggard: bool
    has_stars: bool
    has_late_messages: bool
    has_bridges: bool
    pauses_leader: bool
    floods: bool
    overwrites: bool
    is_busy: bool
    stop: str
    fails_disks: bool
    action: str


class Outline(NamedTuple):
    """A hop whose nodes are not chosen yet."""

    move: Move
    tail: int = 0
    ending: Ending | None = None
    crashes: bool = False


@dataclass(slots=True)
class Episodes:
    """Chooses each step when the last one has ended. It only reads the state of the ``walker``.

    Attributes:
        allowed: the ways of the plan.
        ports: those that a hop may cut.
        spent_ns: the time of the steps so far, by their class.
    """

    rng: Random
    walker: Walker
    allowed: Sequence[str]
    ports: Sequence[int]
    spent_ns: Counter[type[Step]]
    _leaders: list[str] = field(default_factory=list)
    _failover_s: float = 0.0
    _stalls: int = 0
    _decks: dict[str, list[Any]] = field(default_factory=dict)

    def steps(self, until_ns: int) -> Iterator[Step]:
        walker, began_ns = self.walker, self.walker.now()
        yield from self._without_each()
        self._failover_s = max(walker.waits_s, default=0)
        until_ns -= min(walker.now() - began_ns, (until_ns - began_ns) // 8)
        yield from self._episode(1, until_ns)
        if ways.KILL in self.allowed:
            yield Stop(nodes=walker.places_of(walker.order), way=ways.KILL)
            yield Heal()
        while walker.now() < until_ns:
            yield from self._on_healed_cluster()
            yield from self._episode(self._deal("triples", TRIPLES), until_ns)
        yield from self._without_each()

    def _without_each(self) -> Iterator[Step]:
        """The leader comes last, so that there is only one election."""
        walker = self.walker
        for node in walker.order[::-1]:
            if node not in walker.tally.needed:
                yield Without(nodes=(walker.order.index(node),), way=walker.usual_way)

    @property
    def _is_slow(self) -> bool:
        return self._failover_s > SLOW_FAILOVER_S

    def _chance(self, share: float) -> bool:
        return self.rng.random() < share

    def _deal(self, deck: str, cards: Sequence[Card]) -> Card:
        """The next card of a shuffled deck."""
        rest: list[Card] = self._decks.setdefault(deck, [])
        if not rest:
            rest += self.rng.sample(cards, len(cards))
        return rest.pop()

    def _uses(self, ingredient: str, times: int, of: int) -> bool:
        return self._deal(ingredient, [turn < times for turn in range(of)])

    def _has_time_for(self, *kinds: type[Step]) -> bool:
        return sum(self.spent_ns[kind] for kind in kinds) <= TIME_SHARE * self.spent_ns.total()

    def _works(self, means: str) -> bool:
        reasons = self.walker.failures.get(means, [])
        if len(reasons) < max(REFUSALS, self.walker.tries[means]):
            return True
        self.walker.note_once(means, f"The walk leaves out {means}: {reasons[-1]}.")
        return False

    def _usable(self, wanted: Sequence[str]) -> list[str]:
        return [way for way in wanted if way in self.allowed and self._works(way)]

    def _one_of(self, share: float, wanted: Sequence[str], actions: Sequence[str] = ()) -> str:
        """With this chance, one of the wanted ways that are possible, or one of the actions."""
        usable = [*self._usable(wanted), *filter(self._works, actions)]
        return self.rng.choice(usable) if usable and self._chance(share) else ""

    def _extras(self) -> set[Extra]:
        """Mostly one. A short walk has few episodes, so the first ones are not left to chance."""
        if not self.spent_ns[Hop]:
            return {"restarts", "floods"}
        if self._untried_stops:
            return {"restarts", "disk errors"}
        dealt = self._deal("extras", EXTRAS)
        if self._uses("restarts", 5, 6):
            dealt = (*dealt, "restarts")
        return {*dealt, *(extra for extra in get_args(Extra) if self._chance(HARDLY))}

    def _ending_kind(self, stop: str) -> EndsAfter:
        walker = self.walker
        cards = [kind for kind, counts in ENDINGS.items() for _ in range(counts[bool(stop)])]
        kind = self._deal(f"endings {bool(stop)}", cards)
        if kind == "crash":
            return kind if stop != ways.STOP and ways.STALL in self.allowed else ""
        if not walker.gates.exist or (self._is_slow and not self._chance(RARELY)):
            return ""
        return "opening" if kind == "election" and not walker.context.led else kind

    @property
    def _untried_stops(self) -> list[str]:
        """Kills come first, because a missing sync would hide what they show."""
        allowed = (way for way in (ways.KILL, ways.POWER) if way in self.allowed)
        return [way for way in allowed if not self.walker.tries[way]]

    def _stop_way(self) -> str:
        if self._untried_stops:
            return self._untried_stops[0]
        if self.walker.waking_ns + self.spent_ns[Stop] > RESTARTS_SHARE * self.spent_ns.total():
            return ""
        return self._one_of(1, [self._deal("stops", STOPS)]) or self._one_of(1, STOPS)

    def _ingredients(self, extras: Collection[Extra]) -> Ingredients:
        walker, is_slow, uses = self.walker, self._is_slow, self._uses
        operator = operator_of(walker.context.target)
        actions = operator.named if operator and ways.ACTION in self.allowed else ()
        ports = [port for port in self.ports if self._works(f"{ways.PORT} {port}")]
        has_spares = len(walker.order) - majority(len(walker.order)) > 1
        way = self._one_of(1 - RARELY if is_slow else HARDLY, [ways.RESET])
        way = way or self._one_of(RARELY, [ways.PORT] * bool(ports)) or walker.usual_way
        stop = self._stop_way() if "restarts" in extras else ""
        fails_disks = "disk errors" in extras and not {*ways.DISK_ERRORS}.isdisjoint(self.allowed)
        has_bridges = "bridges" in extras and bool(walker.usual_way) and not is_slow
        ends_after = "" if fails_disks or has_bridges else self._ending_kind(stop)
        awaits_answers = ends_after == "serving"
        pauses = "pauses" in extras or (awaits_answers and uses("pauses", 4, 5))
        return Ingredients(
            way=way,
            port=self.rng.choice(ports) if way == ways.PORT else 0,
            ends_after=ends_after,
            has_laggard=self._chance(OFTEN if has_spares else HARDLY),
            has_stars=walker.gates.exist and not is_slow and uses("stars", 2, 3),
            has_late_messages=walker.gates.exist and (awaits_answers or uses("late", 1, 3)),
            has_bridges=has_bridges,
            pauses_leader=bool(self._one_of(pauses and not is_slow, [ways.PAUSE])),
            floods="floods" in extras or not (walker.most_missed or is_slow),
            overwrites=uses("overwrites", 1, 2),
            is_busy="load" in extras,
            stop=stop or self._one_of(HARDLY, [ways.PAUSE]),
            fails_disks=fails_disks,
            action=self._one_of(
                SOMETIMES if stop or not ends_after else RARELY, [ways.COMPACT], actions
            ),
        )

    def _on_healed_cluster(self) -> Iterator[Step]:
        """Perhaps moves the leader, or replaces a member or its disk."""
        walker, nodes = self.walker, (self.rng.randrange(len(self.walker.order)),)
        usable = self._usable([*ways.CHANGES, ways.EMPTY, ways.TRANSFER])
        way = min(usable, key=walker.tries.__getitem__, default="")
        if self._untried_stops or not (
            way and self._has_time_for(Remove, Add, EmptyDisk, Transfer)
        ):
            return
        if way == ways.TRANSFER:
            yield Transfer(nodes=nodes)
        elif way == ways.EMPTY:
            yield EmptyDisk(nodes=nodes)
        else:
            yield self._removal(nodes, way)
            yield Add(hops=self._during_change()) if walker.removal else Heal()

    def _removal(self, nodes: tuple[int, ...], way: str) -> Remove:
        """Each second time, two followers are to leave, and then form a majority of their own."""
        hops, count = self._during_change(), len(self.walker.order)
        if not (hops and way == ways.REMOVE and self.walker.tries[way] % 2 == 0):
            return Remove(nodes=nodes, way=way, hops=hops)
        rivals = self.rng.sample(range(1, count), majority(count))
        hop = Hop(nodes=tuple(sorted(rivals)), way=self.walker.usual_way, tail=1)
        return Remove(nodes=tuple(rivals[:2]), way=way, hops=(hop.but(limit_ms=hops[0].limit_ms),))

    def _during_change(self) -> tuple[Hop, ...]:
        """Without ``members()``, the outcome of an interrupted change would be unknown."""
        walker, operator = self.walker, member_operator(self.walker.context.target)
        is_possible = (
            walker.leader and walker.usual_way and not (operator and operator.lacks(MEMBERS))
        )
        using, size = self._ingredients(()), majority(len(walker.order))
        count = self.rng.choice((1, 1, 2)) if is_possible and not self._chance(RARELY) else 0
        outlines = self._outlines(using)[:count]
        hops = (self._hop(using, self.rng.sample(walker.order, size), hop) for hop in outlines)
        return tuple(hop.but(limit_ms=min(hop.limit_ms, CHANGE_HOP_MS)) for hop in hops)

    def _episode(self, triples: int, until_ns: int) -> Iterator[Step]:
        extras, flooded_ns, self._stalls = self._extras(), self.spent_ns[Flood], 0
        for _ in range(triples):
            yield from self._triple(self._ingredients(extras), until_ns)
            extras -= {"disk errors", "bridges"}  # They need whole hops.
        yield Heal(floods=self.spent_ns[Flood] > flooded_ns and self._has_time_for(Flood))
        if self._stalls and self._has_time_for(Without):
            yield from self._without_each()

    def _triple(self, using: Ingredients, until_ns: int) -> Iterator[Step]:
        walker = self.walker
        if walker.is_healed and (using.stop or using.floods):  # Both matter more if a node lags.
            yield self._hop(using, self._next_majority(using, "keeps", ""), Outline("keeps"))
        followers = [node for node in walker.majority if node != walker.leader]
        laggard, earlier = self.rng.choice(followers) * using.has_laggard, walker.majority
        for outline in self._outlines(using):
            if (walker.now() >= until_ns or self._stalls >= 2) and walker.tally.hops > FEWEST_HOPS:
                return
            self._leaders.append(walker.leader)
            known = {"returns": earlier, "stays": walker.majority}.get(outline.move)
            nodes = known or self._next_majority(using, outline.move, laggard)
            earlier = walker.majority
            yield from self._between_hops(using, nodes)
            yield from self._restart(using, nodes, outline)
            yield from self._before_hop(using, nodes)
            yield self._hop(using, nodes, outline)
            self._stalls += not (outline.crashes or outline.ending or walker.is_serving)

    def _outlines(self, using: Ingredients) -> Sequence[Outline]:
        after, restarts = using.ends_after, using.stop in ways.ENDS
        moves: list[Move] = ["deposes"]
        if after not in ("election", "opening"):
            moves.append("keeps")
        if restarts and after != "write":
            moves += ("deposes", "stays")
        move = self._deal(f"moves {after} {restarts}", moves)
        first, second = self._endings(after, restarts=restarts)
        has_long_tail = self._chance(RARELY if restarts or move == "keeps" else 1 - HARDLY)
        tail = self._tail(LONG_TAILS) if has_long_tail else 1
        # A leader that has crashed in its majority first gets the chance to continue there.
        resumes = after == "crash" and move == "stays"
        returns = after == "serving" or self._uses("returns", 1, 3)
        return (
            Outline(move, 0 if resumes else tail, first, crashes=after == "crash"),
            Outline("stays" if resumes else "deposes", self._tail(SHORT_TAILS), second),
            Outline("returns" if returns and not resumes else "deposes"),
        )

    def _endings(self, after: EndsAfter, *, restarts: bool) -> tuple[Ending | None, Ending | None]:
        """Those of the first two hops. Often two new leaders in a row leave unfinished work."""
        rng = self.rng
        if not after or after == "crash":
            return None, None
        if after == "serving":
            return Ending(after, rng.choice((1, 1, 1, 2))), None
        if after == "write":
            return Ending(after), None
        if after == "opening" and self._chance(SOMETIMES):
            few, more = sorted(rng.sample(range(1, 4 * len(self.walker.order)), 2))
            return Ending(after, messages=few), Ending(after, messages=more)
        election = rng.choice(ELECTION_ROUNDS) if after == "opening" else 0
        if self._chance(OFTEN if restarts else RARELY):
            return Ending(after, election + self._deal("few rounds", FEW_ROUNDS)), None
        return Ending(after, election), Ending(after, election + self._deal("rounds", MORE_ROUNDS))

    def _crash(self, way: str, nodes: Sequence[str]) -> Crash:
        """Hits a node that has just joined, because a catch-up has many steps. Else the leader."""
        walker, rng = self.walker, self.rng
        joining = [node for node in nodes if node not in walker.majority]
        node = rng.choice(joining or [node for node in nodes if node == walker.leader] or nodes)
        return Crash(walker.order.index(node), way, rng.randint(1, rng.choice(MOST_POINTS)))

    def _next_majority(self, using: Ingredients, move: Move, laggard: str) -> Sequence[str]:
        """Mostly one that shares few nodes with the last one, and among them any that crashed."""
        walker = self.walker
        crashed = walker.stopped.keys() & {*walker.majority}
        is_far, keeps_needed = not self._chance(RARELY), not self._chance(RARELY)

        def rank(nodes: Sequence[str]) -> tuple[float, ...]:
            shared = len({*nodes} & {*walker.majority})
            return (
                keeps_needed and not {*walker.tally.needed} <= {*nodes},
                shared == len(walker.majority),
                not crashed <= {*nodes},
                laggard in nodes,
                (walker.leader in nodes) == (move == "deposes"),
                shared * is_far,
                using.has_stars and not self._former_leaders({*nodes} & {*walker.majority}),
                self.rng.random(),
            )

        size = majority(len(walker.order))
        return min((self.rng.sample(walker.order, size) for _ in range(CANDIDATES)), key=rank)

    def _former_leaders(self, nodes: Collection[str]) -> list[str]:
        return [node for node in self._leaders[-len(self.walker.order) :] if node in nodes]

    def _shared(self, nodes: Sequence[str]) -> str:
        return self.rng.choice([node for node in nodes if node in self.walker.majority] or nodes)

    def _between_hops(self, using: Ingredients, nodes: Sequence[str]) -> Iterator[Step]:
        walker, chance = self.walker, self._chance
        place = walker.places_of([self._shared(nodes)])
        if using.floods and not walker.is_healed and chance(OFTEN) and self._has_time_for(Flood):
            yield Flood()
        acts = using.action and self._works(using.action)
        if acts and chance(SOMETIMES) and self._has_time_for(Compact, Act):
            is_own = using.action != ways.COMPACT
            yield Act(nodes=place, action=using.action) if is_own else Compact(nodes=place)
        may_fail = using.fails_disks and walker.is_serving
        if may_fail and (error := self._one_of(1, [self._deal("errors", ways.DISK_ERRORS)])):
            yield FailDisk(nodes=place, way=error)

    def _restart(self, using: Ingredients, nodes: Sequence[str], hop: Outline) -> Iterator[Step]:
        """Restarts take long, so most of them hit a shared node that was just interrupted."""
        walker = self.walker
        if walker.failing and (way := self._one_of(1 - RARELY, STOPS)):
            yield Stop(nodes=walker.places_of([walker.failing]), way=way)
        if not using.stop or hop.crashes or walker.stopped.keys() & {*nodes}:
            return
        if hop.move == "stays":
            victims = [walker.writer]
        elif walker.is_serving and not self._chance(RARELY if using.ends_after else OFTEN):
            return
        elif self._chance(SOMETIMES if walker.is_serving else RARELY):
            victims = self.rng.choice(([walker.writer], walker.majority, walker.order))
        else:
            victims = [self._shared(nodes)]
        writes = self._tail(SHORT_TAILS) if walker.is_serving else 0
        yield Stop(nodes=walker.places_of(victims), way=using.stop, writes=writes)

    def _before_hop(self, using: Ingredients, nodes: Sequence[str]) -> Iterator[Step]:
        """What happens while a leader that will be left out still leads."""
        walker = self.walker
        if walker.leader in nodes:
            return
        if using.has_bridges and self._chance(OFTEN):
            shared = walker.places_of({*nodes} & {*walker.majority})
            length_ms = round(1000 * self._failover_s * self.rng.uniform(0.5, 1.5))
            yield Bridge(nodes=shared, way=walker.usual_way, length_ms=length_ms)
        if using.pauses_leader and walker.leader not in ("", *nodes) and self._chance(OFTEN):
            yield Stop(nodes=walker.places_of([walker.leader]), way=ways.PAUSE)

    def _tail(self, lengths: Sequence[int]) -> int:
        length = self.rng.choice(lengths)
        return min(length, 1) if self._is_slow else length

    def _hop(self, using: Ingredients, nodes: Sequence[str], outline: Outline) -> Hop:
        walker, chance, rng = self.walker, self._chance, self.rng
        places = walker.places_of(nodes)
        # After a write, a correct system lets only a shared node win.
        shared = [node for node in nodes if node in walker.majority]
        likely = shared if walker.is_serving else self._former_leaders(nodes) or shared
        has_centre = using.has_stars and not outline.crashes
        if len(nodes) == 2:  # The shared node needs no help, and a leader needs no election.
            has_centre &= outline.move == "deposes" and using.ends_after in ("", "write")
            has_centre &= walker.leader not in nodes and not outline.ending
            likely = [node for node in nodes if node not in shared]
        centre = rng.choice(likely if likely and chance(OFTEN) else nodes)
        links = permutations(places, 2) if using.has_late_messages else ()
        if outline.move == "returns":
            late = tuple(Late(*link) for link in links)
        else:
            late = tuple(self._late(*link) for link in links if chance(OFTEN))
        waits_s = sorted(walker.waits_s) or [0]
        slow_s = max(self._failover_s, waits_s[len(waits_s) * 9 // 10])
        return Hop(
            nodes=places,
            way=using.way,
            port=using.port,
            centre=walker.order.index(centre) if has_centre else None,
            tail=outline.tail,
            late=late,
            writes=rng.choice((1, 1, 1, 1, 5) if using.ends_after else (0, 1, 1, 1, 5)),
            ending=outline.ending,
            crash=self._crash(using.stop, nodes) if outline.crashes else None,
            overwrites=using.overwrites,
            is_busy=using.is_busy,
            limit_ms=round(1000 * max(LEAST_PATIENCE_S, PATIENCE * slow_s)),
        )

    def _late(self, sender: int, receiver: int) -> Late:
        every = Late(sender, receiver)
        few = Late(sender, receiver, self.rng.randint(1, 3), "lost")
        return self.rng.choice((every, every, few, Late(sender, receiver, 0, "overtaken")))
