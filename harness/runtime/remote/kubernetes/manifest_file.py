"""Reads a user's manifest through kubectl, and checks that a run can use it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import filterfalse
from pathlib import Path

from harness.core.errors import UsageError, unknown
from harness.core.util.depth import TOO_DEEP, not_too_deep
from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure, Object
from harness.runtime.remote.kubernetes.manifest_rewrite import is_statefulset
from harness.runtime.remote.kubernetes.manifest_sealing import is_entrance, is_well_formed

_BAD_FILE = re.compile(
    r"error (parsing|validating data)|unable to decode|no matches for kind|no objects passed"
    r"|does not match the namespace|recognized file extensions|cannot unmarshal"
)
"""Errors of kubectl whose cause is the file, and not the cluster."""


@dataclass(frozen=True, slots=True)
class Manifest:
    """The objects of a manifest, without its Namespace objects and its entrances from outside.

    A run neither creates nor deletes a namespace, because others may put objects into it.
    """

    path: str
    objects: Sequence[Object]

    @classmethod
    def read(cls, kubectl: Kubectl, path: str) -> Manifest:
        """Reads a file, or the files of a folder.

        Raises:
            UsageError: this is no manifest with one StatefulSet.
            KubectlFailure: kubectl does not reach the cluster, which knows the kinds of objects.
        """
        if not Path(path).exists():
            raise UsageError(f"{path} does not exist. Pass a manifest file, or statefulset/NAME.")
        # kubectl splits this option like a line of CSV.
        quoted = str(Path(path).absolute()).replace('"', '""')
        options = "--dry-run=client", "--validate=false", "--output=json"
        try:
            output = kubectl.run("create", f'--filename="{quoted}"', *options)
        except KubectlFailure as error:
            if _BAD_FILE.search(error.words):
                raise UsageError(f"kubectl cannot use {path}: {error.words}") from None
            raise
        try:
            return cls.of(path, not_too_deep(list(_objects(output.decode()))))
        except RecursionError:
            raise UsageError(f"{path}: {TOO_DEEP}") from None

    @classmethod
    def of(cls, path: str, objects: Sequence[Object]) -> Manifest:
        """Checks the objects of a manifest.

        Raises:
            UsageError: a run cannot use them.
        """
        manifest = cls(
            path, [it for it in objects if it["kind"] != "Namespace" and not is_entrance(it)]
        )
        if problem := manifest._problem() or manifest._wrong_field():
            raise UsageError(f"{path} {problem}")
        return manifest

    def _problem(self) -> str | None:
        for found in self.objects:
            if not found.get("metadata", {}).get("name"):
                return f"has a {found['kind']} without a name. Set its metadata.name."
        names = [it["metadata"]["name"] for it in self.objects if is_statefulset(it)]
        if not names:
            return "has no StatefulSet. Add one, because its Pods are the nodes."
        if len(names) > 1:
            return (
                f"has {len(names)} StatefulSets ({', '.join(names)}). Keep the one to test, and "
                "create the others with kubectl apply."
            )
        namespaces = {it["metadata"].get("namespace") or self.namespace for it in self.objects}
        if len(namespaces) > 1:
            return f"has objects in the namespaces {', '.join(sorted(namespaces))}. Use only one."
        try:
            if not self.pods:
                return "has a StatefulSet without Pods. Set its replicas to 1 or more."
            names = [*(it["name"] for it in self.pod["containers"]), *self.claims]
            if self.pod["containers"] and all(names):
                return None
        except (KeyError, TypeError, AttributeError):
            pass
        return "has an incomplete StatefulSet. Check it with kubectl create --dry-run=server."

    def _wrong_field(self) -> str | None:
        for found in filterfalse(is_well_formed, self.objects):
            return (
                f"has a wrong field in the {found['kind']} {found['metadata']['name']}. Check it "
                "with kubectl create --dry-run=server."
            )
        return None

    @property
    def statefulset(self) -> Object:
        return next(filter(is_statefulset, self.objects))

    @property
    def name(self) -> str:
        """The name of the StatefulSet."""
        return str(self.statefulset["metadata"]["name"])

    @property
    def namespace(self) -> str:
        return str(self.statefulset["metadata"].get("namespace", ""))

    @property
    def pod(self) -> Object:
        """The ``spec`` of the Pods."""
        spec: Object = self.statefulset["spec"]["template"]["spec"]
        return spec

    @property
    def pods(self) -> tuple[str, ...]:
        """The names that the Pods will have."""
        spec = self.statefulset["spec"]
        first = (spec.get("ordinals") or {}).get("start", 0)
        count = 1 if spec.get("replicas") is None else spec["replicas"]
        return tuple(f"{self.name}-{number}" for number in range(first, first + count))

    @property
    def claims(self) -> tuple[str, ...]:
        """The names of the PersistentVolumeClaims that the StatefulSet will create."""
        templates = self.statefulset["spec"].get("volumeClaimTemplates") or ()
        return tuple(f"{it['metadata']['name']}-{pod}" for it in templates for pod in self.pods)

    def container(self, wanted: Sequence[str]) -> Object:
        """The server's container. ``wanted`` is ``--containers``.

        Raises:
            UsageError: this does not select exactly one container.
        """
        containers: dict[str, Object] = {it["name"]: it for it in self.pod["containers"]}
        name, *others = wanted or containers
        if others:
            raise UsageError(
                f"The Pods of {self.path} have the containers {', '.join(containers)}. Name the "
                "server's container with --containers NAME."
            )
        if name not in containers:
            raise unknown("container", name, containers)
        return containers[name]


def _objects(output: str) -> Iterator[Object]:
    """The objects in kubectl's output, which is a series of JSON documents."""
    while output := output.lstrip():
        document, end = json.JSONDecoder().raw_decode(output)
        yield from document["items"] if document["kind"] == "List" else [document]
        output = output[end:]
