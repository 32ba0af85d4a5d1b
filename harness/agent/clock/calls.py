"""Makes the system calls of a skewed process agree with its clocks.

A program adds a timeout to the wrong time, and the kernel compares this deadline with the true
time. Without a conversion, a wait of 10 ms would take a minute, or would become a busy loop.
"""

from __future__ import annotations

import errno
import re
import struct
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.agent import ptrace
from harness.agent.clock.rules import MONOTONIC, SECOND, WALL, Rules
from harness.agent.clock.vdso import Memory

_GETTIMEOFDAY, _TIME, CLOCK_GETTIME = READS = (96, 201, 228)
_FUTEX, _TIMER_SETTIME, _CLOCK_NANOSLEEP, _TIMERFD_SETTIME = 202, 223, 230, 286
_MQ_SEND, _MQ_RECEIVE, _FUTEX_WAITV, _FUTEX_WAIT = 242, 243, 449, 455
_TIMERS = (_TIMER_SETTIME, _TIMERFD_SETTIME)
_DEADLINES = {
    **dict.fromkeys((*_TIMERS, _CLOCK_NANOSLEEP), 2),
    **dict.fromkeys((_FUTEX, _FUTEX_WAITV), 3),
    **dict.fromkeys((_MQ_SEND, _MQ_RECEIVE, _FUTEX_WAIT), 4),
}
"""System call → the argument that may point to a deadline."""
WITH_TIMES = frozenset((*READS, *_DEADLINES))
_CLOSE, _CONNECT = 3, 42
_LOCK_PI, _FUTEX_ABSOLUTE, _FUTEX_REALTIME = 6, (9, 11, 13), 256
_START_AGAIN, _CONTINUE = -514, -516
"""ERESTARTNOHAND and ERESTART_RESTARTBLOCK: results with which the kernel repeats an interrupted
call, unless a signal handler runs. The first reads the arguments again."""
_RED_ZONE = 128
_NEVER = 1 << 62
_TIMESPEC = struct.Struct("<qq")

AtExit = Callable[[int], None]
"""Is called with the result when a system call ends."""


@dataclass
class Call:
    """A system call of a skewed process, whose thread has stopped. Methods raise OSError."""

    thread: int
    memory: Memory
    rules: Rules
    stack: int
    number: int
    arguments: Sequence[int]

    def skew_result(self, result: int) -> bool:
        """Changes the time that one of :data:`READS` gives. Returns whether there is such a time.

        Some programs, such as old static ones, do not use the vDSO.
        """
        first, second = self.arguments[:2]
        if self.number == _TIME and result > 0:
            seconds = self.rules.shown(0, time.time_ns()) // SECOND
            ptrace.set_registers(self.thread, {ptrace.RESULT: seconds})
            if first:
                self.memory.write(first, struct.pack("<q", seconds))
            return True
        clock, at, unit = (first, second, 1) if self.number == CLOCK_GETTIME else (0, first, 1000)
        if at and not result and clock in WALL + MONOTONIC:
            seconds, part = _TIMESPEC.unpack(self.memory.read(at, _TIMESPEC.size))
            seconds, part = divmod(self.rules.shown(clock, seconds * SECOND + part * unit), SECOND)
            self.memory.write(at, _TIMESPEC.pack(seconds, part // unit))
            return True
        return False

    def convert_deadline(self) -> AtExit | None:
        """Gives the kernel the deadline on the true clock. The program's data do not change."""
        place = _DEADLINES[self.number]
        clock = self._clock() if self.arguments[place] else None
        if clock is None or not self.rules.changes(clock):
            return None
        interval = _TIMESPEC.size * (self.number in _TIMERS)
        size = interval + _TIMESPEC.size
        given = self.memory.read(self.arguments[place], size).ljust(size, b"\xff")
        seconds, part = _TIMESPEC.unpack_from(given, interval)
        deadline = seconds * SECOND + part
        if not (0 <= part < SECOND and 0 < deadline < _NEVER):
            return None
        true = passed = self.rules.reaches(clock, deadline)
        copy = self.stack - _RED_ZONE - size
        changed = {place: copy}
        if self.number == _CLOCK_NANOSLEEP:
            # Only for a relative sleep does the kernel keep the deadline when the tracer leaves.
            passed = max(0, true - self.rules.true(clock))
            changed |= {1: 0, 3: 0}
        self.memory.write(copy, given[:interval] + _TIMESPEC.pack(*divmod(passed, SECOND)))
        ptrace.set_registers(self.thread, {ptrace.ARGUMENTS[it]: changed[it] for it in changed})

        def restore(result: int) -> None:
            values = {ptrace.ARGUMENTS[it]: self.arguments[it] for it in changed}
            # The end of the skew interrupts each wait. It continues with the earlier deadline.
            if result == _CONTINUE and deadline < true:
                values[ptrace.RESULT] = _START_AGAIN
            ptrace.set_registers(self.thread, values)

        return restore

    def _clock(self) -> int | None:
        """The clock of the deadline. None if the call has a duration instead."""
        number, (first, flags, *_) = self.number, self.arguments
        if number == _FUTEX:
            clock = 0 if flags & _FUTEX_REALTIME else 1
            return {_LOCK_PI: 0, **dict.fromkeys(_FUTEX_ABSOLUTE, clock)}.get(flags & 0x7F)
        if number in (_FUTEX_WAITV, _FUTEX_WAIT):
            return self.arguments[_DEADLINES[number] + 1]
        if number in (_MQ_SEND, _MQ_RECEIVE):
            return 0
        if not flags & 1:  # TIMER_ABSTIME
            return None
        if number == _CLOCK_NANOSLEEP:
            return first
        is_file = number == _TIMERFD_SETTIME
        name, start = (f"fdinfo/{first}", "") if is_file else ("timers", f"^ID: {first}$.*?")
        text = Path(f"/proc/{self.thread}/{name}").read_text(errors="replace")
        found = re.search(rf"(?ims){start}^clockid:\s*(-?\d+)", text)
        return int(found[1]) if found else None


def hide_interruption(thread: int) -> None:
    """Repeats a call such as epoll_wait, which fails with EINTR when its thread is stopped.

    A program without signal handlers need not expect this error.
    """
    found = ptrace.registers(thread)
    if found[ptrace.RESULT] == -errno.EINTR and found[ptrace.NUMBER] not in (-1, _CLOSE, _CONNECT):
        ptrace.set_registers(thread, {ptrace.RESULT: _START_AGAIN})
