"""Asks the system with fresh clients before it is blamed for not serving.

Fresh clients run in a new process, so they share no event loop, thread, lock or pool with the
usual ones. If they are served while the usual ones are not, they take over for the rest of the run.
Every verdict then rests on their calls, so a system that really does not serve is still reported.

They start when reads or writes have not been served for a third of their time limit, or for 3 s
while the usual clients look stuck. After they have taken over, the time that the stuck clients lost
counts towards no limit. Client programs, ``--sql`` and the built-in targets with a third-party
driver get fresh clients too. An embedded library gets none, because it is the system under test.

There are no fresh clients with ``--runtime none``, in a search of crash states, or for a class that
is not at the top level of an imported file. A stuck driver then makes the run inconclusive. A C
library that hangs while it holds Python's global interpreter lock stops the whole harness.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes
from harness.core.errors import EnvironmentFailure, HarnessError, NodeFailure
from harness.core.history.steps import only_reads
from harness.core.operations import FIRST_FINAL, Call, Completion, is_answer
from harness.core.units import SECOND
from harness.core.util.tasks import cancel_all, together
from harness.engine.clients.client_evidence import ClientEvidence
from harness.engine.clients.stalls import Scope
from harness.engine.clients.worker import GRACE_S, MakeClient, perform
from harness.engine.journal import Journal

FIRST_PROCESS = 3 * FIRST_FINAL
POLL_S = 0.25
SUSPICION_S = 3.0
"""How long clients that look stuck may be without service before fresh ones ask."""
QUESTION_S = 5.0
"""How long fresh clients may wait for a cluster at least, unless a recovery has less time."""
SHARE_OF_LIMIT = 1 / 3
"""Without a sign of stuck clients, fresh ones ask each time this share of a limit has passed."""


class Clients(NamedTuple):
    """The usual clients, or fresh ones. ``take_over`` makes them the usual ones."""

    make: MakeClient
    await_ready: Callable[[Cluster, float], Awaitable[None]]
    take_over: Callable[[], None] = lambda: None


Question = Callable[[Clients], Awaitable[bool]]
"""Returns whether the system serves some clients."""

StartClients = Callable[[Cluster], AbstractAsyncContextManager[Clients]]
"""Provides fresh clients during a block. Raises EnvironmentFailure if that is not possible."""


@dataclass(slots=True)
class FreshClients:
    """Starts fresh clients, and lets them ask. Times are those of the journal.

    Attributes:
        usual: the clients of the run. After a take-over, these functions lead to the fresh ones.
        start: None if the system is the only suspect, as with a library or a simulation.
    """

    cluster: Cluster
    usual: Clients
    evidence: ClientEvidence
    start: StartClients | None = None
    _asked_ns: int = 0
    _running: list[AsyncExitStack] = field(default_factory=list)
    _processes: Iterator[int] = field(default_factory=lambda: count(FIRST_PROCESS))

    @property
    def journal(self) -> Journal:
        """The journal of the run."""
        return self.evidence.journal

    async def aclose(self) -> None:
        """Ends the clients that have taken over."""
        async with AsyncExitStack() as all_clients:
            for clients in self._running:
                all_clients.push_async_exit(clients)

    def is_due(self, since_ns: int, limit_s: float) -> bool:
        """Whether to ask now, if there has been no service since a time, and this has a limit."""
        wait_s = SHARE_OF_LIMIT * limit_s
        if self.evidence.look_stuck():
            wait_s = min(wait_s, SUSPICION_S)
        waited_ns = self.journal.now() - max(since_ns, self._asked_ns)
        return self.can_ask() and waited_ns >= wait_s * SECOND

    def can_ask(self) -> bool:
        """Whether fresh clients can be started, as far as is known."""
        return self.start is not None and not self.evidence.obstacle

    async def take_over(
        self,
        is_served: Question,
        scope: Scope | None = None,
        are_usual_served: Callable[[], Awaitable[bool]] | None = None,
    ) -> bool:
        """Lets fresh clients take over if only they are served. Returns whether they have.

        They ask before and after the usual ones, because the system may just have returned.
        """
        if self.start is None or self.evidence.obstacle:
            return False
        are_usual_served = are_usual_served or partial(is_served, self.usual)
        async with AsyncExitStack() as held:
            try:
                fresh = await held.enter_async_context(self.start(self.cluster))
            except HarnessError as error:
                self.evidence.add_obstacle(error)
                return False
            try:
                if not await self._asks(is_served, fresh, scope) or await are_usual_served():
                    return False
                if not await self._asks(is_served, fresh, scope):
                    return False
            finally:
                self._asked_ns = self.journal.now()
            fresh.take_over()
            self._running.append(held.pop_all())
        self.evidence.add_take_over()
        # The previous ones stay, because one of them may still work, and hold a lock.
        while len(self._running) > 2:
            await self._running.pop(0).aclose()
        return True

    async def _asks(self, is_served: Question, fresh: Clients, scope: Scope | None) -> bool:
        try:
            if await is_served(fresh):
                return True
        except (HarnessError, RuntimeError) as error:  # Their process has failed.
            self.evidence.add_obstacle(error)
        else:
            self.evidence.add_refusal(scope)
        return False

    def readiness(self, limit_s: float) -> Question:
        """Asks whether the cluster is ready within a time."""

        async def is_ready(clients: Clients) -> bool:
            with suppress(NodeFailure):
                await clients.await_ready(self.cluster, limit_s)
                return True
            return False

        return is_ready

    def repetition(self, read: Call, node: str | None = None) -> Question | None:
        """Repeats a read at a node, or at all nodes. None if this could change the history."""
        function = read.function
        if not only_reads(read) or function.session or function.local or function.eventual:
            return None

        async def is_answered_at(clients: Clients, node: str) -> bool:
            done = await self.send(clients, node, read)
            return is_answer(done.outcome, done.error)

        async def is_answered(clients: Clients) -> bool:
            nodes = [node] if node else called_nodes(self.cluster)
            return await at_any(nodes, partial(is_answered_at, clients))

        return is_answered

    async def send(
        self, clients: Clients, node: str, call: Call, process: int | None = None
    ) -> Completion:
        """Makes a call with a new client. It is recorded only if it has a ``process``."""
        journal = Journal() if process is None else self.journal
        process = next(self._processes) if process is None else process
        client = clients.make(self.cluster, node, process)
        try:
            return await perform(journal, client, process, node, call, self.evidence.timeout_s)
        finally:
            await client.close()

    async def await_ready(self, limit_s: float) -> None:
        """Like :meth:`Target.await_ready`, but fresh clients ask too if the wait is long."""
        if self.start is None:
            await self.usual.await_ready(self.cluster, limit_s)
            return
        waiting = asyncio.ensure_future(self.usual.await_ready(self.cluster, limit_s))
        asking = asyncio.create_task(self._ask_during(waiting, limit_s))
        try:
            await asyncio.wait([waiting, asking], return_when=asyncio.FIRST_COMPLETED)
            is_over = waiting.done() and not isinstance(waiting.exception(), NodeFailure)
            if is_over or not await asking:
                await waiting
        finally:
            await cancel_all([waiting, asking])

    async def _ask_during(self, waiting: asyncio.Future[None], limit_s: float) -> bool:
        """Asks until the limit of a wait. Returns whether fresh clients have taken over."""
        began_ns = self.journal.now()
        question_s = max(min(QUESTION_S, limit_s), SHARE_OF_LIMIT * limit_s / 2)

        async def are_usual_ready() -> bool:
            usual_s = (
                SUSPICION_S if self.evidence.look_stuck() else self.evidence.timeout_s + GRACE_S
            )
            return await self.readiness(usual_s)(self.usual)

        is_last = not limit_s
        while not is_last and self.can_ask() and await self._all_servers_run():
            left_s = limit_s - (self.journal.now() - began_ns) / SECOND
            # The last question ends with the wait, so that a system gets no additional time.
            is_last = waiting.done() or left_s <= min(question_s, limit_s / 2)
            if not (is_last or self.is_due(began_ns, limit_s)):
                await asyncio.sleep(POLL_S)
                continue
            if await self.take_over(self.readiness(question_s), None, are_usual_ready):
                return True
            is_last = is_last or waiting.done()
        return False

    async def _all_servers_run(self) -> bool:
        """No client can explain a server that has exited."""
        with suppress(EnvironmentFailure):
            states = [await self.cluster.processes.state(node) for node in self.cluster.nodes]
            return all(process.state != "gone" for process in states)
        return False


async def at_any(
    nodes: Iterable[str], is_served: Callable[[str], Coroutine[Any, Any, bool]]
) -> bool:
    """Asks nodes at the same time. Returns whether one of them serves."""
    return any(await together(*map(is_served, nodes)))
