"""Ends a run that takes too much memory. :mod:`harness.agent.memory` has the rule."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection
from contextlib import suppress

from harness.agent.memory import Budget, OverBudget, guard
from harness.core.errors import EnvironmentFailure
from harness.runtime.transport import Agent, RequestFailed


async def guard_nodes(agent: Agent) -> None:
    """Lets the agent watch its nodes, because it can stop them while the harness is busy.

    The agent also measures the memory, because Docker's machine may not be the harness's.

    Raises:
        EnvironmentFailure: the agent has stopped the servers, and has ended.
    """
    try:
        await agent.request("guard_memory", math.inf)
    except RequestFailed as error:
        if error.code == OverBudget.code:
            raise EnvironmentFailure(error.reason) from None
    except (EnvironmentFailure, OSError):
        pass  # The next request reports a lost agent.


async def guard_processes(find: Callable[[], Collection[int]], kill: Callable[[], None]) -> None:
    """Watches processes that the harness has started itself.

    Raises:
        EnvironmentFailure: they used too much, and were killed.
    """
    try:
        with suppress(OSError):  # Other systems than Linux have no budget.
            await guard(Budget.of_this_machine(), find)
    except OverBudget as error:
        kill()
        raise EnvironmentFailure(str(error)) from None
