"""Tests how a manifest is checked and rewritten, and what the states of its Pods mean."""

from __future__ import annotations

import subprocess
import sys
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.runtime.remote.kubernetes import manifest_sealing
from harness.runtime.remote.kubernetes.manifest_file import Manifest
from harness.runtime.remote.kubernetes.manifest_rewrite import Changes, rewrite, trial_pod
from harness.runtime.remote.kubernetes.manifest_runs import seems_alive
from harness.runtime.remote.kubernetes.manifest_start import has_started

CHANGES = Changes("db", {"run": "r1"}, 60)
WITH_IMAGE = replace(CHANGES, image="tools:1")
WITH_LINKS = replace(WITH_IMAGE, links=True)
PROBE = {"tcpSocket": {"port": 7000}}
PROBES = dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), PROBE)
SERVER = {"name": "db", "image": "db:1", "command": ["db", "$(NAME)"], "args": ["--fast"]}


def named(kind: str, name: str, **more: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **more}


def statefulset(pod: Any = None, name: str = "shop", **spec: Any) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": "shop"}}, "spec": pod or {"containers": [SERVER]}}
    spec = {"serviceName": "peers", "selector": {"matchLabels": {"app": "shop"}}, **spec}
    return named("StatefulSet", name, apiVersion="apps/v1", spec={"template": template, **spec})


def rewritten_pod(pod: Any = None, changes: Changes = CHANGES) -> Any:
    return rewrite([statefulset(pod)], changes)[-1]["spec"]["template"]["spec"]


def test_everything_that_a_run_creates_has_its_label() -> None:
    empty = {"metadata": {"name": "data", "labels": None}}
    objects = [statefulset(volumeClaimTemplates=[empty]), named("ConfigMap", "code")]
    before = deepcopy(objects)
    config, result = rewrite(objects, CHANGES)
    spec = result["spec"]
    for labelled in (config, result, *spec["volumeClaimTemplates"]):
        assert labelled["metadata"]["labels"] == {"run": "r1"}
    both = {"app": "shop", "run": "r1"}
    assert spec["template"]["metadata"]["labels"] == spec["selector"]["matchLabels"] == both
    assert objects == before


def test_pods_and_their_names_exist_before_any_server_is_ready() -> None:
    services = [named("Service", name, spec={}) for name in ("peers", "public")]
    peers, public, result = rewrite([statefulset(), *services], CHANGES)
    assert (peers["spec"], public["spec"]) == ({"publishNotReadyAddresses": True}, {})
    assert result["spec"]["podManagementPolicy"] == "Parallel"


def test_no_port_is_published_beyond_the_cluster() -> None:
    outer = {"type": "LoadBalancer", "externalIPs": ["192.0.2.1"]}
    pod = {"containers": [SERVER | {"ports": [{"containerPort": 80, "hostPort": 80}]}]}
    objects = [
        named("Service", "public", spec=outer | {"ports": [{"port": 80, "nodePort": 30080}]}),
        named("Ingress", "web", apiVersion="networking.k8s.io/v1"),
        named("HTTPRoute", "web", apiVersion="gateway.networking.k8s.io/v1"),
        named("Pod", "tool", spec=deepcopy(pod)),
        statefulset(pod),
    ]
    service, tool, result = rewrite(Manifest.of("shop.yaml", objects).objects, CHANGES)
    assert service["spec"] == {"ports": [{"port": 80}]}
    for made in (tool, result["spec"]["template"]):
        assert made["spec"]["containers"][0]["ports"] == [{"containerPort": 80}]


def test_controllers_and_policies_select_no_older_pods() -> None:
    policy = named("NetworkPolicy", "deny", spec={"podSelector": {}})
    replicas = statefulset() | {"kind": "ReplicaSet"}
    policy, replicas, _ = rewrite([policy, replicas, statefulset()], CHANGES)
    assert policy["spec"]["podSelector"] == {"matchLabels": {"run": "r1"}}
    spec, both = replicas["spec"], {"app": "shop", "run": "r1"}
    assert spec["selector"]["matchLabels"] == spec["template"]["metadata"]["labels"] == both


def with_volume(volume: Any, *, read_only: bool = False, **spec: Any) -> dict[str, Any]:
    server = SERVER | {"volumeMounts": [{"name": "data", "readOnly": read_only}]}
    return statefulset({"containers": [server], "volumes": [{"name": "data", **volume}]}, **spec)


CLAIMED = {"persistentVolumeClaim": {"claimName": "orders"}}


