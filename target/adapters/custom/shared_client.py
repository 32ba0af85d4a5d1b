"""The clients of a program whose processes each serve many clients."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections import Counter
from types import SimpleNamespace

from harness.core.errors import UsageError
from harness.core.history.steps import only_reads
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.client_errors import CLIENT_LOG
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.command_line import expand_client
from harness.target.adapters.custom.program_client import OPTIONAL, ProgramClient
from harness.target.adapters.custom.program_process import request_of, variables_of
from harness.target.adapters.custom.shared_program import SharedProgram
from harness.target.adapters.custom.user_client import Instance


class SharedPrograms:
    """The processes of ``--client-processes``. One that has ended is replaced."""

    def __init__(self, command: str, options: TargetOptions) -> None:
        self._command, self._options = command, options
        self._programs: dict[object, SharedProgram] = {}
        self._turns, self._lock = Counter[str](), threading.Lock()

    def lend(self, node: Node) -> object:
        """A process for a new client, which cannot close it."""
        argv = expand_client(self._command, node._cluster, node.name)
        with self._lock:
            self._turns[node.name] += 1
            key = node.name, self._turns[node.name] % self._options.client_processes, *argv
            if key not in self._programs or isinstance(self._programs[key].error, OSError):
                env = {**os.environ, **variables_of(node.name, self._options)}
                (home := node._cluster.home(node.name)).mkdir(parents=True, exist_ok=True)
                with (home / CLIENT_LOG).open("ab") as log:
                    self._programs[key] = SharedProgram(argv, env=env, stderr=log)
            return SimpleNamespace(ask=self._programs[key].ask)

    def kill(self) -> None:
        with self._lock:
            for program in self._programs.values():
                program.child.signal_group(signal.SIGKILL)


class SharedClient(ProgramClient):
    """Calls a :class:`SharedProgram`, which may be in a node."""

    _program: Instance | None = None

    async def await_started(self) -> None:
        """Does nothing, because the process outlives its clients."""

    async def _invoke(self, call: Call, timeout_s: float | None) -> Completion:
        optional = call.f in OPTIONAL
        if not optional and (call.function.session or call.function.local):
            raise UsageError(f"{call.f} needs a session, so clients cannot share a program.")
        assert self._options.shared_program is not None
        node = Node(self._node, self._cluster)
        program = self._program = self._program or Instance(self._options.shared_program, node)
        sent = self.answered = False
        try:
            async with asyncio.timeout(timeout_s):
                await program.make()
                sent = True
                answer = await program.ask("ask", request_of(call), timeout_s, optional)
        except (OSError, ValueError) as error:
            program.abandon()
            self._program = None
            outcome = Outcome.INFO if sent and not only_reads(call) else Outcome.FAIL
            return Completion(outcome, error=str(error) or "timed out", node=self._answering)
        self._pool.has_answered = True
        return self._answered(call, answer)

    async def close(self) -> None:
        program, self._program = self._program, None
        if program is not None:
            await program.close()


def program_client_class(options: TargetOptions) -> type[ProgramClient]:
    """The kind of clients that a program gets."""
    return SharedClient if options.shared_program else ProgramClient
