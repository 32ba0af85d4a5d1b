"""The state of a walk, and what all its steps use to change the cluster."""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from contextlib import asynccontextmanager
from random import Random
from statistics import median_high
from typing import NamedTuple, cast

from harness.core import checklist as rows
from harness.core import points, walks, wording
from harness.core.cluster import ClockSkew, SeesConnections
from harness.core.faults import FaultRecord
from harness.core.nemeses.names import parse_fault
from harness.core.operators import ADD, operator_of
from harness.core.protocols import Fault, FaultContext, Parts
from harness.core.units import SECOND
from harness.core.values import Value
from harness.nemesis.admin.membership import MembersFault
from harness.nemesis.admin.rejoin import changed_nodes
from harness.nemesis.network.ports import AtPort
from harness.nemesis.network.shapes import between
from harness.nemesis.selectors import majority
from harness.nemesis.walk.abilities import Abilities
from harness.nemesis.walk.absence import Absence
from harness.nemesis.walk.conditions import ASK_S, MOMENT_S, Conditions
from harness.nemesis.walk.evidence import Evidence
from harness.nemesis.walk.files import LATE_S, Files
from harness.nemesis.walk.learnt import Learnt
from harness.nemesis.walk.links import OPEN, Gates, Separation
from harness.nemesis.walk.roster import Roster
from harness.nemesis.walk.snapshots import Snapshots
from harness.nemesis.walk.storm import Storm
from harness.nemesis.walk.traps import Traps
from harness.nemesis.walk.ways import CHANGES, CUT, HOLD, KILL, PAUSE, POWER, STALL, WAIT, WAYS

OPERATOR_S = 3.0
"""How long a step repeats a request that the system refuses."""
CATCH_UP_PATIENCE = 2
"""A step waits this many times as long as a usual catch-up, but at least for a second."""
UNKNOWN_CATCH_UP_NS = 4 * SECOND
STORM = "storm"
"""The means of faults that overlap. Each may rightly have no effect, because of the others."""
REFUSABLE = "transfers to absent nodes"
"""The means of a request that a correct system may refuse."""
NO_WRITE = "no write was acknowledged"
REPAIRED = "a server started only after a repair"


class Part(NamedTuple):
    """A fault of the walk that is in force. ``means`` is its way, its action or its port."""

    id: str
    means: str


class Skewed(NamedTuple):
    """A wrong clock."""

    part: Part
    skew: ClockSkew
    began_ns: int

    def most_ahead_ns(self, now_ns: int) -> float:
        """The most by which the clock can have been ahead."""
        skew = self.skew
        return skew.offset_ns + skew.strobe_ns + (skew.rate - 1) * (now_ns - self.began_ns)


def listed(nodes: Iterable[str]) -> str:
    """Names for a sentence, in order: ``n1, n2 and n3``."""
    return wording.listed(sorted(nodes))


