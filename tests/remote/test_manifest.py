"""Tests runs that create the Pods of a user's manifest, in the Kubernetes lab."""

from __future__ import annotations

import json
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests import services
from tests.cli import commands
from tests.cli.commands import until
from tests.remote.conftest import Lab
from tests.support.marks import in_soak
from tests.support.rates import at_rate, first_conclusive, reports

pytestmark = [pytest.mark.remote, pytest.mark.usefixtures("kubernetes_lab")]

SERVICE = """\
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {clusterIP: None, selector: {app: shop}}
"""

STATEFULSET = """\
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop}
spec:
  serviceName: shop
  replicas: 3
  selector: {matchLabels: {app: shop}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      securityContext: {runAsUser: 1000, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes: [{name: code, configMap: {name: code}}]
      containers:
      - name: db
        image: lab/python:1
        workingDir: /code
        command: [sh, start.sh]
        args: [$(ADDRESS), /data]
        env:
        - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        volumeMounts: [{name: code, mountPath: /code}, {name: data, mountPath: /data}]
        readinessProbe: {exec: {command: ["false"]}}
        livenessProbe: {tcpSocket: {port: 7000}, periodSeconds: 1, failureThreshold: 1}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
"""

NO_CLAIMS = (
    STATEFULSET[: STATEFULSET.index("  volumeClaimTemplates")]
    + STATEFULSET[STATEFULSET.index("  template:") :]
).replace("volumes: [", "volumes: [{name: data, emptyDir: {}}, ")
"""For tests that need no claims, because the lab has only a few volumes."""

START = """\
set -e
echo "$NAME starts as $(id -u) in $PWD"
peers=$(python3 -S -c "import socket
others = {'shop-0', 'shop-1', 'shop-2'} - {'$NAME'}
print(','.join(socket.gethostbyname(it + '.shop') for it in others))")
exec python3 ids.py "$1" "$peers" "$2" $3
"""
"""It asks for each name only once, so it fails if a server starts before the names exist."""

ETCD = """\
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop}
spec:
  serviceName: shop
  replicas: 3
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers: [{name: db, image: "lab/etcd:1"}]
"""

ETCD_SERVER = (
    "etcd --name {node} --data-dir {data} --initial-cluster {nodes:{node}=http://{address}:2380} "
    "--listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380 "
    "--listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379"
)

CLIENT = ("--client", f"{services.HERE}/clients.py:Ids", "--workload", "unique-ids")
PATIENT = ("--yes", "--ready-timeout", "200", "--recovery-timeout", "200")
IMAGE = ("--agent-image", "lab/python:1")
PODS = ("shop-0", "shop-1", "shop-2")
KINDS = "statefulset,pod,service,configmap,persistentvolumeclaim"


@dataclass
class Namespace:
    """A new namespace. The harness has only the role ``edit`` in it."""

    name: str
    folder: Path

    def kubectl(self, *arguments: str, check: bool = True) -> str:
        command = ["kubectl", "--namespace", self.name, *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=check).stdout

    def objects(self) -> set[str]:
        return {*self.kubectl("get", KINDS, "-o", "name").split()} - {"configmap/kube-root-ca.crt"}

    def write(self, statefulset: str = NO_CLAIMS) -> None:
        """Writes the manifest as a folder that has a List and a file with two documents."""
        names = "replica.py", "ids.py", "job_queue.py"
        files = {it: (services.HERE / it).read_text() for it in names}
        code: dict[str, Any] = {"apiVersion": "v1", "kind": "ConfigMap"}
        code |= {"metadata": {"name": "code"}, "data": files | {"start.sh": START}}
        (self.folder / "shop").mkdir(exist_ok=True)
        listed = {"apiVersion": "v1", "kind": "List", "items": [code]}
        (self.folder / "shop/code.json").write_text(json.dumps(listed))
        (self.folder / "shop/shop.yaml").write_text(f"{statefulset}---\n{SERVICE}")

    @property
    def options(self) -> tuple[str, ...]:
        return "--kubernetes", "shop", "--namespace", self.name, "--kubectl", "kubectl --as=tester"

    def run(self, *options: str, client: tuple[str, ...] = CLIENT) -> tuple[int, str]:
        arguments = "run", *self.options, *client, *PATIENT, *options
        done = commands.harness(*arguments, cwd=self.folder)
        return done.returncode, done.stdout + done.stderr

    def start(self, *options: str) -> subprocess.Popen[str]:
        arguments = "run", *self.options, *CLIENT, *PATIENT, "--time-limit", "600", *options
        return commands.start(*arguments, cwd=self.folder)

    def clean(self) -> str:
        done = commands.harness("clean", *self.options, cwd=self.folder)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def has_load(self) -> bool:
        return any(it.stat().st_size for it in self.folder.glob("runs/*/*/history.jsonl"))


