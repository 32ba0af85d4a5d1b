"""Rewrites the objects of a user's manifest, so that agents control the StatefulSet's Pods.

The agent becomes the first process of the server's container, and starts the server as its child.
So it needs no rights to kill or pause it, and a kill does not restart the container.

If your image has no Python, the harness copies Python from ``--agent-image``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path

from harness.runtime.remote.kubernetes.kubectl import Object
from harness.runtime.remote.kubernetes.manifest_sealing import part, seal
from harness.runtime.remote.site import FIRST_LINE

FOLDER = "/.quorum"
"""A volume in the agents' containers, whose own file systems may be read-only."""
LINKS = "quorum-links"
"""The container of the agent that controls the links."""
COPIER = "quorum-python"
"""The init container that copies Python from the agent's image."""

_VOLUME = "quorum-harness"
_MOUNT = {"name": _VOLUME, "mountPath": FOLDER}
_COPY = f"{FOLDER}/python"
_COPIED_PYTHON = (f"{_COPY}/loader", "--library-path", f"{_COPY}/libraries", f"{_COPY}/bin/python3")
_ANY_USER = 65534
_RESOURCES = {
    "requests": {"cpu": "100m", "memory": "64Mi"},
    "limits": {"cpu": "1", "memory": "256Mi"},
}
"""The resources of the harness's own containers. A quota refuses containers that state none."""


@dataclass(frozen=True, slots=True)
class Changes:
    """How a run changes a manifest.

    Attributes:
        container: the name of the server's container.
        labels: the labels of the run, which every object gets.
        wait_s: how long an agent's container waits for the harness before it ends.
        image: ``--agent-image``. If it is set, the agent uses the Python of this image.
        links: whether the Pods get a container that controls their links. It needs ``image``.
    """

    container: str
    labels: Mapping[str, str]
    wait_s: float
    image: str = ""
    links: bool = False


def rewrite(objects: Sequence[Object], changes: Changes) -> list[Object]:
    """The objects to create. The StatefulSet is the last one, because its Pods need the others."""
    result = sorted(deepcopy(list(objects)), key=is_statefulset)
    statefulset = result[-1]["spec"]
    claims = statefulset.get("volumeClaimTemplates") or ()
    for labelled in (*result, *claims):
        metadata = part(labelled, "metadata")
        part(metadata, "labels").update(changes.labels)
    for found in result:
        seal(found, changes.labels)
    # No server starts before all Pods exist.
    statefulset["podManagementPolicy"] = "Parallel"
    if (service := service_of(result)) is not None:
        part(service, "spec")["publishNotReadyAddresses"] = True
    _rewrite_pod(statefulset["template"]["spec"], changes)
    return result


def is_statefulset(found: Object) -> bool:
    """Whether an object is a StatefulSet of Kubernetes itself, and not of an extension."""
    return (found["apiVersion"], found["kind"]) == ("apps/v1", "StatefulSet")


def service_of(objects: Sequence[Object]) -> Object | None:
    """The Service that gives the Pods their DNS names, if it is among the objects."""
    name = next(filter(is_statefulset, objects))["spec"].get("serviceName")
    return next(
        (it for it in objects if (it["kind"], it["metadata"]["name"]) == ("Service", name)), None
    )


def trial_pod(objects: Sequence[Object]) -> Object:
    """A Pod like those of the StatefulSet, for a dry run that shows whether policy allows them."""
    statefulset = next(filter(is_statefulset, objects))
    template = deepcopy(statefulset["spec"]["template"])
    spec = template["spec"]
    names = [it["metadata"]["name"] for it in statefulset["spec"].get("volumeClaimTemplates") or ()]
    spec["volumes"] = [it for it in spec["volumes"] if it["name"] not in names]
    spec["volumes"] += [{"name": it, "persistentVolumeClaim": {"claimName": it}} for it in names]
    # The API server looks these objects up, and those of the manifest do not exist yet.
    absent = {(it["kind"], it["metadata"]["name"]) for it in objects}
    for kind, field in (
        ("ServiceAccount", "serviceAccountName"),
        ("ServiceAccount", "serviceAccount"),
        ("PriorityClass", "priorityClassName"),
        ("RuntimeClass", "runtimeClassName"),
    ):
        if (kind, spec.get(field)) in absent:
            del spec[field]
    template["metadata"]["name"] = f"{statefulset['metadata']['name']}-trial"
    return {"apiVersion": "v1", "kind": "Pod", **template}


def _rewrite_pod(pod: Object, changes: Changes) -> None:
    # Probes would restart containers during faults, and hooks would wait for a server that has not
    # started yet. The startup probe of an init container stays, because it orders the start.
    for container in pod["containers"]:
        container.pop("startupProbe", None)
    for container in (*pod["containers"], *(pod.get("initContainers") or ())):
        container.pop("livenessProbe", None)
        container.pop("readinessProbe", None)
    server = next(it for it in pod["containers"] if it["name"] == changes.container)
    server.pop("lifecycle", None)
    pod["terminationGracePeriodSeconds"] = 1

    # The original command stays in the arguments, so that the kubelet expands its $(VARIABLES).
    command = server.get("command") or []
    arguments = [*command, *(server.get("args") or ())] if command else []
    server.update(_agent(_COPIED_PYTHON if changes.image else ("python3",), changes))
    server["args"] = arguments
    _append(server, "volumeMounts", _MOUNT)
    _append(pod, "volumes", {"name": _VOLUME, "emptyDir": {}})
    # Beside a container with a request, a server without one gets almost no time on a busy node.
    resources = {"resources": _RESOURCES} if server.get("resources") else {}
    if changes.image:
        _append(pod, "initContainers", _copier(pod, changes) | resources)
    if changes.links:
        _append(pod, "containers", _links(changes) | resources)


def _agent(python: Sequence[str], changes: Changes) -> Object:
    """The fields of a container that waits for an agent's code on its standard input.

    The input closes when the harness is lost. The container then restarts, and starts no server.
    The arguments of the container belong to the server, so the agent ignores them.
    """
    wait = f"select.select([0],[],[],{changes.wait_s:g})[0] or sys.exit()"
    command = [*python, "-I", "-S", "-c", f"import select,sys;del sys.argv[1:];{wait};{FIRST_LINE}"]
    return {"command": command, "stdin": True, "stdinOnce": True, "tty": False}


def _copier(pod: Object, changes: Changes) -> Object:
    program = Path(__file__).with_name("manifest_python.py").read_text(encoding="utf-8")
    user = (pod.get("securityContext") or {}).get("runAsUser") or _ANY_USER
    return {
        "name": COPIER,
        "image": changes.image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["python3", "-I", "-S", "-c", program.replace("$", "$$"), _COPY],
        "volumeMounts": [_MOUNT],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {
            "runAsUser": user,
            "runAsNonRoot": True,
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }


def _links(changes: Changes) -> Object:
    return {
        "name": LINKS,
        "image": changes.image,
        "imagePullPolicy": "IfNotPresent",
        **_agent(("python3",), changes),
        "securityContext": {
            # A container's capabilities apply only to root.
            "runAsUser": 0,
            "runAsNonRoot": False,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN", "NET_RAW"]},
        },
    }


def _append(parent: Object, key: str, item: Object) -> None:
    parent[key] = [*(parent.get(key) or ()), item]
