"""The step that ends the waits of file operations, and delivers held answers to a leader."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import Self

from harness.core.units import SECOND
from harness.nemesis.network.shapes import between
from harness.nemesis.walk.conditions import WAITING_S
from harness.nemesis.walk.links import ANSWER_NS, CLOSED, OPEN
from harness.nemesis.walk.steps.base import Place, Step
from harness.nemesis.walk.walker import Walker


class Release(Step, frozen=True, kw_only=True, tag="release"):
    """Lets all waiting file operations continue, after a pause of ``after_ms``.

    Attributes:
        tail: the leader first gets this number of writes, which it cannot pass on. It then hears
            its majority, but must not take a late answer for a confirmation of these writes.
    """

    after_ms: Place = 0
    tail: Place = 0

    def is_possible(self, walker: Walker) -> bool:
        return bool(walker.waiting or self._has_leader(walker))

    def _has_leader(self, walker: Walker) -> bool:
        is_present = walker.leader in walker.majority and walker.leader not in walker.stopped
        return bool(self.tail) and is_present and walker.gates.exist

    async def take(self, walker: Walker) -> None:
        await asyncio.sleep(self.after_ms / 1000)
        if not self._has_leader(walker):
            walker.expect(not self.tail, "there was no leader")
            await walker.release(walker.order)
            await asyncio.sleep(ANSWER_NS / SECOND)
            return
        leader, calls = [walker.leader], walker.conditions
        others = [node for node in walker.majority if node != walker.leader]
        walker.is_healed = walker.is_serving = calls.overwrites = False
        calls.set_quiet(is_quiet=True)
        await walker.gates.order(dict.fromkeys(between(leader, others), CLOSED))
        writes = calls.write(walker.leader, self.tail)
        walker.say(f"{walker.leader} got writes while it could receive, but not send.")
        await asyncio.sleep(ANSWER_NS / SECOND / 2)
        await walker.gates.order(dict.fromkeys(between(others, leader), OPEN))
        await walker.release(walker.order)
        if writes:
            await asyncio.wait(writes, timeout=WAITING_S)

    def subject(self, order: Sequence[str]) -> str:  # noqa: ARG002
        if self.tail:
            return "late answers to a leader with writes that it cannot pass on"
        return "the end of the waiting file operation"

    def simpler(self) -> Iterator[Self]:
        if self.tail:
            yield self.but(tail=0)
