"""Repeats an application's eventual rules after the last fault, until they hold for each key.

To catch jobs that run twice, rules that hold are evaluated again after 5 s, or a sixth of
``--recovery-timeout``. A rule that fails leaves the run undecided if its values, apart from
timestamps, still changed in the last third of the wait.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from itertools import cycle

from harness.core.clients.eventual import LAST
from harness.core.operations import Call, Completion, Outcome
from harness.core.util.tasks import task_group
from harness.engine.final_reads.catch_up import LONGEST_PAUSE_S, SHORTEST_PAUSE_S

QUIET = 1 / 6
"""The share of the time limit after which the rules are confirmed. Until then, a job that is
delivered again may break a rule that has held."""


class EventualRules:
    """Unlike other late reads, progress does not extend the limit, and all are made twice."""

    def __init__(
        self,
        rules: Iterable[Call],
        nodes: Sequence[str],
        ask: Callable[[str, Call], Awaitable[Completion]],
        limit_s: float,
    ) -> None:
        self._ask = ask
        self._limit_s = limit_s
        self._node = dict(zip(rules, cycle(nodes)))
        """The node at which each rule is evaluated next."""
        self._next = dict(zip(nodes, [*nodes[1:], nodes[0]], strict=True))
        """The successor of each node, in a ring."""
        self._now = asyncio.get_running_loop().time
        self._began = self._now()

    async def hold(self, longest_quiet_s: float) -> bool:
        """Whether all rules held, and held again at another node after a quiet time."""
        if not await self._settle():
            return False
        quiet_s = min(longest_quiet_s, QUIET * self._limit_s)
        await asyncio.sleep(max(quiet_s / 5, self._began + quiet_s - self._now()))
        self._node = {rule: self._next[node] for rule, node in self._node.items()}
        return await self._settle()

    async def _settle(self) -> bool:
        """Evaluates the rules until all hold, or the time is over. Returns whether all hold.

        The remaining rules then get a last evaluation, which moves on while a node does not answer.
        """
        left = dict.fromkeys(self._node)
        until = self._began + self._limit_s
        while left and (began := self._now()) < until:
            await self._round(left, None)
            pause_s = min(SHORTEST_PAUSE_S + began - self._began, LONGEST_PAUSE_S)
            # The rules must not take the processor from the workers that they wait for.
            pause_s = min(max(pause_s, self._now() - began), QUIET * self._limit_s)
            await asyncio.sleep(min(pause_s, until - self._now()) if left else 0)
        for _ in self._next:
            asked_at = dict(self._node)
            await self._round(left, LAST)
            if asked_at == self._node:
                break
        return not left

    async def _round(self, left: dict[Call, None], value: str | None) -> None:
        """Evaluates each rule in ``left`` once, and removes the rules that hold.

        A rule without an answer moves to the next node. A node that has wasted too much time is not
        asked again in this round.
        """

        async def at(node: str, rules: list[Call]) -> None:
            wasted_s = 0.0
            for rule in rules:
                began = self._now()
                is_silent = wasted_s > QUIET * self._limit_s
                done = None if is_silent else await self._ask(node, replace(rule, value=value))
                if done is None or done.outcome is not Outcome.OK:
                    wasted_s += self._now() - began
                    self._node[rule] = self._next[node]
                elif done.value is True:
                    del left[rule]

        async with task_group() as group:
            for node in self._next:
                group.create_task(at(node, [rule for rule in left if self._node[rule] == node]))
