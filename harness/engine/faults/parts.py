"""Lets a fault inject other faults, each with a record of its own."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from dataclasses import dataclass, field
from typing import Any

from harness.core.faults import PART_OF, FaultRecord
from harness.core.protocols import Fault
from harness.core.values import Value
from harness.core.walks import STEP, Scene

Inject = Callable[[str, Fault, Mapping[str, Value], float], AbstractAsyncContextManager[object]]
"""Keeps a fault in force during a block. It takes the arguments of ``begin``, after an id."""
WriteAfresh = Callable[[Sequence[str]], Coroutine[Any, Any, str]]


async def no_fresh_clients(_nodes: Sequence[str]) -> str:
    """For runs in which the system is the only suspect."""
    return ""


@dataclass(slots=True)
class InjectedParts:
    """Implements :class:`~harness.core.protocols.Parts`. ``stack`` undoes what is left."""

    whole: str
    inject: Inject
    records: Mapping[str, FaultRecord]
    stack: AsyncExitStack
    recovery_s: float
    is_stopped: Callable[[], bool]
    end_load: Callable[[], None]
    note: Callable[[str], None]
    show_step: Callable[[Scene], None]
    write_afresh: WriteAfresh
    _in_force: dict[str, AsyncExitStack] = field(default_factory=dict)
    _begun: Counter[Value] = field(default_factory=Counter)
    """The number of parts in each step."""

    async def begin(self, fault: Fault, data: Mapping[str, Value], limit_s: float) -> FaultRecord:
        """Begins a part. Its id is ``whole.step``, or ``whole.step.2`` for the second of a step."""
        step = data.get(STEP, self._begun.total() + 1)
        self._begun[step] += 1
        part = f"{self.whole}.{step}"
        if self._begun[step] > 1:
            part += f".{self._begun[step]}"
        own = self._in_force[part] = await self.stack.enter_async_context(AsyncExitStack())
        await own.enter_async_context(
            self.inject(part, fault, {**data, PART_OF: self.whole}, limit_s)
        )
        return self.records[part]

    async def end(self, part: str) -> FaultRecord:
        await self._in_force.pop(part).aclose()
        return self.records[part]
