"""Finds the Pods of a StatefulSet or of an operator, and the container of the server in each."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.runtime.remote.kubernetes.kubectl import Kubectl, Object

_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
_LOST_WITH_THE_POD = ("emptyDir", "ephemeral")


@dataclass(frozen=True, slots=True)
class Member:
    """A Pod as the API server showed it at one moment. ``container`` has the server."""

    pod: Object
    container: str

    @property
    def name(self) -> str:
        """The name of the Pod, which is also the name of the node."""
        return str(self.pod["metadata"]["name"])

    @property
    def uid(self) -> str:
        """Tells this Pod from an earlier or later one with the same name."""
        return str(self.pod["metadata"]["uid"])

    @property
    def host(self) -> str:
        """The Kubernetes node. Empty if the Pod is not scheduled yet."""
        return str(self.pod["spec"].get("nodeName", ""))

    @property
    def address(self) -> str:
        """The IPv4 address. Empty if the Pod has none."""
        addresses = (it["ip"] for it in self.pod["status"].get("podIPs", ()))
        return next((str(it) for it in addresses if ":" not in it), "")

    @property
    def status(self) -> Object:
        """The status of the server's container."""
        statuses = self.pod["status"].get("containerStatuses", ())
        return next((it for it in statuses if it["name"] == self.container), {})

    @property
    def state(self) -> Object:
        """``waiting``, ``running`` or ``terminated`` → the details, for the server's container."""
        found: Object = self.status.get("state", {})
        return found

    @property
    def restarts(self) -> int:
        """How often the kubelet has restarted the server's container."""
        return int(self.status.get("restartCount", 0))

    @property
    def deleted(self) -> bool:
        """Whether the Pod is being deleted."""
        return "deletionTimestamp" in self.pod["metadata"]

    @property
    def runs(self) -> bool:
        """Whether the server's container runs, and the Pod is not being deleted."""
        return "running" in self.state and not self.deleted

    @property
    def condition(self) -> str:
        """Why the server does not run, in Kubernetes' words."""
        reasons = (it.get("reason") for it in self.state.values())
        reason = next(filter(None, reasons), self.pod["status"].get("phase", "Pending"))
        return "Terminating" if self.deleted else str(reason)

    @property
    def service(self) -> dict[str, object]:
        """The server, as the field ``service`` of the request ``adopt``."""
        return {"kind": "pod", "name": self.name, "uid": self.uid, "container": self.container}

    def vanished(self) -> Member:
        """This Pod when it no longer exists."""
        return Member(self.pod | {"status": {"phase": "deleted"}}, self.container)


