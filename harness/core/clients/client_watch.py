"""Notices when the user's clients are stuck, and interrupts those that spin.

Clients run in threads and on event loops of the harness's process. A driver that spins there slows
all of them down, and later runs too. A thread is only interrupted when no caller waits for it any
more, so an interruption never changes the outcome of a call.

An event loop counts as blocked if it does not respond for 2 s, and its stack is then shown. After
a run in which a client was stuck, the driver's own threads that never sleep are interrupted too.
Only Python code can be interrupted, and only on Linux.

Threads that a client starts during a run become daemons, so that Python can always exit. For this,
``threading.Thread.start`` is wrapped until the run ends. The threads continue after the run.
"""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Enum
from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary

from harness.core.util.live_threads import (
    Frame,
    Interrupted,
    awake_s,
    cpu_s,
    interrupt,
    show_stack,
    stack_of,
    waits_for_input,
)

TICK_S = 0.25
BLOCKED_TICKS, OVERDUE_TICKS = 8, 4
"""For how long an event loop may not respond, and a thread may continue a call that has timed out.

The watch counts its own ticks, because a busy machine delays them as well.
"""
SPIN_S = 0.5
"""A stuck thread spins if it has used this much processor time.

Several ones may use it together, if this is most of the time that the process uses.
"""
SWITCH_S = 0.0002
"""Python's switch interval once stuck threads are busy.

After each system call, the engine waits for this time for every thread that spins.
"""
INTERRUPTIONS = 3
"""After this number of interruptions without an effect, a thread sleeps forever."""
BUSY_S = 0.005
"""A thread that spins uses at least this much processor time in a tick, even on a busy machine."""
AWAKE_SHARE = 0.8
"""While a thread spins, the threads of its process are awake for at least this share of a tick."""


class Stuck(Enum):
    """The ways in which clients are stuck, from the most telling one."""

    LOOP = "the clients' event loop was blocked"
    SPINS = "a client's thread was spinning"
    WAITS = "a client's thread was blocked"
    READS = "a client's thread was waiting for an answer"


@dataclass(frozen=True, slots=True)
class Blockage:
    """A stuck thread. The times are nanoseconds of the monotonic clock, which processes share."""

    how: Stuck
    stack: tuple[Frame, ...]
    since_ns: int
    until_ns: int

    def __str__(self) -> str:
        return f"{self.how.value} in {show_stack(self.stack)}"


@dataclass(slots=True)
class _Suspect:
    """A thread that has not finished some work yet."""

    thread: threading.Thread
    is_finished: Callable[[], bool]
    has_loop: bool = False
    since_ns: int = field(default_factory=time.monotonic_ns)
    ticks: int = 0
    interruptions: int = 0
    used_s: float = 0.0
    """The processor time since the first tick, or since the last interruption."""
    _cpu_s: float = 0.0

    def tick(self) -> float:
        """Counts a tick. Returns the processor time since the previous one, or 0 at the first."""
        before_s = self._cpu_s
        self._cpu_s = cpu_s(self.thread)
        used_s = max(0.0, self._cpu_s - before_s) if self.ticks else 0.0
        self.used_s += used_s
        self.ticks += 1
        return used_s


_current: ContextVar[ClientWatch | None] = ContextVar("client watch", default=None)
_owners: WeakKeyDictionary[threading.Thread, ClientWatch] = WeakKeyDictionary()
"""The threads of clients, and those that these have started."""


