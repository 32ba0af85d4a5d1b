"""Whole runs on a correct and a faulty server, and on Redis and NATS."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest

from harness.store import load_evidence
from tests.cli.commands import harness, last_json, need
from tests.support.load import load_until_written, overload_ignored, without_report
from tests.support.marks import every, in_soak
from tests.support.packages import need_file
from tests.systems.examples import run

BROKER = Path(__file__).with_name("broker.py")
CLASS, PROGRAM = f"{BROKER}:Client", f"python3 {BROKER} call {{address:8000}}"
SHORT = ("--nodes", "1", "--nemesis", "none", "--concurrency", "2", "--seed", "1")

pytestmark = pytest.mark.slow


@pytest.mark.netns
@pytest.mark.parametrize(
    ("client", "bug"),
    [
        (PROGRAM, ""),
        in_soak(CLASS, "retries"),
        in_soak(PROGRAM, "retries"),
        in_soak(CLASS, ""),
    ],
    ids=["program", "class-faulty", "program-faulty", "class"],
)
def test_servers_in_netns(client: str, bug: str, tmp_path: Path) -> None:
    need("netns")
    with load_until_written(100):
        done = harness(
            *("run", "--workload", "log", "--client", client, "--runtime", "netns", *SHORT),
            *("--server", f"python3 {BROKER} serve {bug}", "--time-limit", "1"),
            *("--operation-timeout", "30", "--ready-timeout", "90"),
            cwd=tmp_path,
        )
    assert done.returncode == int(bool(bug)), done.stdout + done.stderr
    assert harness("check", "runs/latest", cwd=tmp_path).returncode == done.returncode


@pytest.mark.parametrize("bug", ["", in_soak("drops")])
@pytest.mark.parametrize("workload", every(3, ["kafka", "txn-list-append", "txn-rw-register"]))
@without_report()
def test_maelstrom(workload: str, bug: str, tmp_path: Path) -> None:
    with overload_ignored() if bug else nullcontext():  # Dropped records never arrive.
        done = harness(
            *("run", "--maelstrom", f"python3 {BROKER} node {bug}", "--workload", workload, *SHORT),
            *("--time-limit", "1", "--rate", "500", "--recovery-timeout", "5", "--json"),
            cwd=tmp_path,
        )
    assert load_evidence(tmp_path / "runs/latest").promised_recovery_s == 5
    # On a busy machine, so short a run is inconclusive. Its check still has a verdict.
    result = last_json(done)["checkers"]["log" if workload == "kafka" else "strict-serializable"]
    assert result["verdict"] == ("invalid" if bug else "valid"), done.stdout


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize(
    ("example", "server", "nemesis"),
    [("redis/streams.py", "redis-server", "kill"), ("nats/log.py", "nats-server", "none")],
    ids=["redis", "nats"],
)
def test_examples_in_netns(example: str, server: str, nemesis: str, tmp_path: Path) -> None:
    need_file(server, server)
    code, output = run(example, f"--nemesis {nemesis} --time-limit 10 --seed 1", tmp_path)
    assert code == 0, output