@pytest.mark.parametrize(
    ("found", "selector", "name"),
    [
        (statefulset({"containers": [SERVER], "hostNetwork": True}), {}, "host"),
        (with_volume({"hostPath": {"path": "/srv"}}), {}, "/srv"),
        (with_volume(CLAIMED), {}, "orders"),
        (named("PersistentVolume", "disk"), {}, "disk"),
        (named("PersistentVolumeClaim", "old", spec={"volumeName": "disk"}), {}, "old"),
        (statefulset(), {"app": "shop"}, "live"),
    ],
)
def test_what_cannot_be_sealed_is_refused_unless_it_is_shared(
    found: Any, selector: Any, name: str
) -> None:
    services = [named("Service", "live", spec={"selector": selector})]
    with pytest.raises(UsageError, match=f"pass --share {name}"):
        manifest_sealing.check([found], services, ())
    manifest_sealing.check([found], services, [name])
    with pytest.raises(UsageError, match="unknown name in --share 'other'"):
        manifest_sealing.check([found], services, [name, "other"])


@pytest.mark.parametrize(
    "objects",
    [
        [with_volume(CLAIMED, read_only=True)],
        [with_volume(CLAIMED), named("PersistentVolumeClaim", "orders")],
        [with_volume(CLAIMED, volumeClaimTemplates=[{"metadata": {"name": "data"}}])],
    ],
)
def test_storage_that_is_new_or_only_read_is_allowed(objects: Any) -> None:
    services = [named("Service", "live", spec={"selector": {"app": "shop", "stage": "live"}})]
    manifest_sealing.check(objects, services, ())


def test_the_original_command_becomes_the_arguments_of_the_agent() -> None:
    kept = {"env": [{"name": "NAME"}], "workingDir": "/db", "securityContext": {"runAsUser": 7}}
    (server,) = rewritten_pod({"containers": [SERVER | kept | {"tty": True}]})["containers"]
    assert server["command"][0] == "python3"
    assert server["args"] == ["db", "$(NAME)", "--fast"]
    assert (server["stdin"], server["stdinOnce"], server["tty"]) == (True, True, False)
    assert kept.items() <= server.items()


def test_arguments_without_a_command_are_not_taken_for_one() -> None:
    (server,) = rewritten_pod({"containers": [{"name": "db", "args": ["rm"]}]})["containers"]
    assert server["args"] == []


def test_probes_and_hooks_that_would_fight_the_faults_are_removed() -> None:
    hooks = {"lifecycle": {"postStart": PROBE}}
    pod = rewritten_pod(
        {
            "containers": [SERVER | PROBES | hooks, {"name": "metrics", **PROBES, **hooks}],
            "initContainers": [{"name": "proxy", "restartPolicy": "Always", **PROBES}],
        }
    )
    server, metrics = pod["containers"]
    assert not server.keys() & {*PROBES, *hooks}
    assert metrics == {"name": "metrics", **hooks}
    assert pod["initContainers"][0].keys() & PROBES.keys() == {"startupProbe"}


def test_only_the_container_for_links_gets_rights() -> None:
    def added(changes: Changes) -> dict[str, Any]:
        pod = rewritten_pod(changes=changes)
        return {
            it["name"]: it.get("securityContext", {}).get("capabilities", {}).get("add")
            for it in (*pod["containers"], *pod.get("initContainers", ()))
        }

    assert added(CHANGES) == {"db": None}
    assert added(WITH_IMAGE) == {"db": None, "quorum-python": None}
    assert added(WITH_LINKS) == added(WITH_IMAGE) | {"quorum-links": ["NET_ADMIN", "NET_RAW"]}


@pytest.mark.parametrize("stated", [{}, {"resources": {"requests": {"cpu": "1"}}}])
def test_the_added_containers_state_resources_only_if_the_server_does(stated: Any) -> None:
    pod = rewritten_pod({"containers": [SERVER | stated]}, WITH_LINKS)
    added = pod["containers"][1], pod["initContainers"][0]
    assert ["resources" in it for it in added] == [bool(stated)] * 2


def test_a_container_ends_if_no_harness_connects() -> None:
    (server,) = rewritten_pod(changes=replace(CHANGES, wait_s=0.01))["containers"]
    with subprocess.Popen([sys.executable, *server["command"][1:]], stdin=subprocess.PIPE) as first:
        assert first.wait(30) == 0


@pytest.mark.slow
@pytest.mark.linux
def test_the_copy_of_python_uses_only_its_own_files(tmp_path: Path) -> None:
    pod = rewritten_pod(changes=WITH_IMAGE)

    def here(command: list[str]) -> list[str]:
        return [it.replace("$$", "$").replace("/.quorum", str(tmp_path)) for it in command]

    subprocess.run([sys.executable, *here(pod["initContainers"][0]["command"])[1:]], check=True)
    program = b"import asyncio, ctypes, zlib; print(open('/proc/self/maps').read())\n"
    agent = here(pod["containers"][0]["command"])
    maps = subprocess.run(agent, input=program, capture_output=True, check=True).stdout.decode()
    code = {line.split()[-1] for line in maps.splitlines() if " r-xp " in line and "/" in line}
    assert len(code) > 3
    assert all(it.startswith(str(tmp_path)) for it in code), code


