"""The conditions with which the steps of a walk end, and the calls that show them."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from functools import partial
from itertools import count

from harness.analysis.exits import Exited
from harness.analysis.restarts import START_PAUSE_S, STARTS, Serving, bring_all_back
from harness.analysis.service import called_node
from harness.core.cluster import SeesConnections
from harness.core.operators import leader_of, only_asking
from harness.core.protocols import FaultContext, HasLeader, NodeStatus
from harness.core.units import SECOND
from harness.core.util.reference_counts import NO_NEW_CALLS
from harness.core.util.tasks import cancel_all
from harness.nemesis.admin.rejoin import changed_nodes, start_exited
from harness.nemesis.faults import REFUSED, in_state, until
from harness.nemesis.servers import RESTART_LIMIT_S, is_free, listens
from harness.nemesis.walk.files import Files
from harness.nemesis.walk.pauses import EARLY_S, patiently, pause_after

MOMENT_S = 0.005
"""The time in which a call or a message usually reaches a server."""
POLL_S = 0.04
WAITING_S = 0.3
"""A node gets a second call if the first has waited this long, because it may be lost."""
LOOK_S = 1.0
"""How often a wait looks for servers that have exited."""
WRITE_S = 0.5
"""A client that writes without pauses begins its next write after this time at the latest."""
ASK_S = (0.08, 0.3, 1.0)
"""The time limits for statuses. The first is short, because a paused node uses it up."""
READ_S = 3.0
USUAL_WRITES, USUAL_S = 15, 1.5
"""A busy hop lasts for this number of writes, or for this time."""
FLOOD_WRITERS = 6
MANY_WRITES, MOST_WRITES, FLOOD_S = 60, 2000, 4.0
"""A flood makes at least the first number of writes. It ends with a new file, or at a limit."""


class Conditions:
    """Waits for the nodes, and keeps the load where it is needed.

    Attributes:
        followers_serve: whether a node that does not lead answers reads.
        exited: the nodes that have exited at each of several starts in the last wait.
        overwrites: whether the walk's writes replace and delete earlier ones, if the workload can.
        has_made_file: whether the last flood has ended with a new file.
        elected: the leaders that had another role or a lower term when they last answered.
    """

    def __init__(self, context: FaultContext, files: Files, is_stopped: Callable[[], bool]) -> None:
        self._context = context
        self._files = files
        self._makes_files = True
        self._is_stopped = is_stopped
        self._seen = context.seen
        self._calls = context.seen.own_calls
        self.followers_serve = True
        self.exited: list[str] = []
        self.overwrites = self.has_made_file = False
        self.elected: set[str] = set()
        self._usual_ports: set[int] = set()
        """Those that all servers open without the others, as far as is known."""
        self._statuses: dict[str, NodeStatus] = {}
        self._latest: dict[tuple[str, bool], tuple[int, asyncio.Future[None]]] = {}
        """For each node and for reads and writes, when it was last asked, and this call."""

    async def learn(self) -> None:
        """Makes the first writes, and finds out whether followers serve.

        The check of recovery learns the same from the usual load, so it must have begun.
        """
        nodes, since_ns = self._context.cluster.nodes, self._seen.now()
        if self._calls:
            await asyncio.wait([self._calls.write(node) for node in nodes], timeout=READ_S)
        await self.read_copies(nodes, 0)
        self.followers_serve = all(self.has_answered(node, since_ns) for node in nodes)
        await self.await_load(nodes, 0)
        self._usual_ports = set.intersection(*[await self._ports_of(node) for node in nodes])

    @property
    def can_be_quiet(self) -> bool:
        """Whether the walk's own calls can show its conditions without the usual clients."""
        return self._calls is not None and self._calls.can_read

    def set_quiet(self, *, is_quiet: bool) -> None:
        """Lets the usual clients wait or continue."""
        self._context.release(NO_NEW_CALLS)
        if is_quiet and self.can_be_quiet:
            self._context.take(NO_NEW_CALLS, self._seen.called_for(self._context.cluster.nodes))

    def write(self, node: str, writes: int = 1) -> list[asyncio.Future[None]]:
        """Starts writes at a node."""
        if not self._calls:
            return []
        return [self._calls.write(node, overwrites=self.overwrites) for _ in range(writes)]

    def writing_after(self, node: str, writes: int) -> AbstractAsyncContextManager[None]:
        """Connects a client for each write before the block. They write right after it."""
        if not self._calls:
            return nullcontext()
        return self._calls.writing_after(node, writes, overwrites=self.overwrites)

    @asynccontextmanager
    async def writing(self, present: Sequence[str], writers: int) -> AsyncIterator[None]:
        """Lets clients write without pauses during the block."""

        async def keep_writing() -> None:
            while self._calls and self.can_be_quiet:
                write = self._calls.write(self._writers(present, 0)[0], overwrites=True)
                await asyncio.sleep(MOMENT_S)
                if not write.done():
                    await asyncio.wait([write], timeout=WRITE_S)

        tasks = [asyncio.create_task(keep_writing()) for _ in range(writers)]
        if writers and not self.can_be_quiet:
            self._context.burst(self._writers(present, 0)[0], writers, 16)
        try:
            yield
        finally:
            await cancel_all(tasks)

    def write_again(self, node: str, since_ns: int) -> None:
        """Like :meth:`keep_calling`, but a write that was acknowledged is followed at once."""
        asked_ns, call = self._latest.get((node, True), (0, None))
        if call and call.done() and any(self._seen.acknowledged([node], asked_ns)):
            since_ns = self._seen.now()
        self.keep_calling([node], since_ns, writes=True)

    def read(self, nodes: Iterable[str]) -> None:
        """Starts to read the last write at each node."""
        if self._calls:
            for node in nodes:
                self._latest[node, False] = self._seen.now(), self._calls.read(node)

    async def read_copies(self, nodes: Collection[str], since_ns: int) -> None:
        """Reads at each node what the walk has written since this time."""
        if self._calls and nodes:
            reads = [self._calls.read(node, since_ns) for node in nodes]
            await asyncio.wait(reads, timeout=READ_S)

    async def read_latest(self, nodes: Collection[str]) -> None:
        """Reads the walk's last few writes at each node. The next heal reads more."""
        if self._calls and nodes:
            reads = [self._calls.read_latest(node) for node in nodes]
            await asyncio.wait(reads, timeout=WAITING_S)

    async def look_at(self, nodes: Collection[str], since_ns: int) -> list[str]:
        """Reads the writes since this time, and some older ones. Returns the nodes that answer."""
        if not self.can_be_quiet:  # The usual clients have called the nodes.
            return [*nodes]
        asked_ns = self._seen.now()
        await self.read_copies(nodes, since_ns)
        entries = ((node, self._seen.called_for([node])[0]) for node in nodes)
        return [node for node, entry in entries if self.has_answered(entry, asked_ns)]

    def read_interrupted(self, nodes: Iterable[str], since_ns: int) -> None:
        """Lets each node show what became of the writes that it got since this time."""
        if self._calls:
            for node in nodes:
                self._calls.read_interrupted(node, since_ns)

    async def listen(self, node: str) -> None:
        """Waits until a server that has just started has opened a port."""
        await patiently(partial(self.is_listening, node), READ_S, POLL_S / 2)

    async def is_listening(self, node: str) -> bool:
        """True also if the runtime cannot tell."""
        network = self._context.cluster.network
        can_tell = self._seen.sets_pace and isinstance(network, SeesConnections)
        return not can_tell or await listens(self._context, node)

    async def await_ports(self, node: str, is_stalled: Callable[[], Awaitable[object]]) -> None:
        """Waits until a server has opened all usual ports. It may recover after the first one.

        A port that it does not open alone is not waited for again.
        """
        repairs = len(self._seen.repairs)

        async def is_over() -> bool:
            return bool(await is_stalled()) or self._usual_ports <= await self._ports_of(node)

        if not await until(is_over, READ_S, POLL_S) and len(self._seen.repairs) == repairs:
            self._usual_ports &= await self._ports_of(node)

    async def _ports_of(self, node: str) -> set[int]:
        network = self._context.cluster.network
        if self._seen.sets_pace and isinstance(network, SeesConnections):
            with suppress(*REFUSED):
                return {port for _, port in await network.listening(node)}
        return set()

    async def leader(self, present: Collection[str], limits_s: Sequence[float] = ASK_S) -> str:
        """The present node that leads. Empty if there is none, or if the client cannot tell."""
        for limit_s in limits_s if self._context.led and present else ():
            if leader := leader_of(await self.statuses(present, limit_s)):
                return leader.node
        return ""

    async def statuses(self, nodes: Collection[str], limit_s: float) -> dict[str, NodeStatus]:
        """Those of the nodes that answer. The target must be able to name its leader."""
        context = self._context
        assert isinstance(context.target, HasLeader)
        with only_asking(nodes):
            statuses = await context.target.statuses(context.cluster, limit_s)
        answers = {node: statuses[node] for node in nodes if node in statuses}
        self._note_elections(answers)
        return answers

    def _note_elections(self, statuses: Mapping[str, NodeStatus]) -> None:
        for node, now in statuses.items():
            before = self._statuses.get(node, now)
            if now.role == "leader" and (before.role != now.role or before.term < now.term):
                self.elected.add(node)
        self._statuses.update(statuses)

    async def await_read(self, nodes: Sequence[str], since_ns: int, until_ns: int) -> str:
        """Waits for a read that began after ``since_ns``. Returns its node, if there is one."""

        def reader() -> str:
            entries = ((node, self._seen.called_for([node])[0]) for node in nodes)
            found = next((node for node, at in entries if self.has_answered(at, since_ns)), "")
            self.keep_calling(() if found else nodes, since_ns)
            return found

        return await self._wait(reader, nodes, until_ns)

    async def await_write(self, nodes: Sequence[str], first: str, until_ns: int) -> str:
        """Waits until a node acknowledges a new write, and returns this node, if there is one.

        At first, only the node ``first`` is called, because few writes keep the logs unequal.
        """
        since_ns = self._seen.now()

        def writer() -> str:
            if any(self._seen.acknowledged(nodes, since_ns)):
                return self._writers(nodes, since_ns)[0]
            self.keep_calling(self._asked(nodes, first, since_ns), since_ns, writes=True)
            return ""

        return await self._wait(writer, nodes, until_ns)

    def _asked(self, nodes: Sequence[str], first: str, since_ns: int) -> Sequence[str]:
        asked_ns, call = self._latest.get((first, True), (0, None))
        has_refused = call is not None and call.done() and asked_ns >= since_ns
        is_early = self._seen.now() < since_ns + WAITING_S * SECOND
        return [first] if first in nodes and is_early and not has_refused else nodes

    async def _wait(self, find: Callable[[], str], nodes: Sequence[str], until_ns: int) -> str:
        """Calls ``find`` whenever a call ends. Restarts servers that exit, as a supervisor does.

        It gives up if a server exits at each start. After a repair, the time begins again.
        """
        began_ns = looked_ns = self._seen.now()
        repairs = len(self._seen.repairs)
        limit_ns, self.exited = until_ns - looked_ns, []
        exits_ns = defaultdict[str, list[int]](list)
        while not (found := find()) and self._seen.now() < until_ns and not self._is_stopped():
            left_s = max(POLL_S, (until_ns - self._seen.now()) / SECOND)
            pause_s = min(pause_after(self._seen.now() - began_ns, POLL_S), EARLY_S, left_s)
            if calls := [call for _, call in self._latest.values() if not call.done()]:
                await asyncio.wait(calls, timeout=pause_s, return_when=asyncio.FIRST_COMPLETED)
            else:
                await asyncio.sleep(pause_s)
            if self._seen.now() > looked_ns + LOOK_S * SECOND:
                for node in await self._start_exited(nodes):
                    exits_ns[node].append(self._seen.now())
                looked_ns = self._seen.now()
            if len(self._seen.repairs) > repairs:
                until_ns, repairs = self._seen.now() + limit_ns, len(self._seen.repairs)
                exits_ns.clear()
            self.exited = [node for node, times_ns in exits_ns.items() if _never_starts(times_ns)]
            if self.exited:
                break
        return found

    async def _start_exited(self, nodes: Sequence[str]) -> list[str]:
        """Returns the nodes that it has started."""
        context, gone = self._context, list[str]()
        with suppress(*REFUSED):
            members = sorted({*nodes} - {*changed_nodes(context)})
            gone = [
                node for node in await in_state(context, members, "gone") if is_free(context, node)
            ]
            await start_exited(context, gone)
        return gone

    def keep_calling(self, nodes: Iterable[str], since_ns: int, *, writes: bool = False) -> None:
        """Calls each node again if its last call has ended or may be lost.

        The pauses grow from ``since_ns`` on, so that calls do not pile up in a slow election.
        """
        now_ns = self._seen.now()
        for node in nodes if self._calls else ():
            assert self._calls
            asked_ns, call = self._latest.get((node, writes), (0, None))
            waited_s = (asked_ns - since_ns) / SECOND
            pause_s = pause_after(asked_ns - since_ns, POLL_S)
            if call and not call.done():
                pause_s = max(WAITING_S, waited_s / 2) * (2 if writes else 1)
            if asked_ns < since_ns or now_ns >= asked_ns + min(pause_s, READ_S) * SECOND:
                write = partial(self._calls.write, overwrites=self.overwrites)
                self._latest[node, writes] = now_ns, (write if writes else self._calls.read)(node)

    async def await_recovery(self, nodes: Sequence[str], limit_s: float, leader: str) -> bool:
        """Waits until the nodes accept a write, and each of them answers.

        Servers that exit are started again, as an operator would do. After a repair, the time
        begins again.
        """
        while True:
            repairs = len(self._seen.repairs)
            has_recovered = await self._await_recovery(nodes, limit_s, leader)
            if has_recovered or len(self._seen.repairs) == repairs:
                return has_recovered

    async def _await_recovery(self, nodes: Sequence[str], limit_s: float, leader: str) -> bool:
        since_ns = self._seen.now()

        async def serving(waiting: Sequence[str]) -> Collection[str]:
            late = [node for node in nodes if not await self._is_back(node, since_ns)]
            has_written = any(self._seen.acknowledged(nodes, since_ns))
            if (has_written and not late) or self._is_stopped():
                return waiting
            self.keep_calling(late, since_ns)
            if not has_written:
                self.keep_calling(self._asked(nodes, leader, since_ns), since_ns, writes=True)
            # The caller must hear of a server that has exited, without waiting for the others.
            return waiting if {*nodes} - {*waiting} else ()

        insists_ns = since_ns + min(limit_s, RESTART_LIMIT_S) * SECOND
        for attempt in count():
            if attempt >= STARTS - 1 and self._seen.now() >= insists_ns:
                break
            await asyncio.sleep(START_PAUSE_S if attempt else 0)
            may_start = partial(is_free, self._context)
            returns = await bring_all_back(
                self._context.cluster, nodes, serving, limit_s, may_start=may_start
            )
            self.exited = [node for node in nodes if isinstance(returns[node], Exited)]
            if not self.exited:
                return all(isinstance(result, Serving) for result in returns.values())
        return False

    def _writers(self, present: Sequence[str], since_ns: int) -> Sequence[str]:
        """The node that has last accepted a write, or all of them."""
        last = next(self._seen.acknowledged(present, since_ns), None)
        node = called_node(last) if last else ""
        return [node] if node in present else present

    def has_answered(self, node: str, since_ns: int) -> bool:
        """Only a read counts, because a follower may pass on writes before it has caught up."""
        answers = self._seen.answers(since_ns)
        calls = (call for call in answers if call.start >= since_ns and called_node(call) == node)
        return any(not (call.call.function.blind or call.call.function.local) for call in calls)

    async def _is_back(self, node: str, since_ns: int) -> bool:
        context = self._context
        if self.followers_serve:
            return self.has_answered(node, since_ns)
        if self.has_answered(node, since_ns):
            return True
        if isinstance(context.target, HasLeader):
            with only_asking([node]):
                return node in await context.target.statuses(context.cluster, ASK_S[1])
        if context.seen.sets_pace and await listens(context, node):
            return True
        return self._seen.now() > since_ns + READ_S * SECOND

    async def await_load(self, nodes: Sequence[str], since_ns: int) -> None:
        """Waits for some writes of the usual load."""

        async def is_over() -> bool:
            writes = len([*self._seen.acknowledged(nodes, since_ns)])
            return writes >= USUAL_WRITES or self._is_stopped()

        await until(is_over, USUAL_S)

    async def flood(self, present: Sequence[str], least: int = MANY_WRITES) -> int:
        """Writes until a server has made a new file, such as a snapshot or a part of its log.

        If one flood has waited for this in vain, later ones do not. Returns the number of writes.
        """
        context, since_ns = self._context, self._seen.now()
        running = await in_state(context, present, "running")
        before = await self._files.now_on(running if self._makes_files else ())
        writes, is_new = 0, not before

        async def is_enough() -> bool:
            nonlocal writes, is_new
            writes = len([*self._seen.acknowledged(present, since_ns)])
            if writes >= least:
                is_new = is_new or bool(await self._files.now_on(running) - before)
            if not self.can_be_quiet:
                context.burst(self._writers(present, since_ns)[0], 2, 16)
            return (is_new and writes >= least) or writes >= MOST_WRITES or self._is_stopped()

        async with self.writing(present, FLOOD_WRITERS):
            await until(is_enough, FLOOD_S, POLL_S)
        self.has_made_file = is_new and bool(before)
        self._makes_files &= is_new or writes < least
        return writes


def _never_starts(exits_ns: Sequence[int]) -> bool:
    """Whether a server has exited as often and for as long as a heal would try to start it."""
    return len(exits_ns) >= STARTS and exits_ns[-1] - exits_ns[0] >= RESTART_LIMIT_S * SECOND
