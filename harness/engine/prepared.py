"""A run that is ready to be executed."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from socket import socket
from typing import Protocol

from harness.core.cluster import Cluster, Runtime
from harness.core.operations import Operation
from harness.core.plan import Plan
from harness.core.protocols import (
    Client,
    HoldsResources,
    Nemesis,
    Target,
    Workload,
)
from harness.core.run import RunRecord
from harness.core.simulation import OwnsEventLoop
from harness.core.traits import WorkloadTraits
from harness.engine.clients.fresh_clients import StartClients
from harness.engine.clients.scripts import Scripted
from harness.engine.clients.worker import Pacing
from harness.engine.faults.injection import Injector
from harness.engine.liveness.repairs import KnownFailures

USUAL_STOP_S = 2.0


@dataclass(frozen=True, slots=True)
class Load:
    """The controls of a load that is about to begin. The clients end when ``stop`` is set."""

    injector: Injector
    pace: Pacing
    stop: asyncio.Event
    cluster: Cluster | None = None
    """The cluster itself. The injector may have only a view of it."""

    def end(self) -> None:
        """Stops the clients and the faults early."""
        self.stop.set()
        self.injector.stop()


@dataclass(frozen=True, slots=True)
class PreparedRun:
    """A plan with the runtime, target, workload and nemeses that it names.

    It can be run only once, because the workload keeps its state. ``on_load`` is called before the
    first call and the first fault.
    """

    plan: Plan
    runtime: Runtime
    target: Target
    workload: Workload
    nemeses: Mapping[str, Nemesis]
    on_load: Callable[[Load], None] | None = None
    rehearsed: Sequence[Sequence[Operation]] = ()
    """The rehearsal of an earlier run, which replaces that of this run."""
    stop_s: float = field(default=USUAL_STOP_S, kw_only=True)
    """How long a server may take to stop at the end, before it is killed."""
    checks_live: bool = field(default=True, kw_only=True)
    """Whether a check during the load can end the load at a violation."""
    live_orders: socket | None = field(default=None, kw_only=True)
    """Takes the orders for a process that makes the live checks of several runs."""
    when_ready: Callable[[], PreparedRun] | None = field(default=None, kw_only=True)
    """Returns the run that takes over the started servers. So seeds can share a set-up."""
    on_start: Callable[[float], None] | None = field(default=None, kw_only=True)
    """Gets the seconds that the servers took to start, as soon as they serve."""
    visits: Mapping[str, int] = field(default_factory=dict, kw_only=True)
    """How often the earlier runs of a suite have visited each fault point, by its name."""
    shared_counts: Path | None = field(default=None, kw_only=True)
    """The file in which the walks of a suite count together, while they take place."""
    known_failures: KnownFailures | None = field(default=None, kw_only=True)
    """The failed starts that the run repairs."""
    has_accepted: bool = field(default=False, kw_only=True)
    """Whether the user has accepted findings of the system, so that ids decide the exit code."""
    jobs: int = field(default=1, kw_only=True)
    """How many nodes search crash states side by side."""
    replays: RunRecord | None = field(default=None, kw_only=True)
    """A finding of such a search, which is repeated in the place of a new search."""

    @property
    def checkers(self) -> tuple[str, ...]:
        """The names of the checks. Plans of older versions do not have them."""
        return self.plan.checkers or self.workload.checkers

    @property
    def simulated(self) -> bool:
        """Whether the run is simulated.

        A simulated run uses only this process, and always has the same result.
        """
        return isinstance(self.runtime, OwnsEventLoop)

    @property
    def has_exact_script(self) -> bool:
        """Whether a simulation repeats a script, which already has each retry at its node."""
        return self.simulated and isinstance(self.workload, Scripted)

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client with which process ``process`` calls ``node``."""
        return self.target.client(cluster, node, process)

    def fresh_clients(self) -> StartClients | None:
        """What starts clients in a new process. None if clients have no driver to get stuck."""
        return None

    def as_started(self) -> PreparedRun:
        """This run, planned again if the start of its services has shown more about them."""
        return self

    def rehearsal(self, cluster: Cluster) -> SingleClient | None:  # noqa: ARG002
        """What tries the user's own rules before and after the load, if there are any."""
        return None

    @asynccontextmanager
    async def connected(self, cluster: Cluster) -> AsyncIterator[None]:
        """Connects the clients for a load that runs in the block."""
        # Faults can give a script very many clients. A race does not repeat during handshakes.
        is_race = WorkloadTraits.of(self.workload).application and not self.plan.schedule
        if isinstance(self.target, HoldsResources) and (self.plan.script is None or is_race):
            await self.target.connect_clients(cluster, self.plan.clients)
        yield


class SingleClient(Protocol):
    """Makes calls that are not in the history. Both methods return the calls of each key."""

    async def run(self) -> Sequence[Sequence[Operation]]:
        """Is called before the load."""

    async def repeat(self, load: Sequence[Operation]) -> Sequence[Sequence[Operation]]:
        """Is called after all other calls."""
