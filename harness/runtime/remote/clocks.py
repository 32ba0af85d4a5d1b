"""Reads the clocks of other machines during a run (docs/trace-format.md)."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, replace
from pathlib import Path

from harness.core.cluster.machine_clocks import READINGS, ClockReading, MachineClock, uncertainty_ns
from harness.core.errors import EnvironmentFailure
from harness.core.units import MILLISECOND, show_ms
from harness.runtime.remote.agents import Agents, on_all

PERIOD_S = 0.5
REQUESTS, REQUESTS_AT_ENDS = 5, 40
"""How many requests make one reading. The first and the last reading have only one neighbour."""
READING_NS = 500 * MILLISECOND
"""On a slow connection, a reading sends no more requests after this time."""
ANSWER_S = 5.0
WORTH_A_WORD_NS = 100 * MILLISECOND
"""The console names the machines whose wall clocks are wrong by more than this."""


class ClockReader:
    """Appends readings of each node's machine to a file in ``folder/<node>``."""

    def __init__(self, agents: Agents, folder: Path) -> None:
        self._agents, self._folder = agents, folder
        self._readings: dict[str, list[ClockReading]] = {node: [] for node in agents.adopted}

    def wall_offset_ns(self, node: str) -> int:
        """How far the machine's wall clock is ahead of this host's, by the latest readings."""
        return min(self._readings[node][-5:], key=lambda it: it.error_ns).wall_offset_ns

    async def read(self, node: str, requests: int, *, final: bool = False) -> None:
        """Stores the quickest of several answers.

        Raises:
            EnvironmentFailure: the agent does not answer.
        """
        found = [await self._ask(node)]
        while len(found) < requests and found[-1].received_ns - found[0].sent_ns < READING_NS:
            found.append(await self._ask(node))
        best = replace(min(found, key=lambda it: it.error_ns), final=final)
        self._readings[node].append(best)
        with (self._folder / node / READINGS).open("a") as file:
            file.write(json.dumps(asdict(best)) + "\n")

    async def _ask(self, node: str) -> ClockReading:
        sent_ns = time.monotonic_ns()
        answer = await self._agents.of_server[node].request("time", ANSWER_S)
        wall_ns, received_ns = time.time_ns(), time.monotonic_ns()
        wall_offset_ns = answer["wall_ns"] - wall_ns + (received_ns - sent_ns) // 2
        return ClockReading(sent_ns, received_ns, answer["monotonic_ns"], wall_offset_ns)

    @asynccontextmanager
    async def reading(
        self, say: Callable[[str], None], is_final: Callable[[str], bool]
    ) -> AsyncIterator[None]:
        """Reads the clocks before, while and after the block runs, and then reports their error.

        ``is_final`` returns whether the whole trace of a node has been fetched.
        """

        async def follow(node: str) -> None:
            while True:
                await asyncio.sleep(PERIOD_S)
                with suppress(EnvironmentFailure):
                    await self.read(node, REQUESTS)

        async def finish(node: str) -> None:
            with suppress(EnvironmentFailure):
                await self.read(node, REQUESTS_AT_ENDS, final=is_final(node))

        await on_all(self.read(node, REQUESTS_AT_ENDS) for node in self._readings)
        tasks = [asyncio.create_task(follow(node), name="clock") for node in self._readings]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await on_all(map(finish, self._readings))
        say(self._words())

    def _words(self) -> str:
        clocks = {node: MachineClock(readings) for node, readings in self._readings.items()}
        words = [f"clock error of logs and traces: up to {show_ms(uncertainty_ns(clocks))}"]
        for node, clock in clocks.items():
            if abs(offset_ns := clock.wall_offset_ns) > WORTH_A_WORD_NS + clock.wall_error_ns:
                how = "ahead" if offset_ns > 0 else "behind"
                words.append(f"the wall clock of {node} is {show_ms(abs(offset_ns))} {how}")
        return "; ".join(words)
