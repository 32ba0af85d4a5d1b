"""The queue of future events and the simulated time.

The queue is ordered by time. Entries for the same time keep the order in which they were added. An
entry is either an event of the simulation or a timer of asyncio. The queue calls the function of an
event itself, and passes a timer to the event loop.

Events are about a hundred times as frequent as timers. To save time, they do not use asyncio's
handles, so they cannot be cancelled.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any

START_NS = 1_000 * 1_000_000_000
"""The first value of the monotonic clock, as on a host that has been up for a while."""


class Deadlock(Exception):
    """The simulation cannot continue, because all tasks wait and no event is left."""


class EventQueue:
    """The future events, and the simulated time ``now_ns``.

    The time jumps to the next event and never goes back.
    """

    def __init__(self) -> None:
        self.now_ns = START_NS
        self.salt = 0
        """Changes all random streams from the moment at which it is set."""
        self._events: list[tuple[int, int, Callable[..., None] | None, Any]] = []
        """(time, number, call, its arguments), or (time, number, None, a timer's handle)."""
        self._number = 0

    def at(self, when_ns: int, call: Callable[..., None], *arguments: Any) -> None:
        """Schedules a call for a time, or for now if that time has passed.

        The call cannot be cancelled. If it may become obsolete, the called function has to check
        this itself.
        """
        self._number += 1
        due_ns = when_ns if when_ns > self.now_ns else self.now_ns
        heappush(self._events, (due_ns, self._number, call, arguments))

    def add_timer(self, when_ns: int, handle: Any) -> None:
        """Adds a timer of asyncio for a time, or for now if that time has passed."""
        self._number += 1
        heappush(self._events, (max(when_ns, self.now_ns), self._number, None, handle))

    def advance(self, ready: deque[Any]) -> None:
        """Runs events until the event loop has something to do.

        Raises:
            Deadlock: the queue is empty.
        """
        events = self._events
        while not ready:
            if not events:
                raise Deadlock("deadlock: all tasks wait, and no event is left")
            when_ns, _, call, content = heappop(events)
            if call is not None:
                self.now_ns = when_ns
                call(*content)
            elif not content._cancelled:
                self.now_ns = when_ns
                content._scheduled = False
                ready.append(content)

    def clear(self) -> None:
        """Removes all events."""
        self._events.clear()
