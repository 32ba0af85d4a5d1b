"""Lets other threads change a file before a sync of it returns, as on a real disk.

The kernel locks a file until FUSE has answered its sync, so no write could end during a sync. A
server that takes such writes for synced would pass. So some syncs are *late*: the disk answers, and
ptrace(2) stops the calling thread on its way back, where it has no lock. The scheduler may stop a
thread at the same place, so this cannot harm a correct server.

A sync is never late if its thread has another tracer, or if ptrace is forbidden.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from harness.agent import ptrace
from harness.agent.disk.inode import Inode
from harness.agent.disk.set_up import status_of
from harness.agent.disk.states import pattern_of
from harness.agent.helper import Timers

LATE_NS = 20_000_000
"""How long a late sync takes to return."""
GAP_NS = 400_000_000
"""The least time between two late syncs, so that they take at most 5 % of a server's time."""
AIM_NS = 300_000_000
"""How long a power loss waits for a change during a sync."""
ANSWER_NS = 30_000_000
"""How long a power loss then waits for the acknowledgement of this change."""
_POLL_NS = 1_000_000
_IO_URING_WORKER = "iou-wrk-"
"""The kernel's name for threads that report a sync without returning from a system call."""


@dataclass
class LateSync:
    """A sync whose thread is stopped. ``is_ending`` means that changes no longer count."""

    thread: int
    inode: Inode
    is_ending: bool = False


class Overlaps:
    """Chooses the late syncs of one disk."""

    def __init__(self, timers: Timers) -> None:
        self._timers = timers
        self._late: LateSync | None = None
        self._next_ns = 0
        self._thread = 0
        self._is_shared = False
        """Whether several threads have used the disk since the last late sync."""
        self._pattern: str | None = None
        """The kind of file that the server has last changed during a sync."""
        self._changed_ns = 0
        self._aim_until_ns = 0

    def changed(self, inode: Inode, thread: int) -> bool:
        """Notes the change of a file or folder. Returns whether a power loss has waited for it."""
        self._note(thread)
        now_ns = self._changed_ns = time.monotonic_ns()
        late = self._late
        if late is None or late.is_ending or late.inode is not inode:
            return False
        self._pattern = pattern_of(inode.path)
        if now_ns >= self._aim_until_ns:
            return False
        late.is_ending = True
        self._timers.add(now_ns + LATE_NS, partial(self._release, late))
        self._aim_until_ns = now_ns + LATE_NS + ANSWER_NS
        return True

    def synced(self, inode: Inode, thread: int) -> None:
        """May make the sync of a whole file or folder late. Call it just before the answer."""
        self._note(thread)
        now_ns = time.monotonic_ns()
        if now_ns < self._aim_until_ns:
            is_chosen = pattern_of(inode.path) == self._pattern
        else:
            is_chosen = self._is_shared and now_ns >= self._next_ns
        if self._late or not is_chosen:
            return
        self._is_shared = False
        self._next_ns = now_ns + GAP_NS
        if _stop_at_return(thread):
            self._late = LateSync(thread, inode)
            until_ns = max(now_ns + LATE_NS, self._aim_until_ns)
            self._timers.add(until_ns, partial(self._release, self._late))

    def aim(self) -> None:
        """Makes the next sync last until a change, if the server is likely to make one."""
        now_ns = time.monotonic_ns()
        if self._pattern is not None and now_ns < self._changed_ns + AIM_NS:
            self._aim_until_ns = now_ns + AIM_NS

    def is_aiming(self) -> bool:
        """Whether a power loss should still wait."""
        return time.monotonic_ns() < self._aim_until_ns

    def _note(self, thread: int) -> None:
        self._is_shared |= self._thread not in (0, thread)
        self._thread = thread

    def _release(self, late: LateSync) -> None:
        if late is not self._late:
            return
        late.is_ending = True
        if _let_go(late.thread):
            self._late = None
        else:
            self._timers.add(time.monotonic_ns() + _POLL_NS, partial(self._release, late))


def _stop_at_return(thread: int) -> bool:
    """Stops a thread that waits for the disk at the end of its call. Returns whether it can."""
    if status_of(thread).get("Name", "").strip().startswith(_IO_URING_WORKER):
        return False
    try:
        ptrace.seize(thread)
    except OSError:
        return False
    with suppress(ProcessLookupError):
        ptrace.request(ptrace.INTERRUPT, thread)
    return True


def _let_go(thread: int) -> bool:
    """Ends the tracing of a thread. Returns False if it has neither stopped nor ended yet."""
    with suppress(ProcessLookupError):
        ptrace.request(ptrace.DETACH, thread)
        return True
    try:  # The parent of a killed server learns of its end only after this call.
        waited, status = os.waitpid(thread, ptrace.ALL_THREADS | os.WNOHANG)
    except ChildProcessError:
        return True
    return bool(waited) and not os.WIFSTOPPED(status)