def test_a_trial_pod_refers_to_nothing_that_does_not_exist_yet() -> None:
    pod = {"containers": [SERVER], "serviceAccountName": "own", "priorityClassName": "older"}
    claims = [{"metadata": {"name": "data"}}]
    objects = [statefulset(pod, volumeClaimTemplates=claims), named("ServiceAccount", "own")]
    spec = trial_pod(rewrite(objects, CHANGES))["spec"]
    assert "serviceAccountName" not in spec
    assert spec["priorityClassName"] == "older"
    assert "data" in [it["name"] for it in spec["volumes"]]


def test_the_names_of_pods_and_claims_follow_the_ordinals() -> None:
    claims = [{"metadata": {"name": "data"}}]
    found = statefulset(replicas=2, ordinals={"start": 5}, volumeClaimTemplates=claims)
    manifest = Manifest.of("shop.yaml", [named("Namespace", "shop"), found])
    assert manifest.objects == [found]
    assert manifest.pods == ("shop-5", "shop-6")
    assert manifest.claims == ("data-shop-5", "data-shop-6")


@pytest.mark.parametrize(
    ("objects", "words"),
    [
        ([named("Service", "peers")], "has no StatefulSet"),
        ([statefulset(), statefulset(name="cache")], r"has 2 StatefulSets \(shop, cache\)"),
        ([statefulset(replicas=0)], "without Pods"),
        ([statefulset(replicas="three")], "incomplete"),
        ([statefulset({"containers": []})], "incomplete"),
        ([statefulset(template=None)], "incomplete"),
        ([statefulset(volumeClaimTemplates=[{}])], "incomplete"),
        ([statefulset(), named("Service", "db", spec={"ports": [80]})], "field in the Service db"),
        ([statefulset(), named("Job", "")], "a Job without a name"),
        (
            [statefulset(), named("Secret", "", metadata={"name": "key", "namespace": "other"})],
            "Use only one",
        ),
    ],
)
def test_a_manifest_that_a_run_cannot_use_is_refused(objects: Any, words: str) -> None:
    with pytest.raises(UsageError, match=f"^shop.yaml .*{words}"):
        Manifest.of("shop.yaml", objects)


def test_one_of_several_containers_must_be_named() -> None:
    manifest = Manifest.of("shop.yaml", [statefulset({"containers": [{"name": "log"}, SERVER]})])
    assert manifest.container(["db"]) == SERVER
    with pytest.raises(UsageError, match=r"log, db.*--containers NAME"):
        manifest.container([])
    with pytest.raises(UsageError, match="unknown container 'bd'"):
        manifest.container(["bd"])


RUNS: dict[str, Any] = {"state": {"running": {}}}
WAITS = {"state": {"waiting": {"reason": "ContainerCreating"}}}
RESTARTED = RUNS | {"restartCount": 1}


def pod_with(**containers: Any) -> dict[str, Any]:
    statuses = [
        {"name": name, "image": "db:1", "restartCount": 0, **status}
        for name, status in containers.items()
    ]
    return named("Pod", "shop-0", status={"podIP": "10.0.0.1", "containerStatuses": statuses})


def test_a_pod_has_started_when_its_agents_can_connect() -> None:
    manifest = Manifest.of("shop.yaml", [statefulset()])
    crashes = {"state": {"terminated": {"exitCode": 1}}}
    assert has_started(pod_with(db=RUNS, metrics=crashes), manifest, CHANGES)
    assert not has_started(pod_with(db=WAITS), manifest, CHANGES)
    assert not has_started(pod_with(db=RUNS, **{"quorum-links": WAITS}), manifest, WITH_LINKS)
    with pytest.raises(EnvironmentFailure, match="db of shop-0 ended before the run began"):
        has_started(pod_with(db=crashes), manifest, CHANGES)


@pytest.mark.parametrize(
    ("states", "age_s", "alive"),
    [
        ([RUNS, RESTARTED], 1000, True),
        ([RESTARTED, RESTARTED], 10, False),
        ([RESTARTED, WAITS], 10, False),
        ([WAITS], 10, True),
        ([], 10, True),
        ([WAITS], 1000, False),
        ([], 1000, False),
    ],
)
def test_the_pods_show_whether_a_run_of_another_host_is_active(
    states: Any, age_s: int, alive: bool
) -> None:
    record = {
        "metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"},
        "data": {"container": "db", "wait_s": "60"},
    }
    now = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=age_s)
    assert seems_alive(record, [pod_with(db=it, metrics=RUNS) for it in states], now) is alive
