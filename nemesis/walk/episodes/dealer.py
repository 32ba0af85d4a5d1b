"""Draws the details of a walk's steps, among the ways that are allowed and that work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import permutations
from math import exp, log
from random import Random

from harness.core.checklist import FAILED_IN
from harness.core.operators import actions_of, operator_of
from harness.nemesis.selectors import majority
from harness.nemesis.walk import ways
from harness.nemesis.walk.abilities import REFUSALS
from harness.nemesis.walk.demands import PATIENCE
from harness.nemesis.walk.steps import Hop, Late, Step
from harness.nemesis.walk.traps import IN_SYNC, Where
from harness.nemesis.walk.walker import Walker

LEAST_FAILOVER_S = 0.4
"""A system without elections has no failover, but its steps need time too."""
SLOW_FAILOVER_S = 2.5
"""With a slower failover, hops spare the servers their time-outs. They reset connections, and have
no stars. Tails are short, because calls pile up in an election."""
MOST_POINTS, MOST_MESSAGES, MOST_ROUNDS, MOST_WRITES = 16, 12, 6, 15
"""The largest sizes that do not depend on the server. A request and its answer are two rounds."""


@dataclass(slots=True)
class Dealer:
    """It only reads the state of the ``walker``.

    Attributes:
        allowed: the ways of the plan.
        ports: those that a hop may cut.
        spent_ns: the time of the steps so far, by their class.
        until_ns: when the episodes should be over.
        failover_s: the time of the first failover.
        left_out: the ways that the current episode does without.
    """

    rng: Random
    walker: Walker
    allowed: Sequence[str]
    ports: Sequence[int]
    spent_ns: Counter[type[Step]]
    until_ns: int
    failover_s: float = LEAST_FAILOVER_S
    left_out: Collection[str] = ()

    @property
    def is_slow(self) -> bool:
        return self.failover_s > SLOW_FAILOVER_S

    @property
    def is_late(self) -> bool:
        return self.walker.now() >= self.until_ns

    def coin(self) -> bool:
        return self.rng.random() < 1 / 2

    def rarely(self) -> bool:
        return self.rng.random() < 1 / 8

    def size(self, most: int) -> int:
        """A number from 0 to ``most``. Each order of magnitude is equally likely."""
        return min(most, int(exp(self.rng.uniform(0, log(most + 2)))) - 1)

    def time_ms(self, failovers: tuple[float, float]) -> int:
        """A time from a range. Each order of magnitude is equally likely."""
        shortest, longest = map(log, failovers)
        return self.ms(exp(self.rng.uniform(shortest, longest)))

    def ms(self, failovers: float) -> int:
        return round(1000 * failovers * self.failover_s)

    # -- ways ------------------------------------------------------------------------------------

    def way(self, wanted: Iterable[str]) -> str:
        """One of those ways that are possible. Empty if there is none."""
        return self.rng.choice(self.usable(wanted) or [""])

    def usable(self, wanted: Iterable[str]) -> list[str]:
        has_failed = self.walker.context.seen.points.visits[FAILED_IN + self.walker.episode]
        avoided = (*self.left_out, ways.POWER) if has_failed else self.left_out
        return [
            way for way in wanted if way in self.allowed and way not in avoided and self.works(way)
        ]

    def works(self, means: str) -> bool:
        """Whether a way, a port or an action is still worth a try."""
        walker = self.walker
        methods = ways.WAYS[means].methods if means in ways.WAYS else (means,)
        reasons = walker.failures.get(means, [])
        if len(reasons) >= max(REFUSALS, walker.tries[means]):
            walker.note_once(means, f"The walk leaves out {means}: {reasons[-1]}.")
            return False
        return not any(map(walker.abilities.is_broken, methods))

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

    @property
    def can_aim(self) -> bool:
        """Whether a server can stall at a named file operation, and continue afterwards."""
        return self.walker.traps.can_aim and ways.STALL in self.allowed

    def point(self, way: str) -> Where:
        """Where a step with this way harms its server."""
        if self.can_aim:
            return None
        if way == ways.WAIT:
            return IN_SYNC
        if way in ways.DISK_ERRORS or ways.STALL not in self.allowed:
            return ""
        return self.size(MOST_POINTS)

    # -- nodes and hops --------------------------------------------------------------------------

    def at(self, node: str) -> tuple[int]:
        """The ``nodes`` of a step about this one."""
        return (self.walker.order.index(node),)

    def follower(self) -> str:
        """If possible, one that is present and unharmed, and without which the others serve."""
        walker = self.walker
        unfit = {*walker.tally.needed, *walker.stopped, *walker.harmed, *walker.removed}
        followers = self.rng.sample(walker.others(walker.leader), len(walker.order) - 1)
        return min(followers, key=lambda node: (node in unfit, node not in walker.majority))

    def majority(self, having: Collection[str] = (), lacking: Collection[str] = ()) -> list[str]:
        """A bare majority. Mostly it shares as few nodes as possible with the last one."""
        walker = self.walker
        wanted = {*having, *walker.tally.needed}
        last = () if self.rarely() else walker.majority
        nodes = self.rng.sample(walker.order, len(walker.order))
        nodes.sort(key=lambda node: node in last)
        nodes.sort(key=lambda node: node in walker.removed)
        nodes.sort(key=lambda node: node in lacking)
        nodes.sort(key=lambda node: node not in wanted)
        return nodes[: majority(len(nodes))]

    def hop(self, nodes: Collection[str]) -> Hop:
        """A plain hop. It is brief if an operation waits among the nodes, which may never serve."""
        walker = self.walker
        waits_s = sorted(walker.waits_s) or [0]
        limit_ms = round(1000 * PATIENCE * max(self.failover_s, waits_s[len(waits_s) * 9 // 10]))
        if not {*nodes}.isdisjoint((*walker.waiting, *walker.removed)):
            limit_ms = self.ms(2)
        return Hop(nodes=walker.places_of(nodes), way=walker.usual_way, limit_ms=limit_ms)

    def varied_hop(self, nodes: Sequence[str]) -> Hop:
        """A hop with a random way, random writes and old messages, and perhaps a chosen winner."""
        walker, hop = self.walker, self.hop(nodes)
        if self.usable([ways.RESET]) and self.is_slow != self.rarely():
            hop = hop.but(way=ways.RESET)
        if walker.leader not in nodes:
            hop = hop.but(tail=self.size(2 if self.is_slow else MOST_WRITES))
        if walker.gates.exist:
            hop = hop.but(late=self._old_messages(hop.nodes))
        if walker.gates.exist and not (self.is_slow or walker.leader in nodes) and self.coin():
            hop = hop.but(centre=walker.order.index(self._centre(nodes)))
        writes = self.size(MOST_WRITES) if self.rarely() else 1
        return hop.but(writes=writes, overwrites=self.coin())

    def _centre(self, nodes: Sequence[str]) -> str:
        """Of two nodes, the shared one needs no help, so the other one gets the chance."""
        joining = [node for node in nodes if node not in self.walker.majority]
        return self.rng.choice(joining if joining and not nodes[2:] else nodes)

    def _old_messages(self, places: Sequence[int]) -> tuple[Late, ...]:
        """All are lost, or all arrive, or each link has its own fate."""
        kept = [Late(*link) for link in permutations(places, 2)]
        mixed = [self.rng.choice(self._fates(late)) for late in kept]
        return tuple(self.rng.choice(([], kept, mixed)))

    def _fates(self, kept: Late) -> Sequence[Late]:
        few = kept._replace(delivers=self.size(3), rest="lost")
        return kept, few, kept._replace(rest="overtaken")
