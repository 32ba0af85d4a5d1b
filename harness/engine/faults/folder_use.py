"""Records which files the servers have used, for the check ``data-folders``."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from harness.core.aims import EACH, NEEDS_DISKS, names_in
from harness.core.capabilities.power import (
    LostFiles,
    OtherFile,
    SeesOtherFiles,
    TracksFiles,
    tracker_of,
)
from harness.core.cluster import Cluster
from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE
from harness.core.cluster.node_logs import LOG_TIMES
from harness.core.cluster.services import Service
from harness.core.errors import HarnessError
from harness.core.faults import Effect
from harness.core.nemeses.names import parse_fault
from harness.core.nemesis_values import parse_values
from harness.core.operations import Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import capability_of
from harness.core.server_assertions import ASSERTIONS_FILE
from harness.core.service_events import FoldersUsed, FolderUse
from harness.core.units import SECOND
from harness.engine.faults.injection import Injector

SYNCS_PER_WRITE = 0.1
"""Disks with this many syncs for each acknowledged write hold the clients' data."""
OF_THE_HARNESS = (
    "data",
    "log.txt",
    "client-log.txt",
    "trace.jsonl",
    "clock.json",
    ASSERTIONS_FILE,
    LOG_TIMES,
    READINGS,
    REMOTE_TRACE,
)
LEAST_BYTES = 64
"""A smaller file, such as one with a process id, cannot hold the data of a load."""


async def folders_used(injector: Injector, spec: RunSpec, load_ns: int) -> FoldersUsed | None:
    """Returns how each tested service has used its data folders.

    The result is None unless the run had faults, and the user's own servers have tested disks.
    ``load_ns`` is the duration of the load.
    """
    tracker = tracker_of(injector.cluster)
    has_own_servers = spec.server or spec.compose or spec.services or spec.is_embedded
    if tracker is None or not (has_own_servers and injector.records):
        return None
    services = spec.services or [Service("", injector.cluster.nodes)]
    tested = (candidate for candidate in services if candidate.name not in spec.trusted)
    # Only the second half of the load counts, because caches and settings are written early.
    since = time.time() - (injector.journal.now() - load_ns / 2) / SECOND
    uses = [await _use_of(service, injector, tracker, since) for service in tested]
    if not any(use.has_disks for use in uses):
        return None
    return FoldersUsed(tuple(uses), _aims_at_disks(injector, spec))


def _aims_at_disks(injector: Injector, spec: RunSpec) -> tuple[str, ...]:
    """The aims of the faults of disks that the user has asked for."""
    aims: set[str] = set()
    for fault in spec.nemeses:
        if fault in spec.optional:
            continue
        name = parse_fault(fault)
        nemesis = injector.nemeses.get(name.family)
        if not nemesis:
            continue
        variant = parse_values(name, nemesis)[0]
        if capability_of(nemesis, variant) in NEEDS_DISKS:
            aims.update(names_in(name.aim) or [EACH])
    return tuple(sorted(aims))


async def _use_of(
    service: Service, injector: Injector, tracker: TracksFiles, since: float
) -> FolderUse:
    """Measures the disks of a service. If they have few syncs, looks for data outside them.

    ``since`` is the Unix time from which a change of such a file counts.
    """
    nodes = [node for node in service.nodes if node in injector.cluster.nodes]
    disks = [] if service.trusted else await _disks_of(nodes, tracker)
    syncs = sum(disk.syncs for disk in disks)
    done = (
        operation for operation in injector.journal.operations if operation.outcome is Outcome.OK
    )
    writes = sum(operation.call.function.changes for operation in done)
    is_busy = syncs > SYNCS_PER_WRITE * writes
    down = {node for fault in injector.records.values() for node in fault.nodes_with(Effect.DOWN)}
    return FolderUse(
        service=service,
        has_disks=bool(disks),
        syncs=syncs,
        rereads=sum(disk.rereads for disk in disks),
        is_busy=is_busy,
        outside="" if is_busy else await _largest_other_file(injector.cluster, nodes, since),
        has_restarted=not down.isdisjoint(nodes),
    )


async def _disks_of(nodes: Sequence[str], tracker: TracksFiles) -> list[LostFiles]:
    disks = []
    for node in nodes:
        with suppress(HarnessError):  # A container may have no data folder.
            disks.append(await tracker.last_loss(node))
    return disks


async def _largest_other_file(cluster: Cluster, nodes: Sequence[str], since: float) -> str:
    """The path of the largest file outside the disks that has changed. Empty if there is none."""
    files = [file for node in nodes for file in await _other_files(cluster, node)]
    changed = (file for file in files if file.changed >= since and file.size >= LEAST_BYTES)
    _, path = max(((file.size, file.path) for file in changed), default=(0, ""))
    return path


async def _other_files(cluster: Cluster, node: str) -> Sequence[OtherFile]:
    if isinstance(cluster, SeesOtherFiles):
        return await cluster.other_files(node)
    return await asyncio.to_thread(lambda: [*_in_home(cluster.home(node))])


def _in_home(home: Path) -> Iterator[OtherFile]:
    """The files in a server's working folder, except its disk and those of the harness."""
    for entry in home.glob("*"):
        if entry.name in OF_THE_HARNESS or entry.is_symlink():
            continue
        with suppress(OSError):  # The server still runs.
            for path in filter(Path.is_file, (entry, *entry.rglob("*"))):
                status = path.stat()
                yield OtherFile(str(path.relative_to(home)), status.st_size, status.st_mtime)
