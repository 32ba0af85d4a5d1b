"""The step in which two majorities are connected at the same time. Only stored walks have it."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from harness.core.cluster.network import GateOrder
from harness.nemesis.network.shapes import across
from harness.nemesis.walk.conditions import ASK_S, POLL_S
from harness.nemesis.walk.steps.base import Step
from harness.nemesis.walk.walker import Walker, listed


class Bridge(Step, frozen=True, kw_only=True, tag="bridge"):
    """Lets ``nodes`` of the majority also reach the outsiders, for ``length_ms``.

    Otherwise a shared node mostly wins the next election, before an outsider has learnt the term.
    Here it still follows its leader, so it has to answer the requests of both sides.
    """

    way: str
    length_ms: int

    def is_possible(self, walker: Walker) -> bool:
        return set() < {*walker.nodes_at(self.nodes)} < {*walker.majority} < {*walker.order}

    async def take(self, walker: Walker) -> None:
        bridges, calls, gates = walker.nodes_at(self.nodes), walker.conditions, walker.gates
        outsiders = [node for node in walker.order if node not in walker.majority]
        insiders = [node for node in walker.majority if node not in bridges]
        was_open = gates.opened
        async with walker.separating(walker.majority, self.way, bridges=bridges):
            await walker.wake([*bridges, *outsiders])
        links = {*gates.links} - across(insiders, outsiders)
        await gates.order(
            {link: GateOrder(True, 0, "kept" if link in was_open else "lost") for link in links}
        )
        await asyncio.sleep(self.length_ms / 1000)
        running = [node for node in walker.order if node not in walker.stopped]
        calls.read(running)
        await asyncio.sleep(POLL_S)
        walker.leader = await calls.leader(running, ASK_S[:1])
        cut = f"A partition separated {listed(insiders)} from {listed(outsiders)}"
        walker.say(f"{cut}, but both sides reached {listed(bridges)}.")

    def subject(self, order: Sequence[str]) -> str:
        return f"a partition in which both sides reach {self.names(order)}"