class Walker:
    """The progress of one walk.

    Attributes:
        order: the nodes. Steps name them by their place in it. Whenever the cluster is healed, its
            leader moves to the first place, so that a replay works after other elections.
        majority: the nodes of the last hop, or all nodes.
        leader: empty if there is none, or if the client cannot name it.
        is_healed: whether all nodes have served since the last fault.
        is_serving: whether the majority has served, and is still connected.
        stopped: the nodes that are paused or down.
        harmed: the nodes with a waiting file operation, or with a disk error since their start.
        skewed: the nodes with a wrong clock.
        emptied: the node that has lost its disk, if no write has needed it since.
        removal: the change that has removed a member, until this is added again.
        spared: the nodes without which a healed cluster has served.
        healed_ns: when the cluster last healed.
        far_behind: the nodes that have missed a flood or a compaction.
        has_hit_point: whether the last crash in the middle of some work has met its point.
        episode: the name of the move to which the current steps belong.
        waits_s, catch_ups_ns: how long each majority took to serve, and each node to return.
        tries, failures: for each means, how often it was used, and why it had no effect.
        owed: the demands for which the current step blames, even without a proof of the ability.
        unmet: the demand that has ended the walk.
        obstacle: why the walk cannot continue. The checks after the load judge it.
    """

    def __init__(
        self,
        context: FaultContext,
        parts: Parts,
        order: Sequence[str],
        ways: Collection[str],
        seed: int,
    ) -> None:
        self.context, self.parts, self.now = context, parts, context.seen.now
        self.promises = context.seen.promises
        logged = order if context.seen.sets_pace else ()
        self.files = Files(context.cluster, logged)
        self.conditions = Conditions(context, self.files, parts.is_stopped)
        self.gates = Gates(context, are_allowed=HOLD in ways)
        self.usual_way = HOLD if self.gates.exist else CUT if CUT in ways else ""
        self.order, self.majority = [*order], [*order]
        self.leader = self.emptied = self.obstacle = self.episode = ""
        self.is_healed = self.is_serving = True
        self.stopped: dict[str, Part] = {}
        self.harmed: dict[str, Part] = {}
        self.skewed: dict[str, Skewed] = {}
        self.removal: tuple[MembersFault, Part] | None = None
        self.spared: set[str] = set()
        self.waits_s: list[float] = []
        self.tries: Counter[str] = Counter()
        self.failures = defaultdict[str, list[str]](list)
        self.tally = walks.Tally(patience_ns=round(parts.recovery_s * SECOND))
        self.evidence = Evidence(self.tally.reached)
        self.learnt = Learnt(context.seen.points.visits, self.tally.learnt)
        self.abilities = Abilities(order, self.learnt, self.tally)
        self.owed: set[str] = set()
        self.unmet: walks.Unmet | None = None
        self.storm: Storm | None = None
        self.last_failure = ""
        self.traps = Traps(context, Random(seed), self.tally.crash_points, self.learnt)
        self.roster = Roster(self.now)
        self.sees_points, self.has_hit_point = STALL in ways, False
        self.snapshots = Snapshots([*map(context.cluster.home, logged)])
        self.far_behind: set[str] = set()
        self.catch_ups_ns: list[int] = []
        self.story: list[walks.Scene] = []
        self.healed_ns = 0
        self._separation: Part | None = None
        self._linked = {*order}
        """The nodes that the last separation has left together. They may include removed ones."""
        self._proven: set[str] = set()
        self._noted: set[str] = set()
        self._said: list[str] = []
        self._number, self._fault = 0, ""
        self._planned: dict[int, int] = {}
        self._told_repairs = 0

    def nodes_at(self, places: Iterable[int]) -> list[str]:
        return [self.order[place] for place in places]

    def places_of(self, nodes: Iterable[str]) -> tuple[int, ...]:
        return tuple(sorted(map(self.order.index, nodes)))

    def others(self, node: str) -> list[str]:
        return [other for other in self.order if other != node]

    def called(self, node: str) -> str:
        """A node for the story. Only in a healed cluster is it certain who leads."""
        return f"{node} (the leader)" if self.is_healed and node == self.leader else node

    @property
    def waiting(self) -> list[str]:
        """The nodes at which a file operation waits."""
        return [node for node, part in self.harmed.items() if part.means == WAIT]

    @property
    def failing(self) -> str:
        """The node that has had a disk error, if the walk has not restarted it since."""
        return next((node for node, part in self.harmed.items() if part.means != WAIT), "")

    @property
    def removed(self) -> Sequence[str]:
        return self.removal[0].nodes if self.removal else ()

    @property
    def is_whole(self) -> bool:
        """Whether all nodes are present, and are members."""
        return len(self.majority) == len(self.order) and not (self.stopped or self.removal)

    def serves_with(self, node: str) -> bool:
        """Whether this node is in a majority that has served, and is still connected."""
        return self.is_serving and node in self.majority

    def is_down_alone(self, node: str) -> bool:
        return [*self.stopped] == [node] and self.stopped[node].means != PAUSE

    def is_only_absent(self, node: str) -> bool:
        """Whether this node is stopped or cut off, and all others are present."""
        absent = {*self.stopped, *({*self.order} - {*self.majority})}
        return absent == {node} and not self.removal

    def catch_up_of(self, node: str) -> str:
        """The activity of a node that returns now, for the names of its points."""
        if node == self.leader or node in self.evidence.with_tail:
            return points.FORMER_LEADER
        return points.LONG_CATCH_UP if node in self.far_behind else points.SHORT_CATCH_UP

    @property
    def catch_up_ns(self) -> int:
        """How long a step waits for a catch-up. Until one is measured, a failover stands for it.

        Given steps may have measured neither, and real servers can be slow.
        """
        unknown_ns = UNKNOWN_CATCH_UP_NS if self.context.seen.sets_pace else 0
        usual_ns = median_high(self.catch_ups_ns or [self.tally.failover_ns or unknown_ns])
        longest_ns = min(self.tally.patience_ns, CATCH_UP_PATIENCE * self.tally.failover_ns)
        return max(SECOND, min(CATCH_UP_PATIENCE * usual_ns, longest_ns or usual_ns))

    @property
    def sees_elections(self) -> bool:
        """Whether a hop can end at the moment at which a new leader appears."""
        return self.gates.exist and self.context.led

    @property
    def writer(self) -> str:
        """The node that most likely accepts a write."""
        return self.leader or self.majority[0]

    @property
    def longest_s(self) -> float:
        """How long the walk waits for what the system owes."""
        return max(self.parts.recovery_s, self.context.seen.longest_recovery_s)

    @property
    def failover_limit_s(self) -> float:
        """How long the others may take to serve when a node of a healed cluster is taken away."""
        return self.promises.failover_limit_s(self.parts.recovery_s)

    @property
    def is_over(self) -> bool:
        return bool(self.obstacle) or self.parts.is_stopped()

    async def begin(self) -> None:
        """Learns who serves and who leads."""
        await self.gates.install()
        await self.conditions.learn()
        if isinstance(network := self.context.cluster.network, SeesConnections) and self.usual_way:
            await network.is_direct(self.gates.links)  # A cut may end the connections that show it.
        await self._put_leader_first()
        self.snapshots.was_sent()  # Some nodes get a snapshot when they first join.
        await self.files.look(0, wait_s=LATE_S)

    def note_write(self, present: Collection[str], led: str) -> None:
        """Notes that these nodes have taken a write alone. ``led`` was the leader before."""
        absent = [node for node in self.order if node not in present]
        self.tally.needed = [node for node in self.tally.needed if node in present]
        self.abilities.note_write(present)
        self.evidence.note_write(present, absent)
        if led in absent:
            self.evidence.note(rows.FAILOVER)
        if not self.conditions.followers_serve and len(present) == majority(len(self.order)):
            self.evidence.confirm(present, only=rows.RETURN)  # The write has needed each of them.

    # -- the story -------------------------------------------------------------------------------

    @asynccontextmanager
    async def scene(self, planned: int) -> AsyncIterator[None]:
        """Records what happens in the block as the next step, which has this number in the plan."""
        began_ns, number, self._said = self.now(), len(self.story) + 1, []
        self._number, self._fault, self._planned[number] = number, "", planned
        yield
        self._tell_repairs()
        await self.files.look(number)
        words, roles = " ".join(self._said), {node: self._role(node) for node in self.order}
        self.story.append(walks.Scene(number, began_ns, self.now(), words, roles, self._fault))
        self.parts.show_step(self.story[-1])

    def _tell_repairs(self) -> None:
        """A repair changes what a crash has left, and so the step is not the one in the plan."""
        repairs = self.context.seen.repairs[self._told_repairs :]
        self._told_repairs += len(repairs)
        self._said += repairs
        self.expect(not repairs, REPAIRED)

    def _role(self, node: str) -> str:
        if node not in self.majority or node in self.stopped or node in self.removed:
            return walks.AWAY
        if self.leader not in self.majority:
            return walks.MEMBER
        return walks.LEADER if node == self.leader else walks.FOLLOWER

    def say(self, sentence: str) -> None:
        if sentence not in self._said[-1:]:  # A request may be refused again and again.
            self._said.append(sentence)

    def expect(self, has_happened: object, otherwise: str) -> None:
        """Notes if the current step has missed an aim. A replay with such a step proves less."""
        if not has_happened:
            self.tally.misses.append((self._planned.get(self._number, 0), otherwise))

    def note_once(self, subject: str, words: str) -> None:
        """Shows only the first message about a subject. An empty message settles the subject."""
        if words and subject not in self._noted:
            self.parts.note(words)
        self._noted.add(subject)

    # -- faults ----------------------------------------------------------------------------------

    async def begin_part(self, fault: Fault, way: str, limit_s: float = OPERATOR_S) -> FaultRecord:
        """Tries to begin a fault, which must be undone in any case."""
        like = parse_fault(WAYS[way].like).family
        data: dict[str, Value] = {walks.LIKE: like, walks.STEP: self._number}
        if way == POWER and self.episode:
            self.tally.power_losses.append((self.now(), self.episode))
        return await self.parts.begin(fault, data, limit_s)

    async def inject(
        self, fault: Fault, way: str, means: str = "", limit_s: float = OPERATOR_S
    ) -> Part | None:
        """Begins a fault. None if it could not be injected."""
        record = await self.begin_part(fault, way, limit_s)
        part, self._fault = Part(record.id, means or way), record.id
        if record.began_ns is not None:
            return part
        if way in CHANGES:  # The members can only be restored if all nodes are present.
            await self.reconnect()
        await self.undo(part)
        self.say(f"The step had no effect: {self.last_failure}.")
        return None

    async def undo(self, part: Part) -> FaultRecord:
        """Ends a fault."""
        record = await self.parts.end(part.id)
        self.tries[part.means] += 1
        if not record.healed.holds:
            self.obstacle = self.obstacle or f"{record.id} was not undone: {record.healed.words}"
        if not record.took_effect.holds:
            self.last_failure = record.error or record.took_effect.words
            self.failures[part.means].append(self.last_failure)
        if not (record.had_any_effect or part.means == REFUSABLE):
            number = cast(int, record.resolved.get(walks.STEP, self._number))
            self.tally.misses.append((self._planned.get(number, 0), "a fault had no effect"))
        return record

    async def add_again(self, part: Part) -> bool:
        """Ends a removal. Returns whether the node is a member again."""
        seen = self.context.seen
        seen.has_added |= self.abilities.has_worked(ADD)
        nodes = changed_nodes(self.context)
        record = await self.undo(part)
        self.roster.note_additions(nodes, has_succeeded=record.healed.holds)
        if not record.healed.holds and seen.has_added:
            self.owed.add(ADD)
        elif not record.healed.holds and not self.unmet and self._has_asked_to_add:
            self.abilities.note_failure(ADD, record.healed.words)
        elif record.proven:
            self.abilities.note_success(ADD)
        return record.healed.holds

    @property
    def _has_asked_to_add(self) -> bool:
        """Without a leader, the request is never made."""
        operator = operator_of(self.context.target)
        return operator is None or operator.has_called(ADD)

    async def once(self, fault: Fault, way: str, words: str, means: str = "") -> bool:
        """Begins and ends a fault. If it has taken effect, tells ``words`` and returns True."""
        has_effect = False
        if part := await self.inject(fault, way, means):
            has_effect = (await self.undo(part)).took_effect.holds
            self.say(words if has_effect else f"The step had no effect: {self.last_failure}.")
        return has_effect

    async def stop(self, nodes: Sequence[str], way: str, when: str = "") -> None:
        """Pauses or ends servers, until :meth:`wake` gets one of them. The story adds ``when``."""
        if way not in (KILL, POWER):  # A thread that waits for its disk notices only a kill.
            await self.release(nodes)
        fault = Absence(nodes=tuple(sorted(nodes)), way=way, leader=self.leader)
        if part := await self.inject(fault, way):
            self.stopped |= dict.fromkeys(nodes, part)
            subject = f"Each of {listed(nodes)}" if nodes[1:] else self.called(nodes[0])
            self.say(f"{subject} {WAYS[way].words} {when}".rstrip() + ".")
            self.is_healed = False
            self.is_serving &= {*nodes}.isdisjoint(self.majority)
            self.note_presence()
            for node in nodes if way != PAUSE else ():
                self.evidence.note_end(node, lost_power=way == POWER)
                self.roster.note_end(node)
                if node in self.harmed:
                    await self.undo(self.harmed.pop(node))

    async def release(self, nodes: Collection[str]) -> None:
        """Lets the waiting file operations of these nodes continue."""
        for node in self.waiting:
            if node in nodes:
                await self.undo(self.harmed.pop(node))
                self.say(f"The waiting file operation of {node} continued.")

    def note_presence(self) -> None:
        self.roster.note_presence(self.order, self._linked - {*self.stopped})

    async def wake(self, nodes: Collection[str]) -> None:
        """Resumes or restarts these servers, and those that were stopped together with them.

        All running nodes get a read, which then meets the first messages of the next hop.
        """
        parts = dict.fromkeys(part for node, part in self.stopped.items() if node in nodes)
        restarted = [
            node for node, part in self.stopped.items() if part in parts and part.means != PAUSE
        ]
        for part in parts:
            if part.means != PAUSE:
                await self.end_absence(part)
        for node in restarted:
            await self.conditions.listen(node)
        for part in parts:
            if part.means == PAUSE:  # A paused node does not see how long a restart takes.
                await self.end_absence(part)
        self.conditions.read(node for node in self.order if node not in self.stopped)
        await asyncio.sleep(MOMENT_S)

    async def end_absence(self, part: Part) -> None:
        woken = [node for node in self.stopped if self.stopped[node] == part]
        self.conditions.read(woken if part.means == PAUSE else ())
        await self.undo(part)
        self.say(f"{listed(woken)} {'resumed' if part.means == PAUSE else 'restarted'}.")
        for node in woken:
            del self.stopped[node]
        self.note_presence()

    @asynccontextmanager
    async def separating(
        self,
        nodes: Sequence[str],
        way: str,
        port: int = 0,
        *,
        is_thorough: bool = False,
        bridges: Collection[str] = (),
    ) -> AsyncIterator[None]:
        """Separates nodes from the others, and closes all gates.

        The last separation ends only after the block, so that nothing heals in between. The
        ``bridges`` among the nodes are not separated from the others.
        """
        await self.gates.close()
        last, self._separation = self._separation, None
        self.abilities.note_new_links()
        others = tuple(node for node in self.order if node not in nodes)
        if others and way:
            inside = tuple(node for node in nodes if node not in bridges)
            separation = self.separation_of(inside, others, way, is_thorough=is_thorough)
            fault: Fault = AtPort(separation, port, limit_s=0) if port else separation
            self._separation = await self.inject(fault, way, f"{way} {port}" if port else "")
        elif running := [node for node in others if node not in self.stopped]:
            for node in running:  # This runtime cannot cut links.
                await self.stop([node], KILL)
        yield
        if last:
            await self.undo(last)
        self.majority, self.is_healed, self.is_serving = [*nodes], False, False
        self._linked = {*nodes}
        self.note_presence()

    def separation_of(
        self, side: tuple[str, ...], others: tuple[str, ...], way: str, *, is_thorough: bool = False
    ) -> Separation:
        return Separation(
            sides=(side, others),
            way=way,
            leader=self.leader,
            gates=self.gates,
            proven=self._proven,
            is_thorough=is_thorough,
        )

    async def connect_only(
        self, nodes: Sequence[str], way: str, *, is_thorough: bool = False
    ) -> None:
        """Connects these nodes, and separates them from the others."""
        async with self.separating(nodes, way, is_thorough=is_thorough):
            await self.gates.order(dict.fromkeys(between(nodes, nodes), OPEN))

    async def leave_out(self, node: str, way: str, *, is_thorough: bool = False) -> None:
        """Connects all nodes except one. A node that is down needs no separation."""
        way = "" if node in self.stopped else way
        await self.connect_only(self.others(node), way, is_thorough=is_thorough)

    async def let_in(self) -> None:
        """Ends the separation, but leaves the gates as they are."""
        last, self._separation = self._separation, None
        if last:
            await self.undo(last)
        self.majority, self._linked = [*self.order], {*self.order}
        self.note_presence()
        self.abilities.note_new_links()

    async def end_storm(self) -> None:
        """Waits until the faults of a storm are over, if there is one."""
        if not (storm := self.storm):
            return
        await storm.end()
        self.roster.note_storm(storm.began_ns)
        self.storm, self.leader = None, await self.conditions.leader(self.order, ASK_S[:1])
        has_written = any(self.context.seen.acknowledged(self.order, storm.began_ns))
        self.expect(has_written, NO_WRITE)
        is_elected = self.leader not in ("", storm.leader) or self.conditions.elected
        self.expect(is_elected, "the storm caused no election")
        if storm.has_overlapped and any(self.context.seen.acknowledged(self.order, self.healed_ns)):
            self.evidence.note(rows.STORM)

    async def reconnect(self) -> None:
        """Starts all servers and opens all links, without waiting for the nodes."""
        await self.release(self.order)
        async with self.separating(self.order, ""):
            await self.wake(self.order)
        await self.gates.order(dict.fromkeys(self.gates.links, OPEN))

    async def _set_clocks_right(self) -> float:
        """Returns how many seconds a timer may be late, because its clock has jumped back.

        A node that is cut off is first read with its wrong clock, before it hears of the others.
        """
        if running := [node for node in self.skewed if node not in self.stopped]:
            await asyncio.sleep(MOMENT_S)  # The read must not be concurrent with the last write.
            await self.conditions.read_latest(running)
        late_s = 0.0
        for node in [*self.skewed]:
            skewed = self.skewed.pop(node)
            late_s = max(late_s, skewed.most_ahead_ns(self.now()) / SECOND)
            if (await self.undo(skewed.part)).proven:
                self.evidence.note(rows.SKEW)
            else:
                self.tally.reached[rows.UNSKEWED] = 1
            self.say(f"The clock of {node} was set right.")
        return late_s

    async def heal(self) -> None:
        """Undoes all faults, waits until the nodes serve, and reads what each may have lost."""
        if self.is_healed:
            return
        if failing := self.failing:  # Its memory may hide what its disk has lost.
            await self.wake([failing])
            await self.stop([failing], KILL)
        self.evidence.note_heal()
        late_s = await self._set_clocks_right()
        await self.reconnect()
        if late_s:
            await asyncio.sleep(late_s)
        if self.removal:
            (fault, part), self.removal = self.removal, None
            was = "was" if await self.add_again(part) else "could not be"
            self.say(f"{listed(fault.nodes)} {was} added again.")
        conditions, since_ns = self.conditions, self.now()
        if self.is_over:
            return
        if not await conditions.await_recovery(self.order, self.longest_s, self.leader):
            exited = listed(conditions.exited) if conditions.exited else ""
            self.tally.stalled_ns = 0 if exited else since_ns
            self.obstacle = (
                f"{exited} exited at each start" if exited else "the nodes did not serve in time"
            )
            self.say(f"Then {self.obstacle}.")
            self.evidence.confirm(self.order)  # The checks judge what the nodes have shown.
            return
        await self._put_leader_first()
        readable = [self.leader] if self.leader and not conditions.followers_serve else self.order
        conditions.read_interrupted(readable, self.healed_ns)
        if self.snapshots.was_sent() and self.far_behind:
            self.evidence.note(rows.SNAPSHOT, min(self.far_behind))
        self.far_behind.clear()
        self.evidence.confirm(await conditions.look_at(readable, self.healed_ns))
        self.is_healed, self.is_serving, self.healed_ns = True, True, self.now()

    async def _put_leader_first(self) -> None:
        self.leader = await self.conditions.leader(self.order)
        if self.leader:
            self.order[self.order.index(self.leader)] = self.order[0]
            self.order[0] = self.leader
