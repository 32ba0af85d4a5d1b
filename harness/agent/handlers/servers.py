"""The requests that start, signal and observe servers."""

from __future__ import annotations

import signal
import subprocess
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial

from harness.agent import linux
from harness.agent.disk import temporary
from harness.agent.handlers.state import AgentState, Answer
from harness.agent.servers import forks, processes, stop_signals
from harness.agent.servers.old_files import old_files
from harness.agent.servers.report_paths import lost_paths
from harness.agent.servers.serving import Serving


class ServerHandlers(AgentState):
    """Controls the processes of the servers."""

    async def _do_spawn(self, node: str, argv: list[str], env: dict[str, str]) -> Answer:
        """Starts a server in the node's home, with output to ``log.txt``.

        Only with ``cluster``. Returns its ``pid``.
        """
        if self._bridge is not None:
            env = {**temporary.variables(self._machine(node).node), **env}
        if self._meetings and node not in self._first:  # A detector may end the server at once.
            home = str(self._machine(node).home)
            texts = ["\0".join(argv), *map("=".join, env.items())]
            self._report_paths |= lost_paths(texts, home, [home, env.get("HOME", home)])
        skew = self._tracer(node).before_exec()
        if env.get(forks.VARIABLE) == "1" and node in self._first and skew is None:
            if node not in self._fork_servers:
                with self._host_name(node):
                    self._fork_servers[node] = forks.ForkServer(self._machine(node), argv, env)
            if fork := await self._fork_servers[node].fork():
                self._forked[node] = fork
                return {"pid": fork.pid}
        self._forked.pop(node, None)
        with self._host_name(node):
            pid = processes.spawn(self._machine(node), argv, env, skew)
        self._first[node] = processes.child_of(pid)
        return {"pid": pid}

    def _host_name(self, node: str) -> AbstractContextManager[None]:
        return nullcontext() if self._bridge is None else linux.with_host_name(node)

    async def _do_kill(self, node: str) -> None:
        """Sends SIGKILL until no process of the server is left."""
        await processes.kill(self._server(node))

    async def _do_stop(self, node: str, timeout_s: float) -> Answer:
        """Sends SIGTERM, then SIGKILL. Returns ``ended``: whether SIGTERM was enough."""
        if self._meetings and self._bridge and node not in self._old_files:
            self._old_files[node] = old_files(self._machine(node), self._started)
        has_disk = self._disks is not None and node in self._disks.mount_points
        if not has_disk:  # A process that waits for its disk could block the agent.
            self._note_report_paths(node)
        is_stuck = partial(self._ask_disk, node, "stalls_shutdown") if has_disk else bool
        return {"ended": await processes.stop(self._server(node), timeout_s, is_stuck)}

    def _do_discards(self, pid: int, name: str) -> Answer:
        """Returns whether a container's first process ``discards`` the signal with this name."""
        return {"discards": stop_signals.is_discarded(pid, name)}

    async def _do_pause(self, node: str) -> None:
        """Stops all processes of the server with SIGSTOP."""
        await processes.send_until_effect(self._server(node), signal.SIGSTOP)

    async def _do_resume(self, node: str) -> None:
        """Continues all processes of the server with SIGCONT."""
        await processes.send_until_effect(self._server(node), signal.SIGCONT)

    def _do_state(self, node: str) -> Answer:
        """Returns the ``state`` and the oldest process's ``pid``.

        The state is ``running``, ``stopped`` or ``gone``. The last may come with an ``exit_code``.
        :meth:`Serving.state` has the fields for a server that is not alone in its node.
        """
        machine, found = self._machine(node), self._server(node)()
        first = self._forked.get(node) or self._first.get(node)
        state, pid = processes.state(found)
        answer: Answer = {"state": state, "pid": pid}
        if machine.find is None:
            serving = self._serving.setdefault(node, Serving(machine))
            answer |= serving.state(machine, found, first.pid if first else None)
        if first and (not found or answer.get("lacks_first")):
            with suppress(subprocess.TimeoutExpired):  # A tracer gets the exit code first.
                answer["exit_code"] = first.wait(0 if found else 0.1)
        return answer

    async def _do_await_exit(self, nodes: list[str], timeout_s: float) -> None:
        """Answers when a process that was last seen in one of the nodes has ended, or earlier."""
        known = [self._machine(node).last_pids for node in nodes]
        if all(known):
            await processes.await_exit([pid for pids in known for pid in pids], timeout_s)
