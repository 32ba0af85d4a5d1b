"""What a fault sees of the calls between nodes, and how it catches them."""

from __future__ import annotations

import asyncio
import re
from base64 import b64decode
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import asynccontextmanager
from itertools import count

from harness.core.capabilities.calls import Catch, Trap, TrapsCalls, telling_values
from harness.core.cluster import Link
from harness.core.cluster.services import service_names
from harness.core.observations import Observations
from harness.core.protocols import FaultContext
from harness.nemesis.faults import required, until

POLL_S = 0.04
RECENT_CALLS = 3000


class Traffic:
    """The calls on some links.

    Attributes:
        only_reads: the calls of each service, and whether each only reads.
        news: how often each service has made each call. Its reader removes what it has counted.
    """

    def __init__(self, context: FaultContext, links: list[Link]) -> None:
        self.network = required(context.cluster.network, TrapsCalls, "calls cannot be seen here")
        self.only_reads = defaultdict[str, dict[str, bool]](dict)
        self.news = defaultdict[str, Counter[str]](Counter)
        self._links = links
        self._numbers = count()
        self._services = service_names(context.services)
        self._asking = asyncio.Lock()
        self._due_s = 0.0
        self._traps: dict[str, Trap] = {}
        self._caught: dict[str, Catch] = {}
        self._made: Counter[str] = Counter()
        self._pairs: Counter[tuple[str, str]] = Counter()

    def service(self, node: str) -> str:
        return self._services.get(node, "")

    async def update(self) -> None:
        """Sends the traps to the network, and learns of the latest calls."""
        self._due_s = asyncio.get_running_loop().time() + POLL_S
        async with self._asking:
            latest, self._caught = await self.network.trap(self._services, self._traps)
        for seen in latest:
            self._made[seen.caller] += seen.times
            self._pairs[seen.previous, seen.call] += seen.times if seen.previous else 0
            if (seen.caller, seen.callee) in self._links:
                service = self.service(seen.caller)
                self.news[service][seen.call] += seen.times
                self.only_reads[service][seen.call] = seen.only_reads

    async def _poll(self) -> None:
        if asyncio.get_running_loop().time() > self._due_s:  # All waiting rounds share a poll.
            await self.update()

    async def wait(self, is_over: Callable[[], object], limit_s: float) -> None:
        async def ask() -> object:
            await self._poll()
            return is_over()

        await until(ask, limit_s, POLL_S)

    def calls_again(self, node: str) -> Callable[[], Awaitable[bool]]:
        """Returns a test of whether a node has made a call after now."""
        made = self._made[node]

        async def test() -> bool:
            await self._poll()
            return self._made[node] > made

        return test

    async def makes_calls(self, node: str, seconds: float) -> bool:
        await self.update()
        made = self._made[node]
        await asyncio.sleep(seconds)
        await self.update()
        return self._made[node] > made

    @asynccontextmanager
    async def catching(
        self,
        nodes: list[str],
        answers: Mapping[str, bool],
        first: list[str],
        limit_s: float,
        more_s: float,
    ) -> AsyncIterator[list[tuple[Catch, Trap]]]:
        """Holds one of the ``first`` calls during the block, and others of the same node.

        The oldest call is released last, so that it can overwrite the work of the others.
        """
        own: list[str] = []

        def add(callers: list[str], calls: Iterable[str]) -> None:
            own.append(str(next(self._numbers)))
            links = [link for link in self._links if link[0] in callers]
            self._traps[own[-1]] = Trap(links, {call: answers[call] for call in calls})

        try:
            add(nodes, first)
            await self.wait(lambda: own[0] in self._caught, limit_s)
            if catch := self._caught.get(own[0]):
                for call in answers.keys() - {catch.call}:
                    add([catch.node], [call])
                await self.wait(lambda: self._caught.keys() >= {*own}, more_s)
            caught = [name for name in self._caught if name in own]
            for name in {*own} - {*caught}:
                del self._traps[name]
            await self.update()
            yield [(self._caught[name], self._traps[name]) for name in caught]
            for name in reversed(caught):
                await self.update()
                await asyncio.sleep(POLL_S)
                del self._traps[name]
                await self.update()
        finally:
            for name in own:
                self._traps.pop(name, None)

    def place(self, call: str, *, is_answered: bool) -> str:
        """Describes a moment by its call, and by the call that is usually on its other side."""
        own = 0 if is_answered else 1
        pairs = Counter({pair: times for pair, times in self._pairs.items() if pair[own] == call})
        for (first, second), times in pairs.most_common(1):
            if first != second and 2 * times > pairs.total() + 2:
                return f"after {quoted(first)} and before {quoted(second)}"
        return f"{'after' if is_answered else 'before'} {quoted(call)}"


def quoted(call: str) -> str:
    """A call in a sentence, without its services and marks."""
    name, _, committed = re.sub(".*: | #..", "", call).partition(", after ")
    return f"the `{name}` of `{committed}`" if committed else f"`{name}`"


def recent_values(seen: Observations) -> set[str]:
    """The keys and arguments of the clients' latest calls."""
    calls = [operation.call for operation in seen.operations[-RECENT_CALLS:]]
    calls += [invoked.call for invoked in seen.open.values()]
    return {value for call in calls for value in telling_values(call)}


def values_in(catch: Catch, values: set[str], key_mark: str) -> tuple[str, ...]:
    """The values in a connection's last segment that has any, as text or as 32-bit numbers.

    The traffic has ``key_mark`` in each key, but ``values`` and the result have the plain keys.
    """
    for segment in map(bytes.fromhex, catch.recent):
        encoded = re.findall(rb"(?:[A-Za-z0-9+/]{4}){4,}", segment)  # Brokers often carry base64.
        data = b" ".join([segment, *map(b64decode, encoded)])
        words = {*re.findall(r"[A-Za-z0-9]+", data.decode("latin-1").replace(key_mark, ""))}
        for at in range(len(data) - 3):
            words.add(str(int.from_bytes(data[at : at + 4], "big")))
            words.add(str(int.from_bytes(data[at : at + 4], "little")))
        if present := sorted(words & values):
            return tuple(present)
    return ()
