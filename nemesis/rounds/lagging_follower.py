"""A follower is disturbed while it catches up, and then the majority depends on it.

A cluster usually hides that its leader is stuck with one follower: the others commit, and the next
snapshot or election frees the follower. With a bare majority, none of that happens.

For the variant ``snapshot``, the servers need a small snapshot threshold.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from random import Random

from harness.core.cluster import HasDisks, Link, StallsDisks
from harness.core.errors import EnvironmentFailure
from harness.core.protocols import (
    Fault,
    FaultContext,
    NodeStatus,
    ReportsLogs,
    Variant,
)
from harness.core.util.tasks import shielded
from harness.nemesis.faults import serving, until
from harness.nemesis.network.shapes import across, around, between
from harness.nemesis.rounds.base import (
    POLL_S,
    Steering,
    SteeringFault,
    compact,
    is_disturbed,
    logs_of,
    transfer,
)
from harness.nemesis.rounds.install import InstallFault
from harness.nemesis.rounds.pace import (
    patience_s,
    writes_again,
)
from harness.nemesis.selectors import DOWN, majority

START_S = 0.5
STALL_S = 0.15
"""How long a round waits for the follower to reach a file operation."""
SECOND_SHARE = 0.5
ALL_SHARE = 0.25
"""The share of the rounds that end with all nodes connected.

If a follower does not even answer, a bare majority elects another leader, which hides the bug.
"""


class LaggingFollowerFault(SteeringFault):
    """Lets a follower fall behind, interrupts its recovery, and then needs it for the majority.

    A round has these steps:

    1. The follower misses many writes. In some rounds, the leader compacts its log. In others, the
       follower was the leader before, and has a long tail that is not committed.
    2. The follower begins to catch up. Up to three times, its answers are lost, and it may compact
       its log and restart. Or it crashes between two file operations.
    3. Only a bare majority with the follower is connected, until the follower has all entries.
       In some rounds, all nodes stay connected.
    4. In some rounds with five or more nodes, a second follower has been away all the time. The
       first one becomes the leader, and has to pass on what it has just got.
    """

    what = "followers are disturbed while they catch up, and then needed for the majority"
    achieved = "restarts: {kills}, followers that caught up: {recoveries}"

    aside: frozenset[Link] = frozenset()
    """The links of the second follower."""

    async def hold(self, context: FaultContext, links: Collection[Link]) -> None:
        await SteeringFault.hold(self, context, self.aside | {*links})

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        node, *others = self.followers(rng, leader.node)
        if has_tail := rng.random() < 0.4:
            node = leader.node
            await self.hold(context, around(node, self.order))
            context.burst(node, rng.randint(20, 60))
            if (new := await self.elected(context, leader)) is None:
                return
            leader, others = new, [it for it in self.followers(rng, new.node) if it != node]
        second = others[-1:] if len(self.order) >= 5 and rng.random() < SECOND_SHARE else []
        self.aside = across(second, self.order)
        await self.hold(context, around(node, self.order))
        for _ in range(2):
            context.burst(leader.node, rng.randint(4, 8 if has_tail else 20))
            await self.hops(4)
        if not has_tail and rng.random() < 0.7 and await compact(context, leader.node):
            await self.hops(1)
        self.take(context, self.held)
        for _ in range(rng.randint(1, 3)):
            await self.hold(context, ())
            if rng.random() < 0.4:
                await shielded(self._crash(context, node))
            else:
                await self._lose_answers(context, rng, node, leader.node)
            await self.start(context, (node,))
            await self.started(context)
            await until(lambda: serving(context, (node,)), patience_s(context, START_S), POLL_S)
        away = others[majority(len(self.order)) - 2 :]
        await self._depend_on(context, node, second if rng.random() < ALL_SHARE else away)
        self.take(context, self.aside)
        if second and await transfer(context, node):
            await self.elected(context, leader)
        self.aside = frozenset()
        if second:
            rest = [leader.node, *others[:-1]]
            await self._depend_on(context, second[0], rest[majority(len(self.order)) - 2 :])

    async def _lose_answers(
        self, context: FaultContext, rng: Random, node: str, leader: str
    ) -> None:
        context.burst(leader, 4)  # so that the leader need not wait for its next heartbeat
        await self.hops(rng.uniform(0.5, 6))
        await self.hold(context, between((node,), self.order))
        await self.hops(rng.uniform(1, 4))
        if rng.random() < 0.6 and await compact(context, node):
            await self.hops(1)
        if rng.random() < 0.6:
            await self.kill(context, node)
        self.take(context, self.held)

    async def _crash(self, context: FaultContext, node: str) -> None:
        """Kills a server before one of its next file operations, if its disk can stall it."""
        disks = context.cluster.disks if isinstance(context.cluster, HasDisks) else None
        if not isinstance(disks, StallsDisks) or is_disturbed(context):
            return
        context.take(DOWN, (node,))
        point = None
        with suppress(EnvironmentFailure):  # Real nodes have such disks only for disk faults.
            await until(lambda: disks.stall(node, 0.5), STALL_S, POLL_S)
            point = await disks.stall(node, 0)
        if point:
            self.take_down(context, node)
            await context.cluster.processes.kill(node)
        else:
            context.release(DOWN, (node,))

    async def _depend_on(self, context: FaultContext, node: str, away: list[str]) -> None:
        """Cuts off the nodes in ``away`` until the follower has all entries that there are now."""
        await self.hold(context, across(away, self.order))
        if not isinstance(context.target, ReportsLogs):
            near = [it for it in self.order if it not in away]
            self.counts["recoveries"] += await self.require(
                context, away, _seen(context, node, near)
            )
            return
        logs = await logs_of(context)
        ends = [(it.last_term, it.last_index) for name, it in logs.items() if name not in away]

        async def caught_up() -> bool:
            log = (await logs_of(context)).get(node)
            return log is not None and all((log.last_term, log.last_index) >= it for it in ends)

        self.counts["recoveries"] += await self.require(context, away, caught_up)


def _seen(context: FaultContext, node: str, near: list[str]) -> Callable[[], Awaitable[bool]]:
    """Returns a test of whether clients have seen that a follower has caught up.

    It has if it answers with the highest position so far, or if a write needed it.
    """
    operations, known = context.seen.operations, len(context.seen.operations)
    highest = max((it.position or 0 for it in operations[-100:]), default=0)
    is_needed = len(near) == majority(len(context.cluster.nodes))
    written = writes_again(context, near if is_needed else (node,))

    async def test() -> bool:
        own = (it.position or 0 for it in operations[known:] if it.node == node)
        return 0 < highest <= max(own, default=0) or await written()

    return test


class LaggingFollower(Steering):
    """Disturbs a follower while it catches up, and then makes the majority depend on it."""

    name = "lagging-follower"
    letter = "LA"
    injection = LaggingFollowerFault
    others: Mapping[str, type[Fault]] = dict.fromkeys(("snapshot", "snapshot-crash"), InstallFault)
    latency_ms = (2, 4)
    variants: Mapping[str, Variant] = {
        "follower": Variant("a follower loses answers or crashes while it catches up"),
        "snapshot": Variant("a follower misses so much that it needs a snapshot", by_name=True),
        "snapshot-crash": Variant(
            "as with snapshot, and it crashes while it installs it", "disk", by_name=True
        ),
    }
