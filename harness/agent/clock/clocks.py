"""The agent's side of the tracers: starts them, and shows them the processes of the nodes."""

from __future__ import annotations

import asyncio
import platform
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from harness.agent import machines
from harness.agent.clock.rules import SECOND, Skew
from harness.agent.clock.vdso import Patch
from harness.agent.helper import Helper
from harness.agent.servers.processes import Find
from harness.agent.tools import Refused, ToolFailed

_DOWN_S, _RUNNING_S = 0.005, 0.5
"""The time between two searches for new processes. The tracer finds children without a search."""
_POLLS = 20
"""How often the agent checks between two searches whether the server has ended."""
_RELEASE_POLL_S = 0.02
_TASK = "traces the server"
_DIED = f"the helper that {_TASK} has died"


class NodeTracer:
    """Skews the clocks of one node, and holds its threads.

    Methods raise ToolFailed if the tracer has died.
    """

    def __init__(self, find: Find) -> None:
        self.find = find
        self._tracer: Helper | None = None
        self._skew: dict[str, Any] | None = None
        self._has_holds = False
        self._following: asyncio.Task[None] | None = None

    def begin(self, skew: Mapping[str, Any]) -> None:
        """Skews the clocks of the node's present and future processes.

        Raises:
            Refused: a process cannot be skewed. Then none is.
        """
        self.end()
        self._start()
        wanted = {"since": time.monotonic_ns(), **skew}
        try:
            Skew(**wanted)
        except ValueError as error:
            raise Refused(str(error)) from None
        self._ask("begin", wanted)
        self._skew = wanted
        self._attach(self.end)

    def end(self) -> int:
        """Ends the skew. Returns the number of processes that read the kernel's clocks again."""
        was_skewed, self._skew = self._skew is not None, None
        return self._ended(was_skewed, "a process still has wrong clocks", "end")

    def begin_holds(self, order: Mapping[str, Any]) -> None:
        """Holds threads of the node's present and future processes.

        Raises:
            Refused: a process cannot be traced. Then none has breakpoints.
        """
        self._start()
        self._ask("begin_holds", order)
        self._has_holds = True
        self._attach(self.end_holds)

    def report_holds(self, share: float, fatal: Mapping[str, int]) -> dict[str, Any]:
        """See :meth:`harness.agent.threads.holds.Holds.report`."""
        if (news := self._ask("report_holds", share, fatal)) is None:
            raise ToolFailed(_DIED)  # A clock fault has started another one.
        return dict(news)

    async def release_holds(self, *, freezes: bool = False) -> int:
        """Like :meth:`end_holds`, but the agent answers other requests meanwhile."""
        while self._has_holds:
            if self._ask("release_holds", freezes):
                break
            await asyncio.sleep(_RELEASE_POLL_S)
        return self.end_holds(freezes=freezes)

    def end_holds(self, *, freezes: bool = False) -> int:
        """Returns the number of processes whose code equals their files again."""
        had_holds, self._has_holds = self._has_holds, False
        return self._ended(had_holds, "a process still has a breakpoint", "end_holds", freezes)

    def _start(self) -> None:
        if self._tracer is None:
            _check_kernel()
            self._tracer = _start_tracer()
            machines.TRACERS.append(self._is_paused)

    def _attach(self, undo: Callable[[], object]) -> None:
        found = self.find()
        if refusals := self._ask("attach", [process.pid for process in found]):
            undo()
            raise Refused(refusals[0])
        if self._following is None or self._following.done():
            self._following = asyncio.create_task(self._follow(found))

    def _ended(self, was_active: bool, trouble: str, *request: object) -> int:
        if self._following is not None and not (self._skew or self._has_holds):
            self._following.cancel()
            self._following = None
        are_right = self._ask(*request) if was_active else []
        if not all(are_right):
            raise ToolFailed(trouble)
        return len(are_right)

    def reading(self) -> dict[str, int]:
        """The errors of the clocks, if the server has read one since the previous call."""
        if self._skew is None or not (found := self._ask("reading")):
            return {}
        at, wall, monotonic = found
        return {"age_ns": time.monotonic_ns() - at, "wall_ns": wall, "monotonic_ns": monotonic}

    def before_exec(self) -> Callable[[], None] | None:
        """The ``preexec_fn`` with which a new server is skewed from its first instruction on."""
        tracer = self._tracer

        def attach() -> None:
            with suppress(ToolFailed):
                if tracer is not None:
                    # In a new pid namespace, getpid returns a number that the tracer does not know.
                    tracer.ask(["attach", [int(Path("/proc/self").readlink().name)]])

        return attach if self._skew else None

    @contextmanager
    def untraced(self) -> Iterator[None]:
        """Interrupts the skew for a block that traces the server itself."""
        with suppress(ToolFailed):  # The end of the skew reports it.
            if self._skew:
                self._ask("end")
        try:
            yield
        finally:
            with suppress(ToolFailed):
                if self._skew:
                    self._ask("begin", self._skew)

    def close(self) -> None:
        """Waits until the tracer has ended its faults, and has exited."""
        if self._tracer is not None:
            machines.TRACERS.remove(self._is_paused)
            self._tracer.close()
            self._tracer = None

    async def _follow(self, found: list[machines.Process]) -> None:
        search_s = 0.0
        with suppress(ToolFailed):  # The end of the skew reports it.
            while True:
                await asyncio.sleep(_DOWN_S + 2 * search_s)  # A machine may have many processes.
                for _ in range(_POLLS):
                    if found and machines.start_time(found[0].pid):
                        await asyncio.sleep(_RUNNING_S / _POLLS)
                began_s, found = time.thread_time(), self.find()
                search_s = time.thread_time() - began_s
                if found:
                    self._ask("attach", [it.pid for it in found])

    def _is_paused(self, pid: int) -> bool:
        with suppress(ToolFailed):
            return bool(self._skew or self._has_holds) and bool(self._ask("is_paused", pid))
        return False

    def _ask(self, *request: object) -> Any:
        if self._tracer is None:
            raise ToolFailed(_DIED)
        try:
            return self._tracer.ask(request)
        except ToolFailed:
            self.close()
            raise


