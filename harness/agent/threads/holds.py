"""Decides which thread is held, at which function, and for how long.

At first, each function has a breakpoint, so the hits show which functions are in use. These then
take turns, the least visited first. A breakpoint waits for as long as it takes, so a function that
runs once an hour gets its hold, and one that runs all the time gets no more than its turns.

Most holds are long enough for a write to overtake the thread. If the server falls below 60 % of its
throughput, there are fewer holds. In Java and Python, threads are also held at moments that the
seed chooses, because a race in Python code was not found by holds at C functions alone.
"""

from __future__ import annotations

import heapq
import math
import signal
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any

from harness.agent import ptrace
from harness.agent.helper import Timers
from harness.agent.threads.breakpoints import TRAP, Breakpoints, Function

SHORTEST_NS, LONGEST_NS = 20_000, 300_000_000
GAPS = 1.0, 6.0
"""The range of most holds, in gaps between two writes. A race needs a write during the hold."""
ANY_LENGTH = 0.03
"""The share of the holds that have any length, because background work has its own pace."""
MOST_DEBT_NS = 350_000_000
"""How far the holds may be ahead of their share. So calls are late, but do not time out."""
FREQUENT_NS = 1_000_000_000
"""A function that runs again within this time waits until no thread is held. Otherwise the threads
that should overtake the held one would be held too."""
REST = 2
"""After a hold, its thread runs freely for this many times as long. A thread that is always behind
never takes the paths of one that has caught up."""
LATER_NS = 10_000, 1_000_000
LATER_TRIES = 5
LATER = 0.5
"""Java and Python code has no functions in a file. So this share of the threads that hit a function
in their process continue for a seeded time, and are held if they then run such code."""


