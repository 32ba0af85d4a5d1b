"""The recording of a cluster: a short tour through the phases that a load alone never reaches.

Nodes leave by signals, so the tour needs no firewall. It has no power loss, so it stays within what
any replicated system promises.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence

from harness.core.history.steps import only_reads
from harness.core.operations import is_answer
from harness.core.operators import COMPACT, leader_of
from harness.core.points import FORMER_LEADER, LONG_CATCH_UP, NEEDED, SHORT_CATCH_UP
from harness.core.protocols import HasLeader
from harness.core.util.rng import derive
from harness.core.util.tasks import task_group
from harness.optional.crashes.cluster_steps import ClusterSteps, Stalled
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.steps import DRAWS, TURN
from harness.optional.crashes.timeline import (
    BESIDE,
    JOIN,
    READ,
    START,
    STOP,
    TOGETHER,
    WRITE,
    Timeline,
)

FEW = 3
"""The number of writes between two events."""
STATUS_S, TAIL_S = 1.0, 0.3
"""How long the nodes may take to name the leader, and how long its last calls wait."""
GLANCE_S = 1.0
"""How long a cluster gets at first for a write without one follower."""
TIME_SHARE = 0.6
"""After this share of the time limit, the tour begins no further part."""


class Tour(ClusterSteps):
    """The tour in progress. The servers run already."""

    def __init__(self, servers: Servers, timeline: Timeline, *, patient: bool) -> None:
        super().__init__(servers, timeline, patient=patient)
        self.running = [*servers.nodes]
        self._rng = derive(self.spec.seed, "tour")
        self._returned = ""

    async def _follow(self, step: str, *, is_near_end: bool) -> None:  # noqa: ARG002
        """Makes the whole tour: writes and reads, and then each part for which there is time."""
        if not isinstance(self.target, HasLeader):
            self.servers.remarks.append("The client has no leader(), so chance chose who leaves.")
        for _ in range(FEW + self.spec.min_operations // 5):
            await self._take(WRITE, slow_syncs=True)
        await self._take(TOGETHER, slow_syncs=True)
        await self._take(READ)
        self.servers.note_readers([read for read in self.timeline.operations if read.final])
        parts = [
            (self._miss_many, LONG_CATCH_UP),
            (self._act_at_one_node, "the actions"),
            (self._replace_leader, FORMER_LEADER),
            (self._swap, f"{NEEDED} and {SHORT_CATCH_UP}"),
        ]
        for number, (part, _) in enumerate(parts):
            if self._since_s(0) > TIME_SHARE * self.spec.time_limit_s:
                left_out = ", ".join(name for _, name in parts[number:])
                self.servers.remarks.append(f"There was no time to record {left_out}.")
                break
            if part == self._act_at_one_node or not self.servers.needs_all:
                try:
                    await part()
                except Stalled:
                    self.servers.needs_all = True
                    self.servers.remarks.append(
                        "The cluster did not serve while a node was down, so the recording lacks "
                        "some returns of nodes."
                    )
                    await self._take(JOIN)
                await self._take(READ)
        is_owed = self.servers.run.plan.promises.owes_failover
        if is_owed and self.servers.needs_all and self._majority < len(self.servers.nodes):
            await self._compare_followers()

    async def _compare_followers(self) -> None:
        """Ends the tour without a verdict if the cluster needs only some of its followers."""
        leader = await self._leader()
        nodes = [node for node in self.servers.nodes if node != leader]
        needed = nodes
        for limit_s in (min(GLANCE_S, self.wait_s), self.wait_s):
            needed = [node for node in needed if not await self._serves_without(node, limit_s)]
            doubt = _lag_words(needed, {*nodes} - {*needed}, are_followers=bool(leader))
            if not doubt:
                return
        self._end("", doubt)

    async def _serves_without(self, absent: str, limit_s: float) -> bool:
        """Returns whether the others take a write in time while one node is briefly away."""
        await self._leave([absent])
        self._begin(WRITE)
        has_served = False
        while not has_served and self._step_s() < limit_s:
            await asyncio.sleep(self._step_s() / 2)
            for node in self.running:
                has_served = has_served or await self._takes_write(node, limit_s)
        await self._take(JOIN)
        await self._take(WRITE)
        await self._take(READ)
        return has_served

    async def _takes_write(self, node: str, limit_s: float) -> bool:
        """Returns whether a node answers all of the workload's calls through the next change."""
        timeout_s = min(limit_s, self.spec.operation_timeout_s)
        for draw in range(DRAWS):
            thread = (1 + draw // TURN) % self.spec.concurrency
            if (call := self.workload.next(thread)) is None:
                break
            done = await self._call(thread, call, node, timeout_s)
            if not is_answer(done.outcome, done.error):
                return False
            if not only_reads(call):
                return True
        return False

    async def _miss_many(self) -> None:
        """A follower needs a snapshot, because the others have compacted their logs.

        Many servers keep old entries in memory, and forget them only in a restart.
        """
        _, follower, *_ = await self._by_role()
        await self._leave([follower])
        await self._fill()
        others = [*self.running]
        if f"{COMPACT}()" in self.servers.actions():
            for node in others:
                await self._take(f"{COMPACT}()", (node,))
        await self._leave(others, orderly=True)
        await self._return(others, START)
        await self._return([follower], LONG_CATCH_UP)

    async def _act_at_one_node(self) -> None:
        node = self._rng.choice(self.running)
        for prefix in ("", BESIDE):
            for action in self.servers.actions():
                await self._take(prefix + action, (node,))
                await self._take(WRITE)

    async def _replace_leader(self) -> None:
        """The leader logs writes that no follower gets, and returns after an election."""
        leader, *followers = await self._by_role()
        self._begin(TOGETHER)
        await self._call_once_each(leader, self.spec.operation_timeout_s)  # This connects them.
        for node in followers:
            await self.cluster.processes.pause(node)
        calls = asyncio.create_task(self._call_once_each(leader, TAIL_S))
        try:
            await asyncio.wait([calls], timeout=TAIL_S)
            await self._leave(self.servers.nodes)
            await calls
        finally:
            calls.cancel()
        await self._return(followers, START)
        await self._return([leader], FORMER_LEADER)

    async def _swap(self) -> None:
        """A follower returns when the majority needs it. The others then catch up by the log."""
        _, first, *_ = await self._by_role()
        await self._leave([first])
        await self._write_a_few()
        followers = (await self._by_role())[1:]
        minority = len(self.servers.nodes) - self._majority
        others = followers[:minority]
        await self._leave(others)
        await self._return([first], NEEDED)
        await self._return(others, SHORT_CATCH_UP)

    @property
    def _majority(self) -> int:
        return len(self.servers.nodes) // 2 + 1

    async def _leader(self) -> str:
        if not isinstance(self.target, HasLeader):
            return ""
        status = leader_of(await self.target.statuses(self.cluster, STATUS_S))
        return status.node if status else ""

    async def _by_role(self) -> list[str]:
        """The running nodes: first the leader, and last the follower that has just returned."""
        leader = await self._leader()
        shuffled = self._rng.sample(self.running, len(self.running))
        return sorted(shuffled, key=lambda node: (node != leader, node == self._returned))

    async def _call_once_each(self, node: str, timeout_s: float) -> None:
        async with task_group() as group:
            for thread in range(self.spec.concurrency):
                if call := self.workload.next(thread):
                    group.create_task(self._call(thread, call, node, timeout_s))

    async def _leave(self, nodes: Collection[str], *, orderly: bool = False) -> None:
        if orderly:
            self._begin(STOP, tuple(nodes))
        await self._take_away(nodes, orderly=orderly)
        self._keep_output()

    async def _return(self, nodes: Sequence[str], step: str) -> None:
        """Starts absent nodes as one ``step``, and writes. May raise :class:`Stalled`.

        The first writes belong to the step, because a server may finish its work only then.
        """
        self._begin(step, tuple(nodes))
        self._returned = nodes[0]
        if {*nodes} == {*self.away}:
            await self._start_all()
        elif not await self._serve_with(nodes, self.wait_s):
            raise Stalled
        self.servers.slowest_return_s = max(self.servers.slowest_return_s, self._step_s())
        if step == START:
            self.servers.times_s[START].append(self._step_s())
        for _ in range(FEW):
            await self._make(WRITE)
        self._keep_output()

    async def _write_a_few(self) -> None:
        for _ in range(FEW):
            await self._take(WRITE)


def _lag_words(needed: Collection[str], spare: Collection[str], *, are_followers: bool) -> str:
    """The doubt about a cluster that serves without each ``spare`` node, but needs the others.

    Empty if it needs all nodes, or only one that may be its primary.
    """
    possible_primaries = 0 if are_followers else 1
    if not spare or len(needed) <= possible_primaries:
        return ""
    suspects = " or ".join(sorted(spare))
    return (
        f"{suspects} may never have caught up, or the cluster is slow to notice a missing node. It "
        f"took writes without {suspects}, but none without {' or '.join(sorted(needed))}. Read the "
        f"log of {suspects}, or wait longer with --recovery-timeout. If the nodes have fixed "
        "roles, pass --failover off"
    )
