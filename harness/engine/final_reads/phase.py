"""Chooses how thoroughly a run makes its final reads."""

from __future__ import annotations

import asyncio

from harness.analysis.replicas import SETTLED_NS
from harness.core.service_events import FinalReadsEnded
from harness.core.transactions import TXN
from harness.core.units import FOREVER, SECOND
from harness.core.verdict import AT_LEAST_ONCE, EVENTUAL, FRESH_READS
from harness.engine.clients.fresh_clients import FreshClients
from harness.engine.final_reads.eventual_rules import QUIET
from harness.engine.final_reads.reader import FinalReads
from harness.engine.liveness.recovery import (
    exited_nodes,
)
from harness.engine.prepared import PreparedRun

THOROUGH_S = 5.0
"""How long a suite reads its large data from every node. A slow system would need minutes."""
AGREE_S = 2.0
"""How long the final reads wait for replicas that differ, if this is no violation."""


async def read_all(run: PreparedRun, fresh: FreshClients, *, is_stuck: bool) -> None:
    """Makes the final reads. ``is_stuck`` means that the cluster has not recovered in time."""
    plan, target = run.plan, run.target
    cluster, journal = fresh.cluster, fresh.journal
    since_ns = journal.now()
    journal.phase("final reads")
    if plan.spec.promise == EVENTUAL:
        await asyncio.sleep(SETTLED_NS / SECOND)
    weaker = plan.spec.promise not in FRESH_READS
    # Whatever was promised, a stale read of a transaction must not look like a loss.
    lags = weaker or TXN in run.workload.functions
    # Outdated lists are not recognised, so a loss at one node would look like a total one.
    is_thorough = lags or "append" in run.workload.functions or "dataset" in plan.spec.given
    may_hurry = plan.spec.filling_s and not is_thorough
    # A driver may need seconds for each call to a server that does not start.
    gone = await exited_nodes(cluster) if is_stuck else ()
    running = [node for node in plan.called_nodes if node not in gone]
    gave_up = await FinalReads(
        cluster=cluster,
        target=target,
        workload=run.workload,
        journal=journal,
        nodes=running or plan.called_nodes,
        timeout_s=plan.spec.operation_timeout_s,
        exact=run.has_exact_script,
        everywhere=True,
        hurry_ns=journal.now() + THOROUGH_S * SECOND if may_hurry else FOREVER,
        lag_s=plan.spec.recovery_timeout_s if lags else 0.0,
        agree_s=plan.spec.recovery_timeout_s if plan.spec.promise == EVENTUAL else AGREE_S,
        settles=True,
        recovery_s=plan.longest_recovery_s,
        quiet_s=QUIET * plan.spec.recovery_timeout_s,
        insist_s=plan.longest_recovery_s,
        at_once=True,
        drains=plan.spec.promise == AT_LEAST_ONCE,
        make_client=run.client,
        is_stuck=is_stuck,
        fresh=fresh,
    ).run()
    journal.publish(FinalReadsEnded(since_ns, journal.now(), gave_up))