class ClientWatch:
    """Watches the clients of one run.

    Attributes:
        timeout_s: after this time, no caller waits for a call any more.
        report: gets each new state of a blockage, in the thread of the watch.
    """

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self._blockages: dict[int, Blockage] = {}
        self.report: Callable[[Blockage], object] = self.add
        self._loops: dict[asyncio.AbstractEventLoop, threading.Thread | None] = {}
        self._own_loop: asyncio.AbstractEventLoop | None = None
        self._stop_own_loop: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._suspects: dict[threading.Thread, _Suspect] = {}
        self._ended = threading.Event()
        self._was_stuck = False
        self._process_s = 0.0
        self._dominant_s = 0.0
        """The processor time of the suspects, for as long as it is most of that of the process."""

    @staticmethod
    def current() -> ClientWatch | None:
        """The watch of the run that this task belongs to, if any."""
        return _current.get()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Watches the clients that the block creates."""
        token = _current.set(self)
        threading.Thread(target=self._watch, name="client watch", daemon=True).start()
        _new_threads.follow()
        try:
            yield
        finally:
            _new_threads.release()
            _current.reset(token)
            self._stop_own_loop.set_result(None)
            self._ended.set()
            for thread in self._threads():
                # Python's exit waits for the workers of all pools, even if they are daemons.
                concurrent.futures.thread._threads_queues.pop(thread, None)  # type: ignore[attr-defined]

    def add(self, blockage: Blockage) -> None:
        """Takes a blockage, which may be that of another process."""
        self._blockages[blockage.since_ns] = blockage

    def blockages(self) -> list[Blockage]:
        """The last state of each blockage. The most telling ones are first."""
        return sorted(self._blockages.copy().values(), key=lambda one: [*Stuck].index(one.how))

    def watched_loop(self, loop: asyncio.AbstractEventLoop | None) -> asyncio.AbstractEventLoop:
        """Watches the clients' event loop. Starts one if they have none.

        On the engine's own loop, a coroutine that blocks would stop the whole run.
        """
        if loop is None:
            loop = self._own_loop = self._own_loop or self._start_loop()
        if loop not in self._loops:
            self._loops[loop] = None
            with suppress(RuntimeError):  # The cluster has ended.
                loop.call_soon_threadsafe(self._enter, loop)
        return loop

    def use_running_loop(self) -> None:
        """Gives the running loop to the clients, in a process that has no engine."""
        self._own_loop = asyncio.get_running_loop()

    def add_thread(self, thread: threading.Thread) -> None:
        """Takes a thread in which a client works."""
        _owners[thread] = self

    def add_overdue(self, thread: threading.Thread, is_finished: Callable[[], bool]) -> None:
        """Takes a thread whose caller has stopped waiting."""
        self._suspects.setdefault(thread, _Suspect(thread, is_finished))

    def _start_loop(self) -> asyncio.AbstractEventLoop:
        loop = asyncio.new_event_loop()

        async def serve() -> None:
            await asyncio.wrap_future(self._stop_own_loop)

        def run() -> None:
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                asyncio.set_event_loop(loop)
                runner.run(serve())

        threading.Thread(target=run, name="clients' loop", daemon=True).start()
        return loop

    def _enter(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loops[loop] = threading.current_thread()
        self.add_thread(threading.current_thread())
        loop.set_exception_handler(_unless_interrupted)

    def _threads(self) -> list[threading.Thread]:
        return [thread for thread in threading.enumerate() if _owners.get(thread) is self]

    def _watch(self) -> None:
        """Examines the clients at each tick. After the run, stops those that still spin."""
        switch_s = sys.getswitchinterval()
        while not self._ended.wait(TICK_S):
            self._ping_loops()
            self._examine_suspects()
        self._stop_busy_threads()
        was_usual = switch_s > 2 * SWITCH_S
        if was_usual:  # Otherwise the watch of an earlier run restores the interval.
            sys.setswitchinterval(switch_s)

    def _ping_loops(self) -> None:
        """Sends a callback to each loop with none pending. A loop is suspect until it answers."""
        for loop, thread in self._loops.copy().items():
            if not thread:  # The loop has not run ``_enter`` yet.
                continue
            suspect = self._suspects.get(thread)
            if suspect is None or suspect.is_finished():
                answered = threading.Event()
                with suppress(RuntimeError):  # The loop is closed.
                    loop.call_soon_threadsafe(answered.set)
                    self._suspects[thread] = _Suspect(thread, answered.is_set, has_loop=True)

    def _examine_suspects(self) -> None:
        """Drops the finished suspects, and examines the overdue ones, the busiest first."""
        used_s = 0.0
        for thread, suspect in self._suspects.copy().items():
            if suspect.is_finished() or not thread.is_alive():
                del self._suspects[thread]
            else:
                used_s += suspect.tick()
        process_s = time.process_time()
        is_dominant = used_s > (process_s - self._process_s) / 2
        self._process_s = process_s
        self._dominant_s = self._dominant_s + used_s if is_dominant else 0.0
        are_suspects_busy = self._dominant_s >= SPIN_S / 5
        if are_suspects_busy:
            sys.setswitchinterval(min(SWITCH_S, sys.getswitchinterval()))
        # Each of many spinning threads gets only a small share of the processor.
        least_s = BUSY_S if self._dominant_s >= SPIN_S else SPIN_S
        for suspect in sorted(self._suspects.copy().values(), key=lambda other: -other.used_s):
            allowed_ticks = BLOCKED_TICKS if suspect.has_loop else OVERDUE_TICKS
            if suspect.ticks >= allowed_ticks:
                self._examine(suspect, spins=suspect.used_s >= least_s)

    def _examine(self, suspect: _Suspect, *, spins: bool) -> None:
        """Reports how an overdue thread is stuck. Interrupts it if it spins and no caller waits."""
        thread = suspect.thread
        is_newly_overdue = suspect.ticks == OVERDUE_TICKS
        if not (suspect.has_loop or spins or is_newly_overdue):
            return  # A thread that only waits is examined once.
        stack = stack_of(thread)
        if not stack or _is_importing(stack):
            return
        if suspect.has_loop:
            how = Stuck.LOOP
        elif spins:
            how = Stuck.SPINS
        else:
            how = Stuck.READS if waits_for_input(thread) else Stuck.WAITS
        self._was_stuck |= how is not Stuck.READS
        if not suspect.interruptions or suspect.has_loop:
            self.report(Blockage(how, stack, suspect.since_ns, time.monotonic_ns()))
        is_awaited = suspect.has_loop and suspect.ticks * TICK_S < self.timeout_s
        if spins and not is_awaited and not suspect.is_finished():
            interrupt(thread, for_good=suspect.interruptions >= INTERRUPTIONS)
            suspect.interruptions += 1
            suspect.used_s = 0.0

    def _stop_busy_threads(self) -> None:
        """Interrupts the threads that never sleep after the run, which include a driver's own."""
        busy = self._threads() if self._was_stuck else []
        spin_ticks = Counter[threading.Thread]()
        calm_ticks = 0
        while busy and calm_ticks < BLOCKED_TICKS:
            shares = _awake_shares()
            busy = [thread for thread in busy if shares.get(thread, 0) * TICK_S >= BUSY_S]
            spinning = _never_sleeping(shares).intersection(busy)
            calm_ticks = 0 if spinning else calm_ticks + 1
            spin_ticks.update(spinning)
            for thread in spinning:
                if spin_ticks[thread] >= OVERDUE_TICKS and not _is_importing(stack_of(thread)):
                    earlier_tries = spin_ticks[thread] - OVERDUE_TICKS
                    interrupt(thread, for_good=earlier_tries >= INTERRUPTIONS)


