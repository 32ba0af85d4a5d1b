"""Faults of a StatefulSet while Kubernetes restarts and replaces its Pods."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Iterator
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from harness.core.cluster import Limit, LinkBehaviour
from harness.core.errors import EnvironmentFailure
from harness.core.verdict import ExitCode
from tests.remote.conftest import Lab
from tests.remote.pods import IDLE, provided
from tests.remote.statefulsets import AGENT, PODS, Namespace, etcd, namespace, until

pytestmark = [pytest.mark.remote, pytest.mark.soak]

BACKS_OFF = os.environ.get("QUORUM_LAB_BACKOFF") == "300s"
ISOLATED = {"store-0": frozenset(PODS), **dict.fromkeys(PODS[1:], frozenset({"store-0"}))}


async def reached(condition: Any) -> Any:
    return await asyncio.to_thread(until, condition, 150)


async def replace_pod(store: Namespace, said: list[str]) -> None:
    await asyncio.to_thread(store.kubectl, "delete", "pod", "store-0")
    await reached(lambda: any(it.startswith("store-0 is a new Pod") for it in said))


@pytest.fixture
def store(kubernetes_lab: Lab) -> Iterator[Namespace]:
    """Servers that are only called etcd, because a real member cannot return without its data."""
    server = {"command": ["sh", "-c", IDLE]}
    with namespace(kubernetes_lab, *etcd(server=server)) as made:
        made.await_ready()
        yield made


def test_a_restarted_container_is_held_until_the_start(store: Namespace, tmp_path: Path) -> None:
    pod = store.pods()["store-1"]

    def is_held() -> bool:
        return any(state == "T" for _, _, state in store.inside(pod).processes)

    async def test() -> None:
        async with provided(store, tmp_path) as (cluster, _):
            servers = cluster.processes
            await servers.kill("store-1")
            await reached(is_held)
            await servers.resume("store-1")  # as at the end of an overlapping pause
            assert (await servers.state("store-1")).state == "gone"
            assert await asyncio.to_thread(is_held)
            await servers.start("store-1")
            assert (await servers.state("store-1")).state == "running"
            await servers.pause("store-1")
            # A probe or a user may start further processes in the container.
            extra = "exec", "store-1", "--", "sleep", "600"
            visitor = await asyncio.create_subprocess_exec("kubectl", "-n", store.name, *extra)
            await reached(lambda: store.inside(pod).state("sleep") == "running")
            assert (await servers.state("store-1")).state == "stopped"
            visitor.kill()
            await visitor.wait()
            await cluster.resources.limit("store-2", Limit(cpu=0.5, files=True))
            assert (await cluster.resources.hits("store-2")).exhausted
        assert not any(store.inside(it).has_fault for it in store.pods().values())

    asyncio.run(test())


def test_a_killed_container_of_an_agent_undoes_its_faults(store: Namespace, tmp_path: Path) -> None:
    pod = store.pods()["store-0"]
    host = pod["spec"]["nodeName"]

    def kill_guardian() -> None:
        (agent,) = (it for it in store.agents().values() if it["spec"]["nodeName"] == host)
        pids = [it[0] for it in store.inside(agent).processes if it[1] == "python3"]
        store.lab.run(host, f"kill -KILL {' '.join(map(str, pids))}")

    async def test() -> None:
        async with provided(store, tmp_path) as (cluster, _):
            await cluster.network.cut("P1", ISOLATED)
            await cluster.resources.limit("store-0", Limit(cpu=0.5))
            await cluster.processes.pause("store-0")
            assert (await asyncio.to_thread(store.inside, pod)).is_limited
            await asyncio.to_thread(kill_guardian)
            await reached(lambda: store.inside(pod).is_clean)

    asyncio.run(test())


@pytest.mark.parametrize("moves", [False, True])
def test_a_new_pod_gets_the_current_faults(store: Namespace, tmp_path: Path, moves: bool) -> None:
    async def test() -> None:
        host = store.pods()["store-0"]["spec"]["nodeName"]
        (other,) = {*store.lab.machines} - {host}
        closed = host if moves else other
        async with provided(store, tmp_path) as (cluster, said):
            network, old = cluster.network, cluster.addresses["store-0"]
            await network.cut("P1", ISOLATED)
            await network.shape("S1", {("store-1", "store-0"): LinkBehaviour(delay_ns=200_000_000)})
            await asyncio.to_thread(store.kubectl, "cordon", closed)
            try:
                await replace_pod(store, said)
            finally:
                await asyncio.to_thread(store.kubectl, "uncordon", closed)
            pod = (await asyncio.to_thread(store.pods))["store-0"]
            assert pod["spec"]["nodeName"] == (other if moves else host)
            assert old != cluster.addresses["store-0"] == pod["status"]["podIP"]
            links = [*permutations(PODS, 2)]
            assert await network.probe(links, 3) == {it: "store-0" not in it for it in links}
            await network.cut("P1", {})
            assert all((await network.probe(links, 10)).values())
            assert await network.round_trip(("store-1", "store-0"), 10) >= 200_000_000
        assert "quorum" not in store.inside(pod).rules.lower()

    asyncio.run(test())


def test_a_new_pod_out_of_reach_ends_the_run(store: Namespace, tmp_path: Path) -> None:
    async def test() -> None:
        host = store.pods()["store-0"]["spec"]["nodeName"]
        async with provided(store, tmp_path) as (cluster, _):
            await asyncio.to_thread(store.forbid_agents)
            await asyncio.to_thread(store.kubectl, "cordon", host)
            try:
                await asyncio.to_thread(store.kubectl, "delete", "pod", "store-0")
                with pytest.raises(EnvironmentFailure, match="the new Pod is out of reach"):
                    await cluster.processes.await_restarts()
            finally:
                await asyncio.to_thread(store.kubectl, "uncordon", host)

    asyncio.run(test())


def test_a_restart_by_a_liveness_probe_is_noticed(kubernetes_lab: Lab, tmp_path: Path) -> None:
    async def test(store: Namespace) -> None:
        async with provided(store, tmp_path) as (cluster, said):
            await cluster.processes.await_restarts()
            assert await cluster.processes.disturbance() is None
            await cluster.processes.pause("store-0")
            await reached(
                lambda: any("store-0 (Container etcd failed liveness" in it for it in said)
            )
            assert "store-0" in await cluster.processes.disturbance()
            await cluster.processes.await_restarts()
            assert (await cluster.processes.state("store-0")).state == "running"

    runs = {"command": ["sh", "-c", "! grep -q stopped /proc/1/status"]}
    probe = {"exec": runs, "periodSeconds": 3, "timeoutSeconds": 60, "failureThreshold": 1}
    server = {"command": ["sh", "-c", IDLE], "livenessProbe": probe}
    with namespace(kubernetes_lab, *etcd(server=server)) as store:
        store.await_ready()
        asyncio.run(test(store))


def test_links_of_pods_in_the_host_network_are_refused(kubernetes_lab: Lab, tmp_path: Path) -> None:
    server = {"command": ["sleep", "inf"], "ports": [{"containerPort": 7000}]}
    objects = etcd(hostNetwork=True, server=server)
    objects[1]["spec"]["replicas"] = 2

    async def test() -> None:
        async with provided(store, tmp_path) as (cluster, _):
            with pytest.raises(EnvironmentFailure, match="no agent controls the links"):
                await cluster.network.cut("P1", {"store-0": frozenset({"clients"})})
            await cluster.processes.pause("store-0")
            assert (await asyncio.to_thread(store.inside, pod)).state("sleep") == "stopped"

    with namespace(kubernetes_lab, *objects) as store:
        pod = store.await_ready(2)["store-0"]
        code, output = store.run(tmp_path, *AGENT, "--nemesis", "partition")
        assert (code, "the Pods use hostNetwork" in output) == (ExitCode.ENVIRONMENT, True), output
        asyncio.run(test())


def test_clean_undoes_a_lost_run_and_spares_an_active_one(store: Namespace, tmp_path: Path) -> None:
    async def active() -> None:
        async with provided(store, tmp_path) as (cluster, _):
            await cluster.processes.pause("store-0")
            cleaned = await asyncio.to_thread(store.run, tmp_path, *AGENT, verb="clean")
            assert cleaned == (0, "Nothing to remove.")
            assert (await cluster.processes.state("store-0")).state == "stopped"

    asyncio.run(active())
    until(lambda: not store.agents())
    # This process ends without deleting its agents' Pods.
    lose = f"""
