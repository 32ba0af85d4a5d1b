"""After the verdict, tries whether a SQL database repeats the anomalies of a run."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from harness.core.cluster import Provision
from harness.core.run import RunRecord
from harness.core.sql_script import Script
from harness.core.verdict import Anomaly, Played
from harness.engine import PreparedRun
from harness.reports.isolation import isolation_of
from harness.reports.script import playable
from harness.runtime.unmanaged import Unmanaged
from harness.store.run import save_judgement
from harness.target.adapters.sql_target import SqlTarget

LIMIT_S = 10.0
"""The time for all scripts of a run."""

NOT_PLAYED = Played(
    None, "The harness did not play the script, because its access to the nodes ends with the run."
)


def with_played_scripts(run: PreparedRun, record: RunRecord) -> RunRecord:
    """Adds to each anomaly with a script whether it repeated, and stores the results again."""
    if not isinstance(run.target, SqlTarget) or record.interrupted:
        return record
    isolation = isolation_of(record)
    scripts = {
        it.anomaly: script
        for it in (isolation.proofs if isolation else ())
        if (script := playable(it.anomaly, it.operations, it.database))
    }
    if not scripts:
        return record
    played = dict.fromkeys(scripts, NOT_PLAYED)
    if isinstance(run.runtime, Unmanaged):
        request = Provision("scripts", run.plan.nodes, record.folder)
        try:
            played = asyncio.run(_play(scripts, run.target, request))
        except KeyboardInterrupt:
            return replace(record, interrupted=True)
    results = tuple(
        replace(it, anomalies=tuple(replace(one, played=played.get(one)) for one in it.anomalies))
        if isolation and it is isolation.result
        else it
        for it in record.results
    )
    save_judgement(record.folder, record.ending, results, record.digest)
    return replace(record, results=results)


async def _play(
    scripts: Mapping[Anomaly, Script], target: SqlTarget, request: Provision
) -> dict[Anomaly, Played]:
    deadline = asyncio.get_running_loop().time() + LIMIT_S
    async with Unmanaged().provision(request) as cluster:
        return {it: await target.play(script, cluster, deadline) for it, script in scripts.items()}