def _start_tracer() -> Helper:
    return Helper("tracer", _TASK, ())


def _check_kernel() -> None:
    if platform.machine() != "x86_64" or sys.maxsize < 1 << 32:
        raise Refused(f"clock skew needs an x86-64 machine, and this one is {platform.machine()}")
    if [int(it) for it in re.findall(r"\d+", platform.release())[:2]] < [5, 3]:
        raise Refused(f"clock skew needs Linux 5.3 or newer, and this is {platform.release()}")
    try:
        Patch.of_this_kernel()
    except OSError as error:
        raise Refused(f"clock skew needs a kernel with a vDSO ({error.strerror})") from None


_TRIAL = "import os, time; os.read(0, 1); print(int(time.time()))"
_TRIAL_S = 3600


def why_unavailable() -> str | None:
    """Skews a process of its own. Returns None if that works, otherwise the reason."""
    try:
        _check_kernel()
        with ExitStack() as stack:
            argv, pipe = [sys.executable, "-I", "-S", "-c", _TRIAL], subprocess.PIPE
            child = stack.enter_context(subprocess.Popen(argv, stdin=pipe, stdout=pipe))
            tracer = stack.enter_context(closing(_start_tracer()))
            tracer.ask(["begin", {"since": time.monotonic_ns(), "offset_ns": _TRIAL_S * SECOND}])
            for _ in range(3):  # A busy machine may not stop the process in time.
                if refusals := tracer.ask(["attach", [child.pid]]):
                    return f"clock skew failed in a trial: {refusals[0].partition(': ')[2]}"
            shown = int(child.communicate()[0] or 0)
    except (Refused, ToolFailed, OSError) as error:
        return str(error)
    return None if shown > time.time() + _TRIAL_S / 2 else "clock skew had no effect in a trial"
