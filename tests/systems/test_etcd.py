"""Tests that etcd passes where it promises linearizability, and fails where it does not."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.core.cluster import Cluster, Provision
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import FaultContext, TargetOptions
from harness.core.values import Value
from harness.runtime.netns import NetnsRuntime
from harness.store.load import load_run
from harness.target.adapters.systems.etcd import EtcdTarget
from tests.cli.commands import harness, last_json, need
from tests.conformance.conftest import until
from tests.support.load import (
    are_conclusive,
    first_fault_until,
    first_fault_until_violation,
    without_report,
)
from tests.support.marks import mainly
from tests.support.rates import conclusive
from tests.systems.etcd import need_etcd

pytestmark = pytest.mark.systems

NODES = ("n1", "n2", "n3")
TARGET = EtcdTarget(TargetOptions())

CHECKS = {"linearizable", "answered-alone", "order-hints", "liveness", "outages"}


@pytest.mark.parametrize("runtime", mainly("netns"))
def test_linearizable_reads_pass(runtime: str, tmp_path: Path) -> None:
    need_etcd(runtime)
    with first_fault_until(are_conclusive):
        done = harness(
            *("run", "--target", "etcd", "--runtime", runtime, "--nodes", "3", "--seed", "7"),
            *("--nemesis", "partition:leader,kill:leader", "--time-limit", "8", "--json"),
            cwd=tmp_path,
        )
    assert done.returncode == 0, done.stdout + done.stderr
    answer = last_json(done)
    assert answer["verdict"] == "valid"
    assert answer["stats"]["faults"]["proven"] == answer["stats"]["faults"]["injected"] >= 2
    # etcd has no trace, so nothing may mention traces.
    assert set(answer["checkers"]) == CHECKS
    folder = tmp_path / "runs" / "latest"
    for node in NODES:
        assert {path.name for path in (folder / "nodes" / node).iterdir()} == {
            *("log.txt", "log-times.txt", "files.txt")
        }
    assert not (folder / "nodes" / "n1" / "trace.jsonl").exists()
    assert "in the traces of" not in (folder / "report.html").read_text()
    record = load_run(folder)
    assert record.plan is not None
    assert record.plan.versions["etcd"][0].isdigit() or runtime == "docker"
    assert {role.role for role in record.roles} >= {"leader", "follower"}
    again = harness("check", str(folder), "--json", cwd=tmp_path)
    assert again.returncode == 0, again.stdout + again.stderr
    assert set(last_json(again)["checkers"]) == CHECKS


@pytest.mark.soak
@pytest.mark.parametrize("runtime", mainly("netns"))
def test_serializable_reads_are_stale_at_a_leader_that_was_cut_off(
    runtime: str, tmp_path: Path
) -> None:
    need_etcd(runtime)
    with first_fault_until_violation(), without_report():
        done = harness(
            *("run", "--target", "etcd", "--runtime", runtime, "--nemesis", "partition:leader"),
            *("--option", "reads=serializable", "--nodes", "3", "--time-limit", "4"),
            *("--seed", "1", "--json"),
            cwd=tmp_path,
        )
    assert done.returncode == 1, done.stdout + done.stderr
    assert last_json(done)["checkers"]["linearizable"]["verdict"] == "invalid"
    assert "--option reads=serializable" in done.stdout


@pytest.mark.soak
@pytest.mark.netns
def test_clocks_are_skewed_in_netns(tmp_path: Path) -> None:
    need_etcd("netns")
    options = ("--runtime", "netns", "--nemesis", "clock:offset", "--time-limit", "6")
    done = conclusive(harness, "run", "--target", "etcd", *options, cwd=tmp_path)
    assert done.returncode == 0, done.stdout
    assert "clock offset read in the server" in done.stdout + done.stderr


@pytest.mark.netns
def test_without_the_program_nothing_is_started_in_netns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    need("netns")
    monkeypatch.setenv("PATH", str(tmp_path))
    arguments = ("run", "--target", "etcd", "--runtime", "netns", "--nemesis", "kill")
    done = harness(*arguments, cwd=tmp_path)
    assert done.returncode == 5
    assert done.stderr.strip().splitlines() == [
        "harness: target etcd: etcd is not installed here: apt-get install etcd-server"
    ]
    assert list(tmp_path.iterdir()) == []
    monkeypatch.setattr("harness.cli.doctor._of_system", lambda *_, **__: ())  # Only the targets.
    # The output has line breaks to fit the terminal's width.
    doctor = " ".join(harness("doctor", "--all", cwd=tmp_path).stdout.split())
    assert "apt-get install etcd-server" in doctor


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[tuple[asyncio.Runner, Cluster]]:
    """Starts etcd on three nodes. Returns the event loop and the cluster."""
    need_etcd("netns")
    context = NetnsRuntime().provision(Provision(secrets.token_hex(4), NODES, tmp_path))

    async def launch() -> Cluster:
        cluster = await context.__aenter__()
        for node in NODES:
            await cluster.processes.launch(node, TARGET.server(cluster.place(node)))
        await TARGET.await_ready(cluster, 30.0)
        return cluster

    with asyncio.Runner() as runner:
        try:
            yield runner, runner.run(launch())
        finally:
            runner.run(context.__aexit__(None, None, None))


async def call(cluster: Cluster, node: str, call: Call, timeout_s: float = 10.0) -> Completion:
    client = TARGET.client(cluster, node, 1)
    try:
        return await client.invoke(call, timeout_s)
    finally:
        await client.close()


@pytest.mark.netns
def test_concurrent_changes_are_all_kept_in_netns(
    cluster: tuple[asyncio.Runner, Cluster],
) -> None:
    runner, nodes = cluster

    async def side_by_side(f: str, values: list[int]) -> Value:
        wanted = (
            call(nodes, NODES[place % 3], Call(f, f, value)) for place, value in enumerate(values)
        )
        done = await asyncio.gather(*wanted)
        assert {item.outcome for item in done} == {Outcome.OK}, done
        return (await call(nodes, "n2", Call("read", f))).value

    assert runner.run(side_by_side("increment", [1] * 12)) == 12
    for f in ("append", "add"):
        held = runner.run(side_by_side(f, [1, 2, 3, 4, 5, 6]))
        assert isinstance(held, tuple)
        assert set(held) == {1, 2, 3, 4, 5, 6} and len(held) == 6


@pytest.mark.netns
def test_answers_without_a_majority_in_netns(
    cluster: tuple[asyncio.Runner, Cluster],
) -> None:
    runner, nodes = cluster

    async def scenario() -> None:
        leader = await FaultContext(nodes, TARGET, "P1").leader()
        assert leader is not None
        for node in NODES:
            if node != leader:
                await nodes.processes.pause(node)
        written = await call(nodes, leader, Call("write", "x", 1), 0.5)
        assert written.outcome is Outcome.INFO
        changed = await call(nodes, leader, Call("increment", "c", 1), 0.5)
        assert (changed.outcome, changed.error) == (Outcome.FAIL, "read failed: timed out")
        await nodes.processes.kill(leader)

        async def refused() -> bool:
            done = await call(nodes, leader, Call("write", "x", 2), 0.5)
            # The kernel may accept a connection although the process has ended, and then reset it.
            assert done.outcome in (Outcome.FAIL, Outcome.INFO)
            return (done.outcome, done.error) == (Outcome.FAIL, "connection refused")

        await until(refused)

    runner.run(scenario())