@pytest.fixture
def namespace(tmp_path: Path) -> Iterator[Namespace]:
    made = Namespace(f"manifest-{secrets.token_hex(4)}", tmp_path)
    made.kubectl("create", "namespace", made.name)
    made.kubectl("create", "rolebinding", "tester", "--clusterrole=edit", "--user=tester")
    made.write()
    yield made
    made.kubectl("delete", "namespace", made.name, "--wait=false")


def verdict(namespace: Namespace, *options: str, **more: Any) -> tuple[int, str]:
    options += "--intensity", "brutal"
    return first_conclusive(lambda seed: namespace.run(*options, "--seed", str(seed), **more))


def test_a_correct_service_passes_and_nothing_is_left(namespace: Namespace) -> None:
    namespace.write(STATEFULSET)
    # A partition proves nothing while all Pods restart, so there must be time for another one.
    faults = "--nemesis", "kill,pause,partition", "--time-limit", "24"
    code, output = verdict(namespace, *faults, *IMAGE)
    assert code == 0, output
    assert not namespace.objects()
    logs = [it.read_text() for it in namespace.folder.glob("runs/*/2*/nodes/*/log.txt")]
    assert all(any(f"{pod} starts as 1000 in /code" in it for it in logs) for pod in PODS)
    assert any(it.count("starts as") > 1 for it in logs)


def test_a_bug_is_found_in_a_restricted_namespace(namespace: Namespace) -> None:
    namespace.kubectl(
        "label", "namespace", namespace.name, "pod-security.kubernetes.io/enforce=restricted"
    )
    namespace.write(NO_CLAIMS.replace("/data]", "/data, --bug]"))
    code, output = namespace.run("--nemesis", "partition", *IMAGE)
    assert code == 5 and "NET_ADMIN" in output and "restricted" in output, output
    code, output = verdict(namespace, "--nemesis", "kill:all", "--time-limit", "6", *IMAGE)
    assert code == 1, output
    assert not namespace.objects()


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_a_bug_that_needs_a_partition_is_found(namespace: Namespace) -> None:
    """``--server`` replaces the command, and runs in the container's working directory."""
    sidecar = "      - {name: other, image: 'lab/python:1', command: [sleep, inf]}\n"
    namespace.write(NO_CLAIMS + sidecar)
    client = "--client", f"{services.HERE}/clients.py:JobQueue", "--workload", "job-queue"
    server = "--server", "python3 job_queue.py {address} {peers:7000} /data --bug"
    options = *server, *IMAGE, "--containers", "db", "--nemesis", "partition:leader,pause,kill"

    def once(seed: int) -> tuple[int, str]:
        return namespace.run(*options, "--seed", str(seed), client=client)

    at_rate(1, 3, once, reports("BROKEN"))


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_an_image_without_python_gets_that_of_the_agent_image(namespace: Namespace) -> None:
    namespace.write(ETCD)
    client = "--target", "etcd", "--server", ETCD_SERVER
    code, output = namespace.run("--nemesis", "kill", client=client)
    assert code == 5 and "lab/etcd:1 has no python3" in output, output
    assert not namespace.objects()
    faults = "--nemesis", "kill,pause,partition", "--time-limit", "15"
    code, output = verdict(namespace, *faults, *IMAGE, client=client)
    assert code == 0, output


TRACES = """\
cd /proc
for pid in [0-9]*; do
    grep -qs {namespace} $pid/root/etc/resolv.conf || continue
    case $(tr '\\0' ' ' <$pid/cmdline) in
    "python3 ids.py"*) grep -q stopped $pid/status && echo paused || echo running ;;
    *"sleep inf"*) nsenter -n -t $pid nft list ruleset | grep -qi quorum && echo rules ;;
    esac
done
"""
"""Prints a word for each server of a namespace, and for each Pod with the harness's rules."""

LOST = """
import signal, sys, harness
with harness.cluster(kubernetes="shop", namespace=sys.argv[1], client=sys.argv[2], yes=True,
                     agent_image="lab/python:1", ready_timeout=200, firewall=sys.argv[3]) as system:
    system.pause("shop-0")
    system.isolate("shop-1")
    print("ready", flush=True)
    signal.pause()
"""


