"""The parts of ``--kubernetes statefulset/NAME`` that need no cluster."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from harness.core.cluster import Provision
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runtime.remote.kubernetes import KubernetesRuntime
from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure
from harness.runtime.remote.kubernetes.members import StatefulSet
from harness.runtime.remote.kubernetes.servers import back_off_s
from harness.runtime.remote.kubernetes.statefulset import statefulset_in
from harness.runtime.remote.kubernetes.without_agents import PlainCluster
from tests.unit.runtime.kubernetes.members import member


def test_an_error_of_kubectl_is_one_line_with_the_words_of_the_server() -> None:
    stderr = (
        "E1226 11:00:00.000000 1 memcache.go:265] noise\nWarning: old\n"
        'Error from server (Forbidden): error when creating "STDIN": pods is\nforbidden\n'
    )
    with pytest.raises(KubectlFailure, match=r"^kubectl get failed: pods is forbidden$") as raised:
        Kubectl(("sh", "-c", 'printf %s "$0" >&2; exit 1', stderr)).run("get")
    assert raised.value.reason == "Forbidden"


def test_kubectl_has_a_time_limit() -> None:
    with pytest.raises(KubectlFailure, match=r"no answer within 0\.05 s"):
        Kubectl(("sleep",)).run("60", limit_s=0.05)


@pytest.mark.parametrize(
    ("option", "name"),
    [("sts/a", "a"), ("statefulsets.apps/a", "a"), ("sts/a.yaml", None), ("deploy/a", None)],
)
def test_the_ways_to_name_a_statefulset(option: str, name: str | None) -> None:
    assert statefulset_in(option) == name


@pytest.mark.parametrize("option", ["deployment/shop", "shop", "sts/", "sts/--all"])
def test_other_names_are_refused(option: str) -> None:
    with pytest.raises(UsageError, match="statefulset/NAME"):
        KubernetesRuntime().use(RunSpec(kubernetes=option))


@pytest.mark.parametrize(("text", "seconds"), [("10s", 10), ("1m20s", 80), ("5m0s", 300)])
def test_the_back_off_is_read(text: str, seconds: int) -> None:
    message = f"back-off {text} restarting failed container=db"
    assert back_off_s(member({"waiting": {"message": message}})) == seconds


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({}, "None"),
        ({"volumes": [{"name": "data", "emptyDir": {}}]}, "emptyDir volume data"),
        ({"volumes": [{"name": "data", "ephemeral": {}}]}, "ephemeral volume data"),
        ({"containers": [{"name": "db"}, {"name": "proxy"}]}, "proxy would end"),
        ({"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]}, "proxy would end"),
        ({"policy": "OrderedReady"}, "OrderedReady"),
        ({"revision": "2"}, "newer revision"),
        ({"kubectl": "false"}, "lack the right"),
    ],
)
def test_when_a_pod_may_be_deleted(change: dict[str, Any], words: str) -> None:
    manifest = {
        "spec": {"podManagementPolicy": change.get("policy", "Parallel")},
        "status": {"updateRevision": change.get("revision", "1")},
    }
    target = StatefulSet(Kubectl((change.get("kubectl", "true"),)), manifest, "db")
    assert words in str(target.why_keep(member({}, **change)))


def test_without_agents_clients_connect_to_the_latest_address(tmp_path: Path) -> None:
    servers = Mock(addresses={})
    cluster = PlainCluster(Provision("x", ("db-0",), tmp_path), servers)
    servers.addresses = {"db-0": "127.0.0.1"}
    assert (cluster.nodes, cluster.home("db-0")) == (("db-0",), tmp_path / "db-0")
    assert cluster.place("db-0").addresses == servers.addresses

    async def peer(port: int) -> object:
        _, writer = await cluster.dial("db-0", port, 30)
        writer.close()
        return writer.get_extra_info("peername")

    with socket.create_server(("127.0.0.1", 0)) as server:
        assert asyncio.run(peer(server.getsockname()[1])) == server.getsockname()