def _awake_shares() -> dict[threading.Thread, float]:
    """Waits for a tick. Returns the share of it in which each other thread was awake."""
    others = {*threading.enumerate()} - {threading.current_thread()}
    before = {thread: (time.monotonic(), awake_s(thread)) for thread in others}
    time.sleep(TICK_S)
    return {
        thread: max(0.0, awake_s(thread) - before_s) / (time.monotonic() - since)
        for thread, (since, before_s) in before.items()
    }


def _never_sleeping(shares: dict[threading.Thread, float]) -> set[threading.Thread]:
    """The threads that have waited only for Python's interpreter lock.

    Linux counts this wait as sleep. But such a thread leaves the process no idle time, and gets the
    lock about as much as any other thread.
    """
    if sum(shares.values()) < AWAKE_SHARE:
        return set()
    most = max(shares.values())
    return {thread for thread, share in shares.items() if share >= most / 2}


def _is_importing(stack: tuple[Frame, ...]) -> bool:
    """Whether a thread imports a module. That can take seconds, and must not be cut short."""
    return any(frame.file.startswith("<frozen importlib") for frame in stack)


def _unless_interrupted(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    if not isinstance(context.get("exception"), Interrupted):
        loop.default_exception_handler(context)


class _NewThreads:
    """Makes daemons of the threads that clients start, so that Python can always exit."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._watches = 0
        self._original = self._patched = threading.Thread.start

    def follow(self) -> None:
        """Patches ``Thread.start`` for a watch. Watches can overlap, and end in any order."""
        with self._lock:
            self._watches += 1
            if self._watches == 1:
                self._original = threading.Thread.start
                self._patched = _as_daemon(self._original)
                threading.Thread.start = self._patched  # type: ignore[method-assign]

    def release(self) -> None:
        """Restores ``Thread.start`` after the last watch, unless a library has patched it since."""
        with self._lock:
            self._watches -= 1
            if not self._watches and threading.Thread.start is self._patched:
                threading.Thread.start = self._original  # type: ignore[method-assign]


def _as_daemon(start: Callable[[threading.Thread], None]) -> Callable[..., None]:
    """Wraps ``Thread.start``, so that a client's new threads are daemons and share its watch."""

    @wraps(start)
    def start_as_daemon(thread: threading.Thread) -> None:
        owner = _owners.get(threading.current_thread())
        if owner is not None and thread.ident is None:
            _owners[thread] = owner
            thread.daemon = True
        start(thread)

    return start_as_daemon


_new_threads = _NewThreads()
