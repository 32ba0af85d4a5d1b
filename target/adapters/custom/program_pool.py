"""Keeps the processes of a client program for the next client, because a start may take seconds."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Sequence
from functools import partial

from harness.core.cluster import Cluster, client_loop
from harness.core.operations import Call
from harness.core.protocols import TargetOptions
from harness.core.util.tasks import shielded
from harness.target.adapters.custom.client_errors import log
from harness.target.adapters.custom.client_node import on_loop
from harness.target.adapters.custom.command_line import expand_client
from harness.target.adapters.custom.program_process import (
    POLL_S,
    ProgramProcess,
    spawn,
    variables_of,
)

START_S = 120.0
"""The longest time until a process reads its first request."""
PATIENCE, LATE_S = 10, 15.0
"""A late answer may take this many times as long as a start, but at most this many seconds."""
MOST_BUSY = 4
"""No process starts for a node while this number of them start or owe a late answer."""
MOST_FAILURES = 3
"""After this number of failures in a row a process is not reused, as it may never reconnect."""
CLOSE_S = 0.05
"""How long a process may take to close its connection after a failure."""


class ProgramPool:
    """Starts and lends processes.

    Attributes:
        greeting: a harmless request, whose answer shows that a new process has started.
        has_answered: whether any process has answered a call.
    """

    def __init__(self, command: str, options: TargetOptions) -> None:
        self.command, self._options = command, options
        self.greeting: Call | None = None
        self.has_answered = False
        self._spare = defaultdict[tuple[str, ...], list[ProgramProcess]](list)
        """The processes that no client uses, by their node and arguments."""
        self._keys: dict[ProgramProcess, tuple[str, ...]] = {}
        self._starting = asyncio.Lock()

    async def start(self, cluster: Cluster, node: str, argv: Sequence[str]) -> ProgramProcess:
        """Adds a spare process. Raises UsageError if there is no such program."""
        variables = variables_of(node, self._options)

        async def add() -> ProgramProcess:
            child = await on_loop(client_loop(cluster), partial(spawn, argv, variables))
            process = ProgramProcess(child, partial(log, cluster, node))
            self._keys[process] = node, *argv
            process.reaped.add_done_callback(lambda _: self._keys.pop(process))
            self.give_back(process)
            if self.greeting:
                process.send(self._options.names.sent(self.greeting), optional=True)
            return process

        return await shielded(add())

    async def take(self, cluster: Cluster, node: str) -> ProgramProcess:
        """Lends the first process that is free, or a new one that has ended before its use.

        Raises:
            UsageError: the program does not exist, or has broken the protocol.
        """
        argv = expand_client(self.command, cluster, node)
        spare, new = self._spare[node, *argv], None
        began_s = time.monotonic()
        while True:
            for process in spare[::-1]:
                if process.mistake:
                    raise process.mistake
                if _is_closing(process):
                    continue
                if self._is_unusable(process):
                    process.is_overdue |= not process.has_ended
                    process.end()
                    spare.remove(process)
                elif process.idle.is_set():
                    spare.remove(process)
                    process.is_used = True
                    return process
            if new and new.has_ended and not new.is_used:
                return new
            if new not in spare and self._may_start(spare, time.monotonic() - began_s):
                async with self._starting:
                    new = await self.start(cluster, node, argv)
            else:
                await asyncio.sleep(POLL_S)

    def _may_start(self, busy: Sequence[ProgramProcess], waited_s: float) -> bool:
        """Whether a new process is better than a longer wait for the busy ones of a node."""
        if self._starting.locked() or len(busy) >= MOST_BUSY or any(map(_is_closing, busy)):
            return False
        # A process that starts without a greeting has lost its caller, and will soon be free.
        if any(process.is_used and process.start_s is None for process in busy):
            return False
        return waited_s >= max((process.start_s or 0 for process in busy), default=0)

    def _is_unusable(self, process: ProgramProcess) -> bool:
        waited_s = time.monotonic() - process.last_s
        # Refusals are usual while a server is down, and a new process would get them, too.
        is_lasting = process.last_s - process.failing_since_s > 2 * (process.start_s or 0)
        is_stuck = process.failures >= MOST_FAILURES and (process.is_doubtful or is_lasting)
        if process.has_ended or is_stuck:
            return True
        if process.idle.is_set():
            return process.is_doubtful and process.may_be_connected()
        if process.start_s is None:
            return waited_s > START_S
        return waited_s > self._options.operation_timeout_s + min(
            PATIENCE * process.start_s, LATE_S
        )

    def give_back(self, process: ProgramProcess) -> None:
        """Takes a process that its client no longer uses. It may still owe an answer."""
        process.is_late |= not process.idle.is_set()
        if process in self._keys:
            self._spare[self._keys[process]].append(process)

    def end_spares(self) -> None:
        """Ends the spare processes whose connections may date from before a fault."""
        for spare in self._spare.values():
            for process in spare:
                if process.is_used:
                    process.end()

    async def close(self) -> None:
        """Ends all processes."""
        for process in self._keys:
            process.end()
        await asyncio.gather(*(process.reaped for process in self._keys))


def _is_closing(process: ProgramProcess) -> bool:
    return process.is_doubtful and time.monotonic() - process.last_s < CLOSE_S
