"""Tests early acknowledgements and blind retries on the reference server, without its traces."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import harness
from benchmarks.blind_client import Store
from harness.analysis.quorum_watch import watches
from harness.core import findings
from harness.core.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.store.load import load_run
from tests.cli.commands import attempts, need

pytestmark = pytest.mark.netns

SCRIPT = Path(__file__).parents[2] / "benchmarks" / "blind_server.sh"
SERVER = (
    f"sh {SCRIPT} {sys.executable} "
    + "{home} {data} --node {node} --peers {nodes:{node}={address}}"
    # On a busy machine, a faster leader would step down before the first write.
    + " --election-timeout 900,1300"
)
SOAK = pytest.mark.soak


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
    usual = {"time_limit": 4, "seed": 1, "keep_going": True}
    result = harness.run(
        client=client,
        server=f"{SERVER} --bug {bug}" if bug else SERVER,
        nemesis=nemesis,
        workload=workload,
        nodes=3,
        rate=150,
        out=out,
        **usual | more,
    )
    assert result.folder is not None
    return load_run(result.folder)


@pytest.mark.parametrize(
    ("nemesis", "bug"),
    [
        ("unsynced", "early-ack"),
        pytest.param("unsynced", "", marks=SOAK),
        pytest.param("unsynced", "quorum-off-by-one", marks=SOAK),
        pytest.param("unsynced:leader", "", marks=SOAK),
        pytest.param("unreplicated", "early-ack", marks=SOAK),
        pytest.param("unreplicated", "", marks=SOAK),
    ],
)
def test_only_a_faulty_server_acknowledges_and_loses(
    tmp_path: Path, nemesis: str, bug: str
) -> None:
    for seed in attempts(range(1, 5), "no write was acknowledged during the fault"):
        record = run(tmp_path, nemesis, Once, "register", bug, seed=seed)
        if not bug or any(watch.acknowledged for _, watch in watches(record.faults)):
            break
    assert record.ending.outcome is (RunOutcome.BROKEN if bug else RunOutcome.PASSED)
    ((_, watch),) = watches(record.faults)
    assert bool(watch.acknowledged) == bool(bug)
    assert any(watch.condition in it for it in record.ending.remarks)


def test_a_blind_retry_is_found(tmp_path: Path) -> None:
    for seed in attempts(range(1, 5), "the run found no violation"):
        record = run(tmp_path, "answers", Retries, "append", seed=seed, time_limit=4 * seed)
        if record.ending.outcome is RunOutcome.BROKEN:
            break
    assert findings.DUPLICATE_ELEMENT in {it.kind for one in record.results for it in one.anomalies}


@SOAK
@pytest.mark.parametrize("client", [Once, Store])
def test_no_retry_and_a_safe_retry_pass(tmp_path: Path, client: type) -> None:
    assert run(tmp_path, "answers", client, "append").ending.outcome is RunOutcome.PASSED
