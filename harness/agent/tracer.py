"""The helper process that traces a node's processes for clock skew and for holds of threads.

A thread can have only one tracer, so both faults share it. It ends them when the agent ends in any
way. For a skew, it patches each new program before its first instruction, and converts deadlines.

If the tracer is killed itself, the lease of the patch runs out. A breakpoint has no lease, and
would crash its server at some later time. So the kernel kills all processes that may have one.

Each signal, fork and breakpoint of the server waits for the tracer, and so does each held thread.
To set or remove all breakpoints can take many seconds. So these *chores* are done in short slices,
between which the tracer handles stops, timers and requests.

Breakpoints are removed when the fault ends. With dozens of processes, the removal takes seconds. If
it takes more than 55 s, the fault counts as not undone.

If the harness is killed, the skew ends within 4 s.
"""

from __future__ import annotations

import ctypes
import errno
import os
import resource
import signal
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent import helper, linux, ptrace
from harness.agent.clock import calls, stub
from harness.agent.clock.process import Process
from harness.agent.clock.rules import SECOND, Skew
from harness.agent.clock.vdso import Patch
from harness.agent.threads.breakpoints import Breakpoints
from harness.agent.threads.holds import Holds
from harness.agent.tools import Refused

LEASE_NS = 4 * SECOND
_RENEW_NS = SECOND // 2
_WAIT_S, _POLL_S = 1.0, 0.0002
_LOOKS_NS = tuple(SECOND // 100 << doubled for doubled in range(6))
"""When a new program is searched for the libraries that it has loaded. Later, the agent asks."""
_SLICE_NS = SECOND // 200
"""How long the tracer works on chores without a break."""
_HANDLER_TRIES = 20
"""After this number of looks, the signal frame of a waiting thread is taken for an old one."""
_SIGRETURN = 15
_FORBIDDEN = (
    "ptrace is not permitted. It needs root or CAP_SYS_PTRACE, or the server's user and sysctl "
    "kernel.yama.ptrace_scope=0"
)
_GONE = (ProcessLookupError, FileNotFoundError)
_SIGNALS = (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class Tracer:
    """Traces processes. Its public methods are the requests of the agent."""

    def __init__(self, timers: helper.Timers) -> None:
        self._timers = timers
        self._patch = Patch.of_this_kernel()
        self._skew: Skew | None = None
        self._until = 0
        self._threads: dict[int, int] = {}
        """Each traced thread → the ID of its process."""
        self._processes: dict[int, Process] = {}
        self._at_exit: dict[int, calls.AtExit] = {}
        self._paused: set[int] = set()
        self._reading: tuple[int, int, int] | None = None
        self._holds: Holds | None = None
        self._breakpoints = Breakpoints()
        self._ends_with_tracer: dict[int, bool] = {}
        """For each thread, whether the kernel kills it if the tracer dies."""
        self._chores: dict[int, Iterator[None]] = {}
        """For each process, the remaining steps that set or remove its breakpoints."""
        self._is_working = False
        """Whether a timer will continue the chores."""
        self._restored: list[bool] = []
        """The results of :meth:`end_holds` so far."""

    def begin(self, skew: Mapping[str, Any]) -> None:
        """Sets the skew for :meth:`attach`. Ends the previous one."""
        self.end()
        for process in self._processes.values():
            process.rules = None
        self._skew, self._until = Skew(**skew), time.monotonic_ns() + LEASE_NS

    def attach(self, pids: Sequence[int]) -> list[str]:
        """Gives the faults to those of these processes that lack them. Returns the refusals.

        A process that does not stop outside the vDSO in time is left for the next call.
        """
        refusals: list[str] = []

        def attempt(pid: int, act: Callable[[int], object]) -> object:
            try:
                return act(pid)
            except (OSError, Refused) as error:
                if not isinstance(error, _GONE) and _lives(pid):
                    refusals.append(f"process {pid}: {getattr(error, 'strerror', error)}")
            return None

        def patch(pid: int) -> None:
            if self._skew and not self._is_skewed(pid):
                self._processes[pid].skew(self._skew, since, self._until)

        self.handle_stops()
        deadline = time.monotonic() + _WAIT_S
        new = [it for it in pids if self._skew and not self._is_skewed(it)]
        stopped = [pid for pid in new if attempt(pid, partial(self._stop, deadline, clear=True))]
        since = time.monotonic_ns()
        for pid in stopped:
            attempt(pid, patch)
        self.handle_stops()
        for pid in pids if self._holds else ():
            if not self._is_guarded(pid):
                attempt(pid, partial(self._stop, deadline, clear=False))
                self.handle_stops()
                self._look_soon(pid)
            self._set_breakpoints(pid)
        self._do_chores()
        return refusals

    def end(self) -> list[bool]:
        """Ends the skew. Returns for each process whether its clocks are right."""
        deadline, held, results = time.monotonic() + _WAIT_S, set(), []
        for pid in set(self._threads.values()):
            with suppress(OSError, Refused):
                if self._stop(deadline, pid, clear=False):
                    held.add(pid)
        for pid, process in self._processes.items():
            with suppress(OSError):
                process.lease(0)
                process.want_reading(wanted=False)
                results.append(pid not in held or process.restore())
        self._skew = self._reading = None
        self._let_go()
        return results

    def _let_go(self) -> None:
        """Ends the tracing of the interrupted threads, unless a fault still needs it."""
        deadline, paused = time.monotonic() + _WAIT_S, set(self._paused)
        self.handle_stops()
        # A paused thread runs in the kernel for a moment, and must not be taken for a resumed one.
        while time.monotonic() < deadline and not (self._skew or self._holds or self._chores):
            if not (self._threads or "R" in map(_state, paused)):
                break
            self.handle_stops()
            time.sleep(_POLL_S)

    def reading(self) -> tuple[int, int, int] | None:
        """When a process read a clock since the last call, and the errors that it calculated."""
        found, self._reading = self._reading, None
        for process in self._processes.values() if self._skew else ():
            with suppress(OSError):
                process.want_reading(wanted=True)
        return found

    def is_paused(self, pid: int) -> bool:
        """Whether a signal has stopped a process. /proc shows the same for each system call."""
        self.handle_stops()
        return pid in self._paused

    def renew(self) -> None:
        """Extends the lease of all processes."""
        now = time.monotonic_ns()
        is_late, self._until = now > self._until - 2 * _RENEW_NS, now + LEASE_NS
        for process in self._processes.values() if self._skew else ():
            if is_late:  # Its monotonic clock may be right already. `attach` skews it anew.
                process.rules = None
            with suppress(OSError):
                process.lease(self._until)

    def _is_skewed(self, pid: int) -> bool:
        return pid in self._processes and self._processes[pid].rules is not None

    # -- holds of threads ------------------------------------------------------------------------

    def begin_holds(self, order: Mapping[str, Any]) -> None:
        """Sets the holds for :meth:`attach`. :class:`Holds` takes the fields of the order."""
        self.end_holds()
        holds = self._holds = Holds(self._breakpoints, self._timers, self._resume, **order)

        def take_turns() -> None:
            if self._holds is holds:
                self._timers.add(holds.next_turn(), take_turns)

        take_turns()

    def report_holds(self, share: float, fatal: Mapping[str, int]) -> dict[str, Any] | None:
        """See :meth:`Holds.report`."""
        self.handle_stops()
        return self._holds.report(share, fatal) if self._holds else None

    def release_holds(self, freezes: bool = False) -> bool:
        """Ends the holds at once. Returns whether the chores have removed all breakpoints yet.

        With ``freezes``, the held threads stay where they are, and their processes are paused.
        """
        if holds := self._holds:
            self._holds = None
            self._chores.clear()
            for pid in self._processes:
                self._add_chore(pid, self._remove_breakpoints(pid))
            for thread in holds.held if freezes else ():
                ptrace.send(thread, signal.SIGSTOP)
            if holds.is_stopping and not freezes:
                self._breakpoints.send(signal.SIGCONT)
            holds.release()
        return not self._chores

    def end_holds(self, freezes: bool = False) -> list[bool]:
        """Completes :meth:`release_holds`.

        Returns for each process whether its code equals its files.
        """
        while not self.release_holds(freezes):
            self._do_chores()
            self.handle_stops()
        if not self._skew:
            for thread, pid in [*self._threads.items()]:
                self._interrupt(thread, pid)
        self._let_go()
        restored = self._restored
        self._restored = []
        return restored

    def _is_guarded(self, pid: int) -> bool:
        """Whether a process and its future children may have breakpoints."""
        threads = self._threads_of(pid)
        return pid in self._processes and all(map(self._ends_with_tracer.get, threads))

    def _set_breakpoints(self, pid: int) -> None:
        if self._holds and self._is_guarded(pid):
            self._add_chore(pid, self._breakpoints.follow(pid, self._processes[pid].memory))

    def _remove_breakpoints(self, pid: int) -> Iterator[None]:
        is_clean = True
        for is_equal in self._breakpoints.clear(pid, self._processes[pid].memory):
            is_clean &= is_equal
            yield
        self._restored.append(is_clean)

    def _add_chore(self, pid: int, steps: Iterator[None]) -> None:
        self._chores.setdefault(pid, steps)
        if not self._is_working:
            self._is_working = True
            self._timers.add(time.monotonic_ns(), self._work)

    def _work(self) -> None:
        """Continues the chores. New breakpoints cause many stops, which get half of the time."""
        due_ns = time.monotonic_ns()
        self._do_chores()
        if self.handle_stops() and self._holds:
            due_ns = time.monotonic_ns() + _SLICE_NS
        self._is_working = bool(self._chores)
        if self._is_working:
            self._timers.add(due_ns, self._work)

    def _do_chores(self) -> None:
        """Does one slice of the chores, the oldest first."""
        until_ns = time.monotonic_ns() + _SLICE_NS
        while self._chores and time.monotonic_ns() < until_ns:
            pid, steps = next(iter(self._chores.items()))
            try:
                next(steps)
            except (StopIteration, OSError):
                del self._chores[pid]
                if not self._holds:  # The tracer leaves each thread at its next stop.
                    for thread in self._threads_of(pid):
                        self._interrupt(thread, pid)

    def _threads_of(self, pid: int) -> list[int]:
        return [thread for thread, owner in self._threads.items() if owner == pid]

    def _look_soon(self, pid: int) -> None:
        for after_ns in (0, *_LOOKS_NS):
            self._timers.add(time.monotonic_ns() + after_ns, partial(self._set_breakpoints, pid))

    def _on_trap(self, thread: int) -> bool:
        """Returns whether the SIGTRAP is of our breakpoint. Then the thread repeats its step."""
        pid, address = self._threads[thread], ptrace.breakpoint_of(thread)
        if address is None or not (function := self._breakpoints.take(pid, address)):
            return False
        ptrace.set_registers(thread, {ptrace.INSTRUCTION: address})
        if self._holds:
            self._holds.on_hit(thread, pid, function)
        return True

    def _resume(self, thread: int) -> None:
        with suppress(*_GONE):
            self._continue(thread, 0, 0)

    # -- stopping all threads --------------------------------------------------------------------

    def _stop(self, deadline: float, pid: int, *, clear: bool) -> bool:
        """Keeps a process from running until :meth:`handle_stops`. Returns whether this worked.

        With ``clear``, no thread is inside the vDSO.
        """
        seen: set[int] = set()
        if self._holds and clear:  # A held thread cannot leave the vDSO.
            self._holds.release()
        while new := {int(it.name) for it in Path(f"/proc/{pid}/task").iterdir()} - seen:
            seen |= new
            living = [it for it in new if self._interrupt(it, pid)]
            if living and pid not in self._processes:
                self._processes[pid] = Process(pid, self._patch)
            if not all(self._await_rest(it, pid, deadline, clear=clear) for it in living):
                return False
        return pid in self._processes

    def _interrupt(self, thread: int, pid: int) -> bool:
        with suppress(*_GONE):
            if thread not in self._threads:
                _seize(thread)
            ptrace.request(ptrace.INTERRUPT, thread)
            self._threads[thread] = pid
            return True
        return False

    def _await_rest(self, thread: int, pid: int, deadline: float, *, clear: bool) -> bool:
        tries = 0
        with suppress(ChildProcessError, *_GONE):
            while process := self._processes.get(pid):
                position = ptrace.position(thread)
                if position and not (clear and _is_inside(process, *position, tries)):
                    return True
                if time.monotonic() > deadline or (tries and thread in self._paused):
                    return False
                if position:
                    tries += 1
                    self._let_run(thread, tries * _POLL_S)
                else:
                    time.sleep(_POLL_S)
        return True

    def _let_run(self, thread: int, seconds: float) -> None:
        stop = os.waitpid(thread, ptrace.ALL_THREADS | os.WNOHANG)
        self._handle([stop] if stop[0] else [])
        time.sleep(seconds)
        if _state(thread) != "t":  # Otherwise its next run would end before it begins.
            ptrace.request(ptrace.INTERRUPT, thread)

    # -- stops of threads ------------------------------------------------------------------------

    def handle_stops(self) -> bool:
        """Lets all stopped threads continue, and returns whether there were any."""
        stops = []  # They are collected first, so that none starves.
        with suppress(ChildProcessError):
            while (stop := os.waitpid(-1, ptrace.ALL_THREADS | os.WNOHANG))[0]:
                stops.append(stop)
        self._handle(stops)
        return bool(stops)

    def _handle(self, stops: Iterable[tuple[int, int]]) -> None:
        for thread, status in stops:
            if not os.WIFSTOPPED(status):
                self._forget(thread)
                continue
            event, number = status >> 16, os.WSTOPSIG(status)
            with suppress(OSError, Refused):  # It was killed, or has passed a bad address.
                if thread not in self._threads:
                    self._on_new(thread)
                if number == ptrace.IN_SYSCALL:
                    self._on_call(thread)
                elif event == ptrace.EVENT_EXEC:
                    self._on_exec(thread)
                elif event == ptrace.EVENT_STOP and number == signal.SIGTRAP:
                    calls.hide_interruption(thread)
                    if self._holds:
                        self._holds.on_interrupt(thread)
                elif not event and number == signal.SIGTRAP:
                    number = 0 if self._on_trap(thread) else number
                elif not event and not self._skew:  # Ignored signals reach only traced threads.
                    calls.hide_interruption(thread)
            if not (self._holds and thread in self._holds.held):
                with suppress(*_GONE):
                    self._continue(thread, event, number)

    def _continue(self, thread: int, event: int, number: int) -> None:
        self._paused.discard(thread)
        has_breakpoints = bool(self._holds) or self._threads.get(thread) in self._chores
        is_traced = bool(self._skew) or has_breakpoints
        is_leaving = event == ptrace.EVENT_STOP and not is_traced
        if is_leaving and self._breakpoints.texts and ptrace.is_pending(thread, signal.SIGTRAP):
            ptrace.request(ptrace.CONTINUE, thread)  # It has hit a breakpoint just before the stop.
            return
        if is_leaving:
            ptrace.request(ptrace.DETACH, thread)
            self._forget(thread)
            return
        if self._ends_with_tracer.get(thread) != has_breakpoints:
            ptrace.end_with_tracer(thread, ends=has_breakpoints)
            self._ends_with_tracer[thread] = has_breakpoints
        if event == ptrace.EVENT_STOP and number != signal.SIGTRAP:
            self._paused.add(thread)
            ptrace.request(ptrace.LISTEN, thread)
            return
        if not is_traced:
            ptrace.request(ptrace.INTERRUPT, thread)
        # After a skew, it must still leave its system call with its own registers.
        stops_at_calls = self._skew or not has_breakpoints or thread in self._at_exit
        is_signal = not event and number != ptrace.IN_SYSCALL
        kind = ptrace.SYSCALL if stops_at_calls else ptrace.CONTINUE
        ptrace.request(kind, thread, number if is_signal else 0)

    def _forget(self, thread: int) -> None:
        pid = self._threads.pop(thread, 0)
        self._at_exit.pop(thread, None)
        self._ends_with_tracer.pop(thread, None)
        self._paused.discard(thread)
        if self._holds:
            self._holds.forget(thread, is_last=not self._threads)
        if pid in self._processes and pid not in self._threads.values():
            self._forget_code(pid)
            self._processes.pop(pid).memory.close()

    def _forget_code(self, pid: int) -> None:
        self._breakpoints.forget(pid)
        self._chores.pop(pid, None)

    def _on_new(self, thread: int) -> None:
        self._threads[thread] = int(ptrace.status(thread, "Tgid"))
        if self._threads[thread] == thread:
            process = self._processes[thread] = Process(thread, self._patch)
            if self._holds:
                self._breakpoints.inherit(thread, process.memory)
            elif self._breakpoints.texts:
                for _ in self._breakpoints.clear(thread, process.memory):
                    pass  # As a chore, forks could keep the clean-up from ever ending.
            if self._skew is None:
                process.restore()
            elif (since := process.inherited()) is not None:
                is_current = since >= self._skew.wall.since
                process.skew(self._skew, since if is_current else time.monotonic_ns(), self._until)

    def _on_exec(self, pid: int) -> None:
        since = time.monotonic_ns()
        self._forget_code(pid)
        if before := self._processes.pop(pid, None):
            before.memory.close()
            since = before.rules.monotonic.since if before.rules else since
        for thread in (pid, ptrace.former_id(pid)):
            self._forget(thread)
        self._threads[pid] = pid
        if self._skew or self._holds:
            self._processes[pid] = Process(pid, self._patch)
        if self._holds:
            self._look_soon(pid)
        if self._skew:
            self._processes[pid].skew(self._skew, since, self._until)

    def _on_call(self, thread: int) -> None:
        kind, architecture, at, stack, number, *arguments = ptrace.system_call(thread)
        if kind != ptrace.ENTRY:
            if at_exit := self._at_exit.pop(thread, None):
                at_exit(number)
            if number == -errno.EINTR:  # Only in the stop that follows can the call be repeated.
                ptrace.request(ptrace.INTERRUPT, thread)
        elif number in calls.WITH_TIMES and architecture == ptrace.X86_64:
            process = self._processes.get(self._threads[thread])
            if process and process.rules:
                call = calls.Call(thread, process.memory, process.rules, stack, number, arguments)
                if at_exit := self._on_time(process, call, in_vdso=at in process.memory.vdso):
                    self._at_exit[thread] = at_exit

    def _on_time(self, process: Process, call: calls.Call, *, in_vdso: bool) -> calls.AtExit | None:
        def skew_result(result: int) -> None:
            if self._skew and process.rules is call.rules and call.skew_result(result):
                self._reading = time.monotonic_ns(), call.rules.error(0), call.rules.error(1)

        if call.number not in calls.READS:
            return call.convert_deadline()
        if not in_vdso:
            return skew_result
        if self._skew and (call.number, call.arguments[0]) == (calls.CLOCK_GETTIME, stub.REPORT):
            wall, monotonic = (ctypes.c_int64(it).value for it in call.arguments[1:3])
            self._reading = time.monotonic_ns(), wall, monotonic
            process.want_reading(wanted=False)
        return None


def _is_inside(process: Process, call: int, stack: int, at: int, tries: int) -> bool:
    is_idle = tries >= _HANDLER_TRIES and call not in (-1, _SIGRETURN)
    return at in process.memory.vdso or (not is_idle and process.may_return_to_vdso(stack))


def _seize(thread: int) -> None:
    """Tries for a while, because a disk traces a thread until its late sync returns."""
    deadline = time.monotonic() + _WAIT_S
    while True:
        with suppress(PermissionError):
            ptrace.seize(thread)
            return
        tracer = int(ptrace.status(thread, "TracerPid"))
        if tracer == os.getpid() or not _lives(thread):
            return
        if time.monotonic() > deadline:
            raise Refused(f"process {tracer} traces it already" if tracer else _FORBIDDEN)
        time.sleep(10 * _POLL_S)


def _state(thread: int) -> str:
    try:
        return ptrace.status(thread, "State")
    except OSError:
        return "X"


def _lives(thread: int) -> bool:
    """Whether a thread still has its memory. It gives it up before it becomes a zombie."""
    with suppress(OSError):
        return not Path(f"/proc/{thread}/statm").read_bytes().startswith(b"0 ")
    return False


def main(descriptors: Sequence[int]) -> None:
    """Serves the agent until it ends, and then ends the faults."""
    signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(OSError, ValueError):  # Each process takes a file, and each call waits for this.
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        os.nice(-10)
    timers, signals = helper.Timers(), ptrace.signal_file(_SIGNALS)
    tracer = Tracer(timers)

    def on_signal() -> None:
        if os.read(signals, 128)[0] != signal.SIGCHLD:
            raise SystemExit
        tracer.handle_stops()

    def renew() -> None:
        tracer.renew()
        timers.add(time.monotonic_ns() + _RENEW_NS, renew)

    def answer(request: list[Any]) -> object:
        return getattr(tracer, request[0])(*request[1:])

    timers.add(0, lambda: linux.die_with_parent(signal.SIGTERM))  # instead of SIGKILL
    timers.add(0, renew)
    try:
        with suppress(ConnectionError):
            helper.serve(descriptors[0], answer, {signals: on_signal}, timers)
    finally:
        tracer.end_holds()
        tracer.end()
