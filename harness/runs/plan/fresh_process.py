"""A new process whose copy of the target can replace stuck clients.

:mod:`harness.engine.clients.fresh_clients` decides when it starts, and whether it takes over.

The new process imports the client's file again. Only two kinds of module and class variables keep
their values. The first kind is texts, such as a table's name. The second is numbers that the import
or ``set_up_cluster()`` has set, or that have replaced ``None``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.core.clients.client_watch import ClientWatch
from harness.core.cluster import Cluster
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.plan import Plan
from harness.core.protocols import NodeStatus
from harness.core.util.tasks import shielded
from harness.runs.plan.plugins import CLIENT_CLASSES
from harness.runs.plan.reimport import forget_imports
from harness.runtime.client_processes import ClientProcess, SetUp, not_started
from harness.runtime.unmanaged import Unmanaged
from harness.target.adapters.custom.target import CustomTarget, Progress

LATE_S = 2.0
"""How long after its own time limit the process may answer. Later, its event loop is blocked."""


def _has_copy(kind: type, plan: Plan) -> bool:
    """Whether another process can import a class, and reaches the same system with it.

    A script could start a run when it is imported. Without nodes, the system may be an object of
    the test.
    """
    is_importable = "." not in kind.__qualname__ and kind.__module__ != "__main__"
    return is_importable and plan.runtime != Unmanaged.name


class FreshProcess:
    """Has the methods of a target that call the system."""

    def __init__(self, target: CustomTarget, cluster: Cluster) -> None:
        self._target = target
        self._cluster = cluster
        self._process = ClientProcess(cluster)
        self.client = self._process.client

    async def start(self, plan: Plan, progress: Progress) -> None:
        """Starts the process. Raises HarnessError if it cannot have these clients."""
        for name in CLIENT_CLASSES.keys() & {plan.spec.client, plan.spec.workload}:
            if not _has_copy(CLIENT_CLASSES[name], plan):
                raise EnvironmentFailure("pass the name of the client's file instead of its class")
        try:
            await self._process.start(SetUp.of(self._cluster, plan, self._target.learned, progress))
        except OSError as error:
            raise EnvironmentFailure(not_started(error)) from None
        except RuntimeError as error:
            raise EnvironmentFailure(str(error).splitlines()[-1]) from None

    def take_over(self) -> None:
        """Replaces the methods of the target, which the engine and the faults already have."""
        target = self._target
        target.end_programs()
        vars(target)["await_ready"] = self.await_ready
        vars(target.operator_actions)["call"] = self._act
        if "statuses" in vars(target):
            vars(target)["statuses"] = self._statuses

    async def aclose(self) -> None:
        """Ends the process. Later runs must not inherit the state of the stuck clients."""
        methods = vars(self._target)
        if methods.get("await_ready") == self.await_ready:
            del methods["await_ready"]
            del vars(self._target.operator_actions)["call"]
            if "statuses" in methods:
                methods["statuses"] = self._target._statuses
            watch = ClientWatch.current()
            blockages = watch.blockages() if watch else ()
            forget_imports(frame.module for blockage in blockages for frame in blockage.stack)
        await shielded(self._process.end())

    async def await_ready(self, _cluster: Cluster, limit_s: float) -> None:
        """See :meth:`Target.await_ready`."""
        try:
            await asyncio.wait_for(self._process.request("await_ready", limit_s), limit_s + LATE_S)
        except TimeoutError:
            raise NodeFailure(f"the cluster is not ready after {limit_s:g} s: no answer") from None

    async def _statuses(self, _cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        with suppress(TimeoutError, EnvironmentFailure):
            asked = self._process.request("statuses", timeout_s)
            statuses: Mapping[str, NodeStatus] = await asyncio.wait_for(asked, timeout_s + LATE_S)
            return statuses
        return {}

    async def _act(self, _cluster: Cluster, at: str, action: str, node: str | None) -> Any:
        return await self._process.request("act", at, action, node)
