"""Clients that are programs in any language. They read and write one JSON object per line.

→ {"f": "write", "key": "k1", "value": 3}       ← {"ok": null}
→ {"f": "read", "key": "k1", "value": null}     ← {"ok": 3}, {"fail": "why"}, {"unknown": "why"}
→ {"f": "leader", "key": "leader", "value": null}   ← {"ok": "n2"}, {"ok": true}, {"ok": false}
→ {"f": "settings", "key": "settings", "value": null}   ← {"ok": {"retries": 0}}
→ {"f": "txn", "key": null, "value": [["w", 3, 7], ["r", 4, null]]}     ← {"ok": [null, 5]}

The program's start does not count towards a call's time-out. The harness replaces a process that
stays silent, keeps failing, or may still hold a lock. It also replaces one that answers ``unknown``
and keeps its connection open, because the server's late answer could be taken for the next one.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from typing import Any

from harness.analysis.crash_log import NEAR, quoted, telling_line
from harness.analysis.log_entries import Sign, has
from harness.core.cluster import Cluster
from harness.core.history.steps import only_reads
from harness.core.operations import OR_PEER, Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.transactions import TXN
from harness.core.values import freeze
from harness.target.adapters.closing import Closing
from harness.target.adapters.custom.answers import checked, without_result
from harness.target.adapters.custom.program_pool import START_S, ProgramPool
from harness.target.adapters.custom.program_process import POLL_S, ProgramProcess
from harness.target.adapters.custom.steps import answered_steps
from harness.target.adapters.custom.user_client import plain

LEADER = Call("leader", "leader")
"""Asks for the leader. It has a key, because a program that does not know it may expect one."""
SETTINGS = Call("settings", "settings")
"""Asks what the program asks of the system. The result is JSON text, which keeps its order."""
OPTIONAL = LEADER.f, SETTINGS.f


class ProgramClient(Closing):
    """A client program for one node. Implements :class:`harness.core.protocols.Client`.

    It borrows a process from ``pool``, and gives it back after a time-out and when it is closed.
    Without a pool, it has its own processes.
    """

    def __init__(
        self,
        command: str,
        cluster: Cluster,
        node: str,
        options: TargetOptions | None = None,
        pool: ProgramPool | None = None,
    ) -> None:
        self._options = options or TargetOptions()
        self._pool, self._owns_pool = pool or ProgramPool(command, self._options), pool is None
        self._probe = self._options.probe and self._options.names.sent(self._options.probe)
        self._cluster = cluster
        self._node = node
        self._answering = node + OR_PEER if "{nodes:" in command else node
        self._process: ProgramProcess | None = None
        self._has_session = False
        """Whether the process may hold something that must end with this client, such as a lock."""
        self._is_on_trial = False
        """Whether the process has not succeeded since it failed for an earlier client."""
        self._action: Call | None = None
        self.workload = ""
        """The workload whose calls this client makes, if any."""
        self.answered = False
        """Whether the program answered the last call, even if it refused it."""
        self.last_words: str | None = None
        """The end of the program's standard error, if it ended during the last call."""

    async def start(self, _timeout_s: float) -> None:
        """Starts the program."""
        await self.await_started()

    async def await_started(self) -> None:
        """Waits for a process that can take a call. If that fails, the call tries again."""
        with suppress(OSError):
            await self._borrow()

    async def _borrow(self) -> ProgramProcess:
        if self._process is None:
            self._process = await self._pool.take(self._cluster, self._node)
            self._has_session, self._is_on_trial = False, bool(self._process.failures)
        return self._process

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call. Raises UsageError if the program breaks the protocol."""
        return await self._invoke(call, timeout_s)

    async def act(self, action: str, node: str | None) -> Completion:
        """Asks for an operator's action, which may be about a node. There is no time limit."""
        about = {"name": node, "host": self._cluster.addresses[node]} if node else None
        self._action = Call(action, action, freeze(about))
        return await self._invoke(self._action, None)

    async def _invoke(self, call: Call, timeout_s: float | None) -> Completion:
        sent = self.answered = False
        self.last_words = None
        try:
            process = await self._borrow()
            sent = not process.has_ended
            return self._answered(call, await self._ask(process, call, timeout_s))
        except (OSError, ValueError) as error:
            words = "timed out" if isinstance(error, TimeoutError) else str(error)
            outcome = Outcome.INFO if sent and not only_reads(call) else Outcome.FAIL
            return Completion(outcome, error=words, node=self._answering)
        finally:
            is_kept = self.answered and (self._has_session or not self._is_on_trial)
            if not is_kept:
                self._give_back()

    async def _ask(
        self, process: ProgramProcess, call: Call, timeout_s: float | None
    ) -> dict[str, Any]:
        optional = call.f in OPTIONAL
        is_stateful = call.function.session or call.function.local or call == self._probe
        self._has_session |= is_stateful and not optional
        process.send(call, optional=optional)
        if process.start_s is None:
            async with asyncio.timeout(START_S):
                while process.start_s is None and not process.has_ended:  # noqa: ASYNC110
                    await asyncio.sleep(POLL_S)
        async with asyncio.timeout(timeout_s):
            await process.idle.wait()
        if process.mistake:
            raise process.mistake
        if process.answer is None and process.is_overdue:
            raise TimeoutError
        if process.answer is None:
            self.last_words = process.errors.decode(errors="replace").strip()
            lines = self.last_words.splitlines() or ["no error output"]
            exceptions = [line for line in lines[-NEAR:] if has(Sign.EXCEPTION, line)]
            line = exceptions[-1] if exceptions else lines[telling_line(lines)]
            raise ValueError(f"the client ended: {quoted(line)}")
        self._pool.has_answered = True
        self._is_on_trial &= "ok" not in process.answer
        return process.answer

    def _answered(self, call: Call, answer: dict[str, Any]) -> Completion:
        self.answered = "unknown" not in answer
        match answer:
            case {"ok": value} if call.f == LEADER.f or call == self._action:
                return Completion(Outcome.OK, freeze(value), node=self._answering)
            case {"ok": value} if call.f == SETTINGS.f:
                return Completion(Outcome.OK, json.dumps(value), node=self._answering)
            case {"ok": value} if call.f == TXN:
                steps = answered_steps(call, value, self._options.model, "the client's txn")
                return Completion(Outcome.OK, steps, node=self._answering)
            case {"ok": value} if done := without_result(call, value, self._answering):
                return done
            case {"ok": value}:
                result = checked(call, plain(freeze(value), call.f), self.workload)
                return Completion(Outcome.OK, result, node=self._answering)
            case {"fail": words}:
                return Completion(Outcome.FAIL, error=str(words), node=self._answering)
        return Completion(Outcome.INFO, error=str(answer["unknown"]), node=self._answering)

    def _give_back(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            if self._has_session:
                process.end()
            self._pool.give_back(process)

    async def close(self) -> None:
        """Gives the process back, or ends it. Idempotent."""
        self._give_back()
        if self._owns_pool:
            await self._pool.close()