import asyncio, os, pathlib
from tests.remote.pods import provided
from tests.remote.statefulsets import Namespace
async def lose():
    async with provided(Namespace(None, {store.name!r}), pathlib.Path({str(tmp_path)!r})):
        os._exit(0)
asyncio.run(lose())
"""
    assert os.spawnl(os.P_WAIT, sys.executable, sys.executable, "-c", lose) == 0
    until(lambda: {it["status"]["phase"] for it in store.agents().values()} == {"Succeeded"})
    pod = store.pods()["store-0"]
    (pid,) = (it[0] for it in store.inside(pod).processes if it[1] == "etcd")
    left = f"kill -STOP {pid}; nsenter -t {pid} -n nft add table ip quorum_cut"
    store.lab.run(pod["spec"]["nodeName"], left)
    code, output = store.run(tmp_path, verb="clean")
    assert code == 0
    for words in ("pod/quorum-harness-", "pause of store-0", "firewall rules of store-0"):
        assert f"removed {words}" in output
    assert store.inside(pod).is_clean
    until(lambda: not store.agents())


@pytest.mark.skipif(not BACKS_OFF, reason="needs a lab with QUORUM_LAB_BACKOFF=300s")
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("claims", "words"), [(False, "is not deleted"), (True, "is deleted")])
def test_the_back_off_causes_no_violation(
    kubernetes_lab: Lab, tmp_path: Path, claims: bool, words: str
) -> None:
    with namespace(kubernetes_lab, *etcd(claims=claims)) as store:
        store.await_ready()
        faults = "--nemesis", "kill:all", "--time-limit", "150", "--rate", "20", "--seed", "1"
        code, output = store.run(tmp_path, *AGENT, *faults, "--recovery-timeout", "60")
        assert (code, f"The Pod {words}" in output) == (ExitCode.VALID, True), output
