"""The random choices of a walk. Most are dealt like cards, so that a short walk gets each one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Any, TypeVar

from harness.core.checklist import FAILED_IN
from harness.nemesis.walk import ways
from harness.nemesis.walk.steps import (
    Step,
)
from harness.nemesis.walk.walker import Walker

OFTEN, SOMETIMES, RARELY, HARDLY = 0.7, 0.4, 0.15, 0.06
"""The chances of an ingredient in a triple, and of its use in a hop."""
TIME_SHARE = 0.08
"""A kind of step that is not needed for the hops gets at most this share of the time."""
SLOW_FAILOVER_S = 2.5
"""With a slower failover, most episodes spare the servers their time-outs. They reset connections,
let each election end, and have no stars. Tails are short, because calls pile up in an election."""
PATIENCE, LEAST_PATIENCE_S = 2.5, 1.0
"""A hop waits this many times as long as slow majorities have taken, but at least this time."""
REFUSALS = 2
"""A walk leaves out a way or an action that has had no effect this often, and never one."""

Card = TypeVar("Card")


@dataclass(slots=True)
class Dealer:
    """Chooses among the ways that are allowed, and that work on this system.

    Attributes:
        allowed: the ways of the plan.
        ports: those that a hop may cut.
        spent_ns: the time of the steps so far, by their class.
        failover_s: the time of the first failover.
    """

    rng: Random
    walker: Walker
    allowed: Sequence[str]
    ports: Sequence[int]
    spent_ns: Counter[type[Step]]
    failover_s: float = 0.0
    _decks: dict[str, list[Any]] = field(default_factory=dict)

    @property
    def is_slow(self) -> bool:
        return self.failover_s > SLOW_FAILOVER_S

    @property
    def hop_limit_ms(self) -> int:
        waits_s = sorted(self.walker.waits_s) or [0]
        slow_s = max(self.failover_s, waits_s[len(waits_s) * 9 // 10])
        return round(1000 * max(LEAST_PATIENCE_S, PATIENCE * slow_s))

    def has_failed_in(self, row: str) -> bool:
        """Whether a power loss in an episode for this row has preceded a failure in the suite."""
        return bool(self.walker.context.seen.points.visits[FAILED_IN + row])

    def crash_way(self) -> str:
        """Kills and power losses take turns. Empty if the walk has neither."""
        wanted = self.deal("crashes", (ways.KILL, ways.POWER))
        return next(iter(self.usable([wanted, ways.KILL])), "")

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def deal(self, deck: str, cards: Sequence[Card]) -> Card:
        """The next card of a shuffled deck."""
        rest: list[Card] = self._decks.setdefault(deck, [])
        if not rest:
            rest += self.rng.sample(cards, len(cards))
        return rest.pop()

    def uses(self, ingredient: str, times: int, of: int) -> bool:
        return self.deal(ingredient, [turn < times for turn in range(of)])

    def has_time_for(self, *kinds: type[Step]) -> bool:
        return sum(self.spent_ns[kind] for kind in kinds) <= TIME_SHARE * self.spent_ns.total()

    def works(self, means: str) -> bool:
        reasons = self.walker.failures.get(means, [])
        if len(reasons) < max(REFUSALS, self.walker.tries[means]):
            return True
        self.walker.note_once(means, f"The walk leaves out {means}: {reasons[-1]}.")
        return False

    def usable(self, wanted: Sequence[str]) -> list[str]:
        avoided = ways.POWER if self.has_failed_in(self.walker.episode) else ""
        allowed = (way for way in wanted if way in self.allowed and way != avoided)
        return [*filter(self.works, allowed)]

    def one_of(self, share: float, wanted: Sequence[str], actions: Sequence[str] = ()) -> str:
        """With this chance, one of the wanted ways that are possible, or one of the actions."""
        usable = [*self.usable(wanted), *filter(self.works, actions)]
        return self.rng.choice(usable) if usable and self.chance(share) else ""
