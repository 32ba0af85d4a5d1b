"""Servers on other machines measure the values and the aims of faults, which a script injects."""

from __future__ import annotations

import json
import secrets
import subprocess
import time
from pathlib import Path

import pytest

import harness
from tests.faults.gauged_nodes import MAIN, OTHER, Nodes, proof_of
from tests.programs import gauge_server

pytestmark = pytest.mark.remote

STATEFULSET = """\
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: gauge}
spec:
  serviceName: gauge
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: gauge}}
  template:
    metadata: {labels: {app: gauge}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: code, configMap: {name: code}}]
      containers:
      - name: db
        image: lab/python:1
        command: [python3, /code/gauge_server.py, /tmp]
        volumeMounts: [{name: code, mountPath: /code}]
"""


def measure_values(nodes):
    one, two, third = nodes.system.nodes
    nodes.trip(one, two, MAIN)
    with nodes.inject(f"slow:delay=200ms:jitter=40ms@{one}/{two}") as fault:
        assert nodes.trip(one, two, MAIN) >= 2 * 0.160
    assert proof_of(fault)["delay_ms"] >= 150
    with nodes.inject(f"loss:share=30%@{one}/{two}") as fault:
        assert 90 <= nodes.arrived(one, two, MAIN, 200) <= 185
    assert 12 <= proof_of(fault)["percent"] <= 48
    with nodes.inject(f"bandwidth:rate=2mbit@{one}/{two}") as fault:
        assert nodes.trip(one, two, MAIN, 100_000) >= 100_000 * 8 / 2e6
    assert 0 < proof_of(fault)["kbit_per_s"] <= 2000
    with nodes.inject(f"partition:port={OTHER}@{one}/{two}") as fault:
        assert nodes.trip(one, two, OTHER, 0, 0.1) is None
        assert nodes.trip(one, two, MAIN) and nodes.trip(one, third, OTHER)
    assert proof_of(fault)["at_port"]
    with nodes.inject(f"partition:direction=out@{one}/{two}") as fault:
        lost = nodes.flood(one, two, MAIN, 20)
        assert nodes.arrived(two, one, MAIN, 20) == 20
    assert lost() == 0 and proof_of(fault)["links_cut"] == 1
    paused = nodes.inject(f"pause:for=300ms@{third}")
    paused.wait()
    assert proof_of(paused)["lasted_ms"] >= 300
    with pytest.raises(harness.EnvironmentFailure, match="does not work here"):
        nodes.inject(f"disk:read-error@{one}")


@pytest.mark.usefixtures("ssh_lab")
def test_servers_on_hosts_measure_each_value(monkeypatch):
    monkeypatch.chdir(Path(gauge_server.__file__).parent)
    options = {"server": "python3 gauge_server.py {data}", "client": gauge_server.Gauge}
    with harness.cluster(**options, hosts="n1,n2,n3", yes=True) as system:
        nodes = Nodes(system)
        measure_values(nodes)
        with nodes.inject("clock:offset=-2h@n2") as fault:
            assert time.time() <= nodes.do("n2", "time") + 7200 <= time.time()
        proof_of(fault)


@pytest.fixture
def namespace():
    name = f"gauge-{secrets.token_hex(4)}"
    subprocess.run(["kubectl", "create", "namespace", name], check=True)
    yield name
    subprocess.run(["kubectl", "delete", "namespace", name, "--wait=false"], check=True)


@pytest.mark.usefixtures("kubernetes_lab")
@pytest.mark.parametrize("is_running", [False, True], ids=["manifest", "statefulset"])
def test_servers_in_pods_measure_each_value(tmp_path, namespace, is_running):
    code = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "code"}}
    code["data"] = {"gauge_server.py": Path(gauge_server.__file__).read_text()}
    manifest = tmp_path / "gauge.yaml"
    manifest.write_text(f"{STATEFULSET}---\n{json.dumps(code)}\n")
    if is_running:
        kubectl = "kubectl", "--namespace", namespace
        subprocess.run([*kubectl, "apply", "-f", manifest], check=True)
        subprocess.run([*kubectl, "rollout", "status", "statefulset/gauge"], check=True)
    with harness.cluster(
        kubernetes="statefulset/gauge" if is_running else str(manifest),
        namespace=namespace,
        agent_image="lab/python:1",
        client=gauge_server.Gauge,
        ready_timeout=200,
        yes=True,
    ) as system:
        measure_values(Nodes(system))
