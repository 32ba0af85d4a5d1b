"""The hop: the next majority is connected until it has served, or only for a few messages."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Literal, NamedTuple, Self

from harness.core import checklist as rows
from harness.core.cluster import Link
from harness.core.observations import is_acknowledged
from harness.core.points import NEEDED
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import Sign
from harness.nemesis.admin.rejoin import changed_nodes
from harness.nemesis.network.shapes import across, between
from harness.nemesis.selectors import majority
from harness.nemesis.walk.conditions import ASK_S, MOMENT_S
from harness.nemesis.walk.delivery import Delivery
from harness.nemesis.walk.demands import (
    WRITE,
    is_able,
    owes_write,
    require_write,
)
from harness.nemesis.walk.harms import harm, may_harm
from harness.nemesis.walk.links import ANSWER_NS, OPEN
from harness.nemesis.walk.pauses import pause_after
from harness.nemesis.walk.steps.base import Place, Step
from harness.nemesis.walk.traps import MISSED_POINT
from harness.nemesis.walk.walker import Walker, listed
from harness.nemesis.walk.ways import HOLD, KILL, RESET, STALL, WAYS

LONG_TAIL = 32
"""A longer tail needs more clients than stay connected."""


class Late(NamedTuple):
    """What becomes of the old messages of a link that opens. See :class:`GateOrder`."""

    sender: Place
    receiver: Place
    delivers: Place = 0
    rest: Literal["kept", "lost", "overtaken"] = "kept"


class Ending(NamedTuple):
    """When a hop is cut short.

    Attributes:
        after: when the counting begins. After ``serving``, the leader first gets further calls.
            ``write`` is the first acknowledgement, which may come before a catch-up is complete.
        rounds: how often all waiting messages are then delivered. A request and its answer are two.
        messages: how many single messages follow.
    """

    after: Literal["opening", "election", "write", "serving"]
    rounds: Place = 0
    messages: Place = 0


_ENDINGS = {
    "opening": "only a few messages",
    "election": "a separation just after the election",
    "write": "a separation just after a write",
    "serving": "a separation during calls",
}


class Crash(NamedTuple):
    """Ends a hop with a harm to a node, after it has passed this number of ``points``.

    A point lies before a file operation, or in the middle of a write.
    """

    node: Place
    way: str
    points: Place


class Hop(Step, frozen=True, kw_only=True, tag="hop"):
    """Connects ``nodes``, and separates them from the others. Stopped ones among them return.

    Attributes:
        centre: at first, the nodes reach only this one, so no other can win an election. If there
            are two nodes, the other one may only answer.
        winner: the leader after this hop in an earlier run on real nodes. If the hop has no centre,
            this node takes the centre's place, so that the same node wins the election.
        port: the only port that is cut, if that is the way.
        tail: the last leader first gets this number of writes, which it cannot pass on yet.
        late: the other links that open lose their old messages.
        writes: how many writes the nodes must acknowledge. With 0, a read is enough.
        crash: replaces ``writes`` and ``ending``.
        overwrites: whether the writes replace and delete earlier ones.
        is_busy: whether the usual clients run.
        limit_ms: how long the hop waits for the nodes. 0 if their speed is unknown.
    """

    way: str = HOLD
    centre: Place | None = None
    winner: Place | None = None
    port: int = 0
    tail: int = 0
    late: tuple[Late, ...] = ()
    writes: int = 1
    ending: Ending | None = None
    crash: Crash | None = None
    overwrites: bool = False
    is_busy: bool = False
    limit_ms: int = 0

    @property
    def ways(self) -> set[str]:
        return super().ways | ({STALL, self.crash.way} if self.crash else set())

    def is_possible(self, walker: Walker) -> bool:
        return bool(self.nodes) and (self.way != HOLD or walker.gates.exist)

    async def take(self, walker: Walker) -> Self | None:
        await _Hopping(self, walker).run()
        if walker.context.seen.repeats_exactly:  # It repeats its elections anyway.
            return None
        is_led = walker.leader in walker.nodes_at(self.nodes)
        return self.but(winner=walker.order.index(walker.leader) if is_led else None)

    def subject(self, order: Sequence[str]) -> str:
        traits = []
        if self.winner is not None:
            traits.append(f"{order[self.winner]} as its leader")
        if self.tail:
            traits.append("writes that only the last leader has")
        if self.late:
            traits.append("old messages")
        if self.crash:
            traits.append(f"{WAYS[self.crash.way].noun} of {order[self.crash.node]} in disk work")
        elif self.ending:
            traits.append(_ENDINGS[self.ending.after])
        words = f"a majority of {self.names(order)}"
        return f"{words}, with {listed(traits)}" if traits else words

    def freer(self, walker: Walker) -> Self:  # noqa: ARG002
        return self.but(winner=None)

    def situation(self, walker: Walker) -> str:
        nodes = walker.nodes_at(self.nodes)
        traits = (
            super().situation(walker),
            f"shares {len({*nodes} & {*walker.majority})}",
            *sorted({walker.stopped[node].means for node in nodes if node in walker.stopped}),
            "tail" * bool(self.tail),
            "late messages" * bool(self.late),
            f"ends after {self.ending.after}" if self.ending else "",
            f"{self.crash.way} inside disk work" if self.crash else "",
        )
        return ", ".join(filter(None, traits))

    def simpler(self) -> Iterator[Self]:
        plain = Hop()
        names = ("late", "ending", "crash", "tail", "centre", "is_busy", "overwrites", "writes")
        usual = {name: getattr(plain, name) for name in names}
        changes = [usual, *({name: value} for name, value in usual.items())]
        if self.late[1:]:
            changes += ({"late": (late,)} for late in self.late)
        if self.crash:
            changes.append({"crash": self.crash._replace(way=KILL)})
        steps = dict.fromkeys(self.but(**change) for change in changes)
        return (step for step in steps if step != self)

    def moved(self, places: Mapping[int, int]) -> Self | None:
        step = super().moved(places)
        if step is None or len(step.nodes) < majority(len(places)):
            return None
        late = tuple(
            late._replace(sender=places[late.sender], receiver=places[late.receiver])
            for late in self.late
            if late.sender in places and late.receiver in places
        )
        centre, crash = None if self.centre is None else places.get(self.centre), None
        if self.crash and self.crash.node in places:
            crash = self.crash._replace(node=places[self.crash.node])
        winner = None if self.winner is None else places.get(self.winner)
        return step.but(late=late, centre=centre, winner=winner, crash=crash)


class _Hopping:
    """One hop in progress."""

    def __init__(self, hop: Hop, walker: Walker) -> None:
        self._hop, self._walker, self._gates = hop, walker, walker.gates
        self._calls = walker.conditions
        self._nodes = walker.nodes_at(hop.nodes)
        self._others = [node for node in walker.order if node not in self._nodes]
        self._ending = hop.ending if walker.gates.exist else None
        self._last_majority = walker.majority
        is_no_test = hop.port or walker.harmed or walker.skewed or changed_nodes(walker.context)
        self._tests = [] if is_no_test else walker.abilities.tests_in(self._nodes)
        self._had_last_write = {*self._nodes} & {*walker.abilities.last_writers}
        names = dict(enumerate(walker.order))
        fates = {
            (names[late.sender], names[late.receiver]): (late.delivers, late.rest)
            for late in hop.late
            if late.sender in names and late.receiver in names
        }
        limit_ns = hop.limit_ms * MILLISECOND or walker.tally.patience_ns
        self._links = Delivery(walker, self._nodes, fates, limit_ns)

    async def run(self) -> None:
        hop, walker, ending = self._hop, self._walker, self._ending
        walker.tally.hops += 1
        walker.evidence.forget_changes()
        self._calls.elected.clear()
        self._calls.set_quiet(is_quiet=not hop.is_busy)
        self._calls.overwrites = hop.overwrites
        has_given_tail = await self._give_long_tail()
        async with walker.separating(self._nodes, hop.way, hop.port):
            if not has_given_tail:
                self._give_tail()
            await walker.wake(self._nodes)
        if self._others and (hop.port or hop.way == RESET):
            how = f"only at port {hop.port}" if hop.port else "with resets"
            walker.say(f"The links to {listed(self._others)} were cut {how}.")
        self._links.restart_timer()
        crash = hop.crash
        if (
            crash
            and crash.node in hop.nodes
            and may_harm(walker, walker.order[crash.node], crash.way)
        ):
            await self._run_into(crash)
            return
        is_stepwise = ending is not None and ending.after != "serving"
        links = self._outer_links() | self._favour_centre()
        await self._links.connect(links, is_stepwise=is_stepwise or bool(self._links.one_sided))
        if ending and is_stepwise:
            await self._cut_short(ending)
        elif await self._serve() and ending:
            await self._gates.close()
            self._links.restart_timer()
            self._calls.read([walker.writer])
            self._calls.write(walker.writer)
            await self._cut_short(ending)

    async def _give_long_tail(self) -> bool:
        """A real leader may step down soon after a cut, and then stores no more writes.

        So the clients connect beforehand, and write as soon as the gates are closed.
        """
        walker, tail, leader = self._walker, self._hop.tail, self._walker.leader
        is_possible = walker.context.seen.sets_pace and self._gates.exist
        if not (tail > LONG_TAIL and is_possible and walker.serves_with(leader)):
            return False
        async with self._calls.writing_after(leader, tail):
            await self._gates.close()
        self._note_tail([leader])
        return True

    def _give_tail(self) -> None:
        walker, tail = self._walker, self._hop.tail
        leaders = [walker.leader] if walker.leader else walker.majority
        if tail and (running := [node for node in leaders if node not in walker.stopped]):
            for node in running:
                self._calls.write(node, tail)
            self._note_tail(running)

    def _note_tail(self, nodes: Sequence[str]) -> None:
        walker, tail = self._walker, self._hop.tail
        walker.evidence.with_tail.update({walker.leader} & {*nodes})
        writes = "a write" if tail == 1 else f"{tail} writes"
        walker.say(f"{listed(nodes)} got {writes} while cut off.")

    def _outer_links(self) -> frozenset[Link]:
        """The gates outside the majority that open. The firewall cuts those across."""
        is_held = self._hop.way == HOLD
        at_firewall = frozenset() if is_held else across(self._nodes, self._others)
        return between(self._others, self._others) | at_firewall

    def _favour_centre(self) -> frozenset[Link]:
        """Returns the links between the nodes that are connected first."""
        hop, walker = self._hop, self._walker
        centre = self._earlier_winner() if hop.centre is None else hop.centre
        if centre is None or centre not in hop.nodes or not self._gates.exist:
            return self._links.inner
        return self._links.favour(walker.order[centre])

    def _earlier_winner(self) -> int | None:
        """None if it leads already, or if the hop counts messages from the start."""
        hop, walker = self._hop, self._walker
        is_counted = hop.ending is not None and hop.ending.after == "opening"
        if is_counted or hop.winner in walker.places_of({walker.leader} & {*self._last_majority}):
            return None
        return hop.winner

    async def _serve(self) -> bool:
        """Waits for a read, which leaves the logs as they are, and then for the writes."""
        hop, walker, calls, nodes = self._hop, self._walker, self._calls, self._nodes
        led, server = walker.leader, ""
        if self._links.one_sided:
            await self._links.await_centre()
        if self._links.is_star and not (
            server := await self._first_answer(self._links.star_until_ns)
        ):
            walker.say("That was not enough, so they reached each other too.")
            self._links.restart_timer()
            await self._links.connect(self._links.inner, is_stepwise=False)
        server = server or await self._first_answer(self._links.until_ns)
        served_ns = walker.now()
        # The questions come before the last write, so that the next hop can follow it at once.
        likely = [led if led in nodes else server] if server else nodes
        walker.leader = await calls.leader(likely, ASK_S[:1])
        if not walker.leader and (rest := {*nodes} - {*likely}):
            walker.leader = await calls.leader(rest, ASK_S[:1])
        if server and calls.followers_serve:
            await calls.read_latest(nodes)
        if server and hop.writes:
            calls.write(walker.leader or server, hop.writes - 1)
            server = await calls.await_write(nodes, walker.leader or server, self._links.until_ns)
        server = server or await self._insist()
        if server and not walker.leader:
            served_ns, walker.leader = walker.now(), await calls.leader(nodes, ASK_S[1:2])
        if not server:
            waited_s = (walker.now() - self._links.opened_ns) / SECOND
            walker.say(f"{listed(nodes)} did not serve within {waited_s:.1f} s.")
            walker.expect(False, "the majority did not serve")
            walker.abilities.note_tests(() if walker.is_over else self._tests, has_served=False)
            return False
        self._note_service(led, served_ns - self._links.opened_ns)
        if hop.is_busy:
            await calls.await_load(nodes, self._links.began_ns)
        await self._links.deliver_overtaken()
        return True

    async def _insist(self) -> str:
        """Stays with nodes that have used up the hop's time, if they owe a write.

        Returns the writer, if there is one.
        """
        hop, walker, nodes = self._hop, self._walker, self._nodes
        if hop.port or walker.is_over or not owes_write(walker, nodes):
            return ""
        walker.leader = ""
        await self._gates.order(dict.fromkeys(self._links.inner, OPEN))
        if not is_able(walker, nodes):
            return await require_write(walker, nodes, hop.way, question=Sign.NO_TAKEOVER)
        walker.owed.add(WRITE)
        return await require_write(walker, nodes, hop.way)

    async def _after_time_out(self, words: str) -> None:
        """Ends a hop that should have been cut short, but has not got that far."""
        walker, nodes = self._walker, listed(self._nodes)
        walker.say(f"{nodes} {words} in time.")
        walker.expect(False, f"the majority {words} in time")
        if await self._insist():
            walker.say("They took a write when all their messages passed.")
            walker.leader = await self._calls.leader(self._nodes, ASK_S[1:2])

    async def _run_into(self, crash: Crash) -> None:
        """Connects the nodes, and writes until one of them has reached its point."""
        walker, node = self._walker, self._walker.order[crash.node]
        async with walker.traps.at(node, crash.way) as trap:
            await trap.arm(NEEDED, crash.points)
            await self._links.connect(self._outer_links() | self._links.inner, is_stepwise=False)
            while not (trap.point or walker.is_over) and walker.now() < self._links.until_ns:
                self._calls.keep_calling(self._nodes, self._links.began_ns, writes=True)
                await asyncio.sleep(pause_after(walker.now() - self._links.opened_ns, 2 * MOMENT_S))
                await trap.look()
            walker.say(f"{listed(self._nodes)} met.")
            walker.expect(trap.point, MISSED_POINT)
            walker.has_hit_point = bool(trap.point)
            walker.leader = ""
            await harm(walker, trap, rows.IN_ELECTION)
        walker.leader = await self._calls.leader({*self._nodes} - {node}, ASK_S[:1])

    async def _first_answer(self, until_ns: int) -> str:
        if self._calls.can_be_quiet:
            return await self._calls.await_read(self._nodes, self._links.began_ns, until_ns)
        return await self._calls.await_write(self._nodes, "", until_ns)

    def _note_service(self, led: str, waited_ns: int) -> None:
        hop, walker = self._hop, self._walker
        walker.is_serving = True
        walker.waits_s.append((walker.now() - self._links.opened_ns) / SECOND)
        is_bare = len(self._nodes) == majority(len(walker.order)) and not hop.port
        if hop.writes and is_bare and walker.emptied in self._nodes:
            walker.emptied = ""
        is_elected = walker.leader not in ("", led)
        if hop.writes and not hop.port:
            walker.note_write(self._nodes, led)
            is_next = len(self._last_majority) == len(self._nodes)
            if is_bare and is_next and {*self._last_majority} != {*self._nodes}:
                walker.evidence.note(rows.HOP)
            walker.abilities.note_tests(self._tests, has_served=True)
        elif self._tests and self._calls.can_be_quiet and not walker.sees_elections:
            # The read has needed a leader, and that must be a node with the last write.
            walker.abilities.new_leaders = self._had_last_write
        if is_elected:
            walker.evidence.note_change(rows.AFTER_ELECTION, self._nodes)
            walker.tally.elections += 1
            walker.tally.elections_ns += waited_ns
        served = ("answered a read", "took a write", "took writes")[min(hop.writes, 2)]
        walker.say(f"{self._service_words(led, served)}.")

    def _service_words(self, led: str, served: str) -> str:
        """A leader that returns may never have stepped down, so a change proves no election."""
        nodes, leader = listed(self._nodes), self._walker.leader
        if leader in self._calls.elected:
            return f"{nodes} elected {leader}, and {served}"
        if leader in ("", led):
            return f"{nodes} {served}"
        return f"{nodes} {served} with {leader} as their leader"

    async def _cut_short(self, ending: Ending) -> None:
        walker, nodes = self._walker, listed(self._nodes)
        walker.is_serving, walker.abilities.last_writers = False, ()
        if ending.after == "election" and not await self._await_election():
            await self._after_time_out("elected no leader")
            return
        if ending.after == "write":
            await self._await_acknowledgement()
            return
        passed = await self._links.pass_messages(ending.rounds, ending.messages)
        walker.expect(passed >= ending.rounds + ending.messages, "too few messages were sent")
        if ending.after == "opening":
            walker.leader = await self._calls.leader(self._nodes, ASK_S[:1])
        when = ("at once", "after 1 message", f"after {passed} messages")[min(passed, 2)]
        if ending.after == "serving":
            walker.say(f"During the next calls, they were separated {when}.")
        else:
            met = f"met until {walker.leader} led" if ending.after == "election" else "met"
            walker.say(f"{nodes} {met}, and were separated {when}.")

    async def _await_election(self) -> bool:
        """Delivers messages round by round. Those of a new leader still wait when this returns."""
        walker, ask = self._walker, partial(self._calls.leader, limits_s=ASK_S[:1])
        led, walker.leader = walker.leader, ""
        # A node that returns may not have heard of its successor.
        deposed = await ask({*self._nodes} - {led, *self._last_majority})
        while waiting := await self._links.await_messages(self._links.until_ns):
            senders = {sender for sender, _ in waiting}
            deposed = await ask([deposed]) if deposed in senders else deposed
            walker.leader = await ask(senders - {deposed})
            if walker.leader:
                self._links.one_sided = None
                if walker.leader != led:
                    walker.abilities.new_leaders = (walker.leader,)
                    walker.evidence.note_change(rows.AFTER_ELECTION, self._nodes)
                return True
            await self._links.deliver(waiting)
            if deposed and any(walker.context.seen.answers(self._links.opened_ns)):
                deposed = ""
        return False

    async def _await_acknowledgement(self) -> None:
        """Delivers messages round by round, so that none follows the first acknowledged write."""
        walker, nodes, seen = self._walker, self._nodes, self._walker.context.seen
        led, until_ns = walker.leader, self._links.star_until_ns + self._links.limit_ns

        def has_written() -> bool:
            answers = seen.answers(self._links.opened_ns)
            return any(is_acknowledged(call, seen.called_for(nodes), 0) for call in answers)

        while walker.now() < until_ns and not (walker.is_over or has_written()):
            self._calls.keep_calling(nodes, self._links.began_ns, writes=True)
            if waiting := await self._links.await_messages(walker.now() + ANSWER_NS):
                await asyncio.sleep(MOMENT_S)  # An answer may be on its way to the client.
                await self._links.deliver({} if has_written() else waiting)
        walker.leader = await self._calls.leader(nodes, ASK_S[:1])
        if has_written():
            walker.say(f"{self._service_words(led, 'took a write')}. They were separated at once.")
        else:
            await self._after_time_out("took no write")
