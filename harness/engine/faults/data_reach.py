"""The check ``data-folders``: the faults of disks must reach the files that hold the data.

A data folder may hold only logs, or belong to a dashboard. No name shows that, but the use of the
files does. A server syncs its data or reads it again, and it only appends to a log.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from harness.core.aims import EACH, NEEDS_DISKS, names_in
from harness.core.capabilities.power import (
    LostFiles,
    OtherFile,
    SeesOtherFiles,
    TracksFiles,
    data_advice,
    tracker_of,
)
from harness.core.cluster import Cluster
from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE
from harness.core.cluster.node_logs import LOG_TIMES
from harness.core.cluster.services import Service, data_services
from harness.core.errors import HarnessError
from harness.core.faults import Effect
from harness.core.nemeses.names import parse_fault
from harness.core.nemesis_values import parse_values
from harness.core.operations import Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import capability_of
from harness.core.server_assertions import ASSERTIONS_FILE
from harness.core.units import SECOND
from harness.core.verdict import IDLE, REMARK, UNJUDGED, CheckResult, Verdict
from harness.engine.faults.injection import Injector

DATA_FOLDERS = "data-folders"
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


@dataclass(frozen=True, slots=True)
class Use:
    """How a service has used its files during the load.

    Attributes:
        disks: the reports of its tested disks.
        is_busy: whether their syncs kept pace with the clients' writes.
        outside: the largest file that it has changed outside of them.
        has_restarted: whether one of its servers had a reason to read its files.
    """

    service: Service
    disks: Sequence[LostFiles] = ()
    is_busy: bool = False
    outside: str = ""
    has_restarted: bool = False

    @property
    def is_reached(self) -> bool:
        """Whether its data is on the tested disks, as far as the run can tell."""
        if self.is_busy or any(disk.rereads for disk in self.disks):
            return True
        is_plausible = not self.has_restarted or any(disk.syncs for disk in self.disks)
        return bool(self.disks) and is_plausible and not self.outside


async def data_reach(injector: Injector, spec: RunSpec, load_ns: int) -> CheckResult | None:
    """The result after the recovery. None if nothing suggests that data is out of reach."""
    cluster, tracker = injector.cluster, tracker_of(injector.cluster)
    is_users = spec.server or spec.compose or spec.services or spec.is_embedded
    if tracker is None or not (is_users and injector.records):
        return None
    services = spec.services or [Service("", cluster.nodes)]
    tested = (one for one in services if one.name not in spec.trusted)
    # Only the second half of the load counts, because caches and settings are written early.
    since = time.time() - (injector.journal.now() - load_ns / 2) / SECOND
    uses = [await _use_of(service, injector, tracker, since) for service in tested]
    aims: set[str] = set()
    for name in (parse_fault(fault) for fault in spec.nemeses if fault not in spec.optional):
        nemesis = injector.nemeses.get(name.family)
        if nemesis and capability_of(nemesis, parse_values(name, nemesis)[0]) in NEEDS_DISKS:
            aims.update(names_in(name.aim) or [EACH])
    return judged(uses, aims, spec) if any(use.disks for use in uses) else None


def judged(uses: Sequence[Use], aims: Collection[str], spec: RunSpec) -> CheckResult | None:
    """The result, if the user has asked for faults of the disks at ``aims``.

    A doubt needs two of three signs: the service is known to hold data, it writes elsewhere, and no
    tested disk is busy.
    """
    holders = data_services(spec.services or [use.service for use in uses])
    is_idle = not any(use.is_busy for use in uses)
    missed = [use for use in uses if not use.is_reached]
    for use in missed:
        is_asked = not {EACH, use.service.name, *use.service.nodes}.isdisjoint(aims)
        if is_asked and sum((use.service in holders, bool(use.outside), is_idle)) >= 2:
            return _result(UNJUDGED, f"no fault of a disk reached the data: {_words(use, spec)}")
    for use in (*missed, *uses):
        if use.outside:
            return _result(REMARK, f"Not all files were tested: {_words(use, spec)}.")
    return None


def _result(figure: str, words: str) -> CheckResult:
    return CheckResult(
        DATA_FOLDERS,
        Verdict.VALID,
        words.removesuffix("."),
        figures={IDLE: True, figure: words},
        description="The servers keep their data in the folders that faults can reach.",
    )


def _words(use: Use, spec: RunSpec) -> str:
    name = use.service.name
    if use.outside:
        did = f"wrote to {use.outside}, which is in no data folder"
    elif use.disks:
        did = "never synced or read a file in the data folder"
    else:
        did = "had no data folder"
    otherwise = f", or pass --trusted {name}" if name else ""
    return f"{name or 'the servers'} {did}. {data_advice(is_compose=bool(spec.compose))}{otherwise}"


async def _use_of(service: Service, injector: Injector, tracker: TracksFiles, since: float) -> Use:
    cluster, journal = injector.cluster, injector.journal
    nodes = [node for node in service.nodes if node in cluster.nodes]
    disks = []
    for node in () if service.trusted else nodes:
        with suppress(HarnessError):  # A container may have no data folder.
            disks.append(await tracker.last_loss(node))
    done = (call for call in journal.operations if call.outcome is Outcome.OK)
    writes = sum(call.call.function.changes for call in done)
    if sum(disk.syncs for disk in disks) > SYNCS_PER_WRITE * writes:
        return Use(service, disks, is_busy=True)
    files = [file for node in nodes for file in await _other_files(cluster, node)]
    changed = (file for file in files if file.changed >= since and file.size >= LEAST_BYTES)
    _, outside = max(((file.size, file.path) for file in changed), default=(0, ""))
    down = (fault.nodes_with(Effect.DOWN) for fault in injector.records.values())
    return Use(service, disks, False, outside, any({*some} & {*nodes} for some in down))


async def _other_files(cluster: Cluster, node: str) -> Sequence[OtherFile]:
    if isinstance(cluster, SeesOtherFiles):
        return await cluster.other_files(node)
    return await asyncio.to_thread(lambda: [*_in_home(cluster.home(node))])


def _in_home(home: Path) -> Iterator[OtherFile]:
    """The files in a server's working folder, except its disk and those of the harness."""
    for entry in (entry for entry in home.glob("*") if entry.name not in OF_THE_HARNESS):
        with suppress(OSError):  # The server still runs.
            for path in filter(
                Path.is_file, () if entry.is_symlink() else (entry, *entry.rglob("*"))
            ):
                status = path.stat()
                yield OtherFile(str(path.relative_to(home)), status.st_size, status.st_mtime)
