"""Decides how many processes run the clients.

For a SQL server, the harness starts up to four processes automatically if ``--rate`` is 0 or above
1,000. It does not do so with plug-ins or application workloads. The workloads ``lock`` and
``lease`` need all clients in one process.
"""

from __future__ import annotations

from harness.core.errors import UsageError
from harness.core.plan import VM, RunSpec
from harness.core.protocols import Workload
from harness.core.util.processors import cores
from harness.runs.plan.plugins import CLIENT_CLASSES
from harness.runs.plan.system import ClientKind, System
from harness.target.adapters.custom.target import CustomTarget

RATE_OF_ONE = 1000
"""One process makes this number of SQL transactions per second with ease."""

MOST = 4
"""The most processes by default. With more, the process that records their calls is the limit."""


def process_count(spec: RunSpec, system: System, workload: Workload) -> int:
    """The number of processes. 1 means that the clients run in the harness's own process.

    By default, the user's code stays in one process, because its objects may share data.

    Raises:
        UsageError: ``--client-processes`` asks for several, but these clients need one.
    """
    if spec.is_embedded or system.client is ClientKind.PROGRAM:
        return 1  # The target starts their processes.
    if spec.client_processes > 1 and (reason := _needs_one(spec, system, workload)):
        raise UsageError(f"--client-processes does not work here, because {reason}. Remove it.")
    if spec.client_processes:
        return min(spec.client_processes, spec.concurrency)
    has_server = bool(system.urls) and all(it.dialect.port for it in system.urls)
    has_own_code = spec.plugins or system.application
    is_low_rate = 0 < spec.rate <= RATE_OF_ONE  # The rate 0 means no limit.
    if not has_server or has_own_code or spec.runtime == VM or is_low_rate:
        return 1
    # The other half of the cores is for the database, the engine and the live check.
    return max(1, min(cores() // 2, spec.concurrency // 2, MOST))


def _needs_one(spec: RunSpec, system: System, workload: Workload) -> str:
    """Why the clients cannot run in other processes, or an empty text."""
    if system.client is ClientKind.MAELSTROM:
        return "each program is a process already"
    if not isinstance(system.target, CustomTarget):
        return f"target {system.target.name} has no client class"
    if CLIENT_CLASSES.keys() & {spec.client, spec.workload}:
        return "other processes need the name of the client's file instead of its class"
    if "release" in workload.functions:
        return "the clients share the tokens of their locks"
    return ""
