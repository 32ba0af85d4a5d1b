"""Clients that are programs in any language. They read and write one JSON object per line.

→ {"f": "write", "key": "k1", "value": 3}       ← {"ok": null}
→ {"f": "read", "key": "k1", "value": null}     ← {"ok": 3}, {"fail": "why"}, {"unknown": "why"}
→ {"f": "leader", "key": "leader", "value": null}   ← {"ok": "n2"}, {"ok": true}, {"ok": false}
→ {"f": "settings", "key": "settings", "value": null}   ← {"ok": {"retries": 0}}
→ {"f": "txn", "key": null, "value": [["w", 3, 7], ["r", 4, null]]}     ← {"ok": [null, 5]}
"""

from __future__ import annotations

import asyncio
import json
import os
from contextlib import suppress
from typing import Any

from harness.core.cluster import Cluster, client_loop
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, OR_PEER, Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.steps import only_reads
from harness.core.transactions import TXN
from harness.core.values import freeze, thaw
from harness.target.adapters.closing import Closing
from harness.target.adapters.custom.client_node import on_loop
from harness.target.adapters.custom.command_line import expand_client
from harness.target.adapters.custom.steps import answered_steps
from harness.target.adapters.custom.user_client import plain

LEADER = Call("leader", "leader")
"""Asks for the leader. It has a key, because a program that does not know it may expect one."""
SETTINGS = Call("settings", "settings")
"""Asks what the program asks of the system. The result is JSON text, which keeps its order."""

_LONGEST_LINE = 1 << 22
_KEPT_ERROR_BYTES = 1 << 16


class ProgramClient(Closing):
    """A client program for one node. Implements :class:`harness.core.protocols.Client`.

    The program starts by the first call, in the cluster's network and with ``HARNESS_NODE`` in its
    environment. If it does not answer in time, it is killed, and the next call starts it again.
    """

    def __init__(
        self, command: str, cluster: Cluster, node: str, options: TargetOptions | None = None
    ) -> None:
        self._options = options or TargetOptions()
        self._command = command
        self._cluster = cluster
        self._node = node
        self._answering = node + OR_PEER if "{nodes:" in command else node
        self._process: asyncio.subprocess.Process | None = None
        self._watch: asyncio.Task[bytes] | None = None
        self._action: Call | None = None
        self.answered = False
        """Whether the program answered the last call, even if it refused it."""

    async def start(self, _timeout_s: float) -> None:
        """Starts the program. If that fails, the first call tries again."""
        with suppress(OSError):
            await on_loop(client_loop(self._cluster), self._start)

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call."""
        return await on_loop(client_loop(self._cluster), lambda: self._invoke(call, timeout_s))

    async def act(self, action: str, node: str | None) -> Completion:
        """Asks for an operator's action, which may be about a node. There is no time limit."""
        about = {"name": node, "host": self._cluster.addresses[node]} if node else None
        self._action = call = Call(action, action, freeze(about))
        return await on_loop(client_loop(self._cluster), lambda: self._invoke(call, None))

    async def _invoke(self, call: Call, timeout_s: float | None) -> Completion:
        sent = self.answered = False
        try:
            async with asyncio.timeout(timeout_s):
                process = self._process or await self._start()
                assert process.stdin is not None
                assert process.stdout is not None
                f = call.function.method or call.f
                request = {"f": f, "key": thaw(call.key), "value": thaw(call.value)}
                sent = True
                process.stdin.write(json.dumps(request).encode() + b"\n")
                await process.stdin.drain()
                line = await process.stdout.readline()
            answer = json.loads(line) if line else await self._raise_exit()
            return self._answered(call, answer)
        except (OSError, TimeoutError, ValueError) as error:
            await self._close()
            unknown = sent and not only_reads(call)
            words = "timed out" if isinstance(error, TimeoutError) else str(error)
            outcome = Outcome.INFO if unknown else Outcome.FAIL
            return Completion(outcome, error=words, node=self._answering)

    async def _start(self) -> asyncio.subprocess.Process:
        argv = expand_client(self._command, self._cluster, self._node)
        try:
            self._process = await asyncio.create_subprocess_exec(
                *argv,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                env={
                    **os.environ,
                    "HARNESS_NODE": self._node,
                    "HARNESS_ISOLATION": self._options.isolation,
                    "HARNESS_TXN_PAUSE_MS": f"{self._options.txn_pause_ms:g}",
                },
                start_new_session=True,
                limit=_LONGEST_LINE,
            )
        except OSError as error:
            raise UsageError(f"client {argv[0]} cannot be started: {error.strerror}") from error
        self._watch = asyncio.create_task(_watch_until_exit(self._process))
        return self._process

    async def _raise_exit(self) -> Any:
        assert self._watch is not None
        # A kill would reap the ended process before asyncio does, which then prints a warning.
        errors = await asyncio.wait_for(asyncio.shield(self._watch), 1)
        lines = errors.decode(errors="replace").strip().splitlines()
        raise ValueError(f"the client ended: {lines[-1] if lines else 'no error output'}")

    def _answered(self, call: Call, answer: Any) -> Completion:
        self.answered = isinstance(answer, dict) and "unknown" not in answer
        match answer:
            case {"ok": value} if call in (LEADER, self._action):
                return Completion(Outcome.OK, freeze(value), node=self._answering)
            case {"ok": value} if call == SETTINGS:
                return Completion(Outcome.OK, json.dumps(value), node=self._answering)
            case {"ok": value} if call.f == TXN:
                steps = answered_steps(call, value, self._options.model, "the client's txn")
                return Completion(Outcome.OK, steps, node=self._answering)
            case {"ok": False} if call.function.refusable:
                return Completion(Outcome.FAIL, error=MISMATCH, node=self._answering)
            case {"ok": False} if not call.function.result:
                return Completion(Outcome.INFO, error=f"{call.f} returned false")
            case {"ok": value}:
                return Completion(Outcome.OK, plain(freeze(value), call.f), node=self._answering)
            case {"fail": words}:
                return Completion(Outcome.FAIL, error=str(words), node=self._answering)
            case {"unknown": words}:
                return Completion(Outcome.INFO, error=str(words), node=self._answering)
        raise ValueError(f"not a valid answer: {json.dumps(answer)[:80]}")

    async def close(self) -> None:
        """Ends the program. Idempotent."""
        if self._process is not None:
            await on_loop(client_loop(self._cluster), self._close)

    async def _close(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


async def _watch_until_exit(process: asyncio.subprocess.Process) -> bytes:
    """Returns the end of a program's error output. Kills the program if the event loop ends first.

    The output is read all the time, because a full pipe would block the program.
    """
    assert process.stderr is not None
    errors = b""
    try:
        while more := await process.stderr.read(_KEPT_ERROR_BYTES):
            errors = (errors + more)[-_KEPT_ERROR_BYTES:]
        await process.wait()
    except asyncio.CancelledError:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    return errors
