"""Executes the phases of a run.

However the run ends, its faults are undone first, and then the cluster is removed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.core.cluster import Cluster
from harness.core.errors import EnvironmentFailure
from harness.core.events import Subscriber
from harness.core.faults import FaultRecord
from harness.core.operations import Operation
from harness.core.protocols import (
    ExternalContainers,
    Target,
)
from harness.core.util.tasks import shielded
from harness.engine.assertions.collector import Assertions
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.journal import Journal
from harness.engine.liveness.process_watch import timing_logs
from harness.engine.load import Watch
from harness.engine.phases import Phases
from harness.engine.prepared import USUAL_STOP_S, PreparedRun
from harness.engine.set_up import SetUp, fresh_clients, provisioned, set_up, watching_clients

LOCAL_LOGS = ("netns", "docker", "maelstrom")
"""The runtimes whose servers write to files on this machine. Other logs arrive too late."""


@dataclass(slots=True)
class Recording:
    """What the caller of a run needs to know besides its events.

    :func:`run_phases` sets ``origin_ns``, ``duration_ns``, ``rehearsal`` and ``unused_disks``.

    Attributes:
        origin_ns: the start of the load on the monotonic clock, or None if there was no load.
        duration_ns: the time from the start of the load to the start of the tear-down.
        searched_ns: the duration of a search, of whose timelines the run has only one.
        error: the exception that ended the run early.
        interrupted: whether the user ended the run.
        rehearsal: the calls of the :class:`SingleClient`.
        unused_disks: whether no tested service has written to its data folder.
    """

    origin_ns: int | None = None
    duration_ns: int = 0
    searched_ns: int = field(default=0, kw_only=True)
    error: BaseException | None = None
    interrupted: bool = False
    rehearsal: Sequence[Sequence[Operation]] = ()
    unused_disks: bool = field(default=False, kw_only=True)


async def run_phases(
    run: PreparedRun,
    folder: Path,
    run_id: str,
    subscribers: tuple[Subscriber, ...] = (),
    recording: Recording | None = None,
    watch: Watch | None = None,
) -> Recording:
    """Executes a run and removes the cluster. The home of each node stays in ``folder/<node>``.

    ``watch`` can end the load early. The calls in progress are then completed, faults are undone,
    and recovery and final reads follow as usual. There are no final reads if a fault could not be
    undone, or if no real server starts again.

    ``recording`` is filled in during the run, so that a caller who cancels the run has partial
    results.

    Raises:
        EnvironmentFailure: the cluster could not be built, or did not begin to serve.
        asyncio.CancelledError: the run was cancelled. All faults are undone, and the cluster is
            removed.
    """
    recording = recording if recording is not None else Recording()
    journal = Journal(*subscribers)
    faults: dict[str, FaultRecord] = {}
    journal.phase("set-up")
    async with _started(run, folder, run_id, journal, recording) as (ready, fresh):
        phases = Phases(ready, fresh, faults)
        try:
            async with phases.watching():
                recording.origin_ns = journal.origin_ns
                await phases.load(watch)
                recovery = await phases.recover()
                if await phases.can_be_read(recovery):
                    await phases.read(recovery)
                    await phases.probe(recovery)
                    if ready.single_client:
                        wrong = await ready.single_client.repeat(journal.operations)
                        recording.rehearsal = [*recording.rehearsal, *wrong]
                    await phases.measure_folders(recovery)
                await phases.look_at_servers()
        finally:
            if recording.origin_ns is not None:
                recording.duration_ns = journal.now()
                recording.unused_disks = phases.unused_disks
                journal.phase("tear-down")
                await stop_servers(fresh.cluster, run.target, run.stop_s)
        phases.require_no_shortage()
    return recording


@asynccontextmanager
async def _started(
    run: PreparedRun,
    folder: Path,
    run_id: str,
    journal: Journal,
    recording: Recording,
) -> AsyncIterator[tuple[SetUp, FreshClients]]:
    """Keeps a cluster that serves, and its clients, during the block."""
    has_local_logs = run.plan.runtime in LOCAL_LOGS
    assertions = Assertions()
    try:
        async with (
            watching_clients(run, journal),
            provisioned(run, folder, run_id, journal) as cluster,
            AsyncExitStack() as held,
        ):
            if has_local_logs and not isinstance(run.target, ExternalContainers):
                homes = [*map(cluster.home, cluster.nodes)]
                journal.subscribe(held.enter_context(timing_logs(homes)))
            if has_local_logs:
                held.enter_context(assertions.collecting(cluster))
            ready = await set_up(run, cluster, journal)
            recording.rehearsal = ready.rehearsal
            await held.enter_async_context(ready.run.connected(cluster))
            async with aclosing(fresh_clients(ready.run, cluster, journal)) as fresh:
                yield ready, fresh
    finally:  # The logs of containers are complete only now.
        seen = assertions.seen(recording.origin_ns)
        if not seen.is_empty:
            journal.publish(seen)


async def stop_servers(cluster: Cluster, target: Target, limit_s: float = USUAL_STOP_S) -> None:
    """Stops the harness's own servers with SIGTERM, so that their logs and traces are complete."""

    async def stop(node: str) -> None:
        with suppress(EnvironmentFailure, OSError, TimeoutError):
            await cluster.processes.resume(node)
            await cluster.processes.stop(node, limit_s)

    async def stop_all() -> None:
        await asyncio.gather(*map(stop, cluster.nodes))

    if not isinstance(target, ExternalContainers):
        await shielded(stop_all())
