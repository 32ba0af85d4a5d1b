"""Notices when a real server ends although the harness did not end it, and when it logs.

Faults get a view of the cluster that passes every call on. The view tells the watch which servers
should run. It also looks at a server just before each start or kill, because that would hide an
earlier exit.

Like a supervisor, the watch restarts a program that has exited because of another service, and a
server whose failed start was repaired. Faults and checks see such a program as running.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from harness.analysis.exits import STOPPED, Exited
from harness.core.cluster import AwaitsExits, Cluster, ProcessState, Supervised
from harness.core.cluster.node_logs import log_size, save_times
from harness.core.cluster.views import view_of
from harness.core.errors import HarnessError
from harness.core.events import RunEvent, StepTaken, Subscriber
from harness.core.service_events import ServerExit
from harness.core.util.tasks import cancel_all, shielded
from harness.engine.file_changes import FileWatch
from harness.engine.liveness.exits import Exits
from harness.engine.liveness.repairs import Repairs

POLL_S = 0.25
CALM_S = 2.0
"""The time between two looks while no process ends or starts, if the runtime tells of exits."""
LOG_POLL_S = 0.02
SETTLED_S = 3.0
"""How long a process id must stay the same before a new one counts as a restart.

A script that starts a server may end soon after its own start.
"""
FRESH_S = 0.02
"""A state that is younger than this is not read again, so that faults hit without delay."""
RESTART_S = 0.2
"""The pause before a program is started again."""

ENDS = ("kill", "stop", "power_off")
STARTS = ("start", "change_version")


@dataclass(slots=True)
class _Life:
    """A server that should be running."""

    log_offset: int
    started_ns: int = 0
    pid: int | None = None
    pid_since_s: float = 0.0
    seen_s: float = 0.0
    inner_exits: int = 0
    """How many of the state's ``inner_exits`` were looked at."""
    recorded: ServerExit | None = None
    """The last of them, if it was recorded."""


