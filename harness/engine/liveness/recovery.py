"""Waits until the cluster serves again after the faults, and records why it does not."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from harness.analysis.exits import Exited
from harness.analysis.restarts import STARTS, bring_back
from harness.core.cluster import Cluster, HasDisks, Supervised
from harness.core.cluster.services import possible_jobs
from harness.core.errors import EnvironmentFailure, NodeFailure
from harness.core.service_events import Recovery
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.walks import long_name
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.faults.injection import Injector
from harness.engine.liveness.exits import Exits

WATCH_PERIOD_S = 0.1
RESTART_S = 5.0
"""How long the engine watches whether a restarted server exits again."""
DIAGNOSIS_S = 3.0
"""How long the engine still waits for a cluster that has refused to let a fault be undone."""


async def recover(
    injector: Injector, exits: Exits, fresh: FreshClients, limit_s: float, longest_s: float
) -> Recovery:
    """Waits until the cluster serves. Returns the wait, with its error if the cluster fails.

    The limit is ``limit_s``, or ``longest_s`` if all servers run. The servers that had a good
    reason to exit are restarted first.
    """
    cluster = injector.cluster
    journal = injector.journal
    records = injector.records.values()
    exited = exits.expected()
    supervised = cluster.processes if isinstance(cluster.processes, Supervised) else None
    if supervised:
        await supervised.await_restarts()
    began_ns = journal.now()
    not_back = {node for record in records for node in record.not_back}
    was_dead = not supervised and await _is_dead(cluster, not_back)
    try:
        await _start_again(cluster, {*exited, *not_back})
        await injector.undo_rest()
        # A system that still refuses has already had the time limit for its recovery.
        has_refused = any(record.refused for record in records)
        wait_s = min(limit_s, DIAGNOSIS_S) if has_refused else limit_s
        try:
            if was_dead:
                await _await_revival(injector, fresh, wait_s, not_back)
            else:
                await fresh.await_ready(wait_s)
        except NodeFailure:
            if has_refused or longest_s <= limit_s or await exited_nodes(cluster):
                raise
            more_s = longest_s - limit_s
            limit_s = longest_s
            journal.note(
                f"The cluster does not serve yet. Its servers run, so they get {more_s:.0f} s "
                "more. To set a limit, pass --recovery-timeout."
            )
            await fresh.await_ready(more_s)
        await check_alive(cluster, "exited on its own")
        for record in records:
            if record.refused:
                words = f"after {long_name(record)}, {record.healed.words}"
                raise NodeFailure(words, nodes=record.not_back)
    except NodeFailure as failure:
        error = str(failure).splitlines()[0]
        failed = Recovery(
            since_ns=began_ns,
            until_ns=0,
            limit_s=limit_s,
            waited_s=0,
            error=error,
            nodes=failure.nodes,
            unserved=failure.unserved,
        )
        if obstacle := await _obstacle(injector, limit_s):
            return replace(failed, until_ns=journal.now(), obstacle=obstacle)
        return replace(await _with_dead_servers(failed, exits), until_ns=journal.now())
    return Recovery(began_ns, journal.now(), limit_s)


async def _obstacle(injector: Injector, limit_s: float) -> str | None:
    """What else than the system can explain that it does not serve."""
    cluster = injector.cluster
    if active := [record.id for record in injector.records.values() if not record.undone]:
        return f"{' '.join(active)} could not be undone"
    if obstacle := await disturbance(cluster) or await _late_job(cluster):
        return obstacle
    return None if limit_s else "--recovery-timeout 0 left no time for an answer"


async def disturbance(cluster: Cluster) -> str:
    """What a supervisor such as Kubernetes has done to the servers. May be empty."""
    processes = cluster.processes
    return (isinstance(processes, Supervised) and await processes.disturbance()) or ""


async def _late_job(cluster: Cluster) -> str | None:
    for node in possible_jobs(cluster):
        if (await cluster.processes.state(node)).exit_code == 0:
            return f"{node} may be a job (raise --ready-timeout to wait for its end)"
    return None


async def _await_revival(
    injector: Injector, fresh: FreshClients, limit_s: float, not_back: Collection[str]
) -> None:
    """Waits for a cluster whose dead servers were just started again.

    The limit first counts from the end of the last fault. If the servers still run after this
    shorter wait, they get the whole ``limit_s``.
    """
    ended_ns = max((record.healing_ns or 0 for record in injector.records.values()), default=0)
    left_s = round(limit_s - (injector.journal.now() - ended_ns) / SECOND)
    first_s = min(limit_s, max(left_s, DIAGNOSIS_S))
    try:
        await fresh.await_ready(first_s)
    except NodeFailure:
        if first_s == limit_s or await _is_dead(injector.cluster, not_back):
            raise
        await fresh.await_ready(limit_s)


async def _is_dead(cluster: Cluster, not_back: Collection[str]) -> bool:
    """Whether all servers have exited, or one that a fault could not bring back."""
    with suppress(EnvironmentFailure):
        for node in not_back:
            if await _is_gone(cluster, node):
                return True
    return await all_exited(cluster)


async def exited_nodes(cluster: Cluster) -> list[str]:
    """The nodes that have no server. Empty if a node cannot be reached."""
    with suppress(EnvironmentFailure):
        return [node for node in cluster.nodes if await _is_gone(cluster, node)]
    return []


async def all_exited(cluster: Cluster) -> bool:
    """Whether no node has a server. False if a node cannot be reached."""
    return len(await exited_nodes(cluster)) == len(cluster.nodes)


async def restart_if_all_exited(injector: Injector, end_load: Callable[[], None]) -> None:
    """Like :func:`restart_or_give_up`, but does nothing while any server runs."""
    if await all_exited(injector.cluster):
        await restart_or_give_up(injector, end_load)


async def restart_or_give_up(injector: Injector, end_load: Callable[[], None]) -> None:
    """Restarts the servers that have exited, as an operator would between two faults.

    Ends the load if one keeps exiting. Further faults would test little, and hide the cause.
    """
    cluster = injector.cluster
    is_calm = all(record.undone and not record.refused for record in injector.records.values())
    if isinstance(cluster.processes, Supervised) or not is_calm:
        return
    with suppress(EnvironmentFailure):  # The next fault reports a node that cannot be reached.
        for node in cluster.nodes:
            if not await _is_gone(cluster, node):
                continue
            await _repair_disk(cluster, node)
            exited_again = await _next_exit(cluster, node, RESTART_S, STARTS)
            if exited_again:
                injector.journal.note(f"{node} exited after {STARTS} starts, so the load ends.")
                end_load()
                return


async def _next_exit(cluster: Cluster, node: str, limit_s: float, starts: int = 1) -> Exited | None:
    """Restarts a server that has exited, and watches it for the whole time.

    The result has only the output of the last start. None if the server stays up.
    """

    async def never() -> bool:
        return False

    result = await bring_back(cluster, node, never, limit_s, starts=starts)
    return result if isinstance(result, Exited) else None


async def _is_gone(cluster: Cluster, node: str) -> bool:
    return (await cluster.processes.state(node)).state == "gone"


async def _with_dead_servers(failed: Recovery, exits: Exits) -> Recovery:
    """Returns ``failed`` with the first server that is gone, and the first that cannot start.

    To find them, it starts the exited servers, and the most likely culprit first.
    """
    injector = exits.injector
    cluster, now = injector.cluster, injector.journal.now
    # A server that may refuse damaged data must not hide one that has no such reason.
    damaged = injector.claims.of(MAY_EXIT_LATER).of_others("")
    # A service may only fail because of one for which it waits.
    waiting = {
        node for service in injector.aiming.spec.services if service.after for node in service.nodes
    }
    limit_s = min(failed.limit_s, injector.aiming.spec.recovery_timeout_s)
    start_s = watch_s(limit_s)
    suspects = sorted(cluster.nodes, key=exits.failing_since_ns)
    for node in sorted(suspects, key=lambda node: (node in waiting, node in damaged)):
        if not await _is_gone(cluster, node):
            continue
        failed = replace(failed, gone=failed.gone or Exited.at(cluster, node).recorded(node, now()))
        exited = await _next_exit(cluster, node, start_s)
        if exited:
            dead_ns = exits.failing_since_ns(node)
            return replace(failed, failed_start=exited.recorded(node, now()), dead_ns=dead_ns)
    return failed


def watch_s(recovery_s: float) -> float:
    """How long a start may take to fail. A slow server also takes long to reach its data."""
    return max(RESTART_S, recovery_s / 3)


async def _start_again(cluster: Cluster, nodes: Iterable[str]) -> None:
    """Restarts servers that are still down after a fault.

    Repairs their disks first. Otherwise data that the fault damaged could keep the servers from
    starting.
    """
    for node in sorted(nodes):
        if await _is_gone(cluster, node):
            await _repair_disk(cluster, node)
            await cluster.processes.start(node)


async def _repair_disk(cluster: Cluster, node: str) -> None:
    if isinstance(cluster, HasDisks):
        with suppress(EnvironmentFailure):
            await cluster.disks.repair(node)


async def check_alive(cluster: Cluster, problem: str) -> None:
    """Raises NodeFailure if a server has exited. The message contains the end of its log."""
    for node in cluster.nodes:
        if await _is_gone(cluster, node) and node in cluster.nodes:
            words = f"{node} {problem}: {Exited.at(cluster, node).last_words}"
            raise NodeFailure(words, nodes=[node])
