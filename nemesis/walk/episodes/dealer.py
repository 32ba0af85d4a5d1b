"""Makes the random choices of a walk, among the ways that are allowed and that work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from math import exp, log
from random import Random
from typing import Any, TypeVar

from harness.core.checklist import FAILED_IN
from harness.core.operators import actions_of, operator_of
from harness.nemesis.walk import ways
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.demands import PATIENCE
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.chances import Chance
from harness.nemesis.walk.steps import Hop, Step
from harness.nemesis.walk.traps import IN_SYNC, Where
from harness.nemesis.walk.walker import Walker

TIME_SHARE = 0.08
"""A kind of step that is not needed for the hops gets at most this share of the time."""
LEAST_FAILOVER_S = 0.4
"""A system without elections has no failover, but its steps need time too."""

Card = TypeVar("Card")


@dataclass(slots=True)
class Dealer:
    """The episodes only read the state of the ``walker``.

    Attributes:
        allowed: the ways of the plan.
        ports: those that a hop may cut.
        spent_ns: the time of the steps so far, by their class.
        until_ns: when the episodes should be over.
        failover_s: the time of the first failover.
        is_first_try: whether no episode of the suite has aimed at the current row before.
    """

    rng: Random
    walker: Walker
    allowed: Sequence[str]
    ports: Sequence[int]
    spent_ns: Counter[type[Step]]
    until_ns: int
    failover_s: float = LEAST_FAILOVER_S
    is_first_try: bool = False
    _decks: dict[tuple[Any, ...], list[Any]] = field(default_factory=dict)

    @property
    def is_slow(self) -> bool:
        return self.failover_s > chances.SLOW_FAILOVER_S

    @property
    def hop_limit_ms(self) -> int:
        waits_s = sorted(self.walker.waits_s) or [0]
        return round(1000 * PATIENCE * max(self.failover_s, waits_s[len(waits_s) * 9 // 10]))

    def draws(self, chance: Chance) -> bool:
        if chance.is_hard and self.is_first_try:
            return True
        is_special = self.is_slow and chance.if_slow is not None
        return self.rng.random() < ((chance.if_slow or 0) if is_special else chance.usual)

    def deal(self, cards: Iterable[Card]) -> Card:
        """The next card of a shuffled deck."""
        deck = tuple(cards)
        rest: list[Card] = self._decks.setdefault(deck, [])
        if not rest:
            rest += self.rng.sample(deck, len(deck))
        return rest.pop()

    def size(self, sizes: Sequence[int]) -> int:
        """The next card, or the largest one in a first try."""
        return max(sizes) if self.is_first_try else self.deal(sizes)

    def least_tried(self, deck: str, cards: Sequence[Card]) -> Card:
        """Deals from a deck that lasts longer than a walk, so the suite's earlier walks count."""
        learnt, counts = self.walker.learnt, Counter(cards)
        names = {card: f"tries of {deck} {card}" for card in counts}
        card = min(counts, key=lambda one: (learnt[names[one]] + self.rng.random()) / counts[one])
        learnt.add(names[card])
        return card

    def point(self, way: str = ways.KILL) -> Where:
        """Where a step with this way harms its server. A simulated one cannot resume a stall."""
        if self.walker.traps.can_aim and ways.STALL in self.allowed:
            return None
        if way == ways.WAIT:
            return IN_SYNC
        if way in ways.DISK_ERRORS or ways.STALL not in self.allowed:
            return ""
        return self.rng.randrange(self.deal(chances.MOST_POINTS))

    def time_ms(self, failovers: tuple[float, float]) -> int:
        """A time from a range. Each order of magnitude is equally likely."""
        shortest, longest = map(log, failovers)
        return round(1000 * self.failover_s * exp(self.rng.uniform(shortest, longest)))

    def way(self, wanted: Sequence[str]) -> str:
        """The next card among those ways that are possible. Empty if there is none."""
        usable = self.usable(wanted)
        return self.deal(usable) if usable else ""

    def crash_way(self) -> str:
        return self.way(chances.CRASHES)

    def usable(self, wanted: Iterable[str]) -> list[str]:
        avoided = ways.POWER if self.has_failed_in(self.walker.episode) else ""
        allowed = (way for way in wanted if way in self.allowed and way != avoided)
        return [*filter(self.works, allowed)]

    @property
    def actions(self) -> list[str]:
        """The client's own actions that work."""
        operator = operator_of(self.walker.context.target)
        named = operator.named if operator and ways.ACTION in self.allowed else ()
        return [*filter(self.works, named)]

    @property
    def all_actions(self) -> list[str]:
        """Those, and ``compact``."""
        context = self.walker.context
        return [*filter(self.works, actions_of(context.target, context.cluster))]

    def works(self, means: str) -> bool:
        """Whether a way, a port or an action is still worth a try."""
        walker = self.walker
        methods = ways.WAYS[means].methods if means in ways.WAYS else (means,)
        reasons = walker.failures.get(means, [])
        if len(reasons) >= max(REFUSALS, walker.tries[means]):
            walker.note_once(means, f"The walk leaves out {means}: {reasons[-1]}.")
            return False
        return not any(map(walker.abilities.is_broken, methods))

    def has_failed_in(self, row: str) -> bool:
        """Whether a power loss in an episode for this row has preceded a failure in the suite."""
        return bool(self.walker.context.seen.points.visits[FAILED_IN + row])

    def has_time_for(self, *kinds: type[Step]) -> bool:
        return sum(self.spent_ns[kind] for kind in kinds) <= TIME_SHARE * self.spent_ns.total()

    def hop(self, nodes: Iterable[str]) -> Hop:
        """A hop without ingredients."""
        places = self.walker.places_of(nodes)
        return Hop(nodes=places, way=self.walker.usual_way, limit_ms=self.hop_limit_ms)

    def follower(self) -> str:
        """A node without which the others serve, if there is one."""
        walker = self.walker
        followers = walker.others(walker.leader)
        spare = [node for node in followers if node not in walker.tally.needed]
        return self.rng.choice(spare or followers)

    def node(self, at_leader: Chance) -> str:
        """The leader with this chance, if the others can do without it. Otherwise a follower."""
        is_leader = self.draws(at_leader) and not self.walker.tally.needed
        return self.walker.writer if is_leader else self.follower()

    def at(self, node: str) -> tuple[int]:
        """The ``nodes`` of a step about this one."""
        return (self.walker.order.index(node),)
