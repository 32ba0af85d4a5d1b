"""The requests that limit the resources of servers, and the memory of a run."""

from __future__ import annotations

import signal

from harness.agent import machines, memory
from harness.agent.handlers.state import AgentState, Answer
from harness.agent.servers import limits, processes


class ResourceHandlers(AgentState):
    """Controls the limits, and guards the memory budget."""

    def _do_limit(
        self, node: str, name: str, cpu: float | None, memory: int | None, files: bool
    ) -> None:
        """Replaces the limits of the server's current processes.

        ``name`` is that of the run. ``cpu`` is in processors, and ``memory`` in bytes above the
        current use. With ``files``, the processes can open no more files.
        """
        if self._limits is None:
            self._limits = limits.Limits(name)
        self._limits.limit(self._machine(node), cpu, memory, files=files)

    async def _do_guard_memory(self) -> None:
        """Answers only if the run exceeds its :class:`~harness.agent.memory.Budget`.

        The agent has then stopped the servers, and ends.
        """
        try:
            await memory.guard(self._budget, self._own_pids)
        except memory.OverBudget:
            # After a kill, Docker could restart an external container.
            for node in self._machines:
                processes.send(self._server(node)(), signal.SIGSTOP)
            raise

    def _own_pids(self) -> list[int]:
        """The processes of the servers and of the disks."""
        if self._bridge is not None:  # The agent sees no other processes than those of the run.
            return [process.pid for process in machines.find_processes()]
        found = [process.pid for node in self._machines for process in self._server(node)()]
        return [*found, self._disks.pid] if self._disks else found

    def _do_hits(self, node: str) -> Answer:
        """Returns how often the limits took effect.

        The counts are ``throttled`` (CPU time), ``refused`` (memory) and ``exhausted`` (open
        files).
        """
        return {} if self._limits is None else self._limits.hits(node)
