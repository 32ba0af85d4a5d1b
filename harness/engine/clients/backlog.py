"""Slows the clients down while an application's background work falls behind.

An eventual rule is undecided while the system makes progress, so a backlog would hide all harm.
The rules themselves show a backlog: they hold for none of the recent keys. These evaluations are
not in the history, and decide no verdict.

With ``--rate 0``, clients never slow down.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle

from harness.core.application import Application
from harness.core.clients.eventual import WithCalls, calls_by_key
from harness.core.operations import FIRST_FINAL, Call, Outcome
from harness.core.protocols import Client
from harness.core.units import SECOND
from harness.core.values import Value
from harness.engine.clients.worker import Pace, perform
from harness.engine.journal import Journal

PERIOD_S = 1.0
LAG_NS = 3 * SECOND // 2
"""The time that a key gets after its last change."""
KEYS = 4
"""How many keys are tried, because a fault may have harmed some."""
SLOWER, FASTER, LOWEST_RATE = 0.5, 1.25, 3.0
RECENT_CALLS = 5000
KEY_PERIODS = 3
"""Slow clients leave their keys after this time, so that later calls repair no harm."""


@dataclass(frozen=True, slots=True)
class BacklogWatch:
    """``client`` makes the client of a node and a process."""

    app: Application
    journal: Journal
    client: Callable[[str, int], Client]
    timeout_s: float

    async def run(self, pace: Pace, nodes: Sequence[str], leave_keys: Callable[[], None]) -> None:
        """Sets the pace until it is cancelled."""
        has_noted = False
        for period, node in enumerate(cycle(nodes)):
            if (task := asyncio.current_task()) and task.cancelling():
                return  # A driver has swallowed the cancellation.
            await asyncio.sleep(PERIOD_S)
            share = pace.share * await self._factor(node)
            pace.share = min(1.0, max(LOWEST_RATE / pace.rate, share))
            if pace.share < 1 and not period % KEY_PERIODS:
                leave_keys()
            if pace.share < 1 and not has_noted:
                self.journal.note("Clients call less often while the background work is behind.")
                has_noted = True

    def _recent_keys(self) -> list[Value]:
        changed_ns = {
            made.call.key: made.end or 0
            for made in self.journal.operations[-RECENT_CALLS:]
            if made.outcome is Outcome.OK and self.app.methods[made.call.f] in self.app.operations
        }
        return [key for key in changed_ns if changed_ns[key] < self.journal.now() - LAG_NS][-KEYS:]

    async def _factor(self, node: str) -> float:
        keys = self._recent_keys()
        own = (made for made in self.journal.operations[-RECENT_CALLS:] if made.call.key in keys)
        if not (calls := calls_by_key(self.app, own)):
            return 1
        client = WithCalls(self.client(node, FIRST_FINAL), calls)
        try:
            for key in calls:
                for call in (Call(rule.f, key) for rule in self.app.rules):
                    done = await perform(Journal(), client, FIRST_FINAL, node, call, self.timeout_s)
                    if done.outcome is not Outcome.OK:
                        return 1
                    if done.value is not True:
                        break
                else:
                    return FASTER
        finally:
            await client.close()
        return SLOWER
