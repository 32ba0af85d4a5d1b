"""Tests on a key of its own whether a system returns values as long as marks unchanged.

A small column, a short buffer or arithmetic on the values would otherwise cause a false alarm.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence
from contextlib import asynccontextmanager

from harness.agent.disk.marks import MARKS
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import Client
from harness.core.util.tasks import task_group
from harness.engine.clients.worker import perform
from harness.engine.journal import Journal
from harness.runs.copies.values import MarkTable

KEY, SMALL = "marks", 1
LENGTHS = {"add": 128, "append": 64, "write": 1, "cas": 1}
"""For each function that can be tried, the number of values that a key must hold."""
WRITERS = 8
ALONE_S, LIMIT_S = 0.5, 4.0
"""One client begins. More clients are faster, but their calls may conflict."""
READS, READ_PAUSE_S = 5, 0.1

UNTRIED = "the client's writes were too slow, or failed, in a trial before the load"
REFUSED = "the system does not take values of nine or ten digits"
CHANGED = "the system does not return values of nine or ten digits unchanged"


class Trial:
    """The calls of one trial. They are not in the history."""

    def __init__(
        self, client: Callable[[str], Client], functions: Collection[str], timeout_s: float
    ) -> None:
        self._client, self._timeout_s = client, timeout_s
        self._f = next((f for f in LENGTHS if f in functions), "")
        self._stored: set[int] = set()
        self._has_failed = False

    async def refusal(self, nodes: Sequence[str], table: MarkTable) -> str:
        """Why the values must stay small. Empty if they can have marks."""
        if not self._f:
            return UNTRIED
        for node in nodes:  # The followers of many systems refuse all calls.
            async with self._connected(node) as client:
                is_stored = await self._store(client, old=None, new=SMALL)
                if is_stored:
                    return await self._try(node, client, table)
        return UNTRIED

    @asynccontextmanager
    async def _connected(self, node: str) -> AsyncIterator[Client]:
        client = self._client(node)
        try:
            yield client
        finally:
            await client.close()

    async def _try(self, node: str, client: Client, table: MarkTable) -> str:
        """Fills the key with long values and reads them. Returns the refusal, or an empty text."""
        # These values are beyond all marks, so no disk counts them.
        length = LENGTHS[self._f]
        values = (table.sent(MARKS.stop + 1 + place, number=8) for place in range(2 * length))
        await self._fill(client, values, ALONE_S)
        if self._has_failed:
            return REFUSED

        async def fill() -> None:
            async with self._connected(node) as other:
                await self._fill(other, values, LIMIT_S)

        async with task_group() as group:
            for _ in range(min(WRITERS, length - len(self._stored))):
                group.create_task(fill())
        if len(self._stored) < length:
            return REFUSED if self._has_failed else UNTRIED
        return await self._read(client)

    async def _fill(self, client: Client, values: Iterator[int], limit_s: float) -> None:
        """Stores values until the key has enough of them, a call fails, or the time is up."""
        now = asyncio.get_running_loop().time
        until = now() + limit_s
        for value in values:
            is_stored = await self._store(client, old=SMALL, new=value)
            if not is_stored:
                self._has_failed = True
                return
            self._stored.add(value)
            if len(self._stored) >= LENGTHS[self._f] or now() > until:
                return

    async def _read(self, client: Client) -> str:
        """Returns an empty text once a read has all stored values. Otherwise the refusal."""
        for _ in range(READS):  # A read may lag.
            done = await self._call(client, Call("read", KEY))
            if done.outcome is not Outcome.OK:
                return REFUSED
            if self._stored.issubset(done.value if isinstance(done.value, tuple) else [done.value]):
                return ""
            await asyncio.sleep(READ_PAUSE_S)
        return CHANGED

    async def _store(self, client: Client, old: int | None, new: int) -> bool:
        done = await self._call(client, Call(self._f, KEY, (old, new) if self._f == "cas" else new))
        return done.outcome is Outcome.OK

    async def _call(self, client: Client, call: Call) -> Completion:
        try:
            return await perform(Journal(), client, 0, None, call, self._timeout_s)
        except Exception:  # If the client has a mistake, the load reports it.
            return Completion(Outcome.INFO)
