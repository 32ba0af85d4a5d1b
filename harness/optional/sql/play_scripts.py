"""After the verdict, tries whether a SQL database repeats the anomalies of a run.

Nodes that ended with the run are first started anew, without faults. If an anomaly does not repeat,
the writes of one concurrent transaction are added and rolled back. Suites and shrunk Hypothesis
scenarios play no scripts.

A script creates and drops its own tables. There is no script if it would need more than 100
statements.
"""

from __future__ import annotations

import asyncio
import secrets
import threading
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import cast

from harness.core.cluster import Cluster, Provision
from harness.core.errors import HarnessError
from harness.core.run import RunRecord
from harness.core.util.alarm import Alarm
from harness.core.util.interruptible import Interruptible
from harness.core.verdict import Anomaly, Played
from harness.engine import PreparedRun
from harness.engine.runner import stop_servers
from harness.engine.set_up import in_control, releasing, start
from harness.optional.sql.adapter.target import SqlTarget
from harness.optional.sql.reporting.script import Database, playable
from harness.optional.sql.reporting.statements import bystanders, what_ran
from harness.optional.sql.script import Script
from harness.reports.isolation import Proof, isolation_of
from harness.runs.features import ScriptPlayer
from harness.runs.local_homes import local_homes
from harness.runs.plan.prepare import SystemRun
from harness.runs.plan.system import System

LIMIT_S = 10.0
"""The time for all scripts of a run, once the database is ready."""

MOST_BYSTANDERS = 6

Scripts = Mapping[int | None, Script]
"""The script of an anomaly under None, and those with a bystander under its index."""

_TRIAL = "trial of the scripts"


class Player(ScriptPlayer):
    """The entry point of this module."""

    def play(self, run: PreparedRun, record: RunRecord, stop: threading.Event | None) -> RunRecord:
        if not isinstance(run.target, SqlTarget) or record.interrupted:
            return record
        scripts = record.extras.attempt(_TRIAL, lambda: _scripts(record), None)
        if not scripts:
            return record
        with Alarm() as alarm:
            loop = Interruptible(alarm, stop)
            # An exception from outside could leave nodes behind, so the trial limits its own time.
            return record.extras.attempt(
                _TRIAL, lambda: _played(run, record, scripts, loop), record, budgeted=False
            )


def _scripts(record: RunRecord) -> dict[Anomaly, Scripts]:
    isolation = isolation_of(record)
    if isolation is None:
        return {}
    scripts: dict[Anomaly, Scripts] = {}
    for proof in isolation.proofs:
        database = cast(Database, proof.database)
        if script := playable(proof.anomaly, proof.operations, database):
            scripts[proof.anomaly] = {None: script, **_with_bystanders(proof, database, record)}
    return scripts


def _with_bystanders(proof: Proof, database: Database, record: RunRecord) -> Scripts:
    """Variants of a proof's script, each with the writes of one more transaction, by its index.

    They exist because a bug may need the write of a transaction that the proof does not need.
    """
    scripts: dict[int | None, Script] = {}
    for index in islice(bystanders(proof.anomaly, proof.operations, record), MOST_BYSTANDERS):
        ran = what_ran(proof.anomaly, record, index)
        if not ran.bystander:
            continue
        if script := playable(proof.anomaly, proof.operations, replace(database, ran=ran)):
            scripts[index] = script
    return scripts


def _played(
    run: PreparedRun, record: RunRecord, scripts: Mapping[Anomaly, Scripts], loop: Interruptible
) -> RunRecord:
    """Plays the scripts, and returns the record with the result at each anomaly."""
    played: dict[Anomaly, Played] = {}

    async def play() -> None:
        async with _database(run, record.folder) as (target, cluster):
            deadline = asyncio.get_running_loop().time() + LIMIT_S
            for anomaly, variants in scripts.items():
                without_bystander = variants[None]
                played[anomaly] = await target.play(without_bystander, cluster, deadline)
            for anomaly, variants in scripts.items():
                for bystander, script in variants.items():
                    if bystander is not None and played[anomaly].repeated is False:
                        again = await target.play(script, cluster, deadline)
                        if again.repeated:
                            played[anomaly] = replace(again, bystander=bystander)

    try:
        with suppress(KeyboardInterrupt, asyncio.CancelledError):
            loop.run(play)
    except HarnessError as error:
        played = dict.fromkeys(scripts, Played.impossible(str(error))) | played
    results = []
    for result in record.results:
        anomalies = tuple(replace(it, played=played.get(it)) for it in result.anomalies)
        results.append(replace(result, anomalies=anomalies))
    return replace(record, results=tuple(results), interrupted=loop.interrupted)


@asynccontextmanager
async def _database(run: PreparedRun, folder: Path) -> AsyncIterator[tuple[SqlTarget, Cluster]]:
    """The database of a run that has ended. If its nodes ended too, new ones are started."""
    spec = run.plan.spec
    runtime = run.runtime
    assert isinstance(run, SystemRun)
    is_new = not run.system.servers.outlive_run
    target = System(spec).target if is_new else run.target
    assert isinstance(target, SqlTarget)
    with (
        TemporaryDirectory(prefix=".scripts-", dir=folder, ignore_cleanup_errors=True) as homes,
        local_homes(Path(homes), run.plan.runtime),
    ):
        request = Provision(
            secrets.token_hex(4),
            run.plan.nodes,
            Path(homes),
            spec.firewall,
            target,
            capabilities=frozenset(),
            localhost=spec.localhost_ports,
        )
        request.folder.chmod(folder.stat().st_mode)  # noqa: ASYNC240  # Servers may change their user.
        async with runtime.provision(request) as cluster, in_control(cluster):
            try:
                async with releasing(cluster, target if is_new else None):
                    if is_new:
                        await start(cluster, target, spec.ready_timeout_s, settled=spec.settled)
                    yield target, cluster
            finally:
                await stop_servers(cluster, target)
