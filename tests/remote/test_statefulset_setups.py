"""Kubernetes with probes, evictions, quotas, and Pods that no StatefulSet owns."""

from __future__ import annotations

import asyncio
import json
import subprocess
from pathlib import Path

import pytest

from harness.core.verdict import ExitCode
from tests.remote.conftest import Lab
from tests.remote.pods import IDLE, provided
from tests.remote.statefulsets import AGENT, etcd, namespace, until

pytestmark = [pytest.mark.remote, pytest.mark.soak]


def test_the_verdict_names_the_probe_that_ended_a_server(
    kubernetes_lab: Lab, tmp_path: Path
) -> None:
    check = {"command": ["sh", "-c", "! rm /data/sick"]}
    probe = {"exec": check, "periodSeconds": 2, "timeoutSeconds": 60, "failureThreshold": 1}
    with namespace(kubernetes_lab, *etcd(server={"livenessProbe": probe})) as store:
        store.await_ready()
        options = "--nemesis", "none", "--time-limit", "30", "--rate", "10"
        command = store.command("run", *AGENT, *options)
        with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as run:
            assert run.stdout is not None
            assert any(" running " in line for line in run.stdout)
            store.kubectl("exec", "store-1", "--", "touch", "/data/sick")
            output = " ".join(run.stdout.read().split())
    verdict = output.partition("(exit code ")[2]
    assert "(Kubernetes: Container etcd failed liveness probe" in verdict, output
    assert "without a message" not in output
    assert "BROKEN" not in output


def test_an_eviction_and_a_lack_of_memory_are_named(kubernetes_lab: Lab, tmp_path: Path) -> None:
    async def reason(servers, node: str, *command: str, stdin: str = "") -> str:
        pid = (await servers.state(node)).pid
        await asyncio.to_thread(store.kubectl, *command, stdin=stdin)
        while (await servers.state(node)).pid == pid:  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        return str(await servers.why_ended(node))

    async def test() -> None:
        async with provided(store, tmp_path) as (cluster, _):
            wake = "exec", "store-0", "--", "sh", "-c", "echo >/data/never"
            assert "OOMKilled" in await reason(cluster.processes, "store-0", *wake)
            path = f"/api/v1/namespaces/{store.name}/pods/store-1/eviction"
            body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "store-1"}}
            evict = "create", "--raw", path, "--filename=-"
            assert "Evict" in await reason(
                cluster.processes, "store-1", *evict, stdin=json.dumps(body)
            )

    greedy = f"{IDLE}; sleep 2; exec dd if=/dev/zero of=/dev/null bs=200M"
    server = {"command": ["sh", "-c", greedy], "resources": {"limits": {"memory": "48Mi"}}}
    with namespace(kubernetes_lab, *etcd(server=server, terminationGracePeriodSeconds=5)) as store:
        store.await_ready()
        asyncio.run(test())


def test_pods_without_a_statefulset_under_a_quota(kubernetes_lab: Lab, tmp_path: Path) -> None:
    with namespace(kubernetes_lab, *etcd()) as store:
        store.await_ready()
        store.kubectl("delete", "statefulset/store", "--cascade=orphan")
        store.kubectl("create", "quota", "all", "--hard=limits.cpu=8,limits.memory=8Gi")
        until(lambda: store.kubectl("get", "quota/all", "--output=jsonpath={.status.used}"))
        options = "--nemesis", "partition,kill:one", "--time-limit", "15", "--rate", "30"
        code, output = store.run(tmp_path, *AGENT, "--kubernetes", "pods/app=store", *options)
        assert (code, "took effect" in output) == (ExitCode.VALID, True), output
        assert all(store.inside(it).is_clean for it in store.pods().values())
