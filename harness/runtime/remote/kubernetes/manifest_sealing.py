"""Keeps the objects of a manifest from reaching beyond the run.

No port is published outside of the cluster, and no controller or policy selects older Pods. Storage
that outlives the run, the namespaces of a Kubernetes node and older Services that select the Pods
have no replacement, so they are refused unless ``--share`` names them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy

from harness.core.errors import UsageError, unknown
from harness.runtime.remote.kubernetes.kubectl import Object

_GATEWAY_GROUPS = ("gateway.networking.k8s.io", "route.openshift.io")
_OUTER_FIELDS = (
    "type",
    "externalIPs",
    "externalTrafficPolicy",
    "healthCheckNodePort",
    "allocateLoadBalancerNodePorts",
    "loadBalancerClass",
    "loadBalancerIP",
    "loadBalancerSourceRanges",
)
"""The fields of a Service that only concern requests from outside of the cluster."""
_SELECTORS = {
    **dict.fromkeys(("StatefulSet", "Deployment", "ReplicaSet", "DaemonSet"), "selector"),
    "PodDisruptionBudget": "selector",
    "NetworkPolicy": "podSelector",
}
"""The kinds that own or restrict Pods, each with the field that selects these."""
_OUTER_STORAGE = {"hostPath": "path", "nfs": "path", "persistentVolumeClaim": "claimName"}
"""The kinds of volumes that can have the user's data, each with the field that names it."""


def is_entrance(found: Object) -> bool:
    """Whether an object only leads requests from outside into the cluster."""
    group = found["apiVersion"].partition("/")[0]
    return found["kind"] == "Ingress" or group in _GATEWAY_GROUPS


def seal(found: Object, labels: Mapping[str, str]) -> None:
    """Changes an object, so that it publishes no port and selects only Pods with ``labels``."""
    spec = found.get("spec") or {}
    if found["kind"] == "Service" and spec.get("type") != "ExternalName":
        for field in _OUTER_FIELDS:
            spec.pop(field, None)
        for port in spec.get("ports") or ():
            port.pop("nodePort", None)
    if found["kind"] in _SELECTORS and _is_built_in(found):
        part(part(spec, _SELECTORS[found["kind"]]), "matchLabels").update(labels)
    if (template := _pod_template(found)) is not None:
        part(part(template, "metadata"), "labels").update(labels)
        for container in _containers(template):
            for port in container.get("ports") or ():
                port.pop("hostPort", None)


def check(objects: Sequence[Object], services: Sequence[Object], shared: Collection[str]) -> None:
    """Makes sure that the user has shared all that cannot be sealed.

    ``services`` are the Services that the namespace has already.

    Raises:
        UsageError: an object needs something that is not shared, or a shared name is unknown.
    """
    known = []
    for found in objects:
        for name, use in (*_outside_uses(found, objects), *_selecting(found, services)):
            known.append(name)
            if name not in shared:
                raise UsageError(
                    f"{found['kind']} {found['metadata']['name']} {use}, so a run could change "
                    f"what is yours. Change the manifest, or pass --share {name}."
                )
    for name in sorted({*shared} - {*known}):
        if not known:
            raise UsageError(f"The manifest uses nothing outside of itself. Remove --share {name}.")
        raise unknown("name in --share", name, known)


def is_well_formed(found: Object) -> bool:
    """Whether the fields that this module reads have the right types."""
    try:
        seal(deepcopy(found), {})
        list(_outside_uses(found, ()))
    except (KeyError, TypeError, AttributeError):
        return False
    return True


def _outside_uses(found: Object, objects: Sequence[Object]) -> Iterator[tuple[str, str]]:
    """What an object uses that outlives the run, as (name for --share, description)."""
    spec = found.get("spec") or {}
    own_claims = spec.get("volumeClaimTemplates") or ()
    if found["kind"] == "PersistentVolume":
        yield found["metadata"]["name"], "has storage that outlives the run"
    for claim in [found] if found["kind"] == "PersistentVolumeClaim" else own_claims:
        if any(map((claim.get("spec") or {}).get, ("volumeName", "selector"))):
            yield claim["metadata"]["name"], "claims a volume that exists"
    template = _pod_template(found) or {}
    pod = template.get("spec") or {}
    for field in filter(pod.get, ("hostNetwork", "hostPID", "hostIPC")):
        yield "host", f"uses {field}"
    # A claim of a StatefulSet replaces the volume of the same name.
    written = _written_volumes(template) - {claim["metadata"]["name"] for claim in own_claims}
    claims = {it["metadata"]["name"] for it in objects if it["kind"] == "PersistentVolumeClaim"}
    for volume in pod.get("volumes") or ():
        for kind in filter(volume.get, _OUTER_STORAGE):
            name = volume[kind][_OUTER_STORAGE[kind]]
            if (
                volume["name"] in written
                and not volume[kind].get("readOnly")
                and name not in claims
            ):
                yield name, f"writes to the {kind} {name}"


def _written_volumes(template: Object) -> set[str]:
    return {
        mount["name"]
        for container in _containers(template)
        for key in ("volumeMounts", "volumeDevices")
        for mount in container.get(key) or ()
        if not mount.get("readOnly")
    }


def _selecting(found: Object, services: Sequence[Object]) -> Iterator[tuple[str, str]]:
    """The Services that would send the user's requests to the Pods of an object."""
    labels = ((_pod_template(found) or {}).get("metadata") or {}).get("labels") or {}
    for service in services:
        name, selector = service["metadata"]["name"], service["spec"].get("selector")
        if selector and selector.items() <= labels.items():
            yield name, f"would get requests of the Service {name}"


def _is_built_in(found: Object) -> bool:
    """An extension may have a kind of the same name, with other fields."""
    group = found["apiVersion"].rpartition("/")[0]
    return "." not in group or group.endswith(".k8s.io")


def _pod_template(found: Object) -> Object | None:
    """The metadata and the ``spec`` of the Pods that an object creates."""
    if found["kind"] == "Pod":
        return found
    spec = found.get("spec") or {}
    spec = (spec.get("jobTemplate") or {}).get("spec") or spec
    return spec.get("template") if _is_built_in(found) else None


def _containers(template: Object) -> list[Object]:
    pod = template.get("spec") or {}
    return [*(pod.get("containers") or ()), *(pod.get("initContainers") or ())]


def part(parent: Object, key: str) -> Object:
    """The mapping under a key. It is added if it is absent or, as YAML allows, null."""
    found: Object = parent.get(key) or {}
    parent[key] = found
    return found
