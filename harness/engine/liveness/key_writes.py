"""Writes to each key again after the final reads, because a single key or shard may be stuck."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count

from harness.analysis.keys import Keys
from harness.analysis.service import LEAST_CALLS, WRITE
from harness.core.cluster.services import called_nodes
from harness.core.operations import FIRST_FINAL, Outcome
from harness.core.protocols import Client
from harness.core.units import SECOND
from harness.core.util.tasks import together
from harness.core.values import Value
from harness.engine.clients.fresh_clients import Clients
from harness.engine.clients.worker import perform
from harness.engine.journal import Journal
from harness.engine.liveness.probes import PAUSE_S, Prober, error_of

FIRST_PROCESS = 2 * FIRST_FINAL
AT_ONCE = 4
HURRY_NS = 2 * SECOND
"""After this time, the keys are left out whose last write has worked, unless a key has refused."""


@dataclass(slots=True)
class KeyWrites:
    """Asks the ``keys`` of one run."""

    prober: Prober
    keys: Keys
    _refused: list[Value] = field(default_factory=list)
    _numbers: Iterator[int] = field(default_factory=count)

    async def are_served(self) -> bool:
        """Whether each key takes a write within the time for a recovery."""
        injector = self.prober.injector
        since_ns, until_ns = injector.journal.now(), self.prober.until_ns()
        healed_ns = max((fault.ended_ns or 0 for fault in injector.records.values()), default=0)
        names = iter(self.keys.to_write(healed_ns))
        while True:
            await together(*(self._ask_once(names, since_ns, until_ns) for _ in range(AT_ONCE)))
            if not self._refused:
                return True
            for name in sorted(self._refused, key=lambda name: not self._has_worked(name)):
                if errors := await self._insist(name, until_ns):
                    await self.prober.record(WRITE, since_ns, errors, name)
                    return False
            self._refused.clear()

    def _has_worked(self, name: Value) -> bool:
        return self.keys[name].written_ns >= 0

    async def _ask_once(self, names: Iterator[Value], since_ns: int, until_ns: float) -> None:
        """Writes once to each of ``names``, and collects the keys that every node refuses.

        It ends early at a refused key that has worked before, or at any refused key after
        ``until_ns``. Several of these tasks share the iterator, and each keeps its own clients.
        """
        fresh = self.prober.fresh
        now = self.prober.injector.journal.now
        nodes = [*called_nodes(fresh.cluster)]
        clients: dict[str, tuple[int, Client]] = {}

        async def is_served(name: Value, node: str) -> bool:
            if node not in clients:
                process = FIRST_PROCESS + next(self._numbers)
                clients[node] = process, fresh.usual.make(fresh.cluster, node, process)
            process, client = clients[node]
            write = self.keys[name].new_write(0)
            done = await perform(Journal(), client, process, node, write, fresh.evidence.timeout_s)
            if done.outcome is Outcome.INFO:
                del clients[node]
                await client.close()
            return done.outcome is Outcome.OK

        try:
            for name in names:
                if now() > since_ns + HURRY_NS and not (self.keys[name].failures or self._refused):
                    return
                for _ in range(len(nodes)):
                    if await is_served(name, nodes[0]):
                        break
                    nodes.append(nodes.pop(0))  # The followers of many systems refuse all calls.
                else:
                    self._refused.append(name)
                if any(map(self._has_worked, self._refused)):
                    return
                if self._refused and now() > until_ns:
                    return
        finally:
            for _, client in clients.values():
                await client.close()

    async def _insist(self, name: Value, until_ns: float) -> dict[str, str]:
        """Repeats writes to a key until ``until_ns``, and then lets fresh clients try.

        Returns the last error of each node. The result is empty if a write has succeeded.
        """
        fresh = self.prober.fresh
        errors: dict[str, str] = {}

        async def is_served(clients: Clients) -> bool:
            for node in called_nodes(fresh.cluster):
                done = await fresh.send(
                    clients, node, self.keys[name].new_write(next(self._numbers))
                )
                if done.outcome is Outcome.OK:
                    return True
                errors[node] = error_of(done)
            return False

        rounds = 0
        while rounds < LEAST_CALLS or fresh.journal.now() < until_ns:
            if await is_served(fresh.usual):
                return {}
            rounds += 1
            await asyncio.sleep(PAUSE_S)
        return {} if await fresh.take_over(is_served) else errors