class Holds:
    """The holds of one fault on one node.

    ``resume`` lets a held thread continue. :class:`.threads.HoldOrder` describes the
    arguments after it.

    Attributes:
        held: the process of each thread that is held now.
        is_stopping: whether the server was sent SIGSTOP after a hold at a fatal point.
    """

    def __init__(
        self,
        breakpoints: Breakpoints,
        timers: Timers,
        resume: Callable[[int], None],
        *,
        seed: int,
        share: float,
        gap_ns: int,
        visits: Mapping[str, int],
        only: Sequence[str],
    ) -> None:
        self._breakpoints, self._timers, self._resume = breakpoints, timers, resume
        self._rng, self._share, self._gap_ns = Random(seed), share, gap_ns
        self._only = frozenset(only)
        self._turns = Counter(point for point, count in visits.items() if count)
        """The holds at each function. All those of earlier runs count as one."""
        self._points: dict[Function, str] = {}
        self._waiting: list[tuple[int, float, Function]] = []
        """A heap of the functions in use that have no breakpoint now."""
        self._due_ns = 0
        """When the holds so far will have had no more than their share of the time."""
        self._last_hit_ns: dict[Function, int] = {}
        self._rested_ns: dict[int, int] = {}
        self._running: dict[int, tuple[int, str, int]] = {}
        """The threads that run until a seeded moment, with process, point and tries left."""
        self._fatal: Mapping[str, int] = {}
        self._last: tuple[str, int, int, str] | None = None
        self._new: dict[str, dict[str, Any]] = {}
        self._done: list[tuple[str, int, int, str]] = []
        self.held: dict[int, int] = {}
        self.is_stopping = False
        breakpoints.renew()

    def next_turn(self) -> int:
        """Gives the next function its breakpoint if that is due. Returns when to call again."""
        now = time.monotonic_ns()
        if self._waiting and now >= self._due_ns:
            self._breakpoints.set(heapq.heappop(self._waiting)[2])
        return max(self._due_ns, now + self._gap_ns // 4)

    def report(self, share: float, fatal: Mapping[str, int]) -> dict[str, Any]:
        """Returns the news, and replaces the share and the points at which the server stops.

        ``fatal`` says for each point how long the other threads continue. A hold is its point,
        its start, its length, and the language if it was at a seeded moment.
        """
        new, self._fatal, self._share = fatal.keys() - self._fatal.keys(), fatal, share
        for function, point in self._points.items() if new else ():
            if point in new:
                self._breakpoints.set(function)
        news = {"now_ns": time.monotonic_ns(), "functions": self._new, "holds": self._done}
        self._new, self._done = {}, []
        return news | {"stopped_at": self._last if self.is_stopping else None}

    def on_hit(self, thread: int, pid: int, function: Function) -> None:
        """Holds the thread if the function's turn has come."""
        text, at = function
        if (point := self._points.get(function)) is None:
            point = self._points[function] = text.program.point(function.address)
            self._new[point] = _describe(pid, function)
        if text.wanted[at] != TRAP:  # Another thread or process was first.
            return
        self._breakpoints.set(function, on=False)
        now = time.monotonic_ns()
        is_fatal = point in self._fatal and not self._last
        if self._only and point not in self._only and not is_fatal:
            return
        is_due = (self._due_ns - now) * self._share < MOST_DEBT_NS and not self._last
        is_frequent = now - self._last_hit_ns.get(function, 0) < FREQUENT_NS
        is_due &= not (is_frequent and (self.held or now < self._due_ns))
        rested_ns = self._rested_ns.get(thread, 0) if is_frequent else 0
        is_due &= now >= rested_ns
        self._last_hit_ns[function] = now
        is_later = is_due and self._breakpoints.language(pid) and self._rng.random() < LATER
        if is_due and not is_later:
            self._turns[point] += 1
        turn = self._turns[point], self._rng.random(), function
        if now < rested_ns:
            self._timers.add(rested_ns, partial(heapq.heappush, self._waiting, turn))
        else:
            heapq.heappush(self._waiting, turn)
        if is_fatal:
            self.held[thread], self._last = pid, (point, now, self._fatal[point], "")
            self._timers.add(now + self._fatal[point], partial(self._stop, thread))
        elif is_later:
            self._run(thread, pid, point, LATER_TRIES)
        elif is_due:
            self._hold(thread, pid, point, "")

    def on_interrupt(self, thread: int) -> None:
        """Holds the thread if this is its seeded moment, and it runs code without functions."""
        if thread not in self._running:
            return
        (pid, point, tries), registers = self._running.pop(thread), ptrace.registers(thread)
        if not self._breakpoints.covers(pid, registers[ptrace.INSTRUCTION]):
            self._hold(thread, pid, point, self._breakpoints.language(pid))
        elif tries and registers[ptrace.NUMBER] == -1:  # It does not wait in a system call yet.
            self._run(thread, pid, point, tries - 1)

    def release(self) -> None:
        """Ends the current holds early."""
        self._running.clear()
        for thread in [*self.held]:
            self._release(thread)

    def forget(self, thread: int, *, is_last: bool) -> None:
        """Notes that a thread has ended, and with the last one the whole server."""
        self._running.pop(thread, None)
        self._rested_ns.pop(thread, None)
        self.held.pop(thread, None)
        if is_last and self._last:
            self._fatal, self._last, self.is_stopping = {}, None, False

    def _hold(self, thread: int, pid: int, point: str, language: str) -> None:
        length_ns = self._between(*(self._gap_ns * gaps for gaps in GAPS))
        if self._rng.random() < ANY_LENGTH:
            length_ns = self._between(SHORTEST_NS, LONGEST_NS)
        now, length_ns = time.monotonic_ns(), min(length_ns, LONGEST_NS)
        self._due_ns = max(self._due_ns, now) + round(length_ns / self._share)
        self._rested_ns[thread] = now + (1 + REST) * length_ns
        self._done.append((point, now, length_ns, language))
        self.held[thread] = pid
        self._timers.add(now + length_ns, partial(self._release, thread))

    def _release(self, thread: int) -> None:
        if self.held.pop(thread, None):
            self._resume(thread)

    def _run(self, thread: int, pid: int, point: str, tries: int) -> None:
        self._running[thread] = pid, point, tries
        due_ns = time.monotonic_ns() + self._between(*LATER_NS)
        self._timers.add(due_ns, partial(self._interrupt, thread))

    def _interrupt(self, thread: int) -> None:
        if thread in self._running:
            with suppress(ProcessLookupError):
                ptrace.request(ptrace.INTERRUPT, thread)

    def _stop(self, thread: int) -> None:
        if thread in self.held:
            self.is_stopping = True
            self._breakpoints.send(signal.SIGSTOP)
        else:  # Its process has ended, or a clock fault needed it.
            self._last = None

    def _between(self, low: float, high: float) -> int:
        return round(low * math.exp(self._rng.random() * math.log(high / low)))


def _describe(pid: int, function: Function) -> dict[str, Any]:
    """What the harness needs to find a function's source line."""
    program, address = function.text.program, function.address
    if (source := program.source(address)) or not program.has_details(address):
        return {"source": source}
    files = [function.text.path, f"/proc/{pid}/root{function.text.path}"]
    return {"files": files, "size": len(program.data), "address": address}
