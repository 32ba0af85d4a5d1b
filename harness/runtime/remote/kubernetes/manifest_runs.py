"""Creates and deletes the objects of a run, and finds those of lost runs.

Before any other object, a run creates its *record*: a ConfigMap that names the run's process and
the kinds of its objects. The record is deleted last. So ``harness clean`` needs no manifest.
Objects are deleted only by the run's label, which no older object can have.

A run refuses to start if one of its objects exists already.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from harness.core.errors import EnvironmentFailure, UsageError
from harness.runtime.docker.owner import Owner
from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure, Object
from harness.runtime.remote.kubernetes.manifest_file import Manifest
from harness.runtime.remote.kubernetes.manifest_rewrite import Changes

LABEL = "quorum-harness.manifest"
"""The label of all objects of a run. Its value is the name of the run's record."""

_RECORD = "quorum-harness.record"
_DELETE_S = 120
_REFUSALS = ("Forbidden", "Invalid", "BadRequest", "NotFound", "AlreadyExists")
_REFUSED = re.compile(r" is invalid|error validating data|denied the request")
"""Refusals for which kubectl prints no reason. The last one is that of a webhook."""


@dataclass(frozen=True, slots=True)
class Run:
    """The objects of one run. ``name`` is the name of its record."""

    kubectl: Kubectl
    name: str

    @property
    def selector(self) -> str:
        return f"{LABEL}={self.name}"

    def create(self, objects: Sequence[Object], changes: Changes) -> None:
        """Creates the record, and then the rewritten objects, of which the StatefulSet is last."""
        *others, statefulset = objects
        data = {
            "owner": Owner.here().label,
            "kinds": ",".join(sorted({_kind(it) for it in objects})),
            "statefulset": statefulset["metadata"]["name"],
            "container": changes.container,
            "wait_s": str(changes.wait_s),
        }
        metadata = {"name": self.name, "labels": {_RECORD: "manifest"}}
        record = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        # kubectl continues after an error in a list. So no Pod starts unless all the rest exists.
        for step in ([record], others, [statefulset]):
            if step:
                self.kubectl.run("create", "--filename=-", stdin=_list(step))

    def remove(self) -> None:
        """Deletes the run's objects and its claims, and waits until they are gone.

        Raises:
            EnvironmentFailure: something is left. The record then stays as well.
        """
        try:
            record = self.kubectl.get("configmap", self.name)
            if record is None:
                return
            # As long as the StatefulSet exists, it would create the claims again.
            self._delete(record["data"]["kinds"], "--cascade=foreground")
            self._delete("persistentvolumeclaim")
            self.kubectl.delete("configmap", self.name)
        except KubectlFailure as error:
            raise EnvironmentFailure(
                f"Objects with the label {self.selector} may be left: {error.words.rstrip('.')}. "
                "Remove them with harness clean --kubernetes."
            ) from None

    def _delete(self, kinds: str, *options: str) -> None:
        options += f"--selector={self.selector}", f"--timeout={_DELETE_S}s"
        # The kinds come from the cluster, so they must not be taken for an option.
        self.kubectl.run("delete", *options, "--", kinds, limit_s=_DELETE_S + 10)


def lost_runs(kubectl: Kubectl) -> dict[str, Run]:
    """The runs in kubectl's namespace that are over, by a description of what they left."""
    lost = {}
    for record in kubectl.items("configmap", f"{_RECORD}=manifest"):
        run, data = Run(kubectl, record["metadata"]["name"]), record["data"]
        owner = Owner.parse(data["owner"])
        alive = owner.alive() if owner else None
        if alive is None:
            alive = seems_alive(record, kubectl.items("pod", run.selector), datetime.now(UTC))
        if not alive:
            lost[f"statefulset/{data['statefulset']} and all objects with {run.selector}"] = run
    return lost


def seems_alive(record: Object, pods: Sequence[Object], now: datetime) -> bool:
    """Whether a run of another host is active, judged by its Pods.

    An agent's container restarts when its harness is lost, or has not connected in time.
    """
    data = record["data"]
    statuses = [
        status
        for pod in pods
        for status in pod["status"].get("containerStatuses", ())
        if status["name"] == data["container"]
    ]
    first = [it for it in statuses if not it["restartCount"] and "terminated" not in it["state"]]
    if any("running" in it["state"] for it in first):
        return True
    age = now - datetime.fromisoformat(record["metadata"]["creationTimestamp"])
    return len(first) == len(statuses) and age.total_seconds() < float(data["wait_s"])


def refuse_existing(kubectl: Kubectl, manifest: Manifest) -> None:
    """Checks that a run would take over no object. That includes old claims with their data.

    Raises:
        UsageError: an object with the name of one of the run's objects exists.
    """
    implied = (("Pod", manifest.pods), ("PersistentVolumeClaim", manifest.claims))
    wanted = [manifest.statefulset, *manifest.objects] + [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}
        for kind, names in implied
        for name in names
    ]
    found = kubectl.json("get", "--filename=-", "--ignore-not-found", stdin=_list(wanted))
    for existing in found.get("items", [found] if found else []):
        name = f"{existing['kind'].lower()}/{existing['metadata']['name']}"
        if LABEL in existing["metadata"].get("labels", {}):
            raise UsageError(
                f"{name} belongs to another run. Wait for its end, or pass another --namespace. "
                f"If that run was lost, use harness clean --kubernetes {manifest.path}."
            )
        raise UsageError(
            f"{name} exists already, and a run changes only objects that it creates. Pass another "
            f"--namespace, or test what runs with --kubernetes statefulset/{manifest.name}."
        )


def refusal(kubectl: Kubectl, objects: Sequence[Object]) -> KubectlFailure | None:
    """Why the API server would not create these objects, or None. Creates nothing.

    Raises:
        KubectlFailure: the API server gave no answer.
    """
    try:
        kubectl.run("create", "--filename=-", "--dry-run=server", stdin=_list(objects))
    except KubectlFailure as error:
        if error.reason not in _REFUSALS and not _REFUSED.search(error.words):
            raise
        error.words = re.sub(r'error validating "STDIN": |; if you choose to.*', "", error.words)
        return error
    return None


def _kind(found: Object) -> str:
    group = found["apiVersion"].rpartition("/")[0]
    return f"{found['kind'].lower()}.{group}".rstrip(".")


def _list(objects: Sequence[Object]) -> bytes:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}).encode()
