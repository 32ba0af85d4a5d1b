"""Base classes of faults that repeat a short sequence of steps, a *round*, until they end.

Each round has its own random choices, which depend only on the fault's seed and the round's number.
So a shorter fault has the same first rounds.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from math import inf
from random import Random
from typing import TypeVar, cast

from harness.core.cluster import (
    Link,
    LinkBehaviour,
    SeesConnections,
    TakesHeldMessages,
)
from harness.core.errors import EnvironmentFailure
from harness.core.faults import BARE_MAJORITY, Effect, Proof
from harness.core.operators import lacking
from harness.core.protocols import (
    FaultContext,
    HasCompaction,
    HasLeader,
    HasTransfer,
    LogStatus,
    NodeStatus,
    ReportsLogs,
    Resolved,
    Target,
)
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.reference_counts import MAY_EXIT, MAY_EXIT_LATER, NO_WRITES
from harness.core.util.rng import derive
from harness.core.values import Value, freeze
from harness.core.wording import counted
from harness.nemesis.faults import (
    REFUSED,
    Ms,
    having,
    in_state,
    let_go,
    state_of,
    stop,
    until,
    wait_to_begin,
)
from harness.nemesis.intact import DAMAGED
from harness.nemesis.network.links import COUNTERS, grown
from harness.nemesis.network.shapes import between
from harness.nemesis.planner import Draft, Family
from harness.nemesis.rounds.pace import (
    ASK_S,
    LONGEST_S,
    REAL_LATENCY_MS,
    ask_s,
    is_paced,
    patience_s,
    work_s,
    writes_again,
)
from harness.nemesis.selectors import DOWN, LEADER_WAIT_S, Who
from harness.nemesis.servers import crash, restart
from harness.nemesis.shortage import CrashRiskFault

STEERING = "steering"
"""The name of the reference count with which faults queue for the control of the links."""
POLL_S = 0.015
DISTURBED_S = 0.9
MAJORITY_S = 7.0
"""How long a round waits for a healthy majority. The availability check allows less time."""
LONG_S = 1.0
"""Shorter periods with a bare majority are not recorded."""
START_S = 8.0
"""How long the rounds of a fault wait for real servers to start, in total."""
READ_BACK = 4
"""How many of the last changed keys clients read at every node after a round."""

T = TypeVar("T")

Late = Callable[[], bool]
"""Delivers a message that was taken from its link. Returns whether it arrived."""


def is_disturbed(context: FaultContext) -> bool:
    """Whether another fault is active."""
    past = MAY_EXIT, MAY_EXIT_LATER, DAMAGED  # These references outlast their faults.
    return bool(context.claims.kinds(context.id) - {STEERING, *past})


async def await_system(
    context: FaultContext, ask: Callable[[], Awaitable[T]], limit_s: float, poll_s: float
) -> T:
    """Like :func:`until`, but waits at most :data:`DISTURBED_S` while other faults are active.

    These faults may be the reason why the system does not react, and may wait for this fault.
    """
    loop = asyncio.get_running_loop()
    deadline, disturbed_s = loop.time() + limit_s, 0.0
    while True:
        asked = loop.time()
        answer = await ask()
        if answer or asked >= deadline or disturbed_s >= DISTURBED_S:
            return answer
        await asyncio.sleep(poll_s)
        if is_disturbed(context):
            disturbed_s += loop.time() - asked


async def statuses_of(context: FaultContext) -> Mapping[str, NodeStatus]:
    """The status of each node that answers at once."""
    return await cast(HasLeader, context.target).statuses(context.cluster, ask_s(context))


async def logs_of(context: FaultContext) -> Mapping[str, LogStatus]:
    """The end of the log of each node that answers at once. Empty if the target reports none."""
    target = context.target
    return (
        await target.logs(context.cluster, ask_s(context))
        if isinstance(target, ReportsLogs)
        else {}
    )


async def transfer(context: FaultContext, to: str, timeout_s: float = ASK_S) -> bool:
    """Asks for a transfer of the leadership, if the target can. Returns whether it accepted."""
    if isinstance(context.target, HasTransfer):
        with suppress(*REFUSED):
            await context.target.transfer(context.cluster, to, max(timeout_s, ask_s(context)))
            return True
    return False


async def follows(context: FaultContext, node: str, leader: str) -> bool:
    """Whether a node answers, and takes ``leader`` for the leader."""
    status = (await statuses_of(context)).get(node)
    return status is not None and status.leader == leader


async def compact(context: FaultContext, node: str) -> bool:
    """Asks a node for a snapshot, if the target can. Returns whether it asked, even in vain."""
    if not isinstance(context.target, HasCompaction):
        return False
    with suppress(*REFUSED):
        await context.target.compact(context.cluster, node, ask_s(context))
    return True


async def successor(context: FaultContext, of: NodeStatus) -> NodeStatus | None:
    """The leader, if it leads a later term than ``of``."""
    leader = await context.leading(ask_s(context))
    return leader if leader and leader.term > of.term else None


@dataclass(kw_only=True)
class RoundsFault(CrashRiskFault):
    """Base class of faults that work in rounds, and may kill any server for a short time."""

    seed: int
    who: Who = "all"

    def __post_init__(self) -> None:
        super().__post_init__()
        self.nodes = self.order
        self.over = False
        self.counts: Counter[str] = Counter()
        """What happened in the rounds, for the proof."""
        self.down: list[str] = []
        self.killed: dict[str, None] = {}
        self.starting: set[str] = set()
        """The killed servers that are not known to listen again."""

    def take_down(self, context: FaultContext, node: str) -> None:
        """Notes that this fault kills a server, and has to restart it."""
        context.take(DOWN, (node,))
        self.down.append(node)
        self.killed[node] = None
        self.starting.add(node)
        self.counts["kills"] += 1

    async def kill(self, context: FaultContext, node: str, *, power: bool = False) -> bool:
        """Kills a server, unless it is paused or another fault needs it. Returns whether it did."""
        if await state_of(context, node) != "running" or node in context.held(DOWN):
            return False
        self.take_down(context, node)
        await crash(context, node, power=power)
        return True

    async def start(self, context: FaultContext, nodes: Iterable[str]) -> None:
        """Restarts those of the nodes that this fault has killed."""
        for node in [it for it in nodes if it in self.down]:
            await let_go(context, DOWN, context.cluster.processes.start, node)
            self.down.remove(node)

    async def restart_now(self, context: FaultContext, node: str) -> None:
        """Kills a server if :meth:`kill` may, and starts it again at once."""
        await self.kill(context, node)
        await self.start(context, (node,))

    async def finish(self) -> None:
        """Waits until the current round is over."""
        self.over = True
        await asyncio.gather(*self.tasks)


@dataclass(kw_only=True)
class SteeringFault(RoundsFault):
    """Base class of faults that decide in each step of a round which links hold their packets.

    A link that holds packets keeps its connection. So it works again at once, unlike a link that
    was cut. Faults of this class take turns round by round, because they would spoil each other.

    Attributes:
        latency_ms: the delay on all links during a round. It gives the fault time to act between
            two messages.
    """

    latency_ms: Ms

    what = ""
    """The fault as text."""
    achieved = "restarts: {kills}"
    """What the rounds achieved, with names of :attr:`counts` in braces."""
    goal = ""
    """The name of a count without which the fault has had no effect on real nodes."""
    achieved_late = ""
    """The rest of this text, if messages that were taken from their links have arrived late."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.links = between(self.order, self.order)
        self.held: frozenset[Link] = frozenset()
        self._work_s, self._start_s = 0.0, START_S
        self._deadline = inf
        """When the last round stops waiting for the system."""
        self._periods: list[tuple[int, int, list[str]]] = []
        """See :data:`BARE_MAJORITY`."""

    async def round(self, context: FaultContext, rng: Random, leader: NodeStatus) -> None:
        """Makes one round. Afterwards all links are released, and killed servers restart."""
        raise NotImplementedError

    def outcome(self) -> str:
        """What the rounds achieved, as text."""
        late = self.achieved_late if self.counts["late"] else ""
        return (self.achieved + late).format_map(self.counts)

    async def begin(self, context: FaultContext) -> Resolved:
        """Waits for a leader. A background task makes the rounds."""
        leader = await wait_to_begin(
            context, "a leader", lambda: self.turn(context), LEADER_WAIT_S, POLL_S
        )
        if leader is None:
            raise EnvironmentFailure("there was no leader")
        self.before = await context.cluster.network.shaped()
        loop, left_s = asyncio.get_running_loop(), context.left_s
        self._began = loop.time()
        if is_paced(context):
            self.latency_ms, self._work_s = max(self.latency_ms, REAL_LATENCY_MS), work_s(context)
            context = replace(context, left_s=lambda: min(left_s(), self._deadline - loop.time()))
        self.tasks.append(asyncio.create_task(self._rounds(context, leader)))
        effects = having(self.nodes, Effect.INTERRUPTED)
        return Resolved(self.what, {"nodes": self.nodes}, effects=effects)

    async def turn(self, context: FaultContext) -> NodeStatus | None:
        """The leader, if there is one and it is this fault's turn."""
        if not context.is_first(STEERING):
            return None
        leader = await context.leading(ask_s(context))
        if leader is None:
            await asyncio.sleep(ASK_S)
        return leader

    async def _rounds(self, context: FaultContext, leader: NodeStatus | None) -> None:
        for number in count():
            rng = derive(self.seed, f"round/{number}")
            while leader is None:
                if self.over:
                    context.release(STEERING)
                    return
                await asyncio.sleep(POLL_S)
                leader = None if self.over else await self.turn(context)
            # Other faults must not take these links for cut or slow by mistake.
            context.take("cut", self.links)
            context.take(COUNTERS["slow"], self.links)
            await self.hold(context, ())
            await self.round(context, rng, leader)
            self.counts["rounds"] += 1
            await self._release(context)
            await self.start(context, self.order)
            if is_paced(context):
                await self.written(context, self.order)
            leader = None
            await asyncio.sleep(rng.uniform(0, 0.06))

    async def _release(self, context: FaultContext) -> None:
        await context.cluster.network.shape(context.id, {})
        self.held = frozenset()
        for claim in ("cut", COUNTERS["slow"], STEERING):
            context.release(claim)

    async def hold(self, context: FaultContext, links: Collection[Link]) -> None:
        """Holds the packets on these links, and releases those on all other links."""
        self.held = frozenset(links)
        delay_ns = self.latency_ms * MILLISECOND
        ways = LinkBehaviour(delay_ns), LinkBehaviour(delay_ns, holds=True)
        wanted = {link: ways[link in self.held] for link in sorted(self.links)}
        await context.cluster.network.shape(context.id, wanted)

    def take(self, context: FaultContext, links: Collection[Link]) -> list[Late]:
        """Takes the held messages from links. They are lost unless the caller delivers them.

        Only a simulated network can do this. On real nodes, the packets stay where they are.
        """
        network = context.cluster.network
        if not isinstance(network, TakesHeldMessages):
            return []
        return [late for link in sorted(links) for late in network.take_held(link)]

    async def separate(self, context: FaultContext, *groups: Sequence[str]) -> None:
        """Connects only the nodes within each group. Messages that were held so far are lost."""
        self.take(context, self.held)
        await self.hold(context, self.links.difference(*(between(it, it) for it in groups)))

    async def hops(self, number: float) -> None:
        """Waits as long as this number of messages take, if each is the answer to the last one."""
        await asyncio.sleep(number * (self.latency_ms + 1) / 1000 + number * self._work_s)

    async def started(self, context: FaultContext) -> None:
        """Waits until restarted real servers listen, which can take longer than any election."""
        network, loop = context.cluster.network, asyncio.get_running_loop()
        if not (self.starting and is_paced(context) and isinstance(network, SeesConnections)):
            return

        async def silent() -> list[str]:
            running = await in_state(context, sorted(self.starting), "running")
            return [node for node in running if not await network.listening(node)]

        began = loop.time()
        with suppress(*REFUSED):
            await until(silent, self._start_s, none=True)
        self._start_s -= loop.time() - began
        self._deadline += loop.time() - began
        self.starting.intersection_update(self.down)

    async def written(self, context: FaultContext, nodes: Collection[str]) -> bool:
        """Waits until one of the nodes acknowledges a new write. Returns whether one did.

        Then clients read the last writes at all nodes, which shows old and lost data.
        """
        await self.started(context)
        done = await await_system(context, writes_again(context, nodes), patience_s(context), 0.005)
        context.seen.read_back(self.order, READ_BACK)
        return done

    async def served(self, context: FaultContext, leader: str, hops: float) -> None:
        """Waits until a new leader has served clients. That takes ``hops`` in the simulation."""
        await (self.written(context, (leader,)) if is_paced(context) else self.hops(hops))

    @contextmanager
    def only_reads(self, context: FaultContext) -> Iterator[None]:
        """Keeps the clients from writing, except in the bursts that the round asks for."""
        context.take(NO_WRITES, self.order)
        try:
            yield
        finally:
            context.release(NO_WRITES)

    async def elected(
        self, context: FaultContext, after: NodeStatus, poll_s: float = POLL_S
    ) -> NodeStatus | None:
        """Waits for a leader in a later term than ``after``. None if none is elected in time."""
        later = partial(successor, context, after)
        seen, since_ns = context.seen, context.seen.now()
        seen.read_back(self.order, 1)  # These reads wait for the new leader's first moment.
        new = await await_system(context, later, patience_s(context), poll_s)
        seen.election_s = max(seen.election_s, (seen.now() - since_ns) / SECOND)
        if new is not None:
            seen.read_back((new.node,), 2)
        return new

    async def require(
        self, context: FaultContext, away: Collection[str], done: Callable[[], Awaitable[object]]
    ) -> bool:
        """Waits for something that the nodes must achieve without ``away``. Returns if they did.

        All links between these nodes must work. The check ``availability`` judges this time.
        """
        await self.started(context)
        loop, limit_s = asyncio.get_running_loop(), patience_s(context, MAJORITY_S)
        since = loop.time()
        answer = await await_system(context, done, limit_s, 2 * POLL_S)
        if loop.time() >= since + LONG_S:
            start, end = (round((it - self._began) * SECOND) for it in (since, loop.time()))
            self._periods.append((start, end, [*away, *self.down]))
        return bool(answer)

    async def time_out(self, context: FaultContext) -> None:
        """Holds all packets until no node follows a leader any more."""

        async def following() -> bool:
            statuses = await statuses_of(context)
            return any(it.leader not in (None, it.node) for it in statuses.values())

        await self.hold(context, self.links)
        await until(following, patience_s(context), 2 * POLL_S, none=True)

    def followers(self, rng: Random, leader: str) -> list[str]:
        """All other nodes in a random order."""
        others = [node for node in self.order if node != leader]
        return rng.sample(others, len(others))

    async def prove(self, context: FaultContext) -> Proof:
        """Waits for the last round. Checks that packets were held, and the goal was reached."""
        limit_s = min(LONGEST_S, 2 * patience_s(context))
        self._deadline = asyncio.get_running_loop().time() + limit_s

        async def has_reached_goal() -> bool:
            return not (self.goal and is_paced(context)) or self.counts[self.goal] > 0

        await until(has_reached_goal, limit_s / 2)
        await self.finish()
        after = await context.cluster.network.shaped()
        held = sum(grown(self.before, after, link, "held") for link in self.links)
        figures: dict[str, Value] = {**self.counts, "held": held}
        if self._periods:
            figures[BARE_MAJORITY] = freeze(self._periods)
        if not held:
            return Proof(False, "no packet was held", figures)
        words = (
            f"{held} packets held in {counted(self.counts['rounds'], 'round')}; {self.outcome()}"
        )
        return Proof(await has_reached_goal(), words, figures)

    async def stop_rounds(self, context: FaultContext) -> None:
        """Cancels the current round, and releases all links."""
        try:
            await stop(self.tasks)
        finally:
            await self._release(context)

    async def end(self, context: FaultContext) -> Proof:
        """Releases all links and restarts killed servers. Checks that probes pass."""
        await self.stop_rounds(context)
        restarted = await restart(context, self.killed, "probes pass all links")
        blocked = self.links

        async def still_blocked() -> frozenset[Link]:
            nonlocal blocked
            passed = await context.cluster.network.probe(sorted(blocked - context.held("cut")))
            blocked = frozenset(it for it, ok in passed.items() if not ok) - context.held("cut")
            return blocked

        if await until(still_blocked, 10.0, none=True):
            return Proof(False, "no packet passes " + " ".join(map("→".join, sorted(blocked))))
        return restarted


class Steering(Family):
    """Base class of the nemeses whose faults are a :class:`SteeringFault`."""

    capability = "late"
    colour = "partition"
    least_nodes = 3
    latency_ms = (2, 8)

    def unfit(self, target: Target, *, simulated: bool) -> str | None:
        unfit = super().unfit(target, simulated=simulated)
        if unfit or isinstance(target, HasLeader):
            return unfit
        return lacking(target, HasLeader) or "add the method leader(self) to its client"

    def draw(self, draft: Draft) -> dict[str, Value]:
        return {
            "how": draft.variant,
            "order": draft.order(),
            "latency_ms": draft.rng.randint(*self.latency_ms),
            "seed": draft.rng.getrandbits(30),
        }
