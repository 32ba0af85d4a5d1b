"""Keeps the clients from filling the queue of a slow server.

A server continues with a call whose client has given up. If that client sent another one at once,
the queue would grow until every call timed out, and a correct server would seem to have stopped.
So the system gets only as many calls of a kind as it can answer in half of a client's time limit.

Its speed is known only from its answers. So a system that stops still gets calls, and is reported.
"""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from statistics import median_high
from typing import NamedTuple

from harness.analysis.service import name_of
from harness.core.operations import Call, Completion, Outcome, is_answer

SLOW_S = 0.05
"""A system that needs less time for a call gets any number of calls."""
SAMPLES = 5
SHORTEST_LIMIT_S = 0.9
"""A call that fails sooner was refused, and not given up by its driver."""
POLL_S = 0.05


class _Sent(NamedTuple):
    node: str
    at_s: float


@dataclass(slots=True)
class _Queue:
    """The calls of one kind. Nodes may pass them on to one leader. Times are in seconds.

    Attributes:
        patience_s: how long clients wait for an answer. A driver may have a shorter limit than the
            harness.
        open: the calls whose clients still wait, the oldest first.
        service_s: the usual time between two answers while calls are waiting.
    """

    patience_s: float
    open: list[_Sent] = field(default_factory=list)
    service_s: float = 0.0
    _samples: deque[float] = field(default_factory=lambda: deque(maxlen=SAMPLES))
    _answered_s: float = -math.inf
    _overtaken_s: float = -math.inf
    """When the last call that has succeeded was sent."""
    _busy_until_s: float = -math.inf
    """When the system will have finished the calls whose clients have given up."""

    def is_full(self, node: str, now_s: float) -> bool:
        """Whether a further call at a node may wait too long."""
        if self.service_s < SLOW_S:
            return False
        # Other nodes may be cut off. Their calls then are overtaken, or nothing moves at all.
        moved_s = max([self._answered_s, *(sent.at_s for sent in self.open[-1:])])
        since_s = self._overtaken_s if now_s - moved_s < 2 * self.service_s else math.inf
        waiting = sum(sent.node == node or sent.at_s >= since_s for sent in self.open)
        given_up = math.ceil(max(0.0, self._busy_until_s - now_s) / self.service_s)
        return waiting + given_up >= max(1, self.patience_s / 2 // self.service_s)

    def ended(self, done: Completion, since_s: float, now_s: float) -> None:
        """Learns from a call that was sent at ``since_s``."""
        took_s, was_behind_another = now_s - since_s, since_s < self._answered_s
        if done.outcome is Outcome.OK:
            # A fault can delay a single call, so that is no sign of a slower system.
            alone_s = min(took_s, self.service_s) if self._samples else took_s
            self._samples.append(now_s - self._answered_s if was_behind_another else alone_s)
            self.service_s = median_high(self._samples)
            self._answered_s = self._busy_until_s = now_s
            self._overtaken_s = since_s
        elif not is_answer(done.outcome, done.error) and took_s > self.service_s >= SLOW_S:
            self._busy_until_s = max(self._busy_until_s, now_s) + self.service_s
            is_moving = was_behind_another and now_s - self._answered_s < 2 * self.service_s
            if is_moving and took_s >= SHORTEST_LIMIT_S:
                self.patience_s = min(self.patience_s, took_s)


@dataclass(slots=True)
class Queues:
    """The queues of a run. ``note`` gets a sentence when a client must wait for the first time."""

    timeout_s: float
    note: Callable[[str], None]
    _queues: dict[str, _Queue] = field(default_factory=dict)
    _has_noted: bool = False

    def is_full(self, node: str, call: Call) -> bool:
        """Whether a call must not be sent now."""
        return self._of(call).is_full(node, _now_s())

    async def await_room(
        self, node: str, call: Call, gives_up: Callable[[], bool] = lambda: False
    ) -> bool:
        """Waits until a call may be sent. False if the caller gives up first."""
        while self.is_full(node, call):
            if gives_up():
                return False
            if not self._has_noted:
                self._has_noted = True
                self.note(
                    f"The system needs {self._of(call).service_s:.2f} s for each {name_of(call)}, "
                    "so fewer clients than --concurrency call at once. More would exceed "
                    "--operation-timeout."
                )
            await asyncio.sleep(POLL_S)
        return True

    async def counted(self, node: str, call: Call, making: Awaitable[Completion]) -> Completion:
        """Awaits the work that makes a call, and counts the call meanwhile."""
        queue, sent = self._of(call), _Sent(node, _now_s())
        queue.open.append(sent)
        try:
            done = await making
        finally:
            queue.open.remove(sent)
        queue.ended(done, sent.at_s, _now_s())
        return done

    def _of(self, call: Call) -> _Queue:
        if call.function.session or call.function.local:  # Such calls may wait on purpose.
            return _Queue(self.timeout_s)
        if (name := name_of(call)) not in self._queues:
            self._queues[name] = _Queue(self.timeout_s)
        return self._queues[name]


def _now_s() -> float:
    return asyncio.get_running_loop().time()