class ProcessWatch:
    """Reports exits to ``exits``. Faults must use the attribute ``cluster``."""

    def __init__(self, cluster: Cluster, exits: Exits, repairs: Repairs | None = None) -> None:
        self._real = cluster
        self._exits = exits
        self._repairs = repairs
        self._lives = {node: _Life(0) for node in cluster.nodes}
        self._orders = dict.fromkeys(cluster.nodes, 0)
        """Node → how many starts and kills the harness has begun."""
        self._restarts = {node: asyncio.Lock() for node in cluster.nodes}
        self._settled_s = 0.0
        self._has_started = asyncio.Event()
        processes = cluster.processes
        own: dict[str, object] = {"state": self._state}
        for name in (*ENDS, *STARTS):
            if hasattr(processes, name):
                own[name] = partial(self._order, name)
        self.cluster = view_of(cluster, processes=view_of(processes, **own))

    async def run(self) -> None:
        """Looks at the servers again and again, until it is cancelled."""
        processes = self._real.processes
        awaits_exits = processes if isinstance(processes, AwaitsExits) else None
        while True:
            self._has_started.clear()
            await self.look()
            await asyncio.sleep(POLL_S)
            if awaits_exits and self._are_settled():
                await self._await_change(awaits_exits)

    def _are_settled(self) -> bool:
        """Whether the last look has seen all processes. A start script makes further ones."""
        now_s = asyncio.get_running_loop().time()
        is_young = any(now_s < life.pid_since_s + CALM_S for life in self._lives.values())
        return not (is_young or self._has_started.is_set())

    async def _await_change(self, processes: AwaitsExits) -> None:
        ending = asyncio.create_task(processes.await_exit([*self._lives], CALM_S))
        starting = asyncio.create_task(self._has_started.wait())
        try:
            await asyncio.wait((ending, starting), return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_all((ending, starting))

    async def look(self) -> None:
        """Looks at every server that should be running. Asking at once wakes the agent less."""
        await asyncio.gather(*map(self._look_at, self._lives))

    async def settle(self) -> None:
        """Looks until restarted programs stay up, or until no fault explains their exits."""
        await self.look()
        is_calm = all(record.undone for record in self._exits.injector.records.values())
        while is_calm and asyncio.get_running_loop().time() < self._settled_s:
            await asyncio.sleep(POLL_S)
            await self.look()

    async def _look_at(self, node: str) -> None:
        # Faults and the recovery report a node that cannot be reached.
        with suppress(HarnessError, OSError, TimeoutError):
            await self._state(node)

    async def _state(self, node: str) -> ProcessState:
        """Returns a server's state. If the watch can restart servers, one task looks at a time."""
        if not (self._repairs or self._exits.injector.aiming.spec.services):
            return await self._read_state(node)
        async with self._restarts[node]:
            return await self._read_state(node)

    async def _restart(self, node: str) -> None:
        self._settled_s = asyncio.get_running_loop().time() + SETTLED_S
        await asyncio.sleep(RESTART_S)
        life = _Life(self._log_size(node), self._now())
        if self._repairs:
            self._repairs.note_start(node)
        await self._real.processes.start(node)
        self._lives[node] = life
        self._has_started.set()

    async def _after_exit(self, node: str, life: _Life, state: ProcessState) -> bool:
        """Repairs a failed start, or else records the exit. Returns whether the server runs."""
        if self._repairs:
            exited = Exited.at(self._real, node, life.log_offset, state.exit_code)
            if await self._repairs.repair(node, exited):
                await self._restart(node)
                return True
        has_new_inner_exits = len(state.inner_exits) > life.inner_exits
        ended = None if has_new_inner_exits else life.recorded
        ended = ended or self._exits.add(
            node, life.log_offset, exit_code=state.exit_code, started_ns=life.started_ns
        )
        if ended.follows and not isinstance(self._real.processes, Supervised):
            await shielded(self._restart(node))
            return True
        return False

    async def _read_state(self, node: str) -> ProcessState:
        """Returns a server's state, and records the exits since the last look.

        An exit shows in one of three ways: the server is gone, it has ended within its start
        script, or it has a new process id.
        """
        life = self._lives.get(node)
        state = await self._real.processes.state(node)
        if life is None or self._lives.get(node) is not life:
            return state  # The harness has ended the server, perhaps during this call.
        in_set_up = not (life.seen_s or life.started_ns)
        now_s = life.seen_s = asyncio.get_running_loop().time()
        if state.state == "gone":
            del self._lives[node]
            work = self._after_exit(node, life, state)
            # Without repairs, the exit is recorded before another task can cancel or see it.
            was_restarted = await (shielded(work) if self._repairs else work)
            if was_restarted:
                return replace(state, state="running", starts=state.starts + 1)
        elif len(state.inner_exits) > life.inner_exits:
            for code in state.inner_exits[life.inner_exits :]:
                self._record_if_failed(node, life, code, in_set_up=in_set_up)
            life.inner_exits, life.pid = len(state.inner_exits), state.pid
        elif state.pid != life.pid:
            life.inner_exits, life.recorded = len(state.inner_exits), None
            if life.pid and state.pid and now_s - life.pid_since_s > SETTLED_S:
                self._exits.add(node, life.log_offset, restarted=True)
                life.log_offset = self._log_size(node)
            life.pid, life.pid_since_s = state.pid, now_s
        return state

    def _record_if_failed(
        self, node: str, life: _Life, exit_code: int | None, *, in_set_up: bool
    ) -> None:
        """Records an exit within a start script, if the server has failed or memory has run out.

        Other such exits do not count, because the script may have stopped its server.
        """
        life.recorded = None
        exited = Exited.at(self._real, node, life.log_offset, exit_code)
        has_failed = exited.has_failed or (exit_code not in STOPPED and exited.has_crashed)
        if has_failed or self._exits.has_lacked_memory():
            life.recorded = self._exits.add(
                node,
                life.log_offset,
                restarted=True,
                exit_code=exit_code,
                started_ns=life.started_ns,
                in_set_up=in_set_up,
            )
            life.log_offset, life.started_ns = self._log_size(node), self._now()

    async def _order(self, name: str, node: str, *arguments: Any, **named: Any) -> Any:
        """Starts or ends a server with the method ``name`` of the real cluster."""
        life = self._lives.get(node)
        if life and (name in STARTS or asyncio.get_running_loop().time() - life.seen_s > FRESH_S):
            await self._look_at(node)
        async with self._restarts[node]:  # A restart must not undo a kill.
            self._orders[node] += 1
        own_order = self._orders[node]
        log_offset = self._log_size(node)
        started_ns = self._now()
        life = self._lives.pop(node, None)
        if self._repairs and name in ENDS:
            self._repairs.note_end(node)
        elif self._repairs and not life:
            self._repairs.note_start(node)
        act: Callable[..., Coroutine[Any, Any, object]] = getattr(self._real.processes, name)
        if name in ENDS:
            # A signal takes effect even after a cancellation. If the restart came first, it would
            # find the server still running, and the exit would then look like a crash.
            return await shielded(act(node, *arguments, **named))
        result = await act(node, *arguments, **named)
        self._has_started.set()
        # Another fault may have killed the server meanwhile.
        if self._orders[node] == own_order:
            self._lives[node] = (
                replace(life, pid=None)
                if life and name == "start"
                else _Life(log_offset, started_ns)
            )
        return result

    def _now(self) -> int:
        return self._exits.injector.journal.now()

    def _log_size(self, node: str) -> int:
        return log_size(self._real.home(node) / "log.txt")


@contextmanager
def timing_logs(homes: Sequence[Path]) -> Iterator[Subscriber]:
    """Records when the logs grow.

    Servers write directly to their files, because with a pipe a busy harness would block them.
    The subscriber also looks at the end of each step of a walk, so that lines stay in their step.
    """
    times: dict[Path, dict[int, int]] = {home / "log.txt": {} for home in homes}

    def note_sizes() -> None:
        for log, sizes in times.items():
            sizes.setdefault(log_size(log), time.monotonic_ns())

    def after_step(event: RunEvent) -> None:
        if isinstance(event, StepTaken):
            note_sizes()

    watch = FileWatch(homes, note_sizes, LOG_POLL_S)
    try:
        yield after_step
    finally:
        watch.close()
        note_sizes()
        for log, sizes in times.items():
            save_times(log.parent, sizes)
