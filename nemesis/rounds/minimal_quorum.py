"""Chooses by their logs and terms which nodes take part in each election.

A random majority nearly always contains the best log. The rules of elections and commits matter
only if the logs differ, and if the majority has just enough of the committed entries.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from random import Random
from typing import Literal

from harness.core.protocols import Fault, FaultContext, LogStatus, NodeStatus, ReportsLogs, Variant
from harness.nemesis.network.shapes import between
from harness.nemesis.rounds.base import (
    STEERING,
    Steering,
    SteeringFault,
    logs_of,
)
from harness.nemesis.rounds.stepwise import StepwiseFault
from harness.nemesis.rounds.witness import WitnessFault
from harness.nemesis.selectors import majority

Rank = Callable[[LogStatus], tuple[int, ...]]

FIRST: Mapping[str, Rank] = {
    "oldest": lambda it: (it.last_term, it.last_index),
    "newest": lambda it: (-it.last_term, -it.last_index),
    "longest": lambda it: (-it.last_index, it.last_term),
    "lowest term": lambda it: (it.term, -it.last_index),
}
"""The rules that choose the first node of a majority. The others have the oldest logs."""


def survivors(
    logs: Mapping[str, LogStatus], nodes: Sequence[str], rule: str, size: int
) -> list[str]:
    """Chooses ``size`` of the nodes by a rule of :data:`FIRST`. Earlier nodes win ties."""
    first = sorted(nodes, key=lambda node: FIRST[rule](logs[node]))[:1]
    oldest = sorted(nodes, key=lambda node: FIRST["oldest"](logs[node]))
    return [*first, *(node for node in oldest if node not in first)][:size]


@dataclass(kw_only=True)
class MinimalQuorumFault(SteeringFault):
    """Lets several leaders in a row reach only some nodes, and only for a few messages.

    After each leader, a bare majority without this leader stays connected and elects the next one.
    With ``how="kill"``, the leader is also killed, and restarts when it is chosen again.
    If the nodes do not report their logs, the fault guesses them from whom each leader reached.
    """

    how: Literal["cut", "kill"]

    what = "majorities that are chosen by their logs and terms elect one leader after the other"
    goal = "elections"
    achieved = "elections: {elections}, among unequal logs: {unequal}"

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        quorum = majority(len(self.order))
        group = [leader.node, *self.followers(rng, leader.node)]
        logs: dict[str, LogStatus] = {}
        self.guessed = dict.fromkeys(self.order, LogStatus(leader.term, leader.term, 0))
        for number in range(rng.randint(3, 5)):
            await self._lead(context, rng, leader, group, first=number == 0)
            if self.over and number and context.held(STEERING):
                return  # Another fault waits for its turn.
            logs = {it: logs[it] for it in self.down if it in logs}
            logs |= (
                await logs_of(context) if isinstance(context.target, ReportsLogs) else self.guessed
            )
            able = [node for node in self.followers(rng, leader.node) if node in logs]
            if len(able) < quorum:
                return
            group = survivors(logs, able, rng.choice(tuple(FIRST)), quorum)
            if self.how == "kill":
                await self.kill(context, leader.node)
            await self.start(context, group)
            if rng.random() < 0.8:
                self.take(context, self.links)
            if rng.random() < 0.3:
                await self._race(context, rng, leader)
            await self.hold(context, self.links - between(group, group))
            new = await self.elected(context, leader, self.latency_ms / 1000)
            if new is None:
                return
            leader = new
            group = group if new.node in group else [new.node, *group[:-1]]
            ends = {(logs[it].last_term, logs[it].last_index) for it in group if it in logs}
            self.counts.update(elections=1, unequal=len(ends) > 1)

    async def _race(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        """Lets all nodes campaign together, while links hold and release packets at random.

        So nodes hear of candidates and terms in any order.
        """
        await self.time_out(context)
        self.take(context, between((leader.node,), self.order))
        share = rng.uniform(0.3, 0.7)
        for _ in range(rng.randint(6, 14)):
            await self.hold(context, [it for it in sorted(self.links) if rng.random() < share])
            await self.hops(rng.uniform(0.3, 1.2))

    async def _lead(
        self,
        context: FaultContext,
        rng: Random,
        status: NodeStatus,
        group: Sequence[str],
        *,
        first: bool,
    ) -> None:
        """Lets a leader reach some of its group for a short time. Then all links hold."""
        leader = status.node
        others = [node for node in group if node != leader]
        most = majority(len(self.order)) - 1
        reach = rng.randint(0, most - 1) if first or rng.random() < 0.5 else most
        reached = (leader, *rng.sample(others, min(reach, len(others))))
        await self.hold(context, self.links - between(reached, reached))
        calls = rng.randint(6, 20) if first else rng.choice((0, 0, 2, 8))
        context.burst(leader, calls)
        log = LogStatus(status.term, status.term, self.guessed[leader].last_index + 1 + calls)
        self.guessed |= dict.fromkeys(reached, log)
        await self.hops(rng.uniform(1, 7))
        await self.hold(context, self.links)


class MinimalQuorum(Steering):
    """Leaves only a bare majority, chosen by the nodes' logs and terms."""

    name = "minimal-quorum"
    letter = "E"
    injection = MinimalQuorumFault
    others: Mapping[str, type[Fault]] = {
        "stepwise": StepwiseFault,
        **dict.fromkeys(("witness", "witness-power", "witness-flip"), WitnessFault),
    }
    latency_ms = (7, 12)
    variants: Mapping[str, Variant] = {
        "cut": Variant("all nodes except a chosen majority are cut off"),
        "kill": Variant("as with cut, and each leader is killed"),
        "stepwise": Variant("each leader is cut off after a few hops of packets", by_name=True),
        "witness": Variant("only one node of the next majority has the last writes", by_name=True),
        "witness-flip": Variant(
            "as with witness, and bits of its data flip", "disk", by_name=True, damages=True
        ),
        "witness-power": Variant(
            "as with witness, and that node loses its power", "power", by_name=True
        ),
    }
