"""Tests early acknowledgements and blind retries on the reference server, without its traces."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import harness
from harness.analysis.quorum_watch import watches
from harness.core import findings
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.nemesis import majority
from harness.nemesis.majority import UnsyncedFault
from harness.store.load import load_run
from seeded.client import Store
from tests.cli.commands import need
from tests.support.load import (
    LIMIT_NS,
    first_fault_until,
    without_live_check,
    without_report,
)
from tests.support.rates import at_rate

pytestmark = pytest.mark.netns

SCRIPT = Path(__file__).parents[2] / "track-record" / "seeded" / "server.sh"
SERVER = (
    f"sh {SCRIPT} {sys.executable} "
    + "{home} {data} --node {node} --peers {nodes:{node}={address}}"
    # On a busy machine, a faster leader would step down before the first write.
    + " --election-timeout 900,1300"
)
NODES = ("n1", "n2", "n3")


class Once(Store):
    def _change(self, method: str, path: str, **body: object) -> None:
        self._ask(method, path, body)


class Retries(Store):
    def _change(self, method: str, path: str, **body: object) -> None:
        try:
            self._ask(method, path, body)
        except ConnectionResetError:
            self.http.close()
            self._ask(method, path, body)


def run(out: Path, nemesis: str, client: type, workload: str, bug: str = "", **more) -> RunRecord:
    need("netns")
    # A stale read may come before the fault, so the run continues.
    usual = {"time_limit": 4, "rate": 150, "seed": 1, "keep_going": True}
    result = harness.run(
        client=client,
        server=f"{SERVER} --bug {bug}" if bug else SERVER,
        nemesis=nemesis,
        workload=workload,
        nodes=3,
        out=out,
        **usual | more,
    )
    assert result.folder is not None
    return load_run(result.folder)


def has_early_write(record: RunRecord) -> bool:
    return any(watch.acknowledged for _, watch in watches(record.faults))


@pytest.mark.soak  # A write must reach the leader before it notices the fault and steps down.
@pytest.mark.parametrize(
    ("nemesis", "bug"),
    [
        ("unsynced", "early-ack"),
        ("unsynced", ""),
        ("unsynced", "quorum-off-by-one"),
        ("unsynced:leader", ""),
        ("unreplicated", "early-ack"),
        ("unreplicated", ""),
    ],
)
def test_only_a_faulty_server_acknowledges_and_loses(
    tmp_path: Path, nemesis: str, bug: str
) -> None:
    def once(seed: int) -> RunRecord:
        return run(tmp_path, nemesis, Once, "register", bug, seed=seed)

    record = at_rate(2, 4, once, has_early_write) if bug else once(1)
    assert record.ending.outcome is (RunOutcome.BROKEN if bug else RunOutcome.PASSED)
    ((_, watch),) = watches(record.faults)
    assert bool(watch.acknowledged) == bool(bug)
    assert any(watch.condition in it for it in record.ending.remarks)


def test_a_write_without_a_synced_majority_is_lost(tmp_path: Path, monkeypatch) -> None:
    """The syncs are held until a write is acknowledged, and the leader is patient."""

    def gaps_until_acknowledged(context):
        since_ns = context.seen.now()
        while not any(context.seen.acknowledged(NODES, since_ns)) and context.seen.now() < LIMIT_NS:
            yield 0.1
        yield 0.1

    watch_writes = UnsyncedFault._run

    async def watch_until_acknowledged(fault, context, leader):
        monkeypatch.setattr(majority, "GAPS_S", gaps_until_acknowledged(context))
        await watch_writes(fault, context, leader)

    monkeypatch.setattr(UnsyncedFault, "_run", watch_until_acknowledged)
    monkeypatch.setattr(f"{__name__}.SERVER", f"{SERVER} --election-timeout 3000,4000")
    with without_live_check(), without_report():
        record = run(tmp_path, "unsynced:followers", Once, "register", "early-ack", rate=30)
    assert record.ending.outcome is RunOutcome.BROKEN
    (_, watch), *_ = watches(record.faults)
    assert watch.acknowledged
    assert any(watch.condition in remark for remark in record.ending.remarks)


@pytest.mark.soak
def test_a_blind_retry_is_found(tmp_path: Path) -> None:
    def show_a_duplicate(calls) -> bool:
        lists = (call.result for call in calls if call.call.f == "read" and call.result)
        return any(len(set(elements)) < len(elements) for elements in lists)

    with first_fault_until(show_a_duplicate):
        record = run(tmp_path, "lost-responses:reset", Retries, "append")
    assert findings.DUPLICATE_ELEMENT in {it.kind for one in record.results for it in one.anomalies}


@pytest.mark.soak
@pytest.mark.parametrize("client", [Once, Store])
def test_no_retry_and_a_safe_retry_pass(tmp_path: Path, client: type) -> None:
    assert run(tmp_path, "lost-responses", client, "append").ending.outcome is RunOutcome.PASSED
