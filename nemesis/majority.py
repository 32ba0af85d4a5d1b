"""Tests from outside that a write is acknowledged only when a majority has stored it.

A fault keeps a majority from storing writes, and watches whether new ones are still acknowledged.
That is only reported, because the voters may be unknown or may change. Then servers crash, and
this majority continues first. If it lacks an acknowledged write, the usual checks find the loss.

These faults can miss a bug if the leader steps down early.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from itertools import cycle
from typing import Literal

from harness.analysis.quorum_watch import HELD_SYNCS, VOTERS_ASSUMED, QuorumWatch
from harness.core.cluster import CountsTraffic, HoldsSyncs
from harness.core.errors import EnvironmentFailure
from harness.core.faults import Effect, Proof
from harness.core.history.steps import only_reads
from harness.core.operations import Call, Operation, Outcome
from harness.core.protocols import Fault, FaultContext, Resolved, Target, Variant
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.disk import disks_of
from harness.nemesis.faults import (
    REFUSED,
    having,
    in_state,
    let_go,
    on_all,
    required,
    stop,
    until,
    wait_to_begin,
)
from harness.nemesis.intact import ask_voters
from harness.nemesis.kill import KillFault, PowerFault
from harness.nemesis.network.partition import PartitionFault
from harness.nemesis.network.shapes import RANDOM, Cut, across, between
from harness.nemesis.planner import Draft, Family
from harness.nemesis.selectors import (
    DOWN,
    LEADER_WAIT_S,
    PAUSED,
    Who,
    bracket,
    leader_first,
    majority,
    patience,
)

GAPS_S = (0.02, 0.03, 0.05, 0.1, 0.3, 0.7)
"""The times between additional writes. Most are early, because a leader may soon step down."""
TAKEOVER_S, SHORT_TAKEOVER_S = 20.0, 4.0
"""How long the majority has to take over, if it may lack acknowledged writes, and otherwise."""
MEANWHILE_S = 0.08
TRAFFIC_S = 0.3
READ_KEYS = 20


def _is_write(call: Call) -> bool:
    return call.function.shows_writes and not only_reads(call)


@dataclass(kw_only=True)
class MajorityFault(KillFault, ABC):
    """Base class. The majority ``held`` cannot store writes, and the nodes ``free`` can."""

    who: Who = "all"
    how: Literal["followers", "leader"]

    what = ""
    """What the majority cannot do, as text."""
    condition = ""
    """See :attr:`QuorumWatch.condition`. The numbers of free and of all voters are in braces."""
    least_voters = 1

    def __post_init__(self) -> None:
        super().__post_init__()
        self.free: tuple[str, ...] = ()
        self.held: tuple[str, ...] = ()
        self.voters: tuple[str, ...] | None = None
        """The voters that the system has named. Without them, all nodes count."""
        self.proof = Proof(False, "the writes were not watched")

    @abstractmethod
    async def hold(self, context: FaultContext) -> None:
        """Keeps the majority from storing writes."""

    @abstractmethod
    async def crash(self, context: FaultContext, acknowledged: list[Operation]) -> Proof:
        """Crashes servers, and lets the majority continue. Returns whether it really was held."""

    @abstractmethod
    async def release(self, context: FaultContext) -> None:
        """Undoes :meth:`hold`."""

    async def begin(self, context: FaultContext) -> Resolved:
        """Reserves all servers, and holds the majority. A background task does the rest."""
        times, network = patience(), context.cluster.network
        if not (context.led or context.traffic) and isinstance(network, CountsTraffic):
            with suppress(*REFUSED):  # The packets only improve the guess of the leader.
                context = replace(context, traffic=await network.traffic(TRAFFIC_S))

        async def leader_of_all() -> str | None:
            leader = await context.leader(next(times))
            self.voters = await ask_voters(context)
            if self.voters is not None and len(self.voters) < self.least_voters:
                return None
            is_taken = await in_state(context, self.order, "stopped") or context.held(DOWN)
            return None if is_taken or context.held(PAUSED) else leader

        what = "a leader, and servers without other faults"
        leader = await wait_to_begin(context, what, leader_of_all, LEADER_WAIT_S, 0.1)
        if leader is None:
            if self.voters is not None and len(self.voters) < self.least_voters:
                what = f"{self.least_voters} or more voters, but members() named {len(self.voters)}"
            raise EnvironmentFailure(f"it needs {what}")
        for claim in (DOWN, PAUSED):
            context.take(claim, self.order)
        order = leader_first(self.order, leader)
        self.divide(order if self.how == "followers" else order[::-1])
        writing = asyncio.create_task(self._write_meanwhile(context, leader))
        try:
            await self.hold(context)
        finally:
            await stop([writing])
        self.tasks.append(asyncio.create_task(self._run(context, leader)))
        words = f"{' '.join(self.held)} {self.what}"
        return Resolved(
            words + bracket(leader=leader if context.led else None),
            {"how": self.how, "nodes": self.order, "held": self.held},
            effects=having(self.order, Effect.INTERRUPTED),
        )

    async def _write_meanwhile(self, context: FaultContext, leader: str) -> None:
        """On a busy machine, the leader may step down before :meth:`hold` has returned."""
        for node in cycle((leader,) if context.led else self.order):
            context.seen.write(node)
            await asyncio.sleep(MEANWHILE_S)

    def divide(self, order: tuple[str, ...]) -> None:
        """Makes the last voters the majority. Non-voters are held too, as they may get a vote."""
        voters = tuple(node for node in order if node in (self.voters or order))
        self.free = voters[: -majority(len(voters))]
        self.held = tuple(sorted({*order} - {*self.free}))

    async def _run(self, context: FaultContext, leader: str) -> None:
        seen, since_ns = context.seen, context.seen.now()
        # The usual clients may all wait for earlier calls, and they overwrite each other's writes.
        for gap_s, node in zip(GAPS_S, cycle(self.order)):
            seen.write(leader)
            seen.write(node)
            await asyncio.sleep(gap_s)
        until_ns = seen.now()
        # A system need not store a change that it already has.
        old = {it.call for it in seen.operations if it.start < since_ns}
        old.update(it.call for it in seen.open.values() if it.at_ns < since_ns)

        def is_new(call: Call, start_ns: int) -> bool:
            is_repeated = call.function.idempotent and call in old
            return start_ns >= since_ns and _is_write(call) and not is_repeated

        ended = [it for it in seen.operations if is_new(it.call, it.start)]
        writes = len(ended) + sum(is_new(it.call, it.at_ns) for it in seen.open.values())
        # An application's operation may have refused, and written nothing.
        early = [it for it in ended if it.outcome is Outcome.OK and it.result is not False]
        held = await self.crash(context, early)
        took_over = await self._takeover(context, TAKEOVER_S if early else SHORT_TAKEOVER_S)
        voters = self.voters or self.order
        share = f"{'only ' * bool(self.free)}{len(self.free)} of {len(voters)}"
        condition = self.condition.format(share)
        if others := sorted({*self.order} - {*voters}):
            condition += f", not counting {' '.join(others)} without a vote"
        if self.free and not self.voters:
            held = held.plus("", **{VOTERS_ASSUMED: True})
        watch = QuorumWatch(condition, since_ns, until_ns, writes, len(early), took_over)
        after = f"{' '.join(self.held)} {'took' if took_over else 'did not take'} over"
        if not held.holds:
            self.proof = held
        elif not writes:
            self.proof = Proof(False, f"no write began while {watch.condition}")
        elif any(it.call.function.method for it in early):
            # Any result of an application may be a refusal, so it proves no early write.
            words = f"{len(early):,} of {writes:,} new operations returned while {watch.condition}"
            self.proof = Proof(True, f"{words}; {held.words}", held.figures)
        else:
            words = "; ".join([str(watch), held.words, *[after] * bool(self.free)])
            self.proof = Proof(True, words, {**held.figures, **asdict(watch)})

    async def _takeover(self, context: FaultContext, limit_s: float) -> bool:
        """Waits until the majority acknowledges a write, because this makes a loss permanent."""
        seen, since_ns = context.seen, context.seen.now()

        async def serves() -> bool:
            found = seen.acknowledged(self.order, since_ns)
            return any(it.outcome is Outcome.OK and _is_write(it.call) for it in found)

        async def is_over() -> bool:
            return context.is_late() or await serves()

        await until(is_over, limit_s if seen.fails_over else SHORT_TAKEOVER_S)
        if took_over := await serves():
            seen.read_back(self.held, READ_KEYS)
        return took_over

    async def take_down(self, context: FaultContext, nodes: tuple[str, ...]) -> None:
        """Ends servers. The end of the fault restarts them."""
        processes = context.cluster.processes
        running = await in_state(context, nodes, "running")
        self.before = {node: await processes.state(node) for node in running}
        await on_all(partial(self.hit, processes), running, "not killed")
        self.killed.update(running)
        self.down = tuple(sorted(running))

    async def prove(self, context: FaultContext) -> Proof:  # noqa: ARG002
        """Waits until the majority has taken over. Reports what became of the writes."""
        await asyncio.gather(*self.tasks)
        return self.proof

    async def end(self, context: FaultContext) -> Proof:
        """Releases the majority, and restarts the servers."""
        try:
            await stop(self.tasks)
            await self.release(context)
        finally:
            context.release(PAUSED)
            restarted = await super().end(context)
        return restarted


class UnsyncedFault(MajorityFault, PowerFault):
    """Holds the syncs of a majority. Then all nodes lose power, and the majority restarts first."""

    what = "cannot sync, then all lose power"
    condition = "{} disks could sync"
    held_before = 0

    def _disks(self, context: FaultContext) -> HoldsSyncs:
        return required(disks_of(context), HoldsSyncs, "these disks cannot hold syncs")

    async def _held_syncs(self, context: FaultContext) -> int:
        return sum([await self._disks(context).held_syncs(it) for it in self.held])

    async def hold(self, context: FaultContext) -> None:
        self.held_before = await self._held_syncs(context)
        await on_all(partial(self._disks(context).hold_syncs, on=True), self.held, "not held")
        context.effects.begin(Effect.SYNCS_HELD, self.held)

    async def crash(self, context: FaultContext, acknowledged: list[Operation]) -> Proof:  # noqa: ARG002
        held = await self._held_syncs(context) - self.held_before
        await self.take_down(context, self.order)
        lost = await PowerFault.prove(self, context)
        await self.release(context)
        start = partial(let_go, context, DOWN, context.cluster.processes.start)
        await on_all(start, self.killed.intersection(self.held), "not restarted")
        figures: dict[str, Value] = {HELD_SYNCS: held, "lost_bytes": self.lost_bytes}
        return Proof(lost.holds, f"syncs held: {held}; {lost.words}", figures)

    async def release(self, context: FaultContext) -> None:
        context.effects.end(Effect.SYNCS_HELD, self.held)
        await on_all(partial(self._disks(context).hold_syncs, on=False), self.held, "still held")


class UnreplicatedFault(MajorityFault):
    """Cuts off each node of a majority. Then kills the other nodes, and reconnects the majority.

    The majority is also divided, because it could otherwise elect a leader and rightly acknowledge
    writes. With a driver that chooses the node, these would look like writes of the old leader.
    """

    what = "get no messages, then the rest is killed"
    condition = "{} nodes could get a copy"
    least_voters = 3

    def __post_init__(self) -> None:
        super().__post_init__()
        self.partition = PartitionFault(shape=RANDOM, order=self.order)

    async def hold(self, context: FaultContext) -> None:
        links = between(self.order, self.order) - between(self.free, self.free)
        self.partition.links = tuple(sorted(links))
        await self.partition.begin(context)

    async def crash(self, context: FaultContext, acknowledged: list[Operation]) -> Proof:
        proof = await self.partition.prove(context)
        # The writes show the leader better than a guess does.
        writers = {it.node for it in acknowledged}
        self.divide(tuple(sorted(self.free + self.held, key=lambda it: it not in writers)))
        await self.take_down(context, self.free)
        # The kernel of a killed server would still deliver what the server has sent.
        rest = Cut(fronts=(across(self.free, self.held),))
        await context.cluster.network.cut(context.id, rest.drops)
        return proof

    async def release(self, context: FaultContext) -> None:
        await context.cluster.network.cut(context.id, {})

    async def end(self, context: FaultContext) -> Proof:
        """Checks the links only after the restart, because a stopped container has none."""
        restarted = await super().end(context)
        if not restarted.holds:
            context.release("cut")
            return restarted
        healed = await self.partition.end(context)
        return restarted if healed.holds else healed


class Unsynced(Family):
    """Holds the syncs of a majority, cuts the power, and restarts this majority first."""

    name = "unsynced"
    capability = "power"
    letter = "US"
    loses_unsynced = True
    colour = "disk"
    injection: type[Fault] = UnsyncedFault
    variants: Mapping[str, Variant] = {
        "followers": Variant("the majority consists of followers", every_second=True),
        "leader": Variant("the majority includes the leader", least_nodes=3),
    }

    def unfit(self, target: Target, *, simulated: bool) -> str | None:  # noqa: ARG002
        return "in a simulation, the check majority-commit tests this" if simulated else None

    def draw(self, draft: Draft) -> dict[str, Value]:
        draft.duration_ns = min(draft.duration_ns, 3 * SECOND)
        return {"how": draft.variant, "order": draft.order()}


class Unreplicated(Unsynced):
    """Holds the replication to a majority, kills the leader, and lets this majority take over."""

    name = "unreplicated"
    capability = colour = "partition"
    also_needs = ("kill",)
    letter = "UR"
    loses_unsynced = False
    least_nodes = 3
    injection = UnreplicatedFault
    variants: Mapping[str, Variant] = {"followers": Unsynced.variants["followers"]}
