"""The check ``liveness``: the cluster must serve again after the faults."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from harness.analysis.crash_log import quoted
from harness.analysis.exits import Exited
from harness.analysis.power_losses import faults_before_exit
from harness.analysis.restarts import STARTS, bring_back
from harness.core import findings
from harness.core.cluster import Cluster, HasDisks, Supervised
from harness.core.cluster.services import possible_jobs
from harness.core.errors import EnvironmentFailure, NodeFailure, named_in
from harness.core.faults import FaultRecord
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.core.walks import long_name
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.faults.injection import Injector
from harness.engine.liveness.exits import Exits

LIVENESS = "liveness"
WATCH_PERIOD_S = 0.1
RESTART_S = 5.0
"""How long the engine watches whether a restarted server exits again."""
DIAGNOSIS_S = 3.0
"""How long the engine still waits for a cluster that has refused to let a fault be undone."""
IN_A_LOOP = (
    "The server ran again after a restart. If it exits on purpose and expects a supervisor, "
    "start it in a loop"
)


async def recover(
    injector: Injector, limit_s: float, exits: Exits, fresh: FreshClients
) -> CheckResult:
    """Waits until the cluster serves again, and returns the result of the liveness check.

    The servers that had a good reason to exit are restarted first.

    The result is unknown if the cluster does not serve and the harness failed to undo a fault, or
    if stuck clients or a system such as Kubernetes may be the cause.
    """
    cluster, journal, records = injector.cluster, injector.journal, injector.records.values()
    exited = exits.expected()
    supervised = cluster.processes if isinstance(cluster.processes, Supervised) else None
    if supervised:
        await supervised.await_restarts()
    began_ns = journal.now()
    not_back = {node for record in records for node in record.not_back}
    was_dead = injector.paced and not supervised and await _is_dead(cluster, not_back)
    try:
        await _start_again(cluster, {*exited, *not_back})
        await injector.undo_rest()
        # A system that still refuses has already had the time limit for its recovery.
        wait_s = min(limit_s, DIAGNOSIS_S) if any(it.refused for it in records) else limit_s
        if was_dead:
            await _await_revival(injector, fresh, wait_s, not_back)
        else:
            await fresh.await_ready(wait_s)
        await check_alive(cluster, "exited on its own")
        for record in records:
            if record.refused:
                raise NodeFailure(f"after {long_name(record)}, {record.healed.words}")
    except NodeFailure as failure:
        words = str(failure).splitlines()[0]
        active = [record.id for record in records if not record.undone]
        excuse = f"{' '.join(active)} could not be undone" if active else None
        if supervised and not excuse:
            excuse = await supervised.disturbance()
        excuse = excuse or await _late_job(cluster)
        if not limit_s and not excuse:
            excuse = "--recovery-timeout 0 left no time for an answer"
        if excuse:
            return CheckResult(LIVENESS, Verdict.UNKNOWN, f"not serving, but {excuse}: {words}")
        return fresh.evidence.unless_stuck(
            await _no_recovery(exits, limit_s, words, failure.unserved)
        )
    waited_ms = round((journal.now() - began_ns) / 1e6)
    return CheckResult(
        checker=LIVENESS,
        verdict=Verdict.VALID,
        reason=f"the cluster was ready {waited_ms} ms after the load ended",
        figures={"recovery_ms": waited_ms},
    )


async def _late_job(cluster: Cluster) -> str | None:
    for node in possible_jobs(cluster):
        if (await cluster.processes.state(node)).exit_code == 0:
            return f"{node} may be a job (raise --ready-timeout to wait for its end)"
    return None


async def _await_revival(
    injector: Injector, fresh: FreshClients, limit_s: float, not_back: Collection[str]
) -> None:
    """Waits for a cluster. If it stays dead, the limit counts from the end of the last fault."""
    ended_ns = max((it.healing_ns or 0 for it in injector.records.values()), default=0)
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
    is_calm = all(it.undone and not it.refused for it in injector.records.values())
    if isinstance(cluster.processes, Supervised) or not is_calm:
        return
    with suppress(EnvironmentFailure):  # The next fault reports a node that cannot be reached.
        for node in cluster.nodes:
            if not await _is_gone(cluster, node):
                continue
            await _repair_disk(cluster, node)
            if await _next_exit(cluster, node, RESTART_S, STARTS):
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


async def _no_recovery(exits: Exits, limit_s: float, words: str, unserved: str) -> CheckResult:
    """The violation, for a cluster that does not serve although the harness has done its part.

    Of several servers that do not start, it names the one that failed first.
    """
    injector = exits.injector
    cluster, records = injector.cluster, injector.records.values()
    kind, steps = findings.NO_PROGRESS_AFTER_THE_HEAL, tuple[str, ...]()
    sentence = f"All faults were undone, but the cluster does not serve as before: {words}"
    reason = f"no recovery within {limit_s:.0f} s after all faults were undone: {words}"
    left = [it for it in records if not it.healed.holds]
    if left:
        sentence = f"The system did not let the harness undo {_unfinished(left)}"
        sentence += "" if words.endswith(left[0].healed.words) else f"; {words}"
        reason = f"no recovery within {limit_s:.0f} s from {_unfinished(left)}"
    nodes = named_in(words, cluster.nodes)
    # A real server that may refuse damaged data must not hide one that has no such reason.
    damaged = injector.claims.of(MAY_EXIT_LATER).of_others("") if injector.paced else ()
    # A service may only fail because of one for which it waits.
    waiting = {node for one in injector.aiming.spec.services if one.after for node in one.nodes}
    start_s, dead = watch_s(limit_s) if injector.paced else RESTART_S, None
    figures = {"not_undone": tuple(it.id for it in left)}
    suspects = sorted(cluster.nodes, key=exits.failing_since_ns)
    for node in sorted(suspects, key=lambda node: (node in waiting, node in damaged)):
        if not await _is_gone(cluster, node):
            continue
        dead = dead or exits.last_of(node)
        steps = steps or (f"{node} had exited.", _last_words(Exited.at(cluster, node)))
        if exited := await _next_exit(cluster, node, start_s):
            dead_ns, now_ns = exits.failing_since_ns(node), injector.journal.now()
            failed = replace(
                failed_start(records, node, exited, dead_ns, now_ns), unserved=unserved
            )
            reason = f"no recovery within {limit_s:.0f} s: {failed.sentence}; {failed.steps[-1]}"
            return CheckResult(LIVENESS, Verdict.INVALID, reason, (failed,), figures)
    if dead and not dead.has_crashed:
        sentence = f"{sentence.removesuffix('.')}. {IN_A_LOOP}"
    anomaly = Anomaly(
        kind,
        sentence,
        at_ns=injector.journal.now(),
        steps=steps,
        nodes=nodes,
        unserved=unserved,
    )
    anomaly = dead.known_by(anomaly) if dead else anomaly
    return CheckResult(LIVENESS, Verdict.INVALID, reason, (anomaly,), figures)


def watch_s(recovery_s: float) -> float:
    """How long a start may take to fail. A slow server also takes long to reach its data."""
    return max(RESTART_S, recovery_s / 3)


def failed_start(
    faults: Iterable[FaultRecord], node: str, exited: Exited, dead_ns: int, now_ns: int
) -> Anomaly:
    """The violation of a server that has exited at each start since ``dead_ns``."""
    kind, blamed = (
        findings.DOES_NOT_START_AGAIN,
        faults_before_exit(faults, node, dead_ns, exited.line),
    )
    after = f" after {' and '.join(map(long_name, blamed))}" if blamed else ""
    sentence = f"{node} {kind}{after}"
    said = _last_words(exited) if exited.lines else "its last start logged nothing"
    steps = f"{sentence}.", said
    return exited.known_by(
        Anomaly(kind, sentence, at_ns=now_ns, steps=steps, nodes=(node,), detail=exited.line)
    )


def _unfinished(faults: list[FaultRecord]) -> str:
    first, *others = faults
    more = f" and {' '.join(it.id for it in others)}" if others else ""
    return f"{long_name(first)} ({first.healed.words}){more}"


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
            raise NodeFailure(f"{node} {problem}: {_last_words(Exited.at(cluster, node))}")


def _last_words(exited: Exited) -> str:
    """A phrase for error messages that quotes the most telling line before an exit."""
    if not exited.lines:
        return "its log is empty"
    is_last = exited.line.endswith(quoted(exited.lines[-1]))
    return f"its log {'ends with' if is_last else 'has'} “{exited.line}”"