@dataclass(frozen=True, slots=True)
class StatefulSet:
    """A StatefulSet. ``container`` is the name of the server's container in each Pod."""

    kubectl: Kubectl
    manifest: Object
    container: str

    @classmethod
    def find(cls, kubectl: Kubectl, name: str, containers: Sequence[str]) -> StatefulSet:
        """Looks up a StatefulSet. ``containers`` is the option ``--containers``.

        Raises:
            UsageError: there is no such StatefulSet, or the server's container is not clear.
            EnvironmentFailure: kubectl failed.
        """
        manifest = kubectl.get("statefulset", name)
        if manifest is None:
            where = f"the namespace {kubectl.namespace or 'that kubectl uses by default'}"
            raise UsageError(
                f"There is no StatefulSet {name} in {where}. Check the name, or pass --namespace."
            )
        return cls(kubectl, manifest, _container(manifest["spec"]["template"], containers))

    @property
    def name(self) -> str:
        """The name of the StatefulSet."""
        return str(self.manifest["metadata"]["name"])

    @property
    def option(self) -> str:
        """The value of ``--kubernetes`` for these Pods."""
        return f"statefulset/{self.name}"

    @property
    def namespace(self) -> str:
        """The namespace of the StatefulSet, also if the user did not name it."""
        return str(self.manifest["metadata"]["namespace"])

    @property
    def pod_names(self) -> tuple[str, ...]:
        """The names of all Pods that the StatefulSet should have."""
        spec = self.manifest["spec"]
        first = spec.get("ordinals", {}).get("start", 0)
        return tuple(f"{self.name}-{first + it}" for it in range(spec["replicas"]))

    def members(self, names: Sequence[str]) -> dict[str, Member]:
        """The Pods with these names that exist now."""
        found = self.kubectl.json("get", "pods", *names, "--ignore-not-found") if names else {}
        pods = found.get("items", [found] if found else [])
        return {it["metadata"]["name"]: Member(it, self.container) for it in pods}

    def running_members(self, names: Sequence[str]) -> dict[str, Member]:
        """The Pods with these names.

        Raises:
            EnvironmentFailure: the server of one of them does not run.
        """
        members = self.members(names)
        for name in names:
            member = members.get(name)
            if member is None or not member.runs:
                problem = f"is not running ({member.condition})" if member else "does not exist"
                raise EnvironmentFailure(
                    f"The Pod {name} {problem}. Wait until it runs, or choose others with --nodes."
                )
            if not member.address:
                raise EnvironmentFailure(
                    f"The Pod {name} has no IPv4 address. The harness needs one for each node."
                )
        return members

    def why_keep(self, member: Member) -> str | None:
        """Why it is not safe to delete a Pod, or None if only its server and address change."""
        spec, status = member.pod["spec"], self.manifest.get("status", {})
        for volume in spec.get("volumes", ()):
            for kind in _LOST_WITH_THE_POD:
                if kind in volume:
                    return f"it would lose the data of its {kind} volume {volume['name']}"
        sidecars = [it for it in spec.get("initContainers", ()) if "restartPolicy" in it]
        for container in (*spec["containers"], *sidecars):
            if container["name"] != self.container:
                return f"its container {container['name']} would end too"
        if self.manifest["spec"].get("podManagementPolicy") != "Parallel":
            return "with OrderedReady it would return only when the Pods before it are ready"
        revision = member.pod["metadata"].get("labels", {}).get("controller-revision-hash")
        if revision != status.get("updateRevision"):
            return "it could return with a newer revision of the StatefulSet"
        if not self.kubectl.may("delete", f"pods/{member.name}"):
            return "you lack the right to delete Pods"
        return None


@dataclass(frozen=True, slots=True)
class LabelledPods(StatefulSet):
    """Pods that an operator runs without a StatefulSet. Their ``name`` is a label selector."""

    names: tuple[str, ...]

    @classmethod
    def find(cls, kubectl: Kubectl, name: str, containers: Sequence[str]) -> StatefulSet:
        # The finished jobs of an operator may have the same labels.
        pods = kubectl.items("pods", name)
        pods = [it for it in pods if it["status"].get("phase") not in ("Succeeded", "Failed")]
        if not pods:
            raise UsageError(f"No Pod has the labels {name}. Check them, or pass --namespace.")
        # If one Pod is in its node's network, no Pod gets firewall rules.
        template = max(pods, key=lambda it: bool(it["spec"].get("hostNetwork")))
        manifest = {
            "metadata": template["metadata"] | {"name": name},
            "spec": {"template": template},
        }
        names = tuple(sorted(it["metadata"]["name"] for it in pods))
        container = _container(template, containers)
        for pod in pods:
            _container(pod, [container])
        return cls(kubectl, manifest, container, names)

    @property
    def option(self) -> str:
        return f"pods/{self.name}"

    @property
    def pod_names(self) -> tuple[str, ...]:
        return self.names

    def why_keep(self, member: Member) -> str | None:  # noqa: ARG002
        return "it may not return without a StatefulSet"


def last_words(state: Object) -> str:
    """The last line of the message in an event, or in the state of a Pod or a container."""
    lines = (state.get("message") or "").strip().splitlines()
    return str(lines[-1] if lines else state.get("reason", "")).rstrip(".")


def _container(template: Object, chosen: Sequence[str]) -> str:
    names: list[str] = [it["name"] for it in template["spec"]["containers"]]
    if len(chosen) > 1:
        raise UsageError("With --kubernetes, --containers takes one name: the server's container.")
    if chosen:
        if chosen[0] not in names:
            raise unknown("container", chosen[0], names)
        return chosen[0]
    default = template.get("metadata", {}).get("annotations", {}).get(_DEFAULT_CONTAINER)
    if default in names:
        return str(default)
    if len(names) > 1:
        raise UsageError(
            f"The Pods have several containers ({', '.join(names)}). "
            "Name the server's with --containers NAME."
        )
    return names[0]