@pytest.mark.parametrize(
    ("loss", "firewall"),
    [("kill", "nft"), in_soak("cable", "iptables")],
)
def test_a_lost_run_leaves_no_fault_and_clean_removes_it(
    namespace: Namespace, kubernetes_lab: Lab, loss: str, firewall: str
) -> None:
    def traces() -> list[str]:
        script, lab = TRACES.format(namespace=namespace.name), kubernetes_lab
        return sorted("".join(lab.run(it, script, check=False) for it in lab.machines).split())

    command = [sys.executable, "-c", LOST, namespace.name, CLIENT[1], firewall]
    with subprocess.Popen(
        command, cwd=namespace.folder, env=commands.environment(), stdout=subprocess.PIPE
    ) as lost:
        try:
            assert lost.stdout is not None and b"ready\n" in lost.stdout
            objects = namespace.objects()
            namespace.clean()
            assert "belongs to another run" in namespace.run("--nemesis", "kill")[1]
            assert namespace.objects() == objects
            assert traces() == ["paused", *["rules"] * 3, "running", "running"]
            with kubernetes_lab.cable_pulled() if loss == "cable" else nullcontext():
                lost.kill()
                until(lambda: not traces(), 10, "the servers and the rules are gone")
        finally:
            lost.kill()
    (namespace.folder / "shop/code.json").unlink()
    assert "statefulset/shop" in namespace.clean()
    assert not namespace.objects()


@pytest.mark.soak
def test_the_loss_of_a_pod_is_no_verdict_about_the_service(namespace: Namespace) -> None:
    with namespace.start("--nemesis", "pause", "--time-limit", "30") as run:
        try:
            until(namespace.has_load, 120, "the load has begun")
            namespace.kubectl("delete", "pod", "shop-1", "--wait=false")
            output = run.communicate(timeout=150)[0]
        finally:
            run.kill()
    assert run.returncode == 5 and "shop-1" in output, output
    assert not namespace.objects()


@pytest.mark.soak
@pytest.mark.parametrize("moment", ["objects", "load"])
def test_nothing_is_left_after_ctrl_c(namespace: Namespace, moment: str) -> None:
    has_come = namespace.has_load if moment == "load" else lambda: bool(namespace.objects())
    with namespace.start("--nemesis", "pause") as run:
        try:
            until(has_come, 120, moment)
        finally:
            os.killpg(run.pid, signal.SIGINT)
        output = run.communicate(timeout=150)[0]
    assert "Traceback" not in output
    assert not namespace.objects(), output


@pytest.mark.soak
@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("image: lab/python:1", "image: lab/none:1\n        imagePullPolicy: Never", "lab/none:1"),
        ("[sh, start.sh]", "[sh, -c, 'echo no license; exit 1']", "no license"),
        ("[sh, start.sh]", "[absent]", "absent is not installed"),
    ],
)
def test_nothing_is_left_after_a_failed_start(
    namespace: Namespace, old: str, new: str, words: str
) -> None:
    namespace.write(NO_CLAIMS.replace(old, new))
    code, output = namespace.run("--nemesis", "kill", "--ready-timeout", "5")
    assert code == 5 and words in output, output
    assert not namespace.objects()


CLAIM = """\
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-shop-2}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""


@pytest.mark.parametrize("older", [SERVICE, CLAIM], ids=["service", "claim"])
def test_an_object_that_exists_is_left_alone(namespace: Namespace, older: str) -> None:
    namespace.write(STATEFULSET)
    (namespace.folder / "older.yaml").write_text(older)
    name = namespace.kubectl("create", "-f", str(namespace.folder / "older.yaml"), "-o", "name")
    code, output = namespace.run("--nemesis", "kill")
    assert code == 2 and f"{name.strip()} exists already" in output, output
    assert "statefulset/shop" in output
    assert namespace.objects() == {name.strip()}


def test_an_older_service_sends_no_requests_to_the_run(namespace: Namespace) -> None:
    (namespace.folder / "older.yaml").write_text(SERVICE.replace("name: shop", "name: live"))
    namespace.kubectl("create", "-f", str(namespace.folder / "older.yaml"))
    code, output = namespace.run("--nemesis", "kill")
    assert code == 2 and "--share live" in output, output
    assert namespace.objects() == {"service/live"}


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("replicas: 3", "replicas: [3", "error parsing"),
        ("emptyDir: {}", "hostPath: {path: /srv}", "--share /srv"),
        ("kind: StatefulSet", "kind: StatefulSett", "no matches for kind"),
        ("workingDir", "workDir", "unknown field"),
        ("name: db", "name: d_b", "is invalid"),
        ("command: [sh, start.sh]", "", "--server"),
    ],
)
def test_a_bad_manifest_is_reported_in_one_line(
    namespace: Namespace, old: str, new: str, words: str
) -> None:
    namespace.write(NO_CLAIMS.replace(old, new))
    code, output = namespace.run("--nemesis", "kill")
    assert (code, len(output.splitlines())) == (2, 1) and words in output, output
